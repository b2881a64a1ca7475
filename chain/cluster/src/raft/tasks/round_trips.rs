//! Measures the round trip to each voter.
//!
//! Every node measures, not only the leader: on a link that is too slow for the timing there is no leader. The
//! probes also keep the connections between followers open, so an election does not wait for a handshake.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::NodeId;
use tokio::time::{Instant, sleep};

use crate::api::Peer;
use crate::link::{Channel, PeerLink};
use crate::raft::rpc::messages::Request;
use crate::raft::rpc::network::ask;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{TypeConfig, peer};

/// Longer than any round trip that a timing preset supports.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The result is the shortest of this many recent samples, which leaves out handshakes and queueing.
const MAX_SAMPLES: usize = 5;
/// With fewer samples there is no result yet.
const MIN_SAMPLES: usize = 3;

/// The recent samples of each voter that responds.
#[derive(Debug, Default)]
pub(in crate::raft) struct RoundTrips(Mutex<BTreeMap<NodeId, Vec<Duration>>>);

impl RoundTrips {
    /// Probes the other voters until the task is aborted.
    pub(in crate::raft) async fn measure(
        self: Arc<Self>,
        raft: Raft<TypeConfig, StateMachine>,
        link: Arc<dyn PeerLink>,
        interval: Duration,
    ) {
        loop {
            sleep(interval).await;
            let voters = other_voters(&raft);
            let samples = join_all(voters.iter().map(|voter| probe(&*link, voter))).await;
            self.record(samples.into_iter().flatten());
        }
    }

    /// Adds one round of samples, and forgets the nodes that have none in it.
    fn record(&self, round: impl IntoIterator<Item = (NodeId, Duration)>) {
        let mut all = self.lock();
        let mut earlier = std::mem::take(&mut *all);
        for (node, sample) in round {
            let mut samples = earlier.remove(&node).unwrap_or_default();
            samples.insert(0, sample);
            samples.truncate(MAX_SAMPLES);
            all.insert(node, samples);
        }
    }

    pub(in crate::raft) fn current(&self) -> BTreeMap<NodeId, Duration> {
        let all = self.lock();
        let measured = all.iter().filter(|(_, samples)| samples.len() >= MIN_SAMPLES);
        measured.filter_map(|(node, samples)| Some((*node, *samples.iter().min()?))).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Vec<Duration>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn other_voters(raft: &Raft<TypeConfig, StateMachine>) -> Vec<Peer> {
    let metrics = raft.server_metrics();
    let seen = metrics.borrow_watched();
    let members = seen.membership_config.membership();
    let others = members.voter_ids().filter(|voter| *voter != seen.id);
    others.filter_map(|voter| Some(peer(voter, members.get_node(&voter)?))).collect()
}

/// A health report is small, needs no disk, and every version answers it.
async fn probe(link: &dyn PeerLink, to: &Peer) -> Option<(NodeId, Duration)> {
    let sent = Instant::now();
    ask(link, to, Channel::Urgent, &Request::HealthReport, PROBE_TIMEOUT).await.ok()?;
    Some((to.node, sent.elapsed()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_is_the_shortest_recent_sample_of_a_node_that_responds() {
        let (round_trips, node) = (RoundTrips::default(), NodeId([1; 32]));
        let results = [400, 10, 90, 200, 200, 200, 200, 200].map(|ms| {
            round_trips.record([(node, Duration::from_millis(ms))]);
            round_trips.current().get(&node).map(Duration::as_millis)
        });
        assert_eq!(results, [None, None, Some(10), Some(10), Some(10), Some(10), Some(90), Some(200)]);
        round_trips.record([]);
        assert!(round_trips.current().is_empty());
    }
}
