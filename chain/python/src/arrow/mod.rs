//! Reads whatever offers Arrow's C interface: a table or a column, as one array or as a stream. `_arrow.py` wraps it.

mod numbers;
mod vectors;

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_schema::{DataType, Field, FieldRef};
use pyo3::prelude::*;
use pyo3_arrow::PyChunkedArray;
use pyo3_arrow::input::AnyArray;

use crate::error::{Error, Result};

/// One column, which shares its memory with the object that it was read from.
#[pyclass(frozen, module = "tensorchain._native")]
pub(crate) struct ArrowColumn {
    field: FieldRef,
    chunks: Vec<ArrayRef>,
}

/// Reads `data` to its end. Returns its columns, and whether it is a table, as opposed to a single column.
#[pyfunction]
pub(crate) fn read_arrow(py: Python<'_>, name: &str, data: AnyArray) -> Result<(Vec<ArrowColumn>, bool)> {
    let reader = data.into_reader()?;
    let field = Arc::clone(reader.field());
    // The producer may compute on threads that need the GIL.
    let chunks = py.detach(|| reader.collect::<std::result::Result<Vec<_>, _>>());
    let chunks =
        chunks.map_err(|error| Error::value(format!("{name}: cannot read the Arrow stream: {error}")))?;

    match field.data_type() {
        DataType::Struct(fields) if chunks.iter().all(|chunk| chunk.null_count() == 0) => {
            let column = |(at, field): (usize, &FieldRef)| ArrowColumn {
                field: Arc::clone(field),
                chunks: chunks.iter().map(|chunk| Arc::clone(chunk.as_struct().column(at))).collect(),
            };
            Ok((fields.iter().enumerate().map(column).collect(), true))
        }
        _ => Ok((vec![ArrowColumn { field, chunks }], false)),
    }
}

#[pymethods]
impl ArrowColumn {
    #[getter]
    fn name(&self) -> &str {
        self.field.name()
    }

    /// Its Arrow type, as text.
    #[getter]
    fn type_name(&self) -> String {
        self.field.data_type().to_string()
    }

    /// `number`, `vectors`, `text`, `time` or `other`.
    #[getter]
    fn kind(&self) -> &'static str {
        kind_of(self.field.data_type())
    }

    #[getter]
    fn missing(&self) -> usize {
        self.chunks.iter().map(Array::logical_null_count).sum()
    }

    fn __len__(&self) -> usize {
        self.chunks.iter().map(Array::len).sum()
    }

    /// Its first rows.
    fn head(&self, mut rows: usize) -> Self {
        let cut = |chunk: &ArrayRef| {
            let len = chunk.len().min(rows);
            rows -= len;
            chunk.slice(0, len)
        };
        Self { field: Arc::clone(&self.field), chunks: self.chunks.iter().map(cut).collect() }
    }

    /// Each chunk of numbers or of nanoseconds in a form that NumPy reads, with the rows whose values are missing.
    fn numbers<'py>(&self, py: Python<'py>) -> Result<Vec<(Bound<'py, PyAny>, Vec<usize>)>> {
        let of_chunk = |chunk: &ArrayRef| {
            let missing = if chunk.null_count() == 0 { 0..0 } else { 0..chunk.len() };
            Ok((numbers::for_numpy(py, chunk)?, missing.filter(|&row| chunk.is_null(row)).collect()))
        };
        self.chunks.iter().map(of_chunk).collect()
    }

    /// The length of its vectors, and their values chunk by chunk. `name` is that of the argument.
    fn vectors<'py>(&self, py: Python<'py>, name: &str) -> Result<(usize, Vec<Bound<'py, PyAny>>)> {
        let flattened = vectors::flatten(self.field.data_type(), &self.chunks);
        let (dim, values) = flattened.map_err(|reason| Error::value(format!("{name}: {reason}")))?;
        Ok((dim, values.iter().map(|chunk| numbers::for_numpy(py, chunk)).collect::<Result<_>>()?))
    }

    /// Every value as a Python object.
    fn objects<'py>(&self, py: Python<'py>) -> Result<Bound<'py, PyAny>> {
        let field = Arc::new(Field::new("", self.field.data_type().clone(), true));
        let column = PyChunkedArray::try_new(self.chunks.clone(), field)?;
        Ok(Bound::new(py, column)?.call_method0("to_pylist")?)
    }
}

fn kind_of(data_type: &DataType) -> &'static str {
    match data_type {
        _ if numbers::is_number(data_type) => "number",
        _ if vectors::element_type(data_type).is_some_and(numbers::is_number) => "vectors",
        _ if data_type.is_temporal() => "time",
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => "text",
        DataType::Dictionary(_, values) if kind_of(values) == "text" => "text",
        _ => "other",
    }
}
