//! Why the store refuses a call.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::MAX_IDEMPOTENCY_KEY_BYTES;
use super::log::FILE_NAME;
use crate::crdt::CrdtError;

/// Why a call failed. Nothing has changed, except that a write that failed with [`Io`](Self::Io) may be found after
/// a restart.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The operation is invalid, does not fit the key's type, or exceeds a limit.
    #[error(transparent)]
    Rejected(#[from] CrdtError),
    /// The key is empty or too long.
    #[error(transparent)]
    InvalidKey(CrdtError),
    /// The idempotency key is empty or too long.
    #[error("an idempotency key must have 1 to {MAX_IDEMPOTENCY_KEY_BYTES} bytes")]
    InvalidIdempotencyKey,
    /// The idempotency key belongs to a different write.
    #[error("this idempotency key was used for a different write; use a new one for each write")]
    IdempotencyKeyReused,
    /// The store is at its size limit. Deletions are still accepted.
    #[error("the CRDT store has reached its limit of {limit} bytes; delete keys, then take a checkpoint")]
    Full {
        /// The limit in bytes.
        limit: u64,
    },
    /// One commit does not fit the format.
    #[error("one commit to the CRDT store cannot exceed 4 GiB; write smaller batches")]
    CommitTooLarge,
    /// The sender is at another checkpoint, or the checkpoint is impossibly far ahead.
    #[error("this store is at checkpoint {ours} and the peer's at {theirs}")]
    OtherEpoch {
        /// This store's epoch.
        ours: u64,
        /// The peer's epoch.
        theirs: u64,
    },
    /// A file operation failed.
    #[error("{}: {error}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// What the operating system reported.
        error: Arc<io::Error>,
    },
    /// A file or an export is damaged.
    #[error("{}", describe_damage(path.as_deref(), *offset, reason))]
    Damaged {
        /// The file; `None` for an export.
        path: Option<PathBuf>,
        /// Where the damage was found.
        offset: usize,
        /// What is wrong there.
        reason: String,
    },
    /// A later release wrote the file.
    #[error(
        "the CRDT store has format {found}, and this program reads up to {supported}; use a newer release"
    )]
    Version {
        /// The version of the file.
        found: u32,
        /// The latest version that this program reads.
        supported: u32,
    },
    /// The directory to restore into has a store.
    #[error("{} already holds a CRDT store; restore into a new directory", .0.display())]
    Exists(PathBuf),
    /// The store is open elsewhere.
    #[error("the CRDT store in {} is in use; stop the node that has it open", .0.display())]
    Locked(PathBuf),
    /// An earlier write to disk failed. Reads still work.
    #[error("the CRDT store is read-only after an error ({0}); fix the cause and restart the node")]
    Failed(String),
}

impl StoreError {
    pub(super) fn io<E: Into<io::Error>>(path: &Path) -> impl FnOnce(E) -> Self {
        move |error| Self::Io { path: path.to_owned(), error: Arc::new(error.into()) }
    }

    pub(super) fn damaged(offset: usize, reason: impl Into<String>) -> Self {
        Self::Damaged { path: None, offset, reason: reason.into() }
    }

    /// Names the store's file in a report of damage.
    pub(super) fn in_dir(mut self, dir: &Path) -> Self {
        if let Self::Damaged { path, .. } = &mut self {
            *path = Some(dir.join(FILE_NAME));
        }
        self
    }
}

fn describe_damage(path: Option<&Path>, offset: usize, reason: &str) -> String {
    match path {
        Some(path) => format!(
            "{} is damaged at byte {offset}: {reason}; move it away and the node copies the CRDT store from its \
             peers, without the writes that had not reached them",
            path.display()
        ),
        None => {
            format!("the copy of the CRDT store is damaged at byte {offset}: {reason}; use another backup")
        }
    }
}
