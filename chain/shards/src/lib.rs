//! Shards: one Raft group and one chain each, and transactions across them by two-phase commit.
//!
//! This crate is internal: only the other crates of this workspace use it, and any release may change it.
//!
//! [`map`] says which shard has a key. [`groups::Shards`] reaches that shard from any node. [`driver::Driver`]
//! commits transactions across shards, with the help of [`deadlock`], and takes a consistent [`cut`] for readers.

#![forbid(unsafe_code)]
// A future that reaches openraft through a shard and its forwarder nests deeper than the default allows.
#![recursion_limit = "256"]

pub mod cut;
pub mod deadlock;
pub mod driver;
pub mod groups;
pub mod map;
pub mod placement;
