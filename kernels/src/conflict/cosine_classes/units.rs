//! The filter in 16 bits, for short rows and for levels without VNNI: unit vectors in fixed point.
//!
//! One product then *is* the cosine, to about four digits, whatever the dimension, and no pair has to be scaled.
//!
//! # The bound
//! A row a is held as c = round(S·a/‖a‖) with S = 32,500, and r = ‖c − S·a/‖a‖‖ ≤ √dim / 2 < 182 as dim < 2¹⁷. By
//! Cauchy–Schwarz every part of a dot product is at most (S + 182)² < 2³⁰, and
//!
//! |c_a·c_b − S²·cos| ≤ S(r_a + r_b) + r_a·r_b ≤ (S + 91)(r_a + r_b) ≤ 2¹⁵(r_a + r_b).
//!
//! So t = ⌊c_a·c_b / 2¹⁵⌋ fits 16 bits and lies within r_a + r_b + 1 of K·cos, K = S²/2¹⁵. A tile takes the greatest r
//! of each side. All this is computed in f64, which no square of an f32 leaves: S·a/‖a‖, r and K times a threshold are
//! each off by less than 2^-20, and 2^-10 is added for them. A row of zeros has c = 0 and the cosine 0.

use std::ops::Range;

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::strip::{ClassStrip, CosineFilter, OPEN, OPPOSITE, ORTHOGONAL, OTHERWISE, SAME};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::tile::{Aligned, Dots, SIDE};
use crate::simd::{IntegerSimd, with_integers};
use crate::types::{CosineRows, Thresholds};

/// S: the code of 1.
const ONE: f64 = 32_500.0;
const SHIFT: i32 = 15;
/// What the bound has besides the two r.
const ROUNDINGS: f64 = 1.0 + 1.0 / 1_024.0;
/// Adding it rounds to an integer, and leaves that integer's two's complement in the low bits.
const ROUNDER: f64 = (3_u64 << 51) as f64;
/// Rows are padded with zeros to a multiple of this many components: sums side by side.
const PADDED: usize = 16;
/// Vectors of a band: the rows of a panel that lie side by side.
const BAND: usize = 2;

/// All rows as codes, two to a word, padded to whole blocks.
pub(super) struct UnitFilter {
    level: Level,
    /// Words of a row.
    depth: usize,
    /// `[row][word]`.
    rows: AlignedBuf<i32>,
    /// `[band][word][row]`.
    panels: AlignedBuf<i32>,
    /// The greatest r of each block.
    residuals: Vec<f64>,
    /// K times the threshold of orthogonal pairs.
    orthogonal: f64,
    /// K times the threshold of conflicts.
    conflict: f64,
}

impl UnitFilter {
    pub(super) fn new(level: Level, input: CosineRows<'_>, thresholds: &Thresholds) -> Self {
        let depth = input.dim().next_multiple_of(PADDED) / 2;
        let len = input.rows().next_multiple_of(SIDE) * depth;
        let mut rows = AlignedBuf::zeroed(len);
        let mut panels = AlignedBuf::zeroed(len);

        let blocks = rows.par_chunks_exact_mut(SIDE * depth).zip(panels.par_chunks_exact_mut(SIDE * depth));
        let residuals = blocks.enumerate().map(|(block, (words, panel))| {
            let codes = bytemuck::cast_slice_mut(words);
            let residual = level.dispatch(EncodeUnits { input, first: block * SIDE, codes });
            Self::transpose(words, depth, BAND * level.lanes(), panel);
            residual
        });
        let residuals = residuals.collect();

        let scaled = |threshold: f64| threshold * ONE * ONE / f64::from(1 << SHIFT);
        let orthogonal = scaled(thresholds.orthogonal.to_f64());
        let conflict = scaled(thresholds.conflict.to_f64());
        Self { level, depth, rows, panels, residuals, orthogonal, conflict }
    }

    /// Writes a block of rows, of `depth` words each, in the order of a panel with bands of `width` rows.
    #[inline(always)]
    fn transpose(block: &[i32], depth: usize, width: usize, panel: &mut [i32]) {
        for (band, words) in panel.chunks_exact_mut(width * depth).zip(block.chunks_exact(width * depth)) {
            for (lane, row) in words.chunks_exact(depth).enumerate() {
                for (lanes, &word) in band.chunks_exact_mut(width).zip(row) {
                    lanes[lane] = word;
                }
            }
        }
    }

    #[inline(always)]
    fn products<S: IntegerSimd>(&self, simd: S, block: usize, panel: usize, dots: &mut Dots) {
        let words = SIDE * self.depth;
        let width = BAND * S::LANES;
        let bands = self.panels[panel * words..][..words].chunks_exact(width * self.depth);
        for (number, band) in bands.enumerate() {
            // Six rows leave their sums in sixteen registers.
            for first in [0, 6, 12, 18] {
                self.times::<S, 6>(simd, block * SIDE + first, band, number, &mut dots[first..]);
            }
            for first in [24, 28] {
                self.times::<S, 4>(simd, block * SIDE + first, band, number, &mut dots[first..]);
            }
        }
    }

    /// The products of `R` rows from row `first` on with the band of this number in its panel.
    #[inline(always)]
    #[expect(clippy::needless_range_loop, reason = "indices of registers")]
    fn times<S: IntegerSimd, const R: usize>(
        &self,
        simd: S,
        first: usize,
        band: &[i32],
        number: usize,
        dots: &mut [[i32; SIDE]],
    ) {
        let steps = band.chunks_exact(BAND * S::LANES);
        let mut rows: [&[i32]; R] = [&[]; R];
        for r in 0..R {
            rows[r] = &self.rows[(first + r) * self.depth..][..steps.len()];
        }

        let mut sums = [[simd.zero(); BAND]; R];
        for (word, lanes) in (0..steps.len()).zip(steps) {
            for r in 0..R {
                for v in 0..BAND {
                    let pairs = simd.load(lanes, v);
                    sums[r][v] = simd.dot2(sums[r][v], pairs, simd.splat(rows[r][word]));
                }
            }
        }
        for r in 0..R {
            for v in 0..BAND {
                simd.store(&mut dots[r], number * BAND + v, sums[r][v]);
            }
        }
    }
}

impl CosineFilter for UnitFilter {
    fn panel_bytes(&self) -> usize {
        SIDE * self.depth * size_of::<i32>()
    }

    #[inline(always)]
    fn tiles(&self, strip: &mut ClassStrip<'_>, block: usize, panels: Range<usize>) {
        let mut dots = Aligned::default();
        for panel in panels {
            with_integers!(self.level, |simd| self.products(simd, block, panel, &mut dots.0));

            let error = self.residuals[block] + self.residuals[panel] + ROUNDINGS;
            let orthogonal = OpenRange::new(self.orthogonal, error);
            let conflict = OpenRange::new(self.conflict, error);
            let mut tile = strip.tile(block, panel);
            let open = tile.write(
                #[inline(always)]
                |lane| rules(&dots.0[lane], orthogonal, conflict),
            );
            if open > 0 {
                tile.queue_open_pairs();
            }
        }
    }
}

/// The |t| that may lie on either side of a threshold, ends included.
#[derive(Clone, Copy)]
struct OpenRange {
    least: i16,
    greatest: i16,
}

impl OpenRange {
    /// Thresholds are within 0 and 1, so both ends fit.
    #[inline(always)]
    fn new(cutoff: f64, error: f64) -> Self {
        Self { least: (cutoff - error).ceil() as i16, greatest: (cutoff + error).floor() as i16 }
    }
}

/// The rules of one row with a panel. The threshold of conflicts is not below that of orthogonal pairs.
#[inline(always)]
fn rules(dots: &[i32; SIDE], orthogonal: OpenRange, conflict: OpenRange) -> [u8; SIDE] {
    // Saturating changes nothing, but lets the compiler pack with one instruction.
    let mut cosines = [0; SIDE];
    for (cosine, dot) in cosines.iter_mut().zip(dots) {
        *cosine = (dot >> SHIFT).clamp(i16::MIN.into(), i16::MAX.into()) as i16;
    }

    let mut rules = [OPEN; SIDE];
    for (rule, cosine) in rules.iter_mut().zip(&cosines) {
        let magnitude = cosine.wrapping_abs();
        let is_between = (orthogonal.greatest < magnitude) & (magnitude < conflict.least);
        let signed = if *cosine < 0 { OPPOSITE } else { SAME };
        *rule = if is_between { OTHERWISE } else { OPEN };
        *rule = if magnitude < orthogonal.least { ORTHOGONAL } else { *rule };
        *rule = if magnitude > conflict.greatest { signed } else { *rule };
    }
    rules
}

/// Writes the codes of the block that begins with row `first`, and returns their greatest r.
struct EncodeUnits<'a> {
    input: CosineRows<'a>,
    first: usize,
    codes: &'a mut [i16],
}

impl WithSimd for EncodeUnits<'_> {
    type Output = f64;

    #[inline(always)]
    fn with_simd<S: Simd>(self, _: S) -> f64 {
        let Self { input, first, codes } = self;
        let mut values = vec![0.0; codes.len() / SIDE];
        let mut residual = 0.0_f64;
        for (row, codes) in (first..input.rows()).zip(codes.chunks_exact_mut(values.len())) {
            match input {
                CosineRows::F32(rows) => widen(rows.row(row), &mut values),
                CosineRows::Bytes(rows) => widen(rows.row(row), &mut values),
                CosineRows::Deltas(rows) => {
                    let (indices, codes) = rows.row(row);
                    values.fill(0.0);
                    for (&index, &code) in indices.iter().zip(codes) {
                        values[index as usize] = code.into();
                    }
                }
            }
            residual = residual.max(round(&mut values, codes));
        }
        residual
    }
}

#[inline(always)]
fn widen(row: &[impl Copy + Into<f64>], values: &mut [f64]) {
    for (value, &x) in values.iter_mut().zip(row) {
        *value = x.into();
    }
}

/// Writes c and returns r. The values are replaced by their rounding errors.
#[inline(always)]
fn round(values: &mut [f64], codes: &mut [i16]) -> f64 {
    let length = norm(values);
    let scale = if length > 0.0 { ONE / length } else { 0.0 };
    for (value, code) in values.iter_mut().zip(codes) {
        let scaled = *value * scale;
        let shifted = scaled + ROUNDER;
        *code = shifted.to_bits() as i16;
        *value = scaled - (shifted - ROUNDER);
    }
    norm(values)
}

#[inline(always)]
fn norm(values: &[f64]) -> f64 {
    let mut sums = [0.0; PADDED];
    for values in values.as_chunks::<PADDED>().0 {
        for (sum, value) in sums.iter_mut().zip(values) {
            *sum += value * value;
        }
    }
    sums.iter().sum::<f64>().sqrt()
}
