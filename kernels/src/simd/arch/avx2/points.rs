//! The distances of 32 points from a query, in f64.

use std::arch::x86_64::{__m256d, __m256i, _CMP_LE_OQ};

use bytemuck::cast;
use pulp::x86::V3;

use crate::simd::vectors::Points;

/// [`Points::near`].
#[inline(always)]
pub(in crate::simd) fn near<const D: usize>(
    simd: V3,
    points: &Points<'_, D>,
    query: &[f64; D],
    reach: f64,
    first: u32,
    sums: &mut [f64; 32],
) -> u32 {
    let mut near = 0;
    let avx = simd.avx;
    for (step, sums) in sums.as_chunks_mut::<4>().0.iter_mut().enumerate() {
        let mut sum: __m256d = avx._mm256_setzero_pd();
        for (axis, (values, &q)) in points.axes.iter().zip(query).enumerate() {
            let x = avx._mm256_cvtps_pd(cast(values.as_chunks::<4>().0[step]));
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
    for (step, &rows) in points.rows.as_chunks::<8>().0.iter().enumerate() {
        let rows: __m256i = cast(rows);
        let first = avx._mm256_set1_epi32(first.cast_signed());
        let is_wanted = simd.avx2._mm256_cmpeq_epi32(simd.avx2._mm256_max_epu32(rows, first), rows);
        wanted |= avx._mm256_movemask_ps(cast(is_wanted)).cast_unsigned() << (8 * step);
    }
    near & wanted
}
