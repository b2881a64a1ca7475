//! Picks the kernel that finds the pairs within a threshold.
//!
//! | rows | metric | kernel |
//! |---|---|---|
//! | bits | Hamming, Jaccard | the bit join |
//! | f64, where rounding matters | L2 | as for dense rows, as a filter with a margin |
//! | dense, with a recall target | cosine, L2 | the approximate join, where it applies |
//! | dense | cosine, dot, L2 | the dense join, or a search if its copies do not fit in memory |
//! | dense | Jaccard | as for sparse rows |
//! | sparse, on either side | cosine or Jaccard of at least 0.0001 | the sparse join |
//! | sparse, on either side | dot, L2, or a lower threshold | a search |

use std::ops::ControlFlow;

use tensor_kernels::internal::bit_method;
use tensor_kernels::internal::working_memory::dense_join_bytes;
use tensor_kernels::{
    BitPairs, BitView, Decimal, DensePairs, KernelError, Kernels, Metric, Pairs, RecallTarget, Run,
    ScoredPair, SearchRows, Similarity, SparseJoinOptions, Threshold,
};

use super::{PairOptions, Sink};
use crate::memory::fits_in_memory;
use crate::tasks::frontend::Frontend;
use crate::tasks::recall::{RecallReport, WhyExact, approximable};
use crate::tasks::rows::{Offset, RowsView};
use crate::tasks::search::{SearchOptions, search_exactly};
use crate::tasks::task::Task;

/// The least and the greatest threshold of the sparse join.
const SPARSE_THRESHOLDS: [Decimal; 2] =
    [Decimal::from_ten_thousandths(1), Decimal::from_ten_thousandths(10_000)];
/// The target that is suggested for a long exact join.
pub(in crate::tasks) const SUGGESTED_RECALL: f64 = 0.99;

type KernelSink<'a> = dyn FnMut(&[ScoredPair]) -> ControlFlow<()> + 'a;

/// Gives `sink` the pairs within the threshold, in ascending order. Without `right`, the rows of `left` are paired with
/// each other, the lower one first.
pub(super) fn join<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    left: RowsView<'_>,
    right: Option<RowsView<'_>>,
    options: &PairOptions,
    sink: &mut Sink<'_, F::Error>,
) -> Result<(), F::Error> {
    let Some((pairs, metric, target)) = approximation(task, left, right, options)? else {
        return join_exactly(task, kernels, left, right, options, sink);
    };
    let rows = left.rows() + right.map_or(0, RowsView::rows);
    let mut job = JoinJob { task, kernels, options, has_two_tables: right.is_some(), sink };
    job.approximate(pairs, metric, target, rows)
}

/// The arguments of the approximate kernel, if it is to run. Otherwise this records why not, or suggests a target.
pub(in crate::tasks) fn approximation<'a, F: Frontend>(
    task: &mut Task<'_, F>,
    left: RowsView<'a>,
    right: Option<RowsView<'a>>,
    options: &PairOptions,
) -> Result<Option<(DensePairs<'a>, Metric, RecallTarget)>, F::Error> {
    let target = options.recall.unwrap_or(RecallTarget::new(SUGGESTED_RECALL)?);
    match (options.recall, approximate_arguments(left, right, options, target)) {
        (Some(_), Ok((pairs, metric))) => return Ok(Some((pairs, metric, target))),
        (Some(_), Err(reason)) => {
            let rows = left.rows() + right.map_or(0, RowsView::rows);
            task.record_recall(RecallReport::Exact { reason, rows });
        }
        (None, Ok(_)) => task.frontend.suggest_recall(target),
        (None, Err(_)) => {}
    }
    Ok(None)
}

/// [`join`], whatever the recall target.
pub(super) fn join_exactly<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    left: RowsView<'_>,
    right: Option<RowsView<'_>>,
    options: &PairOptions,
    sink: &mut Sink<'_, F::Error>,
) -> Result<(), F::Error> {
    if options.needs_given_values(left, right) {
        return join_given_values(task, kernels, left, right, options, sink);
    }

    let mut job = JoinJob { task, kernels, options, has_two_tables: right.is_some(), sink };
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
        Some(similarity) if suits_sparse_join(options.threshold) => job.sparse(left, right, similarity),
        _ => job.by_search(left, right),
    }
}

/// Joins the shifted rows, and keeps the pairs whose given values meet the threshold.
fn join_given_values<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    left: RowsView<'_>,
    right: Option<RowsView<'_>>,
    options: &PairOptions,
    sink: &mut Sink<'_, F::Error>,
) -> Result<(), F::Error> {
    let offset = Offset::of(left);
    let shifted_left = offset.shift_all(left)?;
    let shifted_right = right.map(|right| offset.shift_all(right)).transpose()?;
    let filter = PairOptions { threshold: shifted_left.widen(options.threshold)?, ..*options };

    let right = right.unwrap_or(left);
    let limit = options.threshold.to_f64();
    let mut pairs = Vec::new();
    let decide = &mut |candidates: &[ScoredPair]| {
        let scored = |&pair: &ScoredPair| ScoredPair {
            score: left.given_distance(pair.left, right, pair.right),
            ..pair
        };
        pairs.clear();
        pairs.extend(candidates.iter().map(scored).filter(|pair| pair.score <= limit));
        sink(&pairs)
    };
    let shifted_right = shifted_right.as_ref().map(|rows| RowsView::Dense(rows.view()));
    join_exactly(task, kernels, RowsView::Dense(shifted_left.view()), shifted_right, &filter, decide)
}

/// The pairs and the metric for the approximate kernel, if it applies. That rests only on the kind and shape of the rows
/// and on the options.
fn approximate_arguments<'a>(
    left: RowsView<'a>,
    right: Option<RowsView<'a>>,
    options: &PairOptions,
    target: RecallTarget,
) -> Result<(DensePairs<'a>, Metric), WhyExact> {
    if options.needs_given_values(left, right) {
        return Err(WhyExact::GivenValues);
    }
    let (left, metric) = approximable(left, options.metric)?;
    let pairs = match right {
        Some(right) => {
            let (right, _) = approximable(right, options.metric)?;
            DensePairs::between(left, right).or(Err(WhyExact::DifferentColumns))?
        }
        None => DensePairs::of(left),
    };

    match target.why_exact_join(pairs, metric, options.threshold) {
        Some(reason) => Err(WhyExact::Kernel(reason)),
        None => Ok((pairs, metric)),
    }
}

/// Whether the threshold lies from 0.0001 to 1. One that only rounds to either bound may lie outside.
pub(super) fn suits_sparse_join(threshold: Threshold) -> bool {
    let [least, greatest] = SPARSE_THRESHOLDS.map(Threshold::from);
    let is_inside = least.to_f64() < threshold.to_f64() && threshold.to_f64() < greatest.to_f64();
    is_inside || threshold == least || threshold == greatest
}

/// One call of [`join`]. With one table, its methods get that as both `left` and `right`.
struct JoinJob<'a, 't, 's, F: Frontend> {
    task: &'a mut Task<'t, F>,
    kernels: &'a Kernels,
    options: &'a PairOptions,
    has_two_tables: bool,
    sink: &'a mut Sink<'s, F::Error>,
}

impl<F: Frontend> JoinJob<'_, '_, '_, F> {
    fn dense_copies_fit(&self, left: RowsView<'_>, right: RowsView<'_>) -> bool {
        let rows = if self.has_two_tables { left.rows() + right.rows() } else { left.rows() };
        fits_in_memory(dense_join_bytes(rows, left.dim()))
    }

    fn skips_empty_sets(&self) -> bool {
        self.options.skip_empty_rows && self.options.metric.similarity() == Some(Similarity::Jaccard)
    }

    fn dense(&mut self, left: SearchRows<'_>, right: SearchRows<'_>, metric: Metric) -> Result<(), F::Error> {
        let pairs =
            if self.has_two_tables { DensePairs::between(left, right)? } else { DensePairs::of(left) };
        let threshold = self.options.threshold;

        if self.task.shows_details && self.kernels.dense_join_uses_tree(pairs, metric) {
            self.task.frontend.show_join_method(&"k-d tree");
        }
        self.run(|kernels, sink| kernels.dense_join_into(pairs, metric, threshold, sink))
    }

    fn approximate(
        &mut self,
        pairs: DensePairs<'_>,
        metric: Metric,
        target: RecallTarget,
        rows: usize,
    ) -> Result<(), F::Error> {
        let threshold = self.options.threshold;

        let mut report = RecallReport::default();
        self.run(|kernels, sink| {
            let run = kernels.approximate_join_into(pairs, metric, threshold, target, sink)?;
            report = RecallReport::of_kernel(&run.value, rows);
            Ok(Run { value: run.value.found, info: run.info })
        })?;
        self.task.record_recall(report);
        Ok(())
    }

    fn bits(&mut self, left: BitView<'_>, right: BitView<'_>) -> Result<(), F::Error> {
        let Some(metric) = self.options.metric.bits() else {
            return Err(self.task.frontend.unsuitable_metric(self.options.metric));
        };
        let pairs = if self.has_two_tables { BitPairs::between(left, right)? } else { BitPairs::of(left) };
        let pairs = pairs.skip_empty_rows(self.skips_empty_sets());
        let threshold = self.options.threshold;

        if self.task.shows_details {
            let method = bit_method(self.kernels, right, left.rows());
            self.task.frontend.show_join_method(&method);
        }
        self.run(|kernels, sink| kernels.bit_join_into(pairs, metric, threshold, sink))
    }

    fn sparse(
        &mut self,
        left: RowsView<'_>,
        right: RowsView<'_>,
        similarity: Similarity,
    ) -> Result<(), F::Error> {
        let PairOptions { metric, threshold, skip_empty_rows, .. } = *self.options;
        let rows = self.task.sparse_rows(left, metric)?;
        let others;
        let pairs = if self.has_two_tables {
            others = self.task.sparse_rows(right, metric)?;
            Pairs::between(&rows, &others)?
        } else {
            Pairs::of(&rows)
        };
        let options = SparseJoinOptions::new(similarity, threshold).skip_empty_rows(skip_empty_rows);

        if self.task.shows_details
            && let Some(reason) = self.kernels.explain_sparse_join(&pairs, &options)?
        {
            self.task.frontend.show_join_method(&reason);
        }
        self.run(|kernels, sink| kernels.sparse_join_into(&pairs, &options, sink))
    }

    /// Searches the right rows for each left row. With one table, that compares each pair twice.
    fn by_search(&mut self, left: RowsView<'_>, right: RowsView<'_>) -> Result<(), F::Error> {
        let mut options = SearchOptions::new(self.options.metric);
        options.threshold = Some(self.options.threshold);
        let queries = self.has_two_tables.then_some(left);
        let skips_empty_sets = self.skips_empty_sets();

        let mut pairs = Vec::new();
        search_exactly(self.task, self.kernels, right, queries, &options, &mut |row, mut neighbors| {
            if !self.has_two_tables {
                neighbors.retain(|neighbor| neighbor.row as usize > row);
            }
            if skips_empty_sets && left.is_zero(row) {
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

    /// Calls a join kernel, and stops it at the sink's first error.
    fn run(
        &mut self,
        kernel: impl FnOnce(&Kernels, &mut KernelSink<'_>) -> Result<Run<ControlFlow<()>>, KernelError>,
    ) -> Result<(), F::Error> {
        let mut outcome = Ok(());
        let run = kernel(self.kernels, &mut |pairs| {
            outcome = (self.sink)(pairs);
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        self.task.record_run(run.info);
        outcome
    }
}
