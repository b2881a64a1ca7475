//! Search and joins in rows of packed bits.

use std::ops::ControlFlow;
use std::sync::OnceLock;
use std::time::Instant;

use super::Kernels;
use crate::exact::SetThreshold;
use crate::run::{BackendKind, Run};
use crate::sparse::sets::packed::uses_planes;
use crate::sparse::sets::{Planes, SetGoal};
use crate::types::{BitMetric, BitPairs, BitView, KernelError, Neighbor, ScoredPair, Threshold};

impl Kernels {
    /// For each query, the nearest rows of `corpus`: nearest first, ties by the lower row.
    ///
    /// `k` limits the number of rows. `threshold` keeps those with a Hamming distance of at most that, or a Jaccard
    /// index of at least that. Without either, every row is returned.
    ///
    /// Agreement: exact; a Jaccard index is the correctly rounded quotient. Cost: O(queries · rows · width), and much
    /// less for a batch of queries with few set bits. A batch transposes the corpus, 64 MiB at a time. Runs on the CPU.
    ///
    /// ```
    /// use tensor_kernels::{BitMetric, BitView, Kernels};
    /// let (corpus, query) = (BitView::new(&[0b1111, 0b0110, 0b0001], 3, 1)?, BitView::new(&[0b0010], 1, 1)?);
    /// let found = Kernels::detect()?.search_bits(corpus, query, BitMetric::Hamming, Some(2), None)?.value;
    /// assert_eq!(found[0].iter().map(|near| (near.row, near.score)).collect::<Vec<_>>(), [(1, 1.0), (2, 2.0)]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// Widths that differ (a view without rows fits any width); [`KernelError::Cancelled`].
    pub fn search_bits(
        &self,
        corpus: BitView<'_>,
        queries: BitView<'_>,
        metric: BitMetric,
        k: Option<usize>,
        threshold: Option<Threshold>,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        corpus.check_width(queries)?;
        let start = Instant::now();
        let k = k.unwrap_or(usize::MAX);
        let threshold = SetThreshold::new(metric, threshold);
        let found = self.watched(|cancellation| {
            self.engine.search_bits(&self.pool, corpus, queries, k, threshold, cancellation)
        })?;
        Ok(self.ran(found, start))
    }

    /// [`search_bits`](Self::search_bits) for queries of the right width, in rows whose planes are kept.
    pub(crate) fn search_kept_bits(
        &self,
        corpus: BitView<'_>,
        planes: &OnceLock<Planes>,
        queries: BitView<'_>,
        goal: SetGoal<'_>,
    ) -> Result<Vec<Vec<Neighbor>>, KernelError> {
        self.watched(|cancellation| {
            self.engine.search_kept_bits(&self.pool, corpus, planes, queries, goal, cancellation)
        })
    }

    /// The pairs of rows with a Hamming distance of at most `threshold`, or a Jaccard index of at least that, in
    /// ascending order of (left, right). Scores and cost are those of [`search_bits`](Self::search_bits).
    ///
    /// ```
    /// use tensor_kernels::{BitMetric, BitPairs, BitView, Kernels};
    /// let rows = BitView::new(&[0b1111, 0b0001, 0b0111], 3, 1)?;
    /// let found = Kernels::detect()?.bit_join(BitPairs::of(rows), BitMetric::Jaccard, "0.7".parse()?)?.value;
    /// assert_eq!(found.iter().map(|pair| (pair.left, pair.right, pair.score)).collect::<Vec<_>>(), [(0, 2, 0.75)]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn bit_join(
        &self,
        pairs: BitPairs<'_>,
        metric: BitMetric,
        threshold: Threshold,
    ) -> Result<Run<Vec<ScoredPair>>, KernelError> {
        let mut all = Vec::new();
        let run = self.bit_join_into(pairs, metric, threshold, &mut |found| {
            all.extend_from_slice(found);
            ControlFlow::Continue(())
        })?;
        Ok(run.map(|_| all))
    }

    /// [`bit_join`](Self::bit_join) for results that need not fit in memory: `sink` gets the pairs in order, a chunk at
    /// a time, on the calling thread. If it breaks, the join stops and returns `Break`.
    ///
    /// # Errors
    /// [`KernelError::Cancelled`]. What the sink has received until then is a prefix of the result.
    pub fn bit_join_into(
        &self,
        pairs: BitPairs<'_>,
        metric: BitMetric,
        threshold: Threshold,
        sink: &mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>,
    ) -> Result<Run<ControlFlow<()>>, KernelError> {
        let start = Instant::now();
        let threshold = SetThreshold::new(metric, Some(threshold));
        let flow = self.watched(|cancellation| {
            let mut give = |chunk: Vec<ScoredPair>| {
                if cancellation.is_cancelled() {
                    return ControlFlow::Break(());
                }
                if chunk.is_empty() { ControlFlow::Continue(()) } else { sink(&chunk) }
            };
            self.engine.bit_join(&self.pool, pairs, threshold, cancellation, &mut give)
        })?;
        Ok(self.ran(flow, start))
    }
}

/// How this many queries, or left rows of a join, are compared with `corpus`, for reports: "bit planes" or
/// "popcount scan".
#[must_use]
pub fn bit_method(kernels: &Kernels, corpus: BitView<'_>, queries: usize) -> &'static str {
    if kernels.kind() != BackendKind::Scalar && uses_planes(corpus, queries, kernels.budget()) {
        "bit planes"
    } else {
        "popcount scan"
    }
}
