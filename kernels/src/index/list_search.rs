//! IVF search: the exact top k within the lists whose centroids are nearest to the query.

use std::sync::LazyLock;
use std::time::Instant;

use super::lists::Lists;
use super::search::Masks;
use super::{Hit, Index};
use crate::api::Kernels;
use crate::dense::bands::Members;
use crate::run::{Run, RunInfo};
use crate::search::Job;
use crate::search::ivf::NearestLists;
use crate::types::{Answers, KernelError, Metric, Query, RowMask, SearchRows};

/// The most pairs of a query and a list that are held at once.
const LISTS_AT_ONCE: usize = 1 << 22;

impl Index {
    /// Probes at least this many of the lists for each query. The masks are those of its filter.
    pub(super) fn search_lists(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        query: &Query<'_>,
        masks: &Masks<'_>,
        (training, probed): (&Lists, usize),
    ) -> Result<Run<Answers<Hit>>, KernelError> {
        let start = Instant::now();
        let metric = query.metric;
        let k = query.k.unwrap_or(usize::MAX);
        if queries.rows() > 0 {
            self.prepare(kernels, metric)?;
        }
        let live = self.masks(None);
        let ones = vec![1; training.len()];
        let unfiltered = LazyLock::new(|| self.sizes(training, &live));
        let filtered = LazyLock::new(|| self.sizes(training, masks));
        let choose = |nearest: &NearestLists<'_>| {
            let lists = nearest(&ones, probed);
            let rows = |sizes: &[u32]| lists.iter().map(|&list| sizes[list as usize] as usize).sum::<usize>();
            if query.filter.is_none() && self.hold(metric, &lists, &live, k) {
                return lists;
            }
            let need = query.filter.map_or(k, |_| rows(&unfiltered).max(k));
            if rows(&filtered) >= need { lists } else { nearest(&filtered, need) }
        };
        let mut all = kernels.ran(Answers::exact(0, Vec::new()), start);
        let batch = LISTS_AT_ONCE / training.len().max(self.dim()) + 1;
        for first in (0..queries.rows()).step_by(batch) {
            let values = queries.for_metric(metric).gather(first..queries.rows().min(first + batch));
            let probes = training.centroids.probe(kernels.context(), queries.view_of(&values), &choose);
            let run = self.search_segments(
                kernels,
                queries.view_of(&values).into(),
                query.spec(),
                masks,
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
        Ok(all)
    }

    /// The lists of each segment, with its mask.
    fn members<'a>(
        &'a self,
        metric: Metric,
        masks: &'a Masks<'_>,
    ) -> impl Iterator<Item = (&'a Members, Option<&'a RowMask>)> {
        let segments = self.segments.list.iter().zip(masks);
        segments.filter_map(move |(segment, mask)| {
            Some((&segment.rows.prepared(metric)?.members, mask.as_deref()))
        })
    }

    /// Whether these lists hold `k` rows that the masks allow. The first list mostly does.
    fn hold(&self, metric: Metric, lists: &[u32], masks: &Masks<'_>, k: usize) -> bool {
        let mut rows = self.members(metric, masks).flat_map(|(members, mask)| {
            lists
                .iter()
                .flat_map(|&list| members.of(list))
                .filter(move |&&row| mask.is_none_or(|mask| mask.allows(row as usize)))
        });
        rows.nth(k - 1).is_some()
    }

    /// For each list, the number of its rows that the masks allow.
    fn sizes(&self, training: &Lists, masks: &Masks<'_>) -> Vec<u32> {
        let mut sizes = vec![0; training.len()];
        for (members, mask) in self.members(training.centroids.book.metric(), masks) {
            match mask.map(|mask| (mask.to_rows(), members.list_of_row())) {
                Some((rows, lists)) => rows.iter().for_each(|&row| sizes[lists[row as usize] as usize] += 1),
                None => sizes.iter_mut().zip(&members.sizes).for_each(|(size, more)| *size += more),
            }
        }
        sizes
    }
}
