//! Many sparse f32 rows in CSR form, owned or borrowed.

use std::borrow::Cow;

use crate::platform::pool::map_tasks;
use crate::types::{KernelError, SparseVec, check_finite, check_indices, check_on, check_sparse_values};

/// The rows that a thread checks at a time.
const CHECKED_ROWS: usize = 1 << 12;

/// A batch of sparse rows of one dimension in compressed sparse row (CSR) form.
///
/// Row `r` holds `indices[indptr[r]..indptr[r + 1]]` and the values beside them. The parts may be
/// borrowed from the caller ([`view`](Self::view), no copy) or owned.
///
/// ```
/// use tensor_kernels::SparseBatch;
/// let (indptr, indices, values) = ([0, 2, 2, 3], [0, 3, 1], [1.0, -2.0, 0.5]);
/// let batch = SparseBatch::view(4, &indptr, &indices, &values)?;
/// assert_eq!(batch.rows(), 3);
/// assert_eq!(batch.row(0), (&[0, 3][..], &[1.0, -2.0][..]));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, PartialEq)]
pub struct SparseBatch<'a> {
    dim: u32,
    indptr: Cow<'a, [usize]>,
    indices: Cow<'a, [u32]>,
    values: Cow<'a, [f32]>,
}

impl<'a> SparseBatch<'a> {
    /// A batch over the caller's CSR arrays, without copying them.
    ///
    /// # Errors
    /// Row pointers that do not ascend from 0 to the number of values, more than `u32::MAX`
    /// rows or entries, and per row whatever [`SparseVec::new`] refuses.
    pub fn view(
        dim: u32,
        indptr: &'a [usize],
        indices: &'a [u32],
        values: &'a [f32],
    ) -> Result<Self, KernelError> {
        Self::check(1, dim, Cow::Borrowed(indptr), Cow::Borrowed(indices), Cow::Borrowed(values))
    }

    /// A batch that owns its CSR arrays.
    ///
    /// # Errors
    /// As [`view`](Self::view).
    pub fn new(
        dim: u32,
        indptr: Vec<usize>,
        indices: Vec<u32>,
        values: Vec<f32>,
    ) -> Result<SparseBatch<'static>, KernelError> {
        Self::checked_on(1, dim, indptr, indices, values)
    }

    /// The same on the threads of the caller's pool.
    #[doc(hidden)]
    pub fn checked_on(
        threads: usize,
        dim: u32,
        indptr: Vec<usize>,
        indices: Vec<u32>,
        values: Vec<f32>,
    ) -> Result<SparseBatch<'static>, KernelError> {
        SparseBatch::check(threads, dim, Cow::Owned(indptr), Cow::Owned(indices), Cow::Owned(values))
    }

    /// A batch from CSR arrays that need not be canonical, as SciPy and scikit-learn produce them.
    ///
    /// Each row is sorted by index. The values of a repeated index are added in f64, in the order given, and
    /// rounded once. Zeros, stored or summed, are dropped. The arrays are reused.
    ///
    /// ```
    /// use tensor_kernels::SparseBatch;
    /// let batch = SparseBatch::from_unsorted(3, vec![0, 4], vec![2, 0, 1, 2], vec![0.5, 1.0, 0.0, 1.5])?;
    /// assert_eq!(batch.row(0), (&[0, 2][..], &[1.0, 2.0][..]));
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// Row pointers that [`view`](Self::view) refuses, an index from `dim` on, a value or a sum that is not a
    /// finite f32. Positions are those of the arrays as given.
    pub fn from_unsorted(
        dim: u32,
        mut indptr: Vec<usize>,
        mut indices: Vec<u32>,
        mut values: Vec<f32>,
    ) -> Result<SparseBatch<'static>, KernelError> {
        if indices.len() != values.len() {
            return Err(KernelError::LengthMismatch {
                what: "values",
                got: values.len(),
                expected: indices.len(),
            });
        }
        check_row_pointers(&indptr, indices.len())?;
        check_finite(&values)?;
        if let Some(position) = indices.iter().position(|&index| index >= dim) {
            return Err(KernelError::IndexOutOfBounds { position, got: indices[position], dim });
        }

        // Rows only shrink, so each is written back at or before its old position.
        let mut start = 0;
        let mut kept = 0;
        let mut row: Vec<(u32, usize, f32)> = Vec::new();
        for end in &mut indptr[1..] {
            row.clear();
            row.extend((start..*end).map(|position| (indices[position], position, values[position])));
            row.sort_unstable_by_key(|&(index, position, _)| (index, position));
            for repeats in row.chunk_by(|a, b| a.0 == b.0) {
                let (index, position, _) = repeats[0];
                let sum = repeats.iter().map(|entry| f64::from(entry.2)).sum::<f64>() as f32;
                if !sum.is_finite() {
                    return Err(KernelError::NonFinite { position });
                }
                if sum != 0.0 {
                    indices[kept] = index;
                    values[kept] = sum;
                    kept += 1;
                }
            }
            start = std::mem::replace(end, kept);
        }

        indices.truncate(kept);
        values.truncate(kept);
        Ok(Self::from_checked(dim, indptr, indices, values))
    }

    fn check(
        threads: usize,
        dim: u32,
        indptr: Cow<'a, [usize]>,
        indices: Cow<'a, [u32]>,
        values: Cow<'a, [f32]>,
    ) -> Result<Self, KernelError> {
        if indices.len() != values.len() {
            return Err(KernelError::LengthMismatch {
                what: "values",
                got: values.len(),
                expected: indices.len(),
            });
        }
        check_row_pointers(&indptr, indices.len())?;
        let check_rows = |ends: &[usize]| {
            ends.windows(2).try_for_each(|row| check_indices(&indices[row[0]..row[1]], dim, row[0]))
        };
        if threads == 1 {
            check_rows(&indptr)?;
        } else {
            let starts = (0..indptr.len()).step_by(CHECKED_ROWS);
            let tasks = starts.map(|first| &indptr[first..indptr.len().min(first + CHECKED_ROWS + 1)]);
            map_tasks(threads, tasks, check_rows).into_iter().collect::<Result<(), _>>()?;
        }
        check_on(threads, &values, check_sparse_values)?;
        Ok(Self { dim, indptr, indices, values })
    }

    /// Copies vectors of dimension `dim` into one batch.
    ///
    /// # Errors
    /// A vector of another dimension; more than `u32::MAX` rows.
    pub fn from_rows<'v>(
        dim: u32,
        rows: impl IntoIterator<Item = &'v SparseVec>,
    ) -> Result<SparseBatch<'static>, KernelError> {
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        let mut values = Vec::new();
        for row in rows {
            if row.dim() != dim {
                return Err(KernelError::DimensionMismatch {
                    got: row.dim() as usize,
                    expected: dim as usize,
                });
            }
            indices.extend_from_slice(row.indices());
            values.extend_from_slice(row.values());
            indptr.push(indices.len());
        }
        check_row_pointers(&indptr, indices.len())?;
        Ok(Self::from_checked(dim, indptr, indices, values))
    }

    /// Copies rows of batches of dimension `dim`. Rows and values must each number at most `u32::MAX`.
    pub(crate) fn from_checked_rows<'r>(
        dim: u32,
        rows: impl Iterator<Item = (&'r [u32], &'r [f32])>,
    ) -> SparseBatch<'static> {
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        let mut values = Vec::new();
        for row in rows {
            indices.extend_from_slice(row.0);
            values.extend_from_slice(row.1);
            indptr.push(indices.len());
        }
        Self::from_checked(dim, indptr, indices, values)
    }

    /// Builds from parts whose invariants the caller has established.
    pub(in crate::types) fn from_checked(
        dim: u32,
        indptr: Vec<usize>,
        indices: Vec<u32>,
        values: Vec<f32>,
    ) -> SparseBatch<'static> {
        SparseBatch {
            dim,
            indptr: Cow::Owned(indptr),
            indices: Cow::Owned(indices),
            values: Cow::Owned(values),
        }
    }

    /// Number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.indptr.len() - 1
    }

    /// Dimension of every row.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.dim
    }

    /// Number of stored values in all rows.
    #[must_use]
    pub fn nnz(&self) -> usize {
        self.indices.len()
    }

    /// Indices and values of row `row`.
    ///
    /// # Panics
    /// If `row >= rows()`.
    #[must_use]
    pub fn row(&self, row: usize) -> (&[u32], &[f32]) {
        let range = self.indptr[row]..self.indptr[row + 1];
        (&self.indices[range.clone()], &self.values[range])
    }

    /// The row pointers, the columns and the values. Only borrowed ones are copied.
    #[doc(hidden)]
    #[must_use]
    pub fn into_arrays(self) -> (Vec<usize>, Vec<u32>, Vec<f32>) {
        (self.indptr.into_owned(), self.indices.into_owned(), self.values.into_owned())
    }

    /// Row pointers, `rows() + 1` of them.
    #[must_use]
    pub fn indptr(&self) -> &[usize] {
        &self.indptr
    }

    /// Indices of all rows, end to end.
    #[must_use]
    pub fn indices(&self) -> &[u32] {
        &self.indices
    }

    /// Values of all rows, end to end.
    #[must_use]
    pub fn values(&self) -> &[f32] {
        &self.values
    }
}

/// Checks CSR row pointers over `nnz` values: from 0, never descending, ending at `nnz`, both countable in u32.
pub(crate) fn check_row_pointers(indptr: &[usize], nnz: usize) -> Result<(), KernelError> {
    let (Some(&first), Some(&last)) = (indptr.first(), indptr.last()) else {
        return Err(KernelError::LengthMismatch { what: "indptr", got: 0, expected: 1 });
    };
    if first != 0 {
        return Err(KernelError::BadRowPointer { position: 0, got: first, expected: 0 });
    }
    if let Some(position) = indptr.windows(2).position(|pair| pair[0] > pair[1]) {
        let expected = indptr[position];
        let got = indptr[position + 1];
        return Err(KernelError::BadRowPointer { position: position + 1, got, expected });
    }
    if last != nnz {
        return Err(KernelError::BadRowPointer { position: indptr.len() - 1, got: last, expected: nnz });
    }

    let limit = u32::MAX as usize;
    for (what, got) in [("rows", indptr.len() - 1), ("entries", nnz)] {
        if got > limit {
            return Err(KernelError::TooLarge { what, got, limit });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn refuses_bad_row_pointers() {
        let indices = [0, 1];
        let values = [1.0, 2.0];
        let view = |indptr: &'static [usize]| SparseBatch::view(2, indptr, &[0, 1], &[1.0, 2.0]).unwrap_err();
        assert_matches!(view(&[]), KernelError::LengthMismatch { what: "indptr", .. });
        assert_matches!(view(&[1, 2]), KernelError::BadRowPointer { position: 0, got: 1, expected: 0 });
        assert_matches!(view(&[0, 2, 1, 2]), KernelError::BadRowPointer { position: 2, got: 1, .. });
        assert_matches!(view(&[0, 1]), KernelError::BadRowPointer { position: 1, got: 1, expected: 2 });
        assert_matches!(view(&[0, usize::MAX]), KernelError::BadRowPointer { .. });
        assert!(SparseBatch::view(2, &[0, 1, 2], &indices, &values).is_ok());
    }

    #[test]
    fn rows_may_repeat_indices_of_other_rows_but_not_their_own() {
        assert!(SparseBatch::view(2, &[0, 1, 2], &[1, 1], &[1.0, 2.0]).is_ok());
        assert!(SparseBatch::view(2, &[0, 2], &[1, 1], &[1.0, 2.0]).is_err());
    }

    #[test]
    fn what_is_wrong_in_a_row_is_found_in_the_indices_of_all() {
        let view = |indices: [u32; 4]| SparseBatch::view(3, &[0, 2, 4], &indices, &[1.0; 4]).unwrap_err();
        assert_eq!(view([0, 1, 2, 1]), KernelError::UnsortedIndices { position: 3, got: 1, previous: 2 });
        assert_eq!(view([0, 1, 3, 4]), KernelError::IndexOutOfBounds { position: 2, got: 3, dim: 3 });
    }

    #[test]
    fn from_rows_equals_view_of_the_same_parts() {
        let rows = [SparseVec::from_dense(&[1.0, 0.0]).unwrap(), SparseVec::zero(2)];
        let batch = SparseBatch::from_rows(2, &rows).unwrap();
        assert_eq!(batch, SparseBatch::view(2, &[0, 1, 1], &[0], &[1.0]).unwrap());
        let other = SparseVec::zero(3);
        assert_matches!(
            SparseBatch::from_rows(2, [&other]),
            Err(KernelError::DimensionMismatch { got: 3, expected: 2 })
        );
    }

    #[test]
    fn threads_name_the_fault_that_one_thread_names() {
        let rows = 3 * CHECKED_ROWS;
        let pool = rayon::ThreadPoolBuilder::new().num_threads(2).build().unwrap();
        for row in [0, CHECKED_ROWS - 1, CHECKED_ROWS, rows - 1] {
            for (index, value) in [(5, 1.0), (0, 0.0), (0, f32::NAN)] {
                let mut indices = vec![0; rows];
                let mut values = vec![1.0; rows];
                indices[row] = index;
                values[row] = value;
                let error = |threads| {
                    let batch = SparseBatch::checked_on(
                        threads,
                        1,
                        (0..=rows).collect(),
                        indices.clone(),
                        values.clone(),
                    );
                    batch.unwrap_err().to_string()
                };
                assert_eq!(pool.install(|| error(2)), error(1));
            }
        }
    }
}
