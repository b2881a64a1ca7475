//! Exact search in sparse rows. [`plan`] chooses one of three methods for each query.
//!
//! * [`scan`] adds up the inverted [`lists`] of the query's columns, and skips those that cannot matter.
//! * [`sweep`] computes a rough cosine or dot product of every row, which is faster where the lists are long.
//! * [`Planes`](sets::Planes) count what every row shares with the query, for the Jaccard index.
//!
//! The first two are filters with proved bounds, and [`SparseRefiner`] ranks the rows that they leave.

mod accumulator;
mod bounds;
mod corpus;
mod lists;
mod plan;
mod scan;
mod shortlist;
mod sweep;
#[cfg(test)]
mod tests;

use std::ops::Range;

use rayon::prelude::*;

use self::accumulator::Accumulator;
use self::bounds::MAX_QUERY_LEN;
pub use self::corpus::SparseCorpus;
use self::scan::Scan;
use self::sweep::{Sums, Sweep};
use super::{sets, task_len};
use crate::exact::{SetThreshold, SparseRefiner};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch_all;
use crate::simd::i16x16::WithI16x16;
use crate::types::sparse_score::Row;
use crate::types::{
    BitMetric, Cancellation, KernelError, Neighbor, RowMask, SparseBatch, SparseMetric, Threshold,
};

/// The most queries in one task.
const SCANNED: usize = 16;
const SWEPT: usize = 512;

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
    cancellation: &Cancellation,
) -> Result<Vec<Vec<Neighbor>>, KernelError> {
    if let Some(got) = range.clone().map(|query| queries.row(query).0.len()).find(|&len| len > MAX_QUERY_LEN)
    {
        return Err(KernelError::TooLarge { what: "values in a query", got, limit: MAX_QUERY_LEN });
    }
    if goal.k == 0 || corpus.rows().rows() == 0 {
        return Ok(vec![Vec::new(); range.len()]);
    }
    cancellation.begin(range.len() as u64);
    let search = Search { level, corpus, queries, goal, cancellation };
    let mut results = vec![None; range.len()];
    let chosen = plan::exhaustive_queries(corpus, queries, range.clone(), goal);
    if !chosen.is_empty() {
        let found =
            if goal.metric == SparseMetric::Jaccard { search.count(&chosen) } else { search.sweep(&chosen) };
        chosen.iter().zip(found?).for_each(|(&query, found)| results[query as usize - range.start] = found);
    }
    if results.contains(&None) {
        search.scan(range.start, &mut results)?;
    }
    Ok(results.into_iter().map(Option::unwrap_or_default).collect())
}

/// The result of a query, or `None` while it is left to the scan.
type Found = Option<Vec<Neighbor>>;

struct Search<'a> {
    level: Option<Level>,
    corpus: &'a SparseCorpus<'a>,
    queries: &'a SparseBatch<'a>,
    goal: Goal<'a>,
    cancellation: &'a Cancellation,
}

impl Search<'_> {
    fn count(&self, chosen: &[u32]) -> Result<Vec<Found>, KernelError> {
        let Self { level, corpus, queries, goal: Goal { k, threshold, only, .. }, cancellation } = *self;
        let goal = sets::Goal {
            k,
            threshold: SetThreshold::new(BitMetric::Jaccard, threshold),
            only,
            triangle: false,
        };
        let queries = sets::SparseQueries(queries, &corpus.vocabulary);
        Ok(corpus.planes(cancellation)?.search(level, (&queries, chosen), goal, cancellation, |nearest| {
            cancellation.advance(1);
            Some(nearest.into_neighbors())
        }))
    }

    fn sweep(&self, chosen: &[u32]) -> Result<Vec<Found>, KernelError> {
        let Self { level, corpus, goal, cancellation, .. } = *self;
        let index = corpus.sweep_index(goal.metric, cancellation)?;
        let vocabulary = &corpus.vocabulary;
        let task = |chosen: &[u32]| {
            let queries: Vec<_> = chosen.iter().map(|&query| self.queries.row(query as usize)).collect();
            let candidates = corpus.sums.lend(Sums::new, |sums| {
                Sweep { index, vocabulary, queries: &queries, goal, sums, cancellation }.run(level)
            });
            let open = queries.into_iter().zip(candidates).take_while(|_| !cancellation.is_cancelled());
            open.map(|(query, rows)| Some(self.refine(query, &rows?)))
        };
        let tasks = chosen.par_chunks(task_len(chosen.len(), SWEPT)).filter(|_| !cancellation.is_cancelled());
        Ok(tasks.flat_map_iter(task).collect())
    }

    /// Fills in the missing results of the queries from `first` on.
    fn scan(&self, first: usize, results: &mut [Found]) -> Result<(), KernelError> {
        let Self { corpus, queries, goal, cancellation, .. } = *self;
        let lists = corpus.lists(cancellation)?;
        let new = || Accumulator::new(corpus.rows().rows());
        results.par_chunks_mut(SCANNED).enumerate().for_each(|(task, results)| {
            corpus.accumulators.lend(new, |accumulator| {
                for (query, result) in (first + task * SCANNED..).zip(results) {
                    if result.is_none() && !cancellation.is_cancelled() {
                        let query = queries.row(query);
                        let rows = Scan::new(corpus, lists, accumulator, query, goal).candidates();
                        *result = Some(self.refine(query, &rows));
                    }
                }
            });
        });
        Ok(())
    }

    fn refine(&self, query: Row<'_>, candidates: &[u32]) -> Vec<Neighbor> {
        let rows = self.corpus.rows();
        let Goal { metric, k, threshold, .. } = self.goal;
        // The rows are scattered, so fetch them together to overlap the cache misses.
        for (columns, values) in candidates.iter().take(64).map(|&row| rows.row(row as usize)) {
            prefetch_all(columns);
            prefetch_all(values);
        }
        self.cancellation.advance(1);
        SparseRefiner::new(metric, rows, query).nearest(candidates, k, threshold)
    }
}
