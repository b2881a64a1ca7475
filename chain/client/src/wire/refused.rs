//! API errors that are more specific than any [`Problem`].
//!
//! Clients match `Problem` exhaustively and cannot parse an unknown `code`, so it cannot grow. A [`Refused`]
//! therefore travels as its nearest `Problem`, with its own HTTP status and with its own code under `cause`.

use serde::{Deserialize, Serialize};

use super::problem::{Problem, ProblemBody, ProblemDetail};

/// A specific API error. It converts to a [`Problem`] and back without loss.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "code", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Refused {
    /// The bearer token is missing, unknown or revoked.
    #[error("the token is missing, wrong or revoked")]
    Unauthenticated,
    /// The token's role does not allow the request.
    #[error("the request needs a token with the role {needs}")]
    Forbidden {
        /// The lowest role that is allowed: `read`, `write` or `admin`.
        needs: String,
    },
    /// The condition in `If-Match` or `If-None-Match` is false. Nothing was applied.
    #[error("the condition in If-Match or If-None-Match is false")]
    PreconditionFailed,
    /// The session has already used this sequence number for a different request. Nothing was applied.
    #[error("the session has already sent a different request with sequence number {sequence}")]
    SequenceReused {
        /// The sequence number.
        sequence: u64,
    },
    /// The key exists, but its value was not written as a vector.
    #[error("the key holds a value that is not a vector")]
    NotAVector,
}

impl Refused {
    /// Returns the HTTP status of this error.
    #[must_use]
    pub const fn status(&self) -> u16 {
        match self {
            Self::Unauthenticated => 401,
            Self::Forbidden { .. } => 403,
            Self::PreconditionFailed => 412,
            Self::SequenceReused { .. } => 422,
            Self::NotAVector => 409,
        }
    }

    /// Returns the nearest [`Problem`], which also decides whether the request is retried.
    #[must_use]
    pub fn nearest(&self) -> Problem {
        let reason = self.to_string();
        match self {
            Self::Unauthenticated => Problem::Unauthorized,
            Self::Forbidden { .. } => Problem::InvalidRequest { what: "authorization".to_owned(), reason },
            Self::NotAVector => Problem::InvalidRequest { what: "key".to_owned(), reason },
            Self::PreconditionFailed => Problem::TransactionFailed { reason },
            Self::SequenceReused { .. } => {
                Problem::InvalidRequest { what: super::SEQUENCE_HEADER.to_owned(), reason }
            }
        }
    }

    /// The inverse of [`nearest`](Self::nearest).
    #[must_use]
    pub fn from_problem(problem: &Problem) -> Option<Self> {
        // A variant's field is the last word of its message.
        let field = match problem {
            Problem::InvalidRequest { reason, .. } | Problem::TransactionFailed { reason } => {
                reason.rsplit(' ').next()?
            }
            Problem::Unauthorized => "",
            _ => return None,
        };
        let candidates = [
            Some(Self::Unauthenticated),
            Some(Self::Forbidden { needs: field.to_owned() }),
            Some(Self::PreconditionFailed),
            Some(Self::NotAVector),
            field.parse().ok().map(|sequence| Self::SequenceReused { sequence }),
        ];
        candidates.into_iter().flatten().find(|candidate| candidate.nearest() == *problem)
    }
}

/// The body of an error response with a specific cause. It is also a valid [`ProblemBody`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct RefusedBody {
    /// The error.
    pub error: RefusedDetail,
}

/// An error with its message and its specific cause.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct RefusedDetail {
    /// The message and the nearest general error.
    #[serde(flatten)]
    pub general: ProblemDetail,
    /// The specific error code and its fields.
    pub cause: Refused,
}

impl From<Refused> for RefusedBody {
    fn from(cause: Refused) -> Self {
        let general =
            ProblemDetail { message: cause.to_string(), ..ProblemBody::from(cause.nearest()).error };
        Self { error: RefusedDetail { general, cause } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cause_parses_as_a_problem_and_converts_back() {
        for refused in [
            Refused::Unauthenticated,
            Refused::Forbidden { needs: "admin".to_owned() },
            Refused::PreconditionFailed,
            Refused::NotAVector,
            Refused::SequenceReused { sequence: u64::MAX },
        ] {
            let text = serde_json::to_string(&RefusedBody::from(refused.clone())).unwrap();
            let general: ProblemBody = serde_json::from_str(&text).unwrap();
            assert_eq!(Refused::from_problem(&general.error.problem).as_ref(), Some(&refused), "{text}");
            assert_eq!(serde_json::from_str::<RefusedBody>(&text).unwrap().error.cause, refused);
        }
        let other = Problem::TransactionFailed { reason: "too many operations: 7".to_owned() };
        assert_eq!(Refused::from_problem(&other), None);
    }
}
