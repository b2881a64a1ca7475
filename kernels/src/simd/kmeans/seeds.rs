//! Distances from all rows to the candidate seeds. A distance stays infinite if the int8 filter proves that the
//! candidate is no nearer than the row's current seed.

use std::ops::Range;

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::{Rows, greatest_code};
use crate::kmeans::{BLOCK, DensePoints, TASK, potential};
use crate::platform::isa::compiled_for;
use crate::simd::lanes::{DEPTH, Pairs, Parts, ROWS, transposed};
use crate::simd::nearest::{ByteCentroids, BytePoints, Gain, perhaps_gains, perhaps_nearer};
use crate::simd::stream::prefetch;

/// Lines of a row that are asked for; the processor sees by itself that more are wanted.
const LINES: usize = 16;
/// Values of a cache line.
const LINE: usize = 16;

/// With so many candidates there are over 400 seeds, and each comes near few rows.
const MANY_TRIALS: usize = 8;
/// The share of the sum of D² by which a candidate must be behind to lose. An f64 sum of at most 2³² terms that are not
/// negative is off by less than 2⁻²¹ of itself, and four such sums are compared.
const MARGIN: f64 = 1.0 / (1 << 19) as f64;

/// The candidates of one seed.
pub(super) struct Seeds<'a> {
    rows: &'a Rows<'a>,
    trials: usize,
    /// The candidates, scaled.
    scaled: Vec<f32>,
    /// None where the rows have no bytes.
    bytes: Option<ByteCentroids>,
}

impl<'a> Seeds<'a> {
    pub(super) fn new(rows: &'a Rows<'a>, candidates: &'a [usize]) -> Self {
        let centroids = || candidates.iter().map(|&row| rows.points.row(row));
        let most = greatest_code(rows.level, rows.points.dim(), candidates.len() >= MANY_TRIALS);
        let bytes = (!rows.bytes.is_empty())
            .then(|| ByteCentroids::round_up_to(most, &rows.frame, true, centroids()));
        let scaled = centroids().flatten().map(|&c| rows.points.scaled(c)).collect();
        Self { rows, trials: candidates.len(), scaled, bytes }
    }

    /// Fills `out` and `sums` for the candidates that may take the most off the sum of the D² so far, and makes the others' sums
    /// infinite. Returns `false`, and fills nothing, where the rows have no bytes.
    ///
    /// Candidates are computed in descending order of their bounds, until a bound is below a gain that is known.
    pub(super) fn distances_of_best(&self, padded: &[f32], out: &mut [f32], sums: &mut [f64]) -> bool {
        let (Some(bytes), Rows { level, bytes: points, .. }) = (&self.bytes, self.rows) else { return false };
        let (trials, to_frame) = (self.trials, DensePoints::unscaled_square());
        let nearest = &padded[..self.rows.points.rows()];
        let bound = |(nearest, points): (&[f32], &BytePoints)| {
            let squares: Vec<f32> = nearest.iter().map(|&square| square * to_frame).collect();
            (perhaps_gains(*level, points, bytes, &squares), sum(nearest))
        };
        let tasks = nearest.par_chunks(TASK).zip(points);
        let (gains, totals): (Vec<Vec<Gain>>, Vec<f64>) = tasks.map(bound).unzip();
        let margin = MARGIN * totals.iter().sum::<f64>();
        let most =
            |trial: usize| gains.iter().map(|gains| gains[trial].most).sum::<f64>() / f64::from(to_frame);
        let mut order: Vec<(usize, f64)> = (0..trials).map(|trial| (trial, most(trial))).collect();
        order.sort_by(|a, b| b.1.total_cmp(&a.1));
        let mut best = 0.0f64;
        sums.fill(f64::INFINITY);
        for (trial, most) in order {
            // A bound that is no number rules nothing out.
            if most + margin < best {
                continue;
            }
            let tasks = padded.par_chunks(TASK).zip(out.par_chunks_mut(TASK * trials));
            let tasks = tasks.zip(sums.par_chunks_exact_mut(trials)).enumerate();
            let gains = tasks.map(|(task, ((nearest, out), sums))| {
                let near: Vec<_> = gains[task][trial].rows.iter().map(|&row| (row, trial as u32)).collect();
                out.as_chunks_mut().0[trial..]
                    .iter_mut()
                    .step_by(trials)
                    .for_each(|block| *block = [f32::INFINITY; BLOCK]);
                level.dispatch(Exact { seeds: self, first: task * TASK, near: &near, out: &mut *out });
                sums[trial] = compiled_for(
                    Some(*level),
                    #[inline(always)]
                    || potential(nearest, out, trial, trials),
                );
                let gain = |pair: &(u32, u32)| {
                    f64::from(nearest[pair.0 as usize]) - f64::from(out[slot(pair, trials)])
                };
                near.iter().map(|pair| gain(pair).max(0.0)).sum::<f64>()
            });
            best = best.max(gains.sum());
        }
        true
    }

    /// Fills the blocks `out` of the rows `rows`, whose bytes are `points` and which have `nearest` so far.
    pub(super) fn distances(
        &self,
        rows: Range<usize>,
        points: Option<&BytePoints>,
        nearest: &[f32],
        out: &mut [f32],
    ) {
        out.fill(f32::INFINITY);
        let mut near = Vec::new();
        if let (Some(points), Some(bytes)) = (points, &self.bytes) {
            let to_frame = DensePoints::unscaled_square();
            let squares: Vec<f32> = nearest.iter().map(|&square| square * to_frame).collect();
            perhaps_nearer(self.rows.level, points, bytes, &squares, &mut near);
        } else {
            let trials = 0..self.trials as u32;
            near.extend((0..rows.len() as u32).flat_map(|row| trials.clone().map(move |trial| (row, trial))));
        }
        self.rows.level.dispatch(Exact { seeds: self, first: rows.start, near: &near, out });
    }
}

/// The sum in f64, in any order.
fn sum(values: &[f32]) -> f64 {
    let (blocks, rest) = values.as_chunks::<8>();
    let add = |sums: [f64; 8], block: &[f32; 8]| std::array::from_fn(|i| sums[i] + f64::from(block[i]));
    blocks.iter().fold([0.0; 8], add).into_iter().chain(rest.iter().copied().map(f64::from)).sum()
}

/// Where the distance of a row of a task from a candidate is written.
#[inline(always)]
const fn slot(&(row, trial): &(u32, u32), trials: usize) -> usize {
    (row as usize / BLOCK * trials + trial as usize) * BLOCK + row as usize % BLOCK
}

/// Computes the distances of the pairs `near` of a row, counted from `first`, and a candidate.
struct Exact<'a> {
    seeds: &'a Seeds<'a>,
    first: usize,
    near: &'a [(u32, u32)],
    out: &'a mut [f32],
}

impl WithSimd for Exact<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { seeds, first, near, out } = self;
        let Seeds { rows, trials, .. } = *seeds;
        let dim = rows.points.dim();
        let row = |&(row, _): &(u32, u32)| rows.points.row(first + row as usize);
        let candidate = |&(_, trial): &(u32, u32)| &seeds.scaled[trial as usize * dim..][..dim];
        for (group, next) in near.chunks(ROWS).zip(near.chunks(ROWS).skip(1).chain([&[][..]])) {
            // Rows lie far apart: the next ones are asked for in time.
            for pair in next {
                for line in row(pair).chunks(LINE).take(LINES) {
                    prefetch(&line[0], 0);
                }
            }
            // Behind the last pair it again.
            let pairs = std::array::from_fn(|lane| {
                let pair = &group[lane.min(group.len() - 1)];
                (row(pair), candidate(pair))
            });
            for (pair, square) in group.iter().zip(squares(simd, rows, &pairs)) {
                out[slot(pair, trials)] = square;
            }
        }
    }
}

/// D² of each pair of a row and a scaled candidate: one chain of fused multiply-adds of (x − c), in ascending
/// dimension. Zeros leave it as it is.
#[inline(always)]
fn squares<S: Simd>(simd: S, rows: &Rows<'_>, pairs: &Pairs<'_>) -> [f32; ROWS] {
    let mut sums = [0.0f32; ROWS];
    let (parts, factors) = (Parts::new(pairs), rows.points.factors());
    let factors = [simd.splat_f32s(factors[0]), simd.splat_f32s(factors[1])];
    for part in 0..parts.len() {
        let [x, c] = parts.get(part);
        let mut differences = [[0.0; DEPTH]; ROWS];
        for row in 0..ROWS {
            // As a plain loop this is compiled to scalar code.
            let out = S::as_mut_simd_f32s(&mut differences[row]).0;
            let (x, c) = (S::as_simd_f32s(x[row]).0, S::as_simd_f32s(c[row]).0);
            for v in 0..DEPTH / S::F32_LANES {
                out[v] = simd.sub_f32s(simd.mul_f32s(simd.mul_f32s(x[v], factors[0]), factors[1]), c[v]);
            }
        }
        for differences in transposed(rows.level, differences.each_ref()) {
            for (sum, difference) in sums.iter_mut().zip(differences) {
                *sum = difference.mul_add(difference, *sum);
            }
        }
    }
    sums
}
