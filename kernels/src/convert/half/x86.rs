//! Hardware f16 conversions on x86-64.
//!
//! Both directions preserve subnormals and use an explicit rounding mode, regardless of the processor's settings.

use std::arch::x86_64::_mm256_cvtph_ps;

use pulp::x86::V4;

use super::{narrow_f16, widen_f16};

/// Values of one conversion with AVX-512.
const LANES: usize = 16;
/// Rounding half to even.
const NEAREST: i32 = 0;

pub(super) struct Widen<'a> {
    pub(super) token: V4,
    pub(super) bits: &'a [u16],
    pub(super) out: &'a mut [f32],
}

impl pulp::NullaryFnOnce for Widen<'_> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let (bits, bits_tail) = self.bits.as_chunks::<LANES>();
        let (out, out_tail) = self.out.as_chunks_mut::<LANES>();
        for (out, &bits) in out.iter_mut().zip(bits) {
            *out = bytemuck::cast(self.token.avx512f._mm512_cvtph_ps(bytemuck::cast(bits)));
        }
        for (out, &bits) in out_tail.iter_mut().zip(bits_tail) {
            *out = widen_f16(bits);
        }
    }
}

/// Widens eight values at a time, or returns `false`. Processors with AVX2 have F16C, but a virtual machine may hide
/// it.
#[expect(unsafe_code, reason = "pulp has no wrapper for F16C")]
pub(super) fn widen_by_f16c(bits: &[u16], out: &mut [f32]) -> bool {
    #[target_feature(enable = "avx,f16c")]
    fn widen(bits: &[u16], out: &mut [f32]) {
        let (bits, bits_tail) = bits.as_chunks::<8>();
        let (out, out_tail) = out.as_chunks_mut::<8>();
        for (out, &bits) in out.iter_mut().zip(bits) {
            *out = bytemuck::cast(_mm256_cvtph_ps(bytemuck::cast(bits)));
        }
        for (out, &bits) in out_tail.iter_mut().zip(bits_tail) {
            *out = widen_f16(bits);
        }
    }

    let has_f16c = is_x86_feature_detected!("avx") && is_x86_feature_detected!("f16c");
    if has_f16c {
        // SAFETY: the processor has both features.
        unsafe { widen(bits, out) };
    }
    has_f16c
}

pub(super) struct Narrow<'a> {
    pub(super) token: V4,
    pub(super) values: &'a [f32],
    pub(super) out: &'a mut [u16],
}

impl pulp::NullaryFnOnce for Narrow<'_> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let (values, values_tail) = self.values.as_chunks::<LANES>();
        let (out, out_tail) = self.out.as_chunks_mut::<LANES>();
        for (out, &values) in out.iter_mut().zip(values) {
            *out = bytemuck::cast(self.token.avx512f._mm512_cvtps_ph::<NEAREST>(bytemuck::cast(values)));
        }
        for (out, &x) in out_tail.iter_mut().zip(values_tail) {
            *out = narrow_f16(x);
        }
    }
}
