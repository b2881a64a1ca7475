//! Joins of some rows of a [`Store`], which need not be in memory together.

use std::ops::ControlFlow;
use std::time::Instant;

use super::Kernels;
use crate::approximate::pairs::Outcome;
use crate::approximate::pairs::batched::{
    Batch, BatchError, BatchedJoin, Copies, Pass, Reply, Step, Store, Task,
};
use crate::run::Run;
use crate::types::{DensePairs, EqualRows, KernelError, RecallTarget, ScoredPair, WithRecall};

/// An exact join compares so many left rows at a time with all right ones, and holds their pairs.
const MAX_SHARED_ROWS: usize = 8_192;
/// For fewer shared rows, a search is faster than a join, which first codes the batch.
const MIN_JOINED_ROWS: usize = 512;

/// Runs a task of a [`Pass`]. It reports no progress.
///
/// # Errors
/// Too little memory; [`KernelError::Cancelled`].
pub fn run_batch(kernels: &Kernels, task: Task, batch: Batch<'_>) -> Result<Reply, KernelError> {
    let quiet = Kernels { cancellation: kernels.cancellation.without_progress(), ..kernels.clone() };
    if matches!(task.step, Step::Join) && batch.shared.rows() >= MIN_JOINED_ROWS {
        let pairs = DensePairs::between(batch.shared, batch.rows)?;
        let found = quiet.dense_join(pairs, batch.metric, batch.threshold)?.value;
        return Ok(Reply::of_pairs(found.iter().map(|pair| ([pair.left, pair.right], pair.score)).collect()));
    }
    quiet.run_watched(|engine, cancellation| batch.run(engine.context(cancellation), task))?.value
}

/// Finds the equal rows of a store, for all approximate joins on it.
///
/// # Errors
/// Those of the store; more than 2²⁹ rows; too little memory; [`KernelError::Cancelled`].
pub fn find_copies(kernels: &Kernels, store: &dyn Store) -> Result<Copies, BatchError> {
    let copies = Copies::of(kernels.engine.context(&kernels.cancellation), &kernels.pool, store)?;
    kernels.cancellation.finish()?;
    Ok(copies)
}

/// The groups of equal ones among some rows, by their positions in that list.
///
/// # Errors
/// [`KernelError::Cancelled`].
pub fn equal_among(kernels: &Kernels, copies: &Copies, rows: &[u32]) -> Result<EqualRows, KernelError> {
    kernels.install(|| copies.among(rows, &kernels.cancellation))
}

/// Gives `sink` the pairs of [`dense_join`](Kernels::dense_join) for a copy of the rows, but with their numbers in the
/// store.
///
/// # Errors
/// Those of the store; too little memory; [`KernelError::Cancelled`].
pub fn batched_join(
    kernels: &Kernels,
    join: BatchedJoin<'_>,
    sink: &mut dyn FnMut(&[ScoredPair]),
) -> Result<Run<()>, BatchError> {
    let start = Instant::now();
    let batch_rows = join.store.batch_rows(0).max(2);
    let shared_rows = (batch_rows / 2).min(MAX_SHARED_ROWS).min(join.left.len().max(1));
    let right_of = |first: usize| join.right.unwrap_or_else(|| &join.left[first + 1..]);
    let firsts = (0..join.left.len()).step_by(shared_rows);
    kernels.cancellation.begin(firsts.clone().map(|first| right_of(first).len() as u64).sum());

    for (first, shared) in firsts.zip(join.left.chunks(shared_rows)) {
        let batches = Vec::from_iter(right_of(first).chunks(batch_rows - shared_rows));
        let mut pairs = Vec::new();
        let collect = &mut |number: usize, reply: Reply| {
            let found = reply.decided.iter().map(|&([left, right], score)| ScoredPair {
                left: shared[left as usize],
                right: batches[number][right as usize],
                score,
            });
            kernels.budget().require("the pairs that were found", size_of::<ScoredPair>() * found.len())?;
            pairs.extend(found.filter(|pair| join.right.is_some() || pair.left < pair.right));
            kernels.cancellation.advance(batches[number].len() as u64);
            kernels.cancellation.check()
        };
        join.store.run(Pass {
            shared,
            batches: &batches,
            task: &|_| Task::on_all_rows(Step::Join),
            collect,
        })?;
        pairs.sort_unstable_by_key(|pair| (pair.left, pair.right));
        sink(&pairs);
    }

    kernels.cancellation.finish()?;
    Ok(kernels.ran((), start))
}

/// The same for [`approximate_join`](Kernels::approximate_join), if no [rule](RecallTarget::why_exact_join_of) makes
/// that exact. Where the result names a reason to be exact, `sink` has got nothing, and the caller must join exactly.
///
/// # Errors
/// Those of the store and of [`approximate_join`](Kernels::approximate_join).
pub fn try_batched_approximate_join(
    kernels: &Kernels,
    join: BatchedJoin<'_>,
    copies: &Copies,
    target: RecallTarget,
    sink: &mut dyn FnMut(&[ScoredPair]),
) -> Result<Run<WithRecall<()>>, BatchError> {
    let start = Instant::now();
    let found =
        match join.find(kernels.engine.context(&kernels.cancellation), &kernels.pool, copies, target)? {
            Outcome::Found(found) => found,
            Outcome::Exact(reason) => return Ok(kernels.ran(WithRecall::exact((), reason), start)),
        };

    let right = join.right.unwrap_or(join.left);
    let renumber = |pair: &ScoredPair| ScoredPair {
        left: join.left[pair.left as usize],
        right: right[pair.right as usize],
        score: pair.score,
    };
    let pass_on = &mut |pairs: &[ScoredPair]| {
        sink(&Vec::from_iter(pairs.iter().map(renumber)));
        ControlFlow::Continue(())
    };
    let _ = found.pass_to(pass_on, &kernels.cancellation);
    kernels.cancellation.finish()?;
    Ok(kernels.ran(WithRecall::approximate((), found.recall), start))
}
