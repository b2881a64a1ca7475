//! The ledger's exceptions. A failure has the same class whether the chain is embedded or remote.

use std::fmt::Display;

use pyo3::exceptions::{PyConnectionError, PyOSError, PyPermissionError, PyRuntimeError, PyValueError};
use pyo3::{PyErr, create_exception};
use tensor_chain::audit::AuditError;
use tensor_chain::dir::DirError;
use tensor_chain::verdict::Refusal;
use tensor_chain::{ChainError, CommitError, Rejection, StoreError, VectorError, codebooks};
use tensor_client::answers::QueryError;
use tensor_client::wire::{Problem, Refused};
use tensor_client::{AttemptError, ClientError, LedgerError, LedgerErrorKind as Kind};
use tensor_tools::exit::{self, Exit};

use crate::error::{errno_of, with_errno};

// Python has these numbers on every platform.
const EIO: i32 = 5;
const ENOSPC: i32 = 28;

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
    let errno = errno(&error);
    with_errno(classify(error), errno)
}

/// The errno of a storage failure. A cluster whose disks are full has the same as a directory.
fn errno(error: &LedgerError) -> Option<i32> {
    if let LedgerError::Cluster(error) = error
        && let ClientError::Unavailable { last: AttemptError::Problem { problem, .. } } = &**error
    {
        return matches!(problem, Problem::DiskFull { .. }).then_some(ENOSPC);
    }

    let error = chain_error(error)?;
    if let ChainError::StorageError(storage) = error
        && let Some(errno) = storage.io_error().and_then(errno_of)
    {
        return Some(errno);
    }

    // A refusal after an earlier failure, or before a write that would not fit.
    match exit::of_chain(error) {
        Exit::NoSpace => Some(ENOSPC),
        Exit::SyncFailed => Some(EIO),
        _ => None,
    }
}

const fn chain_error(error: &LedgerError) -> Option<&ChainError> {
    match error {
        LedgerError::Chain(error)
        | LedgerError::Commit(CommitError::Failed(error))
        | LedgerError::Vector(VectorError::Chain(error))
        | LedgerError::Codebook(codebooks::Error::Chain(error))
        | LedgerError::Audit(AuditError::Chain(error))
        | LedgerError::Contract(QueryError::Chain(error)) => Some(error),
        _ => None,
    }
}

fn classify(error: LedgerError) -> PyErr {
    let kind = error.kind();
    // The client's advice names the command's flag.
    let message = error.to_string().replace("(--ca-file)", "(ca_file=)");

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
        (error, _) if chain_error(&error).map(exit::of_chain) == Some(Exit::NoSpace) => {
            PyOSError::new_err(format!(
                "{message}. Earlier writes are kept; retry once there is room. If the error persists: Free some \
                 space, call close() on every Ledger of this directory, and open it again. Closing may repeat this \
                 error, but it releases the directory"
            ))
        }
        (error, Kind::Invalid) if matches!(error.refused(), Some(Refused::NoCollection { .. })) => {
            NoCollectionError::new_err(message)
        }
        // Callers catch a `ValueError` if a transaction on a directory began too long ago.
        (
            LedgerError::Commit(CommitError::Refused(Refusal::Rejected(
                Rejection::BeginTooOld { .. } | Rejection::BeginAboveTip { .. },
            ))),
            _,
        ) => invalid(message),
        (_, Kind::Conflict) => ConflictError::new_err(message),
        (_, Kind::Condition | Kind::Invalid) => invalid(message),
        (_, Kind::Denied) => PyPermissionError::new_err(message),
        (_, Kind::Unavailable) => PyConnectionError::new_err(message),
        (_, Kind::Unknown) => UnknownOutcomeError::new_err(message),
        (_, Kind::Storage) => PyOSError::new_err(message),
        _ => PyRuntimeError::new_err(message),
    }
}
