//! The type configuration of openraft: node ids, addresses, entry payloads and responses.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::NodeId;
use tensor_chain::replicated::two_phase::StepOutcome;
use tensor_chain::replicated::{ControlOutcome, EntryOutcome, LogPosition};

use crate::api::Peer;
use crate::raft::command::Command;

openraft::declare_raft_types!(
    /// The types of this cluster.
    pub(super) TypeConfig:
        D = Command,
        R = Answer,
        NodeId = RaftNode,
        Node = Addresses,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = Runtime,
);

/// What runs the tasks of the library and draws its random numbers.
#[cfg(not(feature = "simulation"))]
pub(super) type Runtime = openraft_rt_tokio::TokioRuntime;
#[cfg(feature = "simulation")]
pub(super) type Runtime =
    openraft_rt::deterministic_rng::DeterministicRng<crate::raft::runtime::ordered::OrderedRuntime>;

pub(super) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(super) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(super) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(super) type Payload = openraft::alias::PayloadOf<TypeConfig>;
pub(super) type Membership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(super) type Metrics = openraft::RaftMetrics<TypeConfig>;
pub(super) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// A node id as the library wants it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub(super) struct RaftNode(pub(super) [u8; 32]);

impl From<NodeId> for RaftNode {
    fn from(NodeId(bytes): NodeId) -> Self {
        Self(bytes)
    }
}

impl From<RaftNode> for NodeId {
    fn from(RaftNode(bytes): RaftNode) -> Self {
        Self(bytes)
    }
}

impl fmt::Display for RaftNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        NodeId::from(*self).fmt(f)
    }
}

impl fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Enough to tell the nodes of a log line apart.
        self.0.iter().take(4).try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Where a node listens.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Addresses {
    pub(super) peer: String,
    pub(super) http: String,
}

/// A peer from the two halves that the library keeps of it.
pub(super) fn peer(node: RaftNode, addresses: &Addresses) -> Peer {
    let Addresses { peer, http } = addresses.clone();
    Peer { node: node.into(), peer_address: peer, http_address: http }
}

impl From<&Peer> for Addresses {
    fn from(peer: &Peer) -> Self {
        Self { peer: peer.peer_address.clone(), http: peer.http_address.clone() }
    }
}

/// The result of applying an entry, for its local proposer. It is empty for openraft's own entries, and never leaves
/// the node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Answer {
    #[serde(skip)]
    pub(super) outcome: Option<EntryOutcome>,
    #[serde(skip)]
    pub(super) control: Option<ControlOutcome>,
    #[serde(skip)]
    pub(super) step: Option<StepOutcome>,
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

/// A position in the log as the chain keeps it, without the leader's name: a term has one leader.
pub(super) fn position(log_id: &LogId) -> LogPosition {
    LogPosition { term: **log_id.committed_leader_id(), index: log_id.index() }
}

/// The index after the last entry of the log.
pub(super) fn log_len(metrics: &Metrics) -> u64 {
    metrics.last_log_index.map_or(0, |last| last.saturating_add(1))
}

pub(super) fn log_id(LogPosition { term, index }: LogPosition) -> LogId {
    LogId::new_term_index(term, index)
}
