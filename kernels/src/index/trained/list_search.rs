//! IVF search: the exact top k within the lists whose centroids are nearest to the query.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Instant;

use super::lists::IvfLists;
use super::remoteness::RemotenessTest;
use crate::api::Kernels;
use crate::dense::bands::{Members, Probe};
use crate::index::search::Masks;
use crate::index::segment::Segment;
use crate::index::{Hit, Index};
use crate::planner::SearchJob;
use crate::planner::ivf::NearestLists;
use crate::run::{Run, RunInfo};
use crate::types::{Answers, DenseView, KernelError, Metric, Query, RowMask, SearchRows, SearchStats};

/// The most pairs of a query and a list that are held at once.
const LISTS_AT_ONCE: usize = 1 << 22;
/// Lists may have lost a topic once more than one row in this many has left them.
const DEPLETED_ONE_IN: usize = 100;
/// A filter that passes this share of all rows may be aimed at the neighbours of the query, as on a later page.
const MIN_AIMED_SHARE: f64 = 0.9;
/// The share of the progress for sorting all rows into their lists, if a search has to do that first.
const PREPARING_SHARE: f64 = 0.8;
/// The share of the progress for the first answers. Some queries need second ones.
const FIRST_ANSWERS_SHARE: f64 = 0.8;
/// A query in a hole probes this many times as many lists.
const HOLE_FACTOR: usize = 2;

/// Takes some of a query's nearest lists.
type Choice<'a> = dyn Fn(&NearestLists<'_>) -> Vec<u32> + Sync + 'a;

/// The least lists that each query probes, and the test of those that need more.
#[derive(Clone, Copy)]
pub(super) struct ListEffort {
    pub(super) probed: usize,
    pub(super) test: Option<RemotenessTest>,
}

impl Index {
    /// The masks are those of its filter.
    pub(super) fn search_lists(
        &self,
        kernels: &Kernels,
        queries: SearchRows<'_>,
        query: &Query<'_>,
        masks: &Masks<'_>,
        ivf: &IvfLists,
        ListEffort { probed, test }: ListEffort,
    ) -> Result<Run<Answers<Hit>>, KernelError> {
        let start = Instant::now();
        let metric = query.metric;
        let k = query.k.unwrap_or(usize::MAX);
        if queries.rows() > 0 {
            let unsorted =
                self.segments.list.iter().filter(|segment| segment.rows.prepared(metric).is_none());
            let unsorted_rows: usize = unsorted.map(Segment::stored_rows).sum();
            let share = PREPARING_SHARE * unsorted_rows as f64 / self.segments.stored_rows().max(1) as f64;
            self.prepare(&kernels.part(share), metric)?;
        }

        // A query takes further lists until they hold k rows, and with a filter as many as it would read without.
        let live = self.segments.masks(None);
        let unfiltered = LazyLock::new(|| self.list_sizes(ivf, &live));
        // A list that has lost its rows must not count as probed. Then only one of the mean size counts fully.
        let full = if self.has_depleted_lists() { self.len().div_ceil(ivf.len()).max(1) } else { 1 };
        let weights = if full > 1 {
            unfiltered.iter().map(|&size| size.min(full as u32)).collect()
        } else {
            vec![1; ivf.len()]
        };
        let filtered = LazyLock::new(|| self.list_sizes(ivf, masks));
        let filtered_share = LazyLock::new(|| sum(&filtered) as f64 / sum(&unfiltered).max(1) as f64);
        let choose = |nearest: &NearestLists<'_>, probed: usize| {
            let lists = nearest(&weights, probed * full);
            if query.filter.is_none() && self.lists_hold(metric, &lists, &live, k) {
                return lists;
            }

            let rows = |sizes: &[u32]| lists.iter().map(|&list| sizes[list as usize] as usize).sum::<usize>();
            let need = match query.filter {
                Some(_) => filtered_need(rows(&unfiltered), rows(&filtered), *filtered_share, k),
                None => k,
            };
            if rows(&filtered) >= need { lists } else { nearest(&filtered, need) }
        };

        let may_have_holes = self.has_depleted_lists() && queries.rows() > 0;
        let usual_reach =
            may_have_holes.then(|| self.usual_reach(&kernels.part(0.0), ivf, (k, probed))).transpose()?;
        let is_in_hole = |vector: &[f32], hits: &[Hit], probe: &Probe| {
            let (Some(usual), Some(kth)) = (usual_reach, hits.get(k - 1)) else { return false };
            // With a filter, both the k-th row and the last list are further away.
            let share = if query.filter.is_some() { *filtered_share } else { 1.0 };
            ivf.reach(vector, kth, &probe.lists, (probed as f64 / share).round() as usize) > usual
        };

        let mut all = kernels.ran(Answers::exact(0, Vec::new()), start);
        let batch = LISTS_AT_ONCE / ivf.len().max(self.dim()) + 1;
        for first in (0..queries.rows()).step_by(batch) {
            let kernels = &kernels.part(batch as f64 / (queries.rows() - first) as f64);
            let search = |share: f64, values: &[f32], probed: usize| {
                let choose = |nearest: &NearestLists<'_>| choose(nearest, probed);
                self.probe_lists(&kernels.part(share), queries.view_of(values), query, masks, ivf, &choose)
            };
            let values = queries.for_metric(metric).gather(first..queries.rows().min(first + batch));
            let (mut run, probes) = search(FIRST_ANSWERS_SHARE, &values, probed)?;

            let vectors = queries.view_of(&values);
            let mut by_effort: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
            for (at, (hits, probe)) in run.value.nearest.iter().zip(&probes).enumerate() {
                let of_hole = if is_in_hole(vectors.row(at), hits, probe) { HOLE_FACTOR } else { 1 };
                let factor = test.map_or(1, |test| test.effort_factor(vectors.row(at), hits)).max(of_hole);
                if factor > 1 {
                    by_effort.entry(factor.saturating_mul(probed).min(ivf.len())).or_default().push(at);
                }
            }
            for (probed, positions) in by_effort {
                let values = SearchRows::from(vectors).gather(positions.iter().copied());
                let (again, _) = search(0.5, &values, probed)?;
                for (at, hits) in positions.into_iter().zip(again.value.nearest) {
                    run.value.nearest[at] = hits;
                }
                run.value.stats += SearchStats { pairs: 0, returned: 0, ..again.value.stats };
            }
            kernels.complete_progress();

            all.value.nearest.extend(run.value.nearest);
            all.value.stats += run.value.stats;
            all.info = RunInfo { elapsed: start.elapsed(), ..run.info };
        }
        Ok(all)
    }

    /// The exact answers within the lists that each of the vectors chooses, and those lists.
    pub(super) fn probe_lists(
        &self,
        kernels: &Kernels,
        vectors: DenseView<'_>,
        query: &Query<'_>,
        masks: &Masks<'_>,
        ivf: &IvfLists,
        choose: &Choice<'_>,
    ) -> Result<(Run<Answers<Hit>>, Vec<Probe>), KernelError> {
        let probes = ivf.centroids.probe(kernels.context(), vectors, choose);
        let run =
            self.search_segments(kernels, vectors.into(), query.spec(), masks, &|kernels, rows, job| {
                // Only damaged rows are without lists.
                let within = rows.prepared(query.metric).map(|prepared| (&prepared.members, &probes[..]));
                kernels.answer(rows.corpus(), &SearchJob { within, ..job })
            })?;
        Ok((run, probes))
    }

    fn has_depleted_lists(&self) -> bool {
        self.training()
            .is_some_and(|training| training.upkeep.removed_rows as usize > self.len() / DEPLETED_ONE_IN)
    }

    /// The lists of each segment, with its mask.
    fn members<'a>(
        &'a self,
        metric: Metric,
        masks: &'a Masks<'_>,
    ) -> impl Iterator<Item = (&'a Members, Option<&'a RowMask>)> {
        let segments = self.segments.list.iter().zip(masks);
        segments.filter_map(move |(segment, mask)| {
            let prepared = segment.rows.prepared(metric)?;
            Some((&prepared.members, mask.as_deref()))
        })
    }

    /// Whether these lists hold `k` rows that the masks allow. The first list mostly does.
    fn lists_hold(&self, metric: Metric, lists: &[u32], masks: &Masks<'_>, k: usize) -> bool {
        let mut rows = self.members(metric, masks).flat_map(|(members, mask)| {
            lists
                .iter()
                .flat_map(|&list| members.of(list))
                .filter(move |&&row| mask.is_none_or(|mask| mask.allows(row as usize)))
        });
        rows.nth(k - 1).is_some()
    }

    /// For each list, the number of its rows that the masks allow.
    fn list_sizes(&self, ivf: &IvfLists, masks: &Masks<'_>) -> Vec<u32> {
        let mut sizes = vec![0; ivf.len()];
        for (members, mask) in self.members(ivf.centroids.book.metric(), masks) {
            match mask {
                Some(mask) if 2 * mask.count() < mask.rows() => {
                    let lists = members.list_of_row();
                    for row in mask.to_rows() {
                        sizes[lists[row as usize] as usize] += 1;
                    }
                }
                _ => {
                    for (size, more) in sizes.iter_mut().zip(&members.sizes) {
                        *size += more;
                    }
                    for row in mask.into_iter().flat_map(RowMask::forbidden) {
                        sizes[members.list_of_row()[row] as usize] -= 1;
                    }
                }
            }
        }
        sizes
    }
}

fn sum(sizes: &[u32]) -> u64 {
    sizes.iter().copied().map(u64::from).sum()
}

/// The passing rows to read, where a query would read so many `rows` without the filter, of which `passing` pass. It
/// passes this `share` of the whole index.
///
/// If it leaves out far more of these rows than chance would, they may be the nearest ones. The search is then like one
/// for as many more neighbours, and the rows that those need grow with about the square root of their number.
fn filtered_need(rows: usize, passing: usize, share: f64, k: usize) -> usize {
    let by_chance = rows as f64 * (1.0 - share);
    let excess = (rows - passing) as f64 - by_chance - 3.0 * by_chance.sqrt();
    let is_aimed = share >= MIN_AIMED_SHARE && excess > (k / 4).max(1) as f64;
    let factor = if is_aimed { (1.0 + excess / k as f64).sqrt() } else { 1.0 };
    ((rows as f64 * factor) as usize).max(k)
}
