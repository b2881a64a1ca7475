//! The f32 filter: bounds the keys of single pairs from the rows themselves.
//!
//! # Error bound
//! No term passes through more than dim / 16 + 8 roundings. With that depth, [`bounds`] shows that a dot product of
//! ordinary vectors is off by less than ε‖q‖‖x‖, and their cosine by less than ε. A squared distance has no negative
//! term, so it is off by less than ε of itself, plus [`TINY`] for underflow.

use super::Pair;
use crate::coding::{TINY, fetch};
use crate::dense::search::float::bounds;
use crate::dense::search::shortlist::{Shortlist, enclose};
use crate::dense::search::{DenseSearch, QueryRow, count};
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, F32x8};
use crate::types::Metric;

/// Prefetch distance, in pairs.
const AHEAD: usize = 3;

/// The lower and the upper bound of a key.
pub(super) type Bounds = (f32, f32);

impl DenseSearch<'_> {
    /// Offers each pair to the shortlist of its query.
    pub(in crate::dense) fn filter(&self, queries: &[QueryRow<'_>], pairs: &[Pair], lists: &mut [Shortlist]) {
        self.bound(queries, pairs, |pair, key| lists[pair.query as usize].offer(pair.row, key));
    }

    /// Calls `take` with each pair and the bounds of its key.
    pub(super) fn bound(&self, queries: &[QueryRow<'_>], pairs: &[Pair], mut take: impl FnMut(Pair, Bounds)) {
        let cpu = Cpu::of(self.level);
        let dim = self.rows.dim();
        let mut scratch = self.rows.scratch();
        let epsilon = f64::from(bounds::epsilon(dim, dim / 16 + 8));
        count(&self.counts.candidates, pairs.len());

        cpu.run(
            #[inline(always)]
            || {
                for (at, pair) in pairs.iter().enumerate() {
                    if self.cancellation.is_cancelled() {
                        break;
                    }
                    let query = &queries[pair.query as usize];
                    let row = fetch::row(self.level, self.rows, pair.row as usize, &mut scratch);
                    let next = self.rows.stored(pairs.get(at + AHEAD).unwrap_or(pair).row as usize);

                    let key = if self.spec.metric == Metric::L2 {
                        let [_, square] = sums::<true>(cpu, query.values, row, next);
                        let half = f64::from(square) / 2.0;
                        enclose(-half, epsilon * half + f64::from(TINY))
                    } else {
                        let [dot, square] = sums::<false>(cpu, query.values, row, next);
                        let norms = (query.square * f64::from(square)).sqrt();
                        if !bounds::is_ordinary(square) || !bounds::is_ordinary(query.square as f32) {
                            (f32::NEG_INFINITY, f32::INFINITY)
                        } else if self.spec.metric == Metric::Dot {
                            enclose(dot.into(), epsilon * norms)
                        } else {
                            enclose(f64::from(dot) / norms - 1.0, epsilon)
                        }
                    };
                    take(*pair, key);
                }
            },
        );
    }
}

/// The dot product, and the squared length of the row or of the difference. Meanwhile the `next` row is prefetched.
#[inline(always)]
fn sums<const IS_L2: bool>(cpu: Cpu, query: &[f32], row: &[f32], next: &[u8]) -> [f32; 2] {
    let (query_lines, query_rest) = query.as_chunks::<16>();
    let (lines, rest) = row.as_chunks::<16>();
    let mut sums = [[cpu.zero(); 2]; 2];
    // The bytes in which sixteen values are stored.
    let step = 16 << (next.len().ilog2() - row.len().ilog2());

    for (line, (q, x)) in query_lines.iter().zip(lines).enumerate() {
        prefetch(next, step * line);
        let q = cpu.load_pair(q).halves;
        let x = cpu.load_pair(x).halves;
        sums = [add::<IS_L2>(sums[0], q[0], x[0]), add::<IS_L2>(sums[1], q[1], x[1])];
    }
    for (q, x) in query_rest.chunks(8).zip(rest.chunks(8)) {
        sums[0] = add::<IS_L2>(sums[0], cpu.load_partial(q), cpu.load_partial(x));
    }
    [(sums[0][0] + sums[1][0]).sum(), (sums[0][1] + sums[1][1]).sum()]
}

#[inline(always)]
fn add<const IS_L2: bool>([dot, square]: [F32x8; 2], q: F32x8, x: F32x8) -> [F32x8; 2] {
    if IS_L2 { [dot, (q - x).mul_add(q - x, square)] } else { [q.mul_add(x, dot), x.mul_add(x, square)] }
}
