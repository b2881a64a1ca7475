//! The embedded chain through its public API. One executable, since each takes seconds to link.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod additions;
mod audit;
mod blocks;
mod codebooks;
mod collections;
mod common;
mod contracts;
mod control;
mod delta_window;
mod deltas;
mod examples_chain;
mod examples_codebook;
mod examples_conflicts;
mod examples_embedding;
mod group_commit;
mod parameters;
mod queries;
mod read_only;
mod reopen;
mod replicated;
mod retention;
mod transactions;
mod two_phase;
mod vectors;
mod verdicts;
