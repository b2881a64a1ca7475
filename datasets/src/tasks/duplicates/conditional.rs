//! A joiner of texts that leaves out the pairs in which a row says something of its own.

use std::cmp::Ordering;

use tensor_kernels::Threads;
use tensor_kernels::internal::equal_rows::RowHash;

use super::chained_crowds::chain_crowds;
use super::joiner::{Joiner, Link, Pair};
use crate::tasks::rows::{equal_groups, later_copies, without_copies};
use crate::text::TextTable;
use crate::workers::Workers;

/// Pairs that one task judges, and that are collected before the threads share them.
const TASK_PAIRS: usize = 256;
const BATCH_PAIRS: usize = 1 << 16;

/// Whether the second row may be dropped for the first.
pub(super) type Condition<'a> = dyn Fn(usize, usize) -> bool + Sync + 'a;

pub(super) struct Conditional<'a, J> {
    pub joiner: J,
    pub table: TextTable<'a>,
    pub threads: Threads,
    pub allows_drop: &'a Condition<'a>,
}

/// Runs a `join`, and passes on those of its pairs that meet a condition, in their order.
fn filtered<E>(
    threads: Threads,
    condition: &Condition<'_>,
    pair: &mut Pair<'_>,
    join: impl FnOnce(&mut Pair<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut judge = |batch: &mut Vec<(usize, usize, f64)>| {
        let workers = Workers::new(threads, batch.len() / TASK_PAIRS);
        let verdicts = workers.map(batch.chunks(TASK_PAIRS), |pairs| {
            Vec::from_iter(pairs.iter().map(|&(left, right, _)| condition(left, right)))
        });
        for ((left, right, score), is_met) in batch.drain(..).zip(verdicts.into_iter().flatten()) {
            if is_met {
                pair(left, right, score);
            }
        }
    };

    let mut batch = Vec::new();
    join(&mut |left, right, score| {
        batch.push((left, right, score));
        if batch.len() == BATCH_PAIRS {
            judge(&mut batch);
        }
    })?;
    judge(&mut batch);
    Ok(())
}

impl<J: Joiner> Joiner for Conditional<'_, J> {
    type Error = J::Error;

    fn pairs_among(
        &mut self,
        share: f64,
        left: &[u32],
        right: Option<&[u32]>,
        pair: &mut Pair<'_>,
    ) -> Result<(), J::Error> {
        filtered(self.threads, self.allows_drop, pair, |pair| {
            self.joiner.pairs_among(share, left, right, pair)
        })
    }

    fn exact_pairs_between(
        &mut self,
        few: &[u32],
        many: &[u32],
        pair: &mut Pair<'_>,
    ) -> Result<(), J::Error> {
        let allows_drop = |left: usize, right: usize| (self.allows_drop)(left.min(right), left.max(right));
        filtered(self.threads, &allows_drop, pair, |pair| self.joiner.exact_pairs_between(few, many, pair))
    }

    fn links_among(&mut self, rows: &[u32], link: &mut Link<'_>) -> Result<(), J::Error> {
        let mut open = rows.to_vec();
        chain_crowds(self, &mut open, link)?;
        self.pairs_among(1.0, &open, None, &mut |left, right, _| link(left, right))
    }

    /// Rows with equal terms can still differ in their conditions, so only equal cells make a copy.
    fn set_copies_aside(&mut self, rows: &mut Vec<u32>, keep: usize) -> Result<Vec<(u32, u32)>, J::Error> {
        let table = self.table;
        let cells = |at: usize| table.cells(rows[at] as usize);
        let hash = |at| cells(at).iter().fold(RowHash::default(), |hash, cell| hash.bytes(cell.as_bytes()));
        let equal = equal_groups(self.threads, rows.len(), &hash, &|a, b| cells(a) == cells(b));
        let copies = later_copies(&equal, rows, keep);
        without_copies(rows, &copies);
        Ok(copies)
    }

    fn nearest_first(&self, a: f64, b: f64) -> Ordering {
        self.joiner.nearest_first(a, b)
    }
}
