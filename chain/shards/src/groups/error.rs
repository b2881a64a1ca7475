//! Why a shard was not reached, or its replica not changed.

use std::io;
use std::path::PathBuf;

use tensor_cluster::{InitError, ReplicaError};

use super::calls::MAX_REQUEST_BYTES;
use crate::map::ShardId;

/// Why a read or a call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ShardError {
    /// The map has no such shard.
    #[error("there is no shard {shard}: the cluster has {count}, numbered from 0")]
    NoSuchShard {
        /// The shard that was requested.
        shard: ShardId,
        /// The number of shards.
        count: ShardId,
    },
    /// No node served the request in time. Retry.
    #[error("shard {shard} is unavailable: a majority of its voters must be running and reachable")]
    Unavailable {
        /// The shard.
        shard: ShardId,
    },
    /// A prepared transaction held the key's write lock for the whole wait. Retry.
    #[error("the key is locked by a transaction in shard {shard} that has not finished")]
    Locked {
        /// The shard.
        shard: ShardId,
    },
    /// The request or its response exceeds the limit of a call.
    #[error("a message of {bytes} bytes is too large to send between nodes; the limit is {limit}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// [`MAX_REQUEST_BYTES`] or [`MAX_RESPONSE_BYTES`](super::MAX_RESPONSE_BYTES).
        limit: usize,
    },
    /// The shard's storage could not be read.
    #[error("cannot read shard {shard}: {reason}")]
    Storage {
        /// The shard.
        shard: ShardId,
        /// The cause.
        reason: String,
    },
}

impl ShardError {
    pub(super) const fn request_too_large(bytes: usize) -> Self {
        Self::TooLarge { bytes, limit: MAX_REQUEST_BYTES }
    }
}

/// Why a replica on this node was not started, initialized or deleted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HostError {
    /// Shard 0 lives and ends with the node, and other numbers are below [`MAX_SHARDS`](crate::map::MAX_SHARDS).
    #[error("a replica of shard {0} cannot be added or deleted")]
    Number(ShardId),
    /// The node is shutting down, still has a deleted replica open, or its groups have no leader yet. Retry.
    #[error("this node is not ready for a replica of shard {0}")]
    NotReady(ShardId),
    /// The replica did not start.
    #[error("cannot start shard {shard}: {source}")]
    Start {
        /// The shard.
        shard: ShardId,
        /// The cause.
        source: ReplicaError,
    },
    /// The group was not created.
    #[error("cannot initialize shard {shard}: {source}")]
    Initialize {
        /// The shard.
        shard: ShardId,
        /// The cause.
        source: InitError,
    },
    /// The files of a replica are gone, and its shard has no other voter.
    #[error(
        "{} is missing or empty, and no other voter has shard {shard}: mount or put back that folder, or restore a \
         backup",
        path.display()
    )]
    Lost {
        /// The shard.
        shard: ShardId,
        /// The replica's directory.
        path: PathBuf,
    },
    /// The folder is an earlier image or an earlier replica, and its shard has no other voter.
    #[error(
        "{} is not the replica that this node has used last, and no other voter has shard {shard}: mount or put back \
         the right folder, or restore a backup. To use this folder, whatever it lacks, remove {}",
        path.display(),
        record.display()
    )]
    Earlier {
        /// The shard.
        shard: ShardId,
        /// The replica's directory.
        path: PathBuf,
        /// Its record in the inventory.
        record: PathBuf,
    },
    /// The folder belongs to another shard or cluster. The text names both places.
    #[error("{0}")]
    Foreign(String),
    /// A directory could not be listed, created or removed.
    #[error("{}: {source}", path.display())]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}
