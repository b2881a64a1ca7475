//! Searches every segment of an index and merges the results in exact order.

use std::borrow::Cow;
use std::time::Instant;

use rayon::prelude::*;

use super::Index;
use super::dense_rows::Dense;
use super::merge::Merge;
use super::segment::Segment;
use crate::api::Kernels;
use crate::run::{Run, RunInfo};
use crate::types::{
    KernelError, Metric, Neighbor, RowMask, SearchOptions, SearchRows, SearchSpec, Threshold, Wanted,
};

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
        let spec = SearchSpec::from(&SearchOptions::new(metric, wanted));
        self.search_masked(kernels, queries.into(), spec, Segment::live)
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
        let spec = SearchSpec::from(&SearchOptions::new(metric, wanted));
        self.search_masked(kernels, queries.into(), spec, |segment| {
            Some(Cow::Owned(segment.passing(&mut filter)))
        })
    }

    /// For each query the `k` nearest rows within `threshold`, among those with the ids `only`. Each limit may be absent.
    ///
    /// The threshold may have any size and precision. Ids that the index does not hold are ignored.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric};
    /// let mut index = Index::new(1)?;
    /// index.add(&[1, 2, 3], DenseView::new(&[1e-6, 2e-6, 3e-6], 3, 1)?)?;
    /// let (kernels, query) = (Kernels::detect()?, DenseView::new(&[0.0], 1, 1)?);
    /// let hits = index.search_among(&kernels, query, Metric::L2, None, Some("2.5e-6".parse()?), Some(&[2, 3]))?.value;
    /// assert_eq!(hits[0].iter().map(|hit| hit.id).collect::<Vec<_>>(), [2]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The queries have another dimension than the index.
    pub fn search_among<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: Option<usize>,
        threshold: Option<Threshold>,
        only: Option<&[u64]>,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        self.search_masked(kernels, queries.into(), SearchSpec::new(metric, k, threshold), |segment| {
            match only {
                Some(ids) => Some(Cow::Owned(segment.mask_of(ids))),
                None => segment.live(),
            }
        })
    }

    /// Searches the largest segment first. Each further one is asked only for rows that can join the results so far.
    fn search_masked<'s>(
        &'s self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        mut mask: impl FnMut(&'s Segment<Dense>) -> Option<Cow<'s, RowMask>>,
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let start = Instant::now();
        if queries.rows() > 0 {
            self.segments.check_dim(queries.dim())?;
        }
        // The merge must rank by the same values as the segments do.
        let queries = queries.for_metric(spec.metric);
        let values =
            if self.segments.list.len() > 1 { queries.gather(0..queries.rows()) } else { Vec::new() };
        let merges: Vec<_> =
            values.chunks_exact(self.dim()).map(|query| Merge::new(self, query, spec)).collect();
        let (mut known, mut info) = (vec![Vec::new(); queries.rows()], None);
        for segment in &self.segments.list {
            let limits: Vec<_> = merges.iter().zip(&known).map(|(merge, hits)| merge.limit(hits)).collect();
            let limits = if limits.iter().any(Option::is_some) { &limits[..] } else { &[] };
            let only = mask(segment);
            let run = segment.rows.search(
                kernels,
                queries,
                SearchSpec { only: only.as_deref(), limits, ..spec },
            )?;
            info = info.or(Some(run.info));
            let add = |(query, (known, found)): (usize, (&mut Vec<Hit>, Vec<Neighbor>))| {
                let hit = |near: Neighbor| Hit { id: segment.id(near.row as usize), score: near.score };
                let found: Vec<Hit> = found.into_iter().map(hit).collect();
                if known.is_empty() {
                    *known = found;
                } else if !found.is_empty() {
                    *known = merges[query].join(known, &found);
                }
            };
            kernels.run_watched(|_, watch| {
                let lists = known.par_iter_mut().zip(run.value).enumerate();
                lists.filter(|_| !watch.is_cancelled()).for_each(add);
            })?;
        }
        let info = match info {
            Some(info) => info,
            None => kernels.run_watched(|_, _| ())?.info,
        };
        Ok(Run { value: known, info: RunInfo { elapsed: start.elapsed(), ..info } })
    }
}
