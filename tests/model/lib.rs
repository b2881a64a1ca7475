//! A model of two-phase commit: three shards with one key each, and two transactions, or two attempts at one.
//! `check.rs` visits every state.
//!
//! ```text
//! cargo test -p tensor-model --features checker -- --nocapture
//! ```
//!
//! It is modelled on `chain/core/src/replicated/two_phase` and shares no code with it; `tests/simulation` tests the
//! code. Raft is assumed: a shard applies one entry at a time and loses none. An entry that was sent may be applied at
//! any later time, any number of times, or never. That covers lost messages, leader changes, and a crash of the sender
//! at any step. Sessions, deltas, contracts and the order of waiters are not modelled.
#![forbid(unsafe_code)]

mod properties;
mod protocol;

pub use protocol::{Access, Action, Bug, Protocol, State};

// Only `check.rs` uses it, but a dev-dependency cannot be optional.
#[cfg(feature = "checker")]
use stateright as _;
