//! Storage usage, and the requests and results of pruning.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::at::rfc3339;

/// The response of `GET /v1/usage`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Usage {
    /// Keys that have a value. A node with millions counts them only every few minutes.
    pub live_keys: u64,
    /// Bytes of those keys and their values.
    pub live_bytes: u64,
    /// Bytes of the blocks and the base on disk.
    pub history_bytes: u64,
    /// The lowest height that can be read; 0 unless the chain has been pruned.
    pub horizon: u64,
    /// The lowest height in this node's files. It is above the horizon while a new node fetches older blocks.
    pub first_height: u64,
    /// Whether this node's files still hold something below the horizon.
    pub pruning: bool,
}

impl From<tensor_chain::Usage> for Usage {
    fn from(usage: tensor_chain::Usage) -> Self {
        let tensor_chain::Usage {
            live_keys,
            live_bytes,
            history_bytes,
            horizon,
            first_height,
            is_pruning,
            ..
        } = usage;
        Self {
            live_keys,
            live_bytes,
            history_bytes,
            horizon: horizon.0,
            first_height: first_height.0,
            pruning: is_pruning,
        }
    }
}

/// The response of `POST /v1/admin/prune`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct PruningReport {
    /// What is lost and freed.
    #[serde(flatten)]
    pub pruning: Pruning,
    /// In a dry run, why the pruning would be refused: a disk has no room to finish.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

impl PruningReport {
    /// The report of a pruning, or of a plan with the reason why it would be refused.
    #[must_use]
    pub fn new(pruning: tensor_chain::Pruning, refusal: Option<String>) -> Self {
        Self { pruning: pruning.into(), refusal }
    }
}

/// What a pruning gives up, and what it frees.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Pruning {
    /// The lowest height that can be read afterwards.
    pub horizon: u64,
    /// The time of that block, in milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// The number of blocks that are lost: those directly below the horizon.
    pub blocks: u64,
    /// The number of writes that are lost: deletions, and values that had been replaced or deleted at the horizon.
    pub writes: u64,
    /// Bytes of those blocks and of an earlier base, on each node. The indexes and the Raft log shrink too.
    pub freed_bytes: u64,
    /// Bytes of the base that takes their place, with the values that were live at the horizon.
    pub base_bytes: u64,
}

impl From<tensor_chain::Pruning> for Pruning {
    fn from(pruning: tensor_chain::Pruning) -> Self {
        let tensor_chain::Pruning { horizon, timestamp_ms, blocks, writes, freed_bytes, base_bytes, .. } =
            pruning;
        Self { horizon: horizon.0, timestamp_ms, blocks, writes, freed_bytes, base_bytes }
    }
}

impl fmt::Display for Pruning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { horizon, timestamp_ms, blocks, writes, freed_bytes, base_bytes } = *self;
        writeln!(f, "horizon   height {horizon}, {}", rfc3339(timestamp_ms))?;
        if blocks == 0 {
            return write!(f, "lost      nothing");
        }
        let (first, last) = (horizon.saturating_sub(blocks), horizon.saturating_sub(1));
        writeln!(f, "lost      blocks {first} to {last}; deletions and replaced values: {writes}")?;
        write!(
            f,
            "disk      a base of {base_bytes} bytes, with the live values, replaces {freed_bytes} bytes"
        )
    }
}
