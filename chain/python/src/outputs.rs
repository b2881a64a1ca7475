//! Keeps a report from replacing a file of another kind.

use std::path::PathBuf;

use pyo3::prelude::*;
use tensor_datasets::files::OutputKind;

use crate::error::{Error, Result};

/// Raises `FileExistsError` if a report must not be written there.
#[pyfunction]
pub(crate) fn check_report(path: PathBuf) -> Result<()> {
    let checked = OutputKind::Report.check_replaces(&path);
    checked.map_err(|error| Error::os(&error, format_args!("{}: {error}", path.display())))
}
