//! Which code runs the operations on conflicts, sparse pairs, formats and codebooks.

use std::ops::ControlFlow;

use super::Engine;
use crate::exact::{AnyComparison, ConflictInput};
use crate::kmeans::{KMeansCodes, KMeansCodesOptions};
use crate::types::{
    Cancellation, ClassMatrix, Codebook, ConflictCounts, ConflictList, ConflictPair, ConsensusCodebook,
    CosineRows, Decimal, DeltaBatch, DenseView, HalfKind, HalfRows, HalfView, Int8Rows, KernelError, Measure,
    Metric, Neighbor, PairScores, Pairs, PreparedSparse, ScoredPair, SearchSpec, Similarity, SparseBatch,
    Thresholds,
};
use crate::{conflict, convert, dense, kmeans, sparse};

/// Evaluates `$call` with the comparison of a [`ConflictInput`], whichever rows it has.
macro_rules! with_job {
    ($input:ident, |$job:ident| $call:expr) => {
        match &$input.comparison {
            AnyComparison::Sparse($job) => $call,
            AnyComparison::Deltas($job) => $call,
        }
    };
}

impl Engine {
    pub(crate) fn conflict_matrix(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
        cancellation: &Cancellation,
    ) -> ConflictList {
        match *self {
            Self::Scalar | Self::Portable => {
                with_job!(input, |job| conflict::reference::matrix::conflict_matrix(
                    job,
                    thresholds,
                    cancellation
                ))
            }
            Self::Simd(level) => with_job!(input, |job| conflict::matrix::conflict_matrix(
                level,
                job,
                thresholds,
                cancellation
            )),
        }
    }

    pub(crate) fn conflict_counts(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
        cancellation: &Cancellation,
    ) -> ConflictCounts {
        match *self {
            Self::Scalar | Self::Portable => {
                with_job!(input, |job| conflict::reference::matrix::conflict_counts(
                    job,
                    thresholds,
                    cancellation
                ))
            }
            Self::Simd(level) => with_job!(input, |job| conflict::matrix::conflict_counts(
                level,
                job,
                thresholds,
                cancellation
            )),
        }
    }

    pub(crate) fn conflict_rows(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
        sink: &(dyn Fn(&[ConflictPair]) -> ControlFlow<()> + Sync),
        cancellation: &Cancellation,
    ) -> ControlFlow<()> {
        match *self {
            Self::Scalar | Self::Portable => {
                with_job!(input, |job| conflict::reference::matrix::conflict_rows(
                    job,
                    thresholds,
                    sink,
                    cancellation
                ))
            }
            Self::Simd(level) => with_job!(input, |job| conflict::matrix::conflict_rows(
                level,
                job,
                thresholds,
                sink,
                cancellation
            )),
        }
    }

    pub(crate) fn cosine_classes(
        &self,
        rows: CosineRows<'_>,
        thresholds: &Thresholds,
        out: &mut ClassMatrix,
        cancellation: &Cancellation,
    ) {
        match *self {
            Self::Scalar | Self::Portable => {
                conflict::reference::cosine_classes::cosine_classes(rows, thresholds, out, cancellation)
            }
            Self::Simd(level) => {
                conflict::cosine_classes::cosine_classes(level, rows, thresholds, out, cancellation)
            }
        }
    }

    pub(crate) fn cosine_conflicts(
        &self,
        rows: CosineRows<'_>,
        thresholds: &Thresholds,
        cancellation: &Cancellation,
    ) -> ConflictList {
        match *self {
            Self::Scalar | Self::Portable => {
                let mut matrix = ClassMatrix::of(rows.rows());
                conflict::reference::cosine_classes::cosine_classes(
                    rows,
                    thresholds,
                    &mut matrix,
                    cancellation,
                );
                matrix.to_list()
            }
            Self::Simd(level) => {
                conflict::cosine_classes::cosine_conflicts(level, rows, thresholds, cancellation)
            }
        }
    }

    pub(crate) fn all_pairs(
        &self,
        pairs: &Pairs<'_>,
        similarity: Similarity,
        at_least: Decimal,
        cancellation: &Cancellation,
    ) -> Vec<ScoredPair> {
        match *self {
            Self::Scalar | Self::Portable => {
                sparse::reference::all_pairs::all_pairs(pairs, similarity, at_least, cancellation)
            }
            Self::Simd(level) => {
                sparse::all_pairs::all_pairs(level, pairs, similarity, at_least, cancellation)
            }
        }
    }

    pub(crate) fn all_pairs_scores(
        &self,
        pairs: &Pairs<'_>,
        similarity: Similarity,
        scores: &mut [f32],
        cancellation: &Cancellation,
    ) {
        match *self {
            Self::Scalar | Self::Portable => {
                sparse::reference::all_pairs_scores::all_pairs_scores(pairs, similarity, scores, cancellation)
            }
            Self::Simd(level) => {
                sparse::all_pairs_scores::all_pairs_scores(level, pairs, similarity, scores, cancellation)
            }
        }
    }

    pub(crate) fn delta(&self, rows: &SparseBatch<'_>) -> Result<DeltaBatch, KernelError> {
        match *self {
            Self::Scalar | Self::Portable => convert::reference::delta::delta(rows),
            Self::Simd(level) => convert::delta::delta(level, rows),
        }
    }

    pub(crate) fn sparse_pair(
        &self,
        left: &SparseBatch<'_>,
        right: &SparseBatch<'_>,
        pairs: &[(u32, u32)],
        by: Measure,
    ) -> Vec<f64> {
        match *self {
            Self::Scalar | Self::Portable => sparse::reference::pair::sparse_pair(left, right, pairs, by),
            Self::Simd(level) => sparse::pair::sparse_pair(level, left, right, pairs, by),
        }
    }

    pub(crate) fn prepared_pair(&self, left: &PreparedSparse, right: &PreparedSparse) -> PairScores {
        match *self {
            Self::Scalar | Self::Portable => sparse::reference::prepared_pair::prepared_pair(left, right),
            Self::Simd(level) => sparse::prepared_pair::prepared_pair(level, left, right),
        }
    }

    pub(crate) fn int8_quantize(&self, rows: DenseView<'_>, out: &mut Int8Rows) {
        match *self {
            Self::Scalar | Self::Portable => convert::reference::int8::quantize(rows, out),
            Self::Simd(level) => convert::int8::quantize(level, rows, out),
        }
    }

    pub(crate) fn int8_dequantize(&self, rows: &Int8Rows, out: &mut [f32]) {
        match *self {
            Self::Scalar | Self::Portable => convert::reference::int8::dequantize(rows, out),
            Self::Simd(level) => convert::int8::dequantize(level, rows, out),
        }
    }

    pub(crate) fn half_widen(&self, rows: HalfView<'_>, out: &mut [f32]) {
        match *self {
            Self::Scalar | Self::Portable => convert::reference::half::widen(rows, out),
            Self::Simd(level) => convert::half::widen(level, rows, out),
        }
    }

    pub(crate) fn half_narrow(&self, rows: DenseView<'_>, kind: HalfKind) -> Result<HalfRows, KernelError> {
        match *self {
            Self::Scalar | Self::Portable => convert::reference::half::narrow(rows, kind),
            Self::Simd(level) => convert::half::narrow(level, rows, kind),
        }
    }

    pub(crate) fn quantize(
        &self,
        book: &Codebook,
        rows: DenseView<'_>,
        cancellation: &Cancellation,
    ) -> Vec<Option<Neighbor>> {
        match *self {
            Self::Scalar => kmeans::reference::quantize::quantize(book, rows, cancellation),
            Self::Portable => {
                let nearest = SearchSpec::new(book.metric(), Some(1), None);
                let (found, _) = dense::search::float::portable::search(
                    book.view().into(),
                    rows.into(),
                    nearest,
                    cancellation,
                );
                found.into_iter().map(|found| found.first().copied()).collect()
            }
            Self::Simd(level) => kmeans::quantize::quantize(level, book, rows, cancellation),
        }
    }

    pub(crate) fn quantize_deltas(
        &self,
        book: &ConsensusCodebook,
        deltas: &DeltaBatch,
        metric: Metric,
    ) -> Vec<Option<Neighbor>> {
        match *self {
            Self::Scalar | Self::Portable => {
                kmeans::reference::quantize::quantize_deltas(book, deltas, metric)
            }
            Self::Simd(level) => kmeans::quantize::quantize_deltas(level, book, deltas, metric),
        }
    }

    pub(crate) fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<KMeansCodes, KernelError> {
        match *self {
            Self::Scalar => kmeans::reference::codes::kmeans_codes(codes, dim, options),
            Self::Portable => kmeans::simd::portable::kmeans_codes(codes, dim, options),
            Self::Simd(level) => kmeans::simd::codes::kmeans_codes(level, codes, dim, options),
        }
    }
}
