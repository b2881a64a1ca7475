//! Pairs of sparse rows above a threshold: a whole [`SparseJoin`] in one list.

use super::join::{SparseJoin, SparseJoinPlan};
use crate::platform::isa::Level;
use crate::types::{Cancellation, Decimal, Pairs, ScoredPair, Similarity, SparseJoinOptions};

/// The pairs whose score is `at_least`, ascending.
pub(crate) fn all_pairs<'a>(
    level: Level,
    pairs: &'a Pairs<'a>,
    similarity: Similarity,
    at_least: Decimal,
    cancellation: &'a Cancellation,
) -> Vec<ScoredPair> {
    let options = SparseJoinOptions::new(similarity, at_least);
    let plan = SparseJoinPlan::new(level, pairs, &options, at_least, cancellation);
    let mut join = SparseJoin::new(level, pairs, &options, at_least, plan, cancellation);
    join.run(&mut (0..join.tasks()), usize::MAX)
}
