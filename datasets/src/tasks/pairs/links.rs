//! One-to-one linking of two tables.

use std::io;

use tensor_kernels::{ScoredPair, Threads};

use crate::memory::check_memory;
use crate::tasks::metric::RowMetric;
use crate::workers::Workers;

/// Pairs that are worth a task of the sort.
const TASK_PAIRS: usize = 1 << 12;

/// The pairs between two tables.
#[derive(Debug, Default)]
pub struct Links(Vec<ScoredPair>);

impl From<Vec<ScoredPair>> for Links {
    fn from(pairs: Vec<ScoredPair>) -> Self {
        Self(pairs)
    }
}

impl Links {
    pub fn push(&mut self, pair: ScoredPair) -> io::Result<()> {
        if self.0.len() == self.0.capacity() {
            check_memory(2 * size_of_val(&*self.0) as u64)?;
        }
        self.0.push(pair);
        Ok(())
    }

    /// Takes the best pair whose rows are both still free, until none is left. A tie goes to the lower left row, and
    /// then to the lower right row. The result is sorted by its left rows.
    #[must_use]
    pub fn one_to_one(self, metric: RowMetric, threads: Threads) -> Vec<ScoredPair> {
        let mut links = self.0;
        let rows_of = |pair: &ScoredPair| (pair.left, pair.right);
        Workers::new(threads, links.len() / TASK_PAIRS).sort_by(&mut links, |a, b| {
            metric.nearest_first(a.score, b.score).then(rows_of(a).cmp(&rows_of(b)))
        });

        let rows = links.iter().map(|pair| pair.left.max(pair.right) as usize + 1).max().unwrap_or(0);
        let mut is_left_taken = vec![false; rows];
        let mut is_right_taken = vec![false; rows];
        links.retain(|pair| {
            let are_free = !is_left_taken[pair.left as usize] && !is_right_taken[pair.right as usize];
            is_left_taken[pair.left as usize] |= are_free;
            is_right_taken[pair.right as usize] |= are_free;
            are_free
        });

        links.sort_unstable_by_key(|pair| pair.left);
        links
    }
}
