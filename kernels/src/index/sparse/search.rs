//! Searches every segment of a sparse index and merges the results in exact order.

use std::borrow::Cow;
use std::time::Instant;

use rayon::prelude::*;

use super::SparseIndex;
use super::rows::SparseSegmentRows;
use crate::api::Kernels;
use crate::exact::SparseRefiner;
use crate::index::Hit;
use crate::index::segment::{Segment, SegmentRows};
use crate::index::segments::take_share;
use crate::run::{Run, RunInfo};
use crate::sparse::search::SparseGoal;
use crate::types::sparse::sparse_score::Row;
use crate::types::{KernelError, Neighbor, RowMask, SparseBatch, SparseMetric, Threshold};

/// The usual share of the segments' searches in a call. Merging their results takes the rest.
const SEARCHING_SHARE: f64 = 0.95;

impl SparseIndex {
    /// For each query the `k` nearest rows that meet the threshold, nearest first, ties by the lower id.
    ///
    /// The result is that of [`Kernels::search_sparse`] on all rows sorted by id.
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search(
        &self,
        kernels: &Kernels,
        queries: &SparseBatch<'_>,
        metric: SparseMetric,
        k: Option<usize>,
        threshold: Option<Threshold>,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        self.search_masked(kernels, queries, SparseGoal::new(metric, k, threshold), Segment::live)
    }

    /// [`search`](Self::search) among the rows whose ids pass `filter`, which is called once for each row, before
    /// ranking.
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search_filtered(
        &self,
        kernels: &Kernels,
        queries: &SparseBatch<'_>,
        metric: SparseMetric,
        k: Option<usize>,
        threshold: Option<Threshold>,
        mut filter: impl FnMut(u64) -> bool,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        self.search_masked(kernels, queries, SparseGoal::new(metric, k, threshold), |segment| {
            Some(Cow::Owned(segment.passing(&mut filter)))
        })
    }

    fn search_masked<'s>(
        &'s self,
        kernels: &Kernels,
        queries: &SparseBatch<'_>,
        goal: SparseGoal<'_>,
        mut mask: impl FnMut(&'s Segment<SparseSegmentRows>) -> Option<Cow<'s, RowMask>>,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let start = Instant::now();
        if queries.rows() > 0 {
            self.segments.check_dim(queries.dim() as usize)?;
        }

        let mut runs = Vec::with_capacity(self.segments.list.len());
        let searching = kernels.part(SEARCHING_SHARE);
        let mut rows_left = self.segments.stored_rows();
        for segment in &self.segments.list {
            let kernels = searching.part(take_share(segment.stored_rows(), &mut rows_left));
            let mask = mask(segment);
            runs.push(segment.rows.search(
                &kernels,
                queries,
                SparseGoal { only: mask.as_deref(), ..goal },
            )?);
        }

        merge_runs(kernels, &runs, queries.rows(), start, |query, found| {
            let mut hits = self.merge_results(found, queries.row(query), goal);
            goal.metric.order().clamp_scores(hits.iter_mut().map(|hit| &mut hit.score));
            hits
        })
    }

    /// Merges one query's results, one list for each segment. Rounded scores cannot order rows that nearly tie, so the
    /// rows are ranked again.
    fn merge_results(&self, found: &[&[Neighbor]], query: Row<'_>, goal: SparseGoal<'_>) -> Vec<Hit> {
        let mut hits: Vec<(Hit, Row<'_>)> = Vec::new();
        for (segment, neighbors) in self.segments.list.iter().zip(found) {
            hits.extend(neighbors.iter().map(|near| {
                let row = near.row as usize;
                (Hit { id: segment.id(row), score: near.score }, segment.rows.row(row))
            }));
        }
        if found.iter().filter(|neighbors| !neighbors.is_empty()).count() <= 1 {
            return hits.into_iter().map(|(hit, _)| hit).collect();
        }

        hits.sort_unstable_by_key(|(hit, _)| hit.id);
        let rows = SparseBatch::from_checked_rows(self.dim(), hits.iter().map(|&(_, row)| row));
        let all: Vec<u32> = (0..hits.len() as u32).collect();
        let ranked = SparseRefiner::new(goal.metric, &rows, query).nearest(&all, goal.k, None);
        ranked.iter().map(|near| hits[near.row as usize].0).collect()
    }
}

/// One run for a search that began at `start`, from those of the segments. `merge` is given a query and its list from
/// each segment.
fn merge_runs(
    kernels: &Kernels,
    runs: &[Run<Vec<Vec<Neighbor>>>],
    queries: usize,
    start: Instant,
    merge: impl Fn(usize, &[&[Neighbor]]) -> Vec<Hit> + Sync,
) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
    let merged = kernels.run_watched(|_, cancellation| {
        cancellation.begin(queries as u64);
        let hits = |query: usize| {
            cancellation.check()?;
            cancellation.advance(1);
            Ok(merge(query, &runs.iter().map(|run| &run.value[query][..]).collect::<Vec<_>>()))
        };
        (0..queries).into_par_iter().map(hits).collect::<Result<Vec<_>, KernelError>>()
    });

    let Run { value, info } = merged?.transpose()?;
    let info = runs.first().map_or(info, |largest| largest.info);
    Ok(Run { value, info: RunInfo { elapsed: start.elapsed(), ..info } })
}
