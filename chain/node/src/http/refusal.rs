//! Maps the node's errors to API errors, and those to HTTP responses.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use tensor_chain::replicated::two_phase::AbortCause;
use tensor_chain::{ChainError, ConflictCause, Rejection, TransactionFailure, verdict};
use tensor_client::text::Data;
use tensor_client::wire::{BatchError, Leader, Problem, ProblemBody, Refused, RefusedBody};
use tensor_cluster::api::{AdminError, Peer, ReadError, SessionRequest, SubmitError, WriteError};
use tensor_cluster::forward::Denied;

/// A problem on its way to the client.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Refusal(pub(super) Problem);

impl<E: AsProblem> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self(error.problem())
    }
}

/// Where the leader listens: goes with an answer until the address that was asked for is at hand.
#[derive(Debug, Clone)]
struct LeaderAddress(String);

/// Marks a response that says that nothing was done, because only a leader can do it.
#[derive(Debug, Clone)]
pub(super) struct NeedsLeader;

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        if let Some(refused) = Refused::from_problem(&self.0) {
            let status = StatusCode::from_u16(refused.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            let challenge = (status == StatusCode::UNAUTHORIZED)
                .then(|| [(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))]);
            return (status, challenge, axum::Json(RefusedBody::from(refused))).into_response();
        }
        let status = StatusCode::from_u16(self.0.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let leader = match &self.0 {
            Problem::NotLeader { leader } => Some(LeaderAddress(leader.http_address.clone())),
            _ => None,
        };
        let later = matches!(
            self.0,
            Problem::Busy | Problem::DiskFull { .. } | Problem::NoLeader | Problem::NoQuorum
        );
        let needs_leader = matches!(self.0, Problem::NotLeader { .. } | Problem::NoLeader);
        let mut response = (status, axum::Json(ProblemBody::from(self.0))).into_response();
        if needs_leader {
            response.extensions_mut().insert(NeedsLeader);
        }
        if let Some(leader) = leader {
            response.extensions_mut().insert(leader);
        }
        if later {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

/// Redirects the client to a leader that does not accept forwarded requests. 307 keeps method and body, so that
/// `curl --location` works. Without an address that a header can hold, the status stays 421.
pub(super) fn redirect(mut response: Response, scheme: &str, target: &str) -> Response {
    let Some(LeaderAddress(address)) = response.extensions_mut().remove() else { return response };
    if let Ok(location) = HeaderValue::try_from(format!("{scheme}://{address}{target}")) {
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        response.headers_mut().insert(header::LOCATION, location);
    }
    response
}

/// The problem that an error of the node is for its clients. A trait of ours, because neither type is.
pub(super) trait AsProblem {
    fn problem(self) -> Problem;
}

impl AsProblem for Problem {
    fn problem(self) -> Problem {
        self
    }
}

impl AsProblem for Refused {
    fn problem(self) -> Problem {
        self.nearest()
    }
}

impl AsProblem for Denied {
    fn problem(self) -> Problem {
        Refused::Unauthenticated.nearest()
    }
}

impl AsProblem for SubmitError {
    fn problem(self) -> Problem {
        match self {
            Self::NotLeader { leader } => not_leader(leader),
            Self::Retry => Problem::NoLeader,
            Self::Unknown => Problem::UnknownOutcome,
            Self::Busy => Problem::Busy,
            Self::DiskFull { used_percent, limit_percent } => {
                Problem::DiskFull { used_percent, limit_percent }
            }
            Self::Rejected(rejection) => rejection.problem(),
            Self::SessionExpired => Problem::SessionExpired,
            Self::SequenceTooOld { oldest } => Problem::SequenceTooOld { oldest },
            Self::Stopped => Problem::Stopping,
        }
    }
}

/// The problem of a write. Unlike the error alone, its session names a sequence number that was reused.
pub(super) fn of_write(error: WriteError, session: Option<SessionRequest>) -> Problem {
    match (error, session) {
        (
            WriteError::Refused(verdict::Refusal::Aborted(AbortCause::SequenceReused)),
            Some(SessionRequest { sequence, .. }),
        ) => Refused::SequenceReused { sequence }.problem(),
        (WriteError::Refused(refusal), _) => refusal.problem(),
        (WriteError::Submit(error), Some(SessionRequest { sequence, .. }))
            if error == SubmitError::SEQUENCE_REUSED =>
        {
            Refused::SequenceReused { sequence }.problem()
        }
        (error, _) => SubmitError::from(error).problem(),
    }
}

impl AsProblem for verdict::Refusal {
    fn problem(self) -> Problem {
        match self {
            Self::Rejected(rejection) => rejection.problem(),
            Self::Locked { .. } => Problem::Busy,
            Self::Aborted(AbortCause::SessionExpired) => Problem::SessionExpired,
            Self::Aborted(AbortCause::SequenceTooOld { oldest }) => Problem::SequenceTooOld { oldest },
            other => Refused::from_refusal(&other)
                .map_or_else(|| Problem::TransactionFailed { reason: other.to_string() }, Refused::problem),
        }
    }
}

impl AsProblem for ReadError {
    fn problem(self) -> Problem {
        match self {
            Self::NotLeader { leader } => not_leader(leader),
            Self::NoQuorum => Problem::NoQuorum,
            Self::Stopped => Problem::Stopping,
        }
    }
}

impl AsProblem for AdminError {
    fn problem(self) -> Problem {
        match self {
            Self::NotLeader { leader } => not_leader(leader),
            Self::MembershipChangeInProgress { .. } => Problem::MembershipChangeInProgress,
            Self::LearnerLagging { lag, limit, .. } => Problem::LearnerLagging { lag, limit },
            Self::MemberUnhealthy { .. } => Problem::MemberUnhealthy,
            Self::NotALearner { .. } => Problem::NotALearner,
            Self::QuorumAtRisk { voters, answering } => Problem::QuorumAtRisk { voters, answering },
            Self::MembershipChangeTooRecent { wait } => {
                Problem::MembershipChangeTooRecent { wait_s: wait.as_secs() }
            }
            Self::TooManyVoters { limit } => Problem::TooManyVoters { limit },
            Self::Unknown => Problem::UnknownOutcome,
            Self::Stopped => Problem::Stopping,
            refused => Problem::AdminRefused { reason: refused.to_string() },
        }
    }
}

fn not_leader(leader: Option<Peer>) -> Problem {
    leader.map_or(Problem::NoLeader, |Peer { node, http_address, .. }| Problem::NotLeader {
        leader: Leader { node: node.to_string(), http_address },
    })
}

impl AsProblem for Rejection {
    fn problem(self) -> Problem {
        match self {
            Self::Conflict { cause: ConflictCause::Key { key }, with } => {
                Problem::KeyConflict { key, with: with.0 }
            }
            Self::Conflict { cause: ConflictCause::Delta { similarity }, with } => {
                Problem::DeltaConflict { similarity, with: with.0 }
            }
            Self::BeginTooOld { begin, tip } | Self::BeginAboveTip { begin, tip } => {
                Problem::BeginOutOfRange { begin: begin.0, tip: tip.0 }
            }
            Self::KeyAbsent { key } => Problem::KeyAbsent { key },
            Self::ValueDiffers { key, expected, found } => {
                let data = |value: Option<Vec<u8>>| value.as_deref().map(Data::of);
                Problem::ValueDiffers { key, expected: data(expected), found: data(found) }
            }
            Self::LongValueDiffers { key } => Problem::LongValueDiffers { key },
            other => Problem::TransactionFailed { reason: other.to_string() },
        }
    }
}

impl AsProblem for BatchError {
    fn problem(self) -> Problem {
        Problem::TransactionFailed { reason: self.to_string() }
    }
}

impl AsProblem for ChainError {
    fn problem(self) -> Problem {
        match self {
            // A node that is new has no chain before a leader sends it one.
            Self::NotInitialized => Problem::NoLeader,
            Self::BlockNotFound(height) => Problem::NoBlock { height: height.0 },
            Self::ConflictDetected { cause, with } => Rejection::Conflict { cause, with }.problem(),
            Self::TransactionFailed(TransactionFailure::Rejected(rejection)) => rejection.problem(),
            // Vectors of another dimension, and codebooks that cannot be had.
            error @ (Self::Kernel(_) | Self::InvalidEmbedding(_) | Self::CodebookError(_)) => {
                Problem::InvalidRequest { what: "question".to_owned(), reason: error.to_string() }
            }
            error => Problem::NodeFailed { reason: error.to_string() },
        }
    }
}
