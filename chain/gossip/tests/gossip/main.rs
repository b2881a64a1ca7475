//! Tests of gossip through its public API.

mod repair;
mod service;
mod swarm;
