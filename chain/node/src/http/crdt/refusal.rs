//! Maps the errors of gossip and its store to API errors.

use tensor_client::wire::{IDEMPOTENCY_KEY_HEADER, Problem, Refused};
use tensor_gossip::crdt::CrdtError;
use tensor_gossip::service::GossipError;
use tensor_gossip::store::{SearchError, StoreError};

use crate::http::refusal::AsProblem;
use crate::http::request::invalid;

impl AsProblem for GossipError {
    fn problem(self) -> Problem {
        match self {
            Self::Store(error) => error.problem(),
            Self::Invalid(error) => error.problem(),
            Self::Search(error) => error.problem(),
            Self::Interrupted => Problem::UnknownOutcome,
            // These codes make a client try another node.
            Self::Draining | Self::Stopped => Problem::Stopping,
            Self::NotMember => Problem::NoLeader,
            Self::Unreachable { .. }
            | Self::Unsupported { .. }
            | Self::Diverged { .. }
            | Self::Remote { .. } => Problem::AdminRefused { reason: self.to_string() },
            _ => Problem::NodeFailed { reason: self.to_string() },
        }
    }
}

impl AsProblem for StoreError {
    fn problem(self) -> Problem {
        match self {
            Self::Rejected(error) => error.problem(),
            Self::InvalidKey(_) => invalid("key", self).0,
            Self::InvalidIdempotencyKey => invalid(IDEMPOTENCY_KEY_HEADER, self).0,
            Self::IdempotencyKeyReused => Refused::IdempotencyKeyReused.problem(),
            Self::Full { .. } => invalid("write", self).0,
            // The write may be on disk, so a client must not repeat it at another node.
            Self::Io { .. } => Problem::UnknownOutcome,
            _ => Problem::NodeFailed { reason: self.to_string() },
        }
    }
}

impl AsProblem for SearchError {
    fn problem(self) -> Problem {
        match self {
            Self::Index(_) => Problem::NodeFailed { reason: self.to_string() },
            _ => invalid("search", self).0,
        }
    }
}

impl AsProblem for CrdtError {
    fn problem(self) -> Problem {
        match self {
            Self::WrongType { holds, .. } => Refused::WrongCrdtType { found: holds.to_string() }.problem(),
            Self::TooLarge { what, limit, .. } => {
                Problem::TooLarge { what: what.to_owned(), limit: limit as u64 }
            }
            Self::Dimension(_) => invalid("vector", self).0,
            Self::NoSuchVersion(_) => invalid("keep", self).0,
            Self::NoPattern => invalid("key", self).0,
            Self::Invalid(_) => invalid("body", self).0,
            _ => Problem::NodeFailed { reason: self.to_string() },
        }
    }
}
