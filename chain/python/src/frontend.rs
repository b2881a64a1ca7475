//! Python's side of a task: the exceptions for its refusals.

use std::io;

use pyo3::exceptions::PyMemoryError;
use tensor_datasets::tasks::{Frontend, RowMetric};

use crate::error::{Error, Result};
use crate::memory::check_results;

pub(crate) struct PythonFrontend;

impl Frontend for PythonFrontend {
    type Error = Error;

    fn unsuitable_metric(&self, metric: RowMetric) -> Error {
        Error::value(format!("metric: these rows cannot be compared by '{metric}'"))
    }

    fn too_large(&self, error: io::Error) -> Error {
        too_large(error)
    }

    fn check_results(&self, count: usize) -> Result<()> {
        check_results(count)
    }
}

pub(crate) fn too_large(error: io::Error) -> Error {
    PyMemoryError::new_err(error.to_string()).into()
}
