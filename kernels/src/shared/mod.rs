//! Operations with a single implementation, which every backend uses.

pub(crate) mod check_regions;
pub(crate) mod independent_set;
pub(crate) mod kd_tree;
pub(crate) mod kmeans_stream;
pub(crate) mod quantize;
pub(crate) mod score_matrix;
pub(crate) mod short_sort;
pub(crate) mod sparse_search;
