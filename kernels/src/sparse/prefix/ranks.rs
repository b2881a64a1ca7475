//! Orders the columns by the number of pairs that share them.

use rayon::prelude::*;

use crate::sparse::columns::Columns;

/// The rank of all columns that no pair shares.
pub(super) const UNSHARED: u32 = 0;

/// A rank for each column, rarest first.
///
/// Where there are too many columns, the rarer ones share ranks. Their values then merge into their norm, which by
/// Cauchy–Schwarz can only raise a dot product.
pub(super) struct Ranks {
    columns: Columns,
    /// By the number of a column.
    ranks: Vec<u32>,
    count: usize,
    pub(super) are_merged: bool,
}

impl Ranks {
    pub(super) const MAX_COUNT: usize = 1 << 20;

    /// Takes the columns of all entries. Without `left`, the right rows are paired with each other.
    pub(super) fn new(left: Option<&[u32]>, right: &[u32], max_count: usize) -> Self {
        let columns = Columns::of_entries(right);
        let left_counts = left.map(|entries| columns.count_on_all_threads(entries));
        let right_counts = columns.count_on_all_threads(right);

        let mut shared = Vec::new();
        for (number, &right) in right_counts.iter().enumerate() {
            let left = left_counts.as_ref().map_or(right.saturating_sub(1), |counts| counts[number]);
            if left > 0 && right > 0 {
                // One more left row evens out the chance in the counts of a few queries.
                shared.push(((u64::from(left) + 1) * u64::from(right), number));
            }
        }
        shared.par_sort_unstable();

        let (rare, common) = shared.split_at(shared.len().saturating_sub(max_count / 2 - 1));
        let columns_per_rank = rare.len().div_ceil(max_count / 2).max(1);
        let mut ranks = vec![UNSHARED; columns.count()];
        let mut count = 1;
        for group in rare.chunks(columns_per_rank).chain(common.chunks(1)) {
            for &(_, number) in group {
                ranks[number] = count as u32;
            }
            count += 1;
        }
        Self { columns, ranks, count, are_merged: columns_per_rank > 1 }
    }

    /// More than any rank.
    pub(super) const fn count(&self) -> usize {
        self.count
    }

    #[inline(always)]
    pub(super) fn of(&self, column: u32) -> u32 {
        self.ranks.get(self.columns.number(column) as usize).copied().unwrap_or(UNSHARED)
    }
}
