//! The ledger's exceptions. A failure has the same class whether the chain is embedded or remote.

use std::fmt::Display;

use pyo3::exceptions::{PyConnectionError, PyOSError, PyPermissionError, PyRuntimeError, PyValueError};
use pyo3::{PyErr, create_exception};
use tensor_chain::verdict::Refusal;
use tensor_chain::{ChainError, CommitError, Rejection, TransactionFailure, VectorError};
use tensor_client::ClientError;
use tensor_client::wire::{Problem, Refused};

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

pub(super) fn invalid(error: impl Display) -> PyErr {
    PyValueError::new_err(error.to_string())
}

pub(super) fn of_chain(error: impl Into<ChainError>) -> PyErr {
    let error = error.into();
    let message = error.to_string();
    match error {
        ChainError::ConflictDetected { .. }
        | ChainError::TransactionFailed(TransactionFailure::Rejected(Rejection::BeginTooOld { .. })) => {
            ConflictError::new_err(message)
        }
        ChainError::TransactionFailed(_)
        | ChainError::InvalidEmbedding(_)
        | ChainError::BlockNotFound(_)
        | ChainError::Kernel(_) => invalid(message),
        ChainError::StorageError(_) => PyOSError::new_err(message),
        ChainError::Replicated => PyPermissionError::new_err(message),
        _ => PyRuntimeError::new_err(message),
    }
}

pub(super) fn of_commit(error: CommitError) -> PyErr {
    match error {
        // Only the detailed error names the rule of a contract.
        CommitError::Refused(refusal) if !is_conflict(&refusal) => invalid(refusal),
        error => of_chain(error),
    }
}

fn is_conflict(refusal: &Refusal) -> bool {
    matches!(refusal.to_rejection(), Rejection::Conflict { .. })
}

pub(super) fn of_vectors(error: VectorError) -> PyErr {
    match error {
        VectorError::Chain(error) => of_chain(error),
        error => invalid(error),
    }
}

pub(super) fn of_client(error: &ClientError) -> PyErr {
    let message = error.to_string();
    match (error, error.refused()) {
        (_, Some(Refused::Unauthenticated | Refused::Forbidden { .. })) => {
            PyPermissionError::new_err(message)
        }
        (_, Some(Refused::Aborted { .. } | Refused::AdditionConflict { .. }))
        | (
            ClientError::Refused(
                Problem::KeyConflict { .. } | Problem::DeltaConflict { .. } | Problem::BeginOutOfRange { .. },
            ),
            _,
        ) => ConflictError::new_err(message),
        (ClientError::Refused(Problem::NodeFailed { .. }) | ClientError::Runtime(_), _) => {
            PyOSError::new_err(message)
        }
        (ClientError::Unavailable { .. }, _) => PyConnectionError::new_err(message),
        (ClientError::Unknown { .. }, _) => UnknownOutcomeError::new_err(message),
        _ => invalid(message),
    }
}
