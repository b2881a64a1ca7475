//! The int8 filter.
//!
//! Every row is rounded to one byte per component. Where that leaves many pairs of a tile open, a second byte per
//! component gives their cosines to about five digits. [`digits`](super::digits) has the rounding and the bounds.

use std::ops::Range;

use super::digits::{Digits, Precision, Products};
use super::strip::{Filter, OPEN, OPPOSITE, ORTHOGONAL, OTHERWISE, SAME, Strip, Tile};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::simd::tile::SIDE;
use crate::types::{CosineRows, Thresholds};

/// After switching to two bytes per component, one byte is tried again at this interval of panels.
const ONE_BYTE_AGAIN: usize = 8;

/// All rows as bytes.
pub(super) struct Bytes {
    level: Level,
    digits: Digits,
    cuts: Cuts,
    /// Open pairs of a tile from which on the second byte is cheaper than one exact judgement each.
    many: usize,
}

/// The thresholds that matter to a direction, in f32: the bounds have room for their rounding.
#[derive(Clone, Copy)]
struct Cuts {
    orthogonal: f32,
    conflict: f32,
}

impl Bytes {
    pub(super) fn new(level: Level, rows: CosineRows<'_>, thresholds: &Thresholds) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "a rounding that the bounds allow for")]
        let cuts = Cuts {
            orthogonal: thresholds.orthogonal.to_f64() as f32,
            conflict: thresholds.conflict.to_f64() as f32,
        };
        // Three tile products against one dot product in f64, both proportional to the dimension.
        let many = match level.cpu_level() {
            CpuLevel::Amx => 4,
            CpuLevel::Neon | CpuLevel::Avx2 | CpuLevel::Avx512 => 96,
            _ => 16,
        };
        Self { level, digits: Digits::new(level, rows), cuts, many }
    }

    /// As [`Tile::write`], from the products of each row.
    #[inline(always)]
    fn decide(
        &self,
        tile: &mut Tile<'_>,
        precision: &Precision,
        products: impl Fn(usize) -> [f32; SIDE],
    ) -> usize {
        let Precision { inverse, error, rounding } = precision;
        let inverses = &inverse[tile.panel];
        let errors = &error[tile.panel];
        let inverse = &inverse[tile.block];
        let error = &error[tile.block];
        let rounding = *rounding;
        let cuts = self.cuts;
        tile.write(
            #[inline(always)]
            |lane| {
                let inverse = inverse[lane];
                let error = error[lane];
                let bound = Bound { inverse, slope: 1.0 + error, offset: error + rounding, cuts };
                bound.rules(&products(lane), inverses, errors)
            },
        )
    }
}

impl Filter for Bytes {
    fn panel_bytes(&self) -> usize {
        self.digits.panel_bytes()
    }

    #[inline(always)]
    fn tiles(&self, strip: &mut Strip<'_>, block: usize, panels: Range<usize>) {
        let mut products = Products::default();
        // Neighbours are much alike: where one byte per component left many pairs open, the next tiles get two at once.
        let mut fine_at_once = false;
        for panel in panels {
            let mut tile = strip.tile(block, panel);
            let precision = self.digits.coarse(self.level, block, panel, &mut products);
            let mut open = if fine_at_once && panel % ONE_BYTE_AGAIN != 0 {
                usize::MAX
            } else {
                self.decide(&mut tile, precision, |lane| products.coarse(lane))
            };
            if open > self.many
                && let Some(precision) = self.digits.fine(self.level, block, panel, &mut products)
            {
                // A block with itself says little of the others.
                fine_at_once = block < panel;
                open = self.decide(&mut tile, precision, |lane| products.fine(lane));
            } else {
                fine_at_once = false;
            }
            if open > 0 {
                tile.judge();
            }
        }
    }
}

/// One row's side of the bound on its cosines, and the thresholds.
struct Bound {
    inverse: f32,
    slope: f32,
    offset: f32,
    cuts: Cuts,
}

impl Bound {
    #[inline(always)]
    fn rules(&self, products: &[f32; SIDE], inverses: &[f32; SIDE], errors: &[f32; SIDE]) -> [u8; SIDE] {
        // 32 bits a lane until all is decided, so that no lane changes its width meanwhile.
        let mut rules = [0i32; SIDE];
        for lane in 0..SIDE {
            let cosine = products[lane] * (self.inverse * inverses[lane]);
            let error = errors[lane].mul_add(self.slope, self.offset);
            let magnitude = cosine.abs();
            let orthogonal = magnitude - self.cuts.orthogonal;
            let conflict = magnitude - self.cuts.conflict;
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
