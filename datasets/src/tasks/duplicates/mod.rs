//! The task of finding duplicates: the rows to drop, or the groups that pairs connect.
//!
//! `found` decides which rows must be compared, and what follows from their pairs. `halving` limits the pairs of a
//! join, and `crowds` spares an approximate join the worst of them. For chains, `chained_parts` and `chained_crowds` do
//! the same. The pairs come from a `joiner`, which gives the kernels a copy of some rows, or batches of them from a store:
//! the `local_store`, or one on Dask.
//!
//! For `texts`, a `conditional` joiner leaves out the pairs in which a row says something of its own.
//!
//! `arranged` puts older and preferred rows first for all of this. `equal` finds only equal rows, and needs no join.

mod arranged;
mod chained_crowds;
mod chained_parts;
mod conditional;
mod crowds;
mod equal;
mod found;
mod halving;
mod joiner;
mod local_store;
mod score;
#[cfg(test)]
mod tests;
mod texts;

use tensor_kernels::internal::batched::{RowBuffer, Store, find_copies};
use tensor_kernels::{Kernels, SearchRows};

pub use self::arranged::{duplicates_by_precedence, text_duplicates_by_precedence};
pub use self::equal::{equal_rows, equal_texts};
pub use self::found::Duplicates;
use self::joiner::{Access, BatchedRows, BlockJoiner, failure};
use self::local_store::LocalStore;
pub use self::local_store::{Limits, least_working_memory};
pub(super) use self::score::score;
pub(super) use self::texts::NEARLY_LONG_CHARS;
pub use self::texts::{ComparedTexts, text_duplicates};
use super::frontend::Frontend;
use super::pairs::PairOptions;
use super::rows::{Block, RowsView, Tables};
use super::task::{Outcome, Task, with_memory_budget};

/// The usual share of the search for the nearest kept rows in the time of a block.
const NEAREST_SHARE: f64 = 0.2;
/// The usual share of finding the equal rows of a store.
const COPIES_SHARE: f64 = 0.03;
/// The joins of a smaller table copy their rows.
const MIN_BATCHED_BYTES: usize = if cfg!(test) { 1 << 10 } else { 2 << 20 };

/// Which rows are [`duplicates`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct DuplicateOptions {
    pub pairs: PairOptions,
    /// Keeps one row of each chain of pairs, however far apart its ends are.
    pub chains: bool,
    /// Whether chains also count their [pairs](Duplicates::pairs), as they do by default. Without that, a group of
    /// close rows takes no longer than scattered ones.
    pub count_pairs: bool,
    /// Also finds the nearest kept row of each duplicate. It does not apply to chains.
    pub nearest: bool,
    /// So many first rows are never dropped. It applies neither to chains nor to the nearest rows.
    pub(super) older_rows: usize,
}

impl DuplicateOptions {
    /// A row is a duplicate of the first kept row that it is paired with.
    #[must_use]
    pub const fn new(pairs: PairOptions) -> Self {
        Self { pairs, chains: false, count_pairs: true, nearest: false, older_rows: 0 }
    }
}

/// The result of [`duplicates`].
#[derive(Debug)]
#[non_exhaustive]
pub struct FoundDuplicates {
    pub duplicates: Duplicates,
    /// If that was asked for, the same rows with their nearest kept rows.
    pub nearest: Option<Duplicates>,
    pub outcome: Outcome,
}

/// Finds the duplicates within each block, or without blocks among all rows. A row that is in no block is kept.
pub fn duplicates<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    blocks: Option<&[Block]>,
    options: &DuplicateOptions,
) -> Result<FoundDuplicates, F::Error> {
    duplicates_within(kernels, frontend, rows, blocks, options, &Limits::default())
}

/// [`duplicates`], with the same answer. The `limits` apply to dense rows that are not quantised, by cosine, dot
/// product or distance.
pub fn duplicates_within<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    blocks: Option<&[Block]>,
    options: &DuplicateOptions,
    limits: &Limits,
) -> Result<FoundDuplicates, F::Error> {
    let tables = Tables { first: rows, second: None, blocks };
    let is_large = |table: &SearchRows<'_>| table.rows() * table.row_bytes() >= MIN_BATCHED_BYTES;
    // A store holds only rounded values.
    let may_round = !options.pairs.needs_given_values(rows, None);
    let table = rows.dense().filter(|table| may_round && RowBuffer::suits(*table) && is_large(table));
    let Some((table, metric)) = table.zip(options.pairs.metric.dense()) else {
        return in_blocks(kernels, frontend, tables, Access::Copied(rows), options);
    };

    let kernels = &with_memory_budget(kernels);
    let store = &LocalStore::new(kernels, table, (metric, options.pairs.threshold), limits);
    let copies = find_copies(&kernels.part(COPIES_SHARE), store).map_err(|error| failure(frontend, error))?;
    let batched = BatchedRows { store, copies, metric, local: Some((rows, store)) };
    in_blocks(kernels, frontend, tables, Access::Batched(&batched), options)
}

/// [`duplicates`] among all rows of a store on other machines, without chains.
pub fn duplicates_in_store<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    store: &dyn Store,
    options: &PairOptions,
) -> Result<FoundDuplicates, F::Error> {
    let metric = options.metric.dense().ok_or_else(|| frontend.unsuitable_metric(options.metric))?;
    let kernels = &with_memory_budget(kernels);
    let (rows, _) = store.shape();
    let mut duplicates = Duplicates::new(rows).map_err(|error| frontend.too_large(error))?;
    let copies = find_copies(&kernels.part(COPIES_SHARE), store).map_err(|error| failure(frontend, error))?;
    let batched = BatchedRows { store, copies, metric, local: None };

    let mut task = Task::new(kernels, frontend, options.recall.is_some());
    let mut joiner = BlockJoiner::new(&mut task, kernels, Access::Batched(&batched), options);
    duplicates.add_block(&mut joiner, (0..rows as u32).collect())?;
    let outcome = task.finish(kernels);
    duplicates.recall = outcome.recall;
    Ok(FoundDuplicates { duplicates, nearest: None, outcome })
}

fn in_blocks<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    tables: Tables<'_>,
    access: Access<'_>,
    options: &DuplicateOptions,
) -> Result<FoundDuplicates, F::Error> {
    let all_kept = || Duplicates::new(tables.first.rows()).map_err(|error| frontend.too_large(error));
    let mut duplicates = all_kept()?;
    duplicates.older_rows = options.older_rows;
    let mut nearest = options.nearest.then(all_kept).transpose()?;

    let has_recall_target = options.pairs.recall.is_some();
    let outcome =
        Task::run_on_blocks(kernels, frontend, tables, has_recall_target, |task, kernels, block| {
            let rows = || Vec::from_iter(block.first.rows());
            let dropping = kernels.part(if options.nearest { 1.0 - NEAREST_SHARE } else { 1.0 });
            let mut joiner = BlockJoiner::new(task, &dropping, access, &options.pairs);
            if options.chains {
                duplicates.chain_block(&mut joiner, options.count_pairs.then_some(tables.first), rows())?;
            } else {
                duplicates.add_block(&mut joiner, rows())?;
            }

            if let Some(nearest) = &mut nearest {
                let mut joiner = BlockJoiner::new(task, kernels, access, &options.pairs);
                nearest.assign_nearest(&duplicates, &mut joiner, &rows(), options.pairs.metric)?;
            }
            Ok(())
        })?;

    for found in std::iter::once(&mut duplicates).chain(&mut nearest) {
        found.recall = outcome.recall;
    }
    Ok(FoundDuplicates { duplicates, nearest, outcome })
}
