//! Storage errors.

use std::io;
use std::path::PathBuf;

use crate::primitives::atomic_io::AtomicIoError;
use crate::primitives::encoding::DecodeError;
use crate::primitives::identity::IdentityError;
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::dir::DirError;
use crate::storage::index::IndexError;
use crate::storage::log::LogError;

/// An error from a chain's storage.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The data directory could not be opened.
    #[error(transparent)]
    Dir(#[from] DirError),
    /// The node's key could not be loaded or created.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The block log failed.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The index failed.
    #[error(transparent)]
    Index(#[from] IndexError),
    /// A key's record in the index cannot be decoded. The index must be rebuilt.
    #[error("state of key {key:?}: {source}")]
    State {
        /// The key.
        key: String,
        /// What is wrong with the record.
        source: DecodeError,
    },
    /// A value read from the log fails its checksum. The log or the index is corrupt.
    #[error("value of key {key:?}, written at height {height}: checksum mismatch")]
    Value {
        /// The key.
        key: String,
        /// The block that holds the value.
        height: Height,
    },
    /// A frame has a valid checksum but cannot be decoded as a block.
    #[error("block at height {height}: {source}")]
    Block {
        /// The frame's height.
        height: Height,
        /// The decoding error.
        source: DecodeError,
    },
    /// The index points to a block that is not there. The index must be rebuilt.
    #[error("the index has no valid entry for the block at height {height}")]
    Misplaced {
        /// The block's height.
        height: Height,
    },
    /// The chain parameters at the start of the log cannot be decoded.
    #[error("chain parameters: {0}")]
    Params(DecodeError),
    /// The last block in the log is not the one that was last written.
    #[error("the log ends with block {actual}, expected {expected}")]
    OtherTip {
        /// The block that was written last.
        expected: BlockHash,
        /// The block that is there.
        actual: BlockHash,
    },
    /// The store does not hold that part of the history.
    #[error(transparent)]
    MissingHistory(#[from] MissingHistory),
    /// A file or a folder can be read, but is not fit for what was asked.
    #[error("{}: {reason}", path.display())]
    Unfit {
        /// The file or folder.
        path: PathBuf,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// The chain is in memory, or its directory is read-only.
    #[error("only a chain in a writable directory can be pruned")]
    NotPrunable,
    /// A pruning has removed blocks that a snapshot was about to include.
    #[error("the chain was pruned while its snapshot was made; retry")]
    PrunedMeanwhile,
    /// The chain has not been created yet.
    #[error("the store has no block log yet")]
    NoLog,
    /// The directory holds a standalone chain, not a cluster's.
    #[error("{} holds a standalone chain: a cluster node needs its own directory (--data-dir)", dir.display())]
    NotReplicated {
        /// The directory.
        dir: PathBuf,
    },
    /// Applying the replicated log produced a different block than the one stored at that height.
    #[error(
        "the block stored at height {height} differs from the one that was applied; keep this directory, \
         which may have the only copy of that block"
    )]
    OtherBlock {
        /// The block's height.
        height: Height,
    },
    /// The directory is quarantined because its chain diverged from the cluster's.
    #[error("{} is in quarantine: {reason}", dir.display())]
    Quarantined {
        /// The directory.
        dir: PathBuf,
        /// A description of the divergence, and how to recover.
        reason: String,
    },
    /// The finality record in the index cannot be decoded.
    #[error("invalid finality record: {0}")]
    Finality(DecodeError),
    /// A client session record in the index cannot be decoded.
    #[error("invalid session record: {0}")]
    Session(DecodeError),
    /// The record of the last applied log position cannot be decoded.
    #[error("invalid record of the last applied entry: {0}")]
    Applied(DecodeError),
}

/// Why a chain cannot answer for a height below its tip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MissingHistory {
    /// The height has been pruned.
    #[error("that part of the history has been pruned: the horizon is height {horizon}")]
    Pruned {
        /// The lowest height that can be read.
        horizon: Height,
    },
    /// This node started from a base, and does not have the blocks below it yet.
    #[error("this node is still fetching the blocks below height {first}: ask another, or retry later")]
    Fetching {
        /// The lowest height that it can read.
        first: Height,
    },
}

impl StoreError {
    /// Whether a write met a full disk. A failed sync does not count, whatever its cause.
    pub(crate) fn is_disk_full(&self) -> bool {
        match self {
            Self::Log(LogError::NoSpace { .. }) | Self::Index(IndexError::NoSpace(_)) => true,
            Self::Dir(DirError::Io { source: AtomicIoError::Io(error), .. }) => {
                matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            _ => false,
        }
    }

    /// The I/O error behind this one, if any.
    #[doc(hidden)]
    #[must_use]
    pub const fn io_error(&self) -> Option<&io::Error> {
        match self {
            Self::Log(
                LogError::NoSpace { source, .. }
                | LogError::Fsync { source, .. }
                | LogError::Io { source, .. },
            ) => Some(source),
            Self::Dir(DirError::Io { source, .. }) | Self::Identity(IdentityError::Io { source, .. }) => {
                match source {
                    AtomicIoError::Io(error) | AtomicIoError::Fsync(error) => Some(error),
                    AtomicIoError::NoParentDir(_) => None,
                }
            }
            Self::Index(error) => error.io_error(),
            _ => None,
        }
    }
}
