//! Error bounds of the sparse filter: from a row's accumulated sum to an interval that contains its key.
//!
//! The key is the score, or minus the squared distance for `L2`, so a greater key is always nearer.
//!
//! Let u = 2⁻⁵³, and n the most values in the query or in any row. Products of two f32 are exact in f64, and their
//! sums neither overflow nor underflow. An accumulated dot product is therefore within about n·u·‖q‖‖x‖ of the true
//! one, and a norm within a relative (n/2 + 1)·u. With the few roundings below, a dot product is off by less than
//! (2n + 16)·u·‖q‖‖x‖, a cosine by less than (2n + 16)·u, and a squared distance by less than
//! (2n + 16)·u·(‖q‖² + ‖x‖²). `epsilon` is more than twice that factor.
//!
//! Columns of the query whose lists are skipped change a dot product by at most ‖q_skipped‖‖x‖ (Cauchy–Schwarz).
//!
//! Jaccard counts are exact and their quotient is correctly rounded. Rounding is monotonic, so it needs no margin.

use super::corpus::SparseCorpus;
use crate::types::sparse_score::{Row, magnitude};
use crate::types::{SparseMetric, Threshold};

/// Bounds for the keys of one query.
pub(super) struct Bounds<'a> {
    corpus: &'a SparseCorpus<'a>,
    metric: SparseMetric,
    /// Number of values in the query.
    len: f64,
    norm: f64,
    epsilon: f64,
    /// At least the norm of the skipped part of the query; for Jaccard, its number of columns.
    skipped: f64,
}

impl<'a> Bounds<'a> {
    pub(super) fn new(corpus: &'a SparseCorpus<'a>, query: Row<'_>, metric: SparseMetric) -> Self {
        let epsilon = 2.0 * f64::EPSILON * (corpus.max_len.max(query.0.len()) as f64 + 16.0);
        Self { corpus, metric, len: query.0.len() as f64, norm: magnitude(query.1), epsilon, skipped: 0.0 }
    }

    /// A row whose upper bound is below this does not meet the threshold.
    pub(super) fn floor(&self, threshold: Option<Threshold>) -> f64 {
        match (self.metric, threshold.map(Threshold::to_f64)) {
            (_, None) => f64::NEG_INFINITY,
            (SparseMetric::L2, Some(t)) if t < 0.0 => f64::INFINITY,
            (SparseMetric::L2, Some(t)) => -t * t * (1.0 + self.epsilon),
            (_, Some(t)) => t,
        }
    }

    /// What one value of the query takes from the [`budget`](Self::budget) if its list is skipped.
    pub(super) fn weight(&self, value: f32) -> f64 {
        if self.metric == SparseMetric::Jaccard { 1.0 } else { f64::from(value) * f64::from(value) }
    }

    /// The total weight that may be skipped: a row that shares only skipped columns stays below the `floor` of the
    /// threshold (prefix filtering).
    ///
    /// Such a row has a dot product of at most ‖q_skipped‖‖x‖, a squared distance of at least ‖q‖² − ‖q_skipped‖², and a
    /// Jaccard index of at most skipped / len. Only half of the norm or count that this allows is used, which covers all
    /// rounding and keeps the intervals of the other rows narrow enough to filter.
    pub(super) fn budget(&self, floor: f64) -> f64 {
        let square = self.norm * self.norm;
        match self.metric {
            SparseMetric::L2 if -floor < 0.99 * square => (square + floor) / 4.0,
            SparseMetric::Cosine if floor > 0.0 => floor * floor * square / 4.0,
            SparseMetric::Dot if floor > 0.0 => (floor / self.corpus.max_norm).powi(2) / 4.0,
            SparseMetric::Jaccard if floor > 0.0 => floor * self.len / 2.0,
            _ => 0.0,
        }
    }

    /// Widens the intervals for skipped lists of this total weight.
    pub(super) fn skip(&mut self, weight: f64) {
        let is_count = self.metric == SparseMetric::Jaccard;
        self.skipped = if is_count { weight } else { weight.sqrt() * (1.0 + self.epsilon) };
    }

    /// Lower and upper bound for a row with this accumulated dot product or count of shared columns.
    #[inline]
    pub(super) fn interval(&self, row: u32, sum: f64) -> (f64, f64) {
        let around = |key: f64, error: f64| (key - error, key + error);
        let norm = self.corpus.norms[row as usize];
        match self.metric {
            SparseMetric::Dot => around(sum, (self.epsilon * self.norm + self.skipped) * norm),
            SparseMetric::Cosine => around(sum / (self.norm * norm), self.epsilon + self.skipped / self.norm),
            SparseMetric::L2 => {
                let squares = self.norm * self.norm + norm * norm;
                around(2.0 * sum - squares, self.epsilon * squares + 2.0 * self.skipped * norm)
            }
            SparseMetric::Jaccard => {
                let len = self.corpus.rows().row(row as usize).0.len() as f64;
                let index = |shared: f64| shared / (self.len + len - shared);
                (index(sum), index((sum + self.skipped).min(len)))
            }
        }
    }
}
