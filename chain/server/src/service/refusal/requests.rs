//! The refusals of single kinds of request: codebooks, vectors, the contract, proofs, tokens and shards.

use tensor_chain::VectorError;
use tensor_chain::audit::AuditError;
use tensor_chain::codebooks::Error;
use tensor_chain::document::DocumentFault;
use tensor_client::answers::{QueryError, documents};
use tensor_client::wire::{InvalidVector, Problem, Refused};
use tensor_cluster::TokenError;
use tensor_cluster::audit::AuditorError;
use tensor_shards::placement::PlacementError;

use super::{Refusal, invalid};

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::from(match error {
            Error::Chain(error) => return error.into(),
            Error::NoCodebook => return Refused::NoCodebook.into(),
            Error::AboveTip { at, .. } => Problem::NoBlock { height: at.0 },
            Error::NoVectors | Error::Invalid(_) => return invalid("request", error),
            _ => return invalid("codebook", error),
        })
    }
}

impl From<InvalidVector> for Refusal {
    fn from(error: InvalidVector) -> Self {
        invalid("vector", error)
    }
}

impl From<VectorError> for Refusal {
    fn from(error: VectorError) -> Self {
        Self::from(match error {
            VectorError::Chain(error) => return error.into(),
            VectorError::AboveTip { at, .. } => Problem::NoBlock { height: at.0 },
            VectorError::TooMany { .. } | VectorError::TooManyResults { .. } => return invalid("k", error),
            VectorError::Collection(DocumentFault::NoCollection { name }) => {
                return Refused::NoCollection { name }.into();
            }
            _ => return invalid("vector", error),
        })
    }
}

impl From<documents::Error> for Refusal {
    fn from(error: documents::Error) -> Self {
        match error {
            documents::Error::Invalid(problem) => problem.into(),
            documents::Error::Query(error) => error.into(),
        }
    }
}

impl From<QueryError> for Refusal {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Chain(error) => error.into(),
            QueryError::Invalid { what, reason } => invalid(what, reason),
            QueryError::NoSuchRule(_) => Refused::NoSuchRule.into(),
            other => invalid("request", other),
        }
    }
}

impl From<AuditorError> for Refusal {
    fn from(error: AuditorError) -> Self {
        Self::from(match error {
            AuditorError::Audit(AuditError::Chain(error)) => return error.into(),
            AuditorError::Audit(AuditError::Shorter { old, .. }) => Problem::NoBlock { height: old - 1 },
            AuditorError::Audit(error) => return invalid("query", error),
            AuditorError::CatchingUp => Problem::Busy,
            AuditorError::NoQuorum { .. } => Problem::NoQuorum,
            error => Problem::NodeFailed { reason: error.to_string() },
        })
    }
}

impl From<TokenError> for Refusal {
    fn from(error: TokenError) -> Self {
        Self::from(match error {
            TokenError::Submit(error) => return error.into(),
            TokenError::InvalidName => return invalid("name", error),
            refused => Problem::AdminRefused { reason: refused.to_string() },
        })
    }
}

impl From<PlacementError> for Refusal {
    fn from(error: PlacementError) -> Self {
        Self::from(match error {
            PlacementError::Admin(error) => return error.into(),
            PlacementError::Count(_) => return invalid("shards", error),
            // Clients retry this one.
            PlacementError::Creating | PlacementError::Moving { .. } => Problem::MembershipChangeInProgress,
            refused => Problem::AdminRefused { reason: refused.to_string() },
        })
    }
}
