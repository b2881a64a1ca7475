//! The four-bit codes of prepared rows, in blocks that are the same in memory and in a file, and the bound that they
//! give.
//!
//! A block has 32 panels. It holds their [bases](base_word), their row numbers, their first [`Band`], their second, and
//! so on, so a search that stops after the first bands reads only its start.
//!
//! # Error bound
//! A [placed](super::centroids) row is y = f·c + r, with the coded centroid c of its list and a factor f such that
//! neither part is longer than y. Its key for the query a is f·(a·c) + a·r − ‖y‖²/2 − ‖a‖²/2.
//!
//! In [fixed point](super::fixed), a and r move by δ of their lengths, and the [projection](super::projection) adds its
//! defect η. So f·(a·c) + Ma·Mr is off by at most (η + 3δ)‖a‖‖y‖ to first order. ε is 1 % more, plus 10⁻⁴ for fewer
//! than 200 roundings in f32 of sums below 4(‖a‖² + ‖y‖²). Both squares get the factor 1 − ε, as ‖a‖‖y‖ ≤ (‖a‖² +
//! ‖y‖²)/2.
//!
//! In one band, let the query be p = p̂ + e and the row z = ẑ + g, where p̂ and ẑ are the scaled codes. Then
//! p·z ≤ p̂·ẑ + ‖e‖‖ẑ‖ + ‖p‖‖g‖, and all later bands add at most the product of the two tails' lengths.

use std::sync::Arc;

use bytemuck::cast_slice;

use super::projection::{Projection, bands};
use super::{Members, Profile};
use crate::coding::PANEL;
use crate::types::Bytes;

/// One word for each row of a panel.
pub(super) type Line = [i32; PANEL];
/// Eight lines of codes, and one of [terms](band_word). Word j has the columns 8j to 8j + 3 in its low nibbles, and the
/// next four in its high ones. A code n stands for (n − 7.5) steps.
pub(super) type Band = [Line; BAND_LINES];

pub(super) const BAND_LINES: usize = 9;
/// Lines of a panel before its bands: its bases and its row numbers.
const HEADER_LINES: usize = 2;
/// The code that would stand for zero.
pub(super) const ZERO_POINT: f32 = 7.5;
/// Panels of a block.
pub(super) const BLOCK: usize = 32;
/// The codes of a band are at most this many steps long.
pub(super) const MAX_CODE_LENGTH: f32 = 35.0;
/// The unit of ‖g‖, in steps.
pub(super) const LOSS_UNIT: f32 = 1.0 / 15.0;
/// The unit of f.
pub(super) const FACTOR_UNIT: f32 = 1.0 / 128.0;

/// Checks the parts of mapped files before they are used. A search skips damaged ones, and its caller reports them.
pub(crate) trait Guard: Sync {
    fn is_sound_block(&self, codes: &Codes, block: usize) -> bool;
    /// Announces a row, so that the disk can read several at once.
    fn request_row(&self, row: usize);
    fn is_sound_row(&self, row: usize) -> bool;
    /// Reads all rows, the first time.
    fn are_all_rows_sound(&self) -> bool;
}

#[derive(Debug)]
pub(crate) struct Codes {
    pub(crate) projection: Arc<Projection>,
    pub(crate) profile: Profile,
    /// Whole blocks, from a cache line on.
    pub(crate) blocks: Bytes,
}

impl Codes {
    pub(crate) fn blocks_for(members: &Members) -> usize {
        (members.panels() as usize).div_ceil(BLOCK)
    }

    pub(crate) fn block_bytes(dim: usize) -> usize {
        Layout::of(dim).block_lines * size_of::<Line>()
    }

    pub(crate) fn block(&self, block: usize) -> &[u8] {
        let len = Self::block_bytes(self.projection.dim);
        &self.blocks[block * len..][..len]
    }

    pub(super) fn lines(&self) -> &[Line] {
        cast_slice(&self.blocks)
    }
}

/// At which line each part of a panel is.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub(super) bands: usize,
    block_lines: usize,
}

impl Layout {
    pub(super) fn of(dim: usize) -> Self {
        Self { bands: bands(dim), block_lines: BLOCK * (HEADER_LINES + BAND_LINES * bands(dim)) }
    }

    #[inline(always)]
    pub(super) const fn bases(self, panel: u32) -> usize {
        panel as usize / BLOCK * self.block_lines + panel as usize % BLOCK
    }

    /// A lane without a row has −1.
    #[inline(always)]
    pub(super) const fn rows(self, panel: u32) -> usize {
        self.bases(panel) + BLOCK
    }

    #[inline(always)]
    pub(super) const fn band(self, panel: u32, band: usize) -> usize {
        // `bases` already counts one line for each earlier panel of the block.
        let earlier_panels = (BAND_LINES - 1) * (panel as usize % BLOCK);
        self.bases(panel) + BLOCK * (HEADER_LINES + BAND_LINES * band) + earlier_panels
    }
}

/// An f32 of at least `offset`, whose low byte is f in [units](FACTOR_UNIT).
pub(super) fn base_word(offset: f32, factor: u8) -> i32 {
    let raised = offset + offset.abs() / 16_384.0 + 1e-30;
    raised.to_bits().cast_signed() & !0xFF | i32::from(factor)
}

/// One value for each row of a panel. Plain loops over them are compiled to the vectors of the level.
#[derive(Clone, Copy, Default)]
#[repr(align(64))]
pub(super) struct Lanes(pub(super) [f32; PANEL]);

impl Lanes {
    /// What the bounds of a panel start from, for a query with this product a·c.
    #[inline(always)]
    pub(super) fn start(bases: &Line, product: f32) -> Self {
        let mut sums = Self::default();
        for (sum, word) in sums.0.iter_mut().zip(bases) {
            let factor = (word & 0xFF) as f32;
            let offset = f32::from_bits(word.cast_unsigned());
            *sum = factor.mul_add(product * FACTOR_UNIT, offset);
        }
        sums
    }

    #[inline(always)]
    pub(super) fn any_reaches(self, cutoff: f32) -> bool {
        self.0.iter().fold(false, |any, &bound| any | (bound >= cutoff))
    }
}

/// The least step from `least` on that has only three bits after its leading one.
#[inline(always)]
pub(super) fn storable_step(least: f32) -> f32 {
    f32::from_bits((least.max(1e-18).to_bits() + 0xF_FFFF) & !0xF_FFFF)
}

/// An f32 of at least `tail`. Its low 11 bits are the leading ones of the step, and the next 6 are ‖g‖ in
/// [units](LOSS_UNIT), rounded up from `loss` steps. That is at most 4, which is half a step in each column.
#[inline(always)]
pub(super) fn band_word(step: f32, loss: f32, tail: f32) -> i32 {
    let loss_units = (loss / LOSS_UNIT + 1.001) as u32;
    let low = loss_units << 11 | step.to_bits() >> 20;
    let high = (tail.max(1e-18).to_bits() + 0x1_FFFF - low) & !0x1_FFFF;
    (high | low).cast_signed()
}

/// The unpacked [`band_word`] of each row of a panel.
#[derive(Clone, Copy, Default)]
pub(super) struct RowTerms {
    step: Lanes,
    loss: Lanes,
    tail: Lanes,
}

/// What one band of a query adds to the bounds.
#[derive(Clone, Copy, Default)]
pub(super) struct QueryTerms {
    pub(super) step: f32,
    /// ‖e‖ · [`MAX_CODE_LENGTH`] − 7.5 · Σ p̂.
    pub(super) bias: f32,
    /// ‖p‖ · [`LOSS_UNIT`].
    pub(super) length: f32,
    pub(super) tail: f32,
}

impl RowTerms {
    #[inline(always)]
    pub(super) fn of(band: &Band) -> Self {
        let mut terms = Self::default();
        for (lane, word) in band[8].iter().enumerate() {
            terms.step.0[lane] = f32::from_bits(word.cast_unsigned() << 20).abs();
            terms.loss.0[lane] = (word >> 11 & 0x3F) as f32;
            terms.tail.0[lane] = f32::from_bits(word.cast_unsigned());
        }
        terms
    }

    /// The sums after the band with these integer products.
    #[inline(always)]
    pub(super) fn add(&self, query: QueryTerms, dots: &Line, mut sums: Lanes) -> Lanes {
        for (lane, sum) in sums.0.iter_mut().enumerate() {
            let rest = self.loss.0[lane].mul_add(query.length, query.bias);
            *sum = (dots[lane] as f32).mul_add(query.step, rest).mul_add(self.step.0[lane], *sum);
        }
        sums
    }

    /// The bounds: those sums with the tails.
    #[inline(always)]
    pub(super) fn bounds(&self, query: QueryTerms, mut sums: Lanes) -> Lanes {
        for (sum, tail) in sums.0.iter_mut().zip(&self.tail.0) {
            *sum = tail.mul_add(query.tail, *sum);
        }
        sums
    }
}
