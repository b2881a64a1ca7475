//! Greedy k-means++ with the draws and the choices of the [reference](crate::kmeans::float_seeds).
//!
//! A candidate's *gain* is what it takes off the sum of D². One pass of a [`GainFilter`] bounds the gains of all
//! candidates. They are then computed in descending order of those bounds, until a bound is below a gain that is known.
//! Only candidates whose gains nearly tie are compared by the reference's own sums.
//!
//! Each thread has a [`Shard`] of the rows, and a step writes only the rows that its winner comes near. A shard's
//! filter uses bounding boxes for short rows ([`narrow`]) and byte codes for long ones ([`wide`]).

mod narrow;
#[cfg(test)]
mod tests;
mod wide;
mod z_order;

use rayon::prelude::*;

use super::SimdPoints;
use crate::coding::{Rounding, TINY};
use crate::kmeans::draws::Draws;
use crate::kmeans::nearest::{self, UNDECIDED, decide_rest};
use crate::kmeans::{BLOCK, Points, Seeds, TASK, draw_by_mass, draw_rows, potential, trials};
use crate::simd::f32x8::Cpu;
use crate::types::Metric;

/// A shard with fewer values takes less time than waking a thread.
const MIN_SHARD_VALUES: usize = if cfg!(test) { 1 } else { 1 << 16 };

/// A row of a shard, and its squared distance from a candidate by the reference's chain of fused multiply-adds.
#[derive(Debug, Clone, Copy)]
struct NearRow {
    row: u32,
    square: f32,
}

/// Finds the rows of one shard that a candidate may be as near to as their nearest seed.
trait GainFilter: Send + Sync {
    /// At least the gain of each candidate, given the D² of the shard's rows.
    fn bound_gains(&mut self, candidates: &[&[f32]], squares: &[f32]) -> Vec<f64>;

    /// Lists those rows for one of these candidates.
    fn near(&self, trial: usize, candidate: &[f32], out: &mut Vec<NearRow>);

    /// Notes that this one has become a seed.
    fn accept(&mut self, _trial: usize, _candidate: &[f32]) {}
}

/// The consecutive rows that one thread filters.
struct Shard<'a> {
    filter: Box<dyn GainFilter + 'a>,
    /// The rows near the best candidate so far, and near the one that is being tried.
    best: Vec<NearRow>,
    tried: Vec<NearRow>,
}

/// From 1 to `k` seeds, and the nearest one of each row. `k` is between 1 and the number of rows.
pub(super) fn seeds(rows: &SimdPoints<'_>, k: usize, seed: u64) -> Seeds {
    let mut seeder = FilteredSeeder::new(rows, k);
    let mut draws = Draws::new(seed);
    let mut chosen = Vec::new();
    let mut candidates = match rows.points.weights() {
        Some(weights) => draw_by_mass(&mut draws, weights.len(), |row| weights[row].into(), 1),
        None => vec![draws.below(rows.rows() as u64) as usize],
    };
    while !candidates.is_empty() {
        chosen.push(seeder.choose(&candidates, chosen.len() as u32));
        rows.cancellation.advance(1);
        if chosen.len() == k || rows.cancellation.is_cancelled() {
            break;
        }
        candidates = seeder.draw(&mut draws, trials(k));
    }

    // Only the rows for which two seeds nearly tie still need a label.
    let mut labels = seeder.labels;
    let centroids = rows.gather(&chosen);
    drop(seeder.shards);
    decide_rest(rows.points.view(), &mut labels, |rest| {
        nearest::labels(rows.level, Metric::L2, rows.view_of(&centroids), rest, &rows.cancellation)
    });
    Seeds { rows: chosen, assignments: Some(labels) }
}

/// The distances and labels that the seeds so far have left.
struct FilteredSeeder<'a> {
    rows: &'a SimdPoints<'a>,
    shards: Vec<Shard<'a>>,
    /// Rows of a shard: whole tasks.
    shard_rows: usize,
    /// D² of each row, padded with zeros to whole blocks.
    squares: Vec<f32>,
    /// Σ D² of each task. Without weights these are the reference's sums.
    sums: Vec<f64>,
    /// The nearest seed of each row, or [`UNDECIDED`] where two are within rounding of each other.
    labels: Vec<u32>,
}

impl<'a> FilteredSeeder<'a> {
    fn new(rows: &'a SimdPoints<'a>, k: usize) -> Self {
        let view = rows.points.view();
        let count = rows.rows();
        let shards = (count * view.dim() / MIN_SHARD_VALUES).clamp(1, rayon::current_num_threads());
        let shard_rows = count.div_ceil(shards).next_multiple_of(TASK);

        let is_narrow =
            view.direct().is_some_and(|view| narrow::is_preferred(view, k, rows.cancellation.budget));
        let shard = |first: usize| {
            let view = view.slice(first, shard_rows.min(count - first));
            let weights = rows.points.weights().map(|weights| &weights[first..][..view.rows()]);
            let filter: Box<dyn GainFilter> = if is_narrow && let Some(view) = view.direct() {
                Box::new(narrow::BoxFilter::new(rows, view, weights, k))
            } else {
                Box::new(wide::CodeFilter::new(rows, view, weights))
            };
            Shard { filter, best: Vec::new(), tried: Vec::new() }
        };
        let shards = (0..count).into_par_iter().step_by(shard_rows).map(shard).collect();

        let mut squares = vec![f32::INFINITY; count.next_multiple_of(BLOCK)];
        squares[count..].fill(0.0);
        Self {
            rows,
            shards,
            shard_rows,
            squares,
            sums: vec![0.0; count.div_ceil(TASK)],
            labels: vec![0; count],
        }
    }

    /// The candidates for the next seed; none if every D² is 0.
    fn draw(&self, draws: &mut Draws, trials: usize) -> Vec<usize> {
        match self.rows.points.weights() {
            Some(weights) => {
                let mass = |row: usize| f64::from(weights[row]) * f64::from(self.squares[row]);
                draw_by_mass(draws, weights.len(), mass, trials)
            }
            None => draw_rows(draws, &self.squares, &self.sums, trials).unwrap_or_default(),
        }
    }

    /// Makes the candidate that leaves the least sum of D² the seed `id`, with ties to the first, and returns its row.
    ///
    /// # Error bound
    /// An f64 sum of n terms that are not negative is off by less than n · 2⁻⁵³ of itself. Two gains and two of the
    /// reference's sums are compared, and none exceeds the present total. A lead of twice those four errors decides.
    fn choose(&mut self, drawn: &[usize], id: u32) -> usize {
        let view = self.rows.points.view();
        let values = Vec::from_iter(drawn.iter().map(|&row| view.row(row)));
        // A repeated candidate would tie with its first copy.
        let distinct = Vec::from_iter((0..drawn.len()).filter(|&at| !values[..at].contains(&values[at])));
        let candidates: Vec<&[f32]> = distinct.iter().map(|&at| &*values[at]).collect();

        let margin = self.sums.iter().sum::<f64>() * (view.rows() + BLOCK) as f64 * 4.0 * f64::EPSILON;
        let mut winner = 0;
        let mut best = f64::NEG_INFINITY;
        for (trial, bound) in self.bound_gains(&candidates) {
            if bound + margin < best {
                break;
            }
            let gain = self.try_candidate(trial, candidates[trial]);
            let wins = if (gain - best).abs() > margin {
                gain > best
            } else {
                let tried_potential = self.potential(|shard| &shard.tried);
                let best_potential = self.potential(|shard| &shard.best);
                (tried_potential, trial) < (best_potential, winner)
            };
            if wins {
                winner = trial;
                best = gain;
                for shard in &mut self.shards {
                    std::mem::swap(&mut shard.best, &mut shard.tried);
                }
            }
        }

        self.accept(winner, candidates[winner], id);
        drawn[distinct[winner]]
    }

    /// Each trial with a bound on its gain, the greatest first.
    fn bound_gains(&mut self, candidates: &[&[f32]]) -> Vec<(usize, f64)> {
        let shards = self.shards.par_iter_mut().zip(self.squares.par_chunks(self.shard_rows));
        let parts: Vec<_> =
            shards.map(|(shard, squares)| shard.filter.bound_gains(candidates, squares)).collect();

        let total = |trial: usize| (trial, parts.iter().map(|gains| gains[trial]).sum());
        let mut bounds: Vec<(usize, f64)> = (0..candidates.len()).map(total).collect();
        bounds.sort_by(|a, b| b.1.total_cmp(&a.1));
        bounds
    }

    /// Fills each shard's `tried`, and returns the gain.
    fn try_candidate(&mut self, trial: usize, candidate: &[f32]) -> f64 {
        let gains = self.shards.par_iter_mut().enumerate().map(|(number, shard)| {
            shard.tried.clear();
            shard.filter.near(trial, candidate, &mut shard.tried);
            let gain = |near: &NearRow| {
                let row = number * self.shard_rows + near.row as usize;
                let decrease = f64::from(self.squares[row]) - f64::from(near.square);
                self.rows.points.weight(row) * decrease.max(0.0)
            };
            shard.tried.iter().map(gain).sum::<f64>()
        });
        gains.sum()
    }

    /// The reference's sum of D², had the listed rows these distances.
    fn potential(&self, list: impl for<'s> Fn(&'s Shard<'_>) -> &'s [NearRow]) -> f64 {
        let mut squares = self.squares.clone();
        for (shard, squares) in self.shards.iter().zip(squares.chunks_mut(self.shard_rows)) {
            for near in list(shard) {
                squares[near.row as usize] = near.square.min(squares[near.row as usize]);
            }
        }

        match self.rows.points.weights() {
            Some(weights) => weighted_sum(weights, &squares),
            None => squares.chunks(TASK).map(|squares| task_sum(self.rows, squares)).sum(),
        }
    }

    /// Applies each shard's `best`. D² is the least chain of all earlier seeds, so a seed that is surely nearer than
    /// that is the nearest, and one that is surely farther changes no label.
    fn accept(&mut self, trial: usize, candidate: &[f32], id: u32) {
        let rows = self.rows;
        let len = self.shard_rows;
        let rounding = Rounding::of_chain(candidate.len());
        let parts = self.squares.par_chunks_mut(len).zip(self.labels.par_chunks_mut(len));
        let shards = self.shards.par_iter_mut().zip(self.sums.par_chunks_mut(len / TASK));

        shards.zip(parts).enumerate().for_each(|(number, ((shard, sums), (squares, labels)))| {
            shard.filter.accept(trial, candidate);

            let mut is_changed = vec![false; sums.len()];
            for &NearRow { row, square } in &shard.best {
                let row = row as usize;
                let old = squares[row];
                if !rounding.surely_less(old, square) {
                    labels[row] = if rounding.surely_less(square, old) { id } else { UNDECIDED };
                    squares[row] = if square < old { square } else { old };
                    is_changed[row / TASK] = true;
                }
            }

            for (task, squares) in squares.chunks(TASK).enumerate().filter(|&(task, _)| is_changed[task]) {
                sums[task] = match rows.points.weights() {
                    Some(weights) => weighted_sum(&weights[number * len + task * TASK..], squares),
                    None => task_sum(rows, squares),
                };
            }
        });
    }
}

/// Σ D² of one task, in the reference's order.
fn task_sum(rows: &SimdPoints<'_>, squares: &[f32]) -> f64 {
    Cpu::of(rows.level).run(
        #[inline(always)]
        || potential(squares, squares, 0, 1),
    )
}

fn weighted_sum(weights: &[f32], squares: &[f32]) -> f64 {
    weights.iter().zip(squares).map(|(&weight, &square)| f64::from(weight) * f64::from(square)).sum()
}

/// The weights of a shard for a filter's f32 sums of gains.
struct GainWeights {
    /// At most 1, so that no product overflows, and rounded up. Empty without weights.
    relative: Vec<[f32; 8]>,
    /// The greatest weight.
    unit: f64,
    rows: usize,
}

impl GainWeights {
    /// The most additions of one f32 sum of gains.
    const MAX_TERMS: usize = 256;

    /// Lays out the weights of this many `rows` in this `order`, padded to `len`.
    fn new(rows: usize, weights: Option<&[f32]>, order: impl Iterator<Item = usize>, len: usize) -> Self {
        let Some(weights) = weights else {
            return Self { relative: Vec::new(), unit: 1.0, rows };
        };

        let unit = weights.iter().copied().fold(0.0, f32::max);
        let mut relative = vec![[0.0; 8]; len / 8];
        for (out, row) in relative.as_flattened_mut().iter_mut().zip(order) {
            *out = (weights[row] / unit).max(f32::MIN_POSITIVE).next_up();
        }
        Self { relative, unit: unit.into(), rows }
    }

    /// At least the gain whose f32 sums add up to `sum`. No term is negative, so [`Rounding`] applies.
    fn upper(&self, sum: f64) -> f64 {
        let relative = f64::from(Rounding::of_chain(Self::MAX_TERMS).relative);
        (sum * (1.0 + relative) + self.rows as f64 * f64::from(TINY)) * self.unit
    }
}
