//! Reads a data file into arrays.

use std::path::PathBuf;

use numpy::{Element, PyArray1, PyReadwriteArray1};
use pyo3::prelude::*;
use tensor_datasets::files::{
    Dialect, FileError, IdSpelling, LoadError, Narrowing, PartOrder, ReadOptions, Rows, TextOptions, load,
    load_texts,
};

use crate::engine::abandonable;
use crate::error::{Error, Result};

/// Row pointers and column indices.
type Structure<'py> = (Bound<'py, PyArray1<usize>>, Bound<'py, PyArray1<u32>>);
/// Shape, values, the structure if the rows are sparse, ids, skipped rows and warnings.
type Contents<'py> =
    ((usize, usize), Bound<'py, PyAny>, Option<Structure<'py>>, Option<Vec<String>>, Vec<usize>, Vec<String>);
/// Texts, ids and warnings.
type Texts = (Vec<String>, Option<Vec<String>>, Vec<String>);

/// What a file does not say about itself, from a dictionary whose names Python has checked.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct PyDialect {
    encoding: Option<String>,
    quotes: bool,
    sheet: Option<String>,
    delimiter: Option<String>,
    part_order: Option<String>,
    id_spelling: Option<String>,
    skip_bad_lines: bool,
}

/// Reads any format that `tensor-datasets` knows.
#[pyfunction]
pub(crate) fn read(
    py: Python<'_>,
    path: PathBuf,
    wanted: (Option<String>, Vec<String>, Option<String>, bool, bool),
    dialect: PyDialect,
) -> Result<Contents<'_>> {
    let mut options = ReadOptions::default();
    (options.column, options.columns, options.id_column, options.skip_missing, options.standardize) = wanted;
    options.dialect = as_dialect(dialect);
    options.narrowing = Narrowing::Keep;
    let mut loaded = abandonable(py, move || load(&path, &options))?.map_err(unreadable)?;
    loaded.rows = match loaded.rows {
        Rows::Wide(rows) if !py.detach(|| rows.view().is_coarse()) => rows.into_rounded(),
        rows => rows,
    };
    let shape = (loaded.rows.rows(), loaded.rows.dim());
    let (values, structure) = match &loaded.rows {
        Rows::Sparse(rows) => {
            let structure =
                (PyArray1::from_slice(py, rows.indptr()), PyArray1::from_slice(py, rows.indices()));
            (PyArray1::from_slice(py, rows.values()).into_any(), Some(structure))
        }
        rows => (dense_values(py, rows)?, None),
    };
    Ok((
        shape,
        values,
        structure,
        loaded.ids,
        loaded.skipped,
        loaded.warnings.iter().map(|text| as_arguments(text)).collect(),
    ))
}

/// The values of dense rows, one after the other: float64 if the given ones were kept, and otherwise float32.
pub(crate) fn dense_values<'py>(py: Python<'py>, rows: &Rows) -> Result<Bound<'py, PyAny>> {
    let shape = (rows.rows(), rows.dim());
    match rows {
        Rows::Wide(rows) => copied(py, shape, rows.view().given().chunks_exact(shape.1)),
        rows => copied(py, shape, rows.dense().into_iter().flat_map(|view| view.iter())),
    }
}

fn copied<'py, 'a, T: Element + Copy + 'a>(
    py: Python<'py>,
    (count, dim): (usize, usize),
    rows: impl Iterator<Item = &'a [T]> + Send,
) -> Result<Bound<'py, PyAny>> {
    // NumPy allocates, so that a file larger than memory raises MemoryError.
    let array = py.import("numpy")?.call_method1("empty", (count * dim, T::get_dtype(py)))?;
    let mut out: PyReadwriteArray1<'_, T> = array.extract()?;
    let out = out.as_slice_mut()?;
    py.detach(|| out.chunks_exact_mut(dim.max(1)).zip(rows).for_each(|(to, row)| to.copy_from_slice(row)));
    Ok(array)
}

/// Reads a column of texts.
#[pyfunction]
pub(crate) fn read_texts(
    py: Python<'_>,
    path: PathBuf,
    column: Option<String>,
    id_column: Option<String>,
    dialect: PyDialect,
) -> Result<Texts> {
    let mut options = TextOptions::default();
    (options.column, options.id_column, options.dialect) = (column, id_column, as_dialect(dialect));
    let found = abandonable(py, move || load_texts(&path, &options))?.map_err(unreadable)?;
    Ok((found.texts, found.ids, found.warnings.iter().map(|text| as_arguments(text)).collect()))
}

pub(crate) fn as_dialect(given: PyDialect) -> Dialect {
    let mut dialect = Dialect::default();
    dialect.encoding = given.encoding;
    dialect.no_quotes = !given.quotes;
    dialect.sheet = given.sheet;
    dialect.skip_bad_lines = given.skip_bad_lines;
    dialect.delimiter = given.delimiter;
    dialect.part_order = given.part_order.map(|order| match &*order {
        "alphabetical" => PartOrder::Alphabetical,
        _ => PartOrder::Natural,
    });
    dialect.id_spelling = given.id_spelling.map(|release| match &*release {
        "0.1.2" => IdSpelling::V0_1_2,
        _ => IdSpelling::V0_1_3,
    });
    dialect
}

pub(crate) fn unreadable(error: LoadError) -> Error {
    match error.kind() {
        FileError::Io(cause) if cause.raw_os_error().is_some() => Error::os(cause, &error),
        _ => Error::value(as_arguments(&error.with_advice_to_skip().to_string())),
    }
}

/// The readers' messages name the command line's flags.
pub(crate) fn as_arguments(message: &str) -> String {
    let flags = [
        "id-column",
        "columns",
        "column",
        "text",
        "skip-missing",
        "standardize",
        "encoding",
        "sheet",
        "delimiter",
        "part-order",
        "prefer",
    ];
    let message = message
        .replace("--encoding windows-1252", "encoding='windows-1252'")
        .replace("--encoding utf-16le", "encoding='utf-16le'")
        .replace("--no-quotes", "quotes=False")
        .replace("--skip-bad-lines", "skip_bad_lines=True")
        .replace("--id-spelling 0.1.2", "id_spelling='0.1.2'")
        .replace("--id-spelling 0.1.3", "id_spelling='0.1.3'");
    flags.iter().fold(message, |message, flag| {
        message.replace(&format!("--{flag}"), &format!("{}=", flag.replace('-', "_")))
    })
}

/// The files of a folder or a pattern in the order of their rows, and the warnings.
#[pyfunction]
pub(crate) fn files_of(path: PathBuf) -> Result<(Vec<PathBuf>, Vec<String>)> {
    let files = tensor_datasets::files::files_of(&path).map_err(unreadable)?;
    Ok((files.paths, files.warnings.iter().map(|text| as_arguments(text)).collect()))
}
