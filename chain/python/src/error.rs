//! Turns the libraries' errors into Python exceptions.

use std::fmt::Display;
use std::io;

use pyo3::PyErr;
use pyo3::exceptions::{PyMemoryError, PyOSError, PyRuntimeError, PyValueError};
use tensor_kernels::{IndexError, KernelError};

/// A Python exception. It can be created without the GIL.
#[derive(Debug)]
pub(crate) struct Error(PyErr);

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// A `ValueError`.
    pub(crate) fn value(message: impl Display) -> Self {
        Self(PyValueError::new_err(message.to_string()))
    }

    /// A `RuntimeError`.
    pub(crate) fn runtime(message: impl Display) -> Self {
        Self(PyRuntimeError::new_err(message.to_string()))
    }

    /// The subclass of `OSError` for `cause`, such as `FileNotFoundError`.
    pub(crate) fn os(cause: &io::Error, message: impl Display) -> Self {
        Self(io::Error::new(cause.kind(), message.to_string()).into())
    }
}

impl From<PyErr> for Error {
    fn from(error: PyErr) -> Self {
        Self(error)
    }
}

impl From<Error> for PyErr {
    fn from(error: Error) -> Self {
        error.0
    }
}

impl From<KernelError> for Error {
    fn from(error: KernelError) -> Self {
        match error {
            KernelError::Threads { .. } | KernelError::IsaUnavailable { .. } => Self::runtime(error),
            KernelError::OutOfMemory { .. } => Self(PyMemoryError::new_err(error.to_string())),
            KernelError::FileChanged { .. } => Self(PyOSError::new_err(error.to_string())),
            _ => Self::value(error),
        }
    }
}

impl From<IndexError> for Error {
    fn from(error: IndexError) -> Self {
        match &error {
            IndexError::Io { error: cause, .. } => Self::os(cause, &error),
            IndexError::IdExists { id } => {
                Self::value(format!("id {id} is already in the index; use upsert to change its row"))
            }
            IndexError::Input(error) => error.clone().into(),
            _ => Self::value(error),
        }
    }
}

impl From<numpy::AsSliceError> for Error {
    fn from(error: numpy::AsSliceError) -> Self {
        Self::value(error)
    }
}
