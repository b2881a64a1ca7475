//! An embedded, hash-chained key-value store with transactions, conflict detection, codebooks, history and proofs.
//!
//! The crate is synchronous and needs no network or async runtime. The append-only block log is the source of truth;
//! everything else is an index that can be rebuilt from it.
//!
//! Start with [`TensorChain`]. To follow one transaction through the source, read:
//!
//! 1. `chain/mod.rs`: `begin` and `commit`;
//! 2. `transaction/workspace.rs`: the reads and writes of an open transaction;
//! 3. `ledger/group_commit.rs` and `apply/batch.rs`: how concurrent commits are batched into one block;
//! 4. `ledger/mod.rs`: the single writer of blocks;
//! 5. `apply/mod.rs`: which changesets are accepted, and the block they produce;
//! 6. `model/block.rs`: the contents and the hash of a block;
//! 7. `ledger/store/`: how a block becomes durable and readable.
//!
//! # Terms
//!
//! - An *operation* is one write to one key. Its type is [`Operation`].
//!   `max_txs_per_block` counts operations.
//! - A *transaction* runs from `begin` to `commit`. Its type is [`TransactionWorkspace`].
//! - A *changeset* is what a transaction commits: an atomic write batch with its read set. A block's `tx_root` and
//!   `tx_count` cover changesets. A changeset is either *accepted* into a block or *rejected*.
//! - An *auto-commit*, such as `put`, is a changeset without a begin height. It never conflicts.
//! - A *delta* is a vector that describes the change a changeset makes. The caller supplies it, or it is computed
//!   from the operations.
//! - The *tip* is the latest block.
#![forbid(unsafe_code)]

pub mod audit;
pub mod contract;
pub mod document;
pub mod replicated;

mod apply;
mod chain;
mod codebook;
mod config;
mod delta;
mod error;
mod ledger;
mod model;
mod primitives;
mod query;
mod storage;
mod transaction;
mod vectors;
mod verify;

pub use model::{addition, verdict};
pub use primitives::{atomic_io, encoding, hash, identity, ids, merkle};
pub use query::codebooks;
pub use storage::{dir, index, log, state_tree};

pub use apply::active_codebook::CODEBOOK_KEY;
pub use chain::TensorChain;
pub use chain::block_builder::BlockBuilder;
pub use chain::retention::{Pruning, Usage};
pub use codebook::validator::{
    PathError, RejectionReason, TransitionValidation, TransitionValidator, ValidationConfig,
};
pub use codebook::{
    CodebookConfig, CodebookEntry, CodebookError, CodebookManager, GlobalCodebook, HierarchicalQuantization,
    LocalCodebook, LocalCodebookStats, PruningStrategy,
};
pub use config::{AutoMergeConfig, ChainConfig, Clock, SystemClock};
pub use delta::embedding::{Computed, EmbeddingError, EmbeddingState, Initial, Stage};
pub use delta::encoder::{DEFAULT_EMBEDDING_DIM, OperationEncoder};
pub use delta::merge::config::ConsensusConfig;
pub use delta::merge::keyed_delta::KeyedDelta;
pub use delta::merge::manager::{
    BatchConflict, ConflictDetector, ConflictResult, ConsensusError, MergeAction,
};
pub use delta::merge::{MergeRejection, MergeResult, RejectedPair};
pub use error::{ApplyError, ChainError, CommitError, TransactionFailure, WorkspaceState};
#[doc(hidden)]
pub use ledger::log_copy::LogCopy;
pub use ledger::read_limits::ReadLimits;
pub use ledger::store::{StoreOptions, TensorStore};
pub use model::block::{
    BLOCK_VERSION, Block, BlockHeader, CommitReceipt, ProposerSignature, RejectedDigest, Tip,
    ValidatorSignature,
};
pub use model::block_check::BlockFault;
pub use model::changeset::{Changeset, ChangesetError};
pub use model::genesis::{ChainParams, MAX_EMBEDDING_DIM};
#[doc(hidden)]
pub use model::import_keys::{MAX_IMPORT_TAG_BYTES, check_import_keys};
pub use model::operation::{
    BEGIN_WINDOW, IMPORT_KEY_PREFIX, IMPORT_VALUE_PREFIX, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS,
    MAX_EMBED_DIM, MAX_KEY_BYTES, MAX_VALUE_BYTES, Operation, TransactionError,
};
pub use model::parameters::Parameters;
pub use model::rejection::{CodebookFault, ConflictCause, MAX_ECHOED_BYTES, Rejection};
pub use primitives::identity::{Identity, PublicIdentity};
pub use primitives::ids::{BlockHash, ChainId, Height, NodeId, StateRoot, TxRoot};
#[doc(hidden)]
pub use primitives::platform::is_disk_failure;
pub use query::conflict::{ConflictExplanation, ConflictFigures, ConflictRule};
pub use query::dir_watch::DirWatch;
pub use query::drift::{BlockDrift, Drift};
pub use query::nearest::{
    DeltaQuery, MAX_NEAREST, NearKey, NearTransaction, Nearest, NearestQuery, StoredVector, VectorError,
};
pub use query::proof::{KeyProof, KeyProofError};
pub use query::similar::{SimilarBlock, SimilarTransaction};
pub use query::time::{TimedChange, TimedHistoryPage};
pub use query::{ChainIterator, HistoryPage, MAX_BLOCKS_PER_CALL, MAX_HISTORY_PER_CALL};
pub use storage::error::{MissingHistory, StoreError};
pub use storage::quarantine::Divergence;
#[doc(hidden)]
pub use storage::thresholds::uses_small_storage;
pub use tensor_kernels::ConflictClass;
pub use transaction::manager::{MergeCandidate, TransactionManager};
pub use transaction::workspace::TransactionWorkspace;
#[doc(hidden)]
pub use verify::files as verify_files;
pub use verify::report::{VerifyDepth, VerifyReport};
pub use verify::{dump_dir, verify_dir, verify_dir_with};

/// The README's examples compile and hold.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct Readme;
