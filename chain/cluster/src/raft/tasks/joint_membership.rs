//! Finishes a change of voters whose second step was refused, or lost with its leader.
//!
//! Between the two steps the membership is joint: a write needs a majority of the old voters and one of the new. The
//! group then survives fewer failures than its list of voters suggests, so no leader may leave it there.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::Precondition;
use openraft::{ChangeMembers, Raft};

use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;

/// Takes the second step whenever this node leads a membership that has been joint for `pause`, until the replica
/// stops.
pub(in crate::raft) async fn finish_changes(raft: Raft<TypeConfig, StateMachine>, pause: Duration) {
    let mut metrics = raft.server_metrics();
    loop {
        let joint = {
            let seen = metrics.borrow_and_update();
            let is_joint = seen.membership_config.membership().get_joint_config().len() > 1;
            (is_joint && seen.current_leader == Some(seen.id)).then(|| *seen.membership_config.log_id())
        };
        if let Some(last_membership_log_id) = joint {
            // Usually whoever began the change finishes it meanwhile, and the precondition fails.
            tokio::time::sleep(pause).await;
            let as_seen = Precondition::LastMembershipLogId { last_membership_log_id };
            // Not retained: only a removal takes a voter away.
            match raft
                .change_membership_if(ChangeMembers::AddVoterIds(BTreeSet::new()), false, [as_seen])
                .await
            {
                Ok(_) => tracing::info!("finished an interrupted change of voters"),
                Err(error) if error.fatal().is_some() => return,
                Err(error) => tracing::debug!(%error, "did not finish a change of voters"),
            }
        } else if metrics.changed().await.is_err() {
            return;
        }
    }
}
