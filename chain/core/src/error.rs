//! The errors returned by a chain and its transactions.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use tensor_kernels::KernelError;

use crate::codebook::CodebookError;
use crate::codebook::validator::RejectionReason;
use crate::delta::embedding::EmbeddingError;
use crate::model::addition::Fault;
use crate::model::block_check::BlockFault;
use crate::model::changeset::ChangesetError;
use crate::model::operation::MAX_BLOCK_TRANSACTIONS;
use crate::model::rejection::{ConflictCause, Rejection};
use crate::model::verdict::Refusal;
use crate::primitives::identity::IdentityError;
use crate::primitives::ids::{Height, NodeId};
use crate::storage::error::{MissingHistory, StoreError};
use crate::storage::index::IndexError;
use crate::storage::log::LogError;
use crate::storage::quarantine::Divergence;

/// An error from [`TensorChain`](crate::TensorChain) or a transaction. Cheap to clone, because all commits of a failed
/// batch receive the same error.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ChainError {
    /// The chain has no genesis block yet: call `initialize` first.
    #[error("the chain is not initialized")]
    NotInitialized,
    /// The chain belongs to a cluster, so writes must go through the cluster.
    #[error("the chain is replicated: writes must go through its cluster")]
    Replicated,
    /// A conflicting transaction committed first. Begin a new transaction and retry.
    #[error("conflict with the block at height {with}: {cause}")]
    ConflictDetected {
        /// The cause of the conflict.
        cause: ConflictCause,
        /// The block that holds the other commit.
        with: Height,
    },
    /// The transaction cannot be committed as it is.
    #[error("transaction failed: {0}")]
    TransactionFailed(TransactionFailure),
    /// The transition between the transaction's embeddings failed the codebook check.
    #[error("invalid transition: {reason}")]
    InvalidTransition {
        /// The check that failed.
        reason: RejectionReason,
    },
    /// An embedding or delta is not a valid vector, or its dimension differs from the chain's.
    #[error("invalid embedding: {0}")]
    InvalidEmbedding(#[from] EmbeddingError),
    /// A block failed validation.
    #[error("block at height {height}: {fault}")]
    ValidationFailed {
        /// Height of the block.
        height: Height,
        /// The check that failed.
        fault: BlockFault,
    },
    /// The height is above the tip.
    #[error("there is no block at height {0}")]
    BlockNotFound(Height),
    /// The log has no blocks, not even genesis.
    #[error("the chain has no blocks")]
    EmptyChain,
    /// A codebook operation failed.
    #[error(transparent)]
    CodebookError(#[from] CodebookError),
    /// Data could not be read or written. After a failed commit, its outcome is unknown and further writes are refused
    /// until the chain is reopened. After a full disk they succeed again once there is room.
    #[error("storage: {0}")]
    StorageError(Arc<StoreError>),
    /// The chain does not hold that part of its history.
    #[error(transparent)]
    MissingHistory(#[from] MissingHistory),
    /// `max_txs_per_block` is out of range.
    #[error("max_txs_per_block is {got}: expected 1 to {MAX_BLOCK_TRANSACTIONS}")]
    BlockLimit {
        /// The configured number.
        got: usize,
    },
    /// The key in the store does not belong to the configured node.
    #[error("the store belongs to node {actual}, the configuration says {expected}")]
    NodeIdMismatch {
        /// The configured node.
        expected: NodeId,
        /// The node whose key the store holds.
        actual: NodeId,
    },
    /// The cluster's voters signed a different block than this node has. The store accepts no more entries.
    #[error(transparent)]
    Diverged(#[from] Divergence),
    /// The kernels rejected their input or could not be started.
    #[error("kernels: {0}")]
    Kernel(#[from] KernelError),
}

impl ChainError {
    /// See [`StoreError::Unfit`].
    pub(crate) fn unfit(path: &Path, reason: &'static str) -> Self {
        StoreError::Unfit { path: path.to_owned(), reason }.into()
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        matches!(self, Self::StorageError(error) if error.is_disk_full())
    }

    /// The cause, if a read failed because the chain does not hold that part of its history.
    #[must_use]
    pub const fn history(&self) -> Option<MissingHistory> {
        if let Self::MissingHistory(missing) = self { Some(*missing) } else { None }
    }
}

/// Why a commit failed: it tells a verdict from any other failure. It converts into a [`ChainError`].
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum CommitError {
    /// The changeset was validated and refused.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The changeset did not reach validation, or its block could not be written.
    #[error(transparent)]
    Failed(#[from] ChainError),
}

impl From<ChangesetError> for CommitError {
    fn from(error: ChangesetError) -> Self {
        Self::Failed(error.into())
    }
}

impl From<CommitError> for ChainError {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Refused(refusal) => refusal.into(),
            CommitError::Failed(error) => error,
        }
    }
}

/// Why a transaction cannot be committed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum TransactionFailure {
    /// The transaction is already committed or rolled back.
    #[error("the transaction is not active: it is {state}")]
    NotActive {
        /// Its current state.
        state: WorkspaceState,
    },
    /// The transaction belongs to a different chain.
    #[error("the transaction belongs to a different chain")]
    OtherChain,
    /// The transaction has more operations than this node allows in a block.
    #[error("{got} operations exceed this node's limit of {limit} per block")]
    TooManyOperations {
        /// Number of operations.
        got: usize,
        /// This node's limit.
        limit: usize,
    },
    /// The operations exceed a limit or are invalid.
    #[error(transparent)]
    Changeset(#[from] ChangesetError),
    /// The changeset was rejected for a reason other than a conflict.
    #[error(transparent)]
    Rejected(Rejection),
    /// The changeset was refused for a reason that is no [`Rejection`], such as a broken rule of the contract.
    #[error(transparent)]
    Refused(Refusal),
    /// The chain has reached the maximum height.
    #[error("the chain has reached the maximum height")]
    HeightExhausted,
    /// The thread that was writing this batch panicked before it finished.
    #[error("the thread writing this batch panicked")]
    WriterLost,
}

impl From<StoreError> for ChainError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::MissingHistory(missing) => Self::MissingHistory(missing),
            error => Self::StorageError(Arc::new(error)),
        }
    }
}

impl From<LogError> for ChainError {
    fn from(error: LogError) -> Self {
        StoreError::from(error).into()
    }
}

impl From<IdentityError> for ChainError {
    fn from(error: IdentityError) -> Self {
        StoreError::from(error).into()
    }
}

impl From<ApplyError> for ChainError {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::Store(error) => error.into(),
            ApplyError::Kernel(error) => error.into(),
            ApplyError::HeightExhausted => TransactionFailure::HeightExhausted.into(),
        }
    }
}

impl From<TransactionFailure> for ChainError {
    fn from(failure: TransactionFailure) -> Self {
        Self::TransactionFailed(failure)
    }
}

impl From<ChangesetError> for ChainError {
    fn from(error: ChangesetError) -> Self {
        Self::TransactionFailed(error.into())
    }
}

impl From<Rejection> for ChainError {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Conflict { cause, with } => Self::ConflictDetected { cause, with },
            other => Self::TransactionFailed(TransactionFailure::Rejected(other)),
        }
    }
}

impl From<Refusal> for ChainError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Rejected(rejection) => rejection.into(),
            // A caller retries this like any other conflict.
            Refusal::Addition(Fault::Conflict { with, similarity, .. }) => {
                Self::ConflictDetected { cause: ConflictCause::Delta { similarity }, with }
            }
            other => TransactionFailure::Refused(other).into(),
        }
    }
}

impl From<IndexError> for ChainError {
    fn from(error: IndexError) -> Self {
        StoreError::from(error).into()
    }
}

/// A failure of the index or the kernels while applying a batch. It says nothing about the validity of any changeset.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The index, or a record in it, could not be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The kernels rejected their input.
    #[error(transparent)]
    Kernel(#[from] KernelError),
    /// The chain has reached the maximum height.
    #[error("the chain has reached the maximum height")]
    HeightExhausted,
}

impl From<IndexError> for ApplyError {
    fn from(error: IndexError) -> Self {
        Self::Store(error.into())
    }
}

/// The lifecycle state of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WorkspaceState {
    /// Open and accepting operations.
    Active,
    /// The commit is in progress.
    Committing,
    /// Committed.
    Committed,
    /// Rolled back.
    RolledBack,
    /// The commit failed.
    Failed,
}

impl fmt::Display for WorkspaceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Active => "active",
            Self::Committing => "committing",
            Self::Committed => "committed",
            Self::RolledBack => "rolled back",
            Self::Failed => "failed",
        })
    }
}
