//! Search: the device [lists](super::lists) the rows that may be wanted, and the CPU decides among them.

use rayon::prelude::*;

use super::device::Gpu;
use super::device::fault::Fault;
use super::device::passed::Tile;
use super::lists::{self, Batch, List, Lister, MAX_K, Queries, Space, Table, key_of};
use super::rows::secret::Secret;
use crate::planner::corpus::Corpus;
use crate::planner::{Context, SearchJob};
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::{Cancellation, Goal, Neighbor, SearchRows, SearchSpec};

/// A corpus that is not kept is packed for one search. Meanwhile a CPU answers at least so many queries.
const FEW_QUERIES: usize = 64;
/// From so many queries on, the CPU repeats a secret sample of them.
const MIN_SAMPLED_QUERIES: usize = 1_024;
/// Lists that one task ranks, at most. Its queries are copied.
const TASK_LISTS: usize = 256;

/// The k that the device applies. The CPU ranks its lists by the whole goal.
fn device_k(goal: Goal, rows: usize) -> Option<usize> {
    goal.k.map(|k| k.min(rows)).filter(|&k| k <= MAX_K)
}

/// Whether a search is worth a device's time.
pub(super) fn check_shape(
    least_pairs: u64,
    corpus: &Corpus<'_>,
    queries: SearchRows<'_>,
    goal: Goal,
) -> Result<(), Fallback> {
    let rows = corpus.rows();
    let pairs = (rows.rows() as u64).saturating_mul(queries.rows() as u64);
    lists::check_shape(least_pairs, pairs, rows.rows(), rows.dim())?;
    if device_k(goal, rows.rows()).is_none() && goal.threshold.is_none() {
        return Err(Fallback::NoVersion);
    }

    let repays_packing = corpus.is_packed() || queries.rows() >= FEW_QUERIES;
    if goal.k == Some(0) || !repays_packing {
        return Err(Fallback::TooFew);
    }
    Ok(())
}

/// For each query the wanted rows, nearest first: the same answer as on the CPU, unless the call is cancelled.
pub(super) fn search(
    gpu: &Gpu,
    (level, tile): (Level, Tile),
    corpus: &Corpus<'_>,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
    cancellation: &Cancellation,
) -> Result<Vec<Vec<Neighbor>>, Fault> {
    let rows = corpus.rows();
    let pairs = rows.rows() as u64 * queries.rows() as u64;
    cancellation.begin(pairs);

    let table = Table::of_corpus(gpu, level, corpus, spec.metric)?;
    if !table.is_resident() && queries.rows() < FEW_QUERIES && corpus.is_packed() {
        let wanted = (rows.rows() * rows.dim() * size_of::<u16>()) as u64;
        return Err(Fault::OverCap { wanted, allowed: gpu.memory_bytes() / 2 });
    }
    let k = device_k(spec.goal, rows.rows());
    let lister = Lister::new(gpu, tile, table, k, cancellation).only(spec.only)?;
    let space = lister.table().space();
    let job = SearchJob::new(Context::of(level), corpus.source(), queries, spec);

    let mut nearest = vec![Vec::new(); queries.rows()];
    let mut unlisted = Vec::new();
    let mut consume = |batch: Batch, share: f64| {
        for (list, found) in batch.lists.iter().zip(rank(job, level, space, &batch.lists)?) {
            nearest[list.row as usize] = found;
        }
        unlisted.extend(batch.unlisted.iter().map(|&query| query as usize));
        cancellation.advance((share * pairs as f64) as u64);
        Ok(())
    };
    let floor = space.floor(spec.goal.threshold);
    if queries.is_same_table(rows) {
        lister.for_own_rows(floor, &mut consume)?;
    } else {
        lister.for_queries(&Queries::new(gpu, space, queries, k), floor, &mut consume)?;
    }

    finish_on_cpu(job, &unlisted, &mut nearest, cancellation)?;
    Ok(nearest)
}

/// The answer of each list. The device's product for every row of it is compared with the exact one.
fn rank(
    job: SearchJob<'_>,
    level: Level,
    space: &Space,
    lists: &[List],
) -> Result<Vec<Vec<Neighbor>>, Fault> {
    let rank_some = |lists: &[List]| {
        let values = job.queries.gather(lists.iter().map(|list| list.row as usize));
        let job = SearchJob { queries: job.queries.view_of(&values).into(), ..job };
        let found = job.among(level, &|query| lists[query].partners().collect());

        for (list, found) in lists.iter().zip(&found) {
            for near in found {
                list.check_key(space, near.row, key_of(space.metric(), near.score))?;
            }
        }
        Ok(found)
    };

    let task_lists = lists.len().div_ceil(rayon::current_num_threads()).clamp(1, TASK_LISTS);
    let found: Vec<Vec<_>> = lists.par_chunks(task_lists).map(rank_some).collect::<Result<_, Fault>>()?;
    Ok(found.into_iter().flatten().collect())
}

/// Answers the queries that have no list. A sample of the others shows whether the device has left out a row.
fn finish_on_cpu(
    job: SearchJob<'_>,
    unlisted: &[usize],
    nearest: &mut [Vec<Neighbor>],
    cancellation: &Cancellation,
) -> Result<(), Fault> {
    let sample =
        if nearest.len() >= MIN_SAMPLED_QUERIES { Secret::sample(nearest.len()) } else { Vec::new() };
    if unlisted.is_empty() && sample.is_empty() {
        return Ok(());
    }

    let values = job.queries.gather(unlisted.iter().chain(&sample).copied());
    let quiet = cancellation.without_progress();
    let context = Context { cancellation: &quiet, ..job.context };
    let job = SearchJob { context, queries: job.queries.view_of(&values).into(), ..job };
    let mut found = job.run_unforced().nearest.into_iter();
    if cancellation.is_cancelled() {
        return Ok(());
    }

    for (&query, found) in unlisted.iter().zip(&mut found) {
        nearest[query] = found;
    }
    // A caller that only counts may get other rows from the CPU.
    let rows_of = |list: &[Neighbor]| {
        Vec::from_iter(list.iter().map(|near| if job.spec.only_counts { 0 } else { near.row }))
    };
    if sample.iter().zip(found).all(|(&query, found)| rows_of(&nearest[query]) == rows_of(&found)) {
        Ok(())
    } else {
        Err(Fault::Mismatch("the nearest rows of a query"))
    }
}
