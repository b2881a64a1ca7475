//! The codebooks that k-means trains.

pub(super) mod codebook;
pub(super) mod consensus_codebook;
