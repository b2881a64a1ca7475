//! Sharded clusters in one process, on disk, over memory links.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod common;
mod hosting;
mod placement;
mod transactions;
