//! Exact search in sparse rows over inverted lists.
//!
//! For each query, [`scan`] adds up the lists of its columns in f64, [`bounds`] turns each sum into an interval
//! around the row's score, and the rows that the intervals cannot rule out are ranked by [`SparseRefiner`].

mod accumulator;
mod bounds;
mod corpus;
mod scan;

use std::ops::Range;

use rayon::prelude::*;

pub use self::corpus::SparseCorpus;
use crate::exact::SparseRefiner;
use crate::types::{Neighbor, SparseBatch, SparseMetric, Threshold, Watch};

/// Queries in one task.
const BLOCK: usize = 16;

/// For each query of `range`, the `k` nearest rows that meet the threshold.
pub(crate) fn search(
    corpus: &SparseCorpus<'_>,
    queries: &SparseBatch<'_>,
    range: Range<usize>,
    metric: SparseMetric,
    k: usize,
    threshold: Option<Threshold>,
    watch: &Watch,
) -> Vec<Vec<Neighbor>> {
    let mut results = vec![Vec::new(); range.len()];
    if k == 0 || corpus.rows().rows() == 0 {
        return results;
    }
    watch.begin(range.len() as u64);
    results.par_chunks_mut(BLOCK).enumerate().for_each(|(block, results)| {
        corpus.with_accumulator(|accumulator| {
            for (query, result) in (range.start + block * BLOCK..).zip(results) {
                if watch.is_cancelled() {
                    return;
                }
                let query = queries.row(query);
                let rows = scan::candidates(corpus, accumulator, query, metric, k, threshold);
                *result = SparseRefiner::new(metric, corpus.rows(), query).nearest(&rows, k, threshold);
                watch.advance(1);
            }
        });
    });
    results
}
