//! The neighbours and close pairs of whole tables, with a stated recall.

use std::ops::ControlFlow;
use std::time::Instant;

use super::Kernels;
use crate::approximate::neighbors::{self, Request};
use crate::approximate::pairs::{self, Outcome};
use crate::planner::corpus::Corpus;
use crate::run::Run;
use crate::types::{
    DensePairs, ExactReason, KernelError, Metric, Neighbor, Query, RecallTarget, ScoredPair, SearchRows,
    Threshold, WithRecall,
};

impl Kernels {
    /// For each row, `k` other rows that are nearly always its nearest: nearest first, ties by the lower row. With a
    /// threshold, only those within it are kept.
    ///
    /// The scores are those of [`search`](Self::search). The answer depends only on the arguments, not on the level or
    /// the threads. The work grows about linearly with the rows, and goes on until a sample of 1,024 distinct rows has
    /// the target's share of its true neighbours, with two standard errors to spare. Where the method gains nothing,
    /// the answer is [exact](crate::searching::ExactReason).
    ///
    /// ```
    /// use tensor_kernels::searching::ExactReason;
    /// use tensor_kernels::{DenseView, Kernels, Metric, RecallTarget};
    /// let rows = DenseView::new(&[1.0, 0.0, 0.0, 1.0, 0.6, 0.8], 3, 2)?;
    /// let target = RecallTarget::new(0.95)?.seed(7);
    /// let nearest = Kernels::detect()?.approximate_neighbors(rows, Metric::Cosine, 1, None, target)?.value;
    /// assert_eq!(nearest.found[0][0].row, 2);
    /// assert_eq!(nearest.exact, Some(ExactReason::SmallTable));
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// More than 2²⁹ rows; [`KernelError::OutOfMemory`]; [`KernelError::Cancelled`].
    pub fn approximate_neighbors<'a>(
        &self,
        rows: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: usize,
        threshold: Option<Threshold>,
        target: RecallTarget,
    ) -> Result<Run<WithRecall<Vec<Vec<Neighbor>>>>, KernelError> {
        let rows = rows.into();
        let Some(reason) = target.why_exact_neighbors(rows, metric, k) else {
            let request = Request { tables: DensePairs::of(rows).for_metric(metric), metric, k, threshold };
            let run = self.run_watched(|engine, cancellation| {
                neighbors::find(engine.context(cancellation), request, target)
            })?;
            return run.transpose();
        };

        let with_own_row = Some(k.saturating_add(1));
        let query = Query { k: with_own_row, threshold, ..Query::new(metric) };
        let mut run = self.nearest(&Corpus::unpacked(rows), rows, &query)?;
        for (row, nearest) in (0..).zip(&mut run.value) {
            nearest.retain(|near| near.row != row);
            nearest.truncate(k);
        }
        Ok(run.map(|found| WithRecall::exact(found, reason)))
    }

    /// For each query, `k` rows of the corpus that are nearly always its nearest: nearest first, ties by the lower row.
    /// With a threshold, only those within it are kept.
    ///
    /// This is [`approximate_neighbors`](Self::approximate_neighbors) for two large tables, with the same guarantees.
    /// The recall is measured on 1,024 of the queries, so it holds for queries of any kind. Nothing is kept for
    /// a later call, and a call with [few queries](crate::searching::ExactReason::FewQueries) is exact.
    ///
    /// ```
    /// use tensor_kernels::searching::ExactReason;
    /// use tensor_kernels::{DenseView, Kernels, Metric, RecallTarget};
    /// let corpus = DenseView::new(&[1.0, 0.0, 0.0, 1.0, 0.6, 0.8], 3, 2)?;
    /// let queries = DenseView::new(&[0.1, 0.9], 1, 2)?;
    /// let target = RecallTarget::new(0.95)?;
    /// let nearest = Kernels::detect()?.approximate_search(corpus, queries, Metric::L2, 1, None, target)?.value;
    /// assert_eq!(nearest.found[0][0].row, 1);
    /// assert_eq!(nearest.exact, Some(ExactReason::FewQueries));
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// Dimensions that differ; more than 2²⁹ rows and queries; [`KernelError::OutOfMemory`]; [`KernelError::Cancelled`].
    pub fn approximate_search<'a>(
        &self,
        corpus: impl Into<SearchRows<'a>>,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: usize,
        threshold: Option<Threshold>,
        target: RecallTarget,
    ) -> Result<Run<WithRecall<Vec<Vec<Neighbor>>>>, KernelError> {
        let start = Instant::now();
        let (corpus, queries) = (corpus.into(), queries.into());
        let tables = DensePairs::between(corpus, queries)?.for_metric(metric);

        let reason = target.why_exact_search(corpus, queries, metric, k);
        if reason.is_none() {
            let request = Request { tables, metric, k, threshold };
            let context = self.engine.context(&self.cancellation);
            if let Some(found) = self.install(|| neighbors::queries::find(context, request, target))? {
                self.cancellation.finish()?;
                return Ok(self.ran(found, start));
            }
        }

        let reason = reason.unwrap_or(ExactReason::NoGain);
        let query = Query { k: Some(k), threshold, ..Query::new(metric) };
        let mut run = self.nearest(&Corpus::unpacked(corpus), queries, &query)?;
        run.info.elapsed = start.elapsed();
        Ok(run.map(|found| WithRecall::exact(found, reason)))
    }

    /// Nearly all pairs of [`dense_join`](Self::dense_join), with the same scores and in the same order. None is false.
    ///
    /// The recall is the mean, over the distinct rows that have partners, of the share of those that was found. It is
    /// an estimate, from a sample and from how little the last round of the work added. The answer depends only on the
    /// arguments, and is [exact](crate::searching::ExactReason) where the method gains nothing.
    ///
    /// ```
    /// use tensor_kernels::{DensePairs, DenseView, Kernels, Metric, RecallTarget};
    /// let pairs = DensePairs::of(DenseView::new(&[3.0, 4.0, 1.0, 0.0, 6.0, 8.0], 3, 2)?);
    /// let target = RecallTarget::new(0.99)?;
    /// let close = Kernels::detect()?.approximate_join(pairs, Metric::Cosine, "0.9".parse()?, target)?.value;
    /// assert_eq!(close.found.iter().map(|pair| (pair.left, pair.right)).collect::<Vec<_>>(), [(0, 2)]);
    /// assert!(close.recall >= 0.99);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// More than 2²⁹ rows, or 2³¹ pairs of distinct rows near the threshold or within it; [`KernelError::OutOfMemory`];
    /// [`KernelError::Cancelled`].
    pub fn approximate_join(
        &self,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        target: RecallTarget,
    ) -> Result<Run<WithRecall<Vec<ScoredPair>>>, KernelError> {
        let mut all = Vec::new();
        let run = self.approximate_join_into(pairs, metric, threshold, target, &mut |found| {
            all.extend_from_slice(found);
            ControlFlow::Continue(())
        })?;
        Ok(run.map(|outcome| outcome.map(|_| all)))
    }

    /// [`approximate_join`](Self::approximate_join) with a `sink`, as in [`dense_join_into`](Self::dense_join_into).
    /// The pairs of distinct rows are held until all are found, but those of their copies are not.
    ///
    /// # Errors
    /// As [`approximate_join`](Self::approximate_join).
    pub fn approximate_join_into(
        &self,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        target: RecallTarget,
        sink: &mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>,
    ) -> Result<Run<WithRecall<ControlFlow<()>>>, KernelError> {
        let start = Instant::now();
        let context = self.engine.context(&self.cancellation);
        let outcome = match target.why_exact_join(pairs, metric, threshold) {
            Some(reason) => Outcome::Exact(reason),
            None => {
                self.install(|| pairs::find(context, pairs.for_metric(metric), metric, threshold, target))?
            }
        };

        match outcome {
            Outcome::Found(found) => {
                let flow = found.pass_to(sink, &self.cancellation);
                self.cancellation.finish()?;
                Ok(self.ran(WithRecall::approximate(flow, found.recall), start))
            }
            Outcome::Exact(reason) => {
                let mut run = self.dense_join_into(pairs, metric, threshold, sink)?;
                run.info.elapsed = start.elapsed();
                Ok(run.map(|flow| WithRecall::exact(flow, reason)))
            }
        }
    }
}
