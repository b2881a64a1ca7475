//! Errors that keep a replica from starting, or stop it.
//!
//! openraft stops a node when its storage fails, but passes on only the error's text. The operator's remedy
//! depends on the kind of error, so the first failure is kept here unchanged.

use std::fmt::Display;
use std::io;
use std::sync::{Arc, OnceLock};

use tensor_chain::log::LogError;
use tensor_chain::replicated::SnapshotError;
use tensor_chain::{ChainError, StoreError};

/// Why a replica failed to start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The chain could not be opened, or an entry could not be applied.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The Raft log could not be opened or read. The message names the corruption or the unsupported format
    /// version.
    #[error("Raft log: {0}")]
    Log(io::Error),
    /// The Raft log could not be written or synced. No unsynced write has been acknowledged.
    #[error("the Raft log could not be written: {0}")]
    LogWrite(io::Error),
    /// A snapshot could not be read, written or installed.
    #[error("snapshot: {0}")]
    Snapshot(io::Error),
    /// The configuration is invalid.
    #[error("configuration: {0}")]
    Config(openraft::ConfigError),
    /// openraft failed to start, for example because the stored state is inconsistent.
    #[error("{0}")]
    Raft(String),
    /// Storage failed while the log was replayed at start-up.
    #[error(transparent)]
    Start(Arc<ReplicaError>),
}

impl ReplicaError {
    /// Whether the cause is damage in the index, which the next start rebuilds.
    #[doc(hidden)]
    #[must_use]
    pub fn is_damaged_index(&self) -> bool {
        let cause = match self {
            Self::Start(replay) => return replay.is_damaged_index(),
            Self::Chain(cause) => Some(cause),
            Self::Snapshot(error) => error.get_ref().and_then(|inner| match inner.downcast_ref() {
                Some(SnapshotError::Chain(cause)) => Some(cause),
                _ => inner.downcast_ref(),
            }),
            _ => None,
        };
        let Some(ChainError::StorageError(cause)) = cause else { return false };
        matches!(&**cause, StoreError::Index(error) if error.needs_rebuild())
    }
}

/// Whether a read has met a damaged block, which may soon be repaired.
pub(super) fn is_damaged_block(error: &ChainError) -> bool {
    let ChainError::StorageError(error) = error else { return false };
    matches!(**error, StoreError::Log(LogError::Corrupt { .. }) | StoreError::Value { .. })
}

/// The first failure of a replica's storage. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct FirstFailure(Arc<OnceLock<Arc<ReplicaError>>>);

impl FirstFailure {
    /// Records the first failure, and returns the error to pass to openraft.
    pub(super) fn keep(&self, error: ReplicaError) -> io::Error {
        let told = io::Error::other(error.to_string());
        // Those that follow only say that something failed before.
        let _ = self.0.set(Arc::new(error));
        told
    }

    /// The failure, if there was one.
    pub(super) fn get(&self) -> Option<&ReplicaError> {
        self.0.get().map(AsRef::as_ref)
    }

    /// Why a replica did not start: this failure, or else what the library says.
    pub(super) fn at_the_start(&self, library: &impl Display) -> ReplicaError {
        let first = self.0.get().map(Arc::clone);
        first.map_or_else(|| ReplicaError::Raft(library.to_string()), ReplicaError::Start)
    }
}
