//! Gossip over an in-memory network, in virtual time.

mod checkpoints;
mod cluster;
mod membership;
mod writes;
