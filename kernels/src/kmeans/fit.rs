//! Training on f32 rows, dense or sparse: the first centroids, the tolerance, and the best of several runs.

use super::draws::Draws;
use super::lloyd::{self, Trained};
use super::progress::RunProgress;
use super::{Clusters, FloatPoints, KMeans, KMeansFitOptions, KMeansInit};
use crate::exact::nearest::squared_distance;
use crate::types::{Codebook, KernelError};

/// What training holds for each row on any backend: labels, moves and deviations.
pub(super) const DRIVER_BYTES_PER_ROW: usize = 48;
/// What training holds for each component of the centroids, of which there are up to four copies.
pub(super) const DRIVER_BYTES_PER_CENTROID_VALUE: usize = 4 * size_of::<f32>();

/// An element of a list of centroids during training. The dense form of the list is row-major.
pub(crate) trait CentroidStorage: Clone + PartialEq {
    /// The number of centroids in a list.
    fn count(centroids: &[Self], dim: usize) -> usize;

    fn from_dense(dense: &[f32], dim: usize) -> Vec<Self>;

    fn into_dense(centroids: Vec<Self>, dim: usize) -> Vec<f32>;

    /// Whether the [`squared_distance`] of the dense forms is at most `limit`.
    fn moved_at_most(old: &[Self], new: &[Self], limit: f64) -> bool;
}

impl CentroidStorage for f32 {
    fn count(centroids: &[Self], dim: usize) -> usize {
        centroids.len() / dim
    }

    fn from_dense(dense: &[f32], _dim: usize) -> Vec<Self> {
        dense.to_vec()
    }

    fn into_dense(centroids: Vec<Self>, _dim: usize) -> Vec<f32> {
        centroids
    }

    fn moved_at_most(old: &[Self], new: &[Self], limit: f64) -> bool {
        squared_distance(old, new) <= limit
    }
}

/// Trains on `points`. The weights in `options` are theirs and positive; `given` holds the centroids of
/// [`KMeansInit::Given`], prepared for the metric.
///
/// # Errors
/// [`KernelError::Cancelled`], [`KernelError::OutOfMemory`].
pub(crate) fn fit<V: CentroidStorage>(
    points: &FloatPoints<'_, V>,
    dim: usize,
    options: &KMeansFitOptions<'_>,
    given: &[f32],
) -> Result<KMeans, KernelError> {
    let is_given = matches!(options.init, KMeansInit::Given(_));
    let k = if is_given { options.k } else { options.k.min(points.rows()) };
    let runs = if is_given { 1 } else { options.runs };
    let mut best = KMeans {
        codebook: Codebook::new(options.metric, 0, dim, Vec::new())?,
        assignments: Vec::new(),
        iterations: 0,
        inertia: 0.0,
        converged: true,
    };
    if k == 0 || points.rows() == 0 {
        return Ok(best);
    }
    let cancellation = points.cancellation();
    let bytes = driver_bytes(points.rows(), dim, k).saturating_add(points.working_bytes(k));
    cancellation.budget.require_address_space("k-means", bytes)?;

    // A unit of progress is one centroid that is chosen or moved.
    let units = (k as u64).saturating_mul((options.max_iterations as u64).saturating_add(1));
    cancellation.begin(units.saturating_mul(runs as u64));

    let limit = if options.tolerance > 0.0 {
        Some(options.tolerance * variance(points, dim, options.weights))
    } else {
        None
    };
    let is_settled = |old: &[V], new: &[V]| limit.is_some_and(|limit| V::moved_at_most(old, new, limit));

    let mut seeds = Draws::new(options.seed);
    for run in 0..runs {
        let seed = if run == 0 { options.seed } else { seeds.bits() };
        let progress =
            RunProgress::begin(cancellation.part(1.0 / (runs - run) as f64), k, options.max_iterations);
        let (first, assignments) = first_centroids(points, dim, options, given, k, seed);
        let found = V::count(&first, dim);
        let trained =
            lloyd::iterate(points, first, assignments, found, options.max_iterations, is_settled, &progress);
        cancellation.check()?;
        progress.end(trained.iterations);

        let deviations = points.deviations(&trained.centroids, &trained.assignments);
        let inertia = weighted_sum(&deviations, options.weights);
        drop(deviations);

        if run == 0 || inertia < best.inertia {
            let Trained { centroids, mut assignments, sizes, iterations, converged } = trained;
            let mut centroids = V::into_dense(centroids, dim);
            if converged && !is_given && sizes.contains(&0) {
                drop_empty(&mut centroids, &mut assignments, &sizes, dim);
            }
            let codebook = Codebook::new(options.metric, centroids.len() / dim, dim, centroids)?;
            best = KMeans { codebook, assignments, iterations, inertia, converged };
        }
    }
    Ok(best)
}

/// The most memory that the driver allocates, on any backend.
pub(super) const fn driver_bytes(rows: usize, dim: usize, k: usize) -> usize {
    let centroid_bytes = k.saturating_mul(dim).saturating_mul(DRIVER_BYTES_PER_CENTROID_VALUE);
    rows.saturating_mul(DRIVER_BYTES_PER_ROW).saturating_add(centroid_bytes)
}

/// The centroids that a run starts from, and the nearest one of each row if seeding has found that too.
fn first_centroids<V: CentroidStorage>(
    points: &FloatPoints<'_, V>,
    dim: usize,
    options: &KMeansFitOptions<'_>,
    given: &[f32],
    k: usize,
    seed: u64,
) -> (Vec<V>, Option<Vec<u32>>) {
    match options.init {
        KMeansInit::Given(_) => (V::from_dense(given, dim), None),
        KMeansInit::Random => {
            let rows = random_rows(points.rows(), options.weights, k, seed);
            (points.gather(&rows), None)
        }
        // A sample is drawn before this is called, if one is of use.
        KMeansInit::PlusPlus | KMeansInit::Sampled => {
            let seeds = points.seeds(k, seed);
            (points.gather(&seeds.rows), seeds.assignments)
        }
    }
}

/// The weighted sum, in ascending row.
fn weighted_sum(values: &[f64], weights: Option<&[f32]>) -> f64 {
    (0..values.len()).fold(0.0, |sum, row| sum + weight_of(weights, row) * values[row])
}

/// The weight of a row: 1 where there are none.
#[inline(always)]
pub(super) fn weight_of(weights: Option<&[f32]>, row: usize) -> f64 {
    weights.map_or(1.0, |weights| weights[row].into())
}

/// The mean variance of the columns: the inertia of a single cluster, per component and unit of weight.
fn variance<V: CentroidStorage>(points: &FloatPoints<'_, V>, dim: usize, weights: Option<&[f32]>) -> f64 {
    let assignments = vec![0; points.rows()];
    let mut centre = V::from_dense(&vec![0.0; dim], dim);
    points.update(&Clusters::single(points.rows()), &[true], &mut centre);

    let mass = match weights {
        Some(weights) => weights.iter().map(|&weight| f64::from(weight)).sum(),
        None => points.rows() as f64,
    };
    weighted_sum(&points.deviations(&centre, &assignments), weights) / (mass * dim as f64)
}

/// Removes centroids without rows. After convergence, these are the ones for which no distinct row was left.
fn drop_empty(centroids: &mut Vec<f32>, assignments: &mut [u32], sizes: &[usize], dim: usize) {
    let k = centroids.len() / dim;
    let mut new_ids = vec![0; k];
    let mut kept = 0;
    for id in (0..k).filter(|&id| sizes[id] > 0) {
        centroids.copy_within(id * dim..(id + 1) * dim, kept * dim);
        new_ids[id] = kept as u32;
        kept += 1;
    }
    centroids.truncate(kept * dim);

    for id in assignments {
        *id = new_ids[*id as usize];
    }
}

/// `k` ≤ `rows` rows without replacement: those with the least exponential variates (Efraimidis and Spirakis 2006).
pub(crate) fn random_rows(rows: usize, weights: Option<&[f32]>, k: usize, seed: u64) -> Vec<usize> {
    let mut draws = Draws::new(seed);
    let mut variate = |row: usize| -libm::log(1.0 - draws.unit()) / weight_of(weights, row);
    let mut keys: Vec<(f64, usize)> = (0..rows).map(|row| (variate(row), row)).collect();

    let order = |a: &(f64, usize), b: &(f64, usize)| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1));
    if k < rows {
        keys.select_nth_unstable_by(k, order);
    }
    keys[..k].sort_unstable_by(order);
    keys[..k].iter().map(|&(_, row)| row).collect()
}
