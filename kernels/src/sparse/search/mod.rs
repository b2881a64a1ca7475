//! Exact search in sparse rows. [`plan`] chooses one of three methods for each query.
//!
//! * [`scan`] adds up the inverted [`lists`] of the query's columns, and skips those that cannot matter.
//! * [`sweep`] computes a rough cosine, dot product or distance of every row, which is faster where the lists are long.
//! * [`Planes`](sets::Planes) count what every row shares with the query, for the Jaccard index.
//!
//! The first two are filters with proved bounds, and [`SparseRefiner`] ranks the rows that they leave. The [`corpus`]
//! builds the index of a method when it is first used.
//!
//! Many queries for their best few cosines can be [`joined`] with the corpus instead.

mod accumulator;
mod bounds;
mod corpus;
mod joined;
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
use self::scan::ListScan;
use self::sweep::{Sweep, SweepSums};
use super::{sets, task_len};
use crate::exact::{SetThreshold, SparseRefiner};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch_all;
use crate::simd::i16x16::WithI16x16;
use crate::types::sparse::sparse_score::Row;
use crate::types::{
    BitMetric, Cancellation, KernelError, Neighbor, RowMask, SparseBatch, SparseMetric, Threshold,
};

/// Queries in one task of the scan.
const SCAN_TASK_QUERIES: usize = 16;
/// The most queries in one task of a sweep.
const SWEEP_TASK_QUERIES: usize = 512;
/// The most candidates of a query that are prefetched.
const PREFETCHED_ROWS: usize = 64;

/// What a search wants: the `k` nearest rows that meet the threshold and are in the mask.
#[derive(Clone, Copy)]
pub(crate) struct SparseGoal<'a> {
    pub(crate) metric: SparseMetric,
    pub(crate) k: usize,
    pub(crate) threshold: Option<Threshold>,
    pub(crate) only: Option<&'a RowMask>,
}

impl SparseGoal<'_> {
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
    goal: SparseGoal<'_>,
    cancellation: &Cancellation,
) -> Result<Vec<Vec<Neighbor>>, KernelError> {
    let mut lens = range.clone().map(|query| queries.row(query).0.len());
    if let Some(got) = lens.find(|&len| len > MAX_QUERY_LEN) {
        return Err(KernelError::TooLarge { what: "values in a query", got, limit: MAX_QUERY_LEN });
    }
    if goal.k == 0 || corpus.rows().rows() == 0 {
        return Ok(vec![Vec::new(); range.len()]);
    }

    cancellation.begin(range.len() as u64);
    let search = SparseSearch { level, corpus, queries, goal, cancellation };
    let mut results = search.join_if_faster(range.clone())?;

    let open = range.clone().filter(|query| results[query - range.start].is_none());
    let open = Vec::from_iter(open.map(|query| query as u32));
    for (&query, found) in open.iter().zip(search.answer_separately(&open)?) {
        results[query as usize - range.start] = Some(found);
    }
    Ok(results.into_iter().map(Option::unwrap_or_default).collect())
}

/// The result of a query, or `None` while it is left to another method.
type QueryResult = Option<Vec<Neighbor>>;

struct SparseSearch<'a> {
    level: Option<Level>,
    corpus: &'a SparseCorpus<'a>,
    queries: &'a SparseBatch<'a>,
    goal: SparseGoal<'a>,
    cancellation: &'a Cancellation,
}

impl SparseSearch<'_> {
    /// Answers each of some queries by the method that suits it.
    fn answer_separately(&self, some: &[u32]) -> Result<Vec<Vec<Neighbor>>, KernelError> {
        let mut results = vec![None; some.len()];
        let are_exhaustive = plan::are_exhaustive(self.corpus, self.queries, some, self.goal);
        let positions = (0..some.len()).filter(|&at| are_exhaustive[at]);

        let chosen = Vec::from_iter(positions.clone().map(|at| some[at]));
        if !chosen.is_empty() {
            let found = if self.goal.metric == SparseMetric::Jaccard {
                self.count(&chosen)?
            } else {
                self.sweep(&chosen)?
            };
            for (at, found) in positions.zip(found) {
                results[at] = found;
            }
        }

        // The scan answers the other queries, and those that a sweep gave up on.
        if results.contains(&None) {
            self.scan(some, &mut results)?;
        }
        Ok(results.into_iter().map(Option::unwrap_or_default).collect())
    }

    /// Answers the chosen queries from bit planes.
    fn count(&self, chosen: &[u32]) -> Result<Vec<QueryResult>, KernelError> {
        let Self { level, corpus, queries, goal, cancellation } = *self;
        let threshold = SetThreshold::new(BitMetric::Jaccard, goal.threshold);
        let goal = sets::SetGoal { k: goal.k, threshold, only: goal.only, triangle: false };
        let queries = sets::SparseQueries { rows: queries, vocabulary: &corpus.vocabulary };

        let planes = corpus.planes(cancellation)?;
        Ok(planes.search(level, &queries, chosen, goal, cancellation, |nearest| {
            cancellation.advance(1);
            Some(nearest.into_neighbors())
        }))
    }

    /// Answers those of the chosen queries for which 16 bits suffice.
    fn sweep(&self, chosen: &[u32]) -> Result<Vec<QueryResult>, KernelError> {
        let Self { level, corpus, goal, cancellation, .. } = *self;
        let index = corpus.sweep_index(goal.metric, cancellation)?;
        let vocabulary = &corpus.vocabulary;

        let task = |chosen: &[u32]| {
            let queries: Vec<_> = chosen.iter().map(|&query| self.queries.row(query as usize)).collect();
            let candidates = corpus.sums.lend(SweepSums::new, |sums| {
                Sweep { index, vocabulary, queries: &queries, goal, sums, cancellation }.run(level)
            });
            let open = queries.into_iter().zip(candidates).take_while(|_| !cancellation.is_cancelled());
            open.map(|(query, rows)| rows.map(|rows| self.refine(query, &rows)))
        };
        let tasks = chosen
            .par_chunks(task_len(chosen.len(), SWEEP_TASK_QUERIES))
            .filter(|_| !cancellation.is_cancelled());
        Ok(tasks.flat_map_iter(task).collect())
    }

    /// Fills in the missing results of some queries.
    fn scan(&self, some: &[u32], results: &mut [QueryResult]) -> Result<(), KernelError> {
        let Self { corpus, queries, goal, cancellation, .. } = *self;
        let lists = corpus.lists(cancellation)?;
        let new = || Accumulator::new(corpus.rows().rows());

        let tasks = some.par_chunks(SCAN_TASK_QUERIES).zip(results.par_chunks_mut(SCAN_TASK_QUERIES));
        tasks.for_each(|(some, results)| {
            corpus.accumulators.lend(new, |accumulator| {
                for (&query, result) in some.iter().zip(results) {
                    if result.is_none() && !cancellation.is_cancelled() {
                        let query = queries.row(query as usize);
                        let rows = ListScan::new(corpus, lists, accumulator, query, goal).candidates();
                        *result = Some(self.refine(query, &rows));
                    }
                }
            });
        });
        Ok(())
    }

    fn refine(&self, query: Row<'_>, candidates: &[u32]) -> Vec<Neighbor> {
        let rows = self.corpus.rows();
        let SparseGoal { metric, k, threshold, .. } = self.goal;
        // The rows are scattered, so fetch them together to overlap the cache misses.
        for (columns, values) in candidates.iter().take(PREFETCHED_ROWS).map(|&row| rows.row(row as usize)) {
            prefetch_all(columns);
            prefetch_all(values);
        }

        self.cancellation.advance(1);
        SparseRefiner::new(metric, rows, query).nearest(candidates, k, threshold)
    }
}
