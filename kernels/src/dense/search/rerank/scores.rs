//! The final scores of any pairs, eight side by side, with the bits of the scalar sums in ascending dimension.

use std::hint::select_unpredictable;
use std::sync::atomic::Ordering::Relaxed;

use super::filter::Bounds;
use super::{Pair, Ranking};
use crate::coding::fetch;
use crate::dense::search::{QueryRow, Search, count};
use crate::exact::cosine_score;
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows};
use crate::types::{Metric, Neighbor};

/// Pairs of one task. Their rows stay in the second-level cache meanwhile.
const BLOCK: usize = 256;

impl Search<'_> {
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
        // With space for the few rows that the f32 filter adds.
        let mut lens = vec![0; queries.len()];
        pairs.iter().for_each(|pair| lens[pair.query as usize] += 1);
        rankings.iter_mut().zip(lens).for_each(|(ranking, len)| {
            ranking.found.reserve(if ranking.found.is_empty() { len + len / 16 + 2 } else { len })
        });
        let bound = |close: &[Pair]| {
            let mut bounds = Vec::with_capacity(close.len());
            self.bound(queries, close, |pair, key| bounds.push((pair, key)));
            Some(bounds).filter(|bounds| !bounds.is_empty())
        };
        let mut filtered = Vec::new();
        for pairs in pairs.chunks(16 * BLOCK * self.threads).take_while(|_| !self.cancellation.is_cancelled())
        {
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
            (distinct[len], *recent) = (pair.row, select_unpredictable(is_new, len as u8, *recent));
            len += usize::from(is_new);
            *slot = *recent;
        }
        distinct[..len]
            .iter()
            .filter_map(|&row| self.squares.get(row as usize))
            .for_each(|kept| prefetch(kept, 0));
        let mut scratch = Vec::new();
        let rows =
            fetch::rows(self.level, self.rows, distinct[..len].iter().map(|&row| row as usize), &mut scratch);
        let left: Vec<_> = slots[..pairs.len()].iter().map(|&slot| rows[usize::from(slot)]).collect();
        let right: Vec<_> = pairs.iter().map(|pair| queries[pair.query as usize].values).collect();
        if self.spec.metric == Metric::L2 {
            return (
                sums::<true, false>(self.level, &left, &right).into_iter().map(f64::sqrt).collect(),
                0.0,
            );
        }
        let mut scores = sums::<false, false>(self.level, &left, &right);
        let squares = self.row_squares(&distinct[..len], &rows);
        if self.spec.metric == Metric::Dot {
            return (scores, (squares.into_iter().fold(0.0, f64::max).sqrt() as f32).min(f32::MAX));
        }
        let squares = Vec::from_iter(
            pairs
                .iter()
                .zip(slots)
                .map(|(pair, slot)| [queries[pair.query as usize].square, squares[usize::from(slot)]]),
        );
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
        missing.into_iter().zip(computed).for_each(|(at, square)| kept(at).store(square.to_bits(), Relaxed));
        (0..rows.len()).map(|at| f64::from_bits(kept(at).load(Relaxed))).collect()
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
    let cpu = Cpu::of(level);
    let mut sums = Vec::with_capacity(left.len() + 7);
    cpu.run(
        #[inline(always)]
        || {
            for first in (0..left.len()).step_by(8) {
                // Unused lanes repeat the last pair.
                let at = |lane: usize| (first + lane).min(left.len() - 1);
                let a = EightRows::new(dim, |lane| left[at(lane)]);
                let next = EightRows::new(dim, |lane| left[at(lane + 12)]);
                let b = if ARE_SAME { a } else { EightRows::new(dim, |lane| right[at(lane)]) };
                sums.extend(cpu.ordered_sums::<IS_L2>(&a, &b, &next));
            }
        },
    );
    sums.truncate(left.len());
    for column in dim / 4 * 4..dim {
        for ((sum, a), b) in sums.iter_mut().zip(left).zip(right) {
            let (a, b) = (f64::from(a[column]), f64::from(b[column]));
            *sum += if IS_L2 { (a - b) * (a - b) } else { a * b };
        }
    }
    sums
}
