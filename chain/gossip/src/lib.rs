//! What a node does without a quorum: failure detection by SWIM, and a CRDT store that converges by gossip.
#![forbid(unsafe_code)]

pub mod clock;
pub mod crdt;
pub mod members;
pub mod merkle;
pub mod repair;
pub mod service;
pub mod store;

mod kernels;
