//! Joins and score matrices. A join calls its sink on the caller's thread, so it enters the pool itself, once a round.

use std::ops::{ControlFlow, Range};

use rayon::ThreadPool;
use rayon::prelude::*;

use super::Engine;
use crate::dense::join::Join as DenseJoin;
use crate::dense::kd_tree::cosine;
use crate::dense::kd_tree::join::{self, TreeJoin};
use crate::dense::score_matrix::{Score, Strip, is_mirrored, mirror};
use crate::exact::{AnyComparison, ConflictInput};
use crate::platform::aligned::zeroed_vec;
use crate::platform::pool::install;
use crate::run::BackendKind;
use crate::types::{
    Cancellation, ConflictClass, ConflictPair, Decimal, DensePairs, KernelError, Metric, Pairs, ScoredPair,
    SparseJoinExplanation, SparseJoinOptions, Threshold, Thresholds,
};
use crate::{conflict, dense, sparse};

/// Left rows of one task: whole tiles, and enough to pay for a pass over the right rows.
const TASK_ROWS: usize = 64;
/// The fewest pairs that are compared between two rounds of calls to the sink.
const ROUND_PAIRS: usize = 1 << 22;
/// The most components of the left rows in a tall strip of scores.
const STRIP_VALUES: usize = 1 << 17;
/// Pairs that a chunk of a sparse join aims at: 4 MiB.
const CHUNK_PAIRS: usize = 1 << 18;

type Sink<'a> = &'a mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>;

impl Engine {
    pub(crate) fn dense_join(
        &self,
        pool: &ThreadPool,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        sink: Sink<'_>,
        cancellation: &Cancellation,
    ) -> Result<ControlFlow<()>, KernelError> {
        if pairs.count() == 0 {
            return Ok(ControlFlow::Continue(()));
        }
        cancellation.begin(pairs.count());
        if self.dense_join_uses_tree(pairs, metric) {
            return self.join_by_tree(pool, pairs, metric, threshold, sink, cancellation);
        }
        let prepare = |level| install(pool, || DenseJoin::new(level, pairs, metric, threshold, cancellation));
        let join = self.simd().map(prepare);
        let (left, right) = (pairs.left.rows(), pairs.right.rows());
        let task = |task: usize| {
            let rows = task * TASK_ROWS..((task + 1) * TASK_ROWS).min(left);
            let found = match &join {
                Some(join) => join.pairs_of(rows.clone()),
                None => {
                    dense::reference::join::pairs_of(pairs, rows.clone(), metric, threshold, cancellation)
                }
            };
            cancellation.advance(rows.map(|row| (right - pairs.first_partner(row)) as u64).sum());
            found
        };
        let tasks = left.div_ceil(TASK_ROWS);
        let round = (ROUND_PAIRS / TASK_ROWS / right).max(2 * pool.current_num_threads());
        for first in (0..tasks).step_by(round) {
            let tasks = (first..(first + round).min(tasks)).into_par_iter();
            let batches: Vec<_> = install(pool, || tasks.map(task).collect());
            if cancellation.is_cancelled() {
                break;
            }
            if batches.iter().filter(|batch| !batch.is_empty()).any(|batch| sink(batch).is_break()) {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    pub(crate) fn dense_join_uses_tree(&self, pairs: DensePairs<'_>, metric: Metric) -> bool {
        self.kind() != BackendKind::Scalar && join::pays(pairs, metric)
    }

    fn join_by_tree(
        &self,
        pool: &ThreadPool,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        sink: Sink<'_>,
        cancellation: &Cancellation,
    ) -> Result<ControlFlow<()>, KernelError> {
        if metric == Metric::L2 {
            return Ok(self.join_by_distance(pool, pairs, threshold, sink, cancellation));
        }
        let right = cosine::units(pairs.right, threshold);
        let left = (!pairs.triangle).then(|| cosine::units(pairs.left, threshold));
        let [left, right] =
            [left.as_ref().unwrap_or(&right), &right].map(|units| pairs.right.view_of(units).into());
        let decide: Sink<'_> = &mut |close| {
            let found = install(pool, || cosine::decide(pairs, threshold, close));
            if found.is_empty() { ControlFlow::Continue(()) } else { sink(&found) }
        };
        let units = DensePairs { left, right, ..pairs };
        Ok(self.join_by_distance(pool, units, cosine::radius(threshold)?, decide, cancellation))
    }

    fn join_by_distance(
        &self,
        pool: &ThreadPool,
        pairs: DensePairs<'_>,
        radius: Threshold,
        sink: Sink<'_>,
        cancellation: &Cancellation,
    ) -> ControlFlow<()> {
        let mut join = install(pool, || TreeJoin::new(self.simd(), pairs, radius, cancellation));
        while let Some(found) = install(pool, || join.as_mut()?.next_round()) {
            for batch in found.chunks(1 << 16).take_while(|_| !cancellation.is_cancelled()) {
                sink(batch)?;
            }
        }
        ControlFlow::Continue(())
    }

    pub(crate) fn score_matrix<T: Score>(
        &self,
        pairs: DensePairs<'_>,
        metric: Metric,
        cancellation: &Cancellation,
    ) -> Vec<T> {
        let (count, threads) = (pairs.left.rows() * pairs.right.rows(), rayon::current_num_threads());
        cancellation.begin(count as u64);
        let (level, mut all) = (self.simd(), zeroed_vec(count));
        // Each strip transposes all right rows, so strips are tall while threads can still share them evenly.
        let is_mirrored = is_mirrored(pairs);
        let strips = if is_mirrored { 4 * threads } else { 4 * threads - 3 };
        let tall = (pairs.left.rows() / strips).min(STRIP_VALUES / pairs.left.dim().max(1));
        let height = TASK_ROWS * tall.div_ceil(TASK_ROWS).clamp(1, 4);
        let strips = all.par_chunks_mut(height * pairs.right.rows().max(1));
        strips.enumerate().for_each(|(task, scores)| {
            let first = task * height;
            let strip = Strip {
                pairs,
                metric,
                first,
                first_right: if is_mirrored { first } else { 0 },
                scores,
                cancellation,
            };
            match level {
                Some(level) => dense::score_matrix::simd::fill(level, strip),
                None => strip.fill(),
            }
        });
        if is_mirrored {
            mirror(&mut all, pairs.right.rows(), 0, height, cancellation);
        }
        all
    }

    /// Passes the pairs that score `at_least` to `give`, in chunks.
    pub(crate) fn sparse_join(
        &self,
        pool: &ThreadPool,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        cancellation: &Cancellation,
        give: &dyn Fn(Vec<ScoredPair>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let Some(level) = self.simd() else {
            return cancellation.rows(pairs.left().rows()).try_for_each(|row| {
                if options.skip_empty_rows && pairs.left().row(row).0.is_empty() {
                    return ControlFlow::Continue(());
                }
                give(sparse::reference::join::of_row(pairs, row, options.similarity, at_least))
            });
        };
        let join = install(pool, || sparse::join::Join::new(level, pairs, options, at_least, cancellation));
        in_chunks(pool, join.tasks(), &|tasks| join.run(tasks), &mut |chunk| give(chunk))
    }

    pub(crate) fn explain_sparse_join(
        &self,
        pairs: &Pairs<'_>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        cancellation: &Cancellation,
    ) -> Option<SparseJoinExplanation> {
        self.simd().map(|level| sparse::join::explain(level, pairs, options, at_least, cancellation))
    }

    pub(crate) fn conflicting_pairs(
        &self,
        input: &ConflictInput<'_>,
        thresholds: &Thresholds,
        cancellation: &Cancellation,
    ) -> Vec<ConflictPair> {
        let filtered = self.simd().and_then(|level| match &input.comparison {
            AnyComparison::Sparse(job) => conflict::join::conflicting(level, job, thresholds, cancellation),
            AnyComparison::Deltas(job) => conflict::join::conflicting(level, job, thresholds, cancellation),
        });
        filtered.unwrap_or_else(|| {
            let (sender, receiver) = std::sync::mpsc::channel();
            let sink = |pairs: &[ConflictPair]| {
                let conflicting = pairs.iter().filter(|pair| pair.class == ConflictClass::Conflicting);
                let sent = sender.send(conflicting.copied().collect::<Vec<_>>());
                if sent.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            };
            // It breaks only if the call is cancelled, which discards the result.
            let _ = self.conflict_rows(input, thresholds, &sink, cancellation);
            let mut found: Vec<_> = receiver.try_iter().flatten().collect();
            found.sort_unstable();
            found
        })
    }
}

/// Runs this many tasks of a join, a few at a time, and passes their pairs to `give`.
pub(super) fn in_chunks(
    pool: &ThreadPool,
    count: usize,
    run: &(dyn Fn(Range<usize>) -> Vec<ScoredPair> + Sync),
    give: &mut dyn FnMut(Vec<ScoredPair>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let (mut first, mut tasks_per_thread) = (0, 1);
    while first < count {
        let tasks = first..count.min(first + tasks_per_thread * pool.current_num_threads());
        first = tasks.end;
        let chunk = install(pool, || run(tasks));
        // Larger chunks keep the threads busier, and smaller ones need less memory.
        tasks_per_thread = match chunk.len() {
            ..CHUNK_PAIRS => (tasks_per_thread * 2).min(32),
            _ => tasks_per_thread.div_ceil(2),
        };
        give(chunk)?;
    }
    ControlFlow::Continue(())
}
