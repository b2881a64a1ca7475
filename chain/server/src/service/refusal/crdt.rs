//! Maps the errors of gossip and its store to API errors.

use tensor_client::wire::{IDEMPOTENCY_KEY_HEADER, Problem, Refused};
use tensor_gossip::crdt::CrdtError;
use tensor_gossip::service::GossipError;
use tensor_gossip::store::{SearchError, StoreError};

use super::{Refusal, invalid};

impl From<GossipError> for Refusal {
    fn from(error: GossipError) -> Self {
        Self::from(match error {
            GossipError::Store(error) => return error.into(),
            GossipError::Invalid(error) => return error.into(),
            GossipError::Search(error) => return error.into(),
            GossipError::Interrupted => Problem::UnknownOutcome,
            // These codes make a client try another node.
            GossipError::Draining | GossipError::Stopped => Problem::Stopping,
            GossipError::NotMember => Problem::NoLeader,
            GossipError::Unreachable { .. }
            | GossipError::Unsupported { .. }
            | GossipError::Diverged { .. }
            | GossipError::Remote { .. } => Problem::AdminRefused { reason: error.to_string() },
            _ => Problem::NodeFailed { reason: error.to_string() },
        })
    }
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        Self::from(match error {
            StoreError::Rejected(error) => return error.into(),
            StoreError::InvalidKey(_) => return invalid("key", error),
            StoreError::InvalidIdempotencyKey => return invalid(IDEMPOTENCY_KEY_HEADER, error),
            StoreError::IdempotencyKeyReused => return Refused::IdempotencyKeyReused.into(),
            StoreError::Full { .. } => return invalid("write", error),
            // The write may be on disk, so a client must not repeat it at another node.
            StoreError::Io { .. } => Problem::UnknownOutcome,
            _ => Problem::NodeFailed { reason: error.to_string() },
        })
    }
}

impl From<SearchError> for Refusal {
    fn from(error: SearchError) -> Self {
        Self::from(match error {
            SearchError::Index(_) => Problem::NodeFailed { reason: error.to_string() },
            _ => return invalid("search", error),
        })
    }
}

impl From<CrdtError> for Refusal {
    fn from(error: CrdtError) -> Self {
        Self::from(match error {
            CrdtError::WrongType { holds, .. } => {
                return Refused::WrongCrdtType { found: holds.to_string() }.into();
            }
            CrdtError::TooLarge { what, limit, .. } => {
                Problem::TooLarge { what: what.to_owned(), limit: limit as u64 }
            }
            CrdtError::Dimension(_) => return invalid("vector", error),
            CrdtError::NoSuchVersion(_) => return invalid("keep", error),
            CrdtError::NoPattern => return invalid("key", error),
            CrdtError::Invalid(_) => return invalid("body", error),
            _ => Problem::NodeFailed { reason: error.to_string() },
        })
    }
}
