//! Reads whatever offers Arrow's C interface: a table or a column, as one array or as a stream. The readers of files
//! choose its columns, and turn them into numbers and texts.

pub(crate) mod columns;
pub(crate) mod export;
mod numbers;

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, RecordBatchOptions};
use arrow_schema::{ArrowError, DataType, FieldRef, Schema};
use pyo3::exceptions::PyIndexError;
use pyo3::prelude::*;
use pyo3_arrow::input::AnyArray;
use tensor_datasets::files::{self, ArrowNumbers};

use self::columns::{kind_name, refusal, warnings_for_tables};
use crate::error::{Error, Result};
use crate::spelling::ColumnType;

/// Objects of which NumPy makes arrays.
type Chunks<'py> = Vec<Bound<'py, PyAny>>;

/// Columns that share their memory with the object that they were read from.
#[pyclass(frozen, module = "tensorchain._native")]
pub(crate) struct ArrowTable {
    table: files::ArrowTable,
    /// Whether it was read from a single column.
    #[pyo3(get)]
    is_column: bool,
}

/// Reads `data` to its end. The interface hands over a table as a struct, so `splits_struct` says whether a struct is one.
#[pyfunction]
pub(crate) fn read_arrow(
    py: Python<'_>,
    name: &str,
    data: AnyArray,
    splits_struct: bool,
) -> Result<ArrowTable> {
    let unreadable =
        |error: ArrowError| Error::value(format!("{name}: cannot read the Arrow stream: {error}"));
    let reader = data.into_reader()?;
    let field = Arc::clone(reader.field());
    // The producer may compute on threads that need the GIL.
    let chunks = py.detach(|| reader.collect::<std::result::Result<Vec<_>, _>>()).map_err(unreadable)?;

    let may_split = splits_struct && chunks.iter().all(|chunk| chunk.null_count() == 0);
    let (schema, is_column) = match field.data_type() {
        DataType::Struct(fields) if may_split => (
            Schema::new_with_metadata(Vec::from_iter(fields.iter().map(nullable)), field.metadata().clone()),
            false,
        ),
        _ => (Schema::new([nullable(&field)]), true),
    };

    let schema = Arc::new(schema);
    let batch = |chunk: ArrayRef| {
        let options = RecordBatchOptions::new().with_row_count(Some(chunk.len()));
        let columns = if is_column { vec![chunk] } else { chunk.as_struct().columns().to_vec() };
        RecordBatch::try_new_with_options(Arc::clone(&schema), columns, &options)
    };
    let batches = chunks.into_iter().map(batch).collect::<std::result::Result<_, _>>().map_err(unreadable)?;
    Ok(ArrowTable { table: files::ArrowTable::new(name, schema, batches), is_column })
}

/// Some producers put nulls into a column that they declare to have none.
fn nullable(field: &FieldRef) -> FieldRef {
    Arc::new(field.as_ref().clone().with_nullable(true))
}

#[pymethods]
impl ArrowTable {
    fn __len__(&self) -> usize {
        self.table.rows()
    }

    #[getter]
    fn column_names(&self) -> Vec<String> {
        self.table.column_names()
    }

    /// For each column, the top-level column that it is, or is a field of.
    #[getter]
    fn root_names(&self) -> Vec<&str> {
        self.table.root_names().collect()
    }

    /// For each column, see [`kind_name`].
    #[getter]
    fn kinds(&self) -> Vec<&'static str> {
        self.table.kinds().into_iter().map(kind_name).collect()
    }

    fn select(&self, positions: Vec<usize>) -> PyResult<Self> {
        let table = self.table.select(&positions).ok_or_else(|| PyIndexError::new_err("no such column"))?;
        Ok(Self { table, ..*self })
    }

    fn head(&self, rows: usize) -> Self {
        Self { table: self.table.first_rows(rows), ..*self }
    }

    /// The columns that hold the vectors, and the warnings.
    fn choose(&self, column: Option<&str>) -> Result<(Self, Vec<String>)> {
        let (table, warnings) = self.table.choose(column).map_err(refusal)?;
        Ok((Self { table, ..*self }, warnings_for_tables(&warnings)))
    }

    /// The length of a row, if the chunks hold whole rows, and chunks that NumPy reads: all in one list, or else in a
    /// list for each column.
    fn numbers<'py>(&self, py: Python<'py>) -> Result<(Option<usize>, Vec<Chunks<'py>>)> {
        let (dim, columns) = match py.detach(|| self.table.numbers()).map_err(refusal)? {
            ArrowNumbers::Rows { dim, chunks } => (Some(dim), vec![chunks]),
            ArrowNumbers::Columns(columns) => (None, columns),
        };
        let lend =
            |chunks: &Vec<ArrayRef>| chunks.iter().map(|chunk| numbers::for_numpy(py, chunk)).collect();
        Ok((dim, columns.iter().map(lend).collect::<Result<_>>()?))
    }

    /// The cells of each column, and its type.
    fn texts(&self, py: Python<'_>) -> Result<Vec<(Vec<String>, Option<ColumnType>)>> {
        let columns = py.detach(|| self.table.texts()).map_err(refusal)?;
        Ok(columns.into_iter().map(|(cells, cell_type)| (cells, ColumnType::of(cell_type))).collect())
    }
}
