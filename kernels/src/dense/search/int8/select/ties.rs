//! Keeps ties from being scored while nearer rows may still end them, as they do in one-hot rows.
//!
//! Ties pass every cutoff, so their rows are set aside as they are, which costs far less than listing their pairs. The
//! maxima of groups may never get past them: where exactly `k` rows are nearer, two of those often share a group. So the
//! few lower bounds that stand out are also selected from exactly.

use super::{Lanes, Selector, WAITING_ROWS};
use crate::coding::PANEL;
use crate::dense::search::shortlist::nth_greatest;
use crate::simd::f32x8::bits;
use crate::simd::{F32x16, FloatSimd, with_floats};

/// Rows are set aside, up to this many, if more than one in [`PAIRS_PER_TIE`] of their pairs passes.
const MAX_TIED_ROWS: usize = 8_192;
const PAIRS_PER_TIE: usize = 8;
/// With more entries for each result, some queries probably have ties.
const MAX_ENTRIES_PER_RESULT: usize = 16;

impl Selector<'_> {
    /// Whether the hits should be set aside, given how many of their pairs passed before the cutoffs were raised.
    #[inline(always)]
    pub(super) fn are_hits_tied(&self, simd: impl FloatSimd, passed: usize) -> bool {
        let most = self.hits.len() * self.queries.len() / PAIRS_PER_TIE;
        if passed <= most || self.hits.len() < WAITING_ROWS || self.tied.len() >= MAX_TIED_ROWS {
            return false;
        }

        let cutoffs = simd.load(&self.cutoffs);
        let mut passing = 0;
        for hit in &self.hits {
            passing += cutoffs.at_most(simd.load(&hit.upper)).count_ones() as usize;
        }
        passing > most
    }

    /// Whenever the ties have doubled, it tries to get past them.
    #[inline(always)]
    pub(super) fn set_hits_aside(&mut self, simd: impl FloatSimd) {
        let before = self.tied.len();
        self.tied.append(&mut self.hits);
        if before > 0 && before.ilog2() < self.tied.len().ilog2() {
            self.raise_cutoffs_exactly(simd);
        }
    }

    /// Makes entries of the ties that remain. No hits are waiting.
    pub(super) fn enter_ties(&mut self) {
        let results = self.search.spec.goal.k.unwrap_or(0) * self.queries.len();
        if self.tied.is_empty()
            && (self.groups == 1 || self.entries.len() <= MAX_ENTRIES_PER_RESULT * results)
        {
            return;
        }

        with_floats!(self.search.level, |simd| {
            self.raise_cutoffs_exactly(simd);
            self.hits = std::mem::take(&mut self.tied);
            self.enter_hits(simd);
        });
    }

    /// Raises the cutoffs by the k-th greatest lower bound of the entries and the ties.
    #[inline(always)]
    fn raise_cutoffs_exactly(&mut self, simd: impl FloatSimd) {
        let Some(k) = self.search.spec.goal.k else { return };
        let mut leaders: [Vec<f32>; PANEL] = Default::default();
        for entry in self.entries.iter().filter(|entry| entry.lower > self.reached[entry.lane()]) {
            leaders[entry.lane()].push(entry.lower);
        }

        let margins = simd.load(&self.terms.margin);
        let mut least: Lanes = [f32::NAN; PANEL];
        for (least, reached) in least.iter_mut().zip(&self.reached[..self.queries.len()]) {
            *least = reached.next_up();
        }
        for hit in &self.tied {
            let lower = hit.lower(simd, margins);
            for lane in bits(simd.load(&least).at_most(lower)) {
                leaders[lane].push(lower.to_array()[lane]);
            }
        }

        let kth = |lane: Vec<f32>| {
            if lane.len() < k { f32::NEG_INFINITY } else { nth_greatest(lane.into_iter(), k) }
        };
        self.raise_cutoffs(leaders.map(kth));
    }
}
