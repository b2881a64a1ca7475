//! What a node reports about the members.

use std::time::Duration;

use tensor_chain::NodeId;
use tensor_chain::hash::Hash;
use tensor_cluster::api::Peer;

/// What one node believes about a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// No probe of it is known to have failed.
    Healthy,
    /// It missed a probe, and still has time to refute.
    Suspect,
    /// It did not refute in time.
    Failed,
    /// It announced its own shutdown.
    Left,
}

impl State {
    /// The name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Suspect => "suspect",
            Self::Failed => "failed",
            Self::Left => "left",
        }
    }

    /// Whether the member is healthy or only suspected.
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Healthy | Self::Suspect)
    }
}

/// How many of the voters a node sees as healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Partition {
    /// More than half.
    QuorumReachable,
    /// Fewer than half, or the node knows of no voters.
    QuorumLost,
    /// Exactly half, so the other side has no quorum either.
    Stalemate,
}

impl Partition {
    pub(super) fn of(members: &[Member]) -> Self {
        let voters = members.iter().filter(|member| member.voter);
        let healthy = voters.clone().filter(|member| member.state == State::Healthy).count();
        match voters.count() {
            all if 2 * healthy > all => Self::QuorumReachable,
            all if 2 * healthy == all && all > 0 => Self::Stalemate,
            _ => Self::QuorumLost,
        }
    }

    /// The name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::QuorumReachable => "quorum_reachable",
            Self::QuorumLost => "quorum_lost",
            Self::Stalemate => "stalemate",
        }
    }
}

/// A member, as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// Its id.
    pub node: NodeId,
    /// Its state.
    pub state: State,
    /// Rises whenever the member refutes a suspicion, moves or leaves.
    pub incarnation: u64,
    /// The smoothed round-trip time of direct probes. `None` until one is answered, and for the node itself.
    pub rtt: Option<Duration>,
    /// Whether it votes in Raft.
    pub voter: bool,
    /// The root of its CRDT store, as last heard.
    pub root: Option<Hash>,
    /// Whether this node has heard from it since it started. Until then `Healthy` only means that no probe has failed.
    pub heard: bool,
    /// The least by which its wall clock is ahead of this node's; negative if it is behind. `None` until it has told.
    pub clock_offset_ms: Option<i64>,
}

impl Member {
    /// A member of which only the roster has told.
    pub(super) const fn listed(node: NodeId, voter: bool) -> Self {
        let (state, rtt, root, clock_offset_ms) = (State::Healthy, None, None, None);
        Self { node, state, incarnation: 0, rtt, voter, root, heard: false, clock_offset_ms }
    }
}

/// All members, as one node sees them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct View {
    /// The members in order of id, including the node itself once it is one.
    pub members: Vec<Member>,
    /// Whether the healthy voters are a quorum.
    pub partition: Partition,
}

impl View {
    /// Whether the quorum counts as reachable only because of voters that the node has not heard from since it started.
    #[must_use]
    pub fn is_quorum_assumed(&self) -> bool {
        let voters = self.members.iter().filter(|member| member.voter);
        let heard = voters.clone().filter(|member| member.state == State::Healthy && member.heard).count();
        self.partition == Partition::QuorumReachable && 2 * heard <= voters.count()
    }
}

/// News about another member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Its state changed.
    Changed {
        /// The member.
        node: NodeId,
        /// The new state.
        state: State,
    },
    /// It sent or answered a direct probe.
    Root {
        /// The member.
        node: NodeId,
        /// The root of its CRDT store.
        root: Hash,
    },
    /// It announced addresses that replace those in the roster.
    Moved(Peer),
}

/// Counts since the node started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Statistics {
    /// Packets sent.
    pub packets_sent: u64,
    /// Packets received, including refused ones.
    pub packets_received: u64,
    /// Packets that were malformed, too large, badly signed, or claimed an impossible incarnation.
    pub refused_packets: u64,
    /// Times that a member became suspect.
    pub suspicions: u64,
    /// Times that a member became failed.
    pub failures: u64,
    /// Times that this node refuted a claim about itself.
    pub refutations: u64,
    /// The current value, 0 to 3: timers run `1 + slowness` times as long.
    pub slowness: u32,
}

#[cfg(test)]
mod tests {
    use tensor_chain::Identity;

    use super::*;

    #[test]
    fn a_quorum_is_assumed_until_a_majority_has_been_heard() {
        let is_assumed = |heard: &[bool]| {
            let voter = |(seed, &heard)| Member {
                heard,
                ..Member::listed(Identity::from_bytes(&[seed; 32]).node_id(), true)
            };
            let members: Vec<_> = (0..).zip(heard).map(voter).collect();
            View { partition: Partition::of(&members), members }.is_quorum_assumed()
        };
        assert!(is_assumed(&[true, false]) && is_assumed(&[true, false, false]));
        assert!(!is_assumed(&[true]) && !is_assumed(&[true, true, false]));
    }
}
