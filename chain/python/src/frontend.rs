//! Python's side of a task: the exceptions for its refusals.

use std::error::Error as _;
use std::io;

use pyo3::PyErr;
use pyo3::exceptions::PyMemoryError;
use tensor_datasets::tasks::{Frontend, RowMetric};
use tensor_kernels::RecallTarget;

use crate::error::Error;
use crate::recall_hint;

pub(crate) struct PythonFrontend;

impl Frontend for PythonFrontend {
    type Error = Error;

    fn unsuitable_metric(&self, metric: RowMetric) -> Error {
        Error::value(format!("metric: these rows cannot be compared by '{metric}'"))
    }

    fn too_large(&self, error: io::Error) -> Error {
        too_large(error)
    }

    fn storage_failed(&self, error: io::Error) -> Error {
        if error.get_ref().is_some_and(|inner| inner.is::<PyErr>()) {
            // This gives the store's own exception back.
            return PyErr::from(error).into();
        }
        scratch_error(&error)
    }

    fn suggest_recall(&self, target: RecallTarget) {
        recall_hint::suggest(target);
    }
}

pub(crate) fn too_large(error: io::Error) -> Error {
    PyMemoryError::new_err(error.to_string()).into()
}

/// The error of a scratch file, with the system's errno.
pub(crate) fn scratch_error(error: &io::Error) -> Error {
    let cause = error.source().and_then(|source| source.downcast_ref()).unwrap_or(error);
    Error::os(cause, format!("{error}; scratch= names another folder"))
}
