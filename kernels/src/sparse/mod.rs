//! Search, joins and scores of sparse rows and sets.

pub(crate) mod all_pairs;
pub(crate) mod all_pairs_scores;
mod columns;
mod intersect;
pub(crate) mod join;
pub(crate) mod pair;
pub(crate) mod prepared_pair;
pub(crate) mod reference;
pub(crate) mod scan;
pub(crate) mod search;
pub(crate) mod sets;
pub(crate) mod variant;

/// The length of tasks of at most `most` items each, such that all threads get equally many.
fn task_len(items: usize, most: usize) -> usize {
    let tasks = items.div_ceil(most).max(1).next_multiple_of(rayon::current_num_threads());
    items.div_ceil(tasks).max(1)
}
