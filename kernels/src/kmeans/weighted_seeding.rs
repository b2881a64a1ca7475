//! Greedy k-means++ on f32 rows that may have weights.

use super::draws::Draws;
use super::seeding::{BLOCK, SeedDistances, Seeds, TASK, seed_rows, trials};

/// The seeds of f32 rows, for `k` ≥ 1.
pub(crate) fn float_seeds(
    points: &impl SeedDistances<Weight = f32>,
    weights: Option<&[f32]>,
    k: usize,
    seed: u64,
) -> Seeds {
    match weights {
        Some(weights) => weighted_rows(points, weights, k, seed).into(),
        None => seed_rows(points, k, seed).into(),
    }
}

/// [`seed_rows`] with each row's D² multiplied by its weight. `k` is at least 1.
fn weighted_rows(
    points: &impl SeedDistances<Weight = f32>,
    weights: &[f32],
    k: usize,
    seed: u64,
) -> Vec<usize> {
    let rows = points.rows();
    let cancellation = points.cancellation();
    let mut draws = Draws::new(seed);
    let mut nearest = vec![f32::INFINITY; rows];
    nearest.resize(rows.next_multiple_of(BLOCK), 0.0);
    let mut chosen = Vec::new();
    let mut distances = Vec::new();

    let mut candidates = draw_by_mass(&mut draws, rows, |row| weights[row].into(), 1);
    while chosen.len() < k && !candidates.is_empty() && !cancellation.is_cancelled() {
        let count = candidates.len();
        distances.resize(nearest.len() * count, 0.0);
        let mut unweighted_sums = vec![0.0; rows.div_ceil(TASK) * count];
        points.distances(&candidates, &nearest, &mut distances, &mut unweighted_sums);
        let distance =
            |row: usize, trial: usize| distances[(row / BLOCK * count + trial) * BLOCK + row % BLOCK];

        // The winner leaves the least weighted sum of D².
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
        cancellation.advance(1);

        let mass = |row: usize| f64::from(weights[row]) * f64::from(nearest[row]);
        candidates = draw_by_mass(&mut draws, rows, mass, trials(k));
    }
    chosen
}

/// `count` of the rows with replacement, in proportion to their masses; none if all masses are 0. A draw falls to the
/// first row at which the f64 sum of the masses, in ascending row, exceeds it.
pub(crate) fn draw_by_mass(
    draws: &mut Draws,
    rows: usize,
    mass: impl Fn(usize) -> f64,
    count: usize,
) -> Vec<usize> {
    /// Rows between the partial sums that are kept.
    const STEP: usize = 128;

    let mut total = 0.0;
    let mut before = Vec::with_capacity(rows.div_ceil(STEP));
    for first in (0..rows).step_by(STEP) {
        before.push(total);
        total = (first..rows.min(first + STEP)).fold(total, |sum, row| sum + mass(row));
    }

    let draw_one = |_| {
        // The product rounds to less than the total, so some row is found, and it has mass.
        let drawn = draws.unit() * total;
        let step = before.partition_point(|&sum| sum <= drawn) - 1;
        let mut sum = before[step];
        (step * STEP..rows).find(|&row| {
            sum += mass(row);
            sum > drawn
        })
    };
    if total > 0.0 { (0..count).filter_map(draw_one).collect() } else { Vec::new() }
}
