//! Searches every segment of an index and merges the results in exact order.

use std::borrow::Cow;
use std::time::Instant;

use rayon::prelude::*;

use super::Index;
use super::dense_rows::{Dense, Found, Setting};
use super::merge::Merge;
use crate::api::Kernels;
use crate::backend::prepared::Prepared;
use crate::corpus::Corpus;
use crate::run::{Run, RunInfo};
use crate::types::{
    DenseView, KernelError, Metric, Neighbor, RowMask, SearchOptions, SearchRows, SearchSpec, Threshold,
    Wanted,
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
        self.search_masked(kernels, queries.into(), spec, &self.masks(None))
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
        let masks = self.segments.list.iter().map(|segment| Some(Cow::Owned(segment.passing(&mut filter))));
        self.search_masked(kernels, queries.into(), spec, &masks.collect::<Vec<_>>())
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
        self.search_masked(kernels, queries.into(), SearchSpec::new(metric, k, threshold), &self.masks(only))
    }

    /// Makes later searches by this metric faster, and changes none of their results.
    ///
    /// The rows are sorted into k-means lists and coded along their principal directions, so that a search reads only as
    /// many columns as it needs. That takes about 2.2 bytes a component, instead of the one of packed rows, and as long as
    /// several thousand queries. An index does it by itself once its searches would have repaid it.
    ///
    /// Nothing is kept for the dot product, for a flat spectrum, for fewer than 4,096 rows, or outside 112 to 4,096
    /// components, unless the index is [trained](Self::train) for the metric.
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub fn prepare(&self, kernels: &Kernels, metric: Metric) -> Result<(), KernelError> {
        let mut segments = self.segments.list.iter();
        segments.try_for_each(|segment| segment.rows.prepare(kernels, metric, &self.setting(metric, false)))
    }

    /// Whether searches [prepare](Self::prepare) the index once that is repaid, as they do at first. One of them then takes
    /// as long as thousands, which a server may not want.
    pub const fn set_prepares_by_itself(&mut self, prepares: bool) {
        self.prepares_by_itself = prepares;
    }

    /// Bytes that packing and preparing have added to the rows, in memory or mapped.
    #[must_use]
    pub fn prepared_bytes(&self) -> usize {
        self.segments.list.iter().map(|segment| segment.rows.derived_bytes()).sum()
    }

    fn setting(&self, metric: Metric, prepares_by_itself: bool) -> Setting {
        let training = self.training().filter(|training| training.metric() == metric);
        let like = self
            .segments
            .list
            .first()
            .and_then(|segment| segment.rows.prepared(metric))
            .and_then(Prepared::fitted);
        Setting { centroids: training.map(|training| training.centroids.clone()), like, prepares_by_itself }
    }

    /// By segment, the live rows that have one of the ids `only`; `None` for all its rows.
    pub(super) fn masks(&self, only: Option<&[u64]>) -> Vec<Option<Cow<'_, RowMask>>> {
        let segments = self.segments.list.iter();
        segments
            .map(|segment| only.map_or_else(|| segment.live(), |ids| Some(Cow::Owned(segment.mask_of(ids)))))
            .collect()
    }

    /// An exact search that leaves nothing in memory.
    pub(super) fn search_once(
        &self,
        kernels: &Kernels,
        queries: DenseView<'_>,
        spec: SearchSpec<'_>,
    ) -> Result<Vec<Vec<Hit>>, KernelError> {
        let search = |rows: &Dense, queries: SearchRows<'_>, spec: SearchSpec<'_>| {
            kernels.search_to_spec(&Corpus::unpacked(rows.view()).never_prepared(), queries, spec)
        };
        Ok(self.search_segments(kernels, queries.into(), spec, &self.masks(None), &search)?.value)
    }

    pub(super) fn search_masked(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        masks: &[Option<Cow<'_, RowMask>>],
    ) -> Result<Run<Vec<Vec<Hit>>>, KernelError> {
        let search = |rows: &Dense, queries: SearchRows<'_>, spec: SearchSpec<'_>| {
            rows.search(kernels, queries, spec, &self.setting(spec.metric, self.prepares_by_itself))
        };
        self.search_segments(kernels, queries, spec, masks, &search)
    }

    /// Searches the largest segment first. Each further one is asked only for rows that can join the results so far.
    pub(super) fn search_segments(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        masks: &[Option<Cow<'_, RowMask>>],
        search: &dyn Fn(&Dense, SearchRows<'_>, SearchSpec<'_>) -> Result<Found, KernelError>,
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
        for (segment, only) in self.segments.list.iter().zip(masks) {
            let limits: Vec<_> = merges.iter().zip(&known).map(|(merge, hits)| merge.limit(hits)).collect();
            let limits = if limits.iter().any(Option::is_some) { &limits[..] } else { &[] };
            let run = search(&segment.rows, queries, SearchSpec { only: only.as_deref(), limits, ..spec })?;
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
