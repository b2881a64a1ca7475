//! Many deltas packed end to end, the layout that batch kernels read.

use super::delta_vector::exact_power_of_two;
use crate::types::sparse::sparse_batch::check_row_pointers;
use crate::types::{DeltaVector, KernelError, SparseBatch};

/// A batch of [`DeltaVector`]s of one dimension: CSR over integer codes, one exponent a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeltaBatch {
    dim: u32,
    indptr: Vec<usize>,
    indices: Vec<u32>,
    codes: Vec<i16>,
    exponents: Vec<i8>,
    #[cfg(feature = "gpu")]
    residence: crate::types::Residence,
}

impl DeltaBatch {
    /// Packs deltas of dimension `dim`.
    ///
    /// # Errors
    /// A delta of another dimension; more than `u32::MAX` deltas.
    pub fn pack<'v>(
        dim: u32,
        deltas: impl IntoIterator<Item = &'v DeltaVector>,
    ) -> Result<Self, KernelError> {
        let mut batch = Self::empty(dim);
        for delta in deltas {
            if delta.dim() != dim {
                return Err(KernelError::DimensionMismatch {
                    got: delta.dim() as usize,
                    expected: dim as usize,
                });
            }
            batch.push(delta);
        }
        check_row_pointers(&batch.indptr, batch.indices.len())?;
        Ok(batch)
    }

    pub(crate) fn empty(dim: u32) -> Self {
        Self::new(dim, vec![0], Vec::new(), Vec::new(), Vec::new())
    }

    /// Appends a delta of this dimension, to a batch that no device has seen.
    pub(crate) fn push(&mut self, delta: &DeltaVector) {
        self.indices.extend_from_slice(delta.indices());
        self.codes.extend_from_slice(delta.codes());
        self.exponents.push(delta.exponent());
        self.indptr.push(self.indices.len());
    }

    /// A copy of the rows from `first` on.
    pub(crate) fn suffix(&self, first: usize) -> Self {
        let start = self.indptr[first];
        let indptr = self.indptr[first..].iter().map(|end| end - start).collect();
        let indices = self.indices[start..].to_vec();
        let codes = self.codes[start..].to_vec();
        Self::new(self.dim, indptr, indices, codes, self.exponents[first..].to_vec())
    }

    fn new(dim: u32, indptr: Vec<usize>, indices: Vec<u32>, codes: Vec<i16>, exponents: Vec<i8>) -> Self {
        Self {
            dim,
            indptr,
            indices,
            codes,
            exponents,
            #[cfg(feature = "gpu")]
            residence: crate::types::Residence::default(),
        }
    }

    /// What a device keeps of the batch, from the first comparison there on.
    #[cfg(feature = "gpu")]
    pub(crate) const fn residence(&self) -> &crate::types::Residence {
        &self.residence
    }

    /// Bytes of codes that need not be sent to a device, because it keeps them. It takes two bytes a position.
    pub(crate) fn bytes_on_device(&self) -> usize {
        #[cfg(feature = "gpu")]
        let is_there = self.residence.is_taken();
        #[cfg(not(feature = "gpu"))]
        let is_there = false;
        if is_there { 2 * self.exponents.len() * self.dim as usize } else { 0 }
    }

    /// Packs codes that the caller has made canonical, in the layout of the f32 rows they come from.
    pub(crate) fn from_encoded(rows: &SparseBatch<'_>, codes: Vec<i16>, exponents: Vec<i8>) -> Self {
        debug_assert!(codes.len() == rows.nnz() && exponents.len() == rows.rows());
        let indptr = rows.indptr().to_vec();
        let indices = rows.indices().to_vec();
        Self::new(rows.dim(), indptr, indices, codes, exponents)
    }

    /// The same deltas as f32 rows, exactly.
    #[must_use]
    pub fn to_sparse(&self) -> SparseBatch<'static> {
        let scale = |row: usize| exact_power_of_two(self.exponents[row]);
        let value = |row: usize| self.row(row).1.iter().map(move |&code| f32::from(code) * scale(row));
        let values = (0..self.rows()).flat_map(value).collect();
        SparseBatch::from_checked(self.dim, self.indptr.clone(), self.indices.clone(), values)
    }

    /// Delta `row` by itself, if there is one.
    #[must_use]
    pub fn delta(&self, row: usize) -> Option<DeltaVector> {
        let exponent = *self.exponents.get(row)?;
        let (indices, codes) = self.row(row);
        DeltaVector::from_canonical(self.dim, indices.to_vec(), codes.to_vec(), exponent).ok()
    }

    /// Number of deltas.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.exponents.len()
    }

    /// Dimension of every delta.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.dim
    }

    /// Indices and codes of delta `row`.
    ///
    /// # Panics
    /// If `row >= rows()`.
    #[must_use]
    pub fn row(&self, row: usize) -> (&[u32], &[i16]) {
        let range = self.indptr[row]..self.indptr[row + 1];
        (&self.indices[range.clone()], &self.codes[range])
    }

    /// The exponent of each delta.
    #[must_use]
    pub fn exponents(&self) -> &[i8] {
        &self.exponents
    }

    /// Row pointers, `rows() + 1` of them.
    #[must_use]
    pub fn indptr(&self) -> &[usize] {
        &self.indptr
    }

    /// Indices of all deltas, end to end.
    #[must_use]
    pub fn indices(&self) -> &[u32] {
        &self.indices
    }

    /// Codes of all deltas, end to end.
    #[must_use]
    pub fn codes(&self) -> &[i16] {
        &self.codes
    }
}
