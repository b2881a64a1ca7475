//! Pages of a CRDT log, trimming it, and the feed of changed keys.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Response of `GET /v1/crdt-log/{key}`: one page of entries, oldest first, and the size of the whole log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CrdtLog {
    /// The entries.
    pub entries: Vec<CrdtLogEntry>,
    /// The `after` parameter of the next page. Omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The number of entries in the log.
    pub count: u64,
    /// The number of different origins among them.
    pub origins: u64,
    /// What they count towards the limit of 1 MiB.
    pub bytes: u64,
}

/// An entry of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CrdtLogEntry {
    /// Its place in the log, the same on every node. Pass it as `after` or `through`.
    pub id: String,
    /// The replica id of the store that took the append. A node takes a new one at every start.
    pub origin: String,
    /// Counts the origin's writes to all keys, from 1.
    pub sequence: u64,
    /// When it was appended, in milliseconds since the Unix epoch.
    pub timestamp_ms: u64,
    /// What was appended.
    pub value: Value,
}

/// Body of `POST /v1/crdt-trim/{key}`: the oldest entries, which are to be removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CrdtTrim {
    /// All but so many.
    Keep(u64),
    /// Those up to and including the entry with this id.
    Through(String),
}

/// Response of `GET /v1/crdt-changes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CrdtChanges {
    /// The changes, oldest first.
    pub changes: Vec<CrdtChange>,
    /// The `after` parameter of the next request to the same node.
    pub next: String,
    /// True if `after` was too old, or from another node or an earlier start. Any key may have changed since.
    pub missed: bool,
}

/// A key that a client or a peer has changed on the responding node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CrdtChange {
    /// Counts the node's changes since it started.
    pub generation: u64,
    /// The key.
    pub key: String,
    /// Its type now; null if it has no value.
    #[serde(rename = "type")]
    pub kind: Option<String>,
}
