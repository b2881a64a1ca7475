//! The steps of rounding rows to int8 on vectors of any width.
//!
//! The float arithmetic and the conversion to bytes are separate loops, because the compiler does not vectorise a loop
//! that does both.

use pulp::Simd;

use crate::platform::prefetch::prefetch;

/// Adding it rounds a magnitude below 2²² to an integer, half to even, and leaves that integer's two's complement in
/// the low bits: at 1.5 · 2²³ the unit in the last place is 1. Subtracting it again gives the integer as a float.
pub(crate) const ROUNDER: f32 = 12_582_912.0;
/// Floats that wait to be turned into bytes.
pub(crate) const BLOCK: usize = 256;

/// Prefetch distance, in bytes.
pub(crate) const AHEAD: usize = 3 << 10;

/// The low bytes of as many floats as there are codes.
#[inline(always)]
#[expect(clippy::cast_possible_truncation, reason = "the low byte is the code")]
pub(crate) fn to_bytes(shifted: &[f32; BLOCK], codes: &mut [i8]) {
    for (code, shifted) in codes.iter_mut().zip(shifted) {
        *code = shifted.to_bits() as i8;
    }
}

/// The greatest magnitude in a row without NaN. It prefetches `ahead` bytes past each value.
#[inline(always)]
pub(crate) fn greatest_magnitude<S: Simd>(simd: S, values: &[f32], ahead: usize) -> f32 {
    const CHAINS: usize = 4;
    let (vectors, tail) = S::as_simd_f32s(values);
    let mut greatest = [simd.abs_f32s(simd.partial_load_f32s(tail)); CHAINS];
    let (groups, rest) = vectors.as_chunks::<CHAINS>();

    for group in groups {
        for (greatest, x) in greatest.iter_mut().zip(group) {
            prefetch(x, ahead);
            *greatest = simd.max_f32s(*greatest, simd.abs_f32s(*x));
        }
    }
    for &x in rest {
        greatest[0] = simd.max_f32s(greatest[0], simd.abs_f32s(x));
    }

    let [a, b, c, d] = greatest;
    simd.reduce_max_f32s(simd.max_f32s(simd.max_f32s(a, b), simd.max_f32s(c, d)))
}
