//! Operations with a single implementation, which every backend uses.

pub(crate) mod buckets;
pub(crate) mod check_regions;
pub(crate) mod columns;
pub(crate) mod independent_set;
pub(crate) mod kd_tree;
pub(crate) mod kmeans_stream;
pub(crate) mod quantize;
pub(crate) mod score_matrix;
pub(crate) mod sets;
pub(crate) mod short_sort;
pub(crate) mod sparse_search;

/// The length of tasks of at most `most` items each, such that all threads get equally many.
fn task_len(items: usize, most: usize) -> usize {
    let tasks = items.div_ceil(most).max(1).next_multiple_of(rayon::current_num_threads());
    items.div_ceil(tasks).max(1)
}
