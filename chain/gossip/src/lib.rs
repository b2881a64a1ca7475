//! What a node does without a quorum: failure detection by SWIM, and a CRDT store that converges by gossip.
//!
//! A program can use the [`store`] and its [`crdt`] types without a node. The other modules are internal, and any
//! release may change them.
#![forbid(unsafe_code)]

pub mod clock;
pub mod crdt;
pub mod members;
pub mod merkle;
pub mod repair;
pub mod service;
pub mod store;

mod kernels;
