//! Raft replication of the chain. Only this directory uses openraft and `raft_log`, so both can be replaced
//! here.
//!
//! ```text
//! submit ─► proposer ─► log ─► peers (rpc, replica::peer_service) ─► state_machine ─► the chain ─► responses
//! ```
//!
//! Log entries carry batches of writes. Applying an entry produces the verdicts, the block and the responses.
//! The Raft log, not the block log, is the source of truth until a snapshot has made the blocks and the state
//! durable.

mod check;
mod command;
mod config;
mod counters;
mod error;
mod linger;
mod log;
mod proposer;
mod read;
mod replica;
mod rpc;
mod runtime;
mod snapshot;
mod state_machine;
mod tasks;
mod types;

/// The `tracing` target of openraft's log lines.
pub const LIBRARY_TARGET: &str = "openraft";
/// openraft targets that log routine events as errors, such as a request that must be forwarded to the leader
/// or that arrives during shutdown.
pub const LIBRARY_NOISE: [&str; 2] = ["openraft::raft", "openraft::core::heartbeat"];

pub use check::check_replica;
pub use config::{ReplicaConfig, Timing};
pub use error::ReplicaError;
pub use replica::Replica;
pub use replica::genesis::InitError;
pub use replica::open::mark_entries_as_lost;
pub use replica::restore::{
    RestoreError, Restored, check_export, check_export_at, migrate, restore, restore_at, restore_backup,
};
pub use replica::retention::PruneError;
pub use replica::sharding::ShardingError;
#[cfg(feature = "simulation")]
pub use replica::simulation;
pub use replica::tokens::TokenError;
pub use replica::version::VersionReport;
pub use replica::watch::{Cluster, ClusterWatch, StatusWatch};
pub(crate) use rpc::fuzz::fuzz_messages;
