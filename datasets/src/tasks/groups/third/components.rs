//! The connected components of a stream of pairs, and how many of their possible pairs they have.

use std::io;

use crate::memory::check_memory;

/// A component stays whole with at least so many tenths of its pairs.
const WHOLE_TENTHS: u128 = 9;
/// The pairs of a smaller component take little memory beside its rows.
const MIN_CROWD_ROWS: u32 = if cfg!(test) { 8 } else { 256 };

/// Union-find, in which the root of a component is its lowest row.
pub(super) struct Components {
    parents: Vec<u32>,
    /// Valid for the roots.
    counts: Vec<Counts>,
    last_left: Option<u32>,
}

#[derive(Clone, Copy)]
struct Counts {
    rows: u32,
    /// The rows that have been the left one of a pair.
    left_rows: u32,
    pairs: u64,
}

impl Components {
    pub(super) fn new(rows: usize) -> io::Result<Self> {
        check_memory(((3 * size_of::<u32>() + size_of::<Counts>()) * rows) as u64)?;
        Ok(Self {
            parents: (0..rows as u32).collect(),
            counts: vec![Counts { rows: 1, left_rows: 0, pairs: 0 }; rows],
            last_left: None,
        })
    }

    /// The pairs of one left row must come together.
    pub(super) fn link(&mut self, left: u32, right: u32) {
        let [a, b] = [left, right].map(|row| self.root(row));
        let low = a.min(b);
        let high = a.max(b);
        if low != high {
            self.parents[high as usize] = low;
            let absorbed = self.counts[high as usize];
            let counts = &mut self.counts[low as usize];
            counts.rows += absorbed.rows;
            counts.left_rows += absorbed.left_rows;
            counts.pairs += absorbed.pairs;
        }

        let counts = &mut self.counts[low as usize];
        counts.pairs += 1;
        counts.left_rows += u32::from(self.last_left.replace(left) != Some(left));
    }

    /// Whether most pairs so far lie in large components that promise to stay whole. In those, the average left row is
    /// paired with nearly half of the rows, or more.
    pub(super) fn are_mostly_crowds(&self) -> bool {
        let mut all = 0;
        let mut in_crowds = 0;
        for (row, &Counts { rows, left_rows, pairs }) in (0..).zip(&self.counts) {
            if self.parents[row as usize] == row {
                all += pairs;
                if rows >= MIN_CROWD_ROWS
                    && are_nearly_all(pairs, u64::from(left_rows) * u64::from(rows - 1) / 2)
                {
                    in_crowds += pairs;
                }
            }
        }
        2 * in_crowds > all
    }

    /// Whether a row's component has too few pairs to stay whole.
    pub(super) fn is_loose(&mut self, row: u32) -> bool {
        let root = self.root(row);
        let Counts { rows, pairs, .. } = self.counts[root as usize];
        !are_nearly_all(pairs, u64::from(rows) * u64::from(rows - 1) / 2)
    }

    /// For each row, the lowest row of its component.
    pub(super) fn roots(&mut self) -> Vec<u32> {
        (0..self.parents.len() as u32).map(|row| self.root(row)).collect()
    }

    fn root(&mut self, row: u32) -> u32 {
        root_in(&mut self.parents, row)
    }
}

fn are_nearly_all(pairs: u64, possible: u64) -> bool {
    10 * u128::from(pairs) >= WHOLE_TENTHS * u128::from(possible)
}

/// The root of a node in a forest, whose path is halved on the way.
pub(super) fn root_in(parents: &mut [u32], mut node: u32) -> u32 {
    while parents[node as usize] != node {
        let grandparent = parents[parents[node as usize] as usize];
        parents[node as usize] = grandparent;
        node = grandparent;
    }
    node
}
