//! The server of a cluster node: the HTTP API, SQL and monitoring, over the trait in [`upstream`].
//!
//! Each layer uses only those before it: `upstream` (the node, and what it exports) → `monitor` (metrics and health
//! checks) → `service` (roles, commits and reads, with or without shards) → `sql` → `http`.
//!
//! Only the program `tensorchain` uses this crate. What is public here is not a stable interface, except where
//! `tensor-node` has it too.
#![forbid(unsafe_code)]
#![recursion_limit = "256"] // for the layout of futures that await Raft

#[doc(hidden)]
pub mod http;
#[doc(hidden)]
pub mod monitor;
mod service;
#[doc(hidden)]
pub mod sql;
#[doc(hidden)]
pub mod tls;
#[doc(hidden)]
pub mod upstream;
