//! Rows grouped by their cluster.

/// The rows of each cluster, ascending.
pub(crate) struct Clusters {
    offsets: Vec<usize>,
    rows: Vec<u32>,
}

impl Clusters {
    /// Sorts rows by cluster: `assignments[row]` is below `k`.
    pub(crate) fn group(assignments: &[u32], k: usize) -> Self {
        // A counting sort, which keeps the rows of a cluster in order.
        let mut offsets = vec![0; k + 1];
        for &cluster in assignments {
            offsets[cluster as usize + 1] += 1;
        }
        for cluster in 0..k {
            offsets[cluster + 1] += offsets[cluster];
        }

        let mut next = offsets.clone();
        let mut rows = vec![0; assignments.len()];
        for (row, &cluster) in (0..).zip(assignments) {
            let slot = &mut next[cluster as usize];
            rows[*slot] = row;
            *slot += 1;
        }
        Self { offsets, rows }
    }

    /// One cluster of all rows.
    pub(super) fn single(rows: usize) -> Self {
        Self { offsets: vec![0, rows], rows: (0..rows as u32).collect() }
    }

    /// Where each cluster starts and the last one ends, and the rows.
    pub(crate) fn into_parts(self) -> (Vec<usize>, Vec<u32>) {
        (self.offsets, self.rows)
    }

    /// The rows of cluster `id`, ascending.
    pub(crate) fn members(&self, id: usize) -> &[u32] {
        &self.rows[self.offsets[id]..self.offsets[id + 1]]
    }
}
