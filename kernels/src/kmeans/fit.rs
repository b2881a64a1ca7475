//! Training on f32 rows, dense or sparse: the first centroids, the tolerance, and the best of several runs.

use super::draws::Draws;
use super::lloyd::{self, Clusters, Trained};
use super::nearest::squared_distance;
use super::seeding::{BLOCK, TASK, seed_rows, trials};
use super::{FloatPoints, KMeans, KMeansFitOptions, KMeansInit};
use crate::types::{Codebook, KernelError};

/// Trains on `points`. The weights in `options` are theirs and positive; `given` holds the centroids of
/// [`KMeansInit::Given`], prepared for the metric.
///
/// # Errors
/// [`KernelError::Cancelled`].
pub(crate) fn fit(
    points: &FloatPoints<'_>,
    dim: usize,
    options: &KMeansFitOptions<'_>,
    given: &[f32],
) -> Result<KMeans, KernelError> {
    let is_given = matches!(options.init, KMeansInit::Given(_));
    let (k, runs) = if is_given { (options.k, 1) } else { (options.k.min(points.rows()), options.runs) };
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
    // A unit of progress is one centroid that is chosen or moved.
    let watch = points.watch();
    let units = (k as u64).saturating_mul((options.max_iterations as u64).saturating_add(1));
    watch.begin(units.saturating_mul(runs as u64));
    let limit = (options.tolerance > 0.0).then(|| options.tolerance * variance(points, dim, options.weights));
    let is_settled =
        |old: &[f32], new: &[f32]| limit.is_some_and(|limit| squared_distance(old, new) <= limit);

    let mut seeds = Draws::new(options.seed);
    for run in 0..runs {
        let seed = if run == 0 { options.seed } else { seeds.bits() };
        let first = match (options.init, options.weights) {
            (KMeansInit::Given(_), _) => given.to_vec(),
            (KMeansInit::Random, weights) => points.gather(&random_rows(points.rows(), weights, k, seed)),
            // A sample is drawn before this is called, if one is of use.
            (KMeansInit::PlusPlus | KMeansInit::Sampled, None) => points.gather(&seed_rows(points, k, seed)),
            (KMeansInit::PlusPlus | KMeansInit::Sampled, Some(weights)) => {
                points.gather(&weighted_rows(points, weights, k, seed))
            }
        };
        let found = first.len() / dim;
        let mut trained = lloyd::iterate(points, first, found, options.max_iterations, is_settled);
        watch.check()?;
        watch.advance((k as u64).saturating_mul((options.max_iterations - trained.iterations) as u64));
        let inertia = total(&points.deviations(&trained.centroids, &trained.assignments), options.weights);
        if run == 0 || inertia < best.inertia {
            if trained.converged && !is_given {
                drop_empty(&mut trained, dim);
            }
            let Trained { centroids, assignments, iterations, converged } = trained;
            let codebook = Codebook::new(options.metric, centroids.len() / dim, dim, centroids)?;
            best = KMeans { codebook, assignments, iterations, inertia, converged };
        }
    }
    Ok(best)
}

/// The weighted sum, in ascending row.
fn total(values: &[f64], weights: Option<&[f32]>) -> f64 {
    (0..values.len()).fold(0.0, |sum, row| sum + weight_of(weights, row) * values[row])
}

/// The weight of a row: 1 where there are none.
#[inline(always)]
pub(super) fn weight_of(weights: Option<&[f32]>, row: usize) -> f64 {
    weights.map_or(1.0, |weights| weights[row].into())
}

/// The mean variance of the columns: the inertia of a single cluster, per component and unit of weight.
fn variance(points: &FloatPoints<'_>, dim: usize, weights: Option<&[f32]>) -> f64 {
    let (together, mut centre) = (vec![0; points.rows()], vec![0.0; dim]);
    points.update(&Clusters::group(&together, 1), &[true], &mut centre);
    let mass: f64 = (0..points.rows()).map(|row| weight_of(weights, row)).sum();
    total(&points.deviations(&centre, &together), weights) / (mass * dim as f64)
}

/// Removes centroids without rows. After convergence, these are the ones for which no distinct row was left.
fn drop_empty(trained: &mut Trained<f32>, dim: usize) {
    let k = trained.centroids.len() / dim;
    let clusters = Clusters::group(&trained.assignments, k);
    let mut kept = 0;
    for id in (0..k).filter(|&id| !clusters.members(id).is_empty()) {
        trained.centroids.copy_within(id * dim..(id + 1) * dim, kept * dim);
        clusters.members(id).iter().for_each(|&row| trained.assignments[row as usize] = kept as u32);
        kept += 1;
    }
    trained.centroids.truncate(kept * dim);
}

/// `k` ≤ `rows` rows without replacement: those with the least exponential variates (Efraimidis and Spirakis 2006).
pub(crate) fn random_rows(rows: usize, weights: Option<&[f32]>, k: usize, seed: u64) -> Vec<usize> {
    let mut draws = Draws::new(seed);
    let mut keys: Vec<(f64, usize)> =
        (0..rows).map(|row| (-libm::log(1.0 - draws.unit()) / weight_of(weights, row), row)).collect();
    keys.sort_by(|a, b| a.0.total_cmp(&b.0));
    keys[..k].iter().map(|&(_, row)| row).collect()
}

/// [`seed_rows`] with each row's D² multiplied by its weight. `k` is at least 1.
fn weighted_rows(points: &FloatPoints<'_>, weights: &[f32], k: usize, seed: u64) -> Vec<usize> {
    let (rows, watch) = (points.rows(), points.watch());
    let mut draws = Draws::new(seed);
    let mut nearest = vec![f32::INFINITY; rows];
    nearest.resize(rows.next_multiple_of(BLOCK), 0.0);
    let (mut chosen, mut distances) = (Vec::new(), Vec::new());
    let mut candidates = draw(&mut draws, weights.iter().map(|&weight| weight.into()), 1);
    while chosen.len() < k && !candidates.is_empty() && !watch.is_cancelled() {
        let count = candidates.len();
        distances.resize(nearest.len() * count, 0.0);
        points.distances(&candidates, &nearest, &mut distances, &mut vec![0.0; rows.div_ceil(TASK) * count]);
        let distance =
            |row: usize, trial: usize| distances[(row / BLOCK * count + trial) * BLOCK + row % BLOCK];
        let mut potentials = vec![0.0; count];
        for (row, &weight) in weights.iter().enumerate() {
            for (trial, sum) in potentials.iter_mut().enumerate() {
                *sum += f64::from(weight) * f64::from(nearest[row].min(distance(row, trial)));
            }
        }
        let winner = (0..count).min_by(|&a, &b| potentials[a].total_cmp(&potentials[b])).unwrap_or(0);
        for (row, nearest) in nearest[..rows].iter_mut().enumerate() {
            *nearest = nearest.min(distance(row, winner));
        }
        chosen.push(candidates[winner]);
        watch.advance(1);
        let masses =
            weights.iter().zip(&nearest).map(|(&weight, &square)| f64::from(weight) * f64::from(square));
        candidates = draw(&mut draws, masses, trials(k));
    }
    chosen
}

/// `count` rows with replacement, in proportion to their masses; none if all masses are 0.
fn draw(draws: &mut Draws, masses: impl Iterator<Item = f64>, count: usize) -> Vec<usize> {
    let mut total = 0.0;
    let through: Vec<f64> = masses
        .map(|mass| {
            total += mass;
            total
        })
        .collect();
    let one = |_| {
        // The product rounds to less than the total, so some row is found, and it has mass.
        let drawn = draws.unit() * total;
        through.partition_point(|&sum| sum <= drawn)
    };
    (0..if total > 0.0 { count } else { 0 }).map(one).collect()
}
