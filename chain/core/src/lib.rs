//! The embedded chain: blocks, workspaces, conflict rules, codebooks, history and proofs.
//!
//! Synchronous and usable inside any program: no network, no async runtime. The append-only block log is
//! the truth; everything else is an index over it that can be rebuilt.
//!
//! Begin with [`TensorChain`]. To follow one transaction through the source, read
//!
//! 1. `chain.rs`: `begin`, `commit` and every question,
//! 2. `workspace.rs`: what a client collects between the two,
//! 3. `committer.rs` and `batch.rs`: how commits that arrive together come to share a block,
//! 4. `ledger.rs`: the one place where blocks are written,
//! 5. `apply.rs`: which changesets stand, and what block they make,
//! 6. `block.rs`: what a block says and how it is named,
//! 7. `store/`: how it becomes durable and readable.
//!
//! Words: a *transaction* is what lies between `begin` and `commit`, a workspace. What it commits is a *changeset*:
//! *operations* that are applied together or not at all. The type of one operation is called [`Transaction`], and
//! `max_txs_per_block` counts those; a block's `tx_root` and `tx_count` are over changesets. An *auto-commit*, such as a
//! `put`, is a changeset without a begin height. A changeset *stands* if it becomes part of the block.
#![forbid(unsafe_code)]

pub mod atomic_io;
pub mod dir;
pub mod encoding;
pub mod hash;
pub mod identity;
pub mod ids;
pub mod index;
pub mod log;
pub mod merkle;
pub mod replicated;
pub mod state_tree;

mod abort;
mod active_codebook;
mod apply;
mod assistant;
mod backup;
mod batch;
mod block;
mod block_check;
mod block_places;
mod builder;
mod chain;
mod changeset;
mod clashes;
mod codebook;
mod codebooks;
mod codes;
mod committer;
mod config;
mod consensus;
mod consensus_config;
mod delta_judge;
mod drift;
mod effects;
mod embedding;
mod encoder;
mod error;
mod genesis;
mod head;
mod history;
#[cfg(test)]
mod index_probe;
mod index_tip;
mod keyed_delta;
mod ledger;
mod merge;
mod nearness;
mod opening;
mod position;
mod proof;
mod quarantine;
mod queries;
mod recent;
mod rejection;
mod replay;
mod report;
mod shared_kernels;
mod similar;
mod state;
mod store;
mod store_error;
mod transaction;
mod transaction_manager;
mod transition_check;
mod validation;
mod value_cache;
mod vector_encoding;
mod verifier;
mod verify;
mod words;
mod workspace;

pub use active_codebook::CODEBOOK_KEY;
pub use block::{BLOCK_VERSION, Block, BlockHeader, CommitReceipt, Omitted, Stamp, Tip, ValidatorSignature};
pub use block_check::BlockFault;
pub use builder::BlockBuilder;
pub use chain::TensorChain;
pub use changeset::{BEGIN_WINDOW, Changeset, ChangesetError, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS};
pub use codebook::{
    CodebookConfig, CodebookEntry, CodebookError, CodebookManager, GlobalCodebook, HierarchicalQuantization,
    LocalCodebook, LocalCodebookStats, PruningStrategy,
};
pub use config::{AutoMergeConfig, ChainConfig, Clock, SystemClock};
pub use consensus::{BatchConflict, ConflictResult, ConsensusError, ConsensusManager, MergeAction};
pub use consensus_config::ConsensusConfig;
pub use drift::{BlockDrift, Drift};
pub use embedding::{Computed, EmbeddingError, EmbeddingState, Initial, Stage};
pub use encoder::{DEFAULT_EMBEDDING_DIM, OperationEncoder};
pub use error::{ApplyError, ChainError, TransactionFailure, WorkspaceState};
pub use genesis::{ChainParams, MAX_EMBEDDING_DIM};
pub use identity::{Identity, PublicIdentity};
pub use ids::{BlockHash, ChainId, Height, NodeId, StateRoot, TxRoot};
pub use keyed_delta::KeyedDelta;
pub use merge::{MergeRejection, MergeResult, RejectedPair};
pub use proof::{KeyProof, KeyProofError};
pub use quarantine::Divergence;
pub use queries::{ChainIterator, HistoryPage, MAX_BLOCKS_PER_CALL, MAX_HISTORY_PER_CALL};
pub use rejection::{CodebookFault, ConflictCause, MAX_TOLD_BYTES, Rejection};
pub use report::{VerifyDepth, VerifyReport};
pub use similar::{SimilarBlock, SimilarTransaction};
pub use store::TensorStore;
pub use store_error::StoreError;
pub use tensor_kernels::ConflictClass;
pub use transaction::{MAX_EMBED_DIM, MAX_KEY_BYTES, MAX_VALUE_BYTES, Transaction, TransactionError};
pub use transaction_manager::{MergeCandidate, TransactionManager};
pub use validation::{
    PathError, RejectionReason, TransitionValidation, TransitionValidator, ValidationConfig,
};
pub use verify::{dump_dir, verify_dir, verify_dir_with};
pub use workspace::TransactionWorkspace;

/// The README's examples compile and hold.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct Readme;
