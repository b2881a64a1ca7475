//! The joins that finding duplicates asks for, each on some rows of a table.

use std::cmp::Ordering;

use tensor_kernels::internal::batched::{
    BatchError, BatchedJoin, Copies, Store, batched_join, equal_among, try_batched_approximate_join,
};
use tensor_kernels::internal::grouping::Density;
use tensor_kernels::internal::working_memory::dense_join_bytes;
use tensor_kernels::{Kernels, Metric, RecallTarget, ScoredPair, Threshold};

use super::chained_crowds::chain_crowds;
use super::local_store::LocalStore;
use crate::tasks::frontend::Frontend;
use crate::tasks::pairs::{
    Method, PairOptions, SUGGESTED_RECALL, approximation, dense_groups, pairs_in_block,
};
use crate::tasks::recall::{RecallReport, WhyExact};
use crate::tasks::rows::{BlockRows, RowsView, Selection, later_copies, without_copies};
use crate::tasks::task::Task;

/// Takes a pair of rows and its score.
pub(super) type Pair<'a> = dyn FnMut(usize, usize, f64) + 'a;

/// Takes two rows that belong to one group.
pub(super) type Link<'a> = dyn FnMut(usize, usize) + 'a;

/// Finds the pairs within a threshold among the rows of a table. Tests have joiners that count their comparisons, or
/// miss a pair.
pub(super) trait Joiner {
    type Error;

    /// Gives all pairs between two ascending lists of rows, in ascending order. Without `right`, the rows of `left` are
    /// paired with each other, the lower first. This join is about the `share` of all work on the block.
    fn pairs_among(
        &mut self,
        share: f64,
        left: &[u32],
        right: Option<&[u32]>,
        pair: &mut Pair<'_>,
    ) -> Result<(), Self::Error>;

    /// The same for a few rows and many, which may include those. No pair is missed, and it takes no share of the work.
    fn exact_pairs_between(
        &mut self,
        few: &[u32],
        many: &[u32],
        pair: &mut Pair<'_>,
    ) -> Result<(), Self::Error> {
        self.pairs_among(0.0, few, Some(many), pair)
    }

    /// Gives links that connect some ascending rows just as all their pairs would. This is all the work on the block.
    fn links_among(&mut self, rows: &[u32], link: &mut Link<'_>) -> Result<(), Self::Error>;

    /// As [`RowsView::set_copies_aside`].
    fn set_copies_aside(&mut self, rows: &mut Vec<u32>, keep: usize) -> Result<Vec<(u32, u32)>, Self::Error>;

    /// Orders two scores.
    fn nearest_first(&self, a: f64, b: f64) -> Ordering;

    /// Whether the join of so many rows with each other may miss pairs.
    fn approximates(&self, _rows: usize) -> bool {
        false
    }

    /// Notes that the answer may differ from the exact one, even if no join misses a pair.
    fn note_shortcut(&mut self) {}
}

/// The rows of a table, as the joins reach them.
#[derive(Clone, Copy)]
pub(super) enum Access<'a> {
    /// A join gets a copy of its rows.
    Copied(RowsView<'a>),
    /// A join gets its rows a batch at a time, unless they are local and a copy is better.
    Batched(&'a BatchedRows<'a>),
}

/// Dense rows in a store.
pub(super) struct BatchedRows<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) copies: Copies,
    pub(super) metric: Metric,
    /// The rows, if they are on this machine, and their store.
    pub(super) local: Option<(RowsView<'a>, &'a LocalStore<'a>)>,
}

impl<'a> BatchedRows<'a> {
    fn dim(&self) -> usize {
        self.store.shape().1
    }

    fn join_of<'j>(&'j self, Lists { left, right }: Lists<'j>, threshold: Threshold) -> BatchedJoin<'j> {
        BatchedJoin { store: self.store, left, right, metric: self.metric, threshold }
    }

    /// The local rows, if those of a join fit in memory beside the bytes that the kernel needs for them.
    fn local_if_fitting(&self, rows: usize, kernel_bytes: u64) -> Option<RowsView<'a>> {
        let (table, store) = self.local?;
        let copied = if rows == table.rows() { 0 } else { rows * table.dense()?.row_bytes() };
        // Half as much again covers its pairs, and what the allocator keeps between its steps.
        store.has_room_for((copied as u64 + kernel_bytes) / 2 * 3).then_some(table)
    }
}

/// The one or two lists of a join.
#[derive(Clone, Copy)]
struct Lists<'a> {
    left: &'a [u32],
    right: Option<&'a [u32]>,
}

impl Lists<'_> {
    fn sizes(self) -> (usize, Option<usize>) {
        (self.left.len(), self.right.map(<[u32]>::len))
    }

    fn have_pairs(self) -> bool {
        self.right.map_or(self.left.len() > 1, |right| !self.left.is_empty() && !right.is_empty())
    }

    fn rows(self) -> usize {
        self.left.len() + self.right.map_or(0, <[u32]>::len)
    }
}

/// Joins rows of one block with the kernels.
pub(super) struct BlockJoiner<'a, 't, F> {
    task: &'a mut Task<'t, F>,
    kernels: &'a Kernels,
    access: Access<'a>,
    options: &'a PairOptions,
    /// The share of the block's work that no join has taken yet.
    share_left: f64,
}

impl<'a, 't, F: Frontend> BlockJoiner<'a, 't, F> {
    pub(super) const fn new(
        task: &'a mut Task<'t, F>,
        kernels: &'a Kernels,
        access: Access<'a>,
        options: &'a PairOptions,
    ) -> Self {
        Self { task, kernels, access, options, share_left: 1.0 }
    }

    fn join_copy(
        &mut self,
        kernels: &Kernels,
        table: RowsView<'_>,
        lists: Lists<'_>,
        method: Method,
        pair: &mut Pair<'_>,
    ) -> Result<(), F::Error> {
        let select = |rows| Selection::new(table, rows);
        let block = BlockRows { first: select(lists.left), second: lists.right.map(select) };
        pairs_in_block(self.task, kernels, block, self.options, method, &mut |pairs| {
            pass_on(pairs, pair);
            Ok(())
        })
    }

    /// Joins a copy of the rows if that fits and is faster, and otherwise batches of them.
    fn join_stored(
        &mut self,
        kernels: &Kernels,
        rows: &BatchedRows<'_>,
        lists: Lists<'_>,
        pair: &mut Pair<'_>,
    ) -> Result<(), F::Error> {
        if !lists.have_pairs() || self.try_approximate(kernels, rows, lists, pair)? {
            return Ok(());
        }
        match rows.local_if_fitting(lists.rows(), dense_join_bytes(lists.rows(), rows.dim())) {
            Some(table) => self.join_copy(kernels, table, lists, Method::Exact, pair),
            None => self.join_in_batches(kernels, rows, lists, pair),
        }
    }

    /// Returns false if the pairs must be found exactly.
    fn try_approximate(
        &mut self,
        kernels: &Kernels,
        rows: &BatchedRows<'_>,
        lists: Lists<'_>,
        pair: &mut Pair<'_>,
    ) -> Result<bool, F::Error> {
        let target = self.options.recall.unwrap_or(RecallTarget::new(SUGGESTED_RECALL)?);
        let reason = target.why_exact_join_of(lists.sizes(), rows.dim(), rows.metric, self.options.threshold);
        match (self.options.recall, reason) {
            (None, None) => self.task.frontend.suggest_recall(target),
            (None, Some(_)) => {}
            (Some(_), Some(reason)) => {
                self.task.record_recall(RecallReport::Exact {
                    reason: WhyExact::Kernel(reason),
                    rows: lists.rows(),
                });
            }
            (Some(_), None) => return self.approximate(kernels, rows, lists, target, pair),
        }
        Ok(false)
    }

    /// Returns false if the kernel gave up.
    fn approximate(
        &mut self,
        kernels: &Kernels,
        rows: &BatchedRows<'_>,
        lists: Lists<'_>,
        target: RecallTarget,
        pair: &mut Pair<'_>,
    ) -> Result<bool, F::Error> {
        let join = rows.join_of(lists, self.options.threshold);
        let run = try_batched_approximate_join(kernels, join, &rows.copies, target, &mut |pairs| {
            pass_on(pairs, pair)
        });
        let run = run.map_err(|error| failure(self.task.frontend, error))?;
        self.task.record_run(run.info);
        self.task.record_recall(RecallReport::of_kernel(&run.value, lists.rows()));
        Ok(run.value.exact.is_none())
    }

    fn join_in_batches(
        &mut self,
        kernels: &Kernels,
        rows: &BatchedRows<'_>,
        lists: Lists<'_>,
        pair: &mut Pair<'_>,
    ) -> Result<(), F::Error> {
        let run = batched_join(kernels, rows.join_of(lists, self.options.threshold), &mut |pairs| {
            pass_on(pairs, pair)
        });
        self.task.record_run(run.map_err(|error| failure(self.task.frontend, error))?.info);
        Ok(())
    }

    /// Links a copy of the rows. Returns false if that is left to an exact join which lists its pairs.
    fn try_linking_copy(
        &mut self,
        table: RowsView<'_>,
        rows: &[u32],
        method: Method,
        link: &mut Link<'_>,
    ) -> Result<bool, F::Error> {
        let Self { kernels, options, .. } = *self;
        let copy = self.task.subset(Selection::new(table, rows))?;
        if let Some(groups) = dense_groups(self.task, kernels, copy.view(), (options, method), &Density::ANY)?
        {
            for (at, &row) in rows.iter().enumerate() {
                groups.first_core(at).inspect(|&first| link(rows[first as usize] as usize, row as usize));
            }
            return Ok(true);
        }

        let approximates = matches!(method, Method::ByOptions)
            && approximation(self.task, copy.view(), None, options)?.is_some();
        drop(copy);
        if approximates {
            self.pairs_among(1.0, rows, None, &mut |left, right, _| link(left, right))?;
        }
        Ok(approximates)
    }
}

impl<F: Frontend> Joiner for BlockJoiner<'_, '_, F> {
    type Error = F::Error;

    fn pairs_among(
        &mut self,
        share: f64,
        left: &[u32],
        right: Option<&[u32]>,
        pair: &mut Pair<'_>,
    ) -> Result<(), F::Error> {
        let kernels = self.kernels.part(share / self.share_left);
        self.share_left -= share;

        let lists = Lists { left, right };
        match self.access {
            Access::Copied(table) => self.join_copy(&kernels, table, lists, Method::ByOptions, pair),
            Access::Batched(rows) => self.join_stored(&kernels, rows, lists, pair),
        }
    }

    fn exact_pairs_between(
        &mut self,
        few: &[u32],
        many: &[u32],
        pair: &mut Pair<'_>,
    ) -> Result<(), F::Error> {
        let kernels = self.kernels.part(0.0);
        let lists = Lists { left: few, right: Some(many) };
        match self.access {
            Access::Copied(table) => self.join_copy(&kernels, table, lists, Method::Exact, pair),
            Access::Batched(rows) => self.join_in_batches(&kernels, rows, lists, pair),
        }
    }

    fn links_among(&mut self, rows: &[u32], link: &mut Link<'_>) -> Result<(), F::Error> {
        let kernels = self.kernels;
        let all = Lists { left: rows, right: None };
        let is_done = match self.access {
            _ if !all.have_pairs() => true,
            Access::Copied(table) => self.try_linking_copy(table, rows, Method::ByOptions, link)?,
            Access::Batched(stored) => {
                self.try_approximate(kernels, stored, all, &mut |left, right, _| link(left, right))?
                    || match stored.local_if_fitting(rows.len(), dense_join_bytes(rows.len(), stored.dim())) {
                        Some(table) => self.try_linking_copy(table, rows, Method::Exact, link)?,
                        None => false,
                    }
            }
        };
        if is_done {
            return Ok(());
        }

        let mut open = rows.to_vec();
        chain_crowds(self, &mut open, link)?;
        let rest = Lists { left: &open, right: None };
        let pair = &mut |left, right, _| link(left, right);
        match self.access {
            Access::Copied(table) => self.join_copy(kernels, table, rest, Method::Exact, pair),
            Access::Batched(stored) => self.join_in_batches(kernels, stored, rest, pair),
        }
    }

    fn set_copies_aside(&mut self, rows: &mut Vec<u32>, keep: usize) -> Result<Vec<(u32, u32)>, F::Error> {
        match self.access {
            Access::Copied(table) => table
                .set_copies_aside(rows, keep, self.task.threads)
                .map_err(|error| self.task.frontend.too_large(error)),
            Access::Batched(BatchedRows { copies, .. }) => {
                let copies = later_copies(&equal_among(self.kernels, copies, rows)?, rows, keep);
                without_copies(rows, &copies);
                Ok(copies)
            }
        }
    }

    fn nearest_first(&self, a: f64, b: f64) -> Ordering {
        self.options.metric.nearest_first(a, b)
    }

    fn approximates(&self, rows: usize) -> bool {
        let dim = match self.access {
            Access::Copied(table) if self.options.needs_given_values(table, None) => None,
            Access::Copied(table) => table.dense().map(|table| table.dim()),
            Access::Batched(rows) => Some(rows.dim()),
        };
        let (Some(target), Some(metric), Some(dim)) = (self.options.recall, self.options.metric.dense(), dim)
        else {
            return false;
        };
        target.why_exact_join_of((rows, None), dim, metric, self.options.threshold).is_none()
    }

    fn note_shortcut(&mut self) {
        self.task.record_recall(RecallReport::Approximate { recall: 1.0 });
    }
}

fn pass_on(pairs: &[ScoredPair], pair: &mut Pair<'_>) {
    for found in pairs {
        pair(found.left as usize, found.right as usize, found.score);
    }
}

pub(super) fn failure<F: Frontend>(frontend: &F, error: BatchError) -> F::Error {
    match error {
        BatchError::Kernel(error) => error.into(),
        BatchError::Store(error) => frontend.storage_failed(error),
    }
}
