//! Looks up the current leader for the forwarder. It runs for every write, so it copies less than the full status.

use openraft::async_runtime::watch::WatchReceiver;

use crate::forward::Route;
use crate::raft::replica::Replica;
use crate::raft::types::{peer, position};

impl Replica {
    /// Returns whether this node believes it is the leader. Cheaper than the [status](Self::status).
    #[must_use]
    pub fn leads(&self) -> bool {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        metrics.running_state.is_ok() && metrics.current_leader == Some(metrics.id)
    }

    /// Returns whether this node is a voter according to its own log.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().any(|voter| voter == metrics.id)
    }

    pub(crate) fn route(&self) -> Route {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        if metrics.running_state.is_err() || metrics.current_leader == Some(metrics.id) {
            return Route::Local;
        }
        let members = metrics.membership_config.membership();
        let leader = metrics.current_leader.and_then(|node| Some(peer(node, members.get_node(&node)?)));
        leader.map_or(Route::Unknown, |leader| Route::Leader(metrics.current_term, leader))
    }

    pub(crate) fn term(&self) -> u64 {
        self.raft().metrics().borrow_watched().current_term
    }

    /// Whether this node has applied an entry of its current term, and so all that earlier leaders committed.
    pub(crate) fn has_applied_this_term(&self) -> bool {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        metrics.last_applied.as_ref().is_some_and(|id| position(id).term == metrics.current_term)
    }

    /// False until the node has initialized or joined a cluster.
    pub(crate) fn has_members(&self) -> bool {
        self.raft().metrics().borrow_watched().membership_config.membership().nodes().next().is_some()
    }
}
