//! The pairs within a distance, in ascending order, a round of left rows at a time.
//!
//! Long rounds are faster, because more of their walks share boxes. Their length follows the pairs that they find.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rayon::prelude::*;

use super::build::Tree;
use super::walk::Walk;
use super::{MAX_DIM, TASK, in_tree_order, points_of, row_of};
use crate::platform::isa::Level;
use crate::types::{Cancellation, DensePairs, Goal, Metric, ScoredPair, Threshold};

/// A scan of fewer rows takes no longer than a walk.
pub(super) const MIN_ROWS: usize = 512;
/// Building takes about as long as scanning for this many left rows.
pub(super) const MIN_QUERIES: usize = 256;
/// A round that finds more pairs is given up for a shorter one. Each is held twice while they are put in order.
const MAX_ROUND_PAIRS: usize = 1 << 21;
/// Left rows of the first round.
const FIRST_ROWS: usize = 1 << 15;
/// Left rows for each thread in the shortest round, which is never given up.
const MIN_ROUND_ROWS: usize = 64;
/// The greatest factor by which a round is longer or shorter than the one before.
const ROUND_FACTOR: usize = 8;

/// Whether a tree finds these pairs faster than a scan.
pub(crate) fn pays(pairs: DensePairs<'_>, metric: Metric) -> bool {
    let suits_metric = match metric {
        Metric::L2 => true,
        // In one dimension every cosine is ±1 or 0.
        Metric::Cosine => pairs.right.dim() > 1,
        Metric::Dot => false,
    };
    suits_metric
        && (1..=MAX_DIM).contains(&pairs.right.dim())
        && pairs.right.rows() >= MIN_ROWS
        && pairs.left.rows() >= MIN_QUERIES
}

/// A join in progress.
pub(crate) struct TreeJoin<'a> {
    level: Option<Level>,
    tree: Tree,
    pairs: DensePairs<'a>,
    goal: Goal,
    cancellation: &'a Cancellation,
    /// Left rows that are done.
    done: usize,
    /// Left rows of the next round.
    round: usize,
}

impl<'a> TreeJoin<'a> {
    /// `None` if the call is cancelled.
    pub(crate) fn new(
        level: Option<Level>,
        pairs: DensePairs<'a>,
        threshold: Threshold,
        cancellation: &'a Cancellation,
    ) -> Option<Self> {
        let tree = Tree::new(pairs.right, None, cancellation)?;
        let goal = Goal { k: None, threshold: Some(threshold) };
        Some(Self { level, tree, pairs, goal, cancellation, done: 0, round: FIRST_ROWS })
    }

    /// The next pairs, perhaps none. `None` at the end, or once the call is cancelled.
    pub(crate) fn next_round(&mut self) -> Option<Vec<ScoredPair>> {
        let pairs = self.pairs;
        let least = MIN_ROUND_ROWS * rayon::current_num_threads();
        while self.done < pairs.left.rows() {
            let rows = self.done..pairs.left.rows().min(self.done + self.round.max(least));
            let most = if rows.len() > least { MAX_ROUND_PAIRS } else { usize::MAX };
            let found = self.pairs_of(rows.clone(), most);
            self.cancellation.check().ok()?;
            let Some(found) = found else {
                self.round = rows.len() / ROUND_FACTOR;
                continue;
            };

            // The next round aims at half of the pairs that it may find.
            let growth = (MAX_ROUND_PAIRS / 2 / (found.len() + 1)).min(ROUND_FACTOR);
            self.round = rows.len().saturating_mul(growth).max(rows.len() / 2).min(MAX_ROUND_PAIRS);
            self.done = rows.end;

            let compared = rows.map(|row| (pairs.right.rows() - pairs.first_partner(row)) as u64).sum();
            self.cancellation.advance(compared);
            return Some(found);
        }
        None
    }

    /// The pairs of some left rows in ascending order, unless they are more than `most`.
    fn pairs_of(&self, rows: Range<usize>, most: usize) -> Option<Vec<ScoredPair>> {
        let order = in_tree_order(&self.tree, self.pairs.left, rows.clone());
        let total = AtomicUsize::new(0);
        let task = |task: &[u64]| {
            let mut walk = Walk::new(self.level, &self.tree, self.pairs.right, self.goal);
            let mut found = Vec::new();
            let mut counted = 0;
            for (&entry, query) in task.iter().zip(points_of(self.pairs.left, task)) {
                if total.load(Relaxed) > most || self.cancellation.is_cancelled() {
                    return None;
                }
                let left = row_of(entry);
                walk.within(&query, (left as u32, self.pairs.first_partner(left) as u32), &mut found);

                // All threads share the counter, so it is written seldom.
                if found.len() - counted >= TASK {
                    total.fetch_add(found.len() - counted, Relaxed);
                    counted = found.len();
                }
            }
            total.fetch_add(found.len() - counted, Relaxed);
            found.shrink_to_fit();
            Some(found)
        };

        let size = (rows.len() / (4 * rayon::current_num_threads())).clamp(1, TASK);
        let found: Vec<Vec<ScoredPair>> = order.par_chunks(size).map(task).collect::<Option<_>>()?;

        // The pairs of a left row are already together and in order.
        let mut of_rows: Vec<&[ScoredPair]> = vec![&[]; rows.len()];
        for pairs in found.iter().flat_map(|found| found.chunk_by(|a, b| a.left == b.left)) {
            of_rows[pairs[0].left as usize - rows.start] = pairs;
        }
        Some(of_rows.concat())
    }
}
