//! The backend of the portable level.

use std::ops::ControlFlow;

use super::{Backend, ScalarBackend};
use crate::corpus::Corpus;
use crate::exact::ConflictInput;
use crate::kmeans::{KMeans, KMeansCodes, KMeansCodesOptions, KMeansOptions};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Isa;
use crate::run::BackendKind;
use crate::simd::kmeans::portable as kmeans;
use crate::simd::search::portable as search;
use crate::types::{
    ClassMatrix, Codebook, ConflictCounts, ConflictList, ConflictPair, ConsensusCodebook, CosineRows,
    Decimal, DeltaBatch, DenseView, HalfKind, HalfRows, HalfView, Int8Rows, KernelError, Measure, Metric,
    Neighbor, PairScores, Pairs, PreparedSparse, ScoredPair, SearchOptions, SearchRows, SearchSpec,
    SearchStats, Similarity, SparseBatch, Threshold, Thresholds,
};

/// Search, nearest entries of f32 rows and k-means in 128-bit vectors, on all threads; the oracle for the rest.
/// [`CpuLevel::vectorizes`] tells users the same.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PortableBackend;

impl Backend for PortableBackend {
    fn kind(&self) -> BackendKind {
        BackendKind::Simd
    }

    fn isa(&self) -> Isa {
        Isa::Scalar
    }

    fn level(&self) -> CpuLevel {
        CpuLevel::Portable
    }

    fn conflict_matrix(&self, input: &ConflictInput<'_>, thresholds: &Thresholds) -> ConflictList {
        ScalarBackend.conflict_matrix(input, thresholds)
    }

    fn cosine_classes(&self, rows: CosineRows<'_>, thresholds: &Thresholds, out: &mut ClassMatrix) {
        ScalarBackend.cosine_classes(rows, thresholds, out);
    }

    fn cosine_conflicts(&self, rows: CosineRows<'_>, thresholds: &Thresholds) -> ConflictList {
        ScalarBackend.cosine_conflicts(rows, thresholds)
    }

    fn conflict_counts(&self, input: &ConflictInput<'_>, thresholds: &Thresholds) -> ConflictCounts {
        ScalarBackend.conflict_counts(input, thresholds)
    }

    fn conflict_rows(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
        sink: &(dyn Fn(&[ConflictPair]) -> ControlFlow<()> + Sync),
    ) -> ControlFlow<()> {
        ScalarBackend.conflict_rows(input, thresholds, sink)
    }

    fn all_pairs(&self, pairs: &Pairs<'_>, similarity: Similarity, at_least: Decimal) -> Vec<ScoredPair> {
        ScalarBackend.all_pairs(pairs, similarity, at_least)
    }

    fn all_pairs_scores(&self, pairs: &Pairs<'_>, similarity: Similarity, scores: &mut [f32]) {
        ScalarBackend.all_pairs_scores(pairs, similarity, scores);
    }

    fn delta(&self, rows: &SparseBatch<'_>) -> Result<DeltaBatch, KernelError> {
        ScalarBackend.delta(rows)
    }

    fn sparse_pair(
        &self,
        left: &SparseBatch<'_>,
        right: &SparseBatch<'_>,
        pairs: &[(u32, u32)],
        measure: Measure,
    ) -> Vec<f64> {
        ScalarBackend.sparse_pair(left, right, pairs, measure)
    }

    fn prepared_pair(&self, left: &PreparedSparse, right: &PreparedSparse) -> PairScores {
        ScalarBackend.prepared_pair(left, right)
    }

    fn prepared_one_to_many(&self, query: &PreparedSparse, rows: &[PreparedSparse]) -> Vec<PairScores> {
        ScalarBackend.prepared_one_to_many(query, rows)
    }

    fn int8_quantize(&self, rows: DenseView<'_>, out: &mut Int8Rows) {
        ScalarBackend.int8_quantize(rows, out);
    }

    fn int8_dequantize(&self, rows: &Int8Rows, out: &mut [f32]) {
        ScalarBackend.int8_dequantize(rows, out);
    }

    fn half_widen(&self, rows: HalfView<'_>, out: &mut [f32]) {
        ScalarBackend.half_widen(rows, out);
    }

    fn half_narrow(&self, rows: DenseView<'_>, kind: HalfKind) -> Result<HalfRows, KernelError> {
        ScalarBackend.half_narrow(rows, kind)
    }

    fn corpus<'a>(&self, rows: SearchRows<'a>) -> Corpus<'a> {
        ScalarBackend.corpus(rows)
    }

    fn search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        options: &SearchOptions<'_>,
    ) -> Vec<Vec<Neighbor>> {
        search::search_with_stats(corpus.rows(), queries, options.into()).0
    }

    fn search_with_stats(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        metric: Metric,
        k: Option<usize>,
        threshold: Option<Threshold>,
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        search::search_with_stats(corpus.rows(), queries, SearchSpec::new(metric, k, threshold))
    }

    fn quantize(&self, book: &Codebook, rows: DenseView<'_>) -> Vec<Option<Neighbor>> {
        let nearest = SearchSpec::new(book.metric(), Some(1), None);
        let (found, _) = search::search_with_stats(book.view().into(), rows.into(), nearest);
        found.into_iter().map(|found| found.first().copied()).collect()
    }

    fn quantize_deltas(
        &self,
        book: &ConsensusCodebook,
        deltas: &DeltaBatch,
        metric: Metric,
    ) -> Vec<Option<Neighbor>> {
        ScalarBackend.quantize_deltas(book, deltas, metric)
    }

    fn kmeans(&self, rows: DenseView<'_>, options: &KMeansOptions) -> Result<KMeans, KernelError> {
        kmeans::kmeans(&rows, options)
    }

    fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<KMeansCodes, KernelError> {
        kmeans::kmeans_codes(codes, dim, options)
    }
}
