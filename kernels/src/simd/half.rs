//! The processor's own conversions of f16, where a level has them.
//!
//! Both functions convert whole vectors from the start of a slice, and return how many values that was. They preserve
//! subnormals and round half to even, regardless of the processor's settings.

#![cfg_attr(not(target_arch = "x86_64"), expect(unused_variables, reason = "only x86-64 converts"))]

#[cfg(target_arch = "x86_64")]
use super::arch::{avx2, avx512};
use crate::platform::isa::Level;

#[inline]
pub(crate) fn widen_vectors(level: Level, bits: &[u16], out: &mut [f32]) -> usize {
    #[cfg(target_arch = "x86_64")]
    match level.avx512() {
        Some(simd) => avx512::half::widen(simd, bits, out),
        None => avx2::half::widen(bits, out),
    }
    #[cfg(not(target_arch = "x86_64"))]
    0
}

#[inline]
pub(crate) fn narrow_vectors(level: Level, values: &[f32], out: &mut [u16]) -> usize {
    #[cfg(target_arch = "x86_64")]
    if let Some(simd) = level.avx512() {
        return avx512::half::narrow(simd, values, out);
    }
    0
}
