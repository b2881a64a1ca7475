//! A chain replicated with Raft, and the transport between its nodes.
//!
//! This crate is internal: only the other crates of this workspace use it, and any release may change it.
//!
//! A [`Replica`] is one node. It sends requests through a [`PeerLink`](link::PeerLink) and serves them
//! through its [`PeerService`](link::PeerService). The caller chooses the transport.
//!
//! ```
//! use std::sync::Arc;
//! use tensor_chain::{BlockHash, ChainConfig, Changeset, NodeId, Operation};
//! use tensor_cluster::api::{Peer, Write};
//! use tensor_cluster::memory_link::MemoryNetwork;
//! use tensor_cluster::{Replica, ReplicaConfig};
//!
//! # tokio::runtime::Runtime::new()?.block_on(async {
//! // A single-node cluster, so the link is never used.
//! let dir = tempfile::tempdir()?;
//! let link = Arc::new(MemoryNetwork::default().link(NodeId::default()));
//! let replica = Replica::start(ReplicaConfig::new(dir.path(), ChainConfig::default()), link).await?;
//! let (peer_address, http_address) = ("127.0.0.1:7001".to_owned(), "127.0.0.1:8001".to_owned());
//! replica.initialize(vec![Peer { node: replica.node(), peer_address, http_address }]).await?;
//! replica.watch().until(|status| status.tip_hash != BlockHash::default()).await;
//!
//! let put = Operation::Put { key: "key".to_owned(), data: b"value".to_vec() };
//! let write = Write { changeset: Changeset::single(put)?, session: None };
//! let committed = replica.submit(write).await?;
//! assert!(replica.read_barrier().await? >= committed.log_index);
//! assert_eq!(replica.chain().get("key")?, Some(b"value".to_vec()));
//! replica.shutdown().await?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
#![forbid(unsafe_code)]

pub mod api;
pub mod audit;
pub mod forward;
pub mod histogram;
#[doc(hidden)]
pub mod inventory;
pub mod link;
pub mod memory_link;
pub mod multiplexer;
pub mod ticket;
pub mod transport;

mod fuzz;
mod raft;

#[doc(hidden)]
pub use fuzz::fuzz_peer_decoders;
#[cfg(feature = "simulation")]
pub use raft::simulation;
pub use raft::{
    Cluster, ClusterWatch, InitError, LIBRARY_NOISE, LIBRARY_TARGET, PruneError, Replica, ReplicaConfig,
    ReplicaError, RestoreError, Restored, ShardingError, StatusWatch, Timing, TokenError, VersionReport,
    check_export, check_export_at, migrate, restore, restore_at, restore_backup,
};
#[doc(hidden)]
pub use raft::{check_replica, mark_entries_as_lost};
pub use tensor_chain::replicated::NODE_VERSION;
