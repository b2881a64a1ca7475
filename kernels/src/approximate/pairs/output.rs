//! Passes on the pairs of rows in ascending order. Those of equal rows can be very many, so they are never all held.

use std::ops::ControlFlow;

use crate::approximate::points::Points;
use crate::dense::join::PairSink;
use crate::types::helpers::groups::Groups;
use crate::types::{Cancellation, ScoredPair};

/// The pairs from which on a batch is passed to the sink.
const BATCH_PAIRS: usize = 1 << 16;

#[derive(Clone, Copy, Default)]
struct Partner {
    row: u32,
    score: f64,
}

/// The result of a join.
pub(crate) struct Found<'a> {
    pub(crate) recall: f64,
    points: Points<'a>,
    /// By left row, for the first of equal rows on either side.
    partners: Groups<Partner>,
}

impl<'a> Found<'a> {
    pub(super) fn new(points: Points<'a>, pairs: &[Vec<ScoredPair>], recall: f64) -> Self {
        let pairs = pairs.iter().flatten();
        let forward = pairs.clone().map(|pair| (pair.left, Partner { row: pair.right, score: pair.score }));

        // In one table, a copy of the left row can come after the right one.
        let can_swap = |pair: &&ScoredPair| {
            !points.has_two_tables()
                && pair.left != pair.right
                && points.left.equal.group(pair.left as usize).len() > 1
        };
        let backward =
            pairs.filter(can_swap).map(|pair| (pair.right, Partner { row: pair.left, score: pair.score }));

        let partners = Groups::new(points.left.rows.rows(), forward.chain(backward));
        Self { recall, points, partners }
    }

    pub(crate) fn pass_to(&self, sink: PairSink<'_>, cancellation: &Cancellation) -> ControlFlow<()> {
        let mut batch = Vec::new();
        for left in 0..self.partners.len() {
            self.append_pairs_of(left as u32, &mut batch);
            let is_last = left + 1 == self.partners.len();
            if batch.len() >= BATCH_PAIRS || is_last && !batch.is_empty() {
                if cancellation.is_cancelled() {
                    break;
                }
                sink(&batch)?;
                batch.clear();
            }
        }
        ControlFlow::Continue(())
    }

    fn append_pairs_of(&self, left: u32, batch: &mut Vec<ScoredPair>) {
        let first_partner = if self.points.has_two_tables() { 0 } else { left + 1 };
        let start = batch.len();
        for &Partner { row, score } in
            self.partners.members(self.points.left.equal.first(left as usize) as usize)
        {
            let copies = self.points.right().equal.group(row as usize);
            let later = &copies[copies.partition_point(|&copy| copy < first_partner)..];
            batch.extend(later.iter().map(|&right| ScoredPair { left, right, score }));
        }
        batch[start..].sort_unstable_by_key(|pair| pair.right);
    }
}
