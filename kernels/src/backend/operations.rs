//! The operations of [`Backend`], and the code that each built-in engine runs for them.

use std::ops::ControlFlow;

use super::Engine::{Custom, Portable, Scalar, Simd};
use super::{Backend, Engine, ScalarBackend, SimdBackend};
use crate::corpus::Corpus;
use crate::exact::{AnyComparison, ConflictInput};
use crate::kmeans::{DensePoints, KMeans, KMeansCodes, KMeansCodesOptions, KMeansOptions, fit};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Isa;
use crate::run::BackendKind;
use crate::simd::variant::Explanation;
use crate::types::{
    ClassMatrix, Codebook, ConflictCounts, ConflictList, ConflictPair, ConsensusCodebook, CosineRows,
    Decimal, DeltaBatch, DenseView, HalfKind, HalfRows, HalfView, Int8Rows, KernelError, Measure, Metric,
    Neighbor, PairScores, Pairs, PreparedSparse, ScoredPair, SearchOptions, SearchRows, SearchSpec,
    SearchStats, Similarity, SparseBatch, Threshold, Thresholds, Watch,
};
use crate::{scalar, simd};

/// Makes each entry a method of [`Engine`], and of [`Backend`] for the two public backends.
///
/// An entry has the trait's parameters, then `; watch` if it can be cancelled, and the match arms of the built-in
/// engines. The trait has no parameter for the watch, so it is lent to a custom backend, and a public one claims it.
macro_rules! operations {
    ($(fn $name:ident($($arg:ident: $ty:ty),* $(; $watch:ident)?) $(-> $result:ty)? {
        $($engine:pat => $call:expr,)+
    })*) => {
        impl Engine {$(
            pub(crate) fn $name(&self, $($arg: $ty,)* $($watch: &Watch)?) $(-> $result)? {
                match *self {
                    Custom(ref backend) => {
                        $(let _loan = $watch.lend();)?
                        backend.$name($($arg),*)
                    }
                    $($engine => $call,)+
                }
            }
        )*}

        impl Backend for ScalarBackend {
            $(fn $name(&self, $($arg: $ty),*) $(-> $result)? {
                $(let $watch = &Watch::claim();)?
                Scalar.$name($($arg,)* $($watch)?)
            })*

            // It reads no row, so it leaves the watch to a search that follows.
            fn corpus<'a>(&self, rows: SearchRows<'a>) -> Corpus<'a> {
                Scalar.corpus(rows, Watch::NONE)
            }
        }

        impl Backend for SimdBackend {
            $(fn $name(&self, $($arg: $ty),*) $(-> $result)? {
                $(let $watch = &Watch::claim();)?
                Simd(self.level).$name($($arg,)* $($watch)?)
            })*

            fn corpus<'a>(&self, rows: SearchRows<'a>) -> Corpus<'a> {
                Simd(self.level).corpus(rows, &Watch::claim())
            }
        }
    };
}

/// Evaluates `$call` with the comparison of a [`ConflictInput`], whichever rows it has.
macro_rules! with_job {
    ($input:ident, |$job:ident| $call:expr) => {
        match &$input.comparison {
            AnyComparison::Sparse($job) => $call,
            AnyComparison::Deltas($job) => $call,
        }
    };
}

operations! {
    fn kind() -> BackendKind {
        Scalar => BackendKind::Scalar,
        Portable | Simd(_) => BackendKind::Simd,
    }

    fn isa() -> Isa {
        Scalar | Portable => Isa::Scalar,
        Simd(level) => level.isa(),
    }

    fn level() -> CpuLevel {
        Scalar => CpuLevel::Scalar,
        Portable => CpuLevel::Portable,
        Simd(level) => level.cpu_level(),
    }

    fn conflict_matrix(input: &ConflictInput<'_>, at: &Thresholds; watch) -> ConflictList {
        Scalar | Portable => with_job!(input, |job| scalar::conflict_matrix::conflict_matrix(job, at, watch)),
        Simd(level) => with_job!(input, |job| simd::conflict_matrix::conflict_matrix(level, job, at, watch)),
    }

    fn conflict_counts(input: &ConflictInput<'_>, at: &Thresholds; watch) -> ConflictCounts {
        Scalar | Portable => with_job!(input, |job| scalar::conflict_matrix::conflict_counts(job, at, watch)),
        Simd(level) => with_job!(input, |job| simd::conflict_matrix::conflict_counts(level, job, at, watch)),
    }

    fn conflict_rows(
        input: &ConflictInput<'_>, at: &Thresholds, sink: &(dyn Fn(&[ConflictPair]) -> ControlFlow<()> + Sync); watch
    ) -> ControlFlow<()> {
        Scalar | Portable => with_job!(input, |job| scalar::conflict_matrix::conflict_rows(job, at, sink, watch)),
        Simd(level) => with_job!(input, |job| simd::conflict_matrix::conflict_rows(level, job, at, sink, watch)),
    }

    fn explain_conflicts(input: &ConflictInput<'_>) -> Option<Explanation> {
        Scalar | Portable => None,
        Simd(level) => Some(with_job!(input, |job| simd::conflict_matrix::explain(level, job))),
    }

    fn cosine_classes(rows: CosineRows<'_>, at: &Thresholds, out: &mut ClassMatrix; watch) {
        Scalar | Portable => scalar::cosine_classes::cosine_classes(rows, at, out, watch),
        Simd(level) => simd::cosine_classes::cosine_classes(level, rows, at, out, watch),
    }

    fn cosine_conflicts(rows: CosineRows<'_>, at: &Thresholds; watch) -> ConflictList {
        Scalar | Portable => {
            let mut matrix = ClassMatrix::of(rows.rows());
            scalar::cosine_classes::cosine_classes(rows, at, &mut matrix, watch);
            matrix.to_list()
        },
        Simd(level) => simd::cosine_classes::cosine_conflicts(level, rows, at, watch),
    }

    fn all_pairs(pairs: &Pairs<'_>, similarity: Similarity, at_least: Decimal; watch) -> Vec<ScoredPair> {
        Scalar | Portable => scalar::all_pairs::all_pairs(pairs, similarity, at_least, watch),
        Simd(level) => simd::all_pairs::all_pairs(level, pairs, similarity, at_least, watch),
    }

    fn all_pairs_scores(pairs: &Pairs<'_>, similarity: Similarity, scores: &mut [f32]; watch) {
        Scalar | Portable => scalar::all_pairs_scores::all_pairs_scores(pairs, similarity, scores, watch),
        Simd(level) => simd::all_pairs_scores::all_pairs_scores(level, pairs, similarity, scores, watch),
    }

    fn explain_all_pairs(pairs: &Pairs<'_>, similarity: Similarity) -> Option<Explanation> {
        Scalar | Portable => None,
        Simd(level) => Some(simd::sparse_join::explain_scan(level, pairs, similarity)),
    }

    fn delta(rows: &SparseBatch<'_>) -> Result<DeltaBatch, KernelError> {
        Scalar | Portable => scalar::delta::delta(rows),
        Simd(level) => simd::delta::delta(level, rows),
    }

    fn sparse_pair(left: &SparseBatch<'_>, right: &SparseBatch<'_>, pairs: &[(u32, u32)], by: Measure) -> Vec<f64> {
        Scalar | Portable => scalar::sparse_pair::sparse_pair(left, right, pairs, by),
        Simd(level) => simd::sparse_pair::sparse_pair(level, left, right, pairs, by),
    }

    fn prepared_pair(left: &PreparedSparse, right: &PreparedSparse) -> PairScores {
        Scalar | Portable => scalar::prepared_pair::prepared_pair(left, right),
        Simd(level) => simd::prepared_pair::prepared_pair(level, left, right),
    }

    fn prepared_one_to_many(query: &PreparedSparse, rows: &[PreparedSparse]) -> Vec<PairScores> {
        Scalar | Portable => rows.iter().map(|row| scalar::prepared_pair::prepared_pair(query, row)).collect(),
        Simd(level) => simd::prepared_pair::prepared_one_to_many(level, query, rows),
    }

    fn int8_quantize(rows: DenseView<'_>, out: &mut Int8Rows) {
        Scalar | Portable => scalar::int8::quantize(rows, out),
        Simd(level) => simd::int8::quantize(level, rows, out),
    }

    fn int8_dequantize(rows: &Int8Rows, out: &mut [f32]) {
        Scalar | Portable => scalar::int8::dequantize(rows, out),
        Simd(level) => simd::int8::dequantize(level, rows, out),
    }

    fn half_widen(rows: HalfView<'_>, out: &mut [f32]) {
        Scalar | Portable => scalar::half::widen(rows, out),
        Simd(level) => simd::half::widen(level, rows, out),
    }

    fn half_narrow(rows: DenseView<'_>, kind: HalfKind) -> Result<HalfRows, KernelError> {
        Scalar | Portable => scalar::half::narrow(rows, kind),
        Simd(level) => simd::half::narrow(level, rows, kind),
    }

    fn search(corpus: &Corpus<'_>, queries: SearchRows<'_>, options: &SearchOptions<'_>; watch) -> Vec<Vec<Neighbor>> {
        ref engine => engine.search_to_spec(corpus, queries, options.into(), watch).0,
    }

    fn search_with_stats(
        corpus: &Corpus<'_>, queries: SearchRows<'_>, metric: Metric, k: Option<usize>, threshold: Option<Threshold>; watch
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        ref engine => engine.search_to_spec(corpus, queries, SearchSpec::new(metric, k, threshold), watch),
    }

    fn quantize(book: &Codebook, rows: DenseView<'_>; watch) -> Vec<Option<Neighbor>> {
        Scalar => scalar::quantize::quantize(book, rows, watch),
        Portable => {
            let nearest = SearchSpec::new(book.metric(), Some(1), None);
            let (found, _) = simd::search::float::portable::search(book.view().into(), rows.into(), nearest, watch);
            found.into_iter().map(|found| found.first().copied()).collect()
        },
        Simd(level) => simd::quantize::quantize(level, book, rows, watch),
    }

    fn quantize_deltas(book: &ConsensusCodebook, deltas: &DeltaBatch, metric: Metric) -> Vec<Option<Neighbor>> {
        Scalar | Portable => scalar::quantize::quantize_deltas(book, deltas, metric),
        Simd(level) => simd::quantize::quantize_deltas(level, book, deltas, metric),
    }

    fn kmeans(rows: DenseView<'_>, options: &KMeansOptions; watch) -> Result<KMeans, KernelError> {
        ref engine => {
            let points = engine.kmeans_points(DensePoints::new(rows, options.metric)?, watch);
            fit(&*points, rows.dim(), &options.into(), &[])
        },
    }

    fn kmeans_codes(codes: &[i8], dim: u32, options: &KMeansCodesOptions) -> Result<KMeansCodes, KernelError> {
        Scalar => scalar::kmeans_codes::kmeans_codes(codes, dim, options),
        Portable => simd::kmeans::portable::kmeans_codes(codes, dim, options),
        Simd(level) => simd::kmeans_codes::kmeans_codes(level, codes, dim, options),
    }
}
