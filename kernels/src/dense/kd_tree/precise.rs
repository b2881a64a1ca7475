//! One query's walk in f64, for sums that overflow or underflow in f32, or that differ only beyond its digits.

use super::bounds::reach;
use super::search::TreeSearch;
use super::tree::{FAN, LEAF, Node};
use crate::types::Neighbor;

pub(super) struct PreciseWalk<'a> {
    search: TreeSearch<'a>,
    query: &'a [f64],
    /// No wanted point has a greater sum.
    reach: f64,
    /// Positions, with their sums as scores.
    found: &'a mut Vec<Neighbor>,
    /// The number of those at which they are pruned next.
    prune_at: usize,
    compared: u64,
}

impl<'a> PreciseWalk<'a> {
    /// `found` must be empty.
    pub(super) fn new(
        search: TreeSearch<'a>,
        query: &'a [f64],
        reach: f64,
        found: &'a mut Vec<Neighbor>,
    ) -> Self {
        Self { search, query, reach, found, prune_at: search.goal.k.unwrap_or(usize::MAX), compared: 0 }
    }

    /// Finds points that include the wanted ones, and returns how many it has compared.
    pub(super) fn run(mut self) -> u64 {
        self.visit(self.search.tree.root());
        self.compared
    }

    fn visit(&mut self, node: Node) {
        if node.height == 0 {
            return self.read_leaf(node.index);
        }

        let tree = self.search.tree;
        let mut sums = [0.0; FAN];
        for (column, &x) in tree.boxes_of(node).iter().zip(self.query) {
            for (child, sum) in sums.iter_mut().enumerate() {
                let difference = x - x.max(column.low[child].into()).min(column.high[child].into());
                *sum += difference * difference;
            }
        }

        // Nearer boxes first.
        let sums = &mut sums[..tree.children_of(node).count_ones() as usize];
        while let Some(child) = (0..sums.len()).min_by_key(|&child| sums[child].to_bits())
            && sums[child] <= self.reach.min(f64::MAX)
            && !self.search.cancellation.is_cancelled()
        {
            sums[child] = f64::INFINITY;
            self.visit(node.child(child));
        }
    }

    fn read_leaf(&mut self, leaf: usize) {
        let tree = self.search.tree;
        let mut sums = [0.0; LEAF];
        for (column, &x) in tree.leaf(leaf).iter().zip(self.query) {
            for (sum, &value) in sums.iter_mut().zip(&column.0) {
                let difference = x - f64::from(value);
                *sum += difference * difference;
            }
        }

        self.compared += tree.leaf_len(leaf) as u64;
        for (lane, &sum) in sums[..tree.leaf_len(leaf)].iter().enumerate() {
            if sum <= self.reach {
                self.found.push(Neighbor { row: (leaf * LEAF + lane) as u32, score: sum });
            }
        }

        if let Some(k) = self.search.goal.k
            && self.found.len() >= self.prune_at
        {
            let kth = self.found.select_nth_unstable_by_key(k - 1, |near| near.score.to_bits()).1;
            self.reach = self.reach.min(reach(tree.metric, kth.score));
            self.found.retain(|near| near.score <= self.reach);
            self.prune_at = self.found.len() + self.found.len().div_ceil(2);
        }
    }
}
