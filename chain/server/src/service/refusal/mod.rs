//! The service's error type, and the mapping from the node's errors to API errors.

mod crdt;
mod requests;

use serde::{Deserialize, Serialize};
use tensor_chain::replicated::two_phase::AbortCause;
use tensor_chain::{ChainError, ConflictCause, MissingHistory, Rejection, TransactionFailure, verdict};
use tensor_client::text::Data;
use tensor_client::wire::{BatchError, Leader, Problem, ProblemBody, Refused, SEQUENCE_HEADER};
use tensor_cluster::api::{AdminError, Peer, ReadError, SessionRequest, SubmitError};
use tensor_cluster::forward::Denied;

/// Why a request failed, on its way to the client.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Refusal {
    #[serde(flatten)]
    pub(crate) problem: Problem,
    /// What `problem` only approximates.
    pub(crate) cause: Option<Box<Refused>>,
}

impl From<Refusal> for ProblemBody {
    fn from(Refusal { problem, cause }: Refusal) -> Self {
        cause.map_or_else(|| problem.into(), |cause| (*cause).into())
    }
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Self {
        Self {
            cause: (problem == Problem::Unauthorized).then(|| Box::new(Refused::Unauthenticated)),
            problem,
        }
    }
}

impl From<Refused> for Refusal {
    fn from(cause: Refused) -> Self {
        Self { problem: cause.nearest(), cause: Some(Box::new(cause)) }
    }
}

pub(crate) fn invalid(what: &str, reason: impl ToString) -> Refusal {
    Refusal::from(Problem::InvalidRequest { what: what.to_owned(), reason: reason.to_string() })
}

impl From<Denied> for Refusal {
    fn from(_: Denied) -> Self {
        Refused::Unauthenticated.into()
    }
}

impl From<SubmitError> for Refusal {
    fn from(error: SubmitError) -> Self {
        Self::from(match error {
            SubmitError::NotLeader { leader } => not_leader(leader),
            SubmitError::Retry => Problem::NoLeader,
            SubmitError::Unknown => Problem::UnknownOutcome,
            SubmitError::Busy => Problem::Busy,
            SubmitError::DiskFull { used_percent, limit_percent } => {
                Problem::DiskFull { used_percent, limit_percent }
            }
            SubmitError::Refused(refusal) => return refusal.into(),
            SubmitError::SessionExpired => Problem::SessionExpired,
            SubmitError::SequenceTooOld { oldest } => Problem::SequenceTooOld { oldest },
            SubmitError::SequenceReused => return invalid(SEQUENCE_HEADER, error),
            SubmitError::Stopped => Problem::Stopping,
        })
    }
}

/// The refusal of a write. Unlike the error alone, its session names a sequence number that was reused.
pub(crate) fn of_write(error: SubmitError, session: Option<SessionRequest>) -> Refusal {
    match (error, session) {
        (
            SubmitError::SequenceReused
            | SubmitError::Refused(verdict::Refusal::Aborted(AbortCause::SequenceReused)),
            Some(SessionRequest { sequence, .. }),
        ) => Refused::SequenceReused { sequence }.into(),
        (error, _) => error.into(),
    }
}

impl From<verdict::Refusal> for Refusal {
    fn from(error: verdict::Refusal) -> Self {
        Self::from(match error {
            verdict::Refusal::Rejected(rejection) => return rejection.into(),
            verdict::Refusal::Locked { .. } => Problem::Busy,
            verdict::Refusal::Aborted(AbortCause::SessionExpired) => Problem::SessionExpired,
            verdict::Refusal::Aborted(AbortCause::SequenceTooOld { oldest }) => {
                Problem::SequenceTooOld { oldest }
            }
            other if let Some(cause) = Refused::from_refusal(&other) => return cause.into(),
            other => Problem::TransactionFailed { reason: other.to_string() },
        })
    }
}

impl From<ReadError> for Refusal {
    fn from(error: ReadError) -> Self {
        Self::from(match error {
            ReadError::NotLeader { leader } => not_leader(leader),
            ReadError::NoQuorum => Problem::NoQuorum,
            ReadError::Stopped => Problem::Stopping,
        })
    }
}

impl From<AdminError> for Refusal {
    fn from(error: AdminError) -> Self {
        Self::from(match error {
            AdminError::NotLeader { leader } => not_leader(leader),
            AdminError::MembershipChangeInProgress { .. } => Problem::MembershipChangeInProgress,
            AdminError::LearnerLagging { lag, limit, .. } => Problem::LearnerLagging { lag, limit },
            AdminError::MemberUnhealthy { .. } => Problem::MemberUnhealthy,
            AdminError::NotALearner { .. } => Problem::NotALearner,
            AdminError::QuorumAtRisk { voters, answering } => Problem::QuorumAtRisk { voters, answering },
            AdminError::MembershipChangeTooRecent { wait } => {
                Problem::MembershipChangeTooRecent { wait_s: wait.as_secs() }
            }
            AdminError::TooManyVoters { limit } => Problem::TooManyVoters { limit },
            AdminError::Unknown => Problem::UnknownOutcome,
            AdminError::Stopped => Problem::Stopping,
            refused => Problem::AdminRefused { reason: refused.to_string() },
        })
    }
}

fn not_leader(leader: Option<Peer>) -> Problem {
    leader.map_or(Problem::NoLeader, |Peer { node, http_address, .. }| Problem::NotLeader {
        leader: Leader { node: node.to_string(), http_address },
    })
}

impl From<Rejection> for Refusal {
    fn from(error: Rejection) -> Self {
        Self::from(match error {
            Rejection::Conflict { cause: ConflictCause::Key { key }, with } => {
                Problem::KeyConflict { key, with: with.0 }
            }
            Rejection::Conflict { cause: ConflictCause::Delta { similarity }, with } => {
                Problem::DeltaConflict { similarity, with: with.0 }
            }
            Rejection::BeginTooOld { begin, tip } | Rejection::BeginAboveTip { begin, tip } => {
                Problem::BeginOutOfRange { begin: begin.0, tip: tip.0 }
            }
            Rejection::KeyAbsent { key } => Problem::KeyAbsent { key },
            Rejection::ValueDiffers { key, expected, found } => {
                let data = |value: Option<Vec<u8>>| value.as_deref().map(Data::of);
                Problem::ValueDiffers { key, expected: data(expected), found: data(found) }
            }
            Rejection::LongValueDiffers { key } => Problem::LongValueDiffers { key },
            other => Problem::TransactionFailed { reason: other.to_string() },
        })
    }
}

impl From<BatchError> for Refusal {
    fn from(error: BatchError) -> Self {
        Problem::TransactionFailed { reason: error.to_string() }.into()
    }
}

impl From<ChainError> for Refusal {
    fn from(error: ChainError) -> Self {
        Self::from(match error {
            ChainError::MissingHistory(MissingHistory::Pruned { horizon }) => {
                return Refused::Pruned { horizon: horizon.0 }.into();
            }
            ChainError::MissingHistory(MissingHistory::Fetching { first }) => {
                return Refused::Fetching { first: first.0 }.into();
            }
            // A node that is new has no chain before a leader sends it one.
            ChainError::NotInitialized => Problem::NoLeader,
            ChainError::BlockNotFound(height) => Problem::NoBlock { height: height.0 },
            ChainError::ConflictDetected { cause, with } => {
                return Rejection::Conflict { cause, with }.into();
            }
            ChainError::TransactionFailed(TransactionFailure::Rejected(rejection)) => {
                return rejection.into();
            }
            ChainError::TransactionFailed(TransactionFailure::Refused(refusal)) => return refusal.into(),
            // Vectors of another dimension, and codebooks that cannot be had.
            error @ (ChainError::Kernel(_)
            | ChainError::InvalidEmbedding(_)
            | ChainError::CodebookError(_)) => return invalid("question", error),
            error => Problem::NodeFailed { reason: error.to_string() },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_reaches_another_node_in_any_words() {
        let reworded: Refused = serde_json::from_str(r#"{"code":"aborted","reason":"other words"}"#).unwrap();
        let lookalike = Refused::PreconditionFailed.nearest();
        for sent in [Refusal::from(reworded), lookalike.into(), Problem::Busy.into()] {
            let message = serde_json::to_string(&sent).unwrap();
            assert_eq!(serde_json::from_str::<Refusal>(&message).unwrap(), sent);
        }
    }
}
