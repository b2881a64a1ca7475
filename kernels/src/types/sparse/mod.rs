//! Sparse vectors and rows, and their scores.

pub(super) mod measure;
pub(super) mod prepared_sparse;
mod sparse_algebra;
pub(super) mod sparse_batch;
pub(crate) mod sparse_score;
pub(super) mod sparse_vec;
