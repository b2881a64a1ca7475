//! Searches every segment of an index and merges the results in exact order.

use std::time::Instant;

use rayon::prelude::*;

use super::Index;
use super::segment::{Filter, Rows};
use crate::api::Kernels;
use crate::backend::{Backend, ScalarBackend};
use crate::corpus::Corpus;
use crate::run::{Run, RunInfo};
use crate::types::{DenseView, KernelError, Metric, Neighbor, SearchOptions, SearchRows, Wanted};

/// One row found in an [`Index`]. Results are ordered nearest first, ties by the lower id.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Hit {
    /// Id of the row.
    pub id: u64,
    /// Dot product, cosine or distance, as in [`Neighbor::score`].
    pub score: f64,
}

impl Index {
    /// The nearest rows for each query, nearest first, ties by the lower id.
    ///
    /// The result is that of [`Kernels::search`] on all rows sorted by id. The [`RunInfo`] names the backend that
    /// searched the largest segment, and the time of the whole call.
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        wanted: Wanted,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        self.search_masked(kernels, queries.into(), SearchOptions::new(metric, wanted), None)
    }

    /// [`search`](Self::search) among the rows whose ids pass `filter`, which is called once for each row.
    ///
    /// The filter is applied before ranking, so `Top(k)` returns k rows whenever k rows pass.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric, Wanted};
    /// let mut index = Index::new(1)?;
    /// index.add(&[1, 2, 3, 4], DenseView::new(&[1.0, 2.0, 3.0, 4.0], 4, 1)?)?;
    /// let (kernels, query) = (Kernels::detect()?, DenseView::new(&[0.0], 1, 1)?);
    /// let hits = index.search_filtered(&kernels, query, Metric::L2, Wanted::Top(2), |id| id % 2 == 0)?.value;
    /// assert_eq!(hits[0].iter().map(|hit| (hit.id, hit.score)).collect::<Vec<_>>(), [(2, 2.0), (4, 4.0)]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search_filtered<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        wanted: Wanted,
        mut filter: impl FnMut(u64) -> bool,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let options = SearchOptions::new(metric, wanted);
        self.search_masked(kernels, queries.into(), options, Some(&mut filter))
    }

    fn search_masked(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        options: SearchOptions<'_>,
        mut filter: Filter<'_>,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let start = Instant::now();
        if queries.rows() > 0 {
            self.segments.check_dim(queries.dim())?;
        }
        // The merge must rank by the same values as the segments do.
        let queries = queries.for_metric(options.metric);
        let mut runs = Vec::with_capacity(self.segments.list.len());
        for segment in &self.segments.list {
            let mask = segment.mask(&mut filter);
            runs.push(segment.rows.search(
                kernels,
                queries,
                &SearchOptions { only: mask.as_deref(), ..options },
            )?);
        }
        merge_runs(kernels, &runs, queries.rows(), start, |query, found| {
            self.merge_results(found, &queries.gather(query..query + 1), options)
        })
    }

    /// Merges one query's results, one list for each segment.
    ///
    /// Rounded scores cannot order rows that nearly tie, so the rows found are ranked again by the reference backend.
    fn merge_results(&self, found: &[&[Neighbor]], query: &[f32], options: SearchOptions<'_>) -> Vec<Hit> {
        let mut hits: Vec<(Hit, &[f32])> = Vec::new();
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
        let values = hits.iter().map(|&(_, row)| row).collect::<Vec<_>>().concat();
        let corpus = Corpus::unpacked(DenseView::from_checked(&values, hits.len(), self.dim()));
        let query = DenseView::from_checked(query, 1, self.dim());
        let ranked = ScalarBackend.search(&corpus, query.into(), &options);
        ranked.iter().flatten().map(|near| hits[near.row as usize].0).collect()
    }
}

/// One run for a search that began at `start`, from those of the segments. `merge` is given a query and its list from
/// each segment.
pub(super) fn merge_runs(
    kernels: &Kernels,
    runs: &[Run<Vec<Vec<Neighbor>>>],
    queries: usize,
    start: Instant,
    merge: impl Fn(usize, &[&[Neighbor]]) -> Vec<Hit> + Sync,
) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
    let merged = kernels.run_watched(|_, watch| {
        watch.begin(queries as u64);
        let hits = |query: usize| {
            watch.check()?;
            watch.advance(1);
            Ok(merge(query, &runs.iter().map(|run| &run.value[query][..]).collect::<Vec<_>>()))
        };
        (0..queries).into_par_iter().map(hits).collect::<Result<Vec<_>, KernelError>>()
    });
    let Run { value, info } = merged?.transpose()?;
    let info = runs.first().map_or(info, |largest| largest.info);
    Ok(Run { value, info: RunInfo { elapsed: start.elapsed(), ..info } })
}
