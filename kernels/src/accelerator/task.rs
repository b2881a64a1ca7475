//! Operations of an accelerator that [`Request`](super::Request) does not list.

use crate::conflict::check_regions::{Point, Region};
use crate::types::{
    Codebook, ConsensusCodebook, Decimal, DeltaBatch, DensePairs, DenseView, Pairs, Similarity,
};

/// An operation that an accelerator may implement, with its inputs. Unlike [`Request`](super::Request), this list can
/// grow.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Task<'a> {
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
    /// The dense rows of [`Kernels::conflict_window`](crate::Kernels::conflict_window). If the task is accepted, they are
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

impl Task<'_> {
    /// The operation's name in the [catalogue](crate::OPERATIONS).
    #[must_use]
    pub const fn operation(&self) -> &'static str {
        match self {
            Self::Int8Quantize(_) => "int8",
            Self::Quantize(..) | Self::QuantizeDeltas(..) => "quantize",
            Self::KMeans { .. } => "kmeans",
            Self::SparseJoin(..) => "sparse_join",
            Self::DenseJoin(_) => "dense_join",
            Self::CheckRegions { .. } => "check_regions",
            Self::ConflictWindow { .. } => "conflict_matrix",
        }
    }
}
