//! Up to a hundred nodes in virtual time. A run is a function of its seed.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod figures;
mod membership;
mod network;
