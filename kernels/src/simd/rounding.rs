//! Rounds rows to int8 under one scale and measures the residual, for certified filters.
//!
//! Floats are computed in lanes and turned into bytes by a loop of its own: one that writes both is compiled a lane at a
//! time.

use pulp::Simd;

use super::stream::prefetch;

/// Adding it rounds a magnitude below 2²² to an integer, half to even, and leaves that integer's two's complement in the
/// low bits: at 1.5 · 2²³ the unit in the last place is 1. Subtracting it again gives the integer as a float.
pub(super) const ROUNDER: f32 = 12_582_912.0;
/// Floats that wait to be turned into bytes.
pub(super) const BLOCK: usize = 256;

/// Bytes between values that come from memory and those that it is asked for meanwhile.
pub(super) const AHEAD: usize = 3 << 10;

/// What is known of a row x that is held as `scale · codes`; f32 sums in lanes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rounded {
    /// Σ x².
    pub(super) square: f32,
    /// Σ code².
    pub(super) codes: f32,
    /// Σ (x − scale · code)².
    pub(super) rest: f32,
}

/// Writes round(x · `inverse`) for each value; magnitudes of the products must not exceed 127.
#[inline(always)]
pub(super) fn round<S: Simd>(
    simd: S,
    values: &[f32],
    (scale, inverse): (f32, f32),
    codes: &mut [i8],
) -> Rounded {
    let mut sums = Sums { minus_scale: -scale, inverse, lanes: [simd.splat_f32s(0.0); 3] };
    let mut shifted = [0.0; BLOCK];
    for (values, codes) in values.chunks(BLOCK).zip(codes.chunks_mut(BLOCK)) {
        let (values, tail) = S::as_simd_f32s(values);
        let (lanes, shifted_tail) = S::as_mut_simd_f32s(&mut shifted[..codes.len()]);
        for (shifted, &x) in lanes.iter_mut().zip(values) {
            *shifted = sums.code(simd, x);
        }
        if !tail.is_empty() {
            let last = sums.code(simd, simd.partial_load_f32s(tail));
            simd.partial_store_f32s(shifted_tail, last);
        }
        to_bytes(&shifted, codes);
    }
    let [square, codes, rest] = sums.lanes;
    Rounded {
        square: simd.reduce_sum_f32s(square),
        codes: simd.reduce_sum_f32s(codes),
        rest: simd.reduce_sum_f32s(rest),
    }
}

struct Sums<S: Simd> {
    minus_scale: f32,
    inverse: f32,
    /// As in [`Rounded`].
    lanes: [S::f32s; 3],
}

impl<S: Simd> Sums<S> {
    /// The codes of some values, with [`ROUNDER`] added.
    #[inline(always)]
    fn code(&mut self, simd: S, x: S::f32s) -> S::f32s {
        let rounder = simd.splat_f32s(ROUNDER);
        let shifted = simd.mul_add_f32s(x, simd.splat_f32s(self.inverse), rounder);
        let code = simd.sub_f32s(shifted, rounder);
        let rest = simd.mul_add_f32s(simd.splat_f32s(self.minus_scale), code, x);
        let [square, codes, rests] = &mut self.lanes;
        *square = simd.mul_add_f32s(x, x, *square);
        *codes = simd.mul_add_f32s(code, code, *codes);
        *rests = simd.mul_add_f32s(rest, rest, *rests);
        shifted
    }
}

/// The low bytes of as many floats as there are codes.
#[inline(always)]
#[expect(clippy::cast_possible_truncation, reason = "the low byte is the code")]
pub(super) fn to_bytes(shifted: &[f32; BLOCK], codes: &mut [i8]) {
    for (code, shifted) in codes.iter_mut().zip(shifted) {
        *code = shifted.to_bits() as i8;
    }
}

/// The greatest magnitude of a row without NaN. Memory is asked for what lies `ahead` bytes behind each value.
#[inline(always)]
pub(super) fn greatest_magnitude<S: Simd>(simd: S, values: &[f32], ahead: usize) -> f32 {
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
