//! The server of a cluster node: the HTTP API, SQL and monitoring, over the trait in [`upstream`].
//!
//! This crate is internal: only the program `tensorchain` uses it, and any release may change it.
//!
//! Each layer uses only those before it: `upstream` (the node, and what it exports) → `monitor` (metrics and health
//! checks) → `service` (roles, commits and reads, with or without shards) → `sql` → `http`.
#![forbid(unsafe_code)]
#![recursion_limit = "256"] // for the layout of futures that await Raft

pub mod http;
pub mod monitor;
mod service;
pub mod sql;
pub mod tls;
pub mod upstream;
