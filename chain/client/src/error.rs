//! Client errors, and whether a failed request may have been applied.

use http::StatusCode;

use crate::endpoint::Endpoint;
use crate::wire::{BatchError, Kind, Problem, ProblemBody, ProblemDetail, Refused};

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// An endpoint is not of the form `http://host:port` or `https://host:port`.
    #[error(
        "endpoint {endpoint:?}: expected http://host:port or https://host:port, with a port from 1 to 65535"
    )]
    BadEndpoint {
        /// The address.
        endpoint: String,
    },
    /// No endpoint was given.
    #[error("no endpoint was given")]
    NoEndpoint,
    /// The batch is invalid and was not sent.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The node refused the request, and a retry would fail too. No attempt was applied.
    #[error("{problem}")]
    Refused {
        /// The error that it returned.
        problem: Problem,
        /// The specific cause, if it named one.
        cause: Option<Box<Refused>>,
    },
    /// No node served the request before the deadline. It was not applied and never will be.
    #[error("the request was not applied: {last}")]
    Unavailable {
        /// The error of the last attempt.
        last: AttemptError,
    },
    /// The request may have been applied, or may still be applied later.
    #[error("the outcome is unknown: {last}")]
    Unknown {
        /// The error of the last attempt.
        last: AttemptError,
    },
    /// The runtime that a blocking client needs could not be started.
    #[error("cannot start a runtime: {0}")]
    Runtime(std::io::Error),
}

/// Why one attempt of a request failed.
#[derive(Debug, thiserror::Error)]
pub enum AttemptError {
    /// The deadline passed before the first attempt.
    #[error("the deadline passed before the first attempt")]
    NotTried,
    /// The connection could not be established.
    #[error("cannot reach {endpoint}: {reason}")]
    NotConnected {
        /// The node's endpoint.
        endpoint: String,
        /// The operating system's error.
        reason: String,
    },
    /// TLS is missing or has failed, and only a change of configuration can fix that.
    #[error("cannot reach {endpoint}: TLS: {reason}")]
    Tls {
        /// The node's endpoint.
        endpoint: String,
        /// What is wrong, and what to do.
        reason: String,
    },
    /// The connection broke, or the response timed out.
    #[error("{endpoint} did not respond: {reason}")]
    Broken {
        /// The node's endpoint.
        endpoint: String,
        /// The cause.
        reason: String,
    },
    /// The response did not come from a Tensor Chain node.
    #[error("{endpoint} returned {status}, but not a Tensor Chain response: {body}")]
    Unintelligible {
        /// The node's endpoint.
        endpoint: String,
        /// The HTTP status.
        status: StatusCode,
        /// The first bytes of the response body.
        body: String,
    },
    /// The node could not serve the request at the moment.
    #[error("{endpoint}: {problem}")]
    Problem {
        /// The node's endpoint.
        endpoint: Box<str>,
        /// The error that it returned.
        problem: Problem,
        /// The specific cause, if it named one.
        cause: Option<Box<Refused>>,
    },
}

impl AttemptError {
    pub(crate) fn returned_by(endpoint: &Endpoint, body: impl Into<ProblemBody>) -> Self {
        let ProblemDetail { problem, cause, .. } = body.into().error;
        Self::Problem { endpoint: endpoint.to_string().into(), problem, cause }
    }

    pub(crate) const fn is_tls_failure(&self) -> bool {
        matches!(self, Self::Tls { .. })
    }

    /// The kind of error, which tells the caller whether to retry.
    pub(crate) const fn kind(&self) -> Kind {
        match self {
            Self::NotTried | Self::NotConnected { .. } | Self::Tls { .. } => Kind::NothingDone,
            Self::Broken { .. } | Self::Unintelligible { .. } => Kind::Unknown,
            Self::Problem { problem, .. } => problem.kind(),
        }
    }
}

impl ClientError {
    /// Returns whether a write that failed with this error may still have been applied.
    #[must_use]
    pub const fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown { .. })
    }

    /// Returns whether the request was not sent because there was no secure connection: a certificate was not
    /// accepted, or a token would have been sent in the clear. Retries fail until the configuration changes.
    #[must_use]
    pub fn is_tls_failure(&self) -> bool {
        matches!(self, Self::Unavailable { last } if last.is_tls_failure())
    }

    /// Returns the node's error, if it refused the request.
    #[must_use]
    pub const fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Refused { problem, .. } => Some(problem),
            _ => None,
        }
    }

    /// Returns the specific cause, if the node refused the request for one that [`Problem`] only approximates.
    #[must_use]
    pub fn refused(&self) -> Option<Refused> {
        match self {
            Self::Refused { cause, .. } => cause.as_deref().cloned(),
            _ => None,
        }
    }
}

impl From<Problem> for ClientError {
    fn from(problem: Problem) -> Self {
        Self::Refused { problem, cause: None }
    }
}

impl From<ProblemDetail> for ClientError {
    fn from(ProblemDetail { problem, cause, .. }: ProblemDetail) -> Self {
        Self::Refused { problem, cause }
    }
}
