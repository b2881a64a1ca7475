//! Pairs of sparse rows above a threshold: the reference join of every row.

use super::join::of_row;
use crate::types::{Cancellation, Decimal, Pairs, ScoredPair, Similarity};

/// The pairs whose score is `at_least`. Cost: pairs × nnz.
pub(crate) fn all_pairs(
    pairs: &Pairs<'_>,
    similarity: Similarity,
    at_least: Decimal,
    cancellation: &Cancellation,
) -> Vec<ScoredPair> {
    cancellation.rows(pairs.left().rows()).flat_map(|i| of_row(pairs, i, similarity, at_least)).collect()
}
