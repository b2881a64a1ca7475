//! API errors. Node and client share one type, so each error's code, HTTP status and fields are defined once.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use tensor_chain::BEGIN_WINDOW;

use super::node::Leader;
use super::refused::Refused;
use crate::text::Data;

/// An API error with its details. In JSON: `{"error": {"code": "value_differs", "message": …, "key": …, …}}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "code", rename_all = "snake_case")]
pub enum Problem {
    /// A header, the query string or the body is invalid.
    #[error("{what}: {reason}")]
    InvalidRequest {
        /// The invalid part of the request.
        what: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The path does not exist.
    #[error("no such route")]
    NoSuchRoute,
    /// The path does not support this method.
    #[error("method not allowed for this route")]
    MethodNotAllowed,
    /// A size limit was exceeded.
    #[error("{what} exceeds the limit of {limit} bytes")]
    TooLarge {
        /// What is too large.
        what: String,
        /// The limit in bytes.
        limit: u64,
    },
    /// The request body timed out.
    #[error("the body did not arrive within {limit_ms} ms")]
    BodyTimeout {
        /// The timeout in milliseconds.
        limit_ms: u64,
    },
    /// The bearer token is missing, wrong or revoked.
    #[error("the token is missing, wrong or revoked")]
    Unauthorized,
    /// Admin requests are disabled, because the node has no admin token.
    #[error("admin requests are disabled: the node was started without TENSORCHAIN_ADMIN_TOKEN")]
    AdminDisabled,
    /// Too many requests of this kind are in flight. Nothing was applied.
    #[error("too many requests in flight; retry later")]
    Busy,
    /// The node has reached its connection limit.
    #[error("too many connections; retry later")]
    TooManyConnections,
    /// The key does not exist.
    #[error("{key:?} has no value at height {height}")]
    NoValue {
        /// The key.
        key: String,
        /// Height of the state that was read.
        height: u64,
    },
    /// The height is above the tip.
    #[error("there is no block at height {height}")]
    NoBlock {
        /// The height.
        height: u64,
    },
    /// A key that the transaction read or wrote has been written since it began. Retry the transaction.
    #[error("conflict with the block at height {with}: key {key:?} was written since the transaction began")]
    KeyConflict {
        /// The key.
        key: String,
        /// Height of the block that wrote it.
        with: u64,
    },
    /// The delta is too similar to one committed since the transaction began. Retry the transaction.
    #[error("conflict with the block at height {with}: the deltas conflict (similarity {similarity:.4})")]
    DeltaConflict {
        /// Cosine similarity of the two deltas.
        similarity: f64,
        /// Height of the block that contains the other delta.
        with: u64,
    },
    /// The transaction's begin height is too old, or above the tip. Retry the transaction.
    #[error(
        "transaction began at height {begin}, which is too old or above the tip {tip}; begin it again. A delta is \
         compared with the last {BEGIN_WINDOW} blocks that have deltas, an addition with the last {BEGIN_WINDOW} blocks, \
         and nothing with pruned ones"
    )]
    BeginOutOfRange {
        /// The begin height.
        begin: u64,
        /// Height of the tip.
        tip: u64,
    },
    /// An update of a key that does not exist.
    #[error("transaction failed: update of key {key:?}, which is absent")]
    KeyAbsent {
        /// The key.
        key: String,
    },
    /// A compare-and-swap found a different value.
    #[error("transaction failed: key {key:?} holds {}, expected {}", shown(found), shown(expected))]
    ValueDiffers {
        /// The key.
        key: String,
        /// The expected value. Omitted if the key was expected not to exist.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expected: Option<Data>,
        /// The current value. Omitted if the key does not exist.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        found: Option<Data>,
    },
    /// A compare-and-swap found a different value, and the values are omitted: they are too long, or the
    /// response already includes too many.
    #[error("transaction failed: key {key:?} does not hold the expected value (values too long to show)")]
    LongValueDiffers {
        /// The key.
        key: String,
    },
    /// The operations are invalid for this chain.
    #[error("transaction failed: {reason}")]
    TransactionFailed {
        /// The cause.
        reason: String,
    },
    /// Only one membership change can run at a time, and an earlier one has not finished. A removal also waits for
    /// voters that started from a base.
    #[error("another membership change is in progress, or a voter is still fetching the older history")]
    MembershipChangeInProgress,
    /// The learner is too far behind, and as a voter would delay every write. Retry when it has caught up.
    #[error("the node is {lag} log entries behind; promotion needs a lag below {limit}")]
    LearnerLagging {
        /// Number of log entries it is behind.
        lag: u64,
        /// The lag must be below this.
        limit: u64,
    },
    /// The node has not responded to the leader recently.
    #[error("the node is not responding to the leader")]
    MemberUnhealthy,
    /// The node is already a voter.
    #[error("the node is not a learner")]
    NotALearner,
    /// After the change, the reachable voters would not form a quorum.
    #[error("only {answering} of {voters} voters would be reachable, which is not a quorum")]
    QuorumAtRisk {
        /// Number of voters after the change.
        voters: usize,
        /// How many of them are reachable.
        answering: usize,
    },
    /// The cooldown after the last change of voters has not expired.
    #[error("the voters were changed recently; retry in {wait_s} s")]
    MembershipChangeTooRecent {
        /// Seconds until the next change is allowed.
        wait_s: u64,
    },
    /// The cluster has reached its voter limit.
    #[error("a cluster can have at most {limit} voters")]
    TooManyVoters {
        /// The limit.
        limit: usize,
    },
    /// The admin request is not possible in the cluster's current state.
    #[error("{reason}")]
    AdminRefused {
        /// The cause.
        reason: String,
    },
    /// The session was never opened, or has been evicted. Open a new one.
    #[error("the session has expired")]
    SessionExpired,
    /// The sequence number is so old that its result is no longer cached.
    #[error("the sequence number is too old: results are kept only from number {oldest} on")]
    SequenceTooOld {
        /// The lowest sequence number that is still accepted.
        oldest: u64,
    },
    /// The node's disk usage has reached its limit. Nothing was applied. Writes resume when space is freed.
    #[error("the disk is {used_percent} % full: writes are refused at {limit_percent} %")]
    DiskFull {
        /// Disk usage in percent.
        used_percent: u8,
        /// Disk usage, in percent, at which writes are refused.
        limit_percent: u8,
    },
    /// Another node is the leader. Nothing was applied. The response also has a `location` header.
    #[error("this node is not the leader; the leader is {leader}")]
    NotLeader {
        /// The current leader.
        leader: Leader,
    },
    /// There is no leader, or it is not ready yet. Nothing was applied.
    #[error("no leader is ready")]
    NoLeader,
    /// A quorum did not confirm the leader before the timeout, or this node lags behind the leader. Nothing
    /// was read.
    #[error("no quorum confirmed the leader in time, or this node lags behind")]
    NoQuorum,
    /// The write may have been applied, or may still be applied later.
    #[error("the outcome is unknown")]
    UnknownOutcome,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The node could not read its data or compute the result.
    #[error("the node failed: {reason}")]
    NodeFailed {
        /// The cause.
        reason: String,
    },
}

/// Whether a failed request can be retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Permanent: a retry fails in the same way.
    Final,
    /// Nothing was applied. It is safe to retry, on this node or another.
    NothingDone,
    /// The request may have been applied.
    Unknown,
}

impl Problem {
    /// Returns the HTTP status of this error.
    #[must_use]
    pub const fn status(&self) -> u16 {
        match self {
            Self::InvalidRequest { .. } | Self::TransactionFailed { .. } => 400,
            Self::Unauthorized => 401,
            Self::AdminDisabled => 403,
            Self::NoSuchRoute | Self::NoValue { .. } | Self::NoBlock { .. } => 404,
            Self::MethodNotAllowed => 405,
            Self::BodyTimeout { .. } => 408,
            Self::KeyConflict { .. }
            | Self::DeltaConflict { .. }
            | Self::BeginOutOfRange { .. }
            | Self::KeyAbsent { .. }
            | Self::ValueDiffers { .. }
            | Self::LongValueDiffers { .. }
            | Self::MembershipChangeInProgress
            | Self::LearnerLagging { .. }
            | Self::MemberUnhealthy
            | Self::NotALearner
            | Self::QuorumAtRisk { .. }
            | Self::MembershipChangeTooRecent { .. }
            | Self::TooManyVoters { .. }
            | Self::AdminRefused { .. }
            | Self::SequenceTooOld { .. } => 409,
            Self::SessionExpired => 410,
            Self::TooLarge { .. } => 413,
            Self::NotLeader { .. } => 421,
            Self::Busy => 429,
            Self::NodeFailed { .. } => 500,
            Self::TooManyConnections
            | Self::NoLeader
            | Self::NoQuorum
            | Self::UnknownOutcome
            | Self::Stopping => 503,
            Self::DiskFull { .. } => 507,
        }
    }

    /// Returns whether the request can be retried.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::NotLeader { .. }
            | Self::NoLeader
            | Self::NoQuorum
            | Self::Busy
            | Self::DiskFull { .. }
            | Self::TooManyConnections
            | Self::Stopping
            | Self::BodyTimeout { .. }
            | Self::MembershipChangeInProgress => Kind::NothingDone,
            Self::UnknownOutcome => Kind::Unknown,
            _ => Kind::Final,
        }
    }

    /// Returns whether the write was validated in log order and rejected. In a session, retries of its
    /// sequence number return the same result. Any other error says nothing about earlier attempts.
    #[must_use]
    pub const fn is_verdict(&self) -> bool {
        matches!(
            self,
            Self::KeyConflict { .. }
                | Self::DeltaConflict { .. }
                | Self::BeginOutOfRange { .. }
                | Self::KeyAbsent { .. }
                | Self::ValueDiffers { .. }
                | Self::LongValueDiffers { .. }
                | Self::TransactionFailed { .. }
        )
    }
}

/// The body of every error response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProblemBody {
    /// The error.
    pub error: ProblemDetail,
}

/// An error with its message and its specific cause.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[error("{message}")]
#[non_exhaustive]
pub struct ProblemDetail {
    /// A human-readable description.
    pub message: String,
    /// The error code and its fields.
    #[serde(flatten)]
    pub problem: Problem,
    /// The specific error code and its fields, where `code` only approximates them.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "known_cause")]
    pub cause: Option<Box<Refused>>,
}

/// A later release may send a cause that this one does not know. The problem still says what to do.
fn known_cause<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<Refused>>, D::Error> {
    Ok(serde_json::from_value(Value::deserialize(deserializer)?).ok())
}

impl From<Problem> for ProblemBody {
    fn from(problem: Problem) -> Self {
        Self { error: ProblemDetail { message: problem.to_string(), problem, cause: None } }
    }
}

impl From<Refused> for ProblemBody {
    fn from(cause: Refused) -> Self {
        let (message, problem) = (cause.to_string(), cause.nearest());
        Self { error: ProblemDetail { message, problem, cause: Some(Box::new(cause)) } }
    }
}

fn shown(value: &Option<Data>) -> String {
    value.as_ref().map_or("nothing".to_owned(), |value| match value {
        Data::Text(text) if text.len() <= 64 => format!("{text:?}"),
        Data::Hex(hex) if hex.len() <= 64 => format!("0x{hex}"),
        Data::Text(text) => format!("{} bytes", text.len()),
        Data::Hex(hex) => format!("{} bytes", hex.len() / 2),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_comes_back_from_its_json_with_its_code_beside_its_data() {
        let leader = Leader { node: "ab".into(), http_address: "127.0.0.1:1".into() };
        let value = Some(Data::Hex("ff".into()));
        for problem in [
            Problem::ValueDiffers { key: "k".into(), expected: None, found: value },
            Problem::NotLeader { leader },
            Problem::DeltaConflict { similarity: 0.75, with: u64::MAX },
            Problem::NoQuorum,
        ] {
            let text = serde_json::to_string(&ProblemBody::from(problem.clone())).unwrap();
            let body: ProblemBody = serde_json::from_str(&text).unwrap();
            assert_eq!(body.error.problem, problem, "{text}");
        }
        let text = serde_json::to_string(&ProblemBody::from(Problem::Busy)).unwrap();
        assert_eq!(text, r#"{"error":{"message":"too many requests in flight; retry later","code":"busy"}}"#);
    }
}
