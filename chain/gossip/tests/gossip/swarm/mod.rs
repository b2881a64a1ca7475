//! Up to a hundred nodes in virtual time. A run is a function of its seed.

mod figures;
mod fuzz_seeds;
mod membership;
mod network;
