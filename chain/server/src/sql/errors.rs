//! The SQLSTATE of an API error.

use tensor_client::wire::{Problem, Refused};
use tensor_cluster::api::SubmitError;
use tensor_sql::{Error, SqlState};

use crate::service::refusal::Refusal;

const RUN_AGAIN: &str = "Nothing was written. Run the transaction again.";

impl From<Refusal> for Error {
    fn from(Refusal { problem, cause }: Refusal) -> Self {
        let (state, hint) = match cause {
            Some(refused) => return of_refused(&refused),
            None => classify(&problem),
        };
        let error = Self::new(state, problem.to_string());
        hint.into_iter().fold(error, Self::with_hint)
    }
}

fn of_refused(refused: &Refused) -> Error {
    let error = |state| Error::new(state, refused.to_string());
    match refused {
        Refused::Unauthenticated => {
            error(SqlState::INVALID_PASSWORD).with_hint("The password is one of the cluster's access tokens.")
        }
        Refused::OtherUser => error(SqlState::INVALID_PASSWORD)
            .with_hint("The password is the token. With the admin token, connect as the user admin."),
        Refused::Forbidden { needs } => Error::new(
            SqlState::INSUFFICIENT_PRIVILEGE,
            format!("the statement needs a token with the role {needs}"),
        )
        .with_hint(format!("An admin creates one with `tensorchain token create NAME --role {needs}`.")),
        Refused::Aborted { .. } | Refused::AdditionConflict { .. } => {
            error(SqlState::SERIALIZATION_FAILURE).with_hint(RUN_AGAIN)
        }
        Refused::OutOfScope { .. } => error(SqlState::INSUFFICIENT_PRIVILEGE),
        Refused::Pruned { .. } => error(SqlState::INVALID_PARAMETER_VALUE),
        Refused::ContractViolated { .. } => error(SqlState::CHECK_VIOLATION),
        _ => error(SqlState::DATA_EXCEPTION),
    }
}

fn classify(problem: &Problem) -> (SqlState, Option<&'static str>) {
    let later = Some("Nothing was written. Try again later, or on another node.");
    match problem {
        Problem::KeyConflict { .. } | Problem::DeltaConflict { .. } | Problem::BeginOutOfRange { .. } => {
            (SqlState::SERIALIZATION_FAILURE, Some(RUN_AGAIN))
        }
        Problem::UnknownOutcome => (
            SqlState::STATEMENT_COMPLETION_UNKNOWN,
            Some("The transaction may have been committed, or may still be. Check before you run it again."),
        ),
        Problem::NotLeader { .. } | Problem::NoLeader | Problem::NoQuorum => {
            (SqlState::CANNOT_CONNECT_NOW, later)
        }
        Problem::Stopping => (SqlState::ADMIN_SHUTDOWN, later),
        Problem::Busy => (SqlState::INSUFFICIENT_RESOURCES, later),
        Problem::DiskFull { .. } => (SqlState::DISK_FULL, None),
        Problem::AdminDisabled => (SqlState::INSUFFICIENT_PRIVILEGE, None),
        Problem::TooLarge { .. } => (SqlState::PROGRAM_LIMIT_EXCEEDED, None),
        Problem::InvalidRequest { .. } | Problem::NoBlock { .. } => (SqlState::INVALID_PARAMETER_VALUE, None),
        Problem::NodeFailed { .. } => (SqlState::INTERNAL_ERROR, None),
        _ => (SqlState::DATA_EXCEPTION, None),
    }
}

/// The ledger's verdicts keep the codes that they have on an embedded chain.
pub(super) fn of_commit(error: SubmitError, chain: &tensor_chain::TensorChain) -> Error {
    match error {
        SubmitError::Refused(refusal) => Error::of_refusal(refusal, chain),
        other => Refusal::from(other).into(),
    }
}
