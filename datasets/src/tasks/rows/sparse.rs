//! Dense or sparse rows as the sparse kernels take them.

use std::borrow::Cow;

use tensor_kernels::{KernelError, SparseBatch};

use super::view::RowsView;

impl<'a> RowsView<'a> {
    /// The number of values that are not 0; `None` for bits, which have no sparse form.
    pub(crate) fn non_zeros(self) -> Option<usize> {
        match self {
            Self::Sparse(rows) => Some(rows.nnz()),
            Self::Dense(_) | Self::Narrow(_) | Self::Wide(_) => {
                Some((0..self.rows()).flat_map(|row| self.non_zero_entries(row)).count())
            }
            Self::Bits(_) => None,
        }
    }

    /// Sparse rows as they are, or a copy of dense rows without their zeros. The copy has room for `non_zeros` values.
    pub(crate) fn to_sparse(self, non_zeros: usize) -> Result<Cow<'a, SparseBatch<'a>>, KernelError> {
        if let Self::Sparse(rows) = self {
            return Ok(Cow::Borrowed(rows));
        }

        let mut indptr = vec![0];
        let mut indices = Vec::with_capacity(non_zeros);
        let mut values = Vec::with_capacity(non_zeros);
        for row in 0..self.rows() {
            for (index, value) in self.non_zero_entries(row) {
                indices.push(index as u32);
                values.push(value);
            }
            indptr.push(indices.len());
        }
        // A dense view has at most `u32::MAX` components.
        SparseBatch::new(self.dim() as u32, indptr, indices, values).map(Cow::Owned)
    }

    pub(in crate::tasks) fn non_zero_entries(self, row: usize) -> impl Iterator<Item = (usize, f32)> {
        self.entries(row).filter(|(_, value)| *value != 0.0)
    }
}
