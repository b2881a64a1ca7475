//! Widens f16 with F16C, eight values at a time.

#![expect(unsafe_code, reason = "pulp has no wrapper for F16C")]

use std::arch::x86_64::_mm256_cvtph_ps;

use bytemuck::cast;

const LANES: usize = 8;

/// Returns how many values it has widened. Processors with AVX2 have F16C, but a virtual machine may hide it.
pub(in crate::simd) fn widen(bits: &[u16], out: &mut [f32]) -> usize {
    if !is_x86_feature_detected!("avx") || !is_x86_feature_detected!("f16c") {
        return 0;
    }
    // SAFETY: the processor has both features.
    unsafe { widen_with_f16c(bits, out) }
}

#[target_feature(enable = "avx,f16c")]
fn widen_with_f16c(bits: &[u16], out: &mut [f32]) -> usize {
    let (vectors, _) = bits.as_chunks::<LANES>();
    for (out, &bits) in out.as_chunks_mut::<LANES>().0.iter_mut().zip(vectors) {
        *out = cast(_mm256_cvtph_ps(cast(bits)));
    }
    vectors.len() * LANES
}
