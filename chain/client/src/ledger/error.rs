//! The error of a [`Ledger`](super::Ledger). Nothing here depends on the words of a message.

use tensor_chain::audit::AuditError;
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    ChainError, CommitError, MissingHistory, Rejection, TransactionFailure, VectorError, addition, codebooks,
};

use crate::answers::QueryError;
use crate::error::ClientError;
use crate::wire::{Problem, Refused};

/// Why a call of a [`Ledger`](super::Ledger) failed. The variants depend on where the ledger is, and
/// [`kind`](Self::kind) and [`refused`](Self::refused) do not.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LedgerError {
    /// A request to a cluster failed.
    #[error(transparent)]
    Cluster(Box<ClientError>),
    /// An argument is invalid.
    #[error(transparent)]
    Invalid(#[from] Problem),
    /// A local chain could not be opened or read.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// A local chain did not commit a write.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// A local chain could not read or search vectors.
    #[error(transparent)]
    Vector(#[from] VectorError),
    /// A key of a local chain holds a value that is not a vector.
    #[error("{}", Refused::NotAVector)]
    NotAVector,
    /// A local chain could not train, install or use a codebook.
    #[error(transparent)]
    Codebook(#[from] codebooks::Error),
    /// A local chain could not give a proof.
    #[error(transparent)]
    Audit(#[from] AuditError),
    #[doc(hidden)]
    #[error(transparent)]
    Contract(#[from] QueryError),
    #[doc(hidden)]
    #[error(transparent)]
    Interrupted(Box<dyn std::error::Error + Send + Sync>),
}

/// What to do about a [`LedgerError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LedgerErrorKind {
    /// A concurrent commit won. Nothing was written; run the transaction again.
    Conflict,
    /// An update found no value, or a compare-and-swap found another. Nothing was written.
    Condition,
    /// The input is wrong, exceeds a limit or breaks a rule. Nothing was written.
    Invalid,
    /// The token is wrong or its role too low, or the directory belongs to a cluster. Nothing was written.
    Denied,
    /// No node served the request. Nothing was written.
    Unavailable,
    /// The write may have been applied, or may still be. Read before you retry.
    Unknown,
    /// The directory is locked, or storage failed.
    Storage,
    /// None of the others.
    Other,
}

use LedgerErrorKind as Kind;

impl LedgerError {
    /// Returns what to do about it.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Self::Cluster(error) => of_cluster(error),
            Self::Chain(error)
            | Self::Commit(CommitError::Failed(error))
            | Self::Vector(VectorError::Chain(error))
            | Self::Codebook(codebooks::Error::Chain(error))
            | Self::Audit(AuditError::Chain(error))
            | Self::Contract(QueryError::Chain(error)) => of_chain(error),
            Self::Commit(CommitError::Refused(Refusal::Rejected(rejection))) => of_rejection(rejection),
            Self::Commit(CommitError::Refused(Refusal::Addition(addition::Fault::Conflict { .. }))) => {
                Kind::Conflict
            }
            Self::Interrupted(_) => Kind::Unknown,
            _ => Kind::Invalid,
        }
    }

    /// Returns the specific cause, such as the rule that a write breaks.
    #[must_use]
    pub fn refused(&self) -> Option<Refused> {
        match self {
            Self::Cluster(error) => error.refused(),
            Self::Commit(CommitError::Refused(refusal))
            | Self::Chain(ChainError::TransactionFailed(TransactionFailure::Refused(refusal))) => {
                Refused::from_refusal(refusal)
            }
            Self::Vector(VectorError::Collection(fault)) => Refused::from_refusal(&fault.clone().into()),
            Self::NotAVector => Some(Refused::NotAVector),
            Self::Codebook(codebooks::Error::NoCodebook) => Some(Refused::NoCodebook),
            Self::Contract(QueryError::NoSuchRule(_)) => Some(Refused::NoSuchRule),
            Self::Chain(error)
            | Self::Vector(VectorError::Chain(error))
            | Self::Codebook(codebooks::Error::Chain(error))
            | Self::Audit(AuditError::Chain(error))
                if let Some(MissingHistory::Pruned { horizon }) = error.history() =>
            {
                Some(Refused::Pruned { horizon: horizon.0 })
            }
            _ => None,
        }
    }

    /// A node's error, if one refused the request.
    #[doc(hidden)]
    #[must_use]
    pub fn problem(&self) -> Option<&Problem> {
        if let Self::Cluster(error) = self { error.problem() } else { None }
    }

    pub(super) fn invalid(what: &str, reason: impl ToString) -> Self {
        Problem::InvalidRequest { what: what.to_owned(), reason: reason.to_string() }.into()
    }
}

impl From<ClientError> for LedgerError {
    fn from(error: ClientError) -> Self {
        Self::Cluster(Box::new(error))
    }
}

fn of_cluster(error: &ClientError) -> Kind {
    use Problem as P;
    match (error, error.refused()) {
        (
            _,
            Some(
                Refused::Unauthenticated
                | Refused::OtherUser
                | Refused::Forbidden { .. }
                | Refused::OutOfScope { .. },
            ),
        ) => Kind::Denied,
        (_, Some(Refused::Aborted { .. } | Refused::AdditionConflict { .. })) => Kind::Conflict,
        (ClientError::Refused { problem, .. }, _) => match problem {
            P::KeyConflict { .. } | P::DeltaConflict { .. } | P::BeginOutOfRange { .. } => Kind::Conflict,
            P::KeyAbsent { .. } | P::ValueDiffers { .. } | P::LongValueDiffers { .. } => Kind::Condition,
            P::AdminDisabled => Kind::Denied,
            P::NodeFailed { .. } => Kind::Storage,
            _ => Kind::Invalid,
        },
        (ClientError::Runtime(_), _) => Kind::Storage,
        (ClientError::Unavailable { .. }, _) => Kind::Unavailable,
        (ClientError::Unknown { .. }, _) => Kind::Unknown,
        _ => Kind::Invalid,
    }
}

fn of_chain(error: &ChainError) -> Kind {
    use ChainError as C;
    match error {
        C::ConflictDetected { .. } => Kind::Conflict,
        C::TransactionFailed(_)
        | C::InvalidEmbedding(_)
        | C::BlockNotFound(_)
        | C::MissingHistory(_)
        | C::Kernel(_) => Kind::Invalid,
        C::StorageError(_) => Kind::Storage,
        C::Replicated => Kind::Denied,
        _ => Kind::Other,
    }
}

fn of_rejection(rejection: &Rejection) -> Kind {
    use Rejection as R;
    match rejection {
        R::Conflict { .. } | R::BeginTooOld { .. } | R::BeginAboveTip { .. } => Kind::Conflict,
        R::KeyAbsent { .. } | R::ValueDiffers { .. } | R::LongValueDiffers { .. } => Kind::Condition,
        _ => Kind::Invalid,
    }
}
