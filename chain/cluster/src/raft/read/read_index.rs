//! ReadIndex: the leader confirms its leadership with a quorum and returns the index that a linearizable read
//! must wait for (Ongaro, *Consensus: Bridging Theory and Practice*, 2014, section 6.4).
//!
//! openraft's own leadership check is not sufficient. It matches responses to requests by their last entry,
//! so it can take the response to an entry for the response to a later heartbeat. A delayed response could
//! then confirm a deposed leader. Here every request is numbered and every response is matched to one
//! request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{Raft, ReadPolicy};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::api::ReadError;
use crate::raft::log::marks::Marks;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{RaftNode, TypeConfig, peer, position};

/// A request of this node as a leader. Later ones are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::raft) struct Sent {
    pub(in crate::raft) term: u64,
    number: u64,
}

/// The followers' confirmations of this node's leadership.
#[derive(Debug)]
pub(in crate::raft) struct Confirmations {
    /// Timeout for a quorum to confirm a read.
    peer_timeout: Duration,
    next: AtomicU64,
    /// The last request that each node has accepted as its leader's.
    followed: Mutex<BTreeMap<RaftNode, Sent>>,
    arrived: Notify,
    is_silent: AtomicBool,
}

impl Confirmations {
    pub(in crate::raft) fn new(peer_timeout: Duration) -> Self {
        Self {
            peer_timeout,
            next: AtomicU64::new(0),
            followed: Mutex::default(),
            arrived: Notify::new(),
            is_silent: AtomicBool::new(false),
        }
    }

    /// While a leader without a quorum holds back its heartbeats, reads fail at once: each would send some.
    pub(in crate::raft) fn set_silent(&self, is_silent: bool) {
        self.is_silent.store(is_silent, Ordering::Relaxed);
    }

    /// Numbers a request, before it is sent.
    pub(in crate::raft) fn sending(&self, term: u64) -> Sent {
        Sent { term, number: self.next.fetch_add(1, Ordering::SeqCst) }
    }

    /// Notes that a node knew of no later leader when it answered a request.
    pub(in crate::raft) fn followed(&self, node: RaftNode, sent: Sent) {
        self.lock().entry(node).and_modify(|last| *last = sent.max(*last)).or_insert(sent);
        self.arrived.notify_waiters();
    }

    /// What this node has committed, once a quorum has answered requests that it sent after this was called.
    pub(in crate::raft) async fn read_index(
        &self,
        raft: &Raft<TypeConfig, StateMachine>,
    ) -> Result<u64, ReadError> {
        if self.is_silent.load(Ordering::Relaxed) {
            return Err(ReadError::NoQuorum);
        }
        let number = self.next.load(Ordering::SeqCst);
        // The library sends heartbeats and waits for a quorum, so there is seldom more to wait for.
        let (read, _) = raft.get_read_log_id(ReadPolicy::ReadIndex).await.map_err(read_error)?;
        let read = position(read.log_id());
        let since = Sent { term: read.term, number };
        let metrics = raft.metrics();
        let is_confirmed = || {
            let seen = metrics.borrow_watched();
            let voters = seen.membership_config.membership().get_joint_config();
            self.confirm(seen.id, seen.current_term, voters, since)
        };
        let decided = async {
            loop {
                let arrived = self.arrived.notified();
                if is_confirmed()? {
                    return Ok(read.index);
                }
                arrived.await;
            }
        };
        timeout(self.peer_timeout, decided).await.unwrap_or(Err(ReadError::NoQuorum))
    }

    /// Whether a majority of each set of voters has followed the leader since a request, in the term of that. `term`
    /// and `voters` are those that it knows now.
    fn confirm(
        &self,
        leader: RaftNode,
        term: u64,
        voters: &[BTreeSet<RaftNode>],
        since: Sent,
    ) -> Result<bool, ReadError> {
        // The voters of a later leader's log say nothing of this one's quorum.
        if term > since.term {
            return Err(ReadError::NotLeader { leader: None });
        }
        let followed = self.lock();
        let is_new = |last: &Sent| last.term == since.term && last.number >= since.number;
        let confirms = |node: &&RaftNode| **node == leader || followed.get(node).is_some_and(is_new);
        Ok(!voters.is_empty() && voters.iter().all(|set| 2 * set.iter().filter(confirms).count() > set.len()))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<RaftNode, Sent>> {
        self.followed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The applied index, if this node leads a cluster without any other member. A read then needs no round: every write
/// that was acknowledged or read anywhere has been applied here, and no other node can become the leader.
pub(in crate::raft) fn index_of_sole_member(
    raft: &Raft<TypeConfig, StateMachine>,
    marks: &Marks,
) -> Option<u64> {
    let metrics = raft.metrics();
    let seen = metrics.borrow_watched();
    // An entry of its own term comes after all that earlier terms have committed.
    let applied = position(seen.last_applied.as_ref()?);
    let leads = seen.state.is_leader() && seen.running_state.is_ok() && applied.term == seen.current_term;
    let members = &seen.membership_config;
    let is_current = members.log_id().as_ref()?.index() >= marks.membership();
    (leads && is_current && members.nodes().count() == 1).then(|| applied.index.max(marks.applied()))
}

fn read_error(error: RaftError<TypeConfig, LinearizableReadError<TypeConfig>>) -> ReadError {
    match error {
        RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
            let leader = forward.leader_id.zip(forward.leader_node);
            ReadError::NotLeader { leader: leader.map(|(node, at)| peer(node, &at)) }
        }
        RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => ReadError::NoQuorum,
        RaftError::Fatal(_) => ReadError::Stopped,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn only_voters_confirm_of_each_set_a_majority_by_later_requests_of_the_same_term() {
        let [leader, old, leaving, new, coming, learner] = [0, 1, 2, 3, 4, 5].map(|n| RaftNode([n; 32]));
        let joint = [BTreeSet::from([leader, old, leaving]), BTreeSet::from([leader, new, coming])];
        let confirmations = Confirmations::new(Duration::ZERO);
        let [before, since, of_later_term] = [7, 7, 8].map(|term| confirmations.sending(term));
        for (node, sent) in [(old, since), (learner, since), (new, before), (coming, of_later_term)] {
            confirmations.followed(node, sent);
            assert!(!confirmations.confirm(leader, 7, &joint, since).unwrap(), "{node:?}");
        }
        confirmations.followed(new, since);
        confirmations.followed(new, before); // on another stream, and late
        assert!(confirmations.confirm(leader, 7, &joint, since).unwrap());
        assert!(!confirmations.confirm(leader, 7, &[BTreeSet::from([new, coming])], since).unwrap());
    }

    #[test]
    fn a_read_that_outlasts_its_term_is_not_confirmed_by_the_voters_of_a_later_one() {
        let [leader, follower, third, fourth, fifth] = [0, 1, 2, 3, 4].map(|n| RaftNode([n; 32]));
        let confirmations = Confirmations::new(Duration::ZERO);
        let since = confirmations.sending(7);
        confirmations.followed(follower, since);
        let of_five = [BTreeSet::from([leader, follower, third, fourth, fifth])];
        assert!(!confirmations.confirm(leader, 7, &of_five, since).unwrap());
        // The other three have chosen a leader, which has taken writes and removed two of them.
        let outcome = confirmations.confirm(leader, 8, &[BTreeSet::from([leader, follower, third])], since);
        assert_matches!(outcome, Err(ReadError::NotLeader { .. }));
    }
}
