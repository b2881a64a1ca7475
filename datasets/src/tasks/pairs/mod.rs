//! The task of finding all pairs of rows within a threshold. `join` picks the kernel for each block.

mod groups;
mod join;
mod links;
#[cfg(test)]
mod tests;

use tensor_kernels::{Kernels, RecallTarget, ScoredPair, Threshold};

pub(super) use self::groups::dense_groups;
pub(super) use self::join::{SUGGESTED_RECALL, approximation};
pub use self::links::Links;
use super::frontend::Frontend;
use super::metric::RowMetric;
use super::rows::{BlockRows, RowsView, Subset, Tables};
use super::task::{Outcome, Task};

/// Pairs that are copied at a time, to give them the numbers of their rows in the tables.
const RENUMBERED_AT_ONCE: usize = 1_024;

/// Which [`pairs`] are found.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct PairOptions {
    pub metric: RowMetric,
    /// The least score of a pair, or its greatest distance.
    pub threshold: Threshold,
    /// By Jaccard, leaves out the pairs of two empty rows, whose index is 1. Other metrics ignore it.
    pub skip_empty_rows: bool,
    /// Allows the join to miss pairs.
    pub recall: Option<RecallTarget>,
}

impl PairOptions {
    /// All pairs within the threshold.
    #[must_use]
    pub const fn new(metric: RowMetric, threshold: Threshold) -> Self {
        Self { metric, threshold, skip_empty_rows: false, recall: None }
    }

    pub(super) fn needs_given_values(&self, left: RowsView<'_>, right: Option<RowsView<'_>>) -> bool {
        left.needs_given_values(right, self.metric, Some(self.threshold))
    }
}

/// Takes the next pairs. An error stops the join.
type Sink<'a, E> = dyn FnMut(&[ScoredPair]) -> Result<(), E> + 'a;

/// Gives `sink` the pairs of a row of the first table with one of the second. Without a second table, the rows of the
/// first are paired with each other, the lower one first.
///
/// The pairs come block by block, and ascend within a block.
pub fn pairs<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    tables: Tables<'_>,
    options: &PairOptions,
    sink: &mut Sink<'_, F::Error>,
) -> Result<Outcome, F::Error> {
    Task::run_on_blocks(kernels, frontend, tables, options.recall.is_some(), |task, kernels, block| {
        // The rows of a whole table keep their numbers.
        if tables.blocks.is_none() {
            return join::join(task, kernels, tables.first, tables.second, options, sink);
        }
        pairs_in_block(task, kernels, block, options, Method::ByOptions, sink)
    })
}

/// How [`pairs_in_block`] joins.
#[derive(Clone, Copy)]
pub(super) enum Method {
    ByOptions,
    /// The caller has dealt with the recall target.
    Exact,
}

/// The pairs have the numbers that their rows have in the tables.
pub(super) fn pairs_in_block<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    block: BlockRows<'_>,
    options: &PairOptions,
    method: Method,
    sink: &mut Sink<'_, F::Error>,
) -> Result<(), F::Error> {
    if !block.has_pairs() {
        return Ok(());
    }
    let left_rows = task.subset(block.first)?;
    let right_rows = block.second.map(|rows| task.subset(rows)).transpose()?;
    let right = block.second.unwrap_or(block.first);

    let join = match method {
        Method::ByOptions => join::join,
        Method::Exact => join::join_exactly,
    };
    let mut renumbered = Vec::new();
    join(task, kernels, left_rows.view(), right_rows.as_ref().map(Subset::view), options, &mut |pairs| {
        pairs.chunks(RENUMBERED_AT_ONCE).try_for_each(|pairs| {
            renumbered.clear();
            renumbered.extend(pairs.iter().map(|pair| ScoredPair {
                left: block.first.row(pair.left),
                right: right.row(pair.right),
                score: pair.score,
            }));
            sink(&renumbered)
        })
    })
}
