//! The int8 filter.
//!
//! Every row is rounded to one byte per component. Where that leaves many pairs of a tile open, a second byte per
//! component gives their cosines to about five digits. [`digits`](super::digits) has the rounding and the bounds.

use std::ops::Range;

use super::digits::{DigitProducts, Digits, Precision};
use super::strip::{ClassStrip, CosineFilter, OPEN, OPPOSITE, ORTHOGONAL, OTHERWISE, SAME, Tile};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::simd::tile::SIDE;
use crate::types::{CosineRows, Thresholds};

/// After switching to two bytes per component, one byte is tried again at this interval of panels.
const COARSE_RETRY_PANELS: usize = 8;

/// All rows as bytes.
pub(super) struct ByteFilter {
    level: Level,
    digits: Digits,
    cutoffs: Cutoffs,
    /// With more open pairs in a tile, the second byte is cheaper than refining each.
    max_open: usize,
}

/// The thresholds that matter to a direction, in f32: the bounds have room for their rounding.
#[derive(Clone, Copy)]
struct Cutoffs {
    orthogonal: f32,
    conflict: f32,
}

/// How many dot products in f64 cost as much as three tile products. Both are proportional to the dimension.
fn max_open_pairs(level: Level) -> usize {
    match level.cpu_level() {
        CpuLevel::Amx => 4,
        CpuLevel::Neon | CpuLevel::Avx2 | CpuLevel::Avx512 => 96,
        _ => 16,
    }
}

impl ByteFilter {
    pub(super) fn new(level: Level, rows: CosineRows<'_>, thresholds: &Thresholds) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "a rounding that the bounds allow for")]
        let cutoffs = Cutoffs {
            orthogonal: thresholds.orthogonal.to_f64() as f32,
            conflict: thresholds.conflict.to_f64() as f32,
        };
        Self { level, digits: Digits::new(level, rows), cutoffs, max_open: max_open_pairs(level) }
    }

    /// As [`Tile::write`], from the products of each row.
    #[inline(always)]
    fn decide(
        &self,
        tile: &mut Tile<'_>,
        precision: &Precision,
        products: impl Fn(usize) -> [f32; SIDE],
    ) -> usize {
        let panel_inverses = &precision.inverse[tile.panel];
        let panel_errors = &precision.error[tile.panel];
        let block_inverses = &precision.inverse[tile.block];
        let block_errors = &precision.error[tile.block];
        let rounding = precision.rounding;
        let cutoffs = self.cutoffs;

        tile.write(
            #[inline(always)]
            |lane| {
                let inverse = block_inverses[lane];
                let error = block_errors[lane];
                let bound = RowBound { inverse, slope: 1.0 + error, offset: error + rounding, cutoffs };
                bound.rules(&products(lane), panel_inverses, panel_errors)
            },
        )
    }
}

impl CosineFilter for ByteFilter {
    fn panel_bytes(&self) -> usize {
        self.digits.panel_bytes()
    }

    #[inline(always)]
    fn tiles(&self, strip: &mut ClassStrip<'_>, block: usize, panels: Range<usize>) {
        let mut products = DigitProducts::default();
        // Neighbours are much alike: where one byte per component left many pairs open, the next tiles get two at once.
        let mut fine_at_once = false;
        for panel in panels {
            let mut tile = strip.tile(block, panel);
            let precision = self.digits.coarse(self.level, block, panel, &mut products);
            let mut open = if fine_at_once && panel % COARSE_RETRY_PANELS != 0 {
                usize::MAX
            } else {
                self.decide(&mut tile, precision, |lane| products.coarse(lane))
            };

            if open > self.max_open
                && let Some(precision) = self.digits.fine(self.level, block, panel, &mut products)
            {
                // A block with itself says little of the others.
                fine_at_once = block < panel;
                open = self.decide(&mut tile, precision, |lane| products.fine(lane));
            } else {
                fine_at_once = false;
            }

            if open > 0 {
                tile.queue_open_pairs();
            }
        }
    }
}

/// One row's side of the bound on its cosines, and the thresholds.
struct RowBound {
    inverse: f32,
    slope: f32,
    offset: f32,
    cutoffs: Cutoffs,
}

impl RowBound {
    #[inline(always)]
    fn rules(&self, products: &[f32; SIDE], inverses: &[f32; SIDE], errors: &[f32; SIDE]) -> [u8; SIDE] {
        // 32 bits a lane until all is decided, so that no lane changes its width meanwhile.
        let mut rules = [0i32; SIDE];
        for lane in 0..SIDE {
            let cosine = products[lane] * (self.inverse * inverses[lane]);
            let error = errors[lane].mul_add(self.slope, self.offset);
            let magnitude = cosine.abs();
            let orthogonal = magnitude - self.cutoffs.orthogonal;
            let conflict = magnitude - self.cutoffs.conflict;

            let signed = if cosine < 0.0 { i32::from(OPPOSITE) } else { i32::from(SAME) };
            let rule = if orthogonal < 0.0 { i32::from(ORTHOGONAL) } else { i32::from(OTHERWISE) };
            let rule = if conflict < 0.0 { rule } else { signed };

            // Where the bound is infinite or no number the comparison is false: open.
            let near = if orthogonal.abs() < conflict.abs() { orthogonal.abs() } else { conflict.abs() };
            rules[lane] = if near > error { rule } else { i32::from(OPEN) };
        }

        let mut bytes = [0; SIDE];
        for (byte, rule) in bytes.iter_mut().zip(rules) {
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "at most 255")]
            let rule = rule as u8;
            *byte = rule;
        }
        bytes
    }
}
