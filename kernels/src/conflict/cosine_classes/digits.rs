//! Rows as one or two int8 digits per component, with the error bound of their cosines.
//!
//! A row a is held as codes c with |c| ≤ 32,639, split into two digits c = 256h + l, both int8 values:
//!
//! | rows | code |
//! |---|---|
//! | f32 | round(a / s), s = max\|aᵢ\| / 32,639 |
//! | deltas | the delta's own codes |
//! | bytes | the byte is the high digit; there is no low one |
//!
//! # The bounds
//! Let â be what the codes stand for, in the unit in which ‖a‖ = 1, and e ≥ ‖a − â‖. Then
//! |a·b − â·b̂| ≤ ‖a − â‖‖b̂‖ + ‖a‖‖b − b̂‖ ≤ e_a + e_b(1 + e_a), by Cauchy–Schwarz. With u = 2^-24:
//!
//! * *Coarse*, â = 256h: e is the norm of what the high digit leaves over. Each component leaves no more than itself,
//!   so e ≤ 1. The integer product is exact; its rounding to f32, those of both norms' inverses and two multiplications
//!   come to 5u(1 + e_a)(1 + e_b) ≤ 20u, and the bound's own arithmetic to 9u: below 2^-19 = 32u.
//! * *Fine*, â = 256h + l, without the product of the low digits. With ε the coarse e and f the norm of what both
//!   digits leave over, ‖l‖ ≤ ε + f, and ‖l_a‖‖l_b‖ ≤ (‖l_a‖² + ‖l_b‖²)/2: so e here is f + (ε + f)²/2. As |256h| ≤
//!   2|c| and |l| ≤ |c| in each component, the other three products are at most 4, 2 and 2 times (1 + e_a)(1 + e_b);
//!   seven roundings of at most 8(1 + e_a)(1 + e_b) ≤ 32 in all: below 2^-16 = 256u.
//!
//! Both leave room for the rounding of the thresholds to f32. Norms are f64 sums. The norm of what is left over is an
//! f32 sum in lanes, whose relative error is below 1/128 for fewer than 2¹⁷ terms; it is raised by 1/64. Rows whose
//! greatest component is not within 2^-40..=2^60, where such sums could leave the range of f32, get an infinite e: they
//! are always decided exactly.

use std::ops::Range;

use pulp::{Simd, WithSimd};

use crate::exact::SquaredNorm;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::rounding::{AHEAD, BLOCK, ROUNDER, greatest_magnitude, to_bytes};
use crate::simd::tile::{Aligned, BytePanels, ByteRows, SIDE, pack_both_sides};
use crate::types::{CosineRows, DeltaBatch};

/// Greatest code; its digits are 127 and 127.
const MAX_CODE: f32 = 32_639.0;
/// What the arithmetic in f32 adds to the bound of a cosine, with one digit and with two.
const COARSE_ROUNDING: f32 = 1.0 / (1u32 << 19) as f32;
const FINE_ROUNDING: f32 = 1.0 / (1u32 << 16) as f32;
/// Greatest components of rows whose f32 sums stay in range.
const SAFE_MAGNITUDES: std::ops::RangeInclusive<f32> = 1.0 / (1u64 << 40) as f32..=(1u64 << 60) as f32;
/// Raises a computed norm above the true one.
const NORM_MARGIN: f64 = 1.0 + 1.0 / 64.0;
/// Sums side by side.
const LANES: usize = 16;
/// The layers of the two digits in a block or a panel.
const HIGH: usize = 0;
const LOW: usize = 1;

/// The digits of all rows, packed for both sides of a product.
pub(super) struct Digits {
    rows: ByteRows,
    panels: BytePanels,
    /// High and low, or only high: layers of both sides.
    digits: usize,
    /// Number of rows.
    len: usize,
    coarse: Precision,
    fine: Precision,
}

/// What turns products into cosines, and the bound; 32 rows together, zero behind the last.
pub(super) struct Precision {
    /// 1 / ‖a‖ in the digits' unit; 0 for a row of zeros.
    pub(super) inverse: AlignedBuf<[f32; SIDE]>,
    /// e.
    pub(super) error: AlignedBuf<[f32; SIDE]>,
    /// Roundings, added to every bound.
    pub(super) rounding: f32,
}

/// Products of a block of rows with a panel: high by high digits, high by low and low by high.
#[derive(Clone, Default)]
pub(super) struct DigitProducts {
    high_high: Aligned,
    high_low: Aligned,
    low_high: Aligned,
}

impl DigitProducts {
    /// Of the high digits of row `lane` of the block.
    #[inline(always)]
    pub(super) fn coarse(&self, lane: usize) -> [f32; SIDE] {
        let mut values = [0.0; SIDE];
        for (value, &dot) in values.iter_mut().zip(&self.high_high.0[lane]) {
            *value = dot as f32;
        }
        values
    }

    /// Of both digits of row `lane` of the block.
    #[inline(always)]
    pub(super) fn fine(&self, lane: usize) -> [f32; SIDE] {
        let high = &self.high_high.0[lane];
        let high_low = &self.high_low.0[lane];
        let low_high = &self.low_high.0[lane];

        let mut values = [0.0; SIDE];
        for (at, value) in values.iter_mut().enumerate() {
            *value = 65_536.0 * high[at] as f32 + 256.0 * high_low[at] as f32 + 256.0 * low_high[at] as f32;
        }
        values
    }
}

impl Digits {
    pub(super) fn new(level: Level, rows: CosineRows<'_>) -> Self {
        let digits = if matches!(rows, CosineRows::Bytes(_)) { 1 } else { 2 };
        let (left, right, scales) =
            pack_both_sides(rows.rows(), rows.dim(), digits, |block, codes, depth| {
                let mut scales = [Scales::default(); SIDE];
                level.dispatch(EncodeDigits { rows, block, codes, depth, scales: &mut scales });
                scales
            });

        let precision = |of: fn(&Scales) -> (f32, f32), rounding| {
            let mut inverse = AlignedBuf::<[f32; SIDE]>::zeroed(scales.len());
            let mut error = AlignedBuf::<[f32; SIDE]>::zeroed(scales.len());
            for (block, scales) in scales.iter().enumerate() {
                for (lane, scales) in scales.iter().enumerate() {
                    (inverse[block][lane], error[block][lane]) = of(scales);
                }
            }
            Precision { inverse, error, rounding }
        };
        Self {
            coarse: precision(|scales| (scales.coarse, scales.coarse_error), COARSE_ROUNDING),
            fine: precision(|scales| (scales.fine, scales.fine_error), FINE_ROUNDING),
            rows: left,
            panels: right,
            digits,
            len: rows.rows(),
        }
    }

    /// Bytes of all digits of a panel; the dimension is at least 1.
    pub(super) fn panel_bytes(&self) -> usize {
        self.digits * self.panels.panel_bytes()
    }

    /// The products of the high digits.
    #[inline(always)]
    pub(super) fn coarse(
        &self,
        level: Level,
        block: usize,
        panel: usize,
        out: &mut DigitProducts,
    ) -> &Precision {
        self.times(level, block, HIGH, panel, HIGH, &mut out.high_high);
        &self.coarse
    }

    /// The products of both digits, after [`coarse`](Self::coarse) of the same tile; `None` where there is only one.
    #[inline(always)]
    pub(super) fn fine(
        &self,
        level: Level,
        block: usize,
        panel: usize,
        out: &mut DigitProducts,
    ) -> Option<&Precision> {
        if self.digits == 1 {
            return None;
        }
        self.times(level, block, HIGH, panel, LOW, &mut out.high_low);
        self.times(level, block, LOW, panel, HIGH, &mut out.low_high);
        Some(&self.fine)
    }

    /// The products of one digit of a block with one digit of a panel.
    #[inline(always)]
    fn times(
        &self,
        level: Level,
        block: usize,
        block_digit: usize,
        panel: usize,
        panel_digit: usize,
        out: &mut Aligned,
    ) {
        let mut left = self.rows.block(self.digits * block + block_digit);
        left.rows = SIDE.min(self.len - block * SIDE); // the layers are filled up to whole blocks
        left.times(level, self.panels.panel(self.digits * panel + panel_digit), &mut out.0);
    }
}

/// Writes the digits of up to 32 rows, first all high ones, then all low ones.
struct EncodeDigits<'a> {
    rows: CosineRows<'a>,
    block: Range<usize>,
    codes: &'a mut [i8],
    /// Bytes from row to row.
    depth: usize,
    scales: &'a mut [Scales; SIDE],
}

impl WithSimd for EncodeDigits<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { rows, block, codes, depth, scales } = self;
        let dim = rows.dim();
        let (high, low) = codes.split_at_mut(SIDE * depth);
        let mut low = low.chunks_exact_mut(depth);
        for ((row, high), scales) in block.zip(high.chunks_exact_mut(depth)).zip(scales) {
            let low = match low.next() {
                Some(low) => &mut low[..dim],
                None => &mut [],
            };
            let high = &mut high[..dim];
            *scales = match rows {
                CosineRows::F32(rows) => encode_f32(simd, rows.row(row), high, low),
                CosineRows::Deltas(rows) => encode_delta(rows, row, high, low),
                CosineRows::Bytes(rows) => {
                    high.copy_from_slice(rows.row(row));
                    scales_of_bytes(high)
                }
            };
        }
    }
}

/// Of a row of bytes, which are exact as they are.
#[inline(always)]
fn scales_of_bytes(codes: &[i8]) -> Scales {
    // At most 2¹⁷ · 2¹⁴.
    let squared = codes.iter().map(|&code| i32::from(code).pow(2)).fold(0, i32::wrapping_add);
    Scales { coarse: inverse(1.0, f64::from(squared.cast_unsigned()).sqrt()), ..Scales::default() }
}

/// Both precisions of one row.
#[derive(Clone, Copy, Default)]
struct Scales {
    coarse: f32,
    coarse_error: f32,
    fine: f32,
    fine_error: f32,
}

impl Scales {
    /// Of a row of which nothing is known but that it is not zero.
    const UNKNOWN: Self =
        Self { coarse: 0.0, coarse_error: f32::INFINITY, fine: 0.0, fine_error: f32::INFINITY };

    /// For a high digit worth `unit`, and what one digit and both leave over of a row of norm 1.
    #[inline(always)]
    fn new(unit: f64, norm: f64, coarse_error: f32, residual: f32) -> Self {
        Self {
            coarse: inverse(unit, norm),
            coarse_error,
            fine: inverse(unit / 256.0, norm),
            fine_error: residual + (coarse_error + residual).powi(2) / 2.0,
        }
    }
}

/// unit / norm; 0 for a row of zeros.
#[inline(always)]
#[expect(clippy::cast_possible_truncation, reason = "one of the roundings that the bounds count")]
fn inverse(unit: f64, norm: f64) -> f32 {
    if norm > 0.0 { (unit / norm) as f32 } else { 0.0 }
}

/// √squared / norm, raised.
#[inline(always)]
#[expect(clippy::cast_possible_truncation, reason = "far below what it is raised by")]
fn error(squared: f64, norm: f64) -> f32 {
    if norm > 0.0 { (squared.sqrt() / norm * NORM_MARGIN) as f32 } else { 0.0 }
}

#[inline(always)]
fn encode_f32<S: Simd>(simd: S, row: &[f32], high: &mut [i8], low: &mut [i8]) -> Scales {
    let greatest = greatest_magnitude(simd, row, AHEAD);
    if greatest == 0.0 {
        return Scales::default();
    }
    if !SAFE_MAGNITUDES.contains(&greatest) {
        return Scales::UNKNOWN;
    }

    let unit = greatest / MAX_CODE;
    let mut digits = TwoDigits {
        codes_per_unit: simd.splat_f32s(MAX_CODE / greatest),
        minus_unit: simd.splat_f32s(-unit),
        coarse: simd.splat_f32s(0.0),
        fine: simd.splat_f32s(0.0),
    };

    let mut shifted_high = [0.0; BLOCK];
    let mut shifted_low = [0.0; BLOCK];
    for ((values, high), low) in row.chunks(BLOCK).zip(high.chunks_mut(BLOCK)).zip(low.chunks_mut(BLOCK)) {
        let (values, tail) = S::as_simd_f32s(values);
        let (highs, high_tail) = S::as_mut_simd_f32s(&mut shifted_high[..high.len()]);
        let (lows, low_tail) = S::as_mut_simd_f32s(&mut shifted_low[..low.len()]);
        for ((&x, high), low) in values.iter().zip(highs).zip(lows) {
            (*high, *low) = digits.split(simd, x);
        }
        if !tail.is_empty() {
            let (high, low) = digits.split(simd, simd.partial_load_f32s(tail));
            simd.partial_store_f32s(high_tail, high);
            simd.partial_store_f32s(low_tail, low);
        }
        to_bytes(&shifted_high, high);
        to_bytes(&shifted_low, low);
    }

    let norm = squared_norm(row).sqrt();
    let coarse = f64::from(simd.reduce_sum_f32s(digits.coarse));
    let fine = f64::from(simd.reduce_sum_f32s(digits.fine));
    Scales::new(256.0 * f64::from(unit), norm, error(coarse, norm), error(fine, norm))
}

/// Splits values into two digits and sums the squares of what one and both leave over.
struct TwoDigits<S: Simd> {
    codes_per_unit: S::f32s,
    minus_unit: S::f32s,
    coarse: S::f32s,
    fine: S::f32s,
}

impl<S: Simd> TwoDigits<S> {
    /// Both digits, with [`ROUNDER`] added.
    #[inline(always)]
    fn split(&mut self, simd: S, x: S::f32s) -> (S::f32s, S::f32s) {
        let rounder = simd.splat_f32s(ROUNDER);
        let code = simd.sub_f32s(simd.mul_add_f32s(x, self.codes_per_unit, rounder), rounder);
        // Just above code / 256, so that a half is rounded up: 128 = 256 − 128, as the low digit is at most 127.
        let quotient = simd.mul_add_f32s(code, simd.splat_f32s(1.0 / 256.0), simd.splat_f32s(1.0 / 1_024.0));
        let high = simd.add_f32s(quotient, rounder);
        let worth = simd.mul_f32s(simd.sub_f32s(high, rounder), simd.splat_f32s(256.0));
        let low = simd.add_f32s(simd.sub_f32s(code, worth), rounder);

        let residual = simd.mul_add_f32s(worth, self.minus_unit, x);
        self.coarse = simd.mul_add_f32s(residual, residual, self.coarse);
        let residual = simd.mul_add_f32s(code, self.minus_unit, x);
        self.fine = simd.mul_add_f32s(residual, residual, self.fine);
        (high, low)
    }
}

/// Σ xᵢ².
#[inline(always)]
fn squared_norm(row: &[f32]) -> f64 {
    let mut sums = [0.0; LANES];
    let (blocks, tail) = row.as_chunks::<LANES>();
    for block in blocks {
        for (sum, &x) in sums.iter_mut().zip(block) {
            *sum += f64::from(x) * f64::from(x);
        }
    }
    sums.iter().sum::<f64>() + tail.iter().map(|&x| f64::from(x) * f64::from(x)).sum::<f64>()
}

#[inline(always)]
#[expect(clippy::cast_possible_truncation, reason = "both digits fit an i8")]
fn encode_delta(rows: &DeltaBatch, row: usize, high: &mut [i8], low: &mut [i8]) -> Scales {
    let (indices, codes) = rows.row(row);
    let norm = SquaredNorm::of_codes(codes).root;
    let mut residual = 0.0;
    for (&index, &code) in indices.iter().zip(codes) {
        let high_digit = (i32::from(code) + 128) >> 8;
        let low_digit = i32::from(code) - 256 * high_digit;
        high[index as usize] = high_digit as i8;
        low[index as usize] = low_digit as i8;
        residual += f64::from(low_digit) * f64::from(low_digit);
    }
    Scales::new(256.0, norm, error(residual, norm), 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::DenseView;

    #[test]
    fn two_digits_hold_every_code() {
        // The greatest is a code of its own, so one unit is 1.
        let values: Vec<f32> = (-32_639..=32_639i16).map(f32::from).collect();
        for level in Level::all() {
            let (left, _, scales) = pack_both_sides(1, values.len(), 2, |block, codes, depth| {
                let rows = CosineRows::F32(DenseView::from_checked(&values, 1, values.len()));
                let mut scales = [Scales::default(); SIDE];
                level.dispatch(EncodeDigits { rows, block, codes, depth, scales: &mut scales });
                let (high, low) = codes.split_at(SIDE * depth);
                for ((&high, &low), &value) in high.iter().zip(low).zip(&values) {
                    assert_eq!(256.0 * f32::from(high) + f32::from(low), value, "{}", level.cpu_level());
                }
                scales[0]
            });
            assert_eq!((left.blocks(), scales[0].fine_error), (2, scales[0].coarse_error.powi(2) / 2.0));
        }
    }
}
