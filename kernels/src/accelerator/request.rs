//! The operations that an accelerator may implement.

use crate::conflict::check_regions::{Point, Region};
use crate::exact::ConflictInput;
use crate::kmeans::KMeansCodesOptions;
use crate::planner::corpus::Corpus;
use crate::types::{
    Codebook, ConsensusCodebook, CosineRows, Decimal, DeltaBatch, DensePairs, DenseView, Pairs, SearchRows,
    SearchSpec, Similarity, Thresholds,
};

/// An operation that an accelerator may implement, with its inputs.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Request<'a> {
    /// [`Accelerator::conflict_matrices`](super::Accelerator::conflict_matrices).
    ConflictMatrices(&'a [ConflictInput<'a>], &'a Thresholds),
    /// [`Accelerator::cosine_conflicts`](super::Accelerator::cosine_conflicts).
    CosineConflicts(CosineRows<'a>, &'a Thresholds),
    /// [`Accelerator::search`](super::Accelerator::search).
    Search(&'a Corpus<'a>, SearchRows<'a>, SearchSpec<'a>),
    /// [`Accelerator::kmeans_codes`](super::Accelerator::kmeans_codes).
    KMeansCodes(&'a [i8], u32, &'a KMeansCodesOptions),
    /// [`Accelerator::int8_quantize`](super::Accelerator::int8_quantize).
    Int8Quantize(DenseView<'a>),
    /// [`Accelerator::quantize`](super::Accelerator::quantize).
    Quantize(&'a Codebook, DenseView<'a>),
    /// [`Accelerator::quantize_deltas`](super::Accelerator::quantize_deltas).
    QuantizeDeltas(&'a ConsensusCodebook, &'a DeltaBatch),
    /// [`Accelerator::kmeans`](super::Accelerator::kmeans).
    #[non_exhaustive]
    KMeans {
        /// Number of rows.
        rows: usize,
        /// Components of each row.
        dim: usize,
        /// Centroids wanted.
        k: usize,
        /// Maximum number of iterations.
        max_iterations: usize,
    },
    /// [`Accelerator::sparse_join`](super::Accelerator::sparse_join).
    SparseJoin(Pairs<'a>, Similarity, Decimal),
    /// [`Accelerator::candidate_entries`](super::Accelerator::candidate_entries).
    #[non_exhaustive]
    CheckRegions {
        /// Each point with its region.
        checks: &'a [(Point<'a>, Region<'a>)],
        /// Earlier checks that a recently matched entry decided.
        hits: u64,
        /// Earlier checks that searched a codebook.
        misses: u64,
    },
    /// The dense rows of [`Kernels::conflict_window`](crate::Kernels::conflict_window). If the request is accepted, they are
    /// unpacked and passed to [`Accelerator::conflict_matrices`](super::Accelerator::conflict_matrices).
    #[non_exhaustive]
    ConflictWindow {
        /// Pairs to compare.
        pairs: usize,
        /// Rows of both sides.
        rows: usize,
        /// Components of each row.
        dim: usize,
        /// Bytes of rows that the device has kept.
        bytes_on_device: usize,
    },
    /// [`Accelerator::dense_join`](super::Accelerator::dense_join).
    DenseJoin(DensePairs<'a>),
}

impl Request<'_> {
    /// The operation's name in the counts of [`Kernels::asked`](crate::Kernels::asked).
    #[must_use]
    pub const fn operation(&self) -> &'static str {
        match self {
            Self::Int8Quantize(_) => "int8",
            Self::Quantize(..) | Self::QuantizeDeltas(..) => "quantize",
            Self::KMeans { .. } | Self::KMeansCodes(..) => "kmeans",
            Self::SparseJoin(..) => "sparse_join",
            Self::DenseJoin(_) => "dense_join",
            Self::CheckRegions { .. } => "check_regions",
            Self::ConflictMatrices(..) | Self::ConflictWindow { .. } => "conflict_matrix",
            Self::CosineConflicts(..) => "cosine_classes",
            Self::Search(..) => "search",
        }
    }
}
