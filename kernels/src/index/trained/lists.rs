//! Trains an index's IVF lists, and measures how many a search must probe to reach a given recall.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use super::calibration::{Calibration, CalibrationQuery};
use super::holes::UsualReach;
use crate::api::Kernels;
use crate::index::{Index, TrainOptions};
use crate::kmeans::KMeansFitOptions;
use crate::planner::Context;
use crate::planner::ivf::Centroids;
use crate::types::{DenseView, KernelError};

/// Rows of the sample for each list, and rounds of k-means on it.
pub(super) const SAMPLE_PER_LIST: usize = 32;
const ROUNDS: usize = 10;
/// The usual share of k-means, in finding the centroids and measuring their recall.
const KMEANS_SHARE: f64 = 0.8;
/// Queries whose lists are put in order at a time.
const RANKED_AT_ONCE: usize = 64;
/// The most independent measurements that the neighbours of one query count as, and their number if rows have copies.
const MAX_TRIALS_PER_QUERY: usize = 3;
const TRIALS_PER_QUERY_WITH_COPIES: f64 = 0.5;

/// The IVF lists of a trained index, and their recall.
#[derive(Debug)]
pub(in crate::index) struct IvfLists {
    pub(in crate::index) centroids: Arc<Centroids>,
    /// For each query and each of its `max_k` neighbours: how many lists are nearer to the query than the neighbour's.
    pub(in crate::index) ranks: Vec<u32>,
    pub(in crate::index) max_k: usize,
    /// [`Calibration::has_copies`].
    pub(in crate::index) has_copies: bool,
    found: Mutex<RecallCache>,
    pub(super) usual_reach: Mutex<UsualReach>,
}

/// [`IvfLists::found_in_lists`] for the latest `k`.
#[derive(Debug, Default)]
struct RecallCache {
    k: usize,
    found: Vec<u32>,
}

impl Clone for IvfLists {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.centroids), self.ranks.clone(), self.max_k, self.has_copies)
    }
}

impl IvfLists {
    /// Every rank is below the number of centroids, and there are `max_k` for each query.
    pub(in crate::index) fn new(
        centroids: Arc<Centroids>,
        ranks: Vec<u32>,
        max_k: usize,
        has_copies: bool,
    ) -> Self {
        Self { centroids, ranks, max_k, has_copies, found: Mutex::default(), usual_reach: Mutex::default() }
    }

    /// At most `count` lists, by k-means on the rows with the ids `sample`.
    pub(super) fn train(
        kernels: &Kernels,
        index: &Index,
        options: &TrainOptions<'_>,
        count: usize,
        sample: &[u64],
        calibration: Calibration<'_>,
    ) -> Result<Self, KernelError> {
        let Calibration { mut queries, max_k, has_copies, .. } = calibration;

        // The centroids would lean toward a query whose copies they are trained on. Half of the rows must remain.
        let mut held_out = HashSet::<u64>::new();
        queries.retain(|query| {
            let copies =
                if query.copies.len() > 1 || options.queries.is_some() { &query.copies[..] } else { &[] };
            let fits = copies.is_empty() || held_out.len() + copies.len() <= index.len() / 2;
            if fits {
                held_out.extend(copies);
            }
            fits
        });
        let sample = sample.iter().filter(|&id| !held_out.contains(id));
        let sample = Vec::from_iter(sample.filter_map(|&id| index.segments.get(id)));

        let TrainOptions { metric, seed, .. } = *options;
        let means = KMeansFitOptions { metric, seed, max_iterations: ROUNDS, ..KMeansFitOptions::new(count) };
        let train = || {
            let fitting = kernels.part(KMEANS_SHARE);
            let copy = |at: usize, out: &mut [f32]| sample[at].write(out);
            let centroids = Centroids::train(fitting.context(), sample.len(), index.dim(), copy, means)?;
            let ranks = ranks(kernels.context(), index, &centroids, &queries)?;
            Ok(Self::new(centroids, ranks, if queries.is_empty() { 0 } else { max_k }, has_copies))
        };
        kernels.run_watched(|_, _| train())?.value
    }

    /// The same lists, with their recall on today's rows.
    pub(super) fn measured(
        &self,
        kernels: &Kernels,
        index: &Index,
        calibration: &Calibration<'_>,
    ) -> Result<Self, KernelError> {
        let run = kernels
            .run_watched(|_, _| ranks(kernels.context(), index, &self.centroids, &calibration.queries));
        Ok(Self::new(Arc::clone(&self.centroids), run?.value?, calibration.max_k, calibration.has_copies))
    }

    pub(super) fn has_centroids_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.centroids, &other.centroids)
    }

    pub(in crate::index) fn len(&self) -> usize {
        self.centroids.book.len()
    }

    pub(in crate::index) fn queries(&self) -> usize {
        self.ranks.len().checked_div(self.max_k).unwrap_or(0)
    }

    /// How many independent measurements the `k` neighbours of one query count as. They tend to be missed together.
    pub(super) fn trials_per_query(&self, k: usize) -> f64 {
        if self.has_copies { TRIALS_PER_QUERY_WITH_COPIES } else { k.min(MAX_TRIALS_PER_QUERY) as f64 }
    }

    /// The fewest lists that hold this share of `k` neighbours, and the share that they hold. `None` if they save no
    /// time.
    pub(super) fn probed_for(&self, k: usize, share: f64) -> Option<(usize, f64)> {
        let share_of = |found: u32| f64::from(found) / (self.queries() * k) as f64;
        // A forked process may have inherited the lock, so nobody waits for it.
        let mut shared = self.found.try_lock().ok();
        let mut own = RecallCache::default();
        let cached = shared.as_deref_mut().unwrap_or(&mut own);
        if cached.k != k {
            *cached = RecallCache { k, found: self.found_in_lists(k) };
        }

        let lists = cached.found.partition_point(|&found| share_of(found) < share) + 1;
        // Exact search rules out far rows quickly, so half of the lists take about as long as all.
        if lists > self.len() / 2 {
            return None;
        }
        Some((lists, share_of(cached.found[lists - 1])))
    }

    /// For 1, 2, … lists, how many of the `k` nearest neighbours of all queries they hold.
    fn found_in_lists(&self, k: usize) -> Vec<u32> {
        let mut found = vec![0; self.len()];
        for ranks in self.ranks.chunks(self.max_k) {
            for &rank in &ranks[..k] {
                found[rank as usize] += 1;
            }
        }
        for lists in 1..found.len() {
            found[lists] += found[lists - 1];
        }
        found
    }
}

/// [`IvfLists::ranks`].
fn ranks(
    context: Context<'_>,
    index: &Index,
    centroids: &Centroids,
    queries: &[CalibrationQuery<'_>],
) -> Result<Vec<u32>, KernelError> {
    let mut ids: Vec<u64> = queries.iter().flat_map(|query| &query.neighbours).copied().collect();
    ids.sort_unstable();
    ids.dedup();
    let rows = Vec::from_iter(ids.iter().filter_map(|&id| index.segments.get(id)));
    let lists = centroids.assign(context, rows.len(), |at, out| rows[at].append_to(out))?;
    let list_of = |id: &u64| lists[ids.partition_point(|other| other < id)];

    let mut ranks = Vec::new();
    let mut rank_of = vec![0; centroids.book.len()];
    for queries in queries.chunks(RANKED_AT_ONCE) {
        context.cancellation.check()?;
        let values: Vec<f32> = queries.iter().flat_map(|query| query.vector.iter()).copied().collect();
        let vectors = DenseView::from_checked(&values, queries.len(), index.dim());
        for (query, order) in queries.iter().zip(centroids.nearest(context, vectors.into(), rank_of.len())) {
            for (rank, list) in (0..).zip(order) {
                rank_of[list as usize] = rank;
            }
            ranks.extend(query.neighbours.iter().map(|id| rank_of[list_of(id) as usize]));
        }
    }
    Ok(ranks)
}
