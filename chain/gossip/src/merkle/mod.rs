//! The bucketed Merkle tree that anti-entropy compares.
