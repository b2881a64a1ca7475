//! Shards: one Raft group and one chain each, and transactions across them by two-phase commit.
//!
//! [`map`] says which shard has a key. [`groups::Shards`] reaches that shard from any node.

#![forbid(unsafe_code)]

pub mod groups;
pub mod map;
