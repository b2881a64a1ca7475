//! The task of finding duplicates: the rows to drop, or the groups that pairs connect.
//!
//! `found` decides which rows must be compared, and what follows from their pairs. It gets those from a `joiner`.

mod found;
mod joiner;

use tensor_kernels::Kernels;

pub use self::found::Duplicates;
use self::joiner::BlockJoiner;
use super::frontend::Frontend;
use super::pairs::PairOptions;
use super::rows::{Block, RowsView, Tables};
use super::task::{Outcome, Task};

/// The usual share of the search for the nearest kept rows in the time of a block.
const NEAREST_SHARE: f64 = 0.2;

/// Which rows are [`duplicates`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct DuplicateOptions {
    pub pairs: PairOptions,
    /// Keeps one row of each chain of pairs, however far apart its ends are.
    pub chains: bool,
    /// Also finds the nearest kept row of each duplicate. It does not apply to chains.
    pub nearest: bool,
}

impl DuplicateOptions {
    /// A row is a duplicate of the first kept row that it is paired with.
    #[must_use]
    pub const fn new(pairs: PairOptions) -> Self {
        Self { pairs, chains: false, nearest: false }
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
    let all_kept = || Duplicates::new(rows.rows()).map_err(|error| frontend.too_large(error));
    let mut duplicates = all_kept()?;
    let mut nearest = options.nearest.then(all_kept).transpose()?;

    let tables = Tables { first: rows, second: None, blocks };
    let has_recall_target = options.pairs.recall.is_some();
    let outcome =
        Task::run_on_blocks(kernels, frontend, tables, has_recall_target, |task, kernels, block| {
            let block = Vec::from_iter(block.first.rows());
            let dropping = kernels.part(if options.nearest { 1.0 - NEAREST_SHARE } else { 1.0 });
            let mut joiner = BlockJoiner::new(task, &dropping, &options.pairs);
            duplicates.add_block(&mut joiner, rows, &block, options.chains)?;

            if let Some(nearest) = &mut nearest {
                let mut joiner = BlockJoiner::new(task, kernels, &options.pairs);
                nearest.assign_nearest(&duplicates, &mut joiner, rows, &block, options.pairs.metric)?;
            }
            Ok(())
        })?;

    for found in std::iter::once(&mut duplicates).chain(&mut nearest) {
        found.recall = outcome.recall;
    }
    Ok(FoundDuplicates { duplicates, nearest, outcome })
}
