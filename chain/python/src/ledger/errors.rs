//! The ledger's exceptions. A failure has the same class whether the chain is embedded or remote.

use std::fmt::Display;

use pyo3::exceptions::{PyConnectionError, PyOSError, PyPermissionError, PyRuntimeError, PyValueError};
use pyo3::{PyErr, create_exception};
use tensor_chain::dir::DirError;
use tensor_chain::{ChainError, CommitError, Rejection, StoreError};
use tensor_client::wire::Refused;
use tensor_client::{LedgerError, LedgerErrorKind as Kind};
use tensor_tools::exit::{self, Exit};

create_exception!(
    tensorchain,
    ConflictError,
    PyRuntimeError,
    "A concurrent commit won. Nothing was written; run the transaction again."
);
create_exception!(
    tensorchain,
    UnknownOutcomeError,
    PyRuntimeError,
    "The cluster did not confirm a write, which may or may not be applied. Read before you retry."
);
create_exception!(
    tensorchain,
    NoCollectionError,
    PyValueError,
    "The collection does not exist, or has been dropped."
);

pub(super) fn invalid(error: impl Display) -> PyErr {
    PyValueError::new_err(error.to_string())
}

pub(super) fn exception(error: impl Into<LedgerError>) -> PyErr {
    let error = error.into();
    // The client's advice names the command's flag.
    let (kind, message) = (error.kind(), error.to_string().replace("(--ca-file)", "(ca_file=)"));
    match (error, kind) {
        (LedgerError::Interrupted(raised), _) => raised.downcast().map_or_else(invalid, |raised| *raised),
        (LedgerError::Chain(ChainError::StorageError(ref error)), _)
            if let StoreError::Dir(DirError::Locked { dir }) = &**error =>
        {
            PyOSError::new_err(format!(
                "{} is in use: locked by another process, or by a `with` block of this one. For several worker \
                 processes, run `tensorchain node` and give each its URL",
                dir.display()
            ))
        }
        (LedgerError::Chain(error) | LedgerError::Commit(CommitError::Failed(error)), _)
            if exit::of_chain(&error) == Exit::NoSpace =>
        {
            PyOSError::new_err(format!(
                "{message}. Free some space, call close() on every Ledger of this directory, and open it again. \
                 Closing may repeat this error, but it releases the directory"
            ))
        }
        (error, Kind::Invalid) if matches!(error.refused(), Some(Refused::NoCollection { .. })) => {
            NoCollectionError::new_err(message)
        }
        // Callers catch a `ValueError` if a transaction on a directory began too long ago.
        (LedgerError::Commit(CommitError::Refused(refusal)), _)
            if !matches!(refusal.to_rejection(), Rejection::Conflict { .. }) =>
        {
            invalid(message)
        }
        (_, Kind::Conflict) => ConflictError::new_err(message),
        (_, Kind::Condition | Kind::Invalid) => invalid(message),
        (_, Kind::Denied) => PyPermissionError::new_err(message),
        (_, Kind::Unavailable) => PyConnectionError::new_err(message),
        (_, Kind::Unknown) => UnknownOutcomeError::new_err(message),
        (_, Kind::Storage) => PyOSError::new_err(message),
        _ => PyRuntimeError::new_err(message),
    }
}
