//! Why work on a corpus ended early.

use std::io;
use std::path::PathBuf;

use tensor_kernels::Control;

use crate::files::LoadError;
use crate::files::tables::shards::ListingError;

/// The variants tell what the user has to mend.
#[derive(Debug, thiserror::Error)]
pub enum CorpusError {
    /// The input may still be compared in memory.
    #[error("the input cannot be streamed, because {0}")]
    CannotStream(String),
    /// Paths that are refused.
    #[error("{0}")]
    Usage(String),
    /// A shard is damaged, lacks a column, or has changed.
    #[error(transparent)]
    Input(#[from] LoadError),
    /// The error's text names the folder.
    #[error("{error}")]
    Scratch { folder: PathBuf, error: io::Error },
    #[error(transparent)]
    Output(io::Error),
    /// A lack of threads or of memory, or too many rows.
    #[error(transparent)]
    Resources(io::Error),
    #[error("cancelled")]
    Cancelled,
}

impl From<ListingError> for CorpusError {
    fn from(error: ListingError) -> Self {
        match error {
            ListingError::Unsupported(reason) => Self::CannotStream(reason),
            ListingError::Input(error) => Self::Input(error),
        }
    }
}

pub(super) fn check_cancelled(control: &Control) -> Result<(), CorpusError> {
    if control.is_cancelled() { Err(CorpusError::Cancelled) } else { Ok(()) }
}
