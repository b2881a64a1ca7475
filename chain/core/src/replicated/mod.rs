//! A chain whose blocks come from a replicated log instead of local commits.
//!
//! The log carries batches as proposed. Every node applies the same entries in the same order and derives the same
//! blocks, rejections and cached client responses. This module knows nothing about the consensus protocol. Applying an
//! entry does not sync it to disk: the caller must keep each log entry until [`ReplicatedChain::sync`] has made its
//! effects durable.

mod apply;
mod chain;
mod checkpoint;
mod control;
mod download;
mod entry;
mod finality;
mod horizon;
mod outcome;
mod repair;
#[cfg(test)]
mod repair_tests;
mod retention;
mod routing;
mod scrub;
mod sessions;
mod shard;
mod snapshot;
mod tokens;
pub mod two_phase;
mod version;

pub use chain::{MembershipChange, ReplicatedChain};
pub use checkpoint::{Checkpoint, CheckpointVote};
pub use control::{ControlEntry, ControlOutcome, LogEntry};
#[doc(hidden)]
pub use download::{Download, MayOmit};
pub use entry::{LogPosition, ReplicatedBatch, ReplicatedEntry, SessionRequest, Write};
pub use finality::{Finality, VoterSet};
pub use horizon::Horizon;
pub use outcome::{EntryOutcome, WriteOutcome};
#[doc(hidden)]
pub use repair::{LogRepair, Repair};
#[doc(hidden)]
pub use retention::{Backfill, IncomingBase, SharedBase};
pub use routing::{shard_of, tag_of};
pub use sessions::{MAX_SESSIONS, REMEMBERED_PER_SESSION};
pub use shard::{MAX_SHARD_MAP_BYTES, ShardInfo};
pub use snapshot::{SNAPSHOT_DIGEST_BYTES, SnapshotDraft, SnapshotError, SnapshotHeader, SnapshotTip};
pub use tokens::{
    AccessRole, MAX_SCOPE_BYTES, MAX_TOKEN_NAME_BYTES, MAX_TOKENS, TokenChange, TokenRecord, TokenRefusal,
    TokenScope, Tokens, UnknownRole,
};
pub use version::{
    BASES, DOCUMENTS, FIRST_VERSION, LONG_TRANSACTIONS, NODE_VERSION, RESTARTS, SHARDS, VECTOR_RULES,
    check_proposal, check_supported,
};
