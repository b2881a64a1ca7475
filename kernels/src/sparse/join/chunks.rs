//! Runs a join a few tasks at a time, so that its result need not fit in memory.
//!
//! The pairs are passed on from the caller's thread, so each chunk enters the pool by itself.

use std::ops::{ControlFlow, Range};

use rayon::ThreadPool;

use super::SparseJoin;
use crate::exact::SetThreshold;
use crate::platform::isa::Level;
use crate::platform::pool::install;
use crate::sparse::scan::Tasks;
use crate::sparse::sets::SetGoal;
use crate::sparse::sets::packed::PackedSearch;
use crate::types::{BitPairs, Cancellation, Decimal, Pairs, ScoredPair, SparseJoinOptions};

/// Pairs that a chunk aims at: 4 MiB.
const CHUNK_PAIRS: usize = 1 << 18;
/// A chunk ends early with so many, since a crowd of similar rows can follow rows without pairs.
const ENOUGH_PAIRS: usize = 2 * CHUNK_PAIRS;
const MAX_TASKS_PER_THREAD: usize = 32;

/// Takes the next pairs in ascending order, and may stop the join.
type ChunkSink<'a> = &'a mut dyn FnMut(Vec<ScoredPair>) -> ControlFlow<()>;

/// Passes the pairs of sparse rows that score `at_least` to `sink`.
pub(crate) fn sparse_join(
    level: Level,
    pool: &ThreadPool,
    pairs: &Pairs<'_>,
    options: &SparseJoinOptions,
    at_least: Decimal,
    cancellation: &Cancellation,
    sink: ChunkSink<'_>,
) -> ControlFlow<()> {
    let mut join = install(pool, || SparseJoin::new(level, pairs, options, at_least, cancellation));
    in_chunks(pool, join.tasks(), &mut |tasks| join.run(tasks, ENOUGH_PAIRS), sink)
}

/// Passes the pairs of packed rows that meet the threshold to `sink`.
pub(crate) fn bit_join(
    level: Option<Level>,
    pool: &ThreadPool,
    pairs: BitPairs<'_>,
    threshold: SetThreshold,
    cancellation: &Cancellation,
    sink: ChunkSink<'_>,
) -> ControlFlow<()> {
    let BitPairs { left, right, triangle, skip_empty_rows } = pairs;
    let goal = SetGoal::join(threshold, triangle);
    let search = install(pool, || PackedSearch::new(level, right, left, goal, cancellation));

    let tasks = Tasks::begin(left.rows(), right.bytes().len(), triangle, cancellation);
    let mut run =
        |some: &mut _| tasks.together(some, cancellation, |rows| search.pairs(rows, skip_empty_rows));
    in_chunks(pool, tasks.count(), &mut run, sink)
}

/// Runs this many tasks of a join, a few at a time, and passes their pairs to `sink`.
fn in_chunks(
    pool: &ThreadPool,
    count: usize,
    run: &mut (dyn FnMut(&mut Range<usize>) -> Vec<ScoredPair> + Send),
    sink: ChunkSink<'_>,
) -> ControlFlow<()> {
    let mut first = 0;
    let mut tasks_per_thread = 1;
    while first < count {
        let mut tasks = first..count.min(first + tasks_per_thread * pool.current_num_threads());
        let chunk = install(pool, || run(&mut tasks));
        first = tasks.start;

        // Larger chunks keep the threads busier, and smaller ones need less memory.
        tasks_per_thread = match chunk.len() {
            ..CHUNK_PAIRS => (tasks_per_thread * 2).min(MAX_TASKS_PER_THREAD),
            _ => tasks_per_thread.div_ceil(2),
        };
        sink(chunk)?;
    }
    ControlFlow::Continue(())
}
