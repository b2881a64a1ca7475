//! The CPU backends: the scalar reference and SIMD. Both give the same answers.
//!
//! This folder only dispatches. [`Engine`] sends each operation to its kernel's reference, to its fast code, or to a
//! custom [`Backend`].

use std::fmt::Debug;
use std::ops::ControlFlow;

use crate::exact::ConflictInput;
use crate::kmeans::{KMeans, KMeansCodes, KMeansCodesOptions, KMeansOptions};
use crate::planner::corpus::Corpus;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::{Isa, Level};
use crate::run::BackendKind;
use crate::sparse::variant::Explanation;
use crate::types::{
    ClassMatrix, Codebook, ConflictCounts, ConflictList, ConflictPair, ConsensusCodebook, CosineRows,
    Decimal, DeltaBatch, DenseView, HalfKind, HalfRows, HalfView, Int8Rows, KernelError, Measure, Metric,
    Neighbor, PairScores, Pairs, PreparedSparse, ScoredPair, SearchOptions, SearchRows, SearchStats,
    Similarity, SparseBatch, Threshold, Thresholds,
};

mod bits;
mod engine;
mod joins;
mod operations;

pub(crate) use crate::kmeans::nearest::single::Lookup;
pub(crate) use engine::Engine;

/// The operations that a caller can replace, through [`Kernels::with_backend`](crate::Kernels::with_backend). Inputs
/// are validated; outputs of `Exact` operations are identical for every backend, level and number of threads.
/// [`Kernels`](crate::Kernels) documents each operation.
///
/// Other operations, such as `dense_join`, `sparse_join`, `score_matrix`, `search_sparse` and `kmeans_fit`, run the
/// built-in code of the backend's [`level`](Self::level). So do some searches by k-d tree, by `search_slice` or in
/// an `Index`. A method that calls [`ScalarBackend`] or [`SimdBackend`] on its own thread passes on cancellation and
/// progress.
pub trait Backend: Send + Sync + Debug {
    /// Which kind this is.
    fn kind(&self) -> BackendKind;

    /// The instruction-set level it uses.
    fn isa(&self) -> Isa;

    /// The level it uses, which [`isa`](Self::isa) only approximates.
    fn level(&self) -> CpuLevel {
        self.isa().into()
    }

    /// Classes of all pairs.
    fn conflict_matrix(&self, input: &ConflictInput<'_>, thresholds: &Thresholds) -> ConflictList;

    /// Classes of all pairs by direction alone, one byte per pair.
    fn cosine_classes(&self, rows: CosineRows<'_>, thresholds: &Thresholds, out: &mut ClassMatrix);

    /// The same, only the pairs that are not orthogonal.
    fn cosine_conflicts(&self, rows: CosineRows<'_>, thresholds: &Thresholds) -> ConflictList;

    /// Numbers of pairs of each class.
    fn conflict_counts(&self, input: &ConflictInput<'_>, thresholds: &Thresholds) -> ConflictCounts;

    /// Hands on the pairs that are not orthogonal, in portions, until the sink breaks off.
    fn conflict_rows(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
        sink: &(dyn Fn(&[ConflictPair]) -> ControlFlow<()> + Sync),
    ) -> ControlFlow<()>;

    /// Pairs of sparse rows whose score is `at_least`, ascending.
    fn all_pairs(&self, pairs: &Pairs<'_>, similarity: Similarity, at_least: Decimal) -> Vec<ScoredPair>;

    /// Scores of all pairs of sparse rows, each at its place.
    fn all_pairs_scores(&self, pairs: &Pairs<'_>, similarity: Similarity, scores: &mut [f32]);

    /// How pairs would be found; `None` where there is but one way.
    fn explain_all_pairs(&self, _pairs: &Pairs<'_>, _similarity: Similarity) -> Option<Explanation> {
        None
    }

    /// How classes would be found; `None` where there is but one way.
    fn explain_conflicts(&self, _input: &ConflictInput<'_>) -> Option<Explanation> {
        None
    }

    /// Nearest deltas of f32 rows.
    ///
    /// # Errors
    /// As [`DeltaVector::from_sparse`](crate::DeltaVector::from_sparse), for the first row refused.
    fn delta(&self, rows: &SparseBatch<'_>) -> Result<DeltaBatch, KernelError>;

    /// Scores of listed pairs.
    fn sparse_pair(
        &self,
        left: &SparseBatch<'_>,
        right: &SparseBatch<'_>,
        pairs: &[(u32, u32)],
        measure: Measure,
    ) -> Vec<f64>;

    /// Scores of two prepared vectors of one dimension.
    fn prepared_pair(&self, left: &PreparedSparse, right: &PreparedSparse) -> PairScores;

    /// Scores of one prepared vector with each of many.
    fn prepared_one_to_many(&self, query: &PreparedSparse, rows: &[PreparedSparse]) -> Vec<PairScores>;

    /// Dense rows to int8 values; `out` has the shape of the rows.
    fn int8_quantize(&self, rows: DenseView<'_>, out: &mut Int8Rows);

    /// Signed bytes to dense rows; `out` is as long as the rows.
    fn int8_dequantize(&self, rows: &Int8Rows, out: &mut [f32]);

    /// Values of 16-bit rows; `out` is as long as the rows.
    fn half_widen(&self, rows: HalfView<'_>, out: &mut [f32]);

    /// Dense rows to the nearest 16-bit values.
    ///
    /// # Errors
    /// A component beyond the format's range.
    fn half_narrow(&self, rows: DenseView<'_>, kind: HalfKind) -> Result<HalfRows, KernelError>;

    /// Rows made ready to be searched many times.
    fn corpus<'a>(&self, rows: SearchRows<'a>) -> Corpus<'a>;

    /// Nearest rows of each query.
    fn search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        options: &SearchOptions<'_>,
    ) -> Vec<Vec<Neighbor>>;

    /// The `k` nearest rows within a threshold for each query, and the row counts of each stage. The default is the
    /// scalar search.
    fn search_with_stats(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        metric: Metric,
        k: Option<usize>,
        threshold: Option<Threshold>,
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        ScalarBackend.search_with_stats(corpus, queries, metric, k, threshold)
    }

    /// Nearest entry of each row; `None` where the codebook is empty.
    fn quantize(&self, book: &Codebook, rows: DenseView<'_>) -> Vec<Option<Neighbor>>;

    /// Nearest entry of each delta, decided in integers; `None` where the codebook is empty.
    fn quantize_deltas(
        &self,
        book: &ConsensusCodebook,
        deltas: &DeltaBatch,
        metric: Metric,
    ) -> Vec<Option<Neighbor>>;

    /// Clusters f32 rows.
    ///
    /// # Errors
    /// A metric that k-means does not have.
    fn kmeans(&self, rows: DenseView<'_>, options: &KMeansOptions) -> Result<KMeans, KernelError>;

    /// Clusters rows of int8 values in integers.
    ///
    /// # Errors
    /// As [`ConsensusCodebook::new`].
    fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<KMeansCodes, KernelError>;
}

/// The oracle: plain loops on one thread.
#[derive(Debug, Clone, Copy, Default)]
pub struct ScalarBackend;

/// The CPU's vector units, all threads of the current rayon pool.
#[derive(Debug, Clone, Copy)]
pub struct SimdBackend {
    level: Level,
}

impl SimdBackend {
    /// The fastest level of this machine, or `None` where it has none.
    #[must_use]
    pub fn detect() -> Option<Self> {
        Self::open(Isa::best())
    }

    /// One particular level, or `None` where this machine lacks it (`Isa::Scalar` is no SIMD level).
    #[must_use]
    pub fn open(isa: Isa) -> Option<Self> {
        Level::open(CpuLevel::serving(isa)).map(|level| Self { level })
    }
}
