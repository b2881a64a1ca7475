//! Detects log reversion: a follower lacks entries that it acknowledged, because its directory was replaced by
//! an earlier copy or its disk ignored a sync.
//!
//! Raft assumes that this never happens, and a leader never resends what was acknowledged. Resending would hide
//! that the node may also have forgotten a vote, so both ends report it. A new leader knows of no acknowledgements,
//! so under it the node catches up, and `tasks/leader_transfer.rs` brings that about. This is the leader's side; the
//! follower's is `replica/recovery.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{StreamAppendError, StreamAppendResult};
use tensor_chain::NodeId;

use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, Metrics, RaftNode, TypeConfig};

type MetricsReceiver = openraft::alias::WatchReceiverOf<TypeConfig, Metrics>;

/// The followers whose logs have reverted.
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
                    tracing::error!(member = %node, index, "a member has lost log entries that it acknowledged");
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

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
