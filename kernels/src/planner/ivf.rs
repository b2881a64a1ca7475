//! The centroids of the IVF lists: trains them, assigns rows to them, and finds the lists that are nearest to a query.
//!
//! All of that is exact, with ties to the lower list, because it defines the answers of an approximate search.

use std::sync::{Arc, OnceLock};

use super::{Cache, Context, SearchJob, SearchSource, costs};
use crate::dense::bands::{CodedCentroids, Located, MAX_DIM, Probe};
use crate::dense::search::DenseSearch;
use crate::kmeans::{self, DensePoints, KMeans, KMeansFitOptions, KMeansInit, fit, nearest, random_rows};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::types::{Cancellation, Codebook, DenseView, KernelError, Metric, SearchRows, SearchSpec};

/// Rows for each centroid, and rounds of k-means, where lists only order the rows.
const ROUGH_SAMPLE: usize = 16;
const ROUGH_ROUNDS: usize = 3;
/// Values of rows that are assigned at a time.
const ASSIGNED_VALUES: usize = 1 << 21;
/// Queries whose lists one task chooses.
const TASK_QUERIES: usize = 32;

#[derive(Debug)]
pub(crate) struct Centroids {
    pub(crate) book: Codebook,
    coded: OnceLock<CodedCentroids>,
}

/// Given a weight for each list and a positive total, the fewest of a query's nearest lists that reach that total, or
/// all.
pub(crate) type NearestLists<'a> = dyn Fn(&[u32], usize) -> Vec<u32> + 'a;

/// Offers the two long steps of building lists to an accelerator. The results are those of the CPU.
pub(crate) trait Offload: Sync {
    /// As [`fit_on_cpu`].
    fn fit(
        &self,
        context: Context<'_>,
        sample: &mut [f32],
        dim: usize,
        options: &KMeansFitOptions<'_>,
    ) -> Result<KMeans, KernelError>;

    /// The nearest centroid of each row.
    fn labels(&self, book: &Codebook, rows: DenseView<'_>, on_cpu: &dyn Fn() -> Vec<u32>) -> Vec<u32>;
}

/// k-means on a sample, which it may overwrite. For the cosine, no row is zero.
pub(crate) fn fit_on_cpu(
    context: Context<'_>,
    sample: &mut [f32],
    dim: usize,
    options: &KMeansFitOptions<'_>,
) -> Result<KMeans, KernelError> {
    let points = DensePoints::in_place(sample, dim, options.metric);
    fit(&*kmeans::simd::points(context.level, points, context.cancellation), dim, options, &[])
}

impl Centroids {
    /// `book` is not empty.
    pub(crate) fn new(book: Codebook) -> Arc<Self> {
        Arc::new(Self { book, coded: OnceLock::new() })
    }

    pub(crate) fn coded(&self) -> &CodedCentroids {
        self.coded.get_or_init(|| CodedCentroids::new(&self.book))
    }

    /// For each query its `count` nearest lists, in order.
    pub(crate) fn nearest(
        &self,
        context: Context<'_>,
        queries: SearchRows<'_>,
        count: usize,
    ) -> Vec<Vec<u32>> {
        let cache = Cache::default();
        let spec = SearchSpec::new(self.book.metric(), Some(count), None);
        let context = Context { cancellation: Cancellation::NONE, ..context };
        let source = SearchSource::new(self.book.view().into(), &cache);
        let job = SearchJob::new(context, source, queries, spec);
        job.run_unforced().nearest.iter().map(|found| found.iter().map(|near| near.row).collect()).collect()
    }

    /// For each query the lists that `choose` takes from its nearest ones.
    pub(crate) fn probe(
        &self,
        context: Context<'_>,
        queries: DenseView<'_>,
        choose: &(dyn Fn(&NearestLists<'_>) -> Vec<u32> + Sync),
    ) -> Vec<Probe> {
        let level = match context.simd {
            Some(level) if self.book.dim() <= MAX_DIM => level,
            _ => return self.probe_by_ranking(context, queries, choose),
        };

        let queries = Vec::from_iter(queries.iter());
        let task = |queries: &[&[f32]]| {
            let probe = |(query, located): (&&[f32], Located)| Probe {
                lists: choose(&|weights, need| self.nearest_lists(level, query, &located, weights, need)),
                located: Some(located),
            };
            Vec::from_iter(queries.iter().zip(self.coded().locate(level, queries)).map(probe))
        };

        let time = costs::locating(queries.len(), self.book.len(), self.book.dim());
        let probes =
            context.on_threads(time, |threads| map_tasks(threads, queries.chunks(TASK_QUERIES), task));
        probes.into_iter().flatten().collect()
    }

    /// [`probe`](Self::probe) without coded centroids: ranks all lists for each query.
    fn probe_by_ranking(
        &self,
        context: Context<'_>,
        queries: DenseView<'_>,
        choose: &(dyn Fn(&NearestLists<'_>) -> Vec<u32> + Sync),
    ) -> Vec<Probe> {
        let probe = |order: Vec<u32>| Probe {
            lists: choose(&|weights, need| prefix(order.iter().copied(), weights, need).collect()),
            located: None,
        };
        self.nearest(context, queries.into(), self.book.len()).into_iter().map(probe).collect()
    }

    /// [`NearestLists`]. Only the set matters, so just the centroids whose estimates lie near its edge are ranked.
    fn nearest_lists(
        &self,
        level: Level,
        query: &[f32],
        located: &Located,
        weights: &[u32],
        need: usize,
    ) -> Vec<u32> {
        let [low, high] = located.bracket(level, weights, need);
        let doubt = 2.0 * located.error;

        // The lists that may be in the set, collected without a branch.
        let mut lists = vec![0; weights.len()];
        let mut len = 0;
        for (list, &estimate) in (0..).zip(&located.estimates) {
            lists[len] = list;
            len += usize::from(estimate >= low - doubt);
        }
        lists.truncate(len);

        // Those beyond the edge are certain. The exact ranking chooses among the others.
        let edge: Vec<u32> =
            lists.extract_if(.., |list| located.estimates[*list as usize] < high + doubt).collect();
        let need = need - lists.iter().map(|&list| weights[list as usize] as usize).sum::<usize>();
        if edge.len() == 1 {
            lists.extend(edge);
        } else {
            let spec = SearchSpec::new(self.book.metric(), None, None);
            let search = DenseSearch::new(level, self.book.view().into(), spec, 1, Cancellation::NONE);
            lists.extend(prefix(search.rank(query, &edge).iter().map(|near| near.row), weights, need));
        }
        lists
    }

    /// At least one centroid, by k-means from random rows of a sample. `copy` writes each of its `count` rows.
    pub(crate) fn train(
        context: Context<'_>,
        count: usize,
        dim: usize,
        mut copy: impl FnMut(usize, &mut [f32]),
        options: KMeansFitOptions<'_>,
    ) -> Result<Arc<Self>, KernelError> {
        let refusal = KernelError::OutOfMemory { what: "the sample of the lists", bytes: 4 * count * dim };
        let mut sample = AlignedBuf::try_zeroed(count * dim).ok_or(refusal)?;
        let mut len = 0;
        for at in 0..count {
            let row = &mut sample[len..][..dim];
            copy(at, row);
            if options.metric == Metric::L2 || row.iter().any(|&x| x != 0.0) {
                len += dim;
            }
        }
        if len == 0 {
            return Codebook::new(options.metric, 1, dim, vec![1.0; dim]).map(Self::new);
        }

        let options = KMeansFitOptions { init: KMeansInit::Random, ..options };
        let trained = match context.offload {
            Some(offload) => offload.fit(context, &mut sample[..len], dim, &options),
            None => fit_on_cpu(context, &mut sample[..len], dim, &options),
        };
        Ok(Self::new(trained?.codebook))
    }

    /// About √rows centroids that are good enough to order the rows.
    pub(super) fn rough(
        context: Context<'_>,
        rows: SearchRows<'_>,
        metric: Metric,
    ) -> Result<Arc<Self>, KernelError> {
        let k = rows.rows().isqrt();
        let drawn = random_rows(rows.rows(), None, rows.rows().min(k * ROUGH_SAMPLE), 0);
        let mut scratch = rows.scratch();
        let copy = |at: usize, out: &mut [f32]| out.copy_from_slice(rows.row(drawn[at], &mut scratch));
        let options = KMeansFitOptions { metric, max_iterations: ROUGH_ROUNDS, ..KMeansFitOptions::new(k) };
        Self::train(context, drawn.len(), rows.dim(), copy, options)
    }

    /// The nearest list of each of `count` rows, which `rows` appends to a buffer.
    pub(crate) fn assign(
        &self,
        context: Context<'_>,
        count: usize,
        rows: impl Fn(usize, &mut Vec<f32>),
    ) -> Result<Vec<u32>, KernelError> {
        let mut lists = Vec::with_capacity(count);
        let mut values = Vec::new();
        let batch = ASSIGNED_VALUES.div_ceil(self.book.dim());
        let prepared = OnceLock::new();

        context.cancellation.begin(count as u64);
        for first in (0..count).step_by(batch) {
            context.cancellation.check()?;
            values.clear();
            for row in first..count.min(first + batch) {
                rows(row, &mut values);
            }
            let view = SearchRows::from(self.book.view()).view_of(&values);

            let on_cpu = || match context.simd {
                Some(level) => {
                    let prepare =
                        || nearest::PreparedCentroids::new(level, self.book.metric(), self.book.view(), view);
                    prepared.get_or_init(prepare).labels(view.into(), Cancellation::NONE)
                }
                None => self.nearest(context, view.into(), 1).concat(),
            };
            let labels = match context.offload {
                Some(offload) => offload.labels(&self.book, view, &on_cpu),
                None => on_cpu(),
            };
            lists.extend(labels);
            context.cancellation.advance(view.rows() as u64);
        }
        Ok(lists)
    }
}

/// The first lists, until they weigh `need`.
fn prefix(lists: impl Iterator<Item = u32>, weights: &[u32], mut need: usize) -> impl Iterator<Item = u32> {
    lists.take_while(move |&list| {
        let is_needed = need > 0;
        need = need.saturating_sub(weights[list as usize] as usize);
        is_needed
    })
}
