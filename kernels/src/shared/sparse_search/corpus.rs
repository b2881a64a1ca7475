//! The inverted lists of a sparse corpus.

use std::fmt;
use std::sync::{Mutex, OnceLock, PoisonError};

use rayon::prelude::*;

use super::accumulator::Accumulator;
use super::bounds::fixed;
use super::sweep::{ByteColumn, Sweep};
use crate::exact::SparseRefiner;
use crate::types::sparse_score::{Row, magnitude};
use crate::types::{KernelError, SparseBatch, SparseMetric, Watch};

/// Shorter lists are always read: skipping them would widen the bounds and save little.
pub(super) const MIN_SKIPPED_LIST: usize = 64;
/// A column is common if at least one in this many rows uses it.
const COMMON: usize = 64;
/// Rows between two looks at the watch.
const ROWS_PER_STEP: usize = 1_024;

/// One stored value, in the list of its column.
#[derive(Clone, Copy, Default)]
pub(super) struct Posting {
    pub(super) row: u32,
    /// See [`fixed`].
    pub(super) value: i32,
}

/// Sparse rows with their inverted lists, built by [`Kernels::sparse_corpus`](crate::Kernels::sparse_corpus).
///
/// It takes 8 bytes for each stored value (12 while it is built), up to 17 for each row, and 10 more for each row and
/// searching thread. A search may add up to two bytes for each value.
/// Columns take 4 bytes each or, if they outnumber the values, 8 for each one in use.
pub struct SparseCorpus<'a> {
    rows: &'a SparseBatch<'a>,
    /// The column of each list, ascending; `None` if every column has a list.
    columns: Option<Vec<u32>>,
    /// List i is `postings[starts[i]..starts[i + 1]]`.
    starts: Vec<u32>,
    postings: Vec<Posting>,
    /// The least length of the list of a common column.
    common_len: usize,
    pub(super) norms: Vec<f64>,
    /// For each row, the norm of its common columns in 255ths of its whole norm, rounded up.
    pub(super) common_shares: Vec<u8>,
    pub(super) max_norm: f64,
    pub(super) mean_norm: f64,
    /// Most values in one row.
    pub(super) max_len: usize,
    pub(super) empty_rows: Vec<u32>,
    by_norm: OnceLock<Vec<u32>>,
    byte_columns: OnceLock<Vec<ByteColumn>>,
    /// Idle accumulators, kept so that a call does not pay for every row.
    accumulators: Mutex<Vec<(Accumulator, Sweep)>>,
}

impl<'a> SparseCorpus<'a> {
    /// Sorts the values by column, by counting. A batch has at most `u32::MAX` rows and values.
    pub(crate) fn new(rows: &'a SparseBatch<'a>, watch: &Watch) -> Result<Self, KernelError> {
        watch.begin(2 * rows.rows() as u64);
        let columns = (rows.dim() as usize > rows.nnz()).then(|| {
            let mut columns = rows.indices().to_vec();
            columns.par_sort_unstable();
            columns.dedup();
            columns.shrink_to_fit();
            columns
        });
        let mut starts = vec![0u32; columns.as_ref().map_or(rows.dim() as usize, Vec::len) + 1];
        let mut lists = Vec::with_capacity(rows.nnz());
        for_each_row(rows, watch, |_, (row_columns, _)| {
            for &column in row_columns {
                let list = columns.as_ref().map_or(column, |all| all.partition_point(|&c| c < column) as u32);
                starts[list as usize + 1] += 1;
                lists.push(list);
            }
        })?;
        (1..starts.len()).for_each(|list| starts[list] += starts[list - 1]);

        let common_len = (rows.rows() / COMMON).max(MIN_SKIPPED_LIST);
        let (mut ends, mut postings) = (starts.clone(), vec![Posting::default(); rows.nnz()]);
        let (mut norms, mut common_shares) =
            (Vec::with_capacity(rows.rows()), Vec::with_capacity(rows.rows()));
        for_each_row(rows, watch, |row, (_, values)| {
            let (norm, mut common_square) = (magnitude(values), 0.0);
            for (&list, &value) in lists[rows.indptr()[row]..].iter().zip(values) {
                let list = list as usize;
                postings[ends[list] as usize] = Posting { row: row as u32, value: fixed(value, norm) };
                ends[list] += 1;
                if (starts[list + 1] - starts[list]) as usize >= common_len {
                    common_square += f64::from(value) * f64::from(value);
                }
            }
            // The sums are within 2⁻²¹ of the truth even for 2³² values.
            let share = if values.is_empty() { 0.0 } else { common_square.sqrt() / norm * (1.0 + 1e-6) };
            common_shares.push((share * f64::from(u8::MAX)).ceil() as u8);
            norms.push(norm);
        })?;
        Ok(Self {
            rows,
            columns,
            starts,
            postings,
            common_len,
            max_norm: norms.iter().copied().fold(0.0, f64::max),
            mean_norm: norms.iter().sum::<f64>() / norms.len().max(1) as f64,
            max_len: rows.indptr().windows(2).map(|row| row[1] - row[0]).max().unwrap_or(0),
            empty_rows: (0..rows.rows() as u32).filter(|&row| norms[row as usize] == 0.0).collect(),
            norms,
            common_shares,
            by_norm: OnceLock::new(),
            byte_columns: OnceLock::new(),
            accumulators: Mutex::default(),
        })
    }

    /// The rows.
    #[must_use]
    pub const fn rows(&self) -> &'a SparseBatch<'a> {
        self.rows
    }

    /// The rows that store a value in `column`, ascending.
    pub(super) fn list(&self, column: u32) -> &[Posting] {
        self.placed_list(column).1
    }

    /// The same, and where it starts among all postings.
    pub(super) fn placed_list(&self, column: u32) -> (u32, &[Posting]) {
        let list =
            self.columns.as_ref().map_or(Ok(column as usize), |columns| columns.binary_search(&column));
        list.map_or((0, &[]), |i| {
            (self.starts[i], &self.postings[self.starts[i] as usize..self.starts[i + 1] as usize])
        })
    }

    /// The most common columns as bytes. Computed by the first sweep that needs them.
    pub(super) fn byte_columns(&self) -> &[ByteColumn] {
        self.byte_columns.get_or_init(|| ByteColumn::of(self.rows.rows(), &self.starts, &self.postings))
    }

    /// Whether this is the list of a common column.
    pub(super) const fn is_common(&self, list: &[Posting]) -> bool {
        list.len() >= self.common_len
    }

    /// All rows in exact order of norm, ties by the lower row. Computed by the first `L2` search that needs it.
    pub(super) fn by_norm(&self) -> &[u32] {
        self.by_norm.get_or_init(|| {
            let all: Vec<u32> = (0..self.rows.rows() as u32).collect();
            let origin = SparseRefiner::new(SparseMetric::L2, self.rows, (&[], &[]));
            origin.nearest(&all, usize::MAX, None).iter().map(|near| near.row).collect()
        })
    }

    /// Lends the sums of both filters, which `work` must leave cleared.
    pub(super) fn with_accumulator(&self, work: impl FnOnce(&mut Accumulator, &mut Sweep)) {
        let idle = || self.accumulators.lock().unwrap_or_else(PoisonError::into_inner);
        let reused = idle().pop();
        let (mut accumulator, mut sweep) =
            reused.unwrap_or_else(|| (Accumulator::new(self.rows.rows()), Sweep::default()));
        work(&mut accumulator, &mut sweep);
        idle().push((accumulator, sweep));
    }
}

/// Visits the rows in order and counts them as progress.
fn for_each_row(
    rows: &SparseBatch<'_>,
    watch: &Watch,
    mut visit: impl FnMut(usize, Row<'_>),
) -> Result<(), KernelError> {
    for first in (0..rows.rows()).step_by(ROWS_PER_STEP) {
        watch.check()?;
        let step = first..(first + ROWS_PER_STEP).min(rows.rows());
        step.clone().for_each(|row| visit(row, rows.row(row)));
        watch.advance(step.len() as u64);
    }
    Ok(())
}

impl fmt::Debug for SparseCorpus<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (rows, columns, postings) = (
            self.rows.rows(),
            self.starts.windows(2).filter(|list| list[0] < list[1]).count(),
            self.postings.len(),
        );
        write!(f, "SparseCorpus({rows} rows, {columns} columns in use, {postings} postings)")
    }
}
