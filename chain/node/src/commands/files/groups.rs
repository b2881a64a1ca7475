//! Connected components of rows, by union-find with path halving.

/// A partition of the rows. The root of each group is its lowest row.
pub(super) struct Groups {
    parents: Vec<usize>,
}

impl Groups {
    /// Starts with every row in a group of its own.
    pub(super) fn new(rows: usize) -> Self {
        Self { parents: (0..rows).collect() }
    }

    /// Merges the groups of two rows.
    pub(super) fn join(&mut self, a: usize, b: usize) {
        let (a, b) = (self.root(a), self.root(b));
        self.parents[a.max(b)] = a.min(b);
    }

    /// `(group, row)` for every row in a group of two or more, in ascending order.
    pub(super) fn into_members(mut self) -> Vec<(usize, usize)> {
        let mut members = Vec::new();
        for row in 0..self.parents.len() {
            let root = self.root(row);
            if root != row {
                members.extend([(root, root), (root, row)]);
            }
        }
        members.sort_unstable();
        members.dedup();
        members
    }

    fn root(&mut self, mut row: usize) -> usize {
        while self.parents[row] != row {
            self.parents[row] = self.parents[self.parents[row]];
            row = self.parents[row];
        }
        row
    }
}
