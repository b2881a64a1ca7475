//! Which code runs a join or fills a score matrix.

use std::ops::ControlFlow;

use rayon::ThreadPool;

use super::Engine;
use crate::dense::join::{JoinJob, PairSink, always_suits_tree};
use crate::dense::score_matrix::{Score, score_matrix};
use crate::exact::{AnyComparison, ConflictInput};
use crate::run::BackendKind;
use crate::types::{
    Cancellation, ConflictPair, Decimal, DensePairs, KernelError, Metric, Pairs, ScoredPair,
    SparseJoinExplanation, SparseJoinOptions, Threshold, Thresholds,
};
use crate::{conflict, sparse};

impl Engine {
    pub(crate) fn dense_join(
        &self,
        pool: &ThreadPool,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        sink: PairSink<'_>,
        cancellation: &Cancellation,
    ) -> Result<ControlFlow<()>, KernelError> {
        if pairs.count() == 0 {
            return Ok(ControlFlow::Continue(()));
        }
        cancellation.begin(pairs.count());

        let job = JoinJob { level: self.simd(), pool, pairs, metric, threshold, cancellation };
        Ok(if self.kind() == BackendKind::Scalar { job.by_scan(sink) } else { job.by_fastest(sink) })
    }

    pub(crate) fn dense_join_uses_tree(&self, pairs: DensePairs<'_>, metric: Metric) -> bool {
        self.kind() != BackendKind::Scalar && always_suits_tree(pairs, metric)
    }

    pub(crate) fn score_matrix<T: Score>(
        &self,
        pairs: DensePairs<'_>,
        metric: Metric,
        cancellation: &Cancellation,
    ) -> Vec<T> {
        score_matrix(self.simd(), pairs, metric, cancellation)
    }

    /// Passes the pairs that score `at_least` to `give`, in chunks.
    pub(crate) fn sparse_join(
        &self,
        pool: &ThreadPool,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        cancellation: &Cancellation,
        give: &dyn Fn(Vec<ScoredPair>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        match self.simd() {
            Some(level) => {
                sparse::join::sparse_join(level, pool, pairs, options, at_least, cancellation, &mut |chunk| {
                    give(chunk)
                })
            }
            None => sparse::reference::join::sparse_join(pairs, options, at_least, cancellation, give),
        }
    }

    pub(crate) fn explain_sparse_join(
        &self,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        cancellation: &Cancellation,
    ) -> Option<SparseJoinExplanation> {
        self.simd().map(|level| sparse::join::explain(level, pairs, options, at_least, cancellation))
    }

    pub(crate) fn conflicting_pairs(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
        cancellation: &Cancellation,
    ) -> Vec<ConflictPair> {
        if let Some(level) = self.simd() {
            let filtered = match &input.comparison {
                AnyComparison::Sparse(job) => {
                    conflict::join::conflicting(level, job, thresholds, cancellation)
                }
                AnyComparison::Deltas(job) => {
                    conflict::join::conflicting(level, job, thresholds, cancellation)
                }
            };
            if let Some(found) = filtered {
                return found;
            }
        }
        conflict::join::conflicting_in_scan(|sink| self.conflict_rows(input, thresholds, sink, cancellation))
    }
}
