//! Comparisons and reductions that the compiler does not vectorise by itself.

use wide::i32x4;

use super::integers::{IntegerSimd, MAX_LINE_VECTORS};

/// A bit for each value that is at most the limit.
#[inline(always)]
pub(crate) fn at_most(values: [i32; 4], limit: i32) -> u32 {
    i32x4::from_array(values).simd_gt(i32x4::splat(limit)).to_bitmask() ^ 0xF
}

/// For each of sixteen keys, how many of `all` are lower.
#[inline(always)]
pub(crate) fn count_lower<S: IntegerSimd>(simd: S, all: &[i32], keys: &[i32; 16]) -> [u32; 16] {
    let negated = &mut [simd.zero(); MAX_LINE_VECTORS][..S::LINE_VECTORS];
    for &other in all {
        for (v, count) in negated.iter_mut().enumerate() {
            *count = simd.add(*count, simd.greater(simd.load(keys, v), simd.splat(other)));
        }
    }

    let mut counts = [0; 16];
    for (count, negated) in counts.iter_mut().zip(bytemuck::cast_slice::<_, u32>(negated)) {
        *count = negated.wrapping_neg();
    }
    counts
}

/// The greatest magnitude of some finite values; 0 of none.
pub(crate) fn greatest_magnitude(values: &[f32]) -> f32 {
    let greater = |greatest: f32, x: &f32| if x.abs() < greatest { greatest } else { x.abs() };
    let (blocks, rest) = values.as_chunks::<16>();
    let mut lanes = [0.0; 16];
    for block in blocks {
        for (lane, x) in lanes.iter_mut().zip(block) {
            *lane = greater(*lane, x);
        }
    }
    lanes.iter().chain(rest).fold(0.0, greater)
}
