//! Borrows the arrays of `_inputs.Rows` and validates them, without the GIL, as kernel inputs.

use std::ops::Range;

use numpy::{
    PyArrayDyn, PyArrayMethods, PyReadonlyArray1, PyReadonlyArray2, PyReadonlyArrayDyn, PyUntypedArrayMethods,
};
use pyo3::prelude::*;
use tensor_datasets::files::WideView;
use tensor_datasets::tasks::RowsView;
use tensor_datasets::tasks::coarse_column;
use tensor_kernels::{
    BitView, ByteView, DenseView, FloatSlice, HalfView, KernelError, SearchRows, SparseBatch, f16,
};
use tensor_kernels::{DeltaVector, SparseVec};

use crate::error::{Error, Result};
use crate::int8::Scales;

/// Name of the argument, rows, columns, values, whether bytes are packed bits, the scales of quantised codes, and the
/// values before they were rounded.
#[derive(FromPyObject)]
pub(crate) struct PyRows<'py>(
    String,
    usize,
    usize,
    PyValues<'py>,
    bool,
    #[pyo3(from_py_with = Scales::extract)] Option<Scales>,
    Option<PyReadonlyArray2<'py, f64>>,
);

#[derive(FromPyObject)]
enum PyValues<'py> {
    F32(PyReadonlyArrayDyn<'py, f32>),
    U8(PyReadonlyArray2<'py, u8>),
    Csr(PyReadonlyArray1<'py, usize>, PyReadonlyArray1<'py, u32>, PyReadonlyArray1<'py, f32>),
    F16(PyReadonlyArray2<'py, f16>),
    I8(PyReadonlyArray2<'py, i8>),
}

impl<'py> PyRows<'py> {
    /// `_inputs.Rows`, or a bare array that is known to have `dim` columns.
    pub(crate) fn of_queries(queries: &Bound<'py, PyAny>, dim: usize) -> PyResult<Self> {
        let Ok(array) = queries.cast::<PyArrayDyn<f32>>() else { return queries.extract() };
        Ok(Self(
            "queries".to_owned(),
            array.len() / dim,
            dim,
            PyValues::F32(array.try_readonly()?),
            false,
            None,
            None,
        ))
    }

    pub(crate) fn borrow(&self) -> Result<Rows<'_>> {
        let Self(name, count, dim, values, is_packed, scales, given) = self;
        let values = match values {
            PyValues::F32(array) => Values::F32(array.as_slice()?),
            PyValues::U8(array) if *is_packed => Values::Bits(array.as_slice()?),
            PyValues::U8(array) => Values::U8(array.as_slice()?),
            PyValues::F16(array) => Values::F16(array.as_slice()?),
            PyValues::I8(array) => Values::I8(array.as_slice()?, scales.as_ref()),
            PyValues::Csr(indptr, indices, values) => {
                Values::Csr(indptr.as_slice()?, indices.as_slice()?, values.as_slice()?)
            }
        };
        let given = given.as_ref().map(PyReadonlyArray2::as_slice).transpose()?;
        Ok(Rows { name, count: *count, dim: *dim, values, given })
    }
}

/// Why a ledger cannot store these dense rows as vectors, if it cannot.
#[pyfunction]
pub(crate) fn storage_fault(rows: PyRows<'_>, names: Vec<String>) -> Result<Option<String>> {
    let rows = rows.borrow()?;
    let rows = rows.dense()?;
    let of_row = |row| {
        let stored =
            SparseVec::from_dense(rows.row(row)).and_then(|vector| DeltaVector::for_storage(&vector));
        stored.err().map(|error| format!("row {row}: {error}"))
    };
    Ok(coarse_column(RowsView::Dense(rows), &names).or_else(|| (0..rows.rows()).find_map(of_row)))
}

/// Rows that are not validated yet.
#[derive(Clone, Copy)]
pub(crate) struct Rows<'a> {
    name: &'a str,
    pub(crate) count: usize,
    pub(crate) dim: usize,
    values: Values<'a>,
    pub(crate) given: Option<&'a [f64]>,
}

#[derive(Clone, Copy)]
enum Values<'a> {
    F32(&'a [f32]),
    F16(&'a [f16]),
    I8(&'a [i8], Option<&'a Scales>),
    U8(&'a [u8]),
    Bits(&'a [u8]),
    Csr(&'a [usize], &'a [u32], &'a [f32]),
}

impl<'a> Rows<'a> {
    pub(crate) const fn is_sparse(&self) -> bool {
        matches!(self.values, Values::Csr(..))
    }

    /// An upper estimate of the work to read the rows once.
    pub(crate) const fn work(&self) -> usize {
        match self.values {
            Values::Bits(bytes) => bytes.len() / 8 + 4 * self.count,
            Values::Csr(_, _, values) => values.len() + 64 * self.count,
            _ => self.count * (self.dim + 64),
        }
    }

    /// An upper estimate of the work to compare each of these rows with each of `other`.
    pub(crate) const fn work_with(&self, other: &Self) -> usize {
        self.work().saturating_mul(other.count + 8).saturating_add(other.work())
    }

    pub(crate) fn dense(&self) -> Result<DenseView<'a>> {
        self.dense_part(0..self.count)
    }

    pub(crate) fn dense_part(&self, rows: Range<usize>) -> Result<DenseView<'a>> {
        let Values::F32(values) = self.values else { return Err(self.expected("dense float32")) };
        let span = rows.start * self.dim..rows.end * self.dim;
        DenseView::new(&values[span.clone()], rows.len(), self.dim)
            .map_err(|error| self.locate(error, span.start))
    }

    pub(crate) fn bits(&self) -> Result<BitView<'a>> {
        let Values::Bits(bytes) = self.values else { return Err(self.expected("packed")) };
        BitView::new(bytes, self.count, self.dim).map_err(|error| self.locate(error, 0))
    }

    /// The values of dense floating-point rows, unchecked.
    pub(crate) const fn floats(&self) -> Option<FloatSlice<'a>> {
        match self.values {
            Values::F32(values) => Some(FloatSlice::F32(values)),
            Values::F16(values) => Some(FloatSlice::F16(values)),
            Values::I8(..) | Values::U8(_) | Values::Bits(_) | Values::Csr(..) => None,
        }
    }

    /// Dense rows in the type that they are stored in.
    pub(crate) fn searchable(&self) -> Result<SearchRows<'a>> {
        self.searchable_part(0..self.count)
    }

    pub(crate) fn searchable_part(&self, rows: Range<usize>) -> Result<SearchRows<'a>> {
        let count = rows.len();
        let dim = self.dim;
        let span = rows.start * dim..rows.end * dim;

        let view = match self.values {
            Values::F32(values) => DenseView::new(&values[span], count, dim).map(Into::into),
            Values::F16(values) => HalfView::f16(&values[span], count, dim).map(Into::into),
            Values::U8(values) => ByteView::unsigned(&values[span], count, dim).map(Into::into),
            Values::I8(codes, Some(scales)) => {
                return scales.view(self.name, &codes[span], rows, dim).map(Into::into);
            }
            Values::I8(values, None) => ByteView::new(&values[span], count, dim).map(Into::into),
            Values::Bits(_) | Values::Csr(..) => return Err(self.expected("dense")),
        };
        view.map_err(|error| self.locate(error, rows.start * dim))
    }

    /// Copies the arrays only if they have unsorted or repeated columns, or stored zeros.
    pub(crate) fn sparse(&self) -> Result<SparseBatch<'a>> {
        let Values::Csr(indptr, indices, values) = self.values else { return Err(self.expected("sparse")) };
        let dim = self.dim as u32;
        SparseBatch::view(dim, indptr, indices, values)
            .or_else(|_| SparseBatch::from_unsorted(dim, indptr.to_vec(), indices.to_vec(), values.to_vec()))
            .map_err(|error| self.locate(error, 0))
    }

    /// The validated rows, of whichever kind they are.
    pub(crate) fn table(&self) -> Result<Table<'a>> {
        Ok(match self.values {
            Values::Csr(..) => Table::Sparse(self.sparse()?),
            Values::Bits(_) => Table::Borrowed(RowsView::Bits(self.bits()?)),
            _ if let Some(given) = self.given => {
                Table::Borrowed(RowsView::Wide(WideView::new(given, self.dense()?)?))
            }
            _ => Table::Borrowed(self.searchable()?.into()),
        })
    }

    fn expected(&self, kind: &str) -> Error {
        Error::value(format!("{}: expected {kind} rows", self.name))
    }

    /// Names the argument, and the row and column of a bad value. The error counts positions from `offset`.
    pub(crate) fn locate(&self, error: KernelError, offset: usize) -> Error {
        let KernelError::NonFinite { position } = error else {
            return Error::value(format!("{}: {error}", self.name));
        };
        let at = offset + position;
        let (row, column, value) = match self.values {
            Values::F32(values) => (at / self.dim, at % self.dim, values[at]),
            Values::F16(values) => (at / self.dim, at % self.dim, values[at].into()),
            Values::U8(values) | Values::Bits(values) => (at / self.dim, at % self.dim, values[at].into()),
            Values::I8(values, _) => (at / self.dim, at % self.dim, values[at].into()),
            Values::Csr(indptr, indices, values) => {
                (indptr.partition_point(|&start| start <= at) - 1, indices[at] as usize, values[at])
            }
        };
        let got = if value.is_nan() { "NaN or a missing value" } else { "infinity" };
        Error::value(format!(
            "{}: row {row}, column {column}: got {got}, expected a finite number",
            self.name
        ))
    }
}

/// Validated rows. Sparse ones may be a sorted copy, which needs an owner.
pub(crate) enum Table<'a> {
    Sparse(SparseBatch<'a>),
    Borrowed(RowsView<'a>),
}

impl Table<'_> {
    pub(crate) fn view(&self) -> RowsView<'_> {
        match self {
            Self::Sparse(rows) => RowsView::Sparse(rows),
            Self::Borrowed(rows) => *rows,
        }
    }
}
