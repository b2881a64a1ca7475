//! Pairs with a row of zeros. They are decided by their keys alone, whatever computes the others.

use crate::exact::{Comparison, ExactRows};
use crate::types::{ConflictClass, ConflictPair, KeyRelation, KeySets, Rule};

/// All pairs, given those without a zero row; both ascending.
pub(crate) fn with_zero_rows<B: ExactRows>(
    job: &Comparison<'_, B>,
    mut pairs: Vec<ConflictPair>,
) -> Vec<ConflictPair> {
    let others = pairs.len();
    pairs.extend(pairs_of_zero_rows(job).flatten());
    if pairs.len() > others {
        pairs.sort_unstable();
    }
    pairs
}

/// Pairs with a zero row, zero row by zero row. Only those that share a key can matter.
pub(crate) fn pairs_of_zero_rows<'a, B: ExactRows>(
    job: &'a Comparison<'a, B>,
) -> impl Iterator<Item = Vec<ConflictPair>> + use<'a, B> {
    let zero_rows = |batch: &'a B| (0..batch.rows()).filter(|&row| batch.row_len(row) == 0);
    let decide = |i: usize, j: usize| {
        let both_zero = job.left.row_len(i) == 0 && job.right.row_len(j) == 0;
        let class = match (job.key_relation(i, j), both_zero) {
            (KeyRelation::Disjoint, _) => return None,
            (KeyRelation::Equal, true) => ConflictClass::Identical,
            _ => ConflictClass::Ambiguous,
        };
        #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows")]
        let (left, right) = (i as u32, j as u32);
        (!job.triangle || i < j).then_some(ConflictPair { left, right, class, rule: Rule::ZERO })
    };

    // The keys are indexed only if there is a zero row.
    let has_zero_row = zero_rows(job.left).chain(zero_rows(job.right)).next().is_some();
    let keys = if has_zero_row { job.keys } else { None };
    keys.into_iter().flat_map(move |(left_keys, right_keys)| {
        let left_index = KeyIndex::new(left_keys);
        let right_index = KeyIndex::new(right_keys);
        let of_left = zero_rows(job.left).map(move |i| {
            let partners = right_index.rows_sharing(left_keys.row(i)).into_iter();
            partners.filter_map(|j| decide(i, j)).collect()
        });
        let of_right = zero_rows(job.right).map(move |j| {
            // A zero left row has met this one above.
            let partners = left_index.rows_sharing(right_keys.row(j)).into_iter();
            partners.filter(|&i| job.left.row_len(i) > 0).filter_map(|i| decide(i, j)).collect()
        });
        of_left.chain(of_right)
    })
}

/// (key, row) ascending: which rows hold a key.
struct KeyIndex(Vec<(u32, usize)>);

impl KeyIndex {
    fn new(keys: &KeySets) -> Self {
        let mut entries: Vec<_> =
            (0..keys.rows()).flat_map(|row| keys.row(row).iter().map(move |&id| (id, row))).collect();
        entries.sort_unstable();
        Self(entries)
    }

    /// Rows that hold any of `ids`, ascending, each once.
    fn rows_sharing(&self, ids: &[u32]) -> Vec<usize> {
        let mut rows = Vec::new();
        for &id in ids {
            let first = self.0.partition_point(|&(key, _)| key < id);
            let entries = self.0[first..].iter().take_while(|&&(key, _)| key == id);
            rows.extend(entries.map(|&(_, row)| row));
        }
        rows.sort_unstable();
        rows.dedup();
        rows
    }
}
