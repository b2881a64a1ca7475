//! A joiner of texts that leaves out the pairs in which a row says something of its own.

use std::cmp::Ordering;

use foldhash::HashMap;

use super::chained_crowds::chain_crowds;
use super::joiner::{Joiner, Link, Pair};
use crate::text::TextTable;

pub(super) struct Conditional<'a, J> {
    pub joiner: J,
    pub table: TextTable<'a>,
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
        // How many of some equal rows are left in, and the last of them.
        let mut left_in = HashMap::<&[&str], (u32, u32)>::default();
        let mut copies = Vec::new();
        rows.retain(|&row| {
            let (count, last) = left_in.entry(self.table.cells(row as usize)).or_default();
            let is_copy = *count as usize == keep;
            if is_copy {
                copies.push((row, *last));
            } else {
                *count += 1;
                *last = row;
            }
            !is_copy
        });
        Ok(copies)
    }

    fn nearest_first(&self, a: f64, b: f64) -> Ordering {
        self.joiner.nearest_first(a, b)
    }
}
