//! The prefix filter: finds the pairs of sparse rows whose cosine may reach a threshold, one inverted list at a time.
//!
//! The columns get [`ranks`], rarest first. The [`rows`] are scaled to one length, and their magnitudes are rounded up
//! to integers. So the dot product of two coded rows bounds the magnitude of their cosine, and the rest of the filter
//! is an exact join of integers: it lists each pair whose dot product reaches a *cutoff* T, once.
//!
//! Call a sum of squares a *mass*. By Cauchy–Schwarz, the masses that such a pair has in its shared columns multiply to
//! at least T². That is used twice.
//!
//! 1. A pair is found in the list of the first column that it shares. From there on, either row must have enough mass
//!    left, so only a prefix of each row enters the [`lists`] (L2AP: Anastasiu and Karypis, 2014).
//! 2. The greater of the two shared masses is at least T. Testing that takes the weights of one row, the *probe*, and
//!    only the columns of the other, the *target*. Up to 512 targets become bit [`planes`], in which a probe adds up the
//!    mass that each of them lacks. [`repeats`] skips most pairs of earlier lists, and [`overlap`] multiplies the few
//!    that are left.
//!
//! [`walk`] does this for all lists, and [`estimate`] predicts its time. Pairs come in no order, so a join reads them
//! through [`ordered`].
//!
//! Sets with a Jaccard index of t have a cosine of at least 2t / (1 + t), so the filter serves them too.

mod estimate;
mod lists;
mod ordered;
mod overlap;
mod planes;
mod ranks;
mod repeats;
mod rows;
#[cfg(test)]
mod tests;
mod walk;

use std::ops::Range;

pub(crate) use self::estimate::{LeftSample, may_pay};
use self::lists::PrefixLists;
pub(crate) use self::ordered::OrderedCandidates;
use self::planes::ByteScale;
use self::ranks::Ranks;
pub(crate) use self::rows::cutoff_of_cosine;
use self::rows::{CodedRows, SourceRows};
use crate::exact::{Comparison, ExactRows};
use crate::platform::isa::Level;
use crate::types::{Cancellation, Decimal, Similarity};

/// A pair that passes the filter. Within one table, `left` is the lower row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CandidatePair {
    pub(crate) left: u32,
    pub(crate) right: u32,
}

/// Takes candidates from all threads, and steers the walk.
pub(crate) trait CandidateSink: Sync {
    /// A left row's own cutoff, which counts where it exceeds the filter's. It may rise at any time.
    fn cutoff(&self, _left: u32) -> u32 {
        0
    }

    fn take(&self, pairs: &[CandidatePair]);

    /// Told about which fraction of the walk is done.
    fn progress(&self, _fraction: f64) {}

    /// Whether to end the walk early.
    fn is_closed(&self) -> bool;
}

/// Rows with ranked columns, for which a filter can be estimated and built.
pub(crate) struct FilterInput<'a> {
    level: Option<Level>,
    similarity: Similarity,
    ranks: Ranks,
    /// `None` within one table.
    left: Option<SourceRows<'a>>,
    right: SourceRows<'a>,
}

impl<'a> FilterInput<'a> {
    pub(crate) fn new<B: ExactRows>(level: Level, job: &Comparison<'a, B>, similarity: Similarity) -> Self {
        let left = (!job.triangle).then(|| SourceRows::new(job.left, 0..job.left.rows(), similarity));
        Self::of_sides(Some(level), left, job.right, similarity)
    }

    /// For cosines of a range of queries, which are numbered from 0 as left rows.
    pub(crate) fn of_queries<B: ExactRows>(
        level: Option<Level>,
        queries: &'a B,
        range: Range<usize>,
        corpus: &'a B,
    ) -> Self {
        let left = SourceRows::new(queries, range, Similarity::Cosine);
        Self::of_sides(level, Some(left), corpus, Similarity::Cosine)
    }

    fn of_sides<B: ExactRows>(
        level: Option<Level>,
        left: Option<SourceRows<'a>>,
        right: &'a B,
        similarity: Similarity,
    ) -> Self {
        let right = SourceRows::new(right, 0..right.rows(), similarity);
        let ranks = Ranks::new(left.as_ref().map(SourceRows::columns), right.columns(), Ranks::MAX_COUNT);
        Self { level, similarity, ranks, left, right }
    }

    /// The cutoff that every pair with this score reaches.
    fn cutoff(&self, at_least: Decimal) -> u32 {
        let t = at_least.to_f64();
        match self.similarity {
            Similarity::Cosine => cutoff_of_cosine(t),
            Similarity::Jaccard => cutoff_of_cosine(2.0 * t / (1.0 + t)),
        }
    }

    fn left_rows(&self) -> usize {
        self.left.as_ref().unwrap_or(&self.right).len()
    }

    /// The filter of all rows. The cutoff must be positive.
    pub(crate) fn build(&self, cutoff: u32, cancellation: &Cancellation) -> PrefixFilter {
        let all = Vec::from_iter(0..self.left_rows().max(self.right.len()) as u32);
        self.build_some(&all[..self.left_rows()], &all[..self.right.len()], cutoff, cancellation)
    }

    /// The filter of some rows, which it numbers from 0. Within one table, only the `right` ones count.
    fn build_some(
        &self,
        left: &[u32],
        right: &[u32],
        cutoff: u32,
        cancellation: &Cancellation,
    ) -> PrefixFilter {
        let code = |source, rows| CodedRows::new(self.level, source, rows, &self.ranks, cancellation);
        let left = self.left.as_ref().map(|source| code(source, left));
        let right = code(&self.right, right);

        let max_mass = right.max_mass.max(left.as_ref().map_or(0, |rows| rows.max_mass));
        let index =
            |rows| PrefixLists::new(rows, self.ranks.count(), least_mass(cutoff, max_mass), cancellation);
        PrefixFilter {
            level: self.level,
            cutoff,
            max_mass,
            scale: ByteScale::new(max_mass.saturating_sub(cutoff)),
            rank_count: self.ranks.count(),
            left: left.map(index),
            right: index(right),
        }
    }
}

/// Coded rows with the lists of their prefixes: 4 bytes for each entry, and 12 for each posting.
pub(crate) struct PrefixFilter {
    level: Option<Level>,
    cutoff: u32,
    /// The greatest mass of a whole row.
    max_mass: u32,
    scale: ByteScale,
    rank_count: usize,
    /// `None` within one table.
    left: Option<PrefixLists>,
    right: PrefixLists,
}

impl PrefixFilter {
    fn left(&self) -> &PrefixLists {
        self.left.as_ref().unwrap_or(&self.right)
    }
}

/// The mass that a row must share with a partner of this mass. Rounding cannot lift the quotient past an integer.
#[inline(always)]
fn least_mass(cutoff: u32, partner_mass: u32) -> u32 {
    (f64::from(cutoff) * f64::from(cutoff) / f64::from(partner_mass)) as u32
}

/// The same for a probe, whose shared mass is the greater one.
#[inline(always)]
fn least_probe_mass(cutoff: u32, target_mass: u32) -> u32 {
    least_mass(cutoff, target_mass).max(cutoff)
}
