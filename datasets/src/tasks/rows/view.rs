//! Rows of any kind: reads them, copies some of them, and finds the equal ones.

use std::borrow::Cow;
use std::io;

use tensor_kernels::internal::equal_rows::{EqualRows, RowHash};
use tensor_kernels::{
    AlignedBuf, BitView, DenseRows, DenseView, Int8Scale, NarrowRows, SearchRows, SparseBatch, Threads,
};

use crate::files::{BitLayout, BitRows, Rows, WideView};
use crate::memory::check_memory;
use crate::workers::{Workers, take_front};

/// Rows that one task reads.
const TASK_ROWS: usize = if cfg!(test) { 4 } else { 1 << 12 };

/// Rows of any kind.
#[derive(Debug, Clone, Copy)]
pub enum RowsView<'a> {
    /// Dense f32 rows.
    Dense(DenseView<'a>),
    /// Dense rows of halves, bytes or quantised codes.
    Narrow(SearchRows<'a>),
    /// Dense f32 rows with the f64 values that they were rounded from.
    Wide(WideView<'a>),
    /// Sparse rows.
    Sparse(&'a SparseBatch<'a>),
    /// Rows of packed bits. They have no [`entries`](Self::entries).
    Bits(BitView<'a>),
}

impl<'a> From<&'a Rows> for RowsView<'a> {
    fn from(rows: &'a Rows) -> Self {
        match rows {
            Rows::Dense(rows) => Self::Dense(rows.view()),
            Rows::Mapped(rows) => Self::Dense(rows.view()),
            Rows::Narrow(rows) => Self::Narrow(rows.view()),
            Rows::Wide(rows) => Self::Wide(rows.view()),
            Rows::Sparse(rows) => Self::Sparse(rows),
            Rows::Bits(rows) => Self::Bits(rows.view()),
        }
    }
}

impl<'a> From<SearchRows<'a>> for RowsView<'a> {
    fn from(rows: SearchRows<'a>) -> Self {
        match rows {
            SearchRows::F32(rows) => Self::Dense(rows),
            narrow => Self::Narrow(narrow),
        }
    }
}

impl<'a> RowsView<'a> {
    /// The rows, if they are dense, in whatever type.
    #[must_use]
    pub const fn dense(self) -> Option<SearchRows<'a>> {
        match self {
            Self::Dense(rows) => Some(SearchRows::F32(rows)),
            Self::Narrow(rows) => Some(rows),
            Self::Wide(rows) => Some(SearchRows::F32(rows.rounded())),
            Self::Sparse(_) | Self::Bits(_) => None,
        }
    }

    /// Number of rows.
    #[must_use]
    pub fn rows(self) -> usize {
        match self {
            Self::Dense(rows) => rows.rows(),
            Self::Narrow(rows) => rows.rows(),
            Self::Wide(rows) => rows.rounded().rows(),
            Self::Sparse(rows) => rows.rows(),
            Self::Bits(rows) => rows.rows(),
        }
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(self) -> usize {
        match self {
            Self::Dense(rows) => rows.dim(),
            Self::Narrow(rows) => rows.dim(),
            Self::Wide(rows) => rows.rounded().dim(),
            Self::Sparse(rows) => rows.dim() as usize,
            Self::Bits(rows) => 8 * rows.width(),
        }
    }

    /// The columns, the values and the packed bits of a row, as far as its kind has them.
    pub(crate) fn stored(self, row: usize) -> (&'a [u32], Cow<'a, [f32]>, &'a [u8]) {
        match self {
            Self::Dense(rows) => (&[], rows.row(row).into(), &[]),
            Self::Narrow(rows) => {
                let mut values = vec![0.0; rows.dim()];
                rows.write_row(row, &mut values);
                (&[], values.into(), &[])
            }
            Self::Wide(rows) => (&[], rows.rounded().row(row).into(), &[]),
            Self::Sparse(rows) => (rows.row(row).0, rows.row(row).1.into(), &[]),
            Self::Bits(rows) => (&[], Cow::default(), rows.row(row)),
        }
    }

    /// Whether two rows are the same, also before any rounding.
    pub(crate) fn are_equal(self, left: usize, right: usize) -> bool {
        match self {
            Self::Wide(rows) => rows.row(left) == rows.row(right),
            _ => self.stored(left) == self.stored(right),
        }
    }

    /// The column and the value of each stored component of a row, ascending.
    pub fn entries(self, row: usize) -> impl Iterator<Item = (usize, f32)> + use<'a> {
        let (columns, values, _) = self.stored(row);
        (0..values.len()).map(move |at| (columns.get(at).map_or(at, |&column| column as usize), values[at]))
    }

    /// Whether all [`entries`](Self::entries) of a row are 0. It reads only as far as the first that is not.
    #[must_use]
    pub fn is_zero(self, row: usize) -> bool {
        match self {
            Self::Narrow(rows) => (0..rows.dim()).all(|column| rows.value(row, column) == 0.0),
            Self::Sparse(rows) => rows.indptr()[row] == rows.indptr()[row + 1],
            _ => self.entries(row).all(|(_, value)| value == 0.0),
        }
    }

    /// A copy of some rows, given in ascending order; `None` if they are all. Up to so many `threads` copy sparse rows.
    pub fn select(self, rows: &[u32], threads: Threads) -> io::Result<Option<Rows>> {
        (rows.len() != self.rows()).then(|| self.copy(rows, threads)).transpose()
    }

    /// The same, also for all rows.
    pub(crate) fn copy(self, rows: &[u32], threads: Threads) -> io::Result<Rows> {
        let stored = || rows.iter().map(|&row| self.stored(row as usize));
        let selected = match self {
            Self::Dense(all) | Self::Narrow(SearchRows::F32(all)) => {
                let count = rows.len() * all.dim();
                check_memory(4 * count as u64)?;
                let mut values = AlignedBuf::zeroed(count);
                values
                    .chunks_exact_mut(all.dim())
                    .zip(stored())
                    .for_each(|(to, (_, row, _))| to.copy_from_slice(&row));
                DenseRows::new(values, rows.len(), all.dim()).map(Rows::Dense)
            }
            Self::Narrow(all) => {
                check_memory((rows.len() * (all.row_bytes() + size_of::<Int8Scale>())) as u64)?;
                let copy = NarrowRows::select(all, rows).map(Rows::Narrow);
                return copy.ok_or_else(|| io::Error::other("rows of this type cannot be copied"));
            }
            Self::Wide(all) => {
                Ok(Rows::Wide(all.select(rows, Self::Dense(all.rounded()).copy(rows, threads)?)?))
            }
            Self::Sparse(all) => Ok(Rows::Sparse(select_sparse(all, rows, threads)?)),
            Self::Bits(all) => {
                let mut bits = BitRows::with_capacity(BitLayout::Packed, rows.len(), all.width())?;
                stored().for_each(|(.., row)| bits.push(row));
                Ok(Rows::Bits(bits))
            }
        };
        selected.map_err(io::Error::other)
    }

    /// Removes from ascending `rows` all but the first `keep` of each set of equal ones, since comparing those with
    /// each other takes quadratic time. Returns each removed row with the last equal row that stays.
    pub(crate) fn set_copies_aside(
        self,
        rows: &mut Vec<u32>,
        keep: usize,
        threads: Threads,
    ) -> io::Result<Vec<(u32, u32)>> {
        if rows.len() <= keep {
            return Ok(Vec::new());
        }
        check_memory(40 * rows.len() as u64)?;

        let row = |at: usize| rows[at] as usize;
        let hash = |at| match self {
            // Adding 0 turns -0 into 0.
            Self::Wide(all) => all
                .row(row(at))
                .iter()
                .fold(RowHash::default(), |hash, value| hash.bytes(&(value + 0.0).to_le_bytes())),
            _ => {
                let (columns, values, packed) = self.stored(row(at));
                RowHash::default().columns(columns).floats(&values).bytes(packed)
            }
        };
        let equal = equal_groups(threads, rows.len(), &hash, &|a, b| self.are_equal(row(a), row(b)));
        let copies = later_copies(&equal, rows, keep);
        without_copies(rows, &copies);
        Ok(copies)
    }
}

/// Groups so many rows. Equal ones must have the same hash.
pub(in crate::tasks) fn equal_groups(
    threads: Threads,
    rows: usize,
    hash: &(dyn Fn(usize) -> RowHash + Sync),
    are_equal: &(dyn Fn(usize, usize) -> bool + Sync),
) -> EqualRows {
    Workers::new(threads, rows / TASK_ROWS)
        .run(|threads| EqualRows::on_threads(threads, rows, hash, are_equal))
}

/// All but the first `keep` of each group of `equal` ones among some rows, each with the last equal row that stays.
pub(in crate::tasks) fn later_copies(equal: &EqualRows, rows: &[u32], keep: usize) -> Vec<(u32, u32)> {
    let mut copies = Vec::new();
    for (at, &row) in rows.iter().enumerate() {
        if let Some(&[.., last_kept, first_removed]) = equal.group(at).get(..=keep)
            && at >= first_removed as usize
        {
            copies.push((row, rows[last_kept as usize]));
        }
    }
    copies
}

/// Removes the [`later_copies`] from their rows.
pub(in crate::tasks) fn without_copies(rows: &mut Vec<u32>, copies: &[(u32, u32)]) {
    let mut removed = copies.iter().peekable();
    rows.retain(|row| removed.next_if(|(copy, _)| copy == row).is_none());
}

/// A copy of some sparse rows.
pub fn select_sparse(
    all: &SparseBatch<'_>,
    rows: &[u32],
    threads: Threads,
) -> io::Result<SparseBatch<'static>> {
    let pointers = all.indptr();
    let span = |row: u32| pointers[row as usize]..pointers[row as usize + 1];
    let count = |rows: &[u32]| rows.iter().map(|&row| span(row).len()).sum::<usize>();
    let entries = count(rows);
    check_memory(8 * (entries + rows.len()) as u64)?;

    let workers = Workers::new(threads, rows.len() / TASK_ROWS);
    let mut indptr = vec![0];
    let mut indices = Vec::new();
    let mut values = Vec::new();
    let ends = workers.grow(&mut indptr, rows.len());
    let mut free_indices = workers.grow(&mut indices, entries);
    let mut free_values = workers.grow(&mut values, entries);
    let tasks = rows.chunks(TASK_ROWS).zip(ends.chunks_mut(TASK_ROWS)).map(|(rows, ends)| CopyTask {
        rows,
        start: entries - free_indices.len(),
        ends,
        indices: take_front(&mut free_indices, count(rows)),
        values: take_front(&mut free_values, count(rows)),
    });

    workers.map(tasks, |task| task.copy_from(all));
    let copy = workers.run(|threads| SparseBatch::checked_on(threads, all.dim(), indptr, indices, values));
    copy.map_err(io::Error::other)
}

/// Some rows, and their part of a copy's CSR arrays.
struct CopyTask<'a> {
    rows: &'a [u32],
    /// The entries before this part.
    start: usize,
    ends: &'a mut [usize],
    indices: &'a mut [u32],
    values: &'a mut [f32],
}

impl CopyTask<'_> {
    fn copy_from(self, all: &SparseBatch<'_>) {
        let mut filled = 0;
        for (&row, end) in self.rows.iter().zip(self.ends) {
            let (indices, values) = all.row(row as usize);
            self.indices[filled..][..indices.len()].copy_from_slice(indices);
            self.values[filled..][..values.len()].copy_from_slice(values);
            filled += indices.len();
            *end = self.start + filled;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_follow_the_last_equal_row_that_stays() {
        let values = [0.0, 7.0, 0.0, 7.0, -0.0, 3.0, 0.0, 7.0, -0.0];
        let table = RowsView::Dense(DenseView::new(&values, values.len(), 1).unwrap());
        let mut rows: Vec<u32> = (1..9).collect();

        assert_eq!(table.set_copies_aside(&mut rows, 2, Threads::Auto).unwrap(), [(6, 4), (7, 3), (8, 4)]);
        assert_eq!(rows, [1, 2, 3, 4, 5]);
    }

    #[test]
    fn threads_find_the_copies_among_sparse_rows() {
        let indices = (0..300).map(|row| row % 20).collect();
        let all = SparseBatch::new(20, (0..=300).collect(), indices, vec![1.0; 300]).unwrap();
        let mut rows: Vec<u32> = (0..300).collect();

        let copies = RowsView::Sparse(&all).set_copies_aside(&mut rows, 2, Threads::from_count(3)).unwrap();
        assert_eq!(copies, Vec::from_iter((40..300).map(|row| (row, 20 + row % 20))));
        assert_eq!(rows, Vec::from_iter(0..40));
    }

    #[test]
    fn threads_copy_sparse_rows_in_order() {
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        for row in 0..300 {
            indices.extend(row..row + row % 5);
            indptr.push(indices.len());
        }
        let values = (1..=indices.len()).map(|at| at as f32).collect();
        let all = SparseBatch::new(400, indptr, indices, values).unwrap();
        let rows: Vec<u32> = (0..300).filter(|row| row % 7 != 0).collect();

        let copy = select_sparse(&all, &rows, Threads::from_count(3)).unwrap();
        assert!((0..copy.rows()).map(|at| copy.row(at)).eq(rows.iter().map(|&row| all.row(row as usize))));
    }
}
