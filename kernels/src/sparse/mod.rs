//! Search, joins and scores of sparse rows, and of sets stored as sparse rows or packed bits.
//!
//! | operation | result | what chooses the method |
//! |---|---|---|
//! | [`search`] | the nearest rows of each query | `search::plan`, for each query |
//! | [`join`], [`all_pairs`] | the pairs that reach a threshold | [`join::choice`] |
//! | [`all_pairs_scores`] | the score of every pair | [`variant`] |
//! | [`sets::packed`] | search and joins in packed bits | the numbers of queries and rows |
//! | [`pair`], [`prepared_pair`] | the scores of given pairs | the dimension and the lengths: see [`intersect`] |
//!
//! # Stages of a search or a join
//! 1. [`columns`] numbers and counts the columns that occur.
//! 2. A cost model picks a method, whose index is then built.
//! 3. The method proposes candidates. Besides their own filters, the operations share the all-pairs [`scan`], the
//!    [`prefix`] filter and the bit planes of [`sets`].
//! 4. [`crate::exact`] decides which candidates belong to the result.
//!
//! # Exactness
//! Counts of shared columns are integers. A sum in f32 or in fixed point has a proved error bound, and discards only
//! rows that miss by more than that. So the method changes the time, never the answer. The exception is the cosines of
//! [`all_pairs_scores`], which are the f32 sums themselves.
//!
//! [`reference`](mod@reference) has the plain loops that joins, scores and packed bits are tested against.

pub(crate) mod all_pairs;
pub(crate) mod all_pairs_scores;
mod buffer_pool;
mod columns;
mod intersect;
pub(crate) mod join;
pub(crate) mod pair;
pub(crate) mod prefix;
pub(crate) mod prepared_pair;
pub(crate) mod reference;
pub(crate) mod scan;
pub(crate) mod search;
pub(crate) mod sets;
pub(crate) mod variant;

use crate::types::SparseBatch;

/// The most memory that a search or a join takes to index rows with so many stored `values` in all.
#[must_use]
pub const fn sparse_index_bytes(rows: usize, values: usize) -> u64 {
    const ROW_BYTES: u64 = 160;
    const VALUE_BYTES: u64 = 48;

    rows as u64 * ROW_BYTES + values as u64 * VALUE_BYTES
}

/// The most memory that one search takes for its queries: a shortlist and `k` results for each.
#[must_use]
pub const fn sparse_queries_bytes(queries: usize, k: usize) -> u64 {
    queries as u64 * (64 * k as u64 + 256)
}

/// The most entries in any row.
fn max_row_len(rows: &SparseBatch<'_>) -> usize {
    rows.indptr().windows(2).map(|row| row[1] - row[0]).max().unwrap_or(0)
}

/// The length of tasks of at most `most` items each, such that all threads get equally many.
fn task_len(items: usize, most: usize) -> usize {
    let tasks = items.div_ceil(most).max(1).next_multiple_of(rayon::current_num_threads());
    items.div_ceil(tasks).max(1)
}
