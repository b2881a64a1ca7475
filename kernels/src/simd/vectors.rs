//! Comparisons and reductions that the compiler does not vectorise by itself.

use wide::i32x4;

use super::integers::{IntegerSimd, MAX_LINE_VECTORS};
use crate::platform::isa::Level;

/// A bit for each value that is at most the limit.
#[inline(always)]
pub(crate) fn at_most(values: [i32; 4], limit: i32) -> u32 {
    i32x4::from_array(values).simd_gt(i32x4::splat(limit)).to_bitmask() ^ 0xF
}

/// 32 points, by axis, and their rows.
pub(crate) struct Points<'a, const D: usize> {
    pub(super) axes: [&'a [f32]; D],
    pub(super) rows: &'a [u32],
}

impl<'a, const D: usize> Points<'a, D> {
    /// Those from `start` on.
    #[inline(always)]
    pub(crate) fn new(columns: &'a [Vec<f32>], rows: &'a [u32], start: usize) -> Self {
        let mut axes: [&[f32]; D] = [&[]; D];
        for (axis, column) in axes.iter_mut().zip(&columns[..D]) {
            *axis = &column[start..][..32];
        }
        Self { axes, rows: &rows[start..][..32] }
    }

    /// Writes the squared distances from the query, summed in ascending dimension. Returns a bit for each one that is
    /// at most `reach` and whose row is at least `first`. The caller must be compiled for the level.
    #[inline(always)]
    #[cfg_attr(
        not(target_arch = "x86_64"),
        expect(unused_variables, reason = "only x86-64 has two versions")
    )]
    pub(crate) fn near(
        &self,
        level: Option<Level>,
        query: &[f64; D],
        reach: f64,
        first: u32,
        sums: &mut [f64; 32],
    ) -> u32 {
        #[cfg(target_arch = "x86_64")]
        if let Some(level) = level {
            return super::arch::avx2::points::near(level.avx2(), self, query, reach, first, sums);
        }

        let mut near = 0;
        for (lane, (sum, &row)) in sums.iter_mut().zip(self.rows).enumerate() {
            let differences = self.axes.iter().zip(query).map(|(axis, q)| q - f64::from(axis[lane]));
            *sum = differences.fold(0.0, |sum, difference| sum + difference * difference);
            near |= u32::from((*sum <= reach) & (row >= first)) << lane;
        }
        near
    }
}

/// For each of sixteen keys, how many of `all` are lower.
#[inline(always)]
pub(super) fn count_lower<S: IntegerSimd>(simd: S, all: &[i32], keys: &[i32; 16]) -> [u32; 16] {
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
