//! Detects log reversion: a follower lacks entries that it acknowledged, because its directory was replaced by
//! an earlier copy or its disk ignored a sync.
//!
//! Raft assumes that this never happens, and a leader never resends what was acknowledged. Resending would hide
//! that the node may also have forgotten a vote, so both ends report it and the operator replaces the node.
//! A new leader knows of no acknowledgements, so under it the node catches up like any other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{StreamAppendError, StreamAppendResult};
use tensor_chain::NodeId;

use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, Metrics, RaftNode, TypeConfig};

type MetricsReceiver = openraft::alias::WatchReceiverOf<TypeConfig, Metrics>;

/// The leader's side: the followers whose logs have reverted.
#[derive(Default)]
pub(in crate::raft) struct RevertedFollowers {
    /// Set after openraft has started, which needs the network first.
    metrics: OnceLock<MetricsReceiver>,
    /// The term in which each was found.
    found: Mutex<BTreeMap<RaftNode, u64>>,
}

impl RevertedFollowers {
    pub(in crate::raft) fn attach(&self, raft: &Raft<TypeConfig, StateMachine>) {
        self.metrics.get_or_init(|| raft.metrics());
    }

    /// Whether the response to a request of this term shows a reverted log. openraft must not see such a
    /// response: it would count the node towards its quorum and retry without a pause, or fail an assertion.
    pub(in crate::raft) fn detect(
        &self,
        node: RaftNode,
        term: u64,
        response: &StreamAppendResult<TypeConfig>,
    ) -> bool {
        match response {
            Err(StreamAppendError::Conflict(missing)) if self.acknowledged(node, term, missing) => {
                if lock(&self.found).insert(node, term) != Some(term) {
                    let index = missing.index();
                    tracing::error!(member = %node, index, "a member has lost log entries that it acknowledged; replace it");
                }
                true
            }
            Ok(_) => {
                lock(&self.found).remove(&node);
                false
            }
            Err(_) => false,
        }
    }

    fn acknowledged(&self, node: RaftNode, term: u64, entry: &LogId) -> bool {
        let Some(metrics) = self.metrics.get() else { return false };
        let seen = metrics.borrow_watched();
        let matched = seen.replication.as_ref().and_then(|matched| matched.get(&node)?.as_ref());
        seen.current_term == term && matched.is_some_and(|matched| entry.index() <= matched.index())
    }

    /// Those that this node still replicates to, in the term in which it found them.
    pub(in crate::raft) fn current(&self, metrics: &Metrics) -> BTreeSet<NodeId> {
        let follows =
            |node: &RaftNode| metrics.replication.as_ref().is_some_and(|all| all.contains_key(node));
        let found = lock(&self.found);
        let current = found.iter().filter(|&(node, term)| *term == metrics.current_term && follows(node));
        current.map(|(node, _)| NodeId::from(*node)).collect()
    }
}

/// The follower's side: the last entry that this node acknowledged and does not have.
#[derive(Debug, Default)]
pub(in crate::raft) struct LostEntry(Mutex<Option<LogId>>);

impl LostEntry {
    /// Examines this node's response to an append. `only_heartbeats` says that the stream has carried no
    /// entries. A leader searches for the end of a log only with entries, so such a stream names an entry that
    /// this node has acknowledged.
    pub(in crate::raft) fn observe(
        &self,
        raft: &Raft<TypeConfig, StateMachine>,
        response: &StreamAppendResult<TypeConfig>,
        only_heartbeats: bool,
    ) {
        let mut lost = lock(&self.0);
        match response {
            Err(StreamAppendError::Conflict(missing)) if only_heartbeats => {
                if lost.is_none() {
                    let index = missing.index();
                    tracing::error!(index, "this node has lost log entries that it acknowledged; replace it");
                    raft.runtime_config().elect(false);
                }
                *lost = (*lost).max(Some(*missing));
            }
            Ok(matched) if lost.is_some() && *matched >= *lost => {
                tracing::warn!("this node has received the log entries that it had lost");
                raft.runtime_config().elect(true);
                *lost = None;
            }
            _ => {}
        }
    }

    pub(in crate::raft) fn exists(&self) -> bool {
        lock(&self.0).is_some()
    }

    /// Whether a candidate's log is as recent as this node's was. A vote for any other could elect a leader
    /// that lacks committed entries.
    pub(in crate::raft) fn allows_vote(&self, candidate_log: Option<LogId>) -> bool {
        candidate_log >= *lock(&self.0)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
