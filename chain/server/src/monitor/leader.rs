//! Whether a node has a leader.

use std::time::Duration;

use tensor_cluster::api::{ReplicaStatistics, ReplicaStatus, Role};

/// How long a leader may go without a quorum that confirms it, and another node without hearing the leader: much longer
/// than until another one is elected.
pub(crate) const ALONE: Duration = Duration::from_secs(5);

/// Whether a leader is known who can lead. One that has lost its quorum still takes itself for it, and those that have
/// lost it still name it.
pub fn is_led(status: &ReplicaStatus, statistics: &ReplicaStatistics) -> bool {
    let is_heard = match status.role {
        Role::Leader => !statistics.leads_alone(ALONE),
        _ => statistics.leader_heard.is_some_and(|heard| heard < ALONE),
    };
    status.leader.is_some() && is_heard
}

#[cfg(test)]
mod tests {
    use super::*;
    use tensor_chain::{BlockHash, Height, NodeId, StateRoot};
    use tensor_cluster::api::Peer;

    #[test]
    fn a_leader_that_is_named_has_to_be_heard() {
        let me = NodeId([1; 32]);
        let leader =
            Peer { node: NodeId([2; 32]), peer_address: "a:1".to_owned(), http_address: "a:2".to_owned() };
        let follower = ReplicaStatus {
            node: me,
            role: Role::Follower,
            term: 1,
            leader: Some(leader),
            last_log: None,
            committed: None,
            applied: None,
            height: Height::GENESIS,
            tip_hash: BlockHash::default(),
            state_hash: StateRoot::default(),
            finalized: None,
            members: Vec::new(),
        };
        let is_led =
            |leader_heard| is_led(&follower, &ReplicaStatistics { leader_heard, ..Default::default() });
        assert!(is_led(Some(Duration::from_secs(4))));
        assert!(!is_led(Some(ALONE)) && !is_led(None));
    }
}
