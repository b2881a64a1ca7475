//! The last step: scores the remaining rows, sixteen side by side, and hands them to the exact ranking.
//!
//! A score is a sum in ascending dimension, so each addition waits for the one before. With one row in each lane,
//! sixteen sums take no longer than one and have the same bits as the scalar loop.

use std::sync::atomic::Ordering::Relaxed;

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::refine::Probe;
use super::{Search, count, fetch, wide};
use crate::exact::{Candidate, Refiner};
use crate::platform::isa::Level;
use crate::simd::lanes::{DEPTH, Lanes, ROWS, transposed};
use crate::simd::stream::prefetch;
use crate::types::{Metric, Neighbor};

/// Rows worth a task of their own.
const ROWS_PER_TASK: usize = 512;

impl Search<'_> {
    /// The wanted ones of these rows, nearest first.
    pub(super) fn rank(&self, query: &[f32], rows: &[u32]) -> Vec<Neighbor> {
        if rows.is_empty() {
            return Vec::new();
        }
        let refiner = Refiner::new(self.spec.metric, self.rows, query);
        self.order(&refiner, self.score(&refiner, query, rows))
    }

    /// These rows with their final scores.
    pub(super) fn score(&self, refiner: &Refiner<'_>, query: &[f32], rows: &[u32]) -> Vec<Candidate> {
        count(&self.counts.scored, rows.len());
        let score = |rows: &[u32]| self.level.dispatch(Score { search: self, refiner, query, rows });
        match rows.len() {
            0 => Vec::new(),
            1..=ROWS_PER_TASK => score(rows),
            _ => rows.par_chunks(ROWS_PER_TASK).flat_map_iter(score).collect(),
        }
    }

    /// The wanted ones of scored rows, nearest first.
    pub(super) fn order(&self, refiner: &Refiner<'_>, candidates: Vec<Candidate>) -> Vec<Neighbor> {
        let nearest = refiner.nearest(candidates, self.spec.goal);
        self.counts.exact.fetch_add(refiner.exact_rows(), Relaxed);
        nearest
    }
}

struct Score<'a> {
    search: &'a Search<'a>,
    refiner: &'a Refiner<'a>,
    query: &'a [f32],
    rows: &'a [u32],
}

impl WithSimd for Score<'_> {
    type Output = Vec<Candidate>;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Vec<Candidate> {
        let Search { level, rows: corpus, spec, .. } = *self.search;
        let mut query = wide::vector(self.query.len());
        wide::widen(self.query, &mut query);
        let (mut room, mut probe) = (Vec::new(), None);
        let mut candidates = Vec::with_capacity(self.rows.len());
        let mut following = self.rows.chunks(ROWS).skip(1);
        for rows in self.rows.chunks(ROWS) {
            let pace = corpus.stored(rows[0] as usize).len() * DEPTH / corpus.dim().max(1);
            let (mut starts, following) = ([&0; ROWS], following.next().unwrap_or_default());
            for (start, &row) in starts.iter_mut().zip(following) {
                *start = corpus.stored(row as usize).first().unwrap_or(&0);
            }
            let next = Next { rows: &starts[..following.len()], pace };
            let values = fetch::rows(level, corpus, rows.iter().map(|&row| row as usize), &mut room);
            // Unused lanes repeat the last row.
            let lanes = std::array::from_fn(|lane| values[lane.min(values.len() - 1)]);
            let [sums, squares] = match spec.metric {
                Metric::L2 => ordered_sums::<S, true>(simd, level, &query, &lanes, &next),
                Metric::Dot | Metric::Cosine => ordered_sums::<S, false>(simd, level, &query, &lanes, &next),
            };
            for (lane, &row) in rows.iter().enumerate() {
                let mut candidate = self.refiner.scored(row, sums[lane], squares[lane]);
                if spec.metric == Metric::Cosine && candidate.is_nearly_parallel() {
                    // Not `get_or_insert_with`: a closure may be compiled without the instruction set.
                    let probe = match &mut probe {
                        Some(probe) => probe,
                        none => none.insert(Probe::new(simd, Metric::Cosine, self.query)),
                    };
                    candidate.set_chord(probe.key(simd, values[lane]));
                }
                candidates.push(candidate);
            }
        }
        candidates
    }
}

/// The first bytes of the rows that are scored next, and the bytes that [`DEPTH`] of their components take.
struct Next<'a> {
    rows: &'a [&'a u8],
    pace: usize,
}

/// The two sums that [`Refiner::scored`] takes, for each row. Products of two f32 are exact in f64, so fusing them with
/// the addition changes no bit. Zeros after the last dimension change none either, because no sum is ever −0.
///
/// The rows lie anywhere in memory, so the stored bytes of the `next` ones are prefetched meanwhile.
#[inline(always)]
fn ordered_sums<S: Simd, const IS_L2: bool>(
    simd: S,
    level: Level,
    query: &[f64],
    rows: &[&[f32]; ROWS],
    next: &Next<'_>,
) -> [[f64; ROWS]; 2] {
    let (dim, query) = (rows[0].len(), query.as_chunks::<DEPTH>().0);
    let mut parts: [&[[f32; DEPTH]]; ROWS] = [&[]; ROWS];
    for (parts, row) in parts.iter_mut().zip(rows) {
        *parts = &row.as_chunks().0[..dim / DEPTH];
    }
    // No instruction set has fewer than two lanes; vectors beyond the sixteenth lane stay unused.
    let mut sums = [[simd.splat_f64s(0.0); ROWS / 2]; 2];
    for (index, query) in query[..dim / DEPTH].iter().enumerate() {
        let mut part = [&parts[0][index]; ROWS];
        for lane in 0..ROWS {
            part[lane] = &parts[lane][index];
        }
        for &row in next.rows {
            prefetch(row, index * next.pace);
        }
        add_part::<S, IS_L2>(simd, query, &transposed(level, part), &mut sums);
    }
    if !dim.is_multiple_of(DEPTH) {
        let mut rests = [[0.0; DEPTH]; ROWS];
        for (rest, row) in rests.iter_mut().zip(rows) {
            rest[..dim % DEPTH].copy_from_slice(row.as_chunks::<DEPTH>().1);
        }
        add_part::<S, IS_L2>(simd, &query[dim / DEPTH], &transposed(level, rests.each_ref()), &mut sums);
    }
    let mut both = [[0.0; ROWS]; 2];
    for (out, vectors) in both.iter_mut().zip(sums) {
        S::as_mut_simd_f64s(out).0.copy_from_slice(&vectors[..ROWS / S::F64_LANES]);
    }
    both
}

#[inline(always)]
fn add_part<S: Simd, const IS_L2: bool>(
    simd: S,
    query: &[f64; DEPTH],
    part: &Lanes,
    [sums, squares]: &mut [[S::f64s; ROWS / 2]; 2],
) {
    for (&q, values) in query.iter().zip(part) {
        let mut lanes = [0.0; ROWS];
        wide::widen(values, &mut lanes);
        let (q, lanes) = (simd.splat_f64s(q), S::as_simd_f64s(&lanes).0);
        for v in 0..ROWS / S::F64_LANES {
            if IS_L2 {
                let difference = simd.sub_f64s(q, lanes[v]);
                sums[v] = simd.add_f64s(sums[v], simd.mul_f64s(difference, difference));
            } else {
                sums[v] = simd.mul_add_f64s(q, lanes[v], sums[v]);
                squares[v] = simd.mul_add_f64s(lanes[v], lanes[v], squares[v]);
            }
        }
    }
}
