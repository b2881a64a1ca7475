//! The checks of indices and values that constructors share.

use crate::platform::pool::map_tasks;
use crate::types::KernelError;

/// The values that a thread checks at a time.
const CHECKED_VALUES: usize = 1 << 18;

/// Checks one row of strictly ascending indices below `dim`; `start` counts the indices of the rows before it.
pub(crate) fn check_indices(indices: &[u32], dim: u32, start: usize) -> Result<(), KernelError> {
    let pairs = || indices.iter().zip(indices.get(1..).unwrap_or_default());
    // The first pass does not branch, so it is vectorised.
    if pairs().fold(false, |found, (previous, got)| found | (previous >= got))
        && let Some((position, (&previous, &got))) = (start + 1..).zip(pairs()).find(|(_, (a, b))| a >= b)
    {
        return Err(KernelError::UnsortedIndices { position, got, previous });
    }

    if indices.last().is_none_or(|&last| last < dim) {
        return Ok(());
    }
    let within = indices.partition_point(|&index| index < dim);
    Err(KernelError::IndexOutOfBounds { position: start + within, got: indices[within], dim })
}

/// Checks that every value is finite.
pub(crate) fn check_finite(values: &[f32]) -> Result<(), KernelError> {
    const EXPONENT: u32 = 0x7f80_0000;
    match first_position(values, |x| x.to_bits() & EXPONENT == EXPONENT) {
        Some(position) => Err(KernelError::NonFinite { position }),
        None => Ok(()),
    }
}

/// Applies a `check` of single values. With several threads, the caller is in their pool.
pub(crate) fn check_on(
    threads: usize,
    values: &[f32],
    check: fn(&[f32]) -> Result<(), KernelError>,
) -> Result<(), KernelError> {
    let all_pass = threads > 1
        && !map_tasks(threads, values.chunks(CHECKED_VALUES), |part| check(part).is_ok()).contains(&false);
    // Only a check of all values names the right position.
    if all_pass { Ok(()) } else { check(values) }
}

/// The position of the first value that `is_bad`, looked for as fast as memory delivers where there is
/// none: within a block nothing branches, so lanes do the work.
pub(crate) fn first_position<T: Copy>(values: &[T], is_bad: impl Fn(T) -> bool) -> Option<usize> {
    const BLOCK: usize = 1_024;
    let holds_one = |block: &[T]| block.iter().fold(false, |found, &value| found | is_bad(value));
    let block = values.chunks(BLOCK).position(holds_one)?;
    let start = BLOCK * block;
    values[start..].iter().position(|&value| is_bad(value)).map(|position| start + position)
}

/// Checks that every value is finite and not zero.
pub(crate) fn check_sparse_values(values: &[f32]) -> Result<(), KernelError> {
    check_finite(values)?;
    match first_position(values, |value| value == 0.0) {
        Some(position) => Err(KernelError::ExplicitZero { position }),
        None => Ok(()),
    }
}
