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
        writeln!(f, "node          state    incarnation  round trip")?;
        for GossipMember { node, state, incarnation, rtt_ms } in &self.members {
            let unmeasured = if *node == self.node { "this node" } else { "-" };
            let round_trip = rtt_ms.map_or(unmeasured.to_owned(), |ms| format!("{ms:.1} ms"));
            writeln!(f, "{node:<12.12}  {:<7}  {incarnation:>11}  {round_trip:>10}", state.name())?;
        }
        writeln!(f, "partition: {}", self.partition.name().replace('_', " "))
    }
}
