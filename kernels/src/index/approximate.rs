//! The approximate search: the exact top k within the exactly nearest lists.

use std::borrow::Cow;
use std::time::Instant;

use super::dense_rows::Dense;
use super::segment::Segment;
use super::training::{Probing, Training};
use super::{Hit, Index, IndexError};
use crate::api::Kernels;
use crate::backend::Engine;
use crate::backend::prepared::Prepared;
use crate::run::{Run, RunInfo};
use crate::types::{Metric, RowMask, SearchRows, SearchSpec};

/// The most lists of all queries that are searched together.
const LISTS_AT_ONCE: usize = 1 << 20;

/// The result of [`Index::search_approximate`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Approximate {
    /// For each query its neighbours, nearest first, ties by the lower id.
    pub hits: Vec<Vec<Hit>>,
    /// How many lists were probed, and the recall that was measured for that.
    pub probing: Probing,
}

impl Index {
    /// For each query the exact `k` nearest rows within its nearest lists, of which there are as many as `recall` needs.
    ///
    /// A row is in the list whose centroid is exactly nearest to it, and lists are ordered exactly too; ties go to the lower
    /// list. So the answer is the same on every machine, for any thread count and any history of changes after
    /// [`train`](Self::train). More lists are added until they hold `k` rows. With `only`, rows of other ids do not count,
    /// and lists are added until as many rows pass as the query would read without it. If so few pass that reading all of
    /// them is faster, the search is exact. The first search [prepares](Self::prepare) the rows that are not yet.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, Index, Kernels, Metric, TrainOptions};
    /// let kernels = Kernels::detect()?;
    /// let values: Vec<f32> = (0..2_000).flat_map(|n| [(n % 50) as f32, (n / 50) as f32]).collect();
    /// let mut index = Index::new(2)?;
    /// index.add(&Vec::from_iter(0..2_000), DenseView::new(&values, 2_000, 2)?)?;
    /// index.train(&kernels, &TrainOptions::new(Metric::L2))?;
    ///
    /// let query = DenseView::new(&[7.1, 3.0], 1, 2)?;
    /// let found = index.search_approximate(&kernels, query, Metric::L2, 5, 0.95, None)?.value;
    /// assert_eq!(found.hits[0][0].id, 157);
    /// assert!(found.probing.recall >= 0.95 && found.probing.lists < 5);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The index is not trained, or for another metric; `recall` is not above 0 and at most 1; the queries have another
    /// dimension.
    pub fn search_approximate<'a>(
        &self,
        kernels: &Kernels,
        queries: impl Into<SearchRows<'a>>,
        metric: Metric,
        k: usize,
        recall: f64,
        only: Option<&[u64]>,
    ) -> Result<Run<Approximate>, IndexError> {
        let training = self.training().ok_or(IndexError::NotTrained)?;
        if metric != training.metric() {
            return Err(IndexError::OtherMetric { got: metric, trained: training.metric() });
        }
        let (mut probing, queries) = (training.probing(k, recall)?, queries.into().for_metric(metric));
        let masks = self.masks(only);
        let count = |(segment, mask): (&Segment<Dense>, &Option<Cow<'_, RowMask>>)| match (mask, only) {
            (Some(mask), Some(_)) => mask.counts().0,
            _ => segment.live_rows(),
        };
        let passing: usize = self.segments.list.iter().zip(&masks).map(count).sum();
        // If a share f of the rows passes, an exact search reads that share, and this one 1 / f times its usual share.
        let [few, all, probed, lists] =
            [passing, self.len(), probing.lists, training.lists()].map(|count| count as u128);
        if 2 * few * few * lists <= probed * all * all {
            probing = training.probing(k, 1.0)?;
        }
        let run = if probing.is_exact || queries.rows() == 0 {
            self.search_masked(kernels, queries, SearchSpec::new(metric, Some(k), None), &masks)?
        } else {
            self.segments.check_dim(queries.dim())?;
            let filter = only.map(|_| &masks[..]);
            self.probe(
                kernels,
                queries,
                &Chooser { index: self, training, lists: probing.lists, k, masks: filter, passing },
                &masks,
            )?
        };
        Ok(run.map(|hits| Approximate { hits, probing }))
    }

    fn probe(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        chooser: &Chooser<'_>,
        masks: &[Option<Cow<'_, RowMask>>],
    ) -> Result<Run<Vec<Vec<Hit>>>, IndexError> {
        let Chooser { training, lists, k, passing, .. } = *chooser;
        let (start, metric) = (Instant::now(), training.metric());
        self.prepare(kernels, metric)?;
        let spec = SearchSpec::new(metric, Some(k), None);
        // A filter raises the number of lists as much as it lowers that of the rows.
        let expected = lists.saturating_mul(self.len() / passing).clamp(1, training.lists());
        let (mut hits, mut info) = (vec![Vec::new(); queries.rows()], None);
        for batch in Vec::from_iter(0..queries.rows()).chunks(LISTS_AT_ONCE.div_ceil(expected)) {
            let values = queries.gather(batch.iter().copied());
            let chosen =
                kernels.run_watched(|engine, _| chooser.choose(engine, queries.view_of(&values).into()))?;
            let (some, all): (Vec<_>, Vec<_>) =
                batch.iter().zip(chosen.value).partition(|(_, lists)| lists.is_some());
            for part in [some, all].into_iter().filter(|part| !part.is_empty()) {
                let (places, lists): (Vec<usize>, Vec<_>) = part.into_iter().unzip();
                let (values, lists) =
                    (queries.gather(places.iter().copied()), Option::<Vec<_>>::from_iter(lists));
                let asked = queries.view_of(&values).into();
                let run = match &lists {
                    Some(lists) => self.search_segments(kernels, asked, spec, masks, &|rows, asked, spec| {
                        rows.search_lists(kernels, (asked, lists), spec)
                    }),
                    None => self.search_masked(kernels, asked, spec, masks),
                }?;
                places.into_iter().zip(run.value).for_each(|(place, found)| hits[place] = found);
                info = info.or(Some(run.info));
            }
        }
        let info = info.unwrap_or_else(|| kernels.ran((), start).info);
        Ok(Run { value: hits, info: RunInfo { elapsed: start.elapsed(), ..info } })
    }
}

/// Decides which lists a query probes.
struct Chooser<'a> {
    index: &'a Index,
    training: &'a Training,
    lists: usize,
    k: usize,
    /// By segment, the live rows that pass the filter, if there is one.
    masks: Option<&'a [Option<Cow<'a, RowMask>>]>,
    /// Their number, or that of all live rows.
    passing: usize,
}

impl Chooser<'_> {
    /// The lists of each query, nearest first; `None` where they would hold all rows that pass.
    fn choose(&self, engine: &Engine, queries: SearchRows<'_>) -> Vec<Option<Vec<u32>>> {
        let segments = &self.index.segments.list;
        let live: Vec<_> = segments.iter().map(|segment| segment.live()).collect();
        let counts = |masks| Counts::new(self, masks);
        let (mut unfiltered, mut filtered) = (counts(&live), counts(self.masks.unwrap_or(&live)));
        let mut chosen: Vec<_> =
            self.training.centroids.nearest(engine, queries, self.lists).into_iter().map(Some).collect();
        let mut need = |lists: &Option<Vec<u32>>| match self.masks {
            Some(_) => lists.iter().flatten().map(|&list| unfiltered.of(list)).sum::<usize>().max(self.k),
            None => self.k,
        };
        let mut open: Vec<(usize, usize)> = chosen.iter().map(&mut need).enumerate().collect();
        let mut known = self.lists;
        loop {
            open.retain(|&(query, need)| {
                let Some(lists) = chosen[query].take().filter(|_| need < self.passing) else { return false };
                let mut rows = 0;
                let enough = lists.iter().position(|&list| {
                    rows += filtered.of(list);
                    rows >= need
                });
                chosen[query] = enough.map(|last| lists[..self.lists.max(last + 1)].to_vec());
                enough.is_none()
            });
            if open.is_empty() || known >= self.training.lists() {
                return chosen;
            }
            known = known.saturating_mul(2 * self.index.len() / self.passing);
            let values = queries.gather(open.iter().map(|&(query, _)| query));
            let longer = self.training.centroids.nearest(engine, queries.view_of(&values).into(), known);
            open.iter().zip(longer).for_each(|(&(query, _), lists)| chosen[query] = Some(lists));
        }
    }
}

/// The rows of each list that some masks allow, counted when they are first needed.
struct Counts<'a> {
    segments: Vec<(&'a Prepared, Option<&'a RowMask>)>,
    known: Vec<Option<u32>>,
}

impl<'a> Counts<'a> {
    fn new(chooser: &Chooser<'a>, masks: &'a [Option<Cow<'a, RowMask>>]) -> Self {
        let segments = chooser.index.segments.list.iter().zip(masks);
        let metric = chooser.training.metric();
        let segments =
            segments.filter_map(|(segment, mask)| Some((segment.rows.prepared(metric)?, mask.as_deref())));
        Self { segments: segments.collect(), known: vec![None; chooser.training.lists()] }
    }

    fn of(&mut self, list: u32) -> usize {
        let count = |&(prepared, mask): &(&Prepared, Option<&RowMask>)| {
            let rows = prepared.members.of(list);
            mask.map_or(rows.len(), |mask| rows.iter().filter(|&&row| mask.allows(row as usize)).count())
                as u32
        };
        *self.known[list as usize].get_or_insert_with(|| self.segments.iter().map(count).sum()) as usize
    }
}
