//! Joins of dense rows, and the matrix of all their scores.

use std::cell::RefCell;
use std::ops::ControlFlow;

use super::Kernels;
use super::dispatch::{LazyPlan, Offer};
use super::join_stream::{CpuChunks, Join, JoinStream};
use crate::accelerator::Request;
use crate::dense::join::{DenseJoinPlan, JoinJob, PairSink, scan_preparation_ns};
use crate::dense::score_matrix::Score;
use crate::run::{Fallback, Run};
use crate::types::{DensePairs, KernelError, Metric, ScoredPair, SearchRows, Threshold};

/// The most scores of a matrix: 8 GiB.
const MAX_SCORES: usize = 1 << 30;

impl Kernels {
    /// The pairs of dense rows with a dot product or cosine of at least `threshold`, or a distance of at most that, in
    /// ascending order of (left, right).
    ///
    /// Agreement: exact, with the scores of [`search_within`](Self::search_within). Cost: O(pairs · dim) at worst. A
    /// tight threshold is several times faster, because a few principal directions then rule out most pairs.
    /// Distances and cosines in up to 16 columns may use a [k-d tree](Self::dense_join_uses_tree). It holds at most
    /// about two bytes for each component and 200 for each row besides the result.
    ///
    /// ```
    /// use tensor_kernels::{DensePairs, DenseView, Kernels, Metric};
    /// let rows = DenseView::new(&[3.0, 4.0, 1.0, 0.0, 6.0, 8.0], 3, 2)?;
    /// let found = Kernels::detect()?.dense_join(DensePairs::of(rows), Metric::Cosine, "0.9".parse()?)?.value;
    /// assert_eq!(found.iter().map(|pair| (pair.left, pair.right)).collect::<Vec<_>>(), [(0, 2)]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn dense_join(
        &self,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
    ) -> Result<Run<Vec<ScoredPair>>, KernelError> {
        let mut all = Vec::new();
        let run = self.dense_join_into(pairs, metric, threshold, &mut |found| {
            all.extend_from_slice(found);
            ControlFlow::Continue(())
        })?;
        Ok(run.map(|_| all))
    }

    /// [`dense_join`](Self::dense_join) for results that need not fit in memory: `sink` gets the pairs in order, a
    /// batch at a time, on the calling thread. If it breaks, the join stops and returns `Break`.
    ///
    /// Only the pairs of 128 left rows for each thread, or about four million pairs if that is more, wait for the sink.
    ///
    /// # Errors
    /// [`KernelError::Cancelled`]. What the sink has received until then is a prefix of the result.
    pub fn dense_join_into(
        &self,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        sink: &mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>,
    ) -> Result<Run<ControlFlow<()>>, KernelError> {
        let pairs = pairs.for_metric(metric);
        self.watched(|cancellation| {
            let level = self.engine.simd();
            self.run_dense_join(
                JoinJob { level, pool: &self.pool, pairs, metric, threshold, cancellation },
                sink,
            )
        })
    }

    pub(super) fn run_dense_join(&self, job: JoinJob<'_>, sink: PairSink<'_>) -> Run<ControlFlow<()>> {
        if self.accelerated.is_some() && !self.dense_join_uses_tree(job.pairs, job.metric) {
            self.offer_dense_join(job, sink, None)
        } else {
            self.run_here(|| job.run(self.engine.plan_dense_join(&job), sink))
        }
    }

    /// Runs a join on the accelerator, the CPU, or both in turn. If the CPU is left to finish it alone, a `shortcut`
    /// takes its place, and is told the first left row whose pairs the sink has not had.
    pub(super) fn offer_dense_join(
        &self,
        job: JoinJob<'_>,
        sink: PairSink<'_>,
        shortcut: Option<&dyn Fn(usize)>,
    ) -> Run<ControlFlow<()>> {
        let JoinJob { pairs, metric, threshold, .. } = job;
        let sink = RefCell::new(sink);
        let give = |chunk: &[ScoredPair]| {
            if chunk.is_empty() { ControlFlow::Continue(()) } else { sink.borrow_mut()(chunk) }
        };

        let plan = LazyPlan::new(|| self.engine.plan_dense_join(&job));
        let planner = || plan.inspect(DenseJoinPlan::tree_ns);
        let quiet = job.cancellation.without_progress();
        let start_cpu = || -> Option<CpuChunks<'_>> {
            if planner().is_some() {
                return None;
            }
            let scan = JoinJob { cancellation: &quiet, ..job }.scan();
            Some(Box::new(move |first_row| {
                let (end, batches) = scan.round_from(first_row);
                (end, batches.concat())
            }))
        };

        let join = Join {
            left_rows: pairs.left.rows(),
            pairs_before: &|row| pairs.before(row),
            start_device: &|| {
                self.accelerator().ok_or(Fallback::Absent)?.dense_join(
                    pairs,
                    metric,
                    threshold,
                    &self.cancellation,
                )
            },
            start_cpu: &start_cpu,
            cpu_preparation_ns: scan_preparation_ns(pairs),
            sink: &|chunk| give(&chunk),
        };
        let stream = JoinStream::new(self, join);
        let whole = || match shortcut {
            Some(shortcut) => {
                shortcut(stream.rows_done());
                ControlFlow::Continue(())
            }
            None => job.run(plan.take(), &mut |chunk| give(&chunk[stream.repeated(chunk)..])),
        };

        let request = Request::DenseJoin(pairs);
        let offer = Offer::of(&request).planned_by(&planner).in_slices(Some(&stream));
        self.run_offer(offer, |_| stream.finish_on_device(), || self.run_here(|| stream.finish_on_cpu(whole)))
    }

    /// Whether [`dense_join`](Self::dense_join) finds these pairs with a k-d tree on the CPU, whatever the threshold:
    /// by distance or cosine, in up to four columns, and among enough rows to repay building it.
    ///
    /// In 5 to 16 columns this is false, but a join on the CPU still uses a tree if a trial with its threshold shows a
    /// gain. A tree that does not fit in memory is never used. The result is the same either way.
    #[must_use]
    pub fn dense_join_uses_tree(&self, pairs: DensePairs<'_>, metric: Metric) -> bool {
        self.engine.dense_join_uses_tree(pairs, metric)
    }

    /// The dot product, cosine or Euclidean distance of every left row with every right row: `left × right` values,
    /// row-major.
    ///
    /// Agreement: exact, with the scores of [`search`](Self::search). Distances are summed from differences, so those
    /// of close rows keep their digits, and equal rows have a distance of exactly 0. Cost: O(left · right · dim) in
    /// f64.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Kernels, Metric};
    /// let rows = DenseView::new(&[0.0, 0.0, 3.0, 4.0], 2, 2)?;
    /// assert_eq!(Kernels::detect()?.score_matrix(rows, rows, Metric::L2)?.value, [0.0, 5.0, 5.0, 0.0]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// Dimensions that differ; more than 2³⁰ scores (pass the left rows in parts); [`KernelError::Cancelled`].
    pub fn score_matrix<'a>(
        &self,
        left: impl Into<SearchRows<'a>>,
        right: impl Into<SearchRows<'a>>,
        metric: Metric,
    ) -> Result<Run<Vec<f64>>, KernelError> {
        let pairs = DensePairs::between(left, right)?;
        self.scores(pairs.for_metric(metric), metric)
    }

    /// The values of [`score_matrix`](Self::score_matrix), each rounded to the nearest f32, which is infinite beyond
    /// its range. Distances take little more than half the time, and those of close rows still keep their digits.
    ///
    /// # Errors
    /// As [`score_matrix`](Self::score_matrix).
    pub fn score_matrix_f32<'a>(
        &self,
        left: impl Into<SearchRows<'a>>,
        right: impl Into<SearchRows<'a>>,
        metric: Metric,
    ) -> Result<Run<Vec<f32>>, KernelError> {
        let pairs = DensePairs::between(left, right)?;
        self.scores(pairs.for_metric(metric), metric)
    }

    fn scores<T: Score>(&self, pairs: DensePairs<'_>, metric: Metric) -> Result<Run<Vec<T>>, KernelError> {
        let count = pairs.left.rows().saturating_mul(pairs.right.rows());
        if count > MAX_SCORES {
            return Err(KernelError::TooLarge { what: "scores in a matrix", got: count, limit: MAX_SCORES });
        }
        self.run_watched(|engine, cancellation| engine.score_matrix(pairs, metric, cancellation))
    }
}

#[cfg(test)]
mod tests;
