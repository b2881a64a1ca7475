//! The candidates whose score intervals may still place them in the result.

/// A row with bounds on its key.
pub(super) struct BoundedRow {
    pub(super) row: u32,
    lower: f64,
    upper: f64,
}

/// The rows whose upper bound reaches the cutoff: the threshold, or the k-th greatest lower bound if that is higher.
pub(super) struct SparseShortlist {
    k: usize,
    pub(super) cutoff: f64,
    pub(super) entries: Vec<BoundedRow>,
    /// Pruning at twice the size that the last one left takes amortised constant time for each row.
    prune_at: usize,
}

impl SparseShortlist {
    pub(super) fn new(k: usize, cutoff: f64) -> Self {
        Self { k, cutoff, entries: Vec::new(), prune_at: k.saturating_mul(2) }
    }

    /// No row may be offered twice.
    #[inline]
    pub(super) fn offer(&mut self, row: u32, (lower, upper): (f64, f64)) {
        if upper >= self.cutoff {
            self.entries.push(BoundedRow { row, lower, upper });
            if self.entries.len() >= self.prune_at {
                self.prune();
            }
        }
    }

    /// Raises the cutoff to the k-th greatest lower bound, and drops the rows that cannot reach it.
    pub(super) fn prune(&mut self) {
        if self.entries.len() >= self.k {
            let (_, kth, _) =
                self.entries.select_nth_unstable_by(self.k - 1, |a, b| b.lower.total_cmp(&a.lower));
            self.cutoff = self.cutoff.max(kth.lower);
            self.entries.retain(|entry| entry.upper >= self.cutoff);
            self.prune_at = 2 * self.entries.len();
        }
    }
}
