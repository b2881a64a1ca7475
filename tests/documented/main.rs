//! The Rust interface that the user docs promise: every function that the README, the guides, the reference or an example
//! names, called with its arguments and by the path that they show. Nothing here runs. The test is that it compiles.
//!
//! Results are used only as far as the docs describe them, so they are free to gain fields. A name that leaves the docs
//! stays here, because programs have followed it.
//!
//! The example programs are compiled as they are, and are not repeated. Neither are the conversions from `ndarray`, whose
//! feature would compile the kernels a second time; their unit tests call them.
//!
//! This is a test of `tensor-node`, which already depends on every library.
#![expect(dead_code, reason = "it only has to compile")]

mod client;
mod clustering;
mod conflicts;
mod datasets;
mod deltas;
mod devices;
mod gossip;
mod index;
mod ledger;
mod pairs;
mod rows;
mod search;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;
