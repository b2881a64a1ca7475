//! The embedded chain: blocks, workspaces, conflict rules, codebooks, history and proofs.
//!
//! Synchronous and usable inside any program: no network, no async runtime. The append-only block log is
//! the truth; everything else is an index over it that can be rebuilt.
//!
//! Begin with [`TensorChain`]. To follow one transaction through the source, read
//!
//! 1. `chain/mod.rs`: `begin`, `commit` and every question,
//! 2. `transaction/workspace.rs`: what a client collects between the two,
//! 3. `ledger/group_commit.rs` and `apply/batch.rs`: how commits that arrive together come to share a block,
//! 4. `ledger/mod.rs`: the one place where blocks are written,
//! 5. `apply/mod.rs`: which changesets stand, and what block they make,
//! 6. `model/block.rs`: what a block says and how it is named,
//! 7. `ledger/store/`: how it becomes durable and readable.
//!
//! Words: a *transaction* is what lies between `begin` and `commit`, a workspace. What it commits is a *changeset*:
//! *operations* that are applied together or not at all. The type of one operation is called [`Transaction`], and
//! `max_txs_per_block` counts those; a block's `tx_root` and `tx_count` are over changesets. An *auto-commit*, such as a
//! `put`, is a changeset without a begin height. A changeset *stands* if it becomes part of the block.
#![forbid(unsafe_code)]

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
mod verify;

pub use primitives::{atomic_io, encoding, hash, identity, ids, merkle};
pub use storage::{dir, index, log, state_tree};

pub use apply::active_codebook::CODEBOOK_KEY;
pub use chain::TensorChain;
pub use chain::block_builder::BlockBuilder;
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
    BatchConflict, ConflictResult, ConsensusError, ConsensusManager, MergeAction,
};
pub use delta::merge::{MergeRejection, MergeResult, RejectedPair};
pub use error::{ApplyError, ChainError, TransactionFailure, WorkspaceState};
pub use ledger::store::TensorStore;
pub use model::block::{
    BLOCK_VERSION, Block, BlockHeader, CommitReceipt, Omitted, Stamp, Tip, ValidatorSignature,
};
pub use model::block_check::BlockFault;
pub use model::changeset::{
    BEGIN_WINDOW, Changeset, ChangesetError, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS,
};
pub use model::genesis::{ChainParams, MAX_EMBEDDING_DIM};
pub use model::operation::{MAX_EMBED_DIM, MAX_KEY_BYTES, MAX_VALUE_BYTES, Transaction, TransactionError};
pub use model::rejection::{CodebookFault, ConflictCause, MAX_TOLD_BYTES, Rejection};
pub use primitives::identity::{Identity, PublicIdentity};
pub use primitives::ids::{BlockHash, ChainId, Height, NodeId, StateRoot, TxRoot};
pub use query::drift::{BlockDrift, Drift};
pub use query::proof::{KeyProof, KeyProofError};
pub use query::similar::{SimilarBlock, SimilarTransaction};
pub use query::{ChainIterator, HistoryPage, MAX_BLOCKS_PER_CALL, MAX_HISTORY_PER_CALL};
pub use storage::error::StoreError;
pub use storage::quarantine::Divergence;
pub use tensor_kernels::ConflictClass;
pub use transaction::manager::{MergeCandidate, TransactionManager};
pub use transaction::workspace::TransactionWorkspace;
pub use verify::report::{VerifyDepth, VerifyReport};
pub use verify::{dump_dir, verify_dir, verify_dir_with};

/// The README's examples compile and hold.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct Readme;
