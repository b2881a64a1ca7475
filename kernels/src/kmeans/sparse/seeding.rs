//! Greedy k-means++ on sparse rows, with the seeds of [`float_seeds`](crate::kmeans::float_seeds).
//!
//! The *gain* of a candidate is by how much it would lower the potential, the weighted sum of D². [`Shard`]s of rows
//! bound each gain from the candidate's own columns. Only the leading candidates get the reference's distances.
//!
//! # Error bound
//! The reference compares potentials that are summed in f64. Over n rows, such a sum and a gain are each within
//! (n + 2) · 2⁻⁵³ P of the real number, where P is the present potential. So a candidate loses if its gain is more than
//! four times that below another's. The code allows twice as much, and decides between closer candidates by the
//! reference's own sums.

use rayon::prelude::*;

use super::SparsePoints;
use super::index::InvertedIndex;
use super::shard::{Candidate, Improvement, ScaledRows, Shard};
use crate::kmeans::draws::Draws;
use crate::kmeans::{BLOCK, Points, TASK, draw_by_mass, draw_rows, potential, trials};
use crate::simd::with_narrow_integers;

/// Rows whose keys and common columns stay in the cache from one candidate to the next.
const SHARD_ROWS: usize = 16 * TASK;

/// How the rows are indexed. The seeds do not depend on it.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    /// A multiple of [`TASK`].
    pub(super) shard_rows: usize,
    /// Without the memory for all indexes, each is built again whenever it is used.
    pub(super) keeps_indexes: bool,
}

impl Plan {
    pub(super) fn new(points: &SparsePoints<'_>, k: usize) -> Self {
        let threads = rayon::current_num_threads();
        // Each shard has a table of all columns. Together they must not outweigh both the rows and the centroids.
        let most_shards = (points.entries / points.dim).max(1).next_multiple_of(threads.min(k));
        let shards = points.rows().div_ceil(SHARD_ROWS).next_multiple_of(threads).min(most_shards);
        Self {
            shard_rows: points.rows().div_ceil(shards).next_multiple_of(TASK),
            keeps_indexes: points
                .cancellation
                .budget
                .allows(points.entries * InvertedIndex::MAX_BYTES_PER_ENTRY),
        }
    }
}

/// At most `k` rows in the order chosen, for `k` from 1 to the number of rows.
pub(super) fn seed_rows(points: &SparsePoints<'_>, k: usize, seed: u64, plan: Plan) -> Vec<usize> {
    let mut draws = Draws::new(seed);
    let mut chosen = match points.weights {
        Some(weights) => draw_by_mass(&mut draws, points.rows(), |row| weights[row].into(), 1),
        None => vec![draws.below(points.rows() as u64) as usize],
    };
    points.cancellation.advance(1);
    if k == 1 {
        return chosen;
    }

    let rows = ScaledRows::new(points);
    let Some(mut seeder) = Seeder::new(&rows, plan, chosen[0]) else { return chosen };
    while chosen.len() < k && !points.cancellation.is_cancelled() {
        let candidates = without_copies(points, &seeder.draw(&mut draws, trials(k)));
        let Some(winner) = seeder.best_of(&candidates) else { break };
        seeder.accept(&winner);
        chosen.push(candidates[winner.position]);
        points.cancellation.advance(1);
    }
    chosen
}

/// The first of each set of equal rows. The others would tie with it, and lose.
fn without_copies(points: &SparsePoints<'_>, rows: &[usize]) -> Vec<usize> {
    let mut distinct = Vec::with_capacity(rows.len());
    for &row in rows {
        if distinct.iter().all(|&earlier| points.row(earlier) != points.row(row)) {
            distinct.push(row);
        }
    }
    distinct
}

/// What choosing a candidate would do.
struct Trial {
    /// Its position among the candidates.
    position: usize,
    gain: f64,
    /// One for each shard.
    improvements: Vec<Improvement>,
}

struct Seeder<'a> {
    rows: &'a ScaledRows<'a>,
    shard_rows: usize,
    shards: Vec<Shard<'a>>,
    /// D² of each row, padded with zeros to whole blocks.
    nearest: Vec<f32>,
    /// The potential of each [`TASK`] of rows.
    sums: Vec<f64>,
}

impl<'a> Seeder<'a> {
    /// The state after the first seed; `None` if the call is cancelled.
    fn new(rows: &'a ScaledRows<'a>, plan: Plan, first_seed: usize) -> Option<Self> {
        let points = rows.points;
        let Plan { shard_rows, keeps_indexes } = plan;
        let first_seed = rows.candidate(first_seed);
        let mut nearest = vec![0.0; points.rows().next_multiple_of(BLOCK)];
        let mut sums = vec![0.0; points.rows().div_ceil(TASK)];

        let parts = nearest.par_chunks_mut(shard_rows).zip(sums.par_chunks_mut(shard_rows / TASK));
        let shards = parts.enumerate().map(|(shard, (nearest, sums))| {
            if points.cancellation.is_cancelled() {
                return None;
            }
            let range = shard * shard_rows..points.rows().min((shard + 1) * shard_rows);
            rows.distances(range.clone(), &first_seed, nearest);
            sum_tasks(points, range.start, nearest, sums);
            Some(Shard::new(rows, range, keeps_indexes))
        });
        let shards = shards.collect::<Option<_>>()?;
        Some(Self { rows, shard_rows, shards, nearest, sums })
    }

    /// The next candidates; none if every row lies on a seed.
    fn draw(&self, draws: &mut Draws, count: usize) -> Vec<usize> {
        let Some(weights) = self.rows.points.weights else {
            return draw_rows(draws, &self.nearest, &self.sums, count).unwrap_or_default();
        };
        draw_by_mass(
            draws,
            weights.len(),
            |row| f64::from(weights[row]) * f64::from(self.nearest[row]),
            count,
        )
    }

    /// The candidate that leaves the least potential; ties go to the first.
    fn best_of(&mut self, candidates: &[usize]) -> Option<Trial> {
        let candidates: Vec<_> = candidates.iter().map(|&row| self.rows.candidate(row)).collect();
        let bounds = self.gain_bounds(&candidates);
        let mut order: Vec<usize> = (0..candidates.len()).collect();
        order.sort_by(|&a, &b| bounds[b].total_cmp(&bounds[a]));
        let margin = 4.0 * (self.nearest.len() + 2) as f64 * f64::EPSILON * self.sums.iter().sum::<f64>();

        let (&leader, rivals) = order.split_first()?;
        let mut best = self.trial(&candidates, leader);
        for &position in rivals {
            if bounds[position] < best.gain - margin {
                break;
            }
            let rival = self.trial(&candidates, position);
            let wins = if (rival.gain - best.gain).abs() > margin {
                rival.gain > best.gain
            } else {
                (self.potential_after(&rival), rival.position) < (self.potential_after(&best), best.position)
            };
            if wins {
                best = rival;
            }
        }
        Some(best)
    }

    /// An upper bound of each candidate's gain.
    fn gain_bounds(&mut self, candidates: &[Candidate<'_>]) -> Vec<f64> {
        let shards = self.shards.par_iter_mut().zip(self.nearest.par_chunks(self.shard_rows));
        let parts: Vec<_> = shards.map(|(shard, nearest)| shard.gain_bounds(candidates, nearest)).collect();
        (0..candidates.len()).map(|position| parts.iter().map(|part| part[position]).sum()).collect()
    }

    fn trial(&mut self, candidates: &[Candidate<'_>], position: usize) -> Trial {
        let shards = self.shards.par_iter_mut().zip(self.nearest.par_chunks(self.shard_rows));
        let improvements: Vec<_> =
            shards.map(|(shard, nearest)| shard.improvement(&candidates[position], nearest)).collect();
        Trial { position, gain: improvements.iter().map(|part| part.gain).sum(), improvements }
    }

    /// The potential that a trial leaves, with the reference's bits.
    fn potential_after(&self, trial: &Trial) -> f64 {
        let mut nearest = self.nearest.clone();
        for (nearest, improvement) in nearest.chunks_mut(self.shard_rows).zip(&trial.improvements) {
            improvement.apply(nearest);
        }
        match self.rows.points.weights {
            Some(weights) => weighted_potential(weights, &nearest),
            None => nearest.chunks(TASK).map(task_potential).sum(),
        }
    }

    fn accept(&mut self, winner: &Trial) {
        let nearest = self.nearest.par_chunks_mut(self.shard_rows);
        let sums = self.sums.par_chunks_mut(self.shard_rows / TASK);
        let parts = (&mut self.shards, &winner.improvements, nearest, sums).into_par_iter();
        parts.enumerate().for_each(|(number, (shard, improvement, nearest, sums))| {
            shard.accept(improvement, nearest);
            sum_tasks(self.rows.points, number * self.shard_rows, nearest, sums);
        });
    }
}

/// Writes the potential of each [`TASK`] of rows from `first_row` on.
fn sum_tasks(points: &SparsePoints<'_>, first_row: usize, nearest: &[f32], sums: &mut [f64]) {
    with_narrow_integers!(points.level, |_| {
        for (task, nearest) in nearest.chunks(TASK).enumerate() {
            sums[task] = match points.weights {
                Some(weights) => weighted_potential(&weights[first_row + task * TASK..], nearest),
                None => task_potential(nearest),
            };
        }
    });
}

#[inline(always)]
fn task_potential(nearest: &[f32]) -> f64 {
    potential(nearest, nearest, 0, 1)
}

fn weighted_potential(weights: &[f32], nearest: &[f32]) -> f64 {
    weights.iter().zip(nearest).map(|(&weight, &square)| f64::from(weight) * f64::from(square)).sum()
}
