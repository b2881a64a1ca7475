//! Tests of gossip through its public API.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod repair;
mod service;
mod swarm;
