//! Gossip over an in-memory network.
