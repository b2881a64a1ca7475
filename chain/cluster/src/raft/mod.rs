//! Raft under the chain. Only this directory knows the consensus library and the library of its log, so that both can
//! be replaced here.
//!
//! ```text
//! submit ─► proposer ─► log ─► peers (rpc, replica::peer_service) ─► state_machine ─► the chain ─► each writer's answer
//! ```
//!
//! The log carries batches of writes; verdicts, blocks and answers come from applying them. This log, not the
//! block log, is the truth until a snapshot has made the blocks and the state durable.

mod command;
mod config;
mod counters;
mod error;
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

/// Where the log lines of the consensus library come from.
pub const LIBRARY_TARGET: &str = "openraft";
/// Where it calls ordinary things errors: a request that another node must answer, or that comes while it ends.
pub const LIBRARY_NOISE: [&str; 2] = ["openraft::raft", "openraft::core::heartbeat"];

pub use config::{ReplicaConfig, Timing};
pub use error::ReplicaError;
pub use replica::Replica;
pub use replica::restore::{RestoreError, Restored, check_export, restore};
#[cfg(feature = "simulation")]
pub use replica::simulation;
pub use replica::watch::{Cluster, ClusterWatch, StatusWatch};
