//! Checks all sums that a device returns for a left row, by weights that it never sees (Freivalds 1977).
//!
//! A pair's number is w(i, j) = Σₚ (2¹⁴·aₚ·bₚ + 1) over the positions p that rows a and b share. With a random 64-bit
//! weight r(j) for each right row, Σⱼ r(j)·w(i, j) = Σₚ (2¹⁴·aₚ·Σⱼ r(j)·bₚ + Σⱼ r(j)), which takes one pass over row a.
//!
//! Both sides are computed modulo 2¹²⁸. Let some w(i, j) be wrong by e, so 0 < |e| < 2⁶⁴. Two values of r(j) differ by less
//! than 2⁶⁴, and that times e is no multiple of 2¹²⁸. So whatever else is wrong, at most one of the 2⁶⁴ weights lets the row
//! pass. The weights can serve many calls, because the first failure disables the device.

use rand_chacha::rand_core::Rng;
use tensor_shaders::conflict_matrix::Row;
use tensor_shaders::pair_sums::SHARED_BITS;

use super::checksum::draws;
use super::coded_rows::CodedRows;
use super::orthogonal::{is_orthogonal, root};
use crate::gpu::level::host_level;
use crate::platform::isa::compiled_for;
use crate::platform::prefetch::prefetch;

/// Pairs that are weighed and compared together, while their sums are in the first-level cache.
const BLOCK: usize = 128;
/// Prefetch distance, in bytes.
const AHEAD: usize = 2_048;
/// Bytes of a cache line, and the lines that the sums of a block take.
const LINE_BYTES: usize = 64;
const BLOCK_LINES: usize = BLOCK * size_of::<[u32; 2]>() / LINE_BYTES;

/// What the sums of a left row have given so far.
#[derive(Clone, Default)]
pub(in crate::gpu) struct RowOutcome {
    /// The right rows that may not be orthogonal to it, ascending.
    pub(in crate::gpu) partners: Vec<u32>,
    pub(in crate::gpu) weight: i128,
}

/// The weights of some right rows, their weighted sums, and their terms in the filter.
#[derive(Debug)]
pub(in crate::gpu) struct Verifier {
    weights: Vec<i64>,
    sums: Vec<PositionSums>,
    /// [`Row::root`], and the number of positions.
    roots: Vec<u32>,
    positions: Vec<u32>,
}

/// The weighted sums of all right rows at one position p.
#[derive(Debug, Clone, Copy, Default)]
struct PositionSums {
    /// Σ r(j)·bₚ.
    codes: i128,
    /// Σ r(j) of the rows that have the position.
    present: i128,
}

impl Verifier {
    pub(in crate::gpu) fn new(right: CodedRows<'_>) -> Self {
        let mut draws = draws();
        let weights: Vec<_> = (0..right.rows()).map(|_| draws.next_u64().cast_signed()).collect();

        let mut sums = vec![PositionSums::default(); right.dim()];
        for (row, &weight) in weights.iter().enumerate() {
            right.components(row).for_each(|component| {
                // Fewer than 2³² terms below 2⁷⁹.
                let PositionSums { codes, present } = &mut sums[component.position];
                *codes += i128::from(weight) * i128::from(component.code());
                *present += i128::from(weight);
            });
        }

        let roots = (0..right.rows()).map(|row| root(right.squared_norm(row))).collect();
        let positions = (0..right.rows()).map(|row| right.positions(row) as u32).collect();
        Self { weights, sums, roots, positions }
    }

    /// The weighted sum that the numbers of a left row with all right rows must have.
    pub(in crate::gpu) fn expected(&self, left: CodedRows<'_>, row: usize) -> i128 {
        left.components(row).fold(0, |sum: i128, component| {
            let PositionSums { codes, present } = self.sums[component.position];
            sum.wrapping_add(codes.wrapping_mul((component.code() << SHARED_BITS).into()))
                .wrapping_add(present)
        })
    }

    /// Weighs and filters the numbers of a left row with the right rows from `first` on. The `structural` threshold is in
    /// ten-thousandths.
    pub(in crate::gpu) fn take(
        &self,
        left: &Row,
        structural: u32,
        first: usize,
        sums: &[[u32; 2]],
        outcome: &mut RowOutcome,
    ) {
        compiled_for(
            host_level(),
            #[inline(always)]
            || {
                for (first, sums) in (first..).step_by(BLOCK).zip(sums.chunks(BLOCK)) {
                    for line in 0..BLOCK_LINES {
                        prefetch(sums, AHEAD + LINE_BYTES * line);
                    }
                    outcome.weight = outcome.weight.wrapping_add(weigh(sums, &self.weights[first..]));

                    let roots = &self.roots[first..][..sums.len()];
                    let positions = &self.positions[first..][..sums.len()];
                    if !all_clearly_pass(sums, *left, roots, positions, structural) {
                        let others = (0..sums.len())
                            .filter(|&at| !passes(sums[at], left, roots[at], positions[at], structural));
                        outcome.partners.extend(others.map(|at| (first + at) as u32));
                    }
                }
            },
        );
    }
}

#[inline(always)]
fn number(words: [u32; 2]) -> i64 {
    let number: i64 = bytemuck::cast(words);
    if cfg!(target_endian = "little") { number } else { number.rotate_left(32) }
}

/// A full 64-bit product is one scalar instruction, which vector units lack.
#[inline(always)]
fn weigh(sums: &[[u32; 2]], weights: &[i64]) -> i128 {
    let terms =
        sums.iter().zip(weights).map(|(&words, &weight)| i128::from(number(words)) * i128::from(weight));
    terms.fold(0, i128::wrapping_add)
}

/// A sufficient test for [`passes`] in 32-bit lanes, which nearly every block satisfies.
///
/// If h is the high word of a number, or its complement if that is negative, then |dot| · 2¹³ ≤ (h + 1) · 2³¹. The limit
/// for h is rounded down, and where it wraps, for a zero row, it only gets smaller.
#[inline(always)]
fn all_clearly_pass(sums: &[[u32; 2]], left: Row, roots: &[u32], positions: &[u32], structural: u32) -> bool {
    let reach = left.reach >> 15;
    let factor = 10_000 + structural;
    let mut failed = 0;
    for ((&[low, high], &root), &positions) in sums.iter().zip(roots).zip(positions) {
        let magnitude = (high ^ (high.cast_signed() >> 31).cast_unsigned()) + 1;
        failed |= u32::from(magnitude >= reach.wrapping_mul(root >> 16));
        failed |= u32::from(low % (1 << SHARED_BITS) * factor >= left.positions + structural * positions);
    }
    failed == 0
}

/// Whether a pair is surely orthogonal, given the terms of its right row.
#[inline(always)]
fn passes(words: [u32; 2], left: &Row, root: u32, positions: u32, structural: u32) -> bool {
    let number = number(words);
    let right = Row { root, positions: structural * positions, ..Row::default() };
    let dot = number >> SHARED_BITS;
    let shared = number as u32 % (1 << SHARED_BITS);
    is_orthogonal(dot, shared, left, &right, 10_000 + structural)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_test_in_lanes_passes_only_what_the_exact_one_passes(
            reach in 100u32..1 << 14, root in 100u32..1 << 12, shared in 9u32..12, sign in prop::sample::select(&[-1i64, 1][..]),
        ) {
            // Nothing is lost in rounding these terms, so the two tests are as close as they get.
            let (left, root) = (Row { reach: reach << 15, positions: 5_000 * 16, ..Row::default() }, root << 16);
            let limit = (i64::from(left.reach) * i64::from(root)) >> 13;
            for (below, is_clear) in [(-1, false), (0, false), (1, false), (1 << 19, true)] {
                let number = (sign * (limit - below)) << SHARED_BITS | i64::from(shared);
                let words = [number as u32, (number >> 32) as u32];
                prop_assert_eq!(passes(words, &left, root, 17, 5_000), below > 0 && shared < 11);
                prop_assert_eq!(all_clearly_pass(&[words], left, &[root], &[17], 5_000), is_clear && shared < 11);
            }
        }
    }
}
