//! Errors of [`Index`](crate::Index) and [`SparseIndex`](crate::SparseIndex).

use std::io;
use std::path::{Path, PathBuf};

use crate::types::{KernelError, Metric, RowType};

/// Why an index was not created, changed, trained, searched, saved or opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IndexError {
    /// The rows or ids have the wrong shape, or exceed a limit.
    #[error(transparent)]
    Input(#[from] KernelError),
    /// `add` was given an id that the index has.
    #[error("id {id} is already in the index; use replace or upsert to change its row")]
    IdExists {
        /// The first such id.
        id: u64,
    },
    /// `replace` was given an id that the index does not have.
    #[error("id {id} is not in the index; use add or upsert for a new row")]
    NoSuchId {
        /// The first such id.
        id: u64,
    },
    /// One call was given the same id twice.
    #[error("id {id} is given more than once")]
    RepeatedId {
        /// The lowest such id.
        id: u64,
    },
    /// `from_mapped` was given ids that are not strictly ascending.
    #[error("id {id} is not greater than the one before it")]
    UnorderedId {
        /// The first such id.
        id: u64,
    },
    /// The file cannot be read or written.
    #[error("cannot {action} {}: {error}", path.display())]
    Io {
        /// `open`, `save` or `remove`.
        action: &'static str,
        /// The index file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// The file does not start with the magic bytes of an index.
    #[error("{} is not an index file", path.display())]
    NotAnIndex {
        /// The file.
        path: PathBuf,
    },
    /// The file holds dense rows, sparse rows or bits, and was opened as another of these.
    #[error("{} holds another kind of rows; open it as {kind}", path.display())]
    WrongKind {
        /// The file.
        path: PathBuf,
        /// The type that opens it: `Index`, `SparseIndex` or `BitIndex`.
        kind: &'static str,
    },
    /// [`MappedIndex::entry`](crate::MappedIndex::entry) cannot lend these rows as f32.
    #[error("the rows of this index are {row_type}; read them with widened_entry")]
    NarrowRows {
        /// Their type.
        row_type: RowType,
    },
    /// The file has a format version that this release cannot read.
    #[error(
        "{} has index format version {got}, but this release reads version {supported}; open it with a newer release",
        path.display()
    )]
    UnsupportedVersion {
        /// The file.
        path: PathBuf,
        /// Its version.
        got: u32,
        /// The version that this release reads.
        supported: u32,
    },
    /// The file is shorter than its header says.
    #[error("{} is truncated: it has {got} bytes, expected {expected}", path.display())]
    Truncated {
        /// The file.
        path: PathBuf,
        /// Its size.
        got: u64,
        /// The size it should have; the size of the header if even that is incomplete.
        expected: u64,
    },
    /// A checksum does not match, or the content breaks a rule of the format.
    #[error("{} is damaged: {reason}; restore it from a copy or rebuild the index", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Which check failed.
        reason: &'static str,
    },
    /// The file of codes or of nodes beside an index does not match its checksums. The index itself does not need it,
    /// so only [`MappedIndex::verify`](crate::MappedIndex::verify) reports that.
    #[error("{} is damaged; delete it, or write it again with `index prepare`", path.display())]
    DamagedCodes {
        /// That file.
        path: PathBuf,
    },
    /// The rows or the options do not allow training.
    #[error("cannot train the index: {reason}")]
    Untrainable {
        /// Which condition does not hold.
        reason: &'static str,
    },
    /// An approximate search or a refresh was asked of an index that is not trained.
    #[error("a refresh or a search with a recall needs a trained index")]
    NotTrained,
    /// An approximate search used a different metric from the one that the index was trained for.
    #[error("the index was trained for the metric {trained}, not for {got}")]
    OtherMetric {
        /// The metric of the search.
        got: Metric,
        /// The metric of the training.
        trained: Metric,
    },
    /// The recall is out of range, or no number.
    #[error("the recall must be above 0 and at most 1, got {got}")]
    InvalidRecall {
        /// What was requested.
        got: f64,
    },
}

impl IndexError {
    pub(super) fn opening(path: &Path, error: io::Error) -> Self {
        Self::Io { action: "open", path: path.to_owned(), error }
    }

    pub(super) fn saving(path: &Path, error: io::Error) -> Self {
        Self::Io { action: "save", path: path.to_owned(), error }
    }
}
