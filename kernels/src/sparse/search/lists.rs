//! The inverted lists that the scan reads.

use super::bounds::fixed;
use super::corpus::SparseCorpus;
use crate::types::helpers::buckets::{Buckets, Scatter};
use crate::types::{Cancellation, KernelError};

/// Shorter lists are always read: skipping them would widen the bounds and save little.
pub(super) const MIN_SKIPPED_LIST: usize = 64;
/// A column is common if at least one in this many rows uses it.
const COMMON_ONE_IN: usize = 64;
/// Raises a computed share above the true one: its sums are within 2⁻²¹ of the truth even for 2³² values.
const SHARE_MARGIN: f64 = 1.0 + 1e-6;

/// One stored value, in the list of its column.
#[derive(Clone, Copy, Default)]
pub(super) struct ListPosting {
    pub(super) row: u32,
    /// See [`fixed`].
    pub(super) value: i32,
}

pub(super) struct InvertedLists {
    ranges: Buckets,
    postings: Vec<ListPosting>,
    /// The least length of the list of a common column.
    common_len: usize,
    /// For each row, the norm of its common columns in 255ths of its whole norm, rounded up.
    pub(super) common_shares: Vec<u8>,
    pub(super) empty_rows: Vec<u32>,
}

impl InvertedLists {
    pub(super) fn new(corpus: &SparseCorpus<'_>, cancellation: &Cancellation) -> Result<Self, KernelError> {
        let rows = corpus.rows();
        let counts = &corpus.vocabulary.counts;
        let norms = &corpus.norms().of_rows;
        let lists = corpus.vocabulary.entries(rows);
        let common_len = (rows.rows() / COMMON_ONE_IN).max(MIN_SKIPPED_LIST);

        let mut ranges = Buckets::of_lens(counts);
        let mut postings = vec![ListPosting::default(); rows.nnz()];
        let mut common_shares = Vec::with_capacity(rows.rows());
        let mut scatter = Scatter::new(&mut postings);
        for (row, &norm) in norms.iter().enumerate() {
            cancellation.check()?;
            let values = rows.row(row).1;
            let mut common_square = 0.0;
            for (&list, &value) in lists[rows.indptr()[row]..].iter().zip(values) {
                scatter.put(ranges.place(list), ListPosting { row: row as u32, value: fixed(value, norm) });
                let is_common = counts[list as usize] as usize >= common_len;
                common_square += f64::from(is_common) * f64::from(value).powi(2);
            }

            let share = if values.is_empty() { 0.0 } else { common_square.sqrt() / norm * SHARE_MARGIN };
            common_shares.push((share * f64::from(u8::MAX)).ceil() as u8);
        }
        drop(scatter);

        let empty_rows = (0..rows.rows() as u32).filter(|&row| norms[row as usize] == 0.0).collect();
        Ok(Self { ranges, postings, common_len, common_shares, empty_rows })
    }

    /// The rows that store a value in the column of this number, ascending.
    pub(super) fn list(&self, number: Option<u32>) -> &[ListPosting] {
        let Some(number) = number else { return &[] };
        &self.postings[self.ranges.range(number)]
    }

    /// Whether this is the list of a common column.
    pub(super) const fn is_common(&self, list: &[ListPosting]) -> bool {
        list.len() >= self.common_len
    }
}
