//! The counts of terms in rows, and how they become TF-IDF weights.

use tensor_kernels::{KernelError, SparseBatch};

use crate::workers::{Workers, take_front};

/// Rows that one task weighs.
const TASK_ROWS: usize = 1 << 10;
/// A task that counts document frequencies has a table of all columns, and at least this many entries for each.
const MIN_ENTRIES_PER_COLUMN: usize = 4;

/// How often each term occurs in each text, as CSR arrays.
pub(super) struct Counts {
    indptr: Vec<usize>,
    indices: Vec<u32>,
    values: Vec<f32>,
}

impl Default for Counts {
    fn default() -> Self {
        Self::with_capacity(0)
    }
}

impl Counts {
    pub(super) fn with_capacity(entries: usize) -> Self {
        Self { indptr: vec![0], indices: Vec::with_capacity(entries), values: Vec::with_capacity(entries) }
    }

    pub(super) const fn rows(&self) -> usize {
        self.indptr.len() - 1
    }

    pub(super) fn push_row(&mut self, columns: &[u32], counts: &[f32]) {
        self.indices.extend_from_slice(columns);
        self.values.extend_from_slice(counts);
        self.indptr.push(self.indices.len());
    }

    /// Gives the provisional columns, which begin at `first`, their final numbers. None of those is below `first`.
    pub(super) fn renumber(&mut self, first: u32, columns: &[u32]) {
        if (first..=u32::MAX).zip(columns).all(|(provisional, &column)| provisional == column) {
            return;
        }

        let mut tail = Vec::new();
        for ends in self.indptr.windows(2) {
            let provisional = (ends[0]..ends[1]).rev().take_while(|&at| self.indices[at] >= first);
            tail.clear();
            tail.extend(
                provisional.map(|at| (columns[(self.indices[at] - first) as usize], self.values[at])),
            );
            tail.sort_unstable_by_key(|&(column, _)| column);

            for (at, &(column, count)) in (ends[1] - tail.len()..).zip(&tail) {
                self.indices[at] = column;
                self.values[at] = count;
            }
        }
    }

    /// Replaces the last row's columns from `first` on by that column alone, so that the row keeps its length.
    pub(super) fn merge_tail(&mut self, first: u32) {
        let row_start = self.indptr[self.rows() - 1];
        let start = row_start + self.indices[row_start..].partition_point(|&column| column < first);
        if start == self.indices.len() {
            return;
        }

        let square: f64 = self.values.drain(start..).map(f64::from).map(|count| count * count).sum();
        self.indices.truncate(start);
        self.indptr.pop();
        self.push_row(&[first], &[square.sqrt() as f32]);
    }

    /// The most bytes that [`append`](Self::append) allocates.
    pub(super) fn bytes_to_append(&self, parts: &[Self]) -> u64 {
        let doubled = |len: usize, capacity| if len > capacity { 2 * len as u64 } else { 0 };
        let rows: usize = parts.iter().map(Self::rows).sum();
        let entries: usize = parts.iter().map(|part| part.indices.len()).sum();
        8 * doubled(self.indptr.len() + rows, self.indptr.capacity())
            + 8 * doubled(self.indices.len() + entries, self.indices.capacity())
    }

    pub(super) fn append(&mut self, parts: Vec<Self>, workers: &Workers) {
        let mut end = self.indices.len();
        for part in &parts {
            self.indptr.extend(part.indptr[1..].iter().map(|own| end + own));
            end += part.indices.len();
        }

        // One thread need not clear what it is about to fill.
        if workers.count() == 1 {
            for part in parts {
                self.indices.extend(part.indices);
                self.values.extend(part.values);
            }
            return;
        }

        let added = end - self.indices.len();
        let mut indices = workers.grow(&mut self.indices, added);
        let mut values = workers.grow(&mut self.values, added);
        let tasks = parts.into_iter().map(|part| {
            let entries = part.indices.len();
            (part, take_front(&mut indices, entries), take_front(&mut values, entries))
        });
        workers.map(tasks, |(part, indices, values)| {
            indices.copy_from_slice(&part.indices);
            values.copy_from_slice(&part.values);
        });
    }

    /// The number of tables that [`add_frequencies`](Self::add_frequencies) fills.
    pub(super) fn frequency_tables(&self, columns: usize, workers: &Workers) -> usize {
        (self.indices.len() / (MIN_ENTRIES_PER_COLUMN * columns)).clamp(1, workers.count())
    }

    /// Adds to each column the number of rows that have it.
    pub(super) fn add_frequencies(&self, frequencies: &mut [f64], workers: &Workers) {
        let columns = frequencies.len();
        let task_entries = self.indices.len() / self.frequency_tables(columns, workers) + 1;
        let tables = workers.map(self.indices.chunks(task_entries), |indices| {
            let mut table = vec![0_u32; columns];
            for &column in indices {
                table[column as usize] += 1;
            }
            table
        });

        for table in tables {
            for (total, count) in frequencies.iter_mut().zip(table) {
                *total += f64::from(count);
            }
        }
    }

    /// Of all counts times the `idf` of their columns.
    pub(super) fn sum_of_squares(&self, idf: &[f64]) -> f64 {
        let weights = self
            .values
            .iter()
            .zip(&self.indices)
            .map(|(&count, &column)| f64::from(count) * idf[column as usize]);
        weights.map(|weight| weight * weight).sum()
    }

    /// Multiplies the counts by the `idf` of their columns, and scales each row to unit length. Without, all become 1.
    pub(super) fn into_rows(
        self,
        dim: u32,
        idf: Option<&[f64]>,
        workers: &Workers,
    ) -> Result<SparseBatch<'static>, KernelError> {
        let rows = self.rows();
        let Self { indptr, indices, mut values } = self;
        let mut rest = values.as_mut_slice();
        let tasks = (0..rows).step_by(TASK_ROWS).map(|first| {
            let end = rows.min(first + TASK_ROWS);
            (&indptr[first..=end], take_front(&mut rest, indptr[end] - indptr[first]))
        });

        workers.map(tasks, |(indptr, mut values)| {
            let Some(idf) = idf else { return values.fill(1.0) };
            for ends in indptr.windows(2) {
                let columns = &indices[ends[0]..ends[1]];
                weigh_row(columns, take_front(&mut values, columns.len()), idf);
            }
        });
        workers.run(|threads| SparseBatch::checked_on(threads, dim, indptr, indices, values))
    }
}

fn weigh_row(columns: &[u32], values: &mut [f32], idf: &[f64]) {
    let weighted = |count: f32, column: u32| f64::from(count) * idf[column as usize];
    let row = values.iter().zip(columns).map(|(&count, &column)| weighted(count, column));
    let norm = row.map(|value| value * value).sum::<f64>().sqrt();
    for (value, &column) in values.iter_mut().zip(columns) {
        *value = (weighted(*value, column) / norm) as f32;
    }
}
