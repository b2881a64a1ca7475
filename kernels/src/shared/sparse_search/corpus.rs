//! The inverted lists of a sparse corpus.

use std::fmt;
use std::sync::{Mutex, OnceLock, PoisonError};

use rayon::prelude::*;

use super::accumulator::Accumulator;
use crate::exact::SparseRefiner;
use crate::types::sparse_score::magnitude;
use crate::types::{SparseBatch, SparseMetric};

/// One stored value, in the list of its column.
#[derive(Clone, Copy)]
pub(super) struct Posting {
    pub(super) row: u32,
    pub(super) value: f32,
}

/// Sparse rows with their inverted lists, built by [`Kernels::sparse_corpus`](crate::Kernels::sparse_corpus).
///
/// It takes 8 bytes for each stored value (20 while it is built), 12 for each column in use, up to 16 for each row,
/// and 12 more for each row and searching thread. Unused columns cost nothing.
pub struct SparseCorpus<'a> {
    rows: &'a SparseBatch<'a>,
    /// The columns in use, ascending. The list of `columns[i]` is `postings[starts[i]..starts[i + 1]]`.
    columns: Vec<u32>,
    starts: Vec<usize>,
    postings: Vec<Posting>,
    pub(super) norms: Vec<f64>,
    pub(super) max_norm: f64,
    /// Most values in one row.
    pub(super) max_len: usize,
    pub(super) empty_rows: Vec<u32>,
    by_norm: OnceLock<Vec<u32>>,
    /// Idle accumulators, kept so that a call does not pay for every row.
    accumulators: Mutex<Vec<Accumulator>>,
}

impl<'a> SparseCorpus<'a> {
    pub(crate) fn new(rows: &'a SparseBatch<'a>) -> Self {
        // A batch has at most `u32::MAX` rows.
        let row_numbers = || 0..rows.rows() as u32;
        let entries_of = |row: u32| rows.row(row as usize);
        // Sorted rather than counted, because the dimension may be far larger than the data.
        let mut entries = Vec::with_capacity(rows.nnz());
        for row in row_numbers() {
            let (columns, values) = entries_of(row);
            entries
                .extend(columns.iter().zip(values).map(|(&column, &value)| (column, Posting { row, value })));
        }
        entries
            .par_sort_unstable_by_key(|&(column, posting)| u64::from(column) << 32 | u64::from(posting.row));
        let (mut columns, mut starts, mut end) = (Vec::new(), vec![0], 0);
        for list in entries.chunk_by(|a, b| a.0 == b.0) {
            end += list.len();
            columns.push(list[0].0);
            starts.push(end);
        }
        let norms: Vec<f64> = row_numbers().map(|row| magnitude(entries_of(row).1)).collect();
        Self {
            rows,
            columns,
            starts,
            postings: entries.iter().map(|entry| entry.1).collect(),
            max_norm: norms.iter().copied().fold(0.0, f64::max),
            norms,
            max_len: row_numbers().map(|row| entries_of(row).0.len()).max().unwrap_or(0),
            empty_rows: row_numbers().filter(|&row| entries_of(row).0.is_empty()).collect(),
            by_norm: OnceLock::new(),
            accumulators: Mutex::default(),
        }
    }

    /// The rows.
    #[must_use]
    pub const fn rows(&self) -> &'a SparseBatch<'a> {
        self.rows
    }

    /// The rows that store a value in `column`, ascending.
    pub(super) fn list(&self, column: u32) -> &[Posting] {
        self.columns
            .binary_search(&column)
            .map_or(&[], |i| &self.postings[self.starts[i]..self.starts[i + 1]])
    }

    /// All rows in exact order of norm, ties by the lower row. Computed by the first `L2` search that needs it.
    pub(super) fn by_norm(&self) -> &[u32] {
        self.by_norm.get_or_init(|| {
            let all: Vec<u32> = (0..self.rows.rows() as u32).collect();
            let origin = SparseRefiner::new(SparseMetric::L2, self.rows, (&[], &[]));
            origin.nearest(&all, usize::MAX, None).iter().map(|near| near.row).collect()
        })
    }

    /// Lends an accumulator, which `work` must leave cleared.
    pub(super) fn with_accumulator(&self, work: impl FnOnce(&mut Accumulator)) {
        let idle = || self.accumulators.lock().unwrap_or_else(PoisonError::into_inner);
        let reused = idle().pop();
        let mut accumulator = reused.unwrap_or_else(|| Accumulator::new(self.rows.rows()));
        work(&mut accumulator);
        idle().push(accumulator);
    }
}

impl fmt::Debug for SparseCorpus<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (rows, columns, postings) = (self.rows.rows(), self.columns.len(), self.postings.len());
        write!(f, "SparseCorpus({rows} rows, {columns} columns in use, {postings} postings)")
    }
}
