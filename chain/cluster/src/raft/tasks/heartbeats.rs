//! Sends the leader's heartbeats.
//!
//! openraft has one setting for both the interval between heartbeats and their timeout, so a follower that is
//! further away than the interval would never acknowledge one. Its setting is therefore the timeout, its own
//! timer is off, and this task keeps the interval.
//!
//! A follower that hears a leader refuses its vote, even to a majority that the leader cannot reach. So a leader
//! without a quorum is silent half of the time. openraft can do that too, but begins as soon as the lease ends, which
//! turns every short stall into an election.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, Raft};
use tokio::time::Instant;

use crate::raft::config::Timing;
use crate::raft::read::read_index::Confirmations;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;

/// Triggers a heartbeat at every interval while this node leads, until the replica stops.
pub(in crate::raft) async fn send_heartbeats(
    raft: Raft<TypeConfig, StateMachine>,
    timing: Timing,
    confirmations: Arc<Confirmations>,
) {
    // Long enough for a follower's lease, its election timeout and the election.
    let phase_ms = 3 * u128::from(timing.election_max_ms.max(1));
    let (mut metrics, mut needs_quorum_since) = (raft.server_metrics(), None);
    loop {
        // Not the server state: a leader that is removing itself still needs its quorum.
        let (leads, is_sole_voter) = {
            let seen = metrics.borrow_and_update();
            let is_sole_voter = seen.membership_config.membership().voter_ids().eq([seen.id]);
            (seen.vote.committed && seen.vote.leader_id.voted_for == seen.id, is_sole_voter)
        };
        needs_quorum_since =
            (leads && !is_sole_voter).then(|| needs_quorum_since.unwrap_or_else(Instant::now));
        let acked = raft.metrics().borrow_watched().last_quorum_acked.map(|acked| acked.elapsed());
        let needed_for = needs_quorum_since.map_or(Duration::ZERO, |since| Instant::now() - since);
        let alone_for = acked.map_or(needed_for, |acked| acked.min(needed_for));
        let is_silent = alone_for.as_millis() / phase_ms % 2 == 1;
        confirmations.set_silent(is_silent);
        if leads {
            if !is_silent && raft.trigger().heartbeat().await.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(timing.heartbeat_ms.max(1))).await;
        } else if metrics.changed().await.is_err() {
            return;
        }
    }
}
