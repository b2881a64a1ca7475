//! Joins of dense rows, and the matrix of all their scores.

use std::ops::ControlFlow;
use std::time::Instant;

use rayon::prelude::*;

use super::Kernels;
use crate::platform::aligned::zeroed_vec;
use crate::platform::isa::Level;
use crate::run::Run;
use crate::shared::score_matrix::{Strip, is_mirrored, mirror};
use crate::simd::search::join::Join;
use crate::types::{DensePairs, KernelError, Metric, ScoredPair, SearchRows, Threshold};
use crate::{scalar, simd};

/// Left rows of one task: whole tiles, and enough to pay for a pass over the right rows.
const TASK_ROWS: usize = 64;
/// The fewest pairs that are compared between two rounds of calls to the sink.
const ROUND_PAIRS: usize = 1 << 22;
/// The most components of the left rows in a tall strip of scores.
const STRIP_VALUES: usize = 1 << 17;
/// The most scores of a matrix: 8 GiB.
const MAX_SCORES: usize = 1 << 30;

impl Kernels {
    /// The pairs of dense rows with a dot product or cosine of at least `threshold`, or a distance of at most that, in
    /// ascending order of (left, right).
    ///
    /// Agreement: exact, with the scores of [`search_within`](Self::search_within). Cost: O(pairs · dim) at worst. A
    /// tight threshold is several times faster, because a few principal directions then rule out most pairs.
    /// Distances and cosines in up to four dimensions use a [k-d tree](Self::dense_join_uses_tree). Runs on
    /// the CPU, and holds at most about two bytes for each component and 200 for each row besides the result.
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

    /// [`dense_join`](Self::dense_join) for results that need not fit in memory: `sink` gets the pairs in order, a batch
    /// at a time, on the calling thread. If it breaks, the join stops and returns `Break`.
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
        let (start, pairs) = (Instant::now(), pairs.for_metric(metric));
        let flow = self.watched(|watch| {
            if pairs.count() == 0 {
                return Ok(ControlFlow::Continue(()));
            }
            watch.begin(pairs.count());
            if self.dense_join_uses_tree(pairs, metric) {
                return self.join_by_tree(pairs, metric, threshold, sink);
            }
            let prepare = |level| self.install(|| Join::new(level, pairs, metric, threshold, watch));
            let join = Level::open(self.level()).map(prepare);
            let (left, right) = (pairs.left.rows(), pairs.right.rows());
            let task = |task: usize| {
                let rows = task * TASK_ROWS..((task + 1) * TASK_ROWS).min(left);
                let found = match &join {
                    Some(join) => join.pairs_of(rows.clone()),
                    None => scalar::dense_join::pairs_of(pairs, rows.clone(), metric, threshold, watch),
                };
                watch.advance(rows.map(|row| (right - pairs.first_partner(row)) as u64).sum());
                found
            };
            let tasks = left.div_ceil(TASK_ROWS);
            let round = (ROUND_PAIRS / TASK_ROWS / right).max(2 * self.threads());
            for first in (0..tasks).step_by(round) {
                let tasks = (first..(first + round).min(tasks)).into_par_iter();
                let batches: Vec<_> = self.install(|| tasks.map(task).collect());
                if watch.is_cancelled() {
                    break;
                }
                if batches.iter().filter(|batch| !batch.is_empty()).any(|batch| sink(batch).is_break()) {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Ok(ControlFlow::Continue(()))
        })??;
        Ok(self.ran(flow, start))
    }

    /// The dot product, cosine or Euclidean distance of every left row with every right row: `left × right` values,
    /// row-major.
    ///
    /// Agreement: exact, with the scores of [`search`](Self::search). Distances are summed from differences, so those of
    /// close rows keep their digits, and equal rows have a distance of exactly 0. Cost: O(left · right · dim) in f64.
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
        let pairs = DensePairs::between(left, right)?.for_metric(metric);
        let count = pairs.left.rows().saturating_mul(pairs.right.rows());
        if count > MAX_SCORES {
            return Err(KernelError::TooLarge { what: "scores in a matrix", got: count, limit: MAX_SCORES });
        }
        self.run_watched(|backend, watch| {
            watch.begin(count as u64);
            let (level, mut all) = (Level::open(backend.level()), zeroed_vec(count));
            // Each strip transposes all right rows, so strips are tall while threads can still share them evenly.
            let is_mirrored = is_mirrored(pairs);
            let strips = if is_mirrored { 4 * self.threads() } else { 4 * self.threads() - 3 };
            let tall = (pairs.left.rows() / strips).min(STRIP_VALUES / pairs.left.dim().max(1));
            let height = TASK_ROWS * tall.div_ceil(TASK_ROWS).clamp(1, 4);
            let strips = all.par_chunks_mut(height * pairs.right.rows().max(1));
            strips.enumerate().for_each(|(task, scores)| {
                let first = task * height;
                let strip = Strip {
                    pairs,
                    metric,
                    first,
                    first_right: if is_mirrored { first } else { 0 },
                    scores,
                    watch,
                };
                match level {
                    Some(level) => simd::score_matrix::fill(level, strip),
                    None => strip.fill(),
                }
            });
            if is_mirrored {
                mirror(&mut all, pairs.right.rows(), 0, height, watch);
            }
            all
        })
    }
}

#[cfg(test)]
mod tests;
