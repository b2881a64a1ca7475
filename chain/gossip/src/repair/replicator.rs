//! The state of replication on one node: its peers, its push queue and its counts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use tensor_chain::NodeId;
use tensor_chain::hash::Hash;

use super::message::Entries;
use super::peers::Peer;
use super::queue::Queue;
use super::report::{Healing, Phase, Statistics};
use crate::crdt::{Basis, Entry};
use crate::store::Store;

/// The settings of a [`Replicator`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// Peers for each round of pushes or walks. Default 3.
    pub fanout: usize,
    /// The number of deltas at which the push queue is full. Default 10,000.
    pub queue_entries: usize,
    /// The size at which the push queue is full. Default 16 MiB.
    pub queue_bytes: usize,
    /// The most deltas in a batch. Default 1,000.
    pub batch_entries: usize,
    /// Successful probes in a row that confirm a peer's return. Default 3.
    pub heal_probes: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self { fanout: 3, queue_entries: 10_000, queue_bytes: 16 << 20, batch_entries: 1_000, heal_probes: 3 }
    }
}

/// Keeps one [`Store`] in step with those of its peers.
#[derive(Debug)]
pub struct Replicator {
    pub(super) config: Config,
    /// Never held while the store is used, so no fsync blocks it.
    shared: Mutex<Shared>,
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) peers: BTreeMap<NodeId, Peer>,
    pub(super) queue: Queue,
    /// Batches that have been pushed, with the number of rounds in which they go out again.
    pub(super) spreading: Vec<(u32, Entries)>,
    /// The checkpoint epoch of `queue` and `spreading`.
    pub(super) queue_epoch: u64,
    pub(super) basis: Option<Arc<Basis>>,
    pub(super) rng: ChaCha8Rng,
    pub(super) statistics: Statistics,
}

impl Shared {
    /// Drops deltas from before a checkpoint, which no peer would merge.
    pub(super) fn enter_epoch(&mut self, epoch: u64) {
        if epoch > self.queue_epoch {
            (self.queue, self.spreading, self.queue_epoch) = (Queue::default(), Vec::new(), epoch);
        }
    }
}

impl Replicator {
    /// A replicator without peers. `seed` decides the choice of peers and the salts of walks.
    #[must_use]
    pub fn new(config: Config, seed: u64) -> Self {
        let shared = Shared {
            peers: BTreeMap::new(),
            queue: Queue::default(),
            spreading: Vec::new(),
            queue_epoch: 0,
            basis: None,
            rng: ChaCha8Rng::seed_from_u64(seed),
            statistics: Statistics::default(),
        };
        Self { config, shared: Mutex::new(shared) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the other members. New ones count as reachable.
    pub fn set_peers(&self, peers: &[NodeId]) {
        let known = &mut self.lock().peers;
        *known = peers
            .iter()
            .map(|&id| (id, known.get_mut(&id).map(std::mem::take).unwrap_or_default()))
            .collect();
    }

    /// Records the failure detector's verdict. A peer that becomes reachable again starts a [`Healing`].
    pub fn set_reachable(&self, peer: NodeId, reachable: bool, now_ms: u64) {
        let Shared { peers, statistics, .. } = &mut *self.lock();
        let Some(known) = peers.get_mut(&peer).filter(|known| known.unreachable == reachable) else { return };
        (known.unreachable, known.probes, known.root) = (!reachable, 0, None);
        if reachable {
            known.healing = Some(Healing::new(peer, now_ms));
            statistics.healings_started += 1;
        } else if known.active_healing().is_some() {
            known.healing = None;
            statistics.healings_failed += 1;
        }
    }

    /// Sets the chain's codebook. Between nodes that have the same one, vectors travel without their centroids.
    pub fn set_basis(&self, basis: Option<Arc<Basis>>) {
        self.lock().basis = basis;
    }

    /// Records the root that came with a probe, and the peer's round-trip time if it is known.
    pub fn observe(&self, peer: NodeId, root: Hash, rtt_ms: Option<f64>) {
        if let Some(known) = self.lock().peers.get_mut(&peer) {
            known.root = Some(root);
            known.rtt_ms = rtt_ms.filter(|rtt| *rtt >= 0.0).unwrap_or(known.rtt_ms);
        }
    }

    /// Queues the delta of a write for the next [`pushes`](Self::pushes). `epoch` is the store's from before the write.
    ///
    /// Returns false if the queue is full or a later checkpoint was adopted meanwhile. A walk then delivers the write.
    pub fn enqueue(&self, epoch: u64, key: &str, delta: &Entry) -> bool {
        let mut shared = self.lock();
        shared.enter_epoch(epoch);
        let Shared { queue, queue_epoch, statistics, .. } = &mut *shared;
        if queue.len() >= self.config.queue_entries || queue.bytes() >= self.config.queue_bytes {
            statistics.queue_overflows += 1;
            return false;
        }
        if epoch == *queue_epoch {
            queue.push(key, delta);
            statistics.peak_queue_depth = statistics.peak_queue_depth.max(queue.len() as u64);
        }
        epoch == *queue_epoch
    }

    /// The number of deltas that the next round pushes.
    #[must_use]
    pub fn queued(&self) -> usize {
        let shared = self.lock();
        shared.queue.len() + shared.spreading.iter().map(|(_, batch)| batch.len()).sum::<usize>()
    }

    /// Whether the last root heard from `peer` is that of `store`.
    #[must_use]
    pub fn in_sync(&self, store: &Store, peer: NodeId) -> bool {
        let root = store.root();
        self.lock().peers.get(&peer).is_some_and(|known| known.root == Some(root))
    }

    /// The number of walks with `peer`, started here, after which each side had all that the other had at the start.
    #[must_use]
    pub fn completed_walks(&self, peer: NodeId) -> u64 {
        self.lock().peers.get(&peer).map_or(0, |known| known.completed_walks)
    }

    /// The counts so far.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let shared = self.lock();
        Statistics { queue_depth: shared.queue.len() as u64, ..shared.statistics.clone() }
    }

    /// The latest healing with each peer that has had one.
    #[must_use]
    pub fn healings(&self) -> Vec<Healing> {
        self.lock().peers.values().filter_map(|known| known.healing.clone()).collect()
    }

    /// The least advanced phase among the healings in progress.
    #[must_use]
    pub fn phase(&self) -> Option<Phase> {
        self.healings().iter().map(|healing| healing.phase).filter(|&phase| phase != Phase::Completed).min()
    }
}
