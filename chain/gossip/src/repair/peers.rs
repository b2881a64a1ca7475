//! What is known of each peer, and the choice of peers for a round.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use tensor_chain::NodeId;
use tensor_chain::hash::Hash;

use super::message::CodebookId;
use super::report::{Healing, Phase};

/// The round-trip time that halves a peer's score.
const HALVING_RTT_MS: f64 = 10.0;

#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) unreachable: bool,
    /// The last root heard from it.
    pub(super) root: Option<Hash>,
    /// The codebook that its last message named.
    pub(super) codebook: Option<CodebookId>,
    /// The share of the root's subtrees that were equal in the last walk.
    pub(super) similarity: f64,
    pub(super) rtt_ms: f64,
    pub(super) walking: bool,
    pub(super) completed_walks: u64,
    pub(super) pushes_in_flight: usize,
    /// Successful probes in a row.
    pub(super) probes: u32,
    /// The latest healing.
    pub(super) healing: Option<Healing>,
}

impl Peer {
    /// The healing that is in progress.
    pub(super) fn active_healing(&mut self) -> Option<&mut Healing> {
        self.healing.as_mut().filter(|healing| healing.phase != Phase::Completed)
    }

    /// The healing in progress, once enough probes have succeeded. A walk from before the peer came back does not
    /// count.
    pub(super) fn confirmed_healing(&mut self, needed: u32) -> Option<&mut Healing> {
        let confirmed = self.probes >= needed;
        self.active_healing().filter(|_| confirmed)
    }

    /// Higher for a peer that has more to exchange and answers sooner.
    fn score(&self) -> f64 {
        (2.0 - self.similarity) / (1.0 + self.rtt_ms / HALVING_RTT_MS)
    }

    fn is_healing(&self) -> bool {
        self.healing.as_ref().is_some_and(|healing| healing.phase != Phase::Completed)
    }
}

/// Up to `count` reachable peers, chosen uniformly.
pub(super) fn for_push(peers: &BTreeMap<NodeId, Peer>, count: usize, rng: &mut ChaCha8Rng) -> Vec<NodeId> {
    let mut reachable: Vec<_> =
        peers.iter().filter(|(_, peer)| !peer.unreachable).map(|(&id, _)| id).collect();
    (0..count).map_while(|_| take_random(&mut reachable, rng)).collect()
}

/// Up to `count` peers without a running walk. The first is random, whatever is known of it: scores alone would always
/// choose the same peers, and could split the cluster into groups. Then come those that are healing, and those whose
/// root differs from `root`, by score.
pub(super) fn for_walk(
    peers: &BTreeMap<NodeId, Peer>,
    root: Hash,
    count: usize,
    rng: &mut ChaCha8Rng,
) -> Vec<NodeId> {
    let mut idle: Vec<_> = peers.iter().filter(|(_, peer)| !peer.unreachable && !peer.walking).collect();
    let random = take_random(&mut idle, rng);
    idle.retain(|(_, peer)| peer.is_healing() || peer.root.is_some_and(|theirs| theirs != root));
    idle.sort_by(|(_, a), (_, b)| b.is_healing().cmp(&a.is_healing()).then(b.score().total_cmp(&a.score())));
    random.into_iter().chain(idle).take(count).map(|(&id, _)| id).collect()
}

fn take_random<T>(items: &mut Vec<T>, rng: &mut ChaCha8Rng) -> Option<T> {
    let at = rng.next_u64().checked_rem(items.len() as u64)?;
    Some(items.swap_remove(at as usize))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand_chacha::rand_core::SeedableRng;

    use super::*;

    #[test]
    fn one_peer_is_random_and_the_others_are_near_and_different() {
        let id = |n| NodeId([n; 32]);
        let differing =
            |similarity, rtt_ms| Peer { root: Some([1; 32]), similarity, rtt_ms, ..Peer::default() };
        let peers = BTreeMap::from([
            (id(0), differing(0.0, 200.0)),
            (id(1), differing(0.9, 1.0)),
            (id(2), differing(0.1, 1.0)),
            (id(3), Peer { root: Some([0; 32]), ..Peer::default() }),
            (id(4), Peer { unreachable: true, ..differing(0.0, 0.0) }),
            (id(5), Peer { walking: true, ..differing(0.0, 0.0) }),
        ]);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let rounds: BTreeSet<_> = (0..100).map(|_| for_walk(&peers, [0; 32], 3, &mut rng)).collect();
        let expected = [[0, 2, 1], [1, 2, 0], [2, 1, 0], [3, 2, 1]].map(|round| round.map(id).to_vec());
        assert_eq!(rounds, BTreeSet::from(expected));
    }
}
