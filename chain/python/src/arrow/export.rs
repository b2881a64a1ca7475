//! Offers the columns of a result through Arrow's C interface.

use std::sync::Arc;

use arrow_array::{ArrayRef, Float64Array, Int64Array, LargeStringArray, RecordBatch};
use numpy::PyReadonlyArray1;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3_arrow::PyTable;

use crate::error::{Error, Result};

#[derive(FromPyObject)]
pub(crate) enum Values<'py> {
    Integers(PyReadonlyArray1<'py, i64>),
    Floats(PyReadonlyArray1<'py, f64>),
    Texts(Vec<PyBackedStr>),
}

impl Values<'_> {
    fn to_array(&self) -> ArrayRef {
        match self {
            Self::Integers(values) => {
                Arc::new(Int64Array::from_iter_values(values.as_array().iter().copied()))
            }
            Self::Floats(values) => {
                Arc::new(Float64Array::from_iter_values(values.as_array().iter().copied()))
            }
            Self::Texts(texts) => Arc::new(LargeStringArray::from_iter_values(texts)),
        }
    }
}

/// A copy of the named `columns` that has `__arrow_c_stream__`.
#[pyfunction]
pub(crate) fn export_table(columns: Vec<(String, Values<'_>)>) -> Result<PyTable> {
    let batch = RecordBatch::try_from_iter(columns.iter().map(|(name, values)| (name, values.to_array())));
    let batch = batch.map_err(Error::value)?;
    let schema = batch.schema();
    Ok(PyTable::try_new(vec![batch], schema)?)
}
