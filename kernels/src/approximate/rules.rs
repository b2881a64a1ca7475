//! Which calls are exact from the start. These rules decide answers, so they consult no table of costs.

use crate::coding::canonical::MAX_DIM;
use crate::types::{DensePairs, ExactReason, Metric, RecallTarget, SearchRows, Threshold};

/// The method costs about as much for each row as this many exact comparisons.
const COMPARISONS_PER_ROW: usize = 10_000;
/// With many neighbours, it costs about this many for each of them.
const COMPARISONS_PER_NEIGHBOR: usize = 300;
const MAX_NEIGHBORS: usize = 200;
/// Up to this many columns, the k-d tree is about as fast.
const MAX_TREE_DIM: usize = 8;

impl RecallTarget {
    /// Why [`approximate_neighbors`](crate::Kernels::approximate_neighbors) will be exact, if the shape of the call
    /// decides that.
    #[must_use]
    pub fn why_exact_neighbors(self, rows: SearchRows<'_>, metric: Metric, k: usize) -> Option<ExactReason> {
        let is_small = rows.rows() < COMPARISONS_PER_ROW.max(COMPARISONS_PER_NEIGHBOR.saturating_mul(k));
        if let Some(reason) = self.why_exact(rows.dim(), metric) {
            Some(reason)
        } else if k.min(rows.rows()) > MAX_NEIGHBORS {
            Some(ExactReason::ManyNeighbors)
        } else if is_small && !self.even_if_small || k == 0 || k >= rows.rows() {
            Some(ExactReason::SmallTable)
        } else if rows.dim() <= MAX_TREE_DIM {
            Some(ExactReason::FewColumns)
        } else {
            None
        }
    }

    /// The same for [`approximate_join`](crate::Kernels::approximate_join).
    #[must_use]
    pub fn why_exact_join(
        self,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
    ) -> Option<ExactReason> {
        let is_small = pairs.count() < pairs.distinct_rows() as u64 * COMPARISONS_PER_ROW as u64;
        if let Some(reason) = self.why_exact(pairs.left.dim(), metric) {
            Some(reason)
        } else if is_small && !self.even_if_small || pairs.count() == 0 {
            Some(ExactReason::SmallTable)
        } else if pairs.left.dim() <= MAX_TREE_DIM {
            Some(ExactReason::FewColumns)
        } else if metric == Metric::Cosine && threshold.clamped() <= 0.0 {
            Some(ExactReason::ManyPairs)
        } else {
            None
        }
    }

    fn why_exact(self, dim: usize, metric: Metric) -> Option<ExactReason> {
        if self.recall == 1.0 {
            Some(ExactReason::FullRecall)
        } else if metric == Metric::Dot {
            Some(ExactReason::DotProduct)
        } else if dim > MAX_DIM {
            Some(ExactReason::ManyColumns)
        } else {
            None
        }
    }
}
