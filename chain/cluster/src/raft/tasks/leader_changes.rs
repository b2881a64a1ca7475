//! Logs and counts leader changes. It also records changes of the voter set, which the next leader needs to know about.

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Instant;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::NodeId;

use crate::raft::counters::Counters;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;

/// Logs who leads, and counts every leader that is another than the one before, until the replica stops.
pub(in crate::raft) async fn count_leaders(
    raft: Raft<TypeConfig, StateMachine>,
    counters: Arc<Counters>,
    me: NodeId,
) {
    let (mut metrics, mut known, mut last) = (raft.server_metrics(), None, None);
    let mut voters = Vec::new();
    loop {
        let (leader, term) = {
            let now = metrics.borrow_and_update();
            let before =
                std::mem::replace(&mut voters, now.membership_config.membership().voter_ids().collect());
            if !before.is_empty() && before != voters {
                counters.note_change_of_voters();
            }
            (now.current_leader.map(NodeId::from), now.vote.leader_id.term)
        };
        if leader != known {
            *counters.leads_since.lock().unwrap_or_else(PoisonError::into_inner) =
                (leader == Some(me)).then(Instant::now);
        }
        match leader {
            _ if leader == known => {}
            None => tracing::warn!(term, "no leader is known"),
            Some(leader) => {
                tracing::info!(%leader, term, "the cluster has a leader");
                if last.replace(leader).is_some_and(|last| last != leader) {
                    counters.leader_changes.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
        known = leader;
        if metrics.changed().await.is_err() {
            return;
        }
    }
}
