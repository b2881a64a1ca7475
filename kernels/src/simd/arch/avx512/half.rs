//! Converts f16, sixteen values at a time. Both functions return how many values they have converted.

use bytemuck::cast;
use pulp::x86::V4;

const LANES: usize = 16;
/// Rounding half to even.
const NEAREST: i32 = 0;

pub(in crate::simd) fn widen(simd: V4, bits: &[u16], out: &mut [f32]) -> usize {
    let (vectors, _) = bits.as_chunks::<LANES>();
    simd.vectorize(
        #[inline(always)]
        || {
            for (out, &bits) in out.as_chunks_mut::<LANES>().0.iter_mut().zip(vectors) {
                *out = cast(simd.avx512f._mm512_cvtph_ps(cast(bits)));
            }
        },
    );
    vectors.len() * LANES
}

pub(in crate::simd) fn narrow(simd: V4, values: &[f32], out: &mut [u16]) -> usize {
    let (vectors, _) = values.as_chunks::<LANES>();
    simd.vectorize(
        #[inline(always)]
        || {
            for (out, &values) in out.as_chunks_mut::<LANES>().0.iter_mut().zip(vectors) {
                *out = cast(simd.avx512f._mm512_cvtps_ph::<NEAREST>(cast(values)));
            }
        },
    );
    vectors.len() * LANES
}
