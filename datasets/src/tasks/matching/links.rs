//! One-to-one linking of two tables.

use std::io;

use super::metric::RowMetric;
use crate::memory::check_memory;

/// A row of each table, and their score.
pub type Link = (u32, u32, f64);

/// The pairs between two tables.
#[derive(Debug, Default)]
pub struct Links(Vec<Link>);

impl Links {
    pub fn push(&mut self, link: Link) -> io::Result<()> {
        if self.0.len() == self.0.capacity() {
            check_memory(2 * size_of_val(&*self.0) as u64)?;
        }
        self.0.push(link);
        Ok(())
    }

    /// Takes the best pair whose rows are both still free, until none is left. A tie goes to the lower left row, and
    /// then to the lower right row. The result is sorted by its left rows.
    #[must_use]
    pub fn one_to_one(self, metric: RowMetric) -> Vec<Link> {
        let mut links = self.0;
        links.sort_unstable_by(|a, b| metric.nearest_first(a.2, b.2).then((a.0, a.1).cmp(&(b.0, b.1))));
        let rows = links.iter().map(|&(left, right, _)| left.max(right) as usize + 1).max().unwrap_or(0);
        let (mut left_taken, mut right_taken) = (vec![false; rows], vec![false; rows]);
        links.retain(|&(left, right, _)| {
            let (left, right) = (&mut left_taken[left as usize], &mut right_taken[right as usize]);
            let are_free = !*left && !*right;
            if are_free {
                (*left, *right) = (true, true);
            }
            are_free
        });
        links.sort_unstable_by_key(|&(left, ..)| left);
        links
    }
}
