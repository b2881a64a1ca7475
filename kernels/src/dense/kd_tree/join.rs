//! The pairs within a distance, in ascending order, a round of left rows at a time.
//!
//! Long rounds are faster, because more of their walks share boxes. Their length follows the pairs that they find.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::search::{TreeSearch, Worker};
use crate::types::{DensePairs, ScoredPair};

/// A round that finds more pairs is given up for a shorter one. Each is held twice while they are put in order.
const MAX_ROUND_PAIRS: usize = 1 << 21;
/// Left rows of the first round.
const FIRST_ROWS: usize = 1 << 15;
/// Left rows for each thread in the shortest round, which is never given up.
const MIN_ROUND_ROWS: usize = 64;
/// The greatest factor by which a round is longer or shorter than the one before.
const ROUND_FACTOR: usize = 8;
/// All threads share the count of a round's pairs, so each adds to it only after this many.
const UNCOUNTED_PAIRS: usize = 256;

/// A join in progress.
pub(crate) struct TreeJoin<'a> {
    search: TreeSearch<'a>,
    pairs: DensePairs<'a>,
    /// Left rows that are done.
    done: usize,
    /// Left rows of the next round.
    round: usize,
}

impl<'a> TreeJoin<'a> {
    /// The search is among the right rows, with a threshold and without a `k`.
    pub(crate) const fn new(search: TreeSearch<'a>, pairs: DensePairs<'a>) -> Self {
        Self { search, pairs, done: 0, round: FIRST_ROWS }
    }

    /// The next pairs, perhaps none. `None` at the end, or once the call is cancelled.
    pub(crate) fn next_round(&mut self) -> Option<Vec<ScoredPair>> {
        let pairs = self.pairs;
        let least = MIN_ROUND_ROWS * self.search.threads;
        while self.done < pairs.left.rows() {
            let rows = self.done..pairs.left.rows().min(self.done + self.round.max(least));
            let most = if rows.len() > least { MAX_ROUND_PAIRS } else { usize::MAX };
            let found = self.pairs_of(rows.clone(), most);
            self.search.cancellation.check().ok()?;
            let Some(found) = found else {
                self.round = rows.len() / ROUND_FACTOR;
                continue;
            };

            // The next round aims at half of the pairs that it may find.
            let growth = (MAX_ROUND_PAIRS / 2 / (found.len() + 1)).min(ROUND_FACTOR);
            self.round = rows.len().saturating_mul(growth).max(rows.len() / 2).min(MAX_ROUND_PAIRS);
            self.done = rows.end;

            let compared = rows.map(|row| (pairs.right.rows() - pairs.first_partner(row)) as u64).sum();
            self.search.cancellation.advance(compared);
            return Some(found);
        }
        None
    }

    /// The pairs of some left rows in ascending order, unless they are more than `most`.
    fn pairs_of(&self, rows: Range<usize>, most: usize) -> Option<Vec<ScoredPair>> {
        let Self { search, pairs, .. } = *self;
        let total = AtomicUsize::new(0);
        let must_stop = || total.load(Relaxed) > most || search.cancellation.is_cancelled();
        // A hit has half the size of a pair.
        let max_hits = (most / search.threads).saturating_mul(2);

        let pairs_of_batch = |Worker { walk, ranker }: &mut Worker<'_>, batch: &[u32]| {
            if must_stop() {
                return None;
            }
            if !walk.run(pairs.left, batch, max_hits) {
                // The other batches need not go on.
                total.fetch_add(MAX_ROUND_PAIRS + 1, Relaxed);
                return None;
            }

            let mut found = Vec::new();
            let mut counted = 0;
            for (at, &left) in batch.iter().enumerate() {
                if must_stop() {
                    return None;
                }
                ranker.add_pairs(pairs, left, &walk.outcome(at), &mut found);
                if found.len() - counted >= UNCOUNTED_PAIRS {
                    total.fetch_add(found.len() - counted, Relaxed);
                    counted = found.len();
                }
            }
            total.fetch_add(found.len() - counted, Relaxed);
            found.shrink_to_fit();
            Some(found)
        };

        let order = search.in_tree_order(pairs.left, rows.clone());
        let found: Vec<_> = search.map_batches(&order, pairs_of_batch).into_iter().collect::<Option<_>>()?;

        // The pairs of a left row are already together and in order.
        let mut of_rows: Vec<&[ScoredPair]> = vec![&[]; rows.len()];
        for pairs in found.iter().flat_map(|found| found.chunk_by(|a, b| a.left == b.left)) {
            of_rows[pairs[0].left as usize - rows.start] = pairs;
        }
        Some(of_rows.concat())
    }
}
