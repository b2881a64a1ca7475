//! Scores rows for one query, eight side by side, with all that the exact ranking needs to decide near ties.
//!
//! A score is a sum in ascending dimension, so each addition waits for the one before. With one row in each lane,
//! eight sums take no longer than one and have the same bits as the scalar loop.

use pulp::{Simd, WithSimd};

use crate::coding::{fetch, wide};
use crate::dense::search::{DenseSearch, count};
use crate::exact::{Candidate, Interval, Refiner};
use crate::platform::aligned::AlignedBuf;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows};
use crate::types::{Metric, Neighbor};

/// Prefetch distance along a row, in quads of columns.
const AHEAD: usize = 20;
/// Rows whose first lines are prefetched before any is scored.
const PREFETCHED_ROWS: usize = 16;
/// Rows that are widened to f32 at a time.
const WIDENED_ROWS: usize = 128;

impl DenseSearch<'_> {
    /// The wanted ones of these rows, nearest first.
    pub(crate) fn rank(&self, query: &[f32], rows: &[u32]) -> Vec<Neighbor> {
        for line in 0..2 {
            for &row in rows.iter().take(PREFETCHED_ROWS) {
                prefetch(self.rows.stored(row as usize), 64 * line);
            }
        }

        let refiner = Refiner::new(self.spec.metric, self.rows, query);
        let nearest = refiner.nearest(self.candidates(&refiner, query, rows), self.spec.goal);
        count(&self.counts.exact, refiner.exact_rows() as usize);
        nearest
    }

    /// These rows with their final scores.
    pub(crate) fn candidates(&self, refiner: &Refiner<'_>, query: &[f32], rows: &[u32]) -> Vec<Candidate> {
        count(&self.counts.scored, rows.len());
        self.level.dispatch(ScoreRows { search: self, refiner, query, rows })
    }
}

struct ScoreRows<'a> {
    search: &'a DenseSearch<'a>,
    refiner: &'a Refiner<'a>,
    query: &'a [f32],
    rows: &'a [u32],
}

impl WithSimd for ScoreRows<'_> {
    type Output = Vec<Candidate>;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Vec<Candidate> {
        let DenseSearch { level, rows: corpus, spec, .. } = *self.search;
        let cpu = Cpu::of(level);

        // Padded to whole quads of columns.
        let mut query = Vec::with_capacity(corpus.dim() + 3);
        query.extend(self.query.iter().map(|&x| f64::from(x)));
        query.extend([0.0; 3]);

        let mut parallel = None;
        let mut scratch = Vec::new();
        let mut candidates = Vec::with_capacity(self.rows.len());
        for rows in self.rows.chunks(WIDENED_ROWS) {
            let values = fetch::rows(level, corpus, rows.iter().map(|&row| row as usize), &mut scratch);
            for first in (0..rows.len()).step_by(8) {
                let [sums, squares] = match spec.metric {
                    Metric::L2 => ordered_sums::<S, true>(simd, cpu, &query, &values[first..]),
                    _ => ordered_sums::<S, false>(simd, cpu, &query, &values[first..]),
                };

                for (lane, &row) in rows[first..].iter().take(8).enumerate() {
                    let mut candidate = self.refiner.scored(row, sums[lane], squares[lane]);
                    if spec.metric == Metric::Cosine && candidate.is_nearly_parallel() {
                        let [unit, vector] = match &mut parallel {
                            Some(vectors) => vectors,
                            None => {
                                parallel.insert([unit_vector(simd, self.query), wide::vector(corpus.dim())])
                            }
                        };
                        wide::widen(values[first + lane], vector);
                        let square = wide::squared_distance(simd, unit, squares[lane].sqrt().recip(), vector);
                        candidate.set_chord(chord(square, wide::gamma(corpus.dim())));
                    }
                    candidates.push(candidate);
                }
            }
        }
        candidates
    }
}

#[inline(always)]
fn unit_vector<S: Simd>(simd: S, values: &[f32]) -> AlignedBuf<f64> {
    let mut unit = wide::vector(values.len());
    wide::widen(values, &mut unit);
    wide::normalise(simd, &mut unit);
    unit
}

/// The cosine minus 1, which is −D²/2, from the computed square of the distance D of two unit vectors.
///
/// # Error bound
/// With γ from [`wide::gamma`], each unit vector is off by γ/2. So D is off by γ, and D²/2 by γD + γ²/2 plus γ/2 of
/// itself. For near copies that is far below the γ of a plain cosine. The bound is twice this, which covers its own
/// rounding.
fn chord(square: f64, gamma: f64) -> Interval {
    Interval { value: -square / 2.0, bound: gamma * (2.0 * square.sqrt() + gamma + square) }
}

/// The two sums that [`Refiner::scored`] takes, for each row. Products of two f32 are exact in f64, so fusing them with
/// the addition changes no bit. Zeros after the last dimension change none either, because no sum is ever −0.
#[inline(always)]
fn ordered_sums<S: Simd, const IS_L2: bool>(
    simd: S,
    cpu: Cpu,
    query: &[f64],
    rows: &[&[f32]],
) -> [[f64; 8]; 2] {
    // Unused lanes repeat the last row.
    let from = |first: usize| EightRows::new(rows[0].len(), |lane| rows[(first + lane).min(rows.len() - 1)]);
    let own = from(0);
    let next = from(8);

    let mut sums = [simd.splat_f64s(0.0); 8];
    let mut squares = [simd.splat_f64s(0.0); 8];
    let quads = rows[0].len().div_ceil(4);
    for (quad, query) in query.as_chunks::<4>().0[..quads].iter().enumerate() {
        // The rows' own lines come first, and then the first ones of the next rows.
        match (quad + AHEAD.min(quads)).checked_sub(quads) {
            None => own.prefetch(quad + AHEAD),
            Some(quad) => next.prefetch(quad),
        }
        for (&q, column) in query.iter().zip(&cpu.columns(&own, quad)) {
            let q = simd.splat_f64s(q);
            let lanes = column.to_f64();
            for (v, &x) in S::as_simd_f64s(&lanes).0.iter().enumerate() {
                if IS_L2 {
                    let difference = simd.sub_f64s(q, x);
                    sums[v] = simd.add_f64s(sums[v], simd.mul_f64s(difference, difference));
                } else {
                    sums[v] = simd.mul_add_f64s(q, x, sums[v]);
                    squares[v] = simd.mul_add_f64s(x, x, squares[v]);
                }
            }
        }
    }

    let mut both = [[0.0; 8]; 2];
    for (out, vectors) in both.iter_mut().zip([sums, squares]) {
        S::as_mut_simd_f64s(out).0.copy_from_slice(&vectors[..8 / S::F64_LANES]);
    }
    both
}
