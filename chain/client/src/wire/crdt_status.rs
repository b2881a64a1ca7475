//! The state of a node's CRDT store, and of its replication.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::receipt::Receipt;

/// The ledger key that holds the latest checkpoint of the CRDT store. Only the admin role can write it.
pub const CRDT_CHECKPOINT_KEY: &str = "_crdt:checkpoint";

/// Response of `GET /v1/crdt-status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CrdtStatus {
    /// The id of the responding node.
    pub node: String,
    /// The Merkle root of its store. Nodes with equal roots hold the same data.
    pub root: String,
    /// Number of keys that have a value.
    pub keys: u64,
    /// The id under which it writes. It changes after a restore or a resynchronisation.
    pub replica: String,
    /// Number of the last checkpoint that every member acknowledged; 0 before the first.
    pub epoch: u64,
    /// Bytes sent for replication and repair since the node started.
    pub bytes_sent: u64,
    /// Bytes received for replication and repair since the node started.
    pub bytes_received: u64,
    /// Writes that wait to be pushed.
    pub queued: u64,
    /// The least advanced phase of the healings in progress; null if there is none.
    pub phase: Option<String>,
    /// The latest healing with each peer.
    pub healings: Vec<Healing>,
    /// Counts since the node started, by name. `/metrics` has the same ones, with descriptions.
    pub statistics: BTreeMap<String, u64>,
}

/// The repair with a peer that was unreachable and has come back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Healing {
    /// The peer's node id.
    pub peer: String,
    /// In order: `heal_detection`, `view_exchange`, `membership_reconciliation`, `data_reconciliation`,
    /// `transaction_reconciliation`, `finalization`; then `completed`.
    pub phase: String,
    /// How long it took, in milliseconds; null until it is completed.
    pub duration_ms: Option<u64>,
    /// Entries sent to the peer.
    pub entries_sent: u64,
    /// Entries received from the peer.
    pub entries_received: u64,
    /// Bytes exchanged, in both directions.
    pub bytes: u64,
}

/// Response of `POST /v1/crdt-checkpoint`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CrdtCheckpoint {
    /// Number of the checkpoint.
    pub epoch: u64,
    /// The root that every member acknowledged.
    pub root: String,
    /// The block that wrote both to the ledger key `_crdt:checkpoint`.
    #[serde(flatten)]
    pub receipt: Receipt,
}
