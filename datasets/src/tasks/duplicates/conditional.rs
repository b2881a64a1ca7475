//! A joiner of texts that leaves out the pairs in which a row says something of its own.

use std::cmp::Ordering;

use tensor_kernels::Threads;
use tensor_kernels::internal::equal_rows::RowHash;

use super::chained_crowds::chain_crowds;
use super::joiner::{Joiner, Link, Pair};
use crate::tasks::rows::{equal_groups, later_copies, without_copies};
use crate::text::TextTable;

pub(super) struct Conditional<'a, J> {
    pub joiner: J,
    pub table: TextTable<'a>,
    pub threads: Threads,
    /// Whether the second row may be dropped for the first.
    pub allows_drop: &'a mut dyn FnMut(usize, usize) -> bool,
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
        self.joiner.pairs_among(share, left, right, &mut |left, right, score| {
            if (self.allows_drop)(left, right) {
                pair(left, right, score);
            }
        })
    }

    fn exact_pairs_between(
        &mut self,
        few: &[u32],
        many: &[u32],
        pair: &mut Pair<'_>,
    ) -> Result<(), J::Error> {
        self.joiner.exact_pairs_between(few, many, &mut |left, right, score| {
            if (self.allows_drop)(left.min(right), left.max(right)) {
                pair(left, right, score);
            }
        })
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
