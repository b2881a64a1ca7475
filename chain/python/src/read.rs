//! Reads a data file into arrays.

use std::path::PathBuf;

use numpy::PyArray1;
use pyo3::prelude::*;
use tensor_datasets::files::{FileError, ReadOptions, Rows, load};

use crate::engine::abandonable;
use crate::error::{Error, Result};

/// Row pointers and column indices.
type Structure<'py> = (Bound<'py, PyArray1<usize>>, Bound<'py, PyArray1<u32>>);
/// Shape, values, the structure if the rows are sparse, ids and warnings.
type Contents<'py> =
    ((usize, usize), Bound<'py, PyAny>, Option<Structure<'py>>, Option<Vec<String>>, Vec<String>);

/// Reads any format that `tensor-datasets` knows.
#[pyfunction]
pub(crate) fn read(
    py: Python<'_>,
    path: PathBuf,
    column: Option<String>,
    columns: Vec<String>,
    id_column: Option<String>,
) -> Result<Contents<'_>> {
    let mut options = ReadOptions::default();
    (options.column, options.columns, options.id_column) = (column, columns, id_column);
    let loaded = abandonable(py, move || load(&path, &options))?.map_err(|error| match error.kind() {
        FileError::Io(cause) if cause.raw_os_error().is_some() => Error::os(cause, &error),
        _ => Error::value(as_arguments(&error.to_string())),
    })?;
    let shape = (loaded.rows.rows(), loaded.rows.dim());
    let (values, structure) = match &loaded.rows {
        Rows::Sparse(rows) => {
            let structure =
                (PyArray1::from_slice(py, rows.indptr()), PyArray1::from_slice(py, rows.indices()));
            (PyArray1::from_slice(py, rows.values()).into_any(), Some(structure))
        }
        rows => {
            // NumPy allocates, so that a file larger than memory raises MemoryError.
            let array = py.import("numpy")?.call_method1("empty", (shape.0 * shape.1, "float32"))?;
            let mut out: numpy::PyReadwriteArray1<'_, f32> = array.extract()?;
            let (out, view) = (out.as_slice_mut()?, rows.dense());
            py.detach(|| {
                for (to, row) in out.chunks_exact_mut(shape.1).zip(view.iter().flat_map(|view| view.iter())) {
                    to.copy_from_slice(row);
                }
            });
            (array, None)
        }
    };
    Ok((
        shape,
        values,
        structure,
        loaded.ids,
        loaded.warnings.iter().map(|text| as_arguments(text)).collect(),
    ))
}

/// The readers' messages name the command line's flags.
fn as_arguments(message: &str) -> String {
    message
        .replace("--id-column", "id_column=")
        .replace("--columns", "columns=")
        .replace("--column", "column=")
}
