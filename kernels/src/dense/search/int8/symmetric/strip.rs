//! Multiplies one block, in the SIMD lanes, with the rows of others, and offers each pair to both of its rows.
//!
//! A bound of the key is that of K plus a shift (see [`terms`](super::super::terms)). This sum is rounded to nearest.
//! Rounding is monotonic, so a sum that is below a cutoff, or below another such sum, was so before it was rounded.

use super::block::{Block, Offer};
use crate::coding::{BATCH, Dots, Multiplier, PANEL};
use crate::dense::search::int8::Int8Scan;
use crate::dense::search::int8::bounds::RowBatch;
use crate::dense::search::int8::terms::{MARGIN, OWN_ERROR, QueryTerms};
use crate::dense::search::rerank::Pair;
use crate::simd::f32x8::bits;
use crate::simd::{F32x16, FloatSimd, Mask16, with_floats};

/// Sixteen rows of the strip's own block.
struct Panel<'a> {
    /// The position of the first in the block.
    first: usize,
    rows: &'a [u32],
    terms: &'a QueryTerms,
    /// What turns the bounds of K into those of the key. NaN in the lanes without a row, for which nothing passes.
    lower_shifts: [f32; PANEL],
    upper_shifts: [f32; PANEL],
}

impl<'a> Panel<'a> {
    fn new(first: usize, rows: &'a [u32], terms: &'a QueryTerms) -> Self {
        let mut lower_shifts = [f32::NAN; PANEL];
        let mut upper_shifts = [f32::NAN; PANEL];
        for lane in 0..rows.len() {
            let (lower, upper) = terms.key(lane, 0.0);
            lower_shifts[lane] = if lower.is_finite() { lower } else { f32::NEG_INFINITY };
            upper_shifts[lane] = if upper.is_finite() { upper } else { f32::INFINITY };
        }
        Self { first, rows, terms, lower_shifts, upper_shifts }
    }
}

/// The work of one thread. It multiplies without a lock, against copies of the cutoffs. A copy that another thread has
/// outdated only lets more pairs pass.
pub(super) struct Strip {
    /// Rows of the other block, and the position of the first in it.
    batch: RowBatch,
    batch_start: usize,
    batch_cutoffs: [f32; BATCH],
    /// By panel.
    own_cutoffs: Vec<[f32; PANEL]>,
    for_own: Vec<Offer>,
    for_other: Vec<Offer>,
}

impl Strip {
    /// The scan has packed rows.
    pub(super) fn run(scan: &Int8Scan<'_>, own: &Block<'_>, others: &[&Block<'_>]) {
        let search = scan.search;
        let (segments, terms) = scan.packed.unwrap_or_default();
        if search.cancellation.is_cancelled() {
            return;
        }

        let coded = own.with_queries(|queries| scan.code_as(queries, false));
        let panel = |(number, (rows, terms))| Panel::new(number * PANEL, rows, terms);
        let panels = Vec::from_iter(own.rows.chunks(PANEL).zip(&coded.terms).enumerate().map(panel));
        let all_panels = 0..panels.len();
        let mut multiplier = Multiplier::new(scan.level, &coded.panels);
        let mut strip = Self::new(scan.basis.stride(), panels.len());

        for &other in others {
            if search.cancellation.is_cancelled() {
                return;
            }

            // Within one block, each pair comes up in both orders.
            let is_mirrored = !std::ptr::eq(own, other);
            for (start, rows) in (0..).step_by(BATCH).zip(other.rows.chunks(BATCH)) {
                strip.batch.clear();
                strip.batch.extend(rows, rows, terms);
                strip.batch_start = start;
                own.copy_cutoffs(0, &mut strip.own_cutoffs.as_flattened_mut()[..own.rows.len()]);
                if is_mirrored {
                    other.copy_cutoffs(start, &mut strip.batch_cutoffs[..rows.len()]);
                }

                let upcoming = other.rows.get(start + scan.rows_ahead()..).unwrap_or_default();
                for (number, panel) in panels.iter().enumerate() {
                    let dots = multiplier.times_segments(segments, rows, upcoming, number, &all_panels);
                    with_floats!(search.level, |simd| strip.select(simd, panel, dots));
                }

                own.add(&strip.for_own);
                if is_mirrored {
                    other.add(&strip.for_other);
                }
                strip.for_own.clear();
                strip.for_other.clear();
            }

            let pairs = (own.rows.len() * other.rows.len()) as u64;
            search.cancellation.advance(if is_mirrored { 2 * pairs } else { pairs });
        }
    }

    fn new(terms_per_row: usize, panels: usize) -> Self {
        Self {
            batch: RowBatch::new(terms_per_row),
            batch_start: 0,
            batch_cutoffs: [f32::INFINITY; BATCH],
            own_cutoffs: vec![[f32::INFINITY; PANEL]; panels],
            for_own: Vec::new(),
            for_other: Vec::new(),
        }
    }

    /// Lists each pair of the batch and a panel for those of its two rows whose cutoff it reaches.
    #[inline(always)]
    fn select<S: FloatSimd>(&mut self, simd: S, panel: &Panel<'_>, dots: &[Dots; BATCH]) {
        let own_cutoffs = simd.load(&self.own_cutoffs[panel.first / PANEL]);
        let batch_cutoffs = &self.batch_cutoffs;
        let upper_shifts = simd.load(&panel.upper_shifts);
        let passed = self.batch.bound_by(
            simd,
            panel.terms,
            dots,
            #[inline(always)]
            |at, upper| own_cutoffs.min(simd.splat(batch_cutoffs[at])).le(upper + upper_shifts).any(),
        );

        for at in bits(passed) {
            let terms = &self.batch.terms[at];
            let margins = simd.load(&panel.terms.margin);
            let error = margins.mul_add(simd.splat(terms[MARGIN]), simd.splat(terms[OWN_ERROR]));
            let unshifted = simd.load(&self.batch.uppers[at]);
            let lower = error.mul_add(simd.splat(-2.0), unshifted) + simd.load(&panel.lower_shifts);
            let upper = unshifted + upper_shifts;

            let lowers = lower.to_array();
            let uppers = upper.to_array();
            for lane in bits(own_cutoffs.at_most(upper)) {
                let pair = Pair { row: self.batch.rows[at], query: (panel.first + lane) as u32 };
                self.for_own.push(Offer { pair, lower: lowers[lane], upper: uppers[lane] });
            }
            for lane in bits(simd.splat(batch_cutoffs[at]).at_most(upper)) {
                let pair = Pair { row: panel.rows[lane], query: (self.batch_start + at) as u32 };
                self.for_other.push(Offer { pair, lower: lowers[lane], upper: uppers[lane] });
            }
        }
    }
}
