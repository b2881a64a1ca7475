//! Exact search in sparse rows over inverted lists.
//!
//! For each query, [`scan`] adds up the lists of its columns in fixed point, [`bounds`] turns each sum into an interval
//! around the row's score, and the rows that the intervals cannot rule out are ranked by [`SparseRefiner`]. Where the
//! lists reach a good part of all rows, [`sweep`] takes the place of the scan.

mod accumulator;
mod bounds;
mod corpus;
mod scan;
mod shortlist;
mod sweep;
#[cfg(test)]
mod tests;

use std::ops::Range;

use rayon::prelude::*;

use self::bounds::MAX_QUERY_LEN;
pub use self::corpus::SparseCorpus;
use self::scan::Scan;
use crate::exact::SparseRefiner;
use crate::platform::isa::Level;
use crate::platform::vectors::prefetch;
use crate::types::{KernelError, Neighbor, RowMask, SparseBatch, SparseMetric, Threshold, Watch};

/// Queries in one task.
const BLOCK: usize = 16;

/// What a search wants: the `k` nearest rows that meet the threshold and are in the mask.
#[derive(Clone, Copy)]
pub(crate) struct Goal<'a> {
    pub(crate) metric: SparseMetric,
    pub(crate) k: usize,
    pub(crate) threshold: Option<Threshold>,
    pub(crate) only: Option<&'a RowMask>,
}

impl Goal<'_> {
    /// A search among all rows.
    pub(crate) fn new(metric: SparseMetric, k: Option<usize>, threshold: Option<Threshold>) -> Self {
        Self { metric, k: k.unwrap_or(usize::MAX), threshold, only: None }
    }

    fn allows(&self, row: u32) -> bool {
        self.only.is_none_or(|mask| mask.allows(row as usize))
    }
}

/// The result of each query of `range`.
pub(crate) fn search(
    level: Option<Level>,
    corpus: &SparseCorpus<'_>,
    queries: &SparseBatch<'_>,
    range: Range<usize>,
    goal: Goal<'_>,
    watch: &Watch,
) -> Result<Vec<Vec<Neighbor>>, KernelError> {
    if let Some(got) = range.clone().map(|query| queries.row(query).0.len()).find(|&len| len > MAX_QUERY_LEN)
    {
        return Err(KernelError::TooLarge { what: "values in a query", got, limit: MAX_QUERY_LEN });
    }
    let Goal { metric, k, threshold, .. } = goal;
    let mut results = vec![Vec::new(); range.len()];
    if k == 0 || corpus.rows().rows() == 0 {
        return Ok(results);
    }
    watch.begin(range.len() as u64);
    let may_sweep = sweep::suits(corpus, goal);
    results.par_chunks_mut(BLOCK).enumerate().for_each(|(block, results)| {
        corpus.with_accumulator(|accumulator, sweep| {
            for (query, result) in (range.start + block * BLOCK..).zip(results) {
                if watch.is_cancelled() {
                    return;
                }
                let query = queries.row(query);
                let swept = if may_sweep { sweep.candidates(level, corpus, query, goal) } else { None };
                let rows = swept.unwrap_or_else(|| Scan::new(corpus, accumulator, query, goal).candidates());
                for &row in rows.iter().take(4 * BLOCK) {
                    // The rows lie far apart; asked for together, they arrive together.
                    let (columns, values) = corpus.rows().row(row as usize);
                    columns.first().inspect(|&first| prefetch(level, first, 0));
                    values.first().inspect(|&first| prefetch(level, first, 0));
                }
                *result = SparseRefiner::new(metric, corpus.rows(), query).nearest(&rows, k, threshold);
                watch.advance(1);
            }
        });
    });
    Ok(results)
}
