//! The inverted lists that the scan reads.

use std::ops::Range;
use std::sync::atomic::AtomicU64;

use bytemuck::{Pod, Zeroable};

use super::bounds::fixed;
use super::corpus::SparseCorpus;
use crate::platform::pool::{map_tasks, threads_for};
use crate::types::helpers::buckets::{Buckets, Scatter};
use crate::types::{Cancellation, KernelError};

/// Shorter lists are always read: skipping them would widen the bounds and save little.
pub(super) const MIN_SKIPPED_LIST: usize = 64;
/// A column is common if at least one in this many rows uses it.
const COMMON_ONE_IN: usize = 64;
/// Raises a computed share above the true one: its sums are within 2⁻²¹ of the truth even for 2³² values.
const SHARE_MARGIN: f64 = 1.0 + 1e-6;
/// A thread counts for every column, so it must have this many values for each.
const MIN_VALUES_PER_COLUMN: usize = 4;

/// One stored value, in the list of its column.
#[derive(Clone, Copy, Default, Pod, Zeroable)]
#[repr(C)]
pub(super) struct ListPosting {
    pub(super) row: u32,
    /// See [`fixed`].
    pub(super) value: i32,
}

pub(super) struct InvertedLists {
    ranges: Buckets,
    /// Each is a [`ListPosting`].
    postings: Vec<u64>,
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
        let common_len = (rows.rows() / COMMON_ONE_IN).max(MIN_SKIPPED_LIST);
        let threads =
            threads_for(rows.nnz()).min(rows.nnz() / (MIN_VALUES_PER_COLUMN * counts.len() + 1)).max(1);
        let part = |number: usize| rows.rows() * number / threads..rows.rows() * (number + 1) / threads;

        let norms = &corpus.norms().of_rows;
        let earlier_lens = map_tasks(threads, (0..threads - 1).map(part), |some| lens_of(corpus, some));
        let mut parts = Buckets::of_parts(counts, &earlier_lens);
        let mut postings = vec![0; rows.nnz()];
        let places = &*AtomicU64::from_mut_slice(&mut postings);
        let shares = map_tasks(threads, parts.iter_mut().enumerate(), |(number, ranges)| {
            place_rows(corpus, part(number), common_len, ranges, places, cancellation)
        });
        cancellation.check()?;

        let ranges = parts.swap_remove(threads - 1);
        let common_shares = shares.concat();
        let empty_rows = (0..rows.rows() as u32).filter(|&row| norms[row as usize] == 0.0).collect();
        Ok(Self { ranges, postings, common_len, common_shares, empty_rows })
    }

    /// The rows that store a value in the column of this number, ascending.
    pub(super) fn list(&self, number: Option<u32>) -> &[ListPosting] {
        let Some(number) = number else { return &[] };
        bytemuck::cast_slice(&self.postings[self.ranges.range(number)])
    }

    /// Whether this is the list of a common column.
    pub(super) const fn is_common(&self, list: &[ListPosting]) -> bool {
        list.len() >= self.common_len
    }
}

/// How many of these rows each list has.
fn lens_of(corpus: &SparseCorpus<'_>, some: Range<usize>) -> Vec<u32> {
    let rows = corpus.rows();
    let mut lens = vec![0; corpus.vocabulary.counts.len()];
    for &list in &corpus.vocabulary.entries(rows)[rows.indptr()[some.start]..rows.indptr()[some.end]] {
        lens[list as usize] += 1;
    }
    lens
}

/// Writes the postings of some rows, and returns their [`common_shares`](InvertedLists::common_shares).
fn place_rows(
    corpus: &SparseCorpus<'_>,
    some: Range<usize>,
    common_len: usize,
    ranges: &mut Buckets,
    places: &[AtomicU64],
    cancellation: &Cancellation,
) -> Vec<u8> {
    let rows = corpus.rows();
    let counts = &corpus.vocabulary.counts;
    let norms = &corpus.norms().of_rows;
    let lists = corpus.vocabulary.entries(rows);

    let mut shares = Vec::with_capacity(some.len());
    let mut scatter = Scatter::into_places(places);
    for row in some.take_while(|_| !cancellation.is_cancelled()) {
        let values = rows.row(row).1;
        let norm = norms[row];
        let mut common_square = 0.0;
        for (&list, &value) in lists[rows.indptr()[row]..].iter().zip(values) {
            let posting = ListPosting { row: row as u32, value: fixed(value, norm) };
            scatter.put(ranges.place(list), bytemuck::cast(posting));
            let is_common = counts[list as usize] as usize >= common_len;
            common_square += f64::from(is_common) * f64::from(value).powi(2);
        }

        let share = if values.is_empty() { 0.0 } else { common_square.sqrt() / norm * SHARE_MARGIN };
        shares.push((share * f64::from(u8::MAX)).ceil() as u8);
    }
    shares
}
