//! The final scores of any pairs, eight side by side, with the bits of the scalar sums in ascending dimension.

use std::hint::select_unpredictable;
use std::sync::atomic::Ordering::Relaxed;

use super::filter::Bounds;
use super::{Pair, Ranking, level_for};
use crate::coding::fetch;
use crate::dense::search::{DenseSearch, QueryRow, count};
use crate::exact::cosine_score;
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows};
use crate::simd::{FloatSimd, with_floats};
use crate::types::{Metric, Neighbor};

/// Pairs of one task. Their rows stay in the second-level cache meanwhile.
const BLOCK: usize = 256;
/// Tasks of each thread whose scores are held before they go to the rankings.
const ROUND_TASKS: usize = 16;

impl DenseSearch<'_> {
    /// Adds each pair with its score to the ranking of its query. The `close` ones only get bounds. Both are in row
    /// order.
    pub(super) fn score(
        &self,
        queries: &[QueryRow<'_>],
        pairs: &[Pair],
        mut close: &[Pair],
        rankings: &mut [Ranking],
    ) -> Vec<Vec<(Pair, Bounds)>> {
        count(&self.counts.scored, pairs.len());
        reserve(rankings, pairs);

        let bound = |close: &[Pair]| {
            let mut bounds = Vec::with_capacity(close.len());
            self.bound(queries, close, |pair, key| bounds.push((pair, key)));
            if bounds.is_empty() { None } else { Some(bounds) }
        };
        let mut filtered = Vec::new();
        for pairs in pairs.chunks(ROUND_TASKS * BLOCK * self.threads) {
            if self.cancellation.is_cancelled() {
                break;
            }

            // Each task also takes the close pairs up to its last row.
            let tasks = pairs.chunks(BLOCK).map(|pairs| {
                let len = close.iter().take_while(|pair| pair.row <= pairs[pairs.len() - 1].row).count();
                (pairs, close.split_off(..len).unwrap_or_default())
            });
            let blocks = map_tasks(self.threads, tasks, |(pairs, close)| {
                (self.score_block(queries, pairs), bound(close))
            });

            for (pairs, ((scores, greatest), bounds)) in pairs.chunks(BLOCK).zip(blocks) {
                filtered.extend(bounds);
                for (&Pair { row, query }, score) in pairs.iter().zip(scores) {
                    let ranking = &mut rankings[query as usize];
                    prefetch(ranking.found.spare_capacity_mut(), 128);
                    ranking.found.push(Neighbor { row, score });
                    ranking.greatest = ranking.greatest.max(greatest);
                }
            }
        }

        filtered.extend(bound(close));
        filtered
    }

    /// The scores, and [`Ranking::greatest`] of their rows.
    fn score_block(&self, queries: &[QueryRow<'_>], pairs: &[Pair]) -> (Vec<f64>, f32) {
        // A row that several queries want is widened and squared once.
        let mut distinct = [u32::MAX; BLOCK];
        let mut len = 0;
        let mut recent = [0_u8; BLOCK];
        let mut slots = [0_u8; BLOCK];
        for (pair, slot) in pairs.iter().zip(&mut slots) {
            let recent = &mut recent[pair.row as usize % BLOCK];
            let is_new = distinct[usize::from(*recent)] != pair.row;
            *recent = select_unpredictable(is_new, len as u8, *recent);
            distinct[len] = pair.row;
            len += usize::from(is_new);
            *slot = *recent;
        }
        let distinct = &distinct[..len];

        for &row in distinct {
            if let Some(kept) = self.squares.get(row as usize) {
                prefetch(kept, 0);
            }
        }
        let mut scratch = Vec::new();
        let rows = fetch::rows(self.level, self.rows, distinct.iter().map(|&row| row as usize), &mut scratch);
        let left: Vec<_> = slots[..pairs.len()].iter().map(|&slot| rows[usize::from(slot)]).collect();
        let right: Vec<_> = pairs.iter().map(|pair| queries[pair.query as usize].values).collect();

        if self.spec.metric == Metric::L2 {
            let squares = sums::<true, false>(self.level, &left, &right);
            return (squares.into_iter().map(f64::sqrt).collect(), 0.0);
        }

        let mut scores = sums::<false, false>(self.level, &left, &right);
        let squares = self.row_squares(distinct, &rows);
        if self.spec.metric == Metric::Dot {
            let longest = squares.into_iter().fold(0.0, f64::max).sqrt() as f32;
            return (scores, longest.min(f32::MAX));
        }

        let both_squares =
            |(pair, slot): (&Pair, u8)| [queries[pair.query as usize].square, squares[usize::from(slot)]];
        let squares = Vec::from_iter(pairs.iter().zip(slots).map(both_squares));
        Cpu::of(self.level).run(
            #[inline(always)]
            || {
                for (score, &[query, row]) in scores.iter_mut().zip(&squares) {
                    *score = cosine_score(*score, query, row);
                }
            },
        );
        (scores, 0.0)
    }

    /// The [`squares`] of the rows with these numbers, which are computed only if they have not been kept.
    fn row_squares(&self, numbers: &[u32], rows: &[&[f32]]) -> Vec<f64> {
        if self.squares.is_empty() {
            return squares(self.level, rows);
        }

        let kept = |at: usize| &self.squares[numbers[at] as usize];
        let missing = Vec::from_iter((0..rows.len()).filter(|&at| kept(at).load(Relaxed) == 0));
        let computed = squares(self.level, &Vec::from_iter(missing.iter().map(|&at| rows[at])));
        for (at, square) in missing.into_iter().zip(computed) {
            kept(at).store(square.to_bits(), Relaxed);
        }
        (0..rows.len()).map(|at| f64::from_bits(kept(at).load(Relaxed))).collect()
    }
}

/// Reserves space for these pairs, and in an empty ranking also for the few rows that the f32 filter adds.
fn reserve(rankings: &mut [Ranking], pairs: &[Pair]) {
    let mut lens = vec![0; rankings.len()];
    for pair in pairs {
        lens[pair.query as usize] += 1;
    }
    for (ranking, len) in rankings.iter_mut().zip(lens) {
        let spare = if ranking.found.is_empty() { len / 16 + 2 } else { 0 };
        ranking.found.reserve(len + spare);
    }
}

/// The sum of squares of each row.
pub(in crate::dense) fn squares(level: Level, rows: &[&[f32]]) -> Vec<f64> {
    sums::<false, true>(level, rows, rows)
}

/// The dot product or squared distance of each left row with its right row. Only the left rows are prefetched.
fn sums<const IS_L2: bool, const ARE_SAME: bool>(
    level: Level,
    left: &[&[f32]],
    right: &[&[f32]],
) -> Vec<f64> {
    let Some(dim) = left.first().map(|row| row.len()) else { return Vec::new() };
    let mut sums = Vec::with_capacity(left.len().next_multiple_of(8));

    with_floats!(level_for(level, left.len()), |simd| {
        for first in (0..left.len()).step_by(8) {
            let a = eight_rows(left, first, dim);
            let b = if ARE_SAME { a } else { eight_rows(right, first, dim) };
            sums.extend_from_slice(&simd.ordered_sums::<IS_L2>(&a, &b, &eight_rows(left, first + 12, dim)));
        }
    });
    sums.truncate(left.len());
    sums
}

/// The rows from `first` on. Lanes beyond the last row repeat it.
#[inline(always)]
fn eight_rows<'a>(rows: &[&'a [f32]], first: usize, dim: usize) -> EightRows<'a> {
    match rows.get(first..first + 8) {
        Some(rows) => EightRows::new(dim, |lane| rows[lane]),
        None => EightRows::new(dim, |lane| rows[(first + lane).min(rows.len() - 1)]),
    }
}
