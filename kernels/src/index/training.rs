//! Trains the lists of an index, and measures how many of them a search must probe for a recall.

use std::collections::BinaryHeap;
use std::sync::{Arc, Mutex, PoisonError};

use super::{Index, IndexError};
use crate::api::Kernels;
use crate::backend::Engine;
use crate::kmeans::KMeansFitOptions;
use crate::search::ivf::Centroids;
use crate::types::{DenseView, KernelError, Metric, Probing, SearchRows, SearchSpec, Watch};

/// Rows of the sample for each list, and rounds of k-means on it.
const SAMPLE_PER_LIST: usize = 32;
const ROUNDS: usize = 10;
/// Twice the default for the most rows that an index holds.
const MAX_LISTS: usize = 1 << 18;
/// Rows that calibrate an index whose user has no queries.
const CALIBRATION_ROWS: usize = 1_000;
/// The most neighbours of all calibration queries together.
pub(super) const MAX_RANKS: usize = 1 << 24;
/// Queries whose lists are put in order at a time.
const RANKED_AT_ONCE: usize = 64;

/// Options of [`Index::train`]. Start from [`new`](Self::new) and set fields.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct TrainOptions<'a> {
    /// `Cosine` or `L2`.
    pub metric: Metric,
    /// The number of lists; by default 2√rows. There are fewer where fewer rows are distinct.
    pub lists: Option<usize>,
    /// Chooses the sample, the first centroids and the default queries; 42 by default.
    pub seed: u64,
    /// Queries like those to come, on which recall is measured. By default 1,000 rows, each left out of its own result.
    pub queries: Option<DenseView<'a>>,
    /// The greatest `k` for which recall is measured; 100 by default. A search for more neighbours is exact.
    pub max_k: usize,
}

impl TrainOptions<'_> {
    /// The defaults, for a metric.
    #[must_use]
    pub const fn new(metric: Metric) -> Self {
        Self { metric, lists: None, seed: 42, queries: None, max_k: 100 }
    }
}

/// The lists of a trained index, and their recall.
#[derive(Debug)]
pub struct Training {
    pub(super) centroids: Arc<Centroids>,
    /// For each query and each of its `max_k` neighbours: how many lists are nearer to the query than the neighbour's.
    pub(super) ranks: Vec<u32>,
    pub(super) max_k: usize,
    /// The last `k` that was asked for, and for each number of lists how many of so many neighbours they hold.
    found: Mutex<(usize, Vec<u32>)>,
}

impl Training {
    /// Every rank is below the number of centroids, and there are `max_k` for each query.
    pub(super) fn new(centroids: Arc<Centroids>, ranks: Vec<u32>, max_k: usize) -> Self {
        Self { centroids, ranks, max_k, found: Mutex::default() }
    }

    /// The metric of the lists.
    #[must_use]
    pub fn metric(&self) -> Metric {
        self.centroids.book.metric()
    }

    /// The number of lists.
    #[must_use]
    pub fn lists(&self) -> usize {
        self.centroids.book.len()
    }

    /// The centroid of each list.
    #[must_use]
    pub fn centroids(&self) -> DenseView<'_> {
        self.centroids.book.view()
    }

    /// The number of queries on which recall was measured.
    #[must_use]
    pub fn queries(&self) -> usize {
        self.ranks.len().checked_div(self.max_k).unwrap_or(0)
    }

    /// The greatest `k` for which recall was measured.
    #[must_use]
    pub const fn max_k(&self) -> usize {
        self.max_k
    }

    /// The fewest lists that reach `recall` for `k` neighbours, with a margin for other queries than those measured.
    ///
    /// # Errors
    /// [`IndexError::InvalidRecall`] unless 0 < `recall` ≤ 1.
    pub fn probing(&self, k: usize, recall: f64) -> Result<Probing, IndexError> {
        if !(recall > 0.0 && recall <= 1.0) {
            return Err(IndexError::InvalidRecall { got: recall });
        }
        let exact = Probing { lists: self.lists(), recall: 1.0, is_exact: true };
        if !(1..=self.max_k).contains(&k) || recall == 1.0 {
            return Ok(exact);
        }
        let mut cached = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.0 != k {
            *cached = (k, self.found_in_lists(k));
        }
        // One standard error. The neighbours of a query tend to be missed together, so they count as three at most.
        let margin = (recall * (1.0 - recall) / (self.queries() * k.min(3)) as f64).sqrt();
        let share = |found: u32| f64::from(found) / (self.queries() * k) as f64;
        let lists = cached.1.partition_point(|&found| share(found) < recall + margin) + 1;
        // Exact search rules out far rows quickly, so half of the lists take about as long as all.
        Ok(match lists <= self.lists() / 2 {
            true => Probing { lists, recall: share(cached.1[lists - 1]), is_exact: false },
            false => exact,
        })
    }

    /// For 1, 2, … lists, how many of the `k` nearest neighbours of all queries they hold.
    fn found_in_lists(&self, k: usize) -> Vec<u32> {
        let mut found = vec![0; self.lists()];
        self.ranks
            .chunks(self.max_k)
            .flat_map(|ranks| &ranks[..k])
            .for_each(|&rank| found[rank as usize] += 1);
        (1..found.len()).for_each(|lists| found[lists] += found[lists - 1]);
        found
    }
}

impl Index {
    /// Divides the space into lists for [`search_approximate`](Self::search_approximate), and measures their recall
    /// against exact search.
    ///
    /// The result depends only on the ids, the rows and the options. The centroids stay until the next call: later rows join
    /// the nearest list. Train again when the rows have changed much in kind or in number.
    ///
    /// # Errors
    /// [`IndexError::Untrainable`] for an empty index, the dot product, or options out of range; queries of another
    /// dimension; [`KernelError::Cancelled`]. The index is then as it was.
    pub fn train(&mut self, kernels: &Kernels, options: &TrainOptions<'_>) -> Result<(), IndexError> {
        self.check_training(options)?;
        let TrainOptions { metric, seed, .. } = *options;
        let lists = options.lists.unwrap_or(2 * self.len().isqrt()).min(self.len());
        let sampled = lists.saturating_mul(SAMPLE_PER_LIST).min(self.len());
        let drawn = self.draw(seed, sampled + CALIBRATION_ROWS);
        let copy = |at: usize, out: &mut [f32]| {
            self.get(drawn[at]).into_iter().for_each(|row| out.copy_from_slice(row))
        };
        let means = KMeansFitOptions { metric, seed, max_iterations: ROUNDS, ..KMeansFitOptions::new(lists) };
        let cluster = |engine: &Engine, watch: &_| {
            Centroids::train(engine.context(watch), sampled, self.dim(), copy, means)
        };
        let centroids = kernels.run_watched(cluster)?.value?;

        // Rows of the sample are nearer to the centroids than others, so they come last.
        let own = if options.queries.is_some() {
            &[]
        } else {
            &drawn[drawn.len().saturating_sub(CALIBRATION_ROWS)..]
        };
        let values = own.iter().filter_map(|&id| self.get(id)).collect::<Vec<_>>().concat();
        let queries = options.queries.unwrap_or(DenseView::from_checked(&values, own.len(), self.dim()));
        let left_out = usize::from(!own.is_empty());
        let max_k = options.max_k.min(self.len() - left_out);
        let found =
            self.search_once(kernels, queries, SearchSpec::new(metric, Some(max_k + left_out), None))?;
        let mut neighbours = Vec::new();
        for (query, hits) in found.into_iter().enumerate() {
            neighbours
                .extend(hits.iter().map(|hit| hit.id).filter(|id| own.get(query) != Some(id)).take(max_k));
        }
        let rank =
            |engine: &_, watch: &_| self.ranks(engine, &centroids, (queries.into(), &neighbours), watch);
        let ranks = kernels.run_watched(rank)?.value?;

        let old = self.training.replace(Training::new(centroids, ranks, max_k));
        for metric in old.iter().map(Training::metric).chain([metric]) {
            self.segments.list.iter_mut().for_each(|segment| segment.rows.set_prepared(metric, None));
        }
        Ok(())
    }

    /// The lists, if the index has been trained.
    #[must_use]
    pub const fn training(&self) -> Option<&Training> {
        self.training.as_ref()
    }

    fn check_training(&self, options: &TrainOptions<'_>) -> Result<(), IndexError> {
        let queries = options.queries.map_or(CALIBRATION_ROWS, |queries| queries.rows());
        let reason = match options {
            _ if self.is_empty() => "it has no rows",
            TrainOptions { metric: Metric::Dot, .. } => {
                "lists need the metric cosine or l2; for rows of one length, cosine ranks as the dot product does"
            }
            TrainOptions { lists: Some(0), .. } => "it needs at least one list",
            TrainOptions { lists: Some(lists), .. } if self.len().min(*lists) > MAX_LISTS => {
                "it can have at most 262,144 lists"
            }
            TrainOptions { max_k: 0, .. } => "max_k must be at least 1",
            _ if queries == 0 => "there are no calibration queries",
            _ if queries.saturating_mul(options.max_k.min(self.len())) > MAX_RANKS => {
                "the calibration queries times max_k exceed 16,777,216; a thousand queries are enough"
            }
            _ => {
                return Ok(options
                    .queries
                    .map_or(Ok(()), |queries| self.segments.check_dim(queries.dim()))?);
            }
        };
        Err(IndexError::Untrainable { reason })
    }

    /// Up to `count` ids, in an order that depends only on them and the seed.
    fn draw(&self, seed: u64, count: usize) -> Vec<u64> {
        let mut least = BinaryHeap::new();
        for (id, _) in self.iter() {
            least.push((mix(id ^ mix(seed)), id));
            if least.len() > count {
                least.pop();
            }
        }
        least.into_sorted_vec().into_iter().map(|(_, id)| id).collect()
    }

    /// [`Training::ranks`], given equally many `neighbours` of each query.
    fn ranks(
        &self,
        engine: &Engine,
        centroids: &Centroids,
        (queries, neighbours): (SearchRows<'_>, &[u64]),
        watch: &Watch,
    ) -> Result<Vec<u32>, KernelError> {
        let mut ids = neighbours.to_vec();
        ids.sort_unstable();
        ids.dedup();
        let copy =
            |at: usize, out: &mut Vec<f32>| out.extend_from_slice(self.get(ids[at]).unwrap_or_default());
        let lists = centroids.assign(engine.context(watch), ids.len(), copy)?;
        let (mut ranks, mut rank_of) = (Vec::with_capacity(neighbours.len()), vec![0; centroids.book.len()]);
        let mut neighbours = neighbours.chunks((neighbours.len() / queries.rows()).max(1));
        for first in (0..queries.rows()).step_by(RANKED_AT_ONCE) {
            watch.check()?;
            let values = queries.gather(first..queries.rows().min(first + RANKED_AT_ONCE));
            for order in
                centroids.nearest(engine.context(watch), queries.view_of(&values).into(), rank_of.len())
            {
                (0..).zip(order).for_each(|(rank, list)| rank_of[list as usize] = rank);
                let list_of = |id: &u64| lists[ids.partition_point(|other| other < id)];
                ranks.extend(neighbours.next().into_iter().flatten().map(|id| rank_of[list_of(id) as usize]));
            }
        }
        Ok(ranks)
    }
}

/// The finaliser of `SplitMix64`, a bijection.
const fn mix(bits: u64) -> u64 {
    let bits = bits.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}
