//! Rounds a vector to codes whose products fit sums in 16 bits, whatever the level.

use bytemuck::{cast, cast_slice_mut};

use super::codes::Terms;
use super::sums::{SUM_LANES, fold_lanes};
use crate::simd::IntegerSimd;

/// The greatest magnitude of a value, and of the sum of two neighbouring ones, in steps.
const MAX_CODE: f32 = 127.0;
/// The norm of the values of one 16-bit sum, in steps. That of their codes may not exceed √(2¹⁵ − 1).
const SUM_NORM: f32 = 180.0;
/// With these limits, no square overflows or underflows.
const MAX_VALUE: f32 = (1_u64 << 50) as f32;
const LEAST_STEP: f32 = 1.0 / MAX_VALUE;

/// Codes one vector after the other.
pub(crate) struct Encoder {
    dim: usize,
    /// Padded with zeros.
    values: Vec<[f32; SUM_LANES]>,
    codes: Vec<[i8; SUM_LANES]>,
}

/// Sums over the codes of a vector, by lane.
#[derive(Default)]
struct CodeSums {
    codes: [f32; SUM_LANES],
    squares: [f32; SUM_LANES],
    squared_errors: [f32; SUM_LANES],
}

impl Encoder {
    pub(crate) fn new(dim: usize) -> Self {
        let lines = dim.div_ceil(SUM_LANES);
        Self { dim, values: vec![[0.0; SUM_LANES]; lines], codes: vec![[0; SUM_LANES]; lines] }
    }

    /// Where the next vector is to be written.
    #[inline(always)]
    pub(crate) fn values(&mut self) -> &mut [f32] {
        &mut self.values.as_flattened_mut()[..self.dim]
    }

    /// Writes the terms and the codes, and returns the vector's ε².
    #[inline(always)]
    pub(crate) fn encode<S: IntegerSimd>(&mut self, simd: S, out: &mut [i32]) -> f32 {
        let mut step = self.finest_step();
        let sums = loop {
            let sums = self.round(step);
            // Rounding may have made the codes longer than the values.
            if by_16_bit_sum(sums.squares).iter().all(|&square| square <= f32::from(i16::MAX)) {
                break sums;
            }
            step *= 1.01;
        };

        let square: f32 = by_16_bit_sum(sums.squares).iter().sum();
        let [low, high] = by_16_bit_sum(sums.codes).map(|sum| -128 * sum as i32);
        let start =
            if S::SUMS_IN_16_BITS { (high << 16) | (low & 0xFFFF) } else { simd.bias_correction(low + high) };
        let terms: [i32; Terms::WORDS] = cast(Terms { square: square * step * step, step, start });
        out[..Terms::WORDS].copy_from_slice(&terms);
        cast_slice_mut(&mut out[Terms::WORDS..])[..self.dim]
            .copy_from_slice(&self.codes.as_flattened()[..self.dim]);

        let squared_error: f32 = by_16_bit_sum(sums.squared_errors).iter().sum();
        if step > LEAST_STEP { squared_error / square } else { 0.0 }
    }

    /// Clamps the values, and finds the least step with which they fit.
    #[inline(always)]
    fn finest_step(&mut self) -> f32 {
        // Magnitudes order as their bits do, and integers need no care for NaN.
        let mut peak = 0;
        for [x, y] in self.values.as_flattened_mut().as_chunks_mut().0 {
            *x = x.clamp(-MAX_VALUE, MAX_VALUE);
            *y = y.clamp(-MAX_VALUE, MAX_VALUE);
            peak = peak.max(x.abs().to_bits()).max(y.abs().to_bits()).max((*x + *y).abs().to_bits());
        }

        let mut squares = [0.0; SUM_LANES];
        for values in &self.values {
            for lane in 0..SUM_LANES {
                squares[lane] += values[lane] * values[lane];
            }
        }
        let [low, high] = by_16_bit_sum(squares);
        (f32::from_bits(peak) / MAX_CODE).max(low.max(high).sqrt() / SUM_NORM).max(LEAST_STEP)
    }

    #[inline(always)]
    fn round(&mut self, step: f32) -> CodeSums {
        /// Adding this leaves the nearest integer in the lowest bits.
        const ROUNDER: f32 = (3 << 22) as f32;

        let inverse = step.recip();
        let mut sums = CodeSums::default();
        for (&values, codes) in self.values.iter().zip(&mut self.codes) {
            for lane in 0..SUM_LANES {
                let steps = values[lane] * inverse;
                let shifted = steps + ROUNDER;
                let code = shifted - ROUNDER;
                codes[lane] = shifted.to_bits() as i8;
                sums.codes[lane] += code;
                sums.squares[lane] += code * code;
                sums.squared_errors[lane] += (steps - code) * (steps - code);
            }
        }
        sums
    }
}

/// Adds up the first two lanes of every four, and the last two.
#[inline(always)]
fn by_16_bit_sum(lanes: [f32; SUM_LANES]) -> [f32; 2] {
    let [a, b, c, d] = fold_lanes(lanes);
    [a + b, c + d]
}
