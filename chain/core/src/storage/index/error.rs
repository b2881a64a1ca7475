//! Index errors, classified by their remedy.

use std::io;

use fjall::LsmError;

use super::Keyspace;
use crate::primitives::platform;
use crate::storage::log::{LogError, Poison};

/// An error from an index.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// A stored value fails its checksum. The index must be rebuilt.
    #[error("the index entry {space:?}/{key:02x?} is corrupt")]
    Corrupt {
        /// The keyspace.
        space: Keyspace,
        /// Key of the entry.
        key: Vec<u8>,
    },
    /// The key is too long for the storage engine.
    #[error("index key of {got} bytes is too long")]
    KeyTooLong {
        /// Its length in bytes.
        got: usize,
    },
    /// The input of [`Index::write_sorted`](super::Index::write_sorted) is not sorted.
    #[error("index changes are not sorted by key")]
    NotSorted,
    /// The index files are corrupt. The index must be rebuilt.
    #[error("the index files are damaged: {}", describe(.0))]
    Damaged(fjall::Error),
    /// The index files changed after the index was closed. The index must be rebuilt.
    #[error("the index files were changed since the index was closed")]
    NotAsClosed,
    /// The disk is full.
    #[error("no space left to write the index: {}", describe(.0))]
    NoSpace(fjall::Error),
    /// A sync or the disk itself failed, so the index may not be durable.
    #[error("disk failure while writing or syncing the index: {}", describe(.0))]
    Fsync(fjall::Error),
    /// Any other storage error.
    #[error("index: {}", describe(.0))]
    Storage(fjall::Error),
}

impl IndexError {
    /// The log, which has to be on disk before the index, could not be synced.
    pub(crate) fn of_log(error: LogError) -> Self {
        let is_full =
            matches!(error, LogError::NoSpace { .. } | LogError::Poisoned { by: Poison::NoSpace, .. });
        let error = fjall::Error::Io(io::Error::other(error));
        if is_full { Self::NoSpace(error) } else { Self::Fsync(error) }
    }

    /// Whether rebuilding the index from the log fixes this error.
    #[must_use]
    pub const fn needs_rebuild(&self) -> bool {
        matches!(self, Self::Corrupt { .. } | Self::Damaged(_) | Self::NotAsClosed)
    }

    /// Whether a write that failed like this may succeed later: the disk was full, or fjall's worker has stopped.
    pub(super) const fn is_recoverable(&self) -> bool {
        matches!(self, Self::NoSpace(_) | Self::Storage(fjall::Error::Poisoned))
    }

    /// The I/O error behind this one, if any.
    pub(crate) const fn io_error(&self) -> Option<&io::Error> {
        match self {
            Self::Damaged(error) | Self::NoSpace(error) | Self::Fsync(error) | Self::Storage(error) => {
                io_error(error)
            }
            _ => None,
        }
    }

    /// An error of the same class and cause, for the writes that are refused after this one.
    pub(super) fn repeated(&self) -> Self {
        let copy = |error: &fjall::Error| match io_error(error).and_then(io::Error::raw_os_error) {
            Some(code) => io::Error::from_raw_os_error(code).into(),
            None => io::Error::other(describe(error)).into(),
        };
        match self {
            Self::Damaged(error) => Self::Damaged(copy(error)),
            Self::NoSpace(error) => Self::NoSpace(copy(error)),
            Self::Fsync(error) => Self::Fsync(copy(error)),
            Self::Storage(error) => Self::Storage(copy(error)),
            other => Self::Storage(io::Error::other(format!("an earlier write failed: {other}")).into()),
        }
    }
}

/// Tells what a rebuild cures from a full medium and from other failures.
pub(super) fn classify(error: impl Into<fjall::Error>) -> IndexError {
    use fjall::Error;
    let error = error.into();
    match &error {
        Error::Io(io) | Error::Storage(LsmError::Io(io)) => match io.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => IndexError::NoSpace(error),
            io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData => {
                IndexError::Damaged(error)
            }
            // A place in a file that no file has: it was read from the files.
            io::ErrorKind::InvalidInput => IndexError::Damaged(error),
            // A crash left some of its files when it was made, and it is about to make them again.
            io::ErrorKind::AlreadyExists => IndexError::Damaged(error),
            _ if platform::is_disk_failure(io) => IndexError::Fsync(error),
            _ => IndexError::Storage(error),
        },
        Error::Poisoned | Error::KeyspaceDeleted | Error::Locked => IndexError::Storage(error),
        _ => IndexError::Damaged(error),
    }
}

const fn io_error(error: &fjall::Error) -> Option<&io::Error> {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(LsmError::Io(error)) => Some(error),
        _ => None,
    }
}

/// The cause in words. fjall displays its errors in their debug format.
fn describe(error: &fjall::Error) -> String {
    use fjall::Error;
    if let Some(error) = io_error(error) {
        return error.to_string();
    }

    let cause = match error {
        Error::Poisoned => "a background flush or compaction failed",
        Error::KeyspaceDeleted => "its files were closed after an earlier failure; open the chain again",
        Error::Locked => "its files are locked by another process",
        Error::JournalRecovery(_) => "the journal cannot be replayed",
        Error::InvalidVersion(_) | Error::Storage(LsmError::InvalidVersion(_)) => "unknown format version",
        Error::Storage(LsmError::ChecksumMismatch { .. }) => "checksum mismatch",
        _ => "a file is missing or cannot be decoded",
    };
    cause.to_owned()
}
