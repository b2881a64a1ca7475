//! The codebook of residuals that one node has learned for a key prefix.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::codebooks::{self, LocalReport};

/// Response of `GET /v1/codebook?local=PREFIX`. Its entries are typical residuals: what the nearest global entry leaves
/// of a vector, divided by the vector's norm. Nodes may differ, and no verdict depends on it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct LocalCodebook {
    /// The prefix.
    pub prefix: String,
    /// Epoch of the global codebook.
    pub epoch: u64,
    /// First block that was read.
    pub from: u64,
    /// Last block that was read.
    pub to: u64,
    /// Number of vectors seen, at most 64 of each block.
    pub vectors: u64,
    /// Their mean error against the global codebook; null if there are none.
    pub mean_error: Option<f64>,
    /// Maximum number of entries.
    pub capacity: usize,
    /// Number of entries that were evicted to make room.
    pub evictions: u64,
    /// The entries, most used first.
    pub entries: Vec<LocalEntry>,
    /// All prefixes that have a local codebook on this node, ascending.
    pub prefixes: Vec<String>,
}

/// An entry of a local codebook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct LocalEntry {
    /// Its id. Ids are not reused.
    pub id: u64,
    /// Number of residuals that it has learned from.
    pub uses: u64,
    /// Norm of the centroid: about the error of those vectors.
    pub norm: f64,
    /// The moving average of those residuals.
    pub centroid: Vec<f32>,
}

impl From<LocalReport> for LocalCodebook {
    fn from(report: LocalReport) -> Self {
        let LocalReport {
            prefix,
            epoch,
            from,
            to,
            vectors,
            mean_error,
            capacity,
            stats,
            entries,
            prefixes,
            ..
        } = report;
        let entry =
            |codebooks::LocalEntry { id, uses, norm, centroid, .. }| LocalEntry { id, uses, norm, centroid };
        Self {
            prefix,
            epoch,
            from: from.0,
            to: to.0,
            vectors,
            mean_error,
            capacity,
            evictions: stats.total_prunes,
            entries: entries.into_iter().map(entry).collect(),
            prefixes,
        }
    }
}

impl fmt::Display for LocalCodebook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { prefix, epoch, from, to, vectors, mean_error, capacity, evictions, entries, prefixes } =
            self;
        write!(f, "local codebook of {prefix:?} for epoch {epoch}, blocks {from} to {to}: ")?;
        let Some(mean_error) = mean_error else {
            return write!(f, "no vectors\nprefixes with a local codebook: {prefixes:?}");
        };
        write!(f, "{vectors} vectors, mean error {mean_error:.4}")?;
        write!(f, "\n{} of at most {capacity} entries, {evictions} evicted", entries.len())?;
        f.write_str("\n   entry      uses    norm")?;
        entries
            .iter()
            .try_for_each(|LocalEntry { id, uses, norm, .. }| write!(f, "\n{id:>8}  {uses:>8}  {norm:.4}"))
    }
}
