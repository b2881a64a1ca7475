//! Replication counters, and the progress of healing after a partition.

use tensor_chain::NodeId;

/// Counts since the start of the process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Statistics {
    /// Bytes of requests and responses sent, without the link's framing.
    pub bytes_sent: u64,
    /// Bytes of requests and responses received.
    pub bytes_received: u64,
    /// Batches pushed, once for each peer.
    pub batches_sent: u64,
    /// Entries sent in pushes and walks.
    pub entries_sent: u64,
    /// Entries received in pushes and walks.
    pub entries_received: u64,
    /// Received entries that changed the store.
    pub entries_merged: u64,
    /// Received entries that the store refused, such as those with a timestamp too far ahead.
    pub entries_refused: u64,
    /// Messages that were malformed, unexpected or beyond a limit.
    pub messages_refused: u64,
    /// Writes waiting to be pushed.
    pub queue_depth: u64,
    /// The highest `queue_depth` so far.
    pub peak_queue_depth: u64,
    /// Writes left to a walk because the queue was full or a peer was too slow.
    pub queue_overflows: u64,
    /// Walks that this node started.
    pub walks_started: u64,
    /// Walks that reached their end.
    pub walks_completed: u64,
    /// Walks that met a timeout or a bad response, or in which either side refused an entry.
    pub walks_failed: u64,
    /// Bytes that the sent vectors take between nodes that have their codebook.
    pub vector_bytes: u64,
    /// Bytes that the same vectors take as dense f32.
    pub vector_dense_bytes: u64,
    /// Times that an unreachable peer came back.
    pub healings_started: u64,
    /// Healings that reached [`Phase::Completed`].
    pub healings_completed: u64,
    /// Healings whose peer became unreachable again.
    pub healings_failed: u64,
    /// Total duration of the completed healings, in milliseconds.
    pub healing_ms: u64,
    /// Merges that left a pattern with conflicting versions.
    pub conflicts_found: u64,
}

/// The progress of a walk with a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Phase {
    /// Waiting for enough successful probes in a row.
    HealDetection,
    /// Exchanging roots and checkpoint epochs.
    ViewExchange,
    /// The side that is behind adopts the checkpoint that the members have acknowledged.
    MembershipReconciliation,
    /// Descending the Merkle tree to the buckets that differ.
    DataReconciliation,
    /// Exchanging the writes that either side has missed.
    TransactionReconciliation,
    /// Comparing the roots again.
    Finalization,
    /// Each side has what the other had when the walk began.
    Completed,
}

impl Phase {
    /// The name in JSON and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::HealDetection => "heal_detection",
            Self::ViewExchange => "view_exchange",
            Self::MembershipReconciliation => "membership_reconciliation",
            Self::DataReconciliation => "data_reconciliation",
            Self::TransactionReconciliation => "transaction_reconciliation",
            Self::Finalization => "finalization",
            Self::Completed => "completed",
        }
    }
}

/// The repair with a peer that was unreachable and has come back.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Healing {
    /// The peer.
    pub peer: NodeId,
    /// Its progress. A walk that fails starts again at [`Phase::HealDetection`].
    pub phase: Phase,
    /// When the peer came back, in milliseconds on the caller's clock.
    pub started_ms: u64,
    /// How long it took, once completed.
    pub duration_ms: Option<u64>,
    /// Entries sent to the peer meanwhile.
    pub entries_sent: u64,
    /// Entries received from the peer meanwhile.
    pub entries_received: u64,
    /// Bytes exchanged with the peer meanwhile, in both directions.
    pub bytes: u64,
}

impl Healing {
    pub(super) const fn new(peer: NodeId, started_ms: u64) -> Self {
        Self {
            peer,
            phase: Phase::HealDetection,
            started_ms,
            duration_ms: None,
            entries_sent: 0,
            entries_received: 0,
            bytes: 0,
        }
    }
}
