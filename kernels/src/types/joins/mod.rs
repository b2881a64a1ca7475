//! The pairs that a join compares, its options, and the pairs that it returns.

pub(super) mod dense_pairs;
pub(super) mod pairs;
pub(super) mod sparse_join;
