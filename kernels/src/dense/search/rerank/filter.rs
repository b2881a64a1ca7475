//! The f32 filter: bounds the keys of single pairs from the rows themselves.
//!
//! # Error bound
//! No term passes through more than dim / 16 + 8 roundings. With that depth, [`bounds`] shows that a dot product of
//! ordinary vectors is off by less than ε‖q‖‖x‖, and their cosine by less than ε. A squared distance has no negative
//! term, so it is off by less than ε of itself, plus [`TINY`] for underflow.

use super::{Pair, level_for, squares};
use crate::coding::{TINY, fetch};
use crate::dense::search::float::bounds;
use crate::dense::search::shortlist::{Shortlist, below, enclose};
use crate::dense::search::{DenseSearch, QueryRow, count};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::{F32x16, FloatSimd, with_floats};
use crate::types::Metric;

/// Prefetch distance, in pairs.
const AHEAD: usize = 3;
/// Pairs that are summed before any becomes a bound, so that no sum waits for a root or a mispredicted branch.
const BLOCK: usize = 32;

/// The lower and the upper bound of a key.
pub(super) type Bounds = (f32, f32);

impl DenseSearch<'_> {
    /// Offers each pair to the shortlist of its query.
    pub(in crate::dense) fn filter(&self, queries: &[QueryRow<'_>], pairs: &[Pair], lists: &mut [Shortlist]) {
        self.bound(queries, pairs, |pair, key| lists[pair.query as usize].offer(pair.row, key));
    }

    /// Those of the rows whose score may reach `limit`.
    pub(crate) fn reaching(&self, query: &[f32], rows: &[u32], limit: f64) -> Vec<u32> {
        let square = squares(self.level, &[query])[0];
        let query = QueryRow { index: 0, values: query, square, limit: Some(limit) };
        let pairs = Vec::from_iter(rows.iter().map(|&row| Pair { row, query: 0 }));
        let cutoff = self.cutoff_of(query.limit);

        let mut reaching = Vec::new();
        self.bound(&[query], &pairs, |pair, (_, upper)| {
            if !below(upper, cutoff) {
                reaching.push(pair.row);
            }
        });
        reaching
    }

    /// Calls `take` with each pair and the bounds of its key.
    pub(super) fn bound(&self, queries: &[QueryRow<'_>], pairs: &[Pair], mut take: impl FnMut(Pair, Bounds)) {
        let dim = self.rows.dim();
        let mut scratch = self.rows.scratch();
        let epsilon = f64::from(bounds::epsilon(dim, dim / 16 + 8));
        count(&self.counts.candidates, pairs.len());

        let level = level_for(self.level, pairs.len());
        let mut sums = [[0.0; 2]; BLOCK];
        for first in (0..pairs.len()).step_by(BLOCK) {
            if self.cancellation.is_cancelled() {
                break;
            }
            self.sum_block(level, queries, &pairs[first..], &mut scratch, &mut sums);
            for (&pair, &sums) in pairs[first..].iter().zip(&sums) {
                take(pair, key(self, &queries[pair.query as usize], sums, epsilon));
            }
        }
    }

    /// Writes the [`sums`] of the first pairs.
    fn sum_block(
        &self,
        level: Level,
        queries: &[QueryRow<'_>],
        pairs: &[Pair],
        scratch: &mut [f32],
        out: &mut [[f32; 2]; BLOCK],
    ) {
        with_floats!(level, |simd| {
            let rows = self.rows;
            let is_l2 = self.spec.metric == Metric::L2;
            for (at, (pair, out)) in pairs.iter().zip(out).enumerate() {
                let query = queries[pair.query as usize].values;
                let row = fetch::row(level, rows, pair.row as usize, scratch);
                let next = rows.stored(pairs.get(at + AHEAD).unwrap_or(pair).row as usize);
                *out = if is_l2 {
                    sums::<true>(simd, query, row, next)
                } else {
                    sums::<false>(simd, query, row, next)
                };
            }
        });
    }
}

#[inline(always)]
fn key(search: &DenseSearch<'_>, query: &QueryRow<'_>, [dot, square]: [f32; 2], epsilon: f64) -> Bounds {
    let metric = search.spec.metric;
    let scale = search.key_scale;
    if metric == Metric::L2 {
        let half = f64::from(square) / 2.0;
        return enclose(-half * scale, (epsilon * half + f64::from(TINY)) * scale);
    }

    let norms = (query.square * f64::from(square)).sqrt();
    if !bounds::is_ordinary(square) || !bounds::is_ordinary(query.square as f32) {
        (f32::NEG_INFINITY, f32::INFINITY)
    } else if metric == Metric::Dot {
        enclose(f64::from(dot) * scale, epsilon * norms * scale)
    } else {
        enclose(f64::from(dot) / norms - 1.0, epsilon)
    }
}

/// The dot product, and the squared length of the row or of the difference. Meanwhile the `next` row is prefetched.
#[inline(always)]
fn sums<const IS_L2: bool>(simd: impl FloatSimd, query: &[f32], row: &[f32], next: &[u8]) -> [f32; 2] {
    let (query_lines, query_rest) = query.as_chunks::<16>();
    let (lines, rest) = row.as_chunks::<16>();
    let mut sums = [simd.zero(); 2];
    // The bytes in which sixteen values are stored.
    let step = 16 << (next.len().ilog2() - row.len().ilog2());

    for (line, (q, x)) in query_lines.iter().zip(lines).enumerate() {
        prefetch(next, step * line);
        sums = add::<IS_L2, _>(sums, simd.load(q), simd.load(x));
    }
    if !rest.is_empty() {
        sums = add::<IS_L2, _>(sums, simd.load_partial(query_rest), simd.load_partial(rest));
    }
    [sums[0].sum(), sums[1].sum()]
}

#[inline(always)]
fn add<const IS_L2: bool, F: F32x16>([dot, square]: [F; 2], q: F, x: F) -> [F; 2] {
    if IS_L2 { [dot, (q - x).mul_add(q - x, square)] } else { [q.mul_add(x, dot), x.mul_add(x, square)] }
}
