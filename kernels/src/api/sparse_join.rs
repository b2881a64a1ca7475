//! Joins of sparse rows with a threshold.

use std::cell::RefCell;
use std::ops::ControlFlow;

use super::Kernels;
use super::dispatch::{LazyPlan, Offer};
use super::join_stream::{CpuChunks, Join, JoinStream};
use crate::accelerator::Request;
use crate::exact::{ConflictInput, Cutoff};
use crate::run::{Fallback, Run};
use crate::sparse::join::{SparseChunks, SparseJoin, SparseJoinPlan, check_method, preparation_ns};
use crate::sparse::reference;
use crate::types::{
    ConflictPair, Decimal, KernelError, Pairs, ScoredPair, SparseJoinExplanation, SparseJoinOptions,
    Thresholds,
};

impl Kernels {
    /// The pairs of sparse rows that reach a threshold, in ascending order of rows, with their scores.
    ///
    /// It finds what [`all_pairs`](Self::all_pairs) finds, but takes more options. As in a search, equal rows score
    /// 1 and no score is below the threshold. Choosing a [`method`](SparseJoinOptions::method) keeps it on the CPU.
    ///
    /// Agreement: exact: membership is that of the real numbers; scores are f64 sums in ascending position. Cost: at
    /// most one multiply-add per pair and shared position. With short rows and a high threshold, a prefix filter skips
    /// nearly all of them.
    ///
    /// ```
    /// use tensor_kernels::{Kernels, Pairs, Similarity, SparseBatch, SparseJoinOptions, Threshold};
    /// // The last two rows are empty.
    /// let batch = SparseBatch::view(3, &[0, 2, 5, 5, 5], &[0, 1, 0, 1, 2], &[1.0; 5])?;
    /// let options = SparseJoinOptions::new(Similarity::Jaccard, "0.6".parse::<Threshold>()?).skip_empty_rows(true);
    /// let found = Kernels::detect()?.sparse_join(&Pairs::of(&batch), &options)?.value;
    /// assert_eq!(found.iter().map(|pair| (pair.left, pair.right)).collect::<Vec<_>>(), [(0, 1)]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// A threshold outside 0.0001..=1; a requested method that does not take such rows; [`KernelError::Cancelled`].
    pub fn sparse_join(
        &self,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
    ) -> Result<Run<Vec<ScoredPair>>, KernelError> {
        let mut found = Vec::new();
        let run = self.sparse_join_into(pairs, options, &mut |chunk| {
            found.extend_from_slice(chunk);
            ControlFlow::Continue(())
        })?;
        Ok(run.map(|_| found))
    }

    /// Streams the pairs of [`sparse_join`](Self::sparse_join) to `sink`, in order and on the caller's thread.
    ///
    /// A chunk holds all pairs of some consecutive left rows, and only one chunk is in memory at a time. If `sink`
    /// returns `Break`, the join stops and returns `Break`.
    ///
    /// # Errors
    /// As [`sparse_join`](Self::sparse_join).
    pub fn sparse_join_into(
        &self,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
        sink: &mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>,
    ) -> Result<Run<ControlFlow<()>>, KernelError> {
        let cutoff = Cutoff::new(options.at_least)?;
        check_method(pairs, options)?;

        let sink = RefCell::new(sink);
        let similarity = options.similarity;
        let at_least = cutoff.floor();
        self.watched(|cancellation| {
            let give = |mut chunk: Vec<ScoredPair>| {
                if cancellation.is_cancelled() {
                    return ControlFlow::Break(());
                }
                cutoff.retain(pairs, similarity, &mut chunk);
                cutoff.correct_scores(pairs, &mut chunk);
                if chunk.is_empty() { ControlFlow::Continue(()) } else { sink.borrow_mut()(&chunk) }
            };

            self.offer_sparse_join(pairs, options, at_least, &give)
        })
    }

    /// Passes the pairs that score `at_least` to `give`, from the accelerator, the CPU, or both in turn.
    pub(super) fn offer_sparse_join(
        &self,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        give: &dyn Fn(Vec<ScoredPair>) -> ControlFlow<()>,
    ) -> Run<ControlFlow<()>> {
        let SparseJoinOptions { similarity, skip_empty_rows, .. } = *options;
        let cancellation = &self.cancellation;
        let quiet = cancellation.without_progress();

        let plan = LazyPlan::new(|| {
            self.install(|| self.engine.plan_sparse_join(pairs, options, at_least, cancellation))
        });
        let chunks = |cancellation| {
            let (level, plan) = self.engine.simd().zip(plan.take())?;
            let join = self.install(|| SparseJoin::new(level, pairs, options, at_least, plan, cancellation));
            Some(SparseChunks::new(&self.pool, join))
        };
        let start_cpu = || -> Option<CpuChunks<'_>> {
            if !plan.inspect(|plan| plan.as_ref().is_some_and(SparseJoinPlan::has_even_pace)) {
                return None;
            }
            let mut chunks = chunks(&quiet)?;
            Some(Box::new(move |first_row| chunks.chunk_from(first_row)))
        };

        let join = Join {
            left_rows: pairs.left().rows(),
            pairs_before: &|row| pairs.before(row),
            start_device: &|| {
                self.accelerator().ok_or(Fallback::Absent)?.sparse_join(
                    pairs,
                    similarity,
                    at_least,
                    skip_empty_rows,
                    cancellation,
                )
            },
            start_cpu: &start_cpu,
            cpu_preparation_ns: preparation_ns(pairs),
            sink: give,
        };
        let stream = JoinStream::new(self, join);
        let give_rest = |mut chunk: Vec<ScoredPair>| {
            chunk.drain(..stream.repeated(&chunk));
            give(chunk)
        };
        let whole = || match chunks(cancellation) {
            Some(chunks) => chunks.pass_to(&mut |chunk| give_rest(chunk)),
            None => reference::join::sparse_join(pairs, options, at_least, cancellation, &give_rest),
        };
        let on_cpu = || self.run_here(|| stream.finish_on_cpu(whole));

        // The methods that a caller can request are the CPU's.
        if options.method.is_some() {
            return on_cpu();
        }
        let request = Request::SparseJoin(*pairs, similarity, at_least);
        let planner = || plan.inspect(|plan| plan.as_ref().map(SparseJoinPlan::expected_ns));
        let offer = Offer::of(&request).planned_by(&planner).in_slices(Some(&stream));
        self.run_offer(offer, |_| stream.finish_on_device(), on_cpu)
    }

    /// Which method [`sparse_join`](Self::sparse_join) would use and why; `None` on the scalar backend, which compares
    /// every pair. It may build a filter and try it on a sample of the rows.
    ///
    /// # Errors
    /// As [`sparse_join`](Self::sparse_join).
    pub fn explain_sparse_join(
        &self,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
    ) -> Result<Option<SparseJoinExplanation>, KernelError> {
        let at_least = Cutoff::new(options.at_least)?.floor();
        check_method(pairs, options)?;
        let run = self.run_watched(|engine, cancellation| {
            engine.explain_sparse_join(pairs, options, at_least, cancellation)
        })?;
        Ok(run.value)
    }

    /// Only the pairs of [`conflict_matrix`](Self::conflict_matrix) that are
    /// [`Conflicting`](crate::ConflictClass::Conflicting), in order. Their thresholds are high, so prefix filters can
    /// skip most other pairs. It runs on the CPU.
    ///
    /// ```
    /// use tensor_kernels::{ConflictInput, Kernels, SparseBatch, Thresholds};
    /// let batch = SparseBatch::view(4, &[0, 2, 4, 6], &[0, 1, 0, 1, 1, 3], &[3.0, 4.0, 4.0, 3.0, 1.0, 1.0])?;
    /// let input = ConflictInput::all_pairs((&batch).into(), None)?;
    /// let found = Kernels::detect()?.conflicting_pairs(&input, &Thresholds::default())?.value;
    /// assert_eq!(found.iter().map(|pair| (pair.left, pair.right)).collect::<Vec<_>>(), [(0, 1)]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn conflicting_pairs(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
    ) -> Result<Run<Vec<ConflictPair>>, KernelError> {
        self.run_watched(|engine, cancellation| engine.conflicting_pairs(input, thresholds, cancellation))
    }
}
