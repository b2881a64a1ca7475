//! Keeps a report or an index from replacing a file of another kind.

use std::path::{Path, PathBuf};

use pyo3::prelude::*;
use tensor_datasets::files::OutputKind;

use crate::error::{Error, Result};

pub(crate) fn check_replaces(kind: OutputKind, path: &Path) -> Result<()> {
    kind.check_replaces(path).map_err(|error| Error::os(&error, format_args!("{}: {error}", path.display())))
}

/// Raises `FileExistsError` if a report must not be written there.
#[pyfunction]
pub(crate) fn check_report(path: PathBuf) -> Result<()> {
    check_replaces(OutputKind::Report, &path)
}
