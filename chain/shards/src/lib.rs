//! Shards: one Raft group and one chain each, and transactions across them by two-phase commit.

#![forbid(unsafe_code)]
