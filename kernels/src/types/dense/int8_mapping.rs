//! The arithmetic between a row's f32 values and its int8 codes, which every backend must reproduce.

use crate::types::{Int8Mode, Int8Scale};

const TWO_TO_20: f64 = 1_048_576.0;
const TWO_TO_MINUS_20: f64 = 1.0 / TWO_TO_20;

/// One row's mapping, in f64, so that products of f32 lose nothing that matters.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mapping {
    scale: f64,
    /// 1 / scale; 0 for a row without extent, so that everything lies at position 0.
    inverse: f64,
    offset: f64,
    /// The code of position 0.
    least: f64,
}

/// A [`Mapping`] whose values take one fused multiply-add in f32.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FusedMapping {
    scale: f32,
    offset: f32,
    least: f32,
}

impl FusedMapping {
    /// [`Mapping::value`], for code that is compiled for a SIMD level.
    #[inline(always)]
    pub(crate) fn value(self, code: i8) -> f32 {
        (f32::from(code) - self.least).mul_add(self.scale, self.offset)
    }
}

impl Mapping {
    #[inline(always)]
    pub(crate) fn new(mode: Int8Mode, scale: Int8Scale) -> Self {
        let offset = f64::from(scale.offset);
        let scale = f64::from(scale.scale);
        let inverse = if scale == 0.0 { 0.0 } else { 1.0 / scale };
        let least = match mode {
            Int8Mode::Symmetric => 0.0,
            Int8Mode::MinMax => -128.0,
        };
        Self { scale, inverse, offset, least }
    }

    /// Steps from the least code (min–max) or from code 0 (symmetric), before rounding.
    #[inline(always)]
    pub(crate) fn position(self, x: f32) -> f64 {
        (f64::from(x) - self.offset) * self.inverse
    }

    /// The code of a rounded position.
    #[expect(clippy::cast_possible_truncation, reason = "scales are chosen so that positions fit a byte")]
    pub(crate) fn code(self, rounded: f64) -> i8 {
        (rounded + self.least) as i8
    }

    /// [`code`](Self::code) of a position that is not rounded yet, without a conversion that lanes lack.
    ///
    /// At 1.5 · 2⁵² the unit in the last place of an f64 is 1, so the sum rounds the position to an
    /// integer, half to even, and holds its two's complement in its low bits.
    #[inline(always)]
    #[expect(clippy::cast_possible_truncation, reason = "the low byte is the code")]
    pub(crate) fn code_by_bits(self, position: f64) -> i8 {
        const LAST_PLACE_IS_1: f64 = 6_755_399_441_055_744.0;
        (position + (LAST_PLACE_IS_1 + self.least)).to_bits() as i8
    }

    /// The mapping in f32, where one fused multiply-add gives [`value`](Self::value).
    ///
    /// `value` rounds twice: offset + (code − least) · scale to f64, then to f32. The product has at most
    /// 32 significant bits, from the last place of the scale, 2⁻²³ of its leading bit, up to 2⁸ times the leading bit.
    /// With an offset of 0, or between 2⁻²⁰ and 2²⁰ times the scale, no bit of either lies 2⁵² below the
    /// leading bit of the sum, so the sum is exact in f64 and is rounded only once. Where the greatest
    /// magnitude stays below f32::MAX, nothing is clamped; a scale of 0 is left to `value` for its signs of zero.
    #[inline(always)]
    pub(crate) fn fused(self) -> Option<FusedMapping> {
        let offset = self.offset.abs();
        let near = offset == 0.0 || (self.scale * TWO_TO_MINUS_20..=self.scale * TWO_TO_20).contains(&offset);
        let fits = self.scale > 0.0 && offset + 256.0 * self.scale < f64::from(f32::MAX);
        (near && fits).then_some(FusedMapping {
            scale: self.scale as f32,
            offset: self.offset as f32,
            least: self.least as f32,
        })
    }

    /// The value of a code.
    #[inline(always)]
    #[expect(clippy::cast_possible_truncation, reason = "rounding to f32 is the point")]
    pub(crate) fn value(self, code: i8) -> f32 {
        let value = self.offset + (f64::from(code) - self.least) * self.scale;
        // A scale rounded up may carry the extreme of a row of f32::MAX one step past it.
        value.clamp(f64::from(f32::MIN), f64::from(f32::MAX)) as f32
    }
}

/// The scale of a row whose extremes are `min` and `max`.
pub(crate) fn scale_of(mode: Int8Mode, min: f32, max: f32) -> Int8Scale {
    let (extent, steps, offset) = match mode {
        Int8Mode::Symmetric => (f64::from(min.abs().max(max.abs())), 127.0, 0.0),
        Int8Mode::MinMax => (f64::from(max) - f64::from(min), 255.0, min),
    };
    #[expect(clippy::cast_possible_truncation, reason = "extents are below 2^129, so a step fits f32")]
    let mut scale = (extent / steps) as f32;
    // Rounded down to a coarse denormal, the scale could push the extreme past its last code.
    if f64::from(scale) * (steps + 0.499) < extent {
        scale = scale.next_up();
    }
    Int8Scale { scale, offset }
}
