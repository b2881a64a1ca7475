//! The few vector loops that the compiler does not find by itself: in AVX2, and for every other level.
//!
//! Callers inline them into [`compiled_for`](crate::platform::isa::compiled_for). Both versions give the same bits.

#[cfg(target_arch = "x86_64")]
use std::arch::x86_64::{__m256d, __m256i, _CMP_LE_OQ};

#[cfg(target_arch = "x86_64")]
use bytemuck::cast;

use crate::platform::isa::Level;

/// A bit for each value that is at most the limit.
#[inline(always)]
#[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables, reason = "only x86-64 has two versions"))]
pub(crate) fn at_most(level: Option<Level>, values: [i32; 4], limit: i32) -> u32 {
    #[cfg(target_arch = "x86_64")]
    if let Some(simd) = level.map(Level::avx2) {
        let above = simd.sse2._mm_cmpgt_epi32(cast(values), cast([limit; 4]));
        return simd.sse._mm_movemask_ps(cast(above)).cast_unsigned() ^ 0xF;
    }
    values.iter().rfold(0, |bits, &value| 2 * bits + u32::from(value <= limit))
}

/// Writes the squared distances of the 32 points from `start` on, summed in ascending dimension. Returns a bit for each
/// one that is at most `reach` and whose row is at least `first`.
#[inline(always)]
#[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables, reason = "only x86-64 has two versions"))]
pub(crate) fn near_points<const D: usize>(
    level: Option<Level>,
    (columns, rows, start): (&[Vec<f32>], &[u32], usize),
    (query, reach, first): (&[f64; D], f64, u32),
    sums: &mut [f64; 32],
) -> u32 {
    let rows = &rows[start..][..32];
    let mut points: [&[f32]; D] = [&[]; D];
    for (points, column) in points.iter_mut().zip(&columns[..D]) {
        *points = &column[start..][..32];
    }

    let mut near = 0;
    #[cfg(target_arch = "x86_64")]
    if let Some(simd) = level.map(Level::avx2) {
        let avx = simd.avx;
        for (step, sums) in sums.as_chunks_mut::<4>().0.iter_mut().enumerate() {
            let mut sum: __m256d = avx._mm256_setzero_pd();
            for (axis, (points, &q)) in points.iter().zip(query).enumerate() {
                let x = avx._mm256_cvtps_pd(cast(points.as_chunks::<4>().0[step]));
                let difference = avx._mm256_sub_pd(avx._mm256_set1_pd(q), x);
                let square = avx._mm256_mul_pd(difference, difference);
                sum = if axis == 0 { square } else { avx._mm256_add_pd(sum, square) };
            }
            *sums = cast(sum);
            let is_near = avx._mm256_cmp_pd::<_CMP_LE_OQ>(sum, avx._mm256_set1_pd(reach));
            near |= avx._mm256_movemask_pd(is_near).cast_unsigned() << (4 * step);
        }
        if first == 0 {
            return near;
        }

        let mut wanted = 0;
        for (step, &rows) in rows.as_chunks::<8>().0.iter().enumerate() {
            let rows: __m256i = cast(rows);
            let first = avx._mm256_set1_epi32(first.cast_signed());
            let is_wanted = simd.avx2._mm256_cmpeq_epi32(simd.avx2._mm256_max_epu32(rows, first), rows);
            wanted |= avx._mm256_movemask_ps(cast(is_wanted)).cast_unsigned() << (8 * step);
        }
        return near & wanted;
    }

    for (lane, (sum, &row)) in sums.iter_mut().zip(rows).enumerate() {
        let differences = points.iter().zip(query).map(|(points, q)| q - f64::from(points[lane]));
        *sum = differences.fold(0.0, |sum, difference| sum + difference * difference);
        near |= u32::from((*sum <= reach) & (row >= first)) << lane;
    }
    near
}

/// For each of sixteen keys, how many of `all` are lower.
#[inline(always)]
#[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables, reason = "only x86-64 has two versions"))]
pub(crate) fn count_lower(level: Option<Level>, all: &[i32], keys: &[i32; 16]) -> [u32; 16] {
    #[cfg(target_arch = "x86_64")]
    if let Some(simd) = level.map(Level::avx2) {
        let keys: [__m256i; 2] = cast(*keys);
        let mut counts = [simd.avx._mm256_setzero_si256(); 2];
        for &other in all {
            for (count, keys) in counts.iter_mut().zip(keys) {
                let is_lower = simd.avx2._mm256_cmpgt_epi32(keys, simd.avx._mm256_set1_epi32(other));
                *count = simd.avx2._mm256_sub_epi32(*count, is_lower);
            }
        }
        return cast(counts);
    }
    keys.map(|key| all.iter().map(|&other| u32::from(other < key)).sum())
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
