//! All pairs of sparse rows above a threshold: the chunks of a join, collected.

use super::device::Gpu;
use super::fault::Fault;
use super::sparse_join::DeviceSparseJoin;
use crate::types::{Cancellation, Decimal, Pairs, ScoredPair, Similarity};

/// The pairs whose score is `at_least`, ascending: the same answer as on the CPU.
pub(super) fn all_pairs(
    gpu: &Gpu,
    pairs: &Pairs<'_>,
    similarity: Similarity,
    at_least: Decimal,
) -> Result<Vec<ScoredPair>, Fault> {
    let mut join = DeviceSparseJoin::new(gpu, pairs, similarity, at_least, false)?;
    let mut found = Vec::new();
    while let Some((_, chunk)) = join.next_chunk(Cancellation::NONE)? {
        found.extend(chunk);
    }
    Ok(found)
}
