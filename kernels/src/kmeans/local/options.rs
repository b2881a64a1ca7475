//! The options and the result of the local method, and the rules for leaving a call to Lloyd's.

use std::fmt;

use crate::coding::canonical::MAX_DIM;
use crate::kmeans::{KMeans, KMeansFitOptions, KMeansInit, KMeansRows};

/// In shorter rows, the bounds of Lloyd's method rule out most centroids, and bytes are soon too coarse.
const MIN_COLUMNS: usize = 32;
/// Fewer centroids do not fill a panel.
const MIN_CENTROIDS: usize = 16;

/// Options of [`Kernels::kmeans_local`](crate::Kernels::kmeans_local). Start from the default and set fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LocalKMeansOptions {
    /// Allows one round that compares every row with all centroids, if a probe shows that this lowers the inertia by
    /// more than 1 %. It costs about as much as exact labels. Without it, some rows never find their own among
    /// thousands of separate clusters. True by default.
    pub full_round: bool,
    /// Ends by giving every row its nearest centroid. Otherwise a row keeps the cluster whose mean it is a part of, and
    /// the inertia is that of those clusters. The centroids are the same either way. True by default.
    pub exact_labels: bool,
}

impl Default for LocalKMeansOptions {
    fn default() -> Self {
        Self { full_round: true, exact_labels: true }
    }
}

/// The result of [`Kernels::kmeans_local`](crate::Kernels::kmeans_local).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct LocalKMeans {
    /// The clusters. The local method does not wait for convergence, so `converged` is usually false.
    pub kmeans: KMeans,
    /// Why [`kmeans_fit`](crate::Kernels::kmeans_fit) made them instead, if it did.
    pub lloyd: Option<LloydReason>,
}

/// Why the local method left a call to Lloyd's. No reason depends on the hardware.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LloydReason {
    /// The rows are sparse.
    SparseRows,
    /// The caller gave the first centroids.
    GivenCentroids,
    /// The rows have fewer than 32 columns.
    FewColumns,
    /// The rows have more than 8,192 columns.
    ManyColumns,
    /// k is below 16.
    FewCentroids,
    /// At most k rows are distinct.
    FewDistinctRows,
    /// The clusters are so tight, compared with the distances between them, that rounding the rows to bytes hides 4 %
    /// of the inertia or more.
    TightClusters,
}

impl LloydReason {
    /// The reason that is known without reading a row, if there is one.
    #[must_use]
    pub fn of_shape(rows: KMeansRows<'_>, options: &KMeansFitOptions<'_>) -> Option<Self> {
        if matches!(rows, KMeansRows::Sparse(_)) {
            Some(Self::SparseRows)
        } else if matches!(options.init, KMeansInit::Given(_)) {
            Some(Self::GivenCentroids)
        } else if rows.dim() < MIN_COLUMNS {
            Some(Self::FewColumns)
        } else if rows.dim() > MAX_DIM {
            Some(Self::ManyColumns)
        } else if options.k < MIN_CENTROIDS {
            Some(Self::FewCentroids)
        } else if options.k >= rows.rows() {
            Some(Self::FewDistinctRows)
        } else {
            None
        }
    }
}

impl fmt::Display for LloydReason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SparseRows => write!(out, "the rows are sparse"),
            Self::GivenCentroids => write!(out, "the first centroids are given"),
            Self::FewColumns => write!(out, "the rows have fewer than {MIN_COLUMNS} columns"),
            Self::ManyColumns => write!(out, "the rows have more than {MAX_DIM} columns"),
            Self::FewCentroids => write!(out, "k is below {MIN_CENTROIDS}"),
            Self::FewDistinctRows => write!(out, "at most k rows are distinct"),
            Self::TightClusters => write!(out, "the clusters are too tight to be resolved in bytes"),
        }
    }
}
