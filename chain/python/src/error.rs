//! Turns the libraries' errors into Python exceptions.

use std::fmt::Display;
use std::io;

use pyo3::exceptions::{PyMemoryError, PyOSError, PyRuntimeError, PyValueError};
use pyo3::prelude::*;
use tensor_kernels::{IndexError, KernelError};

pyo3::create_exception!(
    tensorchain._native,
    DamagedCodesError,
    PyValueError,
    "The codes or the nodes of a mapped index are damaged."
);

/// A Python exception. It can be created without the GIL.
#[derive(Debug)]
pub(crate) struct Error {
    exception: PyErr,
    /// Set on the exception when it is raised, since that needs the GIL.
    errno: Option<i32>,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// A `ValueError`.
    pub(crate) fn value(message: impl Display) -> Self {
        Self::from(PyValueError::new_err(message.to_string()))
    }

    /// A `RuntimeError`.
    pub(crate) fn runtime(message: impl Display) -> Self {
        Self::from(PyRuntimeError::new_err(message.to_string()))
    }

    /// The subclass of `OSError` for `cause`, such as `FileNotFoundError`.
    pub(crate) fn os(cause: &io::Error, message: impl Display) -> Self {
        let exception = io::Error::new(cause.kind(), message.to_string()).into();
        Self { exception, errno: errno_of(cause) }
    }
}

/// The errno of an error that the system reported. The codes of Windows are not errnos.
pub(crate) fn errno_of(error: &io::Error) -> Option<i32> {
    error.raw_os_error().filter(|_| cfg!(unix))
}

/// Sets the `errno` of an `OSError`. Passing it to the constructor would also change the class and the message.
pub(crate) fn with_errno(exception: PyErr, errno: Option<i32>) -> PyErr {
    let Some(errno) = errno else { return exception };
    let set = Python::attach(|py| exception.value(py).setattr("errno", errno));
    set.err().unwrap_or(exception)
}

impl From<PyErr> for Error {
    fn from(error: PyErr) -> Self {
        Self { exception: error, errno: None }
    }
}

impl From<Error> for PyErr {
    fn from(error: Error) -> Self {
        with_errno(error.exception, error.errno)
    }
}

impl From<KernelError> for Error {
    fn from(error: KernelError) -> Self {
        match error {
            KernelError::Threads { .. } | KernelError::IsaUnavailable { .. } => Self::runtime(error),
            KernelError::OutOfMemory { .. } | KernelError::OverBudget { .. } => {
                Self::from(PyMemoryError::new_err(error.to_string()))
            }
            KernelError::FileChanged { .. } => Self::from(PyOSError::new_err(error.to_string())),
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
            IndexError::DamagedCodes { .. } => Self::from(DamagedCodesError::new_err(error.to_string())),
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
