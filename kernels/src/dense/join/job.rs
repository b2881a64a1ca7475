//! One call of the dense join: finds the pairs a round at a time, and passes them on in ascending order.
//!
//! The sink runs on the caller's thread, so each round enters the pool by itself.

use std::ops::ControlFlow;

use rayon::ThreadPool;
use rayon::prelude::*;

use super::CodedJoin;
use crate::dense::kd_tree::join::TreeJoin;
use crate::dense::kd_tree::{Tree, TreeSearch};
use crate::dense::reference;
use crate::platform::isa::Level;
use crate::platform::pool::install;
use crate::types::{Cancellation, DensePairs, Goal, Metric, ScoredPair, Threshold};

/// Left rows of one task: whole tiles, and enough to pay for a pass over the right rows.
const TASK_ROWS: usize = 64;
/// The fewest pairs that a scan compares between two rounds of calls to the sink.
const ROUND_PAIRS: usize = 1 << 22;
/// The most pairs from the tree in one call to the sink.
const TREE_BATCH_PAIRS: usize = 1 << 16;

/// Takes a batch of pairs, which is never empty, and may stop the join.
pub(crate) type PairSink<'a> = &'a mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>;

/// A join that has at least one pair to compare.
pub(crate) struct JoinJob<'a> {
    pub(crate) level: Option<Level>,
    pub(crate) pool: &'a ThreadPool,
    pub(crate) pairs: DensePairs<'a>,
    pub(crate) metric: Metric,
    pub(crate) threshold: Threshold,
    pub(crate) cancellation: &'a Cancellation,
}

impl JoinJob<'_> {
    /// Runs the method that is expected to be faster.
    pub(crate) fn by_fastest(&self, sink: PairSink<'_>) -> ControlFlow<()> {
        match self.faster_tree() {
            Some(tree) => self.by_tree(tree, sink),
            None => self.by_scan(sink),
        }
    }

    /// Compares all pairs: through the int8 filter, or by the reference if there is no SIMD level.
    pub(crate) fn by_scan(&self, sink: PairSink<'_>) -> ControlFlow<()> {
        let Self { level, pool, pairs, metric, threshold, cancellation } = *self;
        let left_rows = pairs.left.rows();
        let right_rows = pairs.right.rows();
        let coded = level
            .map(|level| install(pool, || CodedJoin::new(level, pairs, metric, threshold, cancellation)));

        let run_task = |task: usize| {
            let rows = task * TASK_ROWS..((task + 1) * TASK_ROWS).min(left_rows);
            let found = match &coded {
                Some(join) => join.pairs_of(rows.clone()),
                None => reference::join::pairs_of(pairs, rows.clone(), metric, threshold, cancellation),
            };
            let compared = rows.map(|row| (right_rows - pairs.first_partner(row)) as u64).sum();
            cancellation.advance(compared);
            found
        };

        let tasks = left_rows.div_ceil(TASK_ROWS);
        let tasks_per_round = (ROUND_PAIRS / TASK_ROWS / right_rows).max(2 * pool.current_num_threads());
        for first in (0..tasks).step_by(tasks_per_round) {
            let round = first..(first + tasks_per_round).min(tasks);
            let batches: Vec<_> = install(pool, || round.into_par_iter().map(run_task).collect());
            if cancellation.is_cancelled() {
                break;
            }
            for batch in batches.iter().filter(|batch| !batch.is_empty()) {
                sink(batch)?;
            }
        }
        ControlFlow::Continue(())
    }

    /// The search for the partners of left rows in a tree of the right ones.
    pub(super) fn search_in<'t>(&'t self, tree: &'t Tree) -> TreeSearch<'t> {
        TreeSearch {
            tree,
            rows: self.pairs.right,
            only: None,
            goal: Goal { k: None, threshold: Some(self.threshold) },
            level: self.level,
            threads: self.pool.current_num_threads(),
            cancellation: self.cancellation,
        }
    }

    /// Walks a k-d tree of the right rows.
    pub(crate) fn by_tree(&self, mut tree: Tree, sink: PairSink<'_>) -> ControlFlow<()> {
        let Self { pool, pairs, cancellation, .. } = *self;
        if pairs.triangle {
            tree.restrict_to_later_rows();
        }

        let mut join = TreeJoin::new(self.search_in(&tree), pairs);
        while let Some(found) = install(pool, || join.next_round()) {
            for batch in found.chunks(TREE_BATCH_PAIRS) {
                if cancellation.is_cancelled() {
                    break;
                }
                sink(batch)?;
            }
        }
        ControlFlow::Continue(())
    }
}
