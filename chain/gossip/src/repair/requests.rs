//! The requester's side: starting pushes and walks, and taking their responses.

use rand_chacha::rand_core::Rng;
use tensor_chain::NodeId;

use super::message::{Body, Message};
use super::peers;
use super::replicator::{Replicator, Shared};
use super::report::Phase;
use super::traffic::view;
use super::walk::{Failure, Outcome, Walk};
use crate::store::Store;

/// A peer with this many unanswered batches gets no more.
const MAX_PUSHES_IN_FLIGHT: usize = 32;

/// A request to send. Its outcome must be given to [`Replicator::complete`], also if it fails.
#[derive(Debug)]
#[must_use]
pub struct Call {
    /// The receiver.
    pub peer: NodeId,
    /// What its [`Replicator::respond`] takes.
    pub request: Vec<u8>,
    /// `None` for a push.
    walk: Option<Box<Walk>>,
}

impl Replicator {
    /// One round of pushes: empties the queue into batches for random peers.
    ///
    /// One relay by every node would miss a fixed share of a large cluster. So a batch goes out in several rounds,
    /// whose number grows with the logarithm of the cluster's size.
    pub fn pushes(&self, store: &Store) -> Vec<Call> {
        let view = view(&store.read());
        let (batches, targets, relay) = {
            let shared = &mut *self.lock();
            shared.enter_epoch(view.0);
            if shared.queue_epoch != view.0 {
                return Vec::new();
            }
            // About 2 log2 n pushes by each of n nodes: one of a hundred is then missed by one write in a thousand.
            let pushes = 2 * shared.peers.len().checked_ilog2().unwrap_or(0);
            let rounds = (pushes as usize / self.config.fanout.max(1)).max(1) as u32;
            while let Some(batch) = shared.queue.take_batch(self.config.batch_entries) {
                shared.spreading.push((rounds, batch));
            }
            let batches: Vec<_> = shared.spreading.iter().map(|(_, batch)| batch.clone()).collect();
            shared.spreading.retain_mut(|(rounds, _)| {
                *rounds -= 1;
                *rounds > 0
            });
            let targets = peers::for_push(&shared.peers, self.config.fanout, &mut shared.rng);
            let relay = targets.len() < shared.peers.len();
            (batches, targets, relay)
        };
        let mut calls = Vec::new();
        for entries in batches {
            for &peer in targets.iter().filter(|&&peer| self.admit_push(peer, entries.len())) {
                let request = self.encode(peer, view, Body::Push { relay, entries: entries.clone() });
                calls.push(Call { peer, request, walk: None });
            }
        }
        calls
    }

    fn admit_push(&self, peer: NodeId, entries: usize) -> bool {
        let Shared { peers, statistics, .. } = &mut *self.lock();
        let Some(known) = peers.get_mut(&peer).filter(|known| known.pushes_in_flight < MAX_PUSHES_IN_FLIGHT)
        else {
            statistics.queue_overflows += entries as u64;
            return false;
        };
        known.pushes_in_flight += 1;
        statistics.batches_sent += 1;
        true
    }

    /// One round of repair: starts walks with one random peer and with the best of those whose root differs.
    pub fn walks(&self, store: &Store) -> Vec<Call> {
        let root = store.root();
        let chosen = {
            let shared = &mut *self.lock();
            peers::for_walk(&shared.peers, root, self.config.fanout, &mut shared.rng)
        };
        chosen.into_iter().filter_map(|peer| self.walk(store, peer)).collect()
    }

    /// Starts a walk with `peer`, unless one is running or it is not a member.
    #[must_use]
    pub fn walk(&self, store: &Store, peer: NodeId) -> Option<Call> {
        let view = view(&store.read());
        let walk = {
            let Shared { peers, rng, statistics, .. } = &mut *self.lock();
            let known = peers.get_mut(&peer).filter(|known| !known.walking)?;
            known.walking = true;
            statistics.walks_started += 1;
            let phase =
                if known.active_healing().is_some() { Phase::HealDetection } else { Phase::ViewExchange };
            Walk::new(phase, view.0, rng.next_u64())
        };
        Some(Call { peer, request: self.encode(peer, view, Body::Root), walk: Some(Box::new(walk)) })
    }

    /// Takes the response to `call`, or `None` if there was none. Returns the walk's next request, if any.
    ///
    /// Blocks while the store flushes.
    #[must_use]
    pub fn complete(&self, store: &Store, call: Call, response: Option<&[u8]>, now_ms: u64) -> Option<Call> {
        let Call { peer, walk, .. } = call;
        let response = response.and_then(|bytes| self.decode(peer, bytes));
        let Some(mut walk) = walk else {
            self.end_push(store, peer, response);
            return None;
        };
        let next = response.ok_or(Failure::Interrupted);
        match next.and_then(|response| self.step(store, peer, &mut walk, &response, now_ms)) {
            Ok(Some(request)) => return Some(Call { peer, request, walk: Some(walk) }),
            Ok(None) => {}
            Err(failure) => {
                walk.whole = false;
                self.lock().statistics.messages_refused += u64::from(failure == Failure::Unexpected);
            }
        }
        self.end_walk(peer, &walk, now_ms);
        None
    }

    fn end_push(&self, store: &Store, peer: NodeId, response: Option<Message>) {
        if let Some(known) = self.lock().peers.get_mut(&peer) {
            known.pushes_in_flight = known.pushes_in_flight.saturating_sub(1);
        }
        if let Some(Message { body: Body::Checkpoint(checkpoint), .. }) = response {
            self.adopt(store, &checkpoint);
        }
    }

    fn step(
        &self,
        store: &Store,
        peer: NodeId,
        walk: &mut Walk,
        response: &Message,
        now_ms: u64,
    ) -> Result<Option<Vec<u8>>, Failure> {
        if walk.phase == Phase::HealDetection {
            if self.count_probe(peer) >= self.config.heal_probes {
                walk.phase = Phase::ViewExchange;
                self.report(peer, walk.phase);
            }
            let view = view(&store.read());
            return Ok(Some(self.encode(peer, view, Body::Root)));
        }
        let outcome = match &response.body {
            Body::Checkpoint(checkpoint) => self.adopt(store, checkpoint).then(Outcome::default),
            Body::Pulled(pulled) => self.merge(store, response.epoch, pulled.entries.clone(), false, now_ms),
            _ => Some(Outcome::default()),
        };
        let outcome = outcome.ok_or(Failure::Interrupted)?;
        let (view, next) = {
            let state = store.read();
            (view(&state), walk.advance(&state, response, outcome)?)
        };
        self.report(peer, walk.phase);
        Ok(next.map(|body| self.encode(peer, view, body)))
    }

    /// Returns the number of successful probes in a row.
    fn count_probe(&self, peer: NodeId) -> u32 {
        self.lock().peers.get_mut(&peer).map_or(u32::MAX, |known| {
            known.probes += 1;
            known.probes
        })
    }

    fn report(&self, peer: NodeId, phase: Phase) {
        if let Some(known) = self.lock().peers.get_mut(&peer)
            && let Some(healing) = known.confirmed_healing(self.config.heal_probes)
        {
            healing.phase = phase;
        }
    }

    fn end_walk(&self, peer: NodeId, walk: &Walk, now_ms: u64) {
        let Shared { peers, statistics, .. } = &mut *self.lock();
        statistics.walks_completed += u64::from(walk.whole);
        statistics.walks_failed += u64::from(!walk.whole);
        let Some(known) = peers.get_mut(&peer) else { return };
        known.walking = false;
        known.completed_walks += u64::from(walk.whole);
        known.similarity = walk.similarity.unwrap_or(known.similarity);
        match known.confirmed_healing(self.config.heal_probes) {
            Some(healing) if walk.whole => {
                let duration_ms = now_ms.saturating_sub(healing.started_ms);
                (healing.phase, healing.duration_ms) = (Phase::Completed, Some(duration_ms));
                statistics.healings_completed += 1;
                statistics.healing_ms += duration_ms;
            }
            Some(healing) => healing.phase = Phase::HealDetection,
            None => {}
        }
        known.probes = 0;
    }
}
