//! Sends the leader's heartbeats.
//!
//! openraft has one setting for both the interval between heartbeats and their timeout, so a follower that is
//! further away than the interval would never acknowledge one. Its setting is therefore the timeout, its own
//! timer is off, and this task keeps the interval.

use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;

use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;

/// Triggers a heartbeat at every interval while this node leads, until the replica stops.
pub(in crate::raft) async fn send_heartbeats(raft: Raft<TypeConfig, StateMachine>, interval: Duration) {
    let mut metrics = raft.server_metrics();
    loop {
        // Not the server state: a leader that is removing itself still needs its quorum.
        let leads = {
            let seen = metrics.borrow_and_update();
            seen.vote.committed && seen.vote.leader_id.voted_for == seen.id
        };
        if leads {
            if raft.trigger().heartbeat().await.is_err() {
                return;
            }
            tokio::time::sleep(interval).await;
        } else if metrics.changed().await.is_err() {
            return;
        }
    }
}
