//! The join of the commands and of Python: picks the kernel that finds the pairs within a threshold.
//!
//! | rows | metric | kernel |
//! |---|---|---|
//! | bits | Hamming, Jaccard | the bit join |
//! | dense, with a recall target | cosine, L2 | the approximate join, where it applies |
//! | dense | cosine, dot, L2 | the dense join, or a search if its copies do not fit in memory |
//! | dense | Jaccard | as for sparse rows |
//! | sparse, on either side | cosine or Jaccard of at least 0.0001 | the sparse join |
//! | sparse, on either side | dot, L2, or a lower threshold | a search |

use std::ops::ControlFlow;

use tensor_kernels::{
    BitPairs, BitView, Decimal, DensePairs, KernelError, Kernels, Metric, Pairs, RecallTarget, Run,
    ScoredPair, SearchRows, Similarity, SparseJoinOptions, Threshold,
};

use super::approximate::{JoinPlan, within_memory};
use super::frontend::Frontend;
use super::metric::RowMetric;
use super::recall::RecallReport;
use super::rows::RowsView;
use super::search::{NeighborOptions, search};
use super::sparse::to_sparse;
use crate::memory::fits_in_memory;

/// The most that the dense join allocates for each row, and for each of its components.
const DENSE_ROW_BYTES: u64 = 100;
const DENSE_COMPONENT_BYTES: u64 = 2;
/// The least and the greatest threshold of the sparse join.
const SPARSE_THRESHOLDS: [Decimal; 2] =
    [Decimal::from_ten_thousandths(1), Decimal::from_ten_thousandths(10_000)];

/// Which pairs a [`join`] finds.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct JoinOptions {
    pub metric: RowMetric,
    /// The least score of a pair, or its greatest distance.
    pub threshold: Threshold,
    /// By Jaccard, leaves out the pairs of two empty rows, whose index is 1. Other metrics ignore it.
    pub skip_empty_rows: bool,
    /// Searches sparse rows even where the sparse join applies. The pairs are the same, but the last bit of tied cosines
    /// can differ.
    pub search_sparse_rows: bool,
    /// Allows the join to miss pairs. The frontend then gets a [`RecallReport`].
    pub recall: Option<RecallTarget>,
}

impl JoinOptions {
    /// All pairs within the threshold.
    #[must_use]
    pub const fn new(metric: RowMetric, threshold: Threshold) -> Self {
        Self { metric, threshold, skip_empty_rows: false, search_sparse_rows: false, recall: None }
    }

    fn skips_empty_sets(&self) -> bool {
        self.skip_empty_rows && self.metric.similarity() == Some(Similarity::Jaccard)
    }
}

/// Takes the next pairs. An error stops the join.
type Sink<'a, E> = dyn FnMut(&[ScoredPair]) -> Result<(), E> + 'a;
type KernelSink<'a> = dyn FnMut(&[ScoredPair]) -> ControlFlow<()> + 'a;

/// Gives `sink` the pairs within the threshold, in ascending order. Without `right`, the rows of `left` are paired with
/// each other, the lower one first.
pub fn join<F: Frontend>(
    kernels: &Kernels,
    frontend: &mut F,
    left: RowsView<'_>,
    right: Option<RowsView<'_>>,
    options: &JoinOptions,
    sink: &mut Sink<'_, F::Error>,
) -> Result<(), F::Error> {
    let mut job = JoinJob { kernels, frontend, options, has_two_tables: right.is_some(), sink };

    if let Some(target) = options.recall {
        let rows = left.rows() + right.map_or(0, RowsView::rows);
        match JoinPlan::new(left, right, options, target) {
            Ok(plan) => return job.approximate(&plan, target, rows),
            Err(reason) => job.frontend.record_recall(RecallReport::Exact { reason, rows }),
        }
    }

    let right = right.unwrap_or(left);
    if let (Some(rows), Some(others)) = (left.dense(), right.dense())
        && let Some(metric) = options.metric.dense()
    {
        return if job.dense_copies_fit(left, right) {
            job.dense(rows, others, metric)
        } else {
            job.by_search(left, right)
        };
    }
    if let (RowsView::Bits(left), RowsView::Bits(right)) = (left, right) {
        return job.bits(left, right);
    }

    match options.metric.similarity() {
        // No pair reaches such a threshold, so no index is built.
        Some(_) if options.threshold.to_f64() > 1.0 => Ok(()),
        Some(similarity) if suits_sparse_join(options.threshold) && !options.search_sparse_rows => {
            job.sparse(left, right, similarity)
        }
        _ => job.by_search(left, right),
    }
}

/// Whether the threshold lies from 0.0001 to 1. One that only rounds to either bound may lie outside.
fn suits_sparse_join(threshold: Threshold) -> bool {
    let [least, greatest] = SPARSE_THRESHOLDS.map(Threshold::from);
    let is_inside = least.to_f64() < threshold.to_f64() && threshold.to_f64() < greatest.to_f64();
    is_inside || threshold == least || threshold == greatest
}

/// One call of [`join`]. With one table, its methods get that as both `left` and `right`.
struct JoinJob<'a, 's, F: Frontend> {
    kernels: &'a Kernels,
    frontend: &'a mut F,
    options: &'a JoinOptions,
    has_two_tables: bool,
    sink: &'a mut Sink<'s, F::Error>,
}

impl<F: Frontend> JoinJob<'_, '_, F> {
    fn dense_copies_fit(&self, left: RowsView<'_>, right: RowsView<'_>) -> bool {
        let rows = if self.has_two_tables { left.rows() + right.rows() } else { left.rows() };
        let row_bytes = DENSE_ROW_BYTES + DENSE_COMPONENT_BYTES * left.dim() as u64;
        fits_in_memory(row_bytes.saturating_mul(rows as u64))
    }

    fn dense(&mut self, left: SearchRows<'_>, right: SearchRows<'_>, metric: Metric) -> Result<(), F::Error> {
        let pairs =
            if self.has_two_tables { DensePairs::between(left, right)? } else { DensePairs::of(left) };
        let threshold = self.options.threshold;

        if self.frontend.shows_details() && self.kernels.dense_join_uses_tree(pairs, metric) {
            self.frontend.show_join_method(&"k-d tree");
        }
        self.run(|kernels, sink| kernels.dense_join_into(pairs, metric, threshold, sink))
    }

    fn approximate(
        &mut self,
        plan: &JoinPlan<'_>,
        target: RecallTarget,
        rows: usize,
    ) -> Result<(), F::Error> {
        let threshold = self.options.threshold;
        let target = within_memory(target);

        let mut report = RecallReport::default();
        self.run(|kernels, sink| {
            let run = kernels.approximate_join_into(plan.pairs, plan.metric, threshold, target, sink)?;
            report = RecallReport::of_kernel(&run.value, rows);
            Ok(Run { value: run.value.found, info: run.info })
        })?;
        self.frontend.record_recall(report);
        Ok(())
    }

    fn bits(&mut self, left: BitView<'_>, right: BitView<'_>) -> Result<(), F::Error> {
        let Some(metric) = self.options.metric.bits() else {
            return Err(self.frontend.unsuitable_metric(self.options.metric));
        };
        let pairs = if self.has_two_tables { BitPairs::between(left, right)? } else { BitPairs::of(left) };
        let pairs = pairs.skip_empty_rows(self.options.skips_empty_sets());
        let threshold = self.options.threshold;

        if self.frontend.shows_details() {
            let method = self.kernels.bit_method(right, left.rows());
            self.frontend.show_join_method(&method);
        }
        self.run(|kernels, sink| kernels.bit_join_into(pairs, metric, threshold, sink))
    }

    fn sparse(
        &mut self,
        left: RowsView<'_>,
        right: RowsView<'_>,
        similarity: Similarity,
    ) -> Result<(), F::Error> {
        let JoinOptions { metric, threshold, skip_empty_rows, .. } = *self.options;
        let rows = to_sparse(self.frontend, left, metric)?;
        let others;
        let pairs = if self.has_two_tables {
            others = to_sparse(self.frontend, right, metric)?;
            Pairs::between(&rows, &others)?
        } else {
            Pairs::of(&rows)
        };
        let options = SparseJoinOptions::new(similarity, threshold).skip_empty_rows(skip_empty_rows);

        if self.frontend.shows_details()
            && let Some(reason) = self.kernels.explain_sparse_join(&pairs, &options)?
        {
            self.frontend.show_join_method(&reason);
        }
        self.run(|kernels, sink| kernels.sparse_join_into(&pairs, &options, sink))
    }

    /// Searches the right rows for each left row. With one table, that compares each pair twice.
    fn by_search(&mut self, left: RowsView<'_>, right: RowsView<'_>) -> Result<(), F::Error> {
        let mut options = NeighborOptions::new(self.options.metric);
        options.threshold = Some(self.options.threshold);
        let queries = self.has_two_tables.then_some(left);

        let mut pairs = Vec::new();
        search(self.kernels, self.frontend, right, queries, &options, &mut |row, mut neighbors| {
            if !self.has_two_tables {
                neighbors.retain(|neighbor| neighbor.row as usize > row);
            }
            if self.options.skips_empty_sets() && left.is_zero(row) {
                neighbors.retain(|neighbor| !right.is_zero(neighbor.row as usize));
            }
            neighbors.sort_unstable_by_key(|neighbor| neighbor.row);

            pairs.clear();
            for neighbor in neighbors {
                pairs.push(ScoredPair { left: row as u32, right: neighbor.row, score: neighbor.score });
            }
            (self.sink)(&pairs)
        })
    }

    /// Calls a join kernel, shows its progress, and stops it at the sink's first error.
    fn run(
        &mut self,
        kernel: impl FnOnce(&Kernels, &mut KernelSink<'_>) -> Result<Run<ControlFlow<()>>, KernelError>,
    ) -> Result<(), F::Error> {
        // A caller that can cancel has its own control.
        let control = self.kernels.control().cloned().unwrap_or_default();
        let _progress = self.frontend.watch_kernel("joining", &control);

        let mut outcome = Ok(());
        let run = kernel(&self.kernels.with_control(&control), &mut |pairs| {
            outcome = (self.sink)(pairs);
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        self.frontend.record_run(run.info);
        outcome
    }
}

#[cfg(test)]
mod tests;
