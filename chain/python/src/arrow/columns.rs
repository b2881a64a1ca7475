//! The choice of columns for tables in memory, and its messages, which name no flags here.

use pyo3::exceptions::{PyMemoryError, PyTypeError};
use pyo3::prelude::*;
use tensor_datasets::files::{self, Chosen, ColumnKind, FileError, LoadError};

use crate::error::{Error, Result};

const REMEDY: &str = "pass only the columns to compare, or their array";

/// `number`, `vectors`, `text`, `dates` or a description of something else.
pub(super) const fn kind_name(kind: ColumnKind) -> &'static str {
    match kind {
        ColumnKind::Number { .. } => "number",
        ColumnKind::Vector { .. } => "vectors",
        ColumnKind::Other(what) => what,
    }
}

/// Chooses among the columns of a pandas frame, which may have no Arrow type. Each has its name, its
/// [kind](kind_name), whether its numbers are integers, and the length of its first vector.
#[pyfunction]
pub(crate) fn choose_columns(
    name: &str,
    columns: Vec<(String, String, bool, usize)>,
) -> Result<(Vec<usize>, Vec<String>)> {
    let column = |(name, kind, integer, len): (String, String, bool, usize)| {
        let kind = match &*kind {
            "number" => ColumnKind::Number { integer },
            "vectors" => ColumnKind::Vector { integer, len },
            "dates" => ColumnKind::Other("dates"),
            _ => ColumnKind::Other("text"),
        };
        (name, kind)
    };
    let chosen = Chosen::among(name, columns.into_iter().map(column).collect()).map_err(refusal)?;
    Ok((chosen.positions, warnings_for_tables(&chosen.warnings)))
}

/// Whether a column is named like an id or a row number.
#[pyfunction]
pub(crate) fn is_id_name(name: &str) -> bool {
    files::is_id(name)
}

/// A `TypeError` for unfit columns, and a `ValueError` for an unfit value.
pub(super) fn refusal(error: LoadError) -> Error {
    let message = without_flags(&error.to_string());
    match error.kind() {
        FileError::Value { .. } | FileError::Length { .. } => Error::value(message),
        FileError::Io(_) => PyMemoryError::new_err(message).into(),
        _ => PyTypeError::new_err(message).into(),
    }
}

pub(super) fn warnings_for_tables(warnings: &[String]) -> Vec<String> {
    warnings.iter().map(|warning| without_flags(warning)).collect()
}

fn without_flags(message: &str) -> String {
    let message = message
        .replace("--columns: ", "")
        .replace("--column: ", "")
        .replace(" out with --columns", " out")
        .replace("the file has", "the table has");
    match message.rsplit_once("; ") {
        Some((problem, remedy)) if remedy.contains(" --column") => format!("{problem}; {REMEDY}"),
        _ => message,
    }
}
