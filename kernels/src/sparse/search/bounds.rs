//! Error bounds of the sparse filter: from a row's accumulated sum to an interval that contains its key.
//!
//! The key is the score, or minus the squared distance for `L2`, so a greater key is always nearer.
//!
//! Lists hold each value over the norm of its row, in fixed point with 29 fractional bits, so a sum is a cosine.
//! Rounding two factors of at most 1 and truncating their product moves a term by less than 3·2⁻²⁹. A query has at most
//! [`MAX_QUERY_LEN`] terms, so a sum stays within ±2.5 and fits an i32.
//!
//! Let u = 2⁻⁵³, and n the most values in the query or in any row. Products of two f32 are exact in f64, and their
//! sums neither overflow nor underflow. A cosine computed in f64 is therefore within about n·u of the true one, and a
//! norm within a relative (n/2 + 1)·u. With the few roundings below, f64 adds less than (2n + 16)·u to the error of a
//! cosine. `epsilon` is more than twice that, plus the error of the fixed point. A dot product is then off by less than
//! epsilon·‖q‖‖x‖, and a squared distance by less than epsilon·(‖q‖² + ‖x‖²).
//!
//! Columns of the query whose lists are skipped add at most ‖q_skipped‖ / ‖q‖ to a cosine (Cauchy–Schwarz). If all of
//! them are common, that shrinks by the share of the row's norm that lies in common columns.
//!
//! Jaccard counts are exact and their quotient is correctly rounded. Rounding is monotonic, so it needs no margin.

use super::corpus::{Norms, SparseCorpus};
use crate::types::sparse::sparse_score::{Row, intersect, magnitude};
use crate::types::{SparseMetric, Threshold};

/// The most values of a query.
pub(super) const MAX_QUERY_LEN: usize = 1 << 28;
pub(super) const FRACTION_BITS: u32 = 29;
const ONE: f64 = (1 << FRACTION_BITS) as f64;
/// Shrinks a [budget](Bounds::budget) by 1 %, which covers all rounding.
const BUDGET_MARGIN: f64 = 0.99;
/// The share of a threshold's budget that is skipped from the start. Using only a part keeps the intervals narrow.
pub(super) const INITIAL_BUDGET_SHARE: f64 = 0.25;

/// A value over the norm of its row, in fixed point.
pub(super) fn fixed(value: f32, norm: f64) -> i32 {
    (f64::from(value) / norm * ONE + 0.5f64.copysign(value.into())) as i32
}

/// The product of two results of [`fixed`].
#[inline(always)]
pub(super) fn product(a: i32, b: i32) -> i32 {
    (i64::from(a).wrapping_mul(b.into()) >> FRACTION_BITS) as i32
}

/// Bounds for the keys of one query.
pub(super) struct Bounds<'a> {
    corpus: &'a SparseCorpus<'a>,
    norms: &'a Norms,
    metric: SparseMetric,
    /// Number of values in the query.
    len: f64,
    pub(super) norm: f64,
    epsilon: f64,
}

/// The most that the skipped lists add to a row's sum. The default is for none.
#[derive(Clone, Copy, Default)]
pub(super) struct Slack {
    any_row: i64,
    /// For each unit of the row's [common share](super::lists::InvertedLists::common_shares).
    per_share: i64,
}

impl Slack {
    /// The greatest whole sum of a row. Both terms are below 2³³.
    #[inline(always)]
    pub(super) fn most(self, sum: i32, share: u8) -> i64 {
        i64::from(sum).wrapping_add(self.any_row).wrapping_add(self.per_share.wrapping_mul(share.into()))
    }
}

impl<'a> Bounds<'a> {
    pub(super) fn new(corpus: &'a SparseCorpus<'a>, query: Row<'_>, metric: SparseMetric) -> Self {
        let len = query.0.len();
        let float_error = 2.0 * f64::EPSILON * (corpus.max_len.max(len) as f64 + 16.0);
        let fixed_point_error = 3.0 * len as f64 / ONE;
        let epsilon = float_error + fixed_point_error;
        Self { corpus, norms: corpus.norms(), metric, len: len as f64, norm: magnitude(query.1), epsilon }
    }

    /// A row whose upper bound is below this does not meet the threshold.
    pub(super) fn cutoff(&self, threshold: Option<Threshold>) -> f64 {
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

    /// The total weight that may be skipped: a row that shares only skipped columns stays below the `cutoff`
    /// (prefix filtering).
    ///
    /// Such a row has a dot product of at most ‖q_skipped‖‖x‖, a squared distance of at least ‖q‖² − ‖q_skipped‖², and
    /// a Jaccard index of at most skipped / len. A margin of 1 % covers all rounding.
    pub(super) fn budget(&self, cutoff: f64) -> f64 {
        let square = self.norm * self.norm;
        let weight = match self.metric {
            SparseMetric::L2 if -cutoff < BUDGET_MARGIN * square => square + cutoff,
            SparseMetric::Cosine if cutoff > 0.0 => cutoff * cutoff * square,
            SparseMetric::Dot if cutoff > 0.0 => (cutoff / self.norms.greatest).powi(2),
            SparseMetric::Jaccard if cutoff > 0.0 => cutoff * self.len,
            _ => 0.0,
        };
        BUDGET_MARGIN * weight
    }

    /// A row whose whole sum is below this cannot reach the cutoff, whatever its size. The argument is that of
    /// [`budget`](Self::budget): such a row's cosine, or count, is below what the skipped lists may give.
    pub(super) fn least_sum(&self, cutoff: f64) -> i64 {
        match self.budget(cutoff) {
            0.0 => i64::MIN,
            budget if self.metric == SparseMetric::Jaccard => budget.ceil() as i64,
            budget => ((budget.sqrt() / self.norm - self.epsilon) * ONE).floor() as i64,
        }
    }

    /// The slack of skipped lists of this total weight.
    pub(super) fn slack(&self, weight: f64, are_common: bool) -> Slack {
        let cosine = weight.sqrt() / self.norm * (1.0 + self.epsilon) * ONE;
        match self.metric {
            SparseMetric::Jaccard => Slack { any_row: weight as i64, per_share: 0 },
            _ if are_common => Slack { any_row: 0, per_share: (cosine / f64::from(u8::MAX)).ceil() as i64 },
            _ => Slack { any_row: cosine.ceil() as i64, per_share: 0 },
        }
    }

    /// Lower and upper bound for a row with this whole sum. A greater sum gives greater bounds.
    #[inline]
    pub(super) fn interval(&self, row: u32, sum: i64) -> (f64, f64) {
        let estimate = if self.metric == SparseMetric::Jaccard { sum as f64 } else { sum as f64 / ONE };
        self.around(row, estimate)
    }

    /// The interval of a touched row, computed from the row itself instead of the lists.
    pub(super) fn complete(&self, query: Row<'_>, row: u32) -> (f64, f64) {
        let (columns, values) = self.corpus.rows().row(row as usize);
        let shared = intersect(query.0, columns);
        if self.metric == SparseMetric::Jaccard {
            return self.around(row, shared.count() as f64);
        }

        let product = |(i, j): (u32, u32)| f64::from(query.1[i as usize]) * f64::from(values[j as usize]);
        let dot: f64 = shared.map(product).sum();
        self.around(row, dot / (self.norm * self.norms.of_rows[row as usize]))
    }

    /// The interval of a row with this cosine, or for Jaccard this count of shared columns.
    #[inline]
    fn around(&self, row: u32, estimate: f64) -> (f64, f64) {
        let around = |key: f64, error: f64| (key - error, key + error);
        let norm = || self.norms.of_rows[row as usize];
        match self.metric {
            SparseMetric::Cosine => around(estimate, self.epsilon),
            SparseMetric::Dot => around(estimate * self.norm * norm(), self.epsilon * self.norm * norm()),
            SparseMetric::L2 => {
                let squares = self.norm * self.norm + norm() * norm();
                around(2.0 * estimate * self.norm * norm() - squares, self.epsilon * squares)
            }
            SparseMetric::Jaccard => {
                let len = self.corpus.rows().row(row as usize).0.len() as f64;
                let shared = estimate.min(len);
                around(shared / (self.len + len - shared), 0.0)
            }
        }
    }
}
