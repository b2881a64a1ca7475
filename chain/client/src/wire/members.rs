//! What gossip has told a node about the members of its cluster.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Response of `GET /v1/members`: the view of the responding node. It needs no quorum and changes no vote.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Members {
    /// The id of the responding node.
    pub node: String,
    /// The members, including the responding node, sorted by node id.
    pub members: Vec<GossipMember>,
    /// Whether the responding node can reach a quorum of the voters.
    pub partition: Partition,
    /// True while `quorum_reachable` rests on voters that the responding node has not heard from since it started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partition_unknown: bool,
}

/// A member as gossip knows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GossipMember {
    /// The node id.
    pub node: String,
    /// Whether it responds to probes.
    pub state: MemberState,
    /// A number that the member raises to refute a suspicion.
    pub incarnation: u64,
    /// The round trip to it in milliseconds; null for the responding node and before the first measurement.
    pub rtt_ms: Option<f64>,
    /// Whether the responding node has heard from it since it started. Until then `healthy` only means that no probe
    /// has failed yet.
    pub heard: bool,
    /// The least by which its wall clock is ahead of the responding node's, in milliseconds; negative if it is behind.
    pub clock_offset_ms: Option<i64>,
}

/// Whether a member responds to probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MemberState {
    /// It responds.
    Healthy,
    /// It missed a direct and an indirect probe, and has time to refute the suspicion.
    Suspect,
    /// It did not refute a suspicion in time.
    Failed,
    /// It announced that it was stopping.
    Left,
}

/// Whether a node can reach a quorum of the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Partition {
    /// It reaches more than half of the voters.
    QuorumReachable,
    /// It reaches fewer than half.
    QuorumLost,
    /// It reaches exactly half, so neither side has a quorum.
    Stalemate,
}

impl MemberState {
    /// Returns the name in JSON and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Suspect => "suspect",
            Self::Failed => "failed",
            Self::Left => "left",
        }
    }
}

impl Partition {
    /// Returns the name in JSON and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::QuorumReachable => "quorum_reachable",
            Self::QuorumLost => "quorum_lost",
            Self::Stalemate => "stalemate",
        }
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// Smaller differences of clocks are usual, and harmless.
        const NOTABLE_MS: u64 = 1_000;
        writeln!(f, "node          state    incarnation  round trip")?;
        for GossipMember { node, state, incarnation, rtt_ms, heard, clock_offset_ms } in &self.members {
            let unmeasured = if *node == self.node { "this node" } else { "-" };
            let round_trip = rtt_ms.map_or(unmeasured.to_owned(), |ms| format!("{ms:.1} ms"));
            let is_unknown = *state == MemberState::Healthy && !heard;
            let state = if is_unknown { "unknown" } else { state.name() };
            write!(f, "{node:<12.12}  {state:<7}  {incarnation:>11}  {round_trip:>10}")?;
            match clock_offset_ms.filter(|ms| ms.unsigned_abs() >= NOTABLE_MS) {
                Some(ms) => writeln!(f, "  clock {:+.1} s", ms as f64 / 1e3)?,
                None => writeln!(f)?,
            }
        }
        let partition = if self.partition_unknown { "unknown" } else { self.partition.name() };
        writeln!(f, "partition: {}", partition.replace('_', " "))
    }
}
