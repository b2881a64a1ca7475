//! Safety checks for changes of the voter set. Promoting a lagging or unreachable learner, or removing a
//! reachable voter, can cost the cluster its quorum.

use std::time::Duration;

use openraft::{Instant, ServerState};
use tensor_chain::NodeId;

use crate::api::AdminError;
use crate::raft::types::{Metrics, RaftNode};

/// A learner missing this many entries or more may not vote.
const MAX_LAG: u64 = 100;
/// Voters that a cluster may have.
pub(super) const MAX_VOTERS: usize = 100;
/// Time between two changes of the voters, where there are enough of them to lose one.
const COOLDOWN: Duration = Duration::from_secs(300);
/// Voters of which one can be lost.
const ENOUGH_VOTERS: usize = 3;

/// The leader's view of the cluster, which decides whether a learner can be promoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ClusterView {
    voters: usize,
    /// The number of voters that responded recently, including the leader.
    answering: usize,
    /// Whether the learner responded recently.
    answers: bool,
    /// Entries that the learner lacks.
    lag: u64,
    /// Since voters were changed last, as far as this leader knows.
    since_change: Option<Duration>,
}

/// Whether a learner may vote. `force` passes over what the learner should be; what the cluster needs it does not.
///
/// # Errors
/// The rule that the promotion breaks.
pub(super) fn check_promotion(
    metrics: &Metrics,
    node: NodeId,
    since_change: Option<Duration>,
    peer_timeout: Duration,
    force: bool,
) -> Result<(), AdminError> {
    let learner = RaftNode::from(node);
    let members = metrics.membership_config.membership();
    let voters: Vec<RaftNode> = members.voter_ids().collect();
    members.get_node(&learner).ok_or(AdminError::NodeNotFound { node })?;
    if voters.contains(&learner) {
        return Err(AdminError::NotALearner { node });
    }
    let Some(answers) = answering(metrics, peer_timeout) else {
        return Ok(()); // whoever leads is asked, and this one answers who that is
    };
    let view = ClusterView {
        voters: voters.len(),
        answering: voters.iter().filter(|&voter| answers(voter)).count(),
        answers: answers(&learner),
        lag: lag(metrics, &learner),
        since_change,
    };
    view.allows(node, force)
}

/// Entries that another node is not known to have.
pub(super) fn lag(metrics: &Metrics, node: &RaftNode) -> u64 {
    let end = |index: Option<u64>| index.map_or(0, |index| index.saturating_add(1));
    let matched = metrics.replication.as_ref().and_then(|matched| matched.get(node)?.as_ref());
    end(metrics.last_log_index).saturating_sub(end(matched.map(|id| id.index())))
}

/// Whether a voter may be removed: the change needs a quorum of the voters that there are, and one of those that stay
/// and do not lag: every write would wait for those that do.
///
/// # Errors
/// The rule that the removal breaks.
pub(super) fn check_removal(
    metrics: &Metrics,
    removed: RaftNode,
    peer_timeout: Duration,
) -> Result<(), AdminError> {
    let voters: Vec<RaftNode> = metrics.membership_config.membership().voter_ids().collect();
    let Some(answers) = answering(metrics, peer_timeout) else {
        return Ok(()); // as above
    };
    let staying: Vec<RaftNode> = voters.iter().copied().filter(|voter| *voter != removed).collect();
    if staying.is_empty() {
        return Err(AdminError::NoVoters);
    }
    let keeps_up = |voter: &RaftNode| *voter == metrics.id || lag(metrics, voter) < MAX_LAG;
    needs_quorum(voters.len(), voters.iter().filter(|&voter| answers(voter)).count())?;
    needs_quorum(staying.len(), staying.iter().filter(|&voter| answers(voter) && keeps_up(voter)).count())
}

/// On a leader, returns a predicate for the nodes that responded recently, including this one.
fn answering(metrics: &Metrics, peer_timeout: Duration) -> Option<impl Fn(&RaftNode) -> bool> {
    let heard = metrics.heartbeat.as_ref().filter(|_| metrics.state == ServerState::Leader)?;
    Some(move |node: &RaftNode| {
        let heard = heard.get(node).and_then(Option::as_ref);
        *node == metrics.id || heard.is_some_and(|at| at.elapsed() < peer_timeout)
    })
}

const fn needs_quorum(voters: usize, answering: usize) -> Result<(), AdminError> {
    if 2 * answering > voters { Ok(()) } else { Err(AdminError::QuorumAtRisk { voters, answering }) }
}

impl ClusterView {
    fn allows(self, node: NodeId, force: bool) -> Result<(), AdminError> {
        let Self { voters, answering, answers, lag, since_change } = self;
        let (voters, answering) = (voters + 1, answering + usize::from(answers));
        if voters > MAX_VOTERS {
            return Err(AdminError::TooManyVoters { limit: MAX_VOTERS });
        }
        needs_quorum(voters, answering)?;
        let wait = since_change.and_then(|since| COOLDOWN.checked_sub(since)).filter(|wait| !wait.is_zero());
        match wait {
            _ if force => Ok(()),
            _ if !answers => Err(AdminError::MemberUnhealthy { node }),
            _ if lag >= MAX_LAG => Err(AdminError::LearnerLagging { node, lag, limit: MAX_LAG }),
            Some(wait) if voters > ENOUGH_VOTERS => Err(AdminError::MembershipChangeTooRecent { wait }),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::log::record::RecordPosition;
    use crate::raft::types::{Addresses, LogId, TypeConfig};
    use openraft::type_config::TypeConfigExt;
    use openraft::{Membership, StoredMembership};
    use tensor_chain::replicated::LogPosition;

    #[test]
    fn voters_that_lag_are_no_quorum_of_those_that_stay() {
        let [leader, current, late] = [1, 2, 3].map(|byte| RaftNode([byte; 32]));
        let addresses = || Addresses { peer: "a:1".to_owned(), http: "a:2".to_owned() };
        let nodes: std::collections::BTreeMap<_, _> =
            [leader, current, late].into_iter().map(|node| (node, addresses())).collect();
        let at = |index| LogId::from(RecordPosition(LogPosition { term: 1, index }));
        let voters = nodes.keys().copied().collect();
        let membership = Membership::new(vec![voters], nodes).unwrap();
        let heard = |node| (node, Some(TypeConfig::now().into()));
        let metrics = |has| Metrics {
            state: ServerState::Leader,
            last_log_index: Some(1_000),
            membership_config: std::sync::Arc::new(StoredMembership::new(None, membership.clone())),
            heartbeat: Some([current, late].map(heard).into()),
            replication: Some([(current, Some(at(1_000))), (late, Some(at(has)))].into()),
            ..Metrics::new_initial(leader)
        };
        let check = |has, removed| check_removal(&metrics(has), removed, Duration::from_secs(60));
        assert_eq!(check(950, current), Ok(()));
        assert_eq!(check(10, current), Err(AdminError::QuorumAtRisk { voters: 2, answering: 1 }));
        assert_eq!(check(10, late), Ok(()));
    }

    const NODE: NodeId = NodeId([1; 32]);

    /// A sound learner of a sound cluster of three.
    const SOUND: ClusterView =
        ClusterView { voters: 3, answering: 3, answers: true, lag: 0, since_change: None };

    #[test]
    fn a_learner_that_lags_or_is_silent_is_refused_unless_by_force() {
        assert_eq!(SOUND.allows(NODE, false), Ok(()));
        assert_eq!(ClusterView { lag: 99, ..SOUND }.allows(NODE, false), Ok(()));
        let lagging = ClusterView { lag: 100, ..SOUND };
        let refused = AdminError::LearnerLagging { node: NODE, lag: 100, limit: 100 };
        assert_eq!(lagging.allows(NODE, false), Err(refused));
        assert_eq!(lagging.allows(NODE, true), Ok(()));
        let silent = ClusterView { answers: false, ..SOUND };
        assert_eq!(silent.allows(NODE, false), Err(AdminError::MemberUnhealthy { node: NODE }));
        assert_eq!(silent.allows(NODE, true), Ok(()), "three of four are a quorum");
    }

    #[test]
    fn no_force_takes_the_quorum_away_or_makes_too_many_voters() {
        for force in [false, true] {
            let one_down = ClusterView { answering: 2, ..SOUND };
            assert_eq!(one_down.allows(NODE, force), Ok(()), "three of four");
            let and_silent = ClusterView { answers: false, ..one_down };
            let refused = AdminError::QuorumAtRisk { voters: 4, answering: 2 };
            assert_eq!(and_silent.allows(NODE, force), Err(refused));
            let many = ClusterView { voters: 100, answering: 100, ..SOUND };
            assert_eq!(many.allows(NODE, force), Err(AdminError::TooManyVoters { limit: 100 }));
        }
    }

    #[test]
    fn three_voters_and_more_are_changed_at_intervals() {
        let recent = Some(Duration::from_secs(299));
        let wait = Duration::from_secs(1);
        let changed = ClusterView { since_change: recent, ..SOUND };
        assert_eq!(changed.allows(NODE, false), Err(AdminError::MembershipChangeTooRecent { wait }));
        assert_eq!(changed.allows(NODE, true), Ok(()));
        let long_ago = Some(Duration::from_secs(300));
        assert_eq!(ClusterView { since_change: long_ago, ..SOUND }.allows(NODE, false), Ok(()));
        let new = ClusterView { voters: 2, answering: 2, ..changed };
        assert_eq!(new.allows(NODE, false), Ok(()), "a cluster that is being made");
    }
}
