//! All pairs of sparse rows above a threshold: the chunks of a join, collected.

use super::device::Gpu;
use super::device::fault::Fault;
use super::sparse_join::DeviceSparseJoin;
use crate::types::{Cancellation, Decimal, Pairs, ScoredPair, Similarity};

/// The pairs whose score is `at_least`, ascending: the same answer as on the CPU.
pub(super) fn all_pairs(
    gpu: &Gpu,
    pairs: &Pairs<'_>,
    similarity: Similarity,
    at_least: Decimal,
    cancellation: &Cancellation,
) -> Result<Vec<ScoredPair>, Fault> {
    cancellation.begin(pairs.count());
    let mut join = DeviceSparseJoin::new(gpu, pairs, similarity, at_least, false)?;

    let mut found = Vec::new();
    let mut rows_done = 0;
    while let Some((end, chunk)) = join.next_chunk(cancellation)? {
        found.extend(chunk);
        cancellation.advance(pairs.before(end) - pairs.before(rows_done));
        rows_done = end;
    }
    Ok(found)
}
