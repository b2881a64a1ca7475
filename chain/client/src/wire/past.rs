//! Responses that relate heights and times.

use serde::{Deserialize, Serialize};

use super::additions::Added;
use super::answers::Change;

/// One page of the operations on a key, oldest first, with their times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TimedHistory {
    /// The key.
    pub key: String,
    /// The operations.
    pub changes: Vec<TimedChange>,
    /// If there are more operations, the `from` value of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
}

/// One operation on a key, with its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TimedChange {
    /// The operation and the height of its block.
    #[serde(flatten)]
    pub change: Change,
    /// Timestamp of its block, in milliseconds since 1970-01-01 UTC. Nodes of version 0.1.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_ms: Option<u64>,
    /// Present if the operation is an addition. Its `operation` is then `embed`, the write of the sum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addition: Option<Added>,
}

/// The response of `GET /v1/height`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HeightAtTime {
    /// Height of the last block at or before the time; null if the chain began later.
    pub height: Option<u64>,
}
