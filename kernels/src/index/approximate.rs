//! The approximate search: the exact top k within the exactly nearest lists.

use std::sync::LazyLock;
use std::time::Instant;

use super::search::Masks;
use super::training::Training;
use super::{Hit, Index, IndexError};
use crate::api::Kernels;
use crate::run::{Run, RunInfo};
use crate::search::Job;
use crate::search::ivf::NearestLists;
use crate::simd::bands::Members;
use crate::types::{Answers, Filter, Metric, Probing, Query, RowMask, SearchRows};

/// The most pairs of a query and a list that are held at once.
const LISTS_AT_ONCE: usize = 1 << 22;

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
        let query = Query { filter: only.map(Filter::Ids), ..Query::new(metric).top(k) };
        let (run, probing) = self.approximate(kernels, queries.into(), &query, recall)?;
        Ok(run.map(|answers| Approximate { hits: answers.nearest, probing }))
    }

    pub(super) fn approximate(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        query: &Query<'_>,
        recall: f64,
    ) -> Result<(Run<Answers<Hit>>, Probing), IndexError> {
        let (start, training) = (Instant::now(), self.training().ok_or(IndexError::NotTrained)?);
        let (metric, k) = (query.metric, query.k.unwrap_or(usize::MAX));
        if metric != training.metric() {
            return Err(IndexError::OtherMetric { got: metric, trained: training.metric() });
        }
        let (mut probing, masks) = (training.probing(k, recall)?, self.masks(query.filter));
        let passing =
            query.filter.map_or(self.len(), |_| masks.iter().flatten().map(|mask| mask.count()).sum());
        // If a share f of the rows passes, an exact search reads that share, and this one 1 / f times its usual share.
        let [few, all, probed, lists] =
            [passing, self.len(), probing.lists, training.lists()].map(|count| count as u128);
        if 2 * few * few * lists <= probed * all * all {
            probing = training.probing(k, 1.0)?;
        }
        if probing.is_exact || queries.rows() == 0 {
            return Ok((self.exact(kernels, queries, query.spec(), &masks)?, probing));
        }
        self.segments.check_dim(queries.dim())?;
        self.prepare(kernels, metric)?;

        let (live, ones) = (self.masks(None), vec![1; training.lists()]);
        let (unfiltered, filtered) =
            (LazyLock::new(|| self.sizes(training, &live)), LazyLock::new(|| self.sizes(training, &masks)));
        let choose = |nearest: &NearestLists<'_>| {
            let lists = nearest(&ones, probing.lists);
            let rows = |sizes: &[u32]| lists.iter().map(|&list| sizes[list as usize] as usize).sum::<usize>();
            if query.filter.is_none() && self.hold(training, &lists, &live, k) {
                return lists;
            }
            let need = query.filter.map_or(k, |_| rows(&unfiltered).max(k));
            if rows(&filtered) >= need { lists } else { nearest(&filtered, need) }
        };
        let (mut all, batch) = (
            kernels.ran(Answers::exact(0, Vec::new()), start),
            LISTS_AT_ONCE / training.lists().max(self.dim()) + 1,
        );
        for first in (0..queries.rows()).step_by(batch) {
            let values = queries.for_metric(metric).gather(first..queries.rows().min(first + batch));
            let probes = training.centroids.probe(kernels.context(), queries.view_of(&values), &choose);
            let run = self.search_segments(
                kernels,
                queries.view_of(&values).into(),
                query.spec(),
                &masks,
                &|rows, job| {
                    // Only damaged rows are without lists.
                    let within = rows.prepared(metric).map(|prepared| (&prepared.members, &probes[..]));
                    kernels.answer(rows.corpus(), &Job { within, ..job })
                },
            )?;
            all.value.nearest.extend(run.value.nearest);
            all.value.stats += run.value.stats;
            all.info = RunInfo { elapsed: start.elapsed(), ..run.info };
        }
        Ok((all, probing))
    }

    /// The lists of each segment, with its mask.
    fn members<'a>(
        &'a self,
        training: &'a Training,
        masks: &'a Masks<'_>,
    ) -> impl Iterator<Item = (&'a Members, Option<&'a RowMask>)> {
        let segments = self.segments.list.iter().zip(masks);
        segments.filter_map(|(segment, mask)| {
            Some((&segment.rows.prepared(training.metric())?.members, mask.as_deref()))
        })
    }

    /// Whether these lists hold `k` rows that the masks allow. The first list mostly does.
    fn hold(&self, training: &Training, lists: &[u32], masks: &Masks<'_>, k: usize) -> bool {
        let mut rows = self.members(training, masks).flat_map(|(members, mask)| {
            lists
                .iter()
                .flat_map(|&list| members.of(list))
                .filter(move |&&row| mask.is_none_or(|mask| mask.allows(row as usize)))
        });
        rows.nth(k - 1).is_some()
    }

    /// For each list, the number of its rows that the masks allow.
    fn sizes(&self, training: &Training, masks: &Masks<'_>) -> Vec<u32> {
        let mut sizes = vec![0; training.lists()];
        for (members, mask) in self.members(training, masks) {
            match mask.map(|mask| (mask.to_rows(), members.list_of_row())) {
                Some((rows, lists)) => rows.iter().for_each(|&row| sizes[lists[row as usize] as usize] += 1),
                None => sizes.iter_mut().zip(&members.sizes).for_each(|(size, more)| *size += more),
            }
        }
        sizes
    }
}
