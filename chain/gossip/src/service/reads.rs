//! Reads of this node's copy of the store, and its status.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tensor_chain::NodeId;
use tensor_chain::hash::Hash;
use tensor_chain::log::HeldFile;
use tensor_kernels::{Decimal, Metric};

use super::{Gossip, GossipError};
use crate::crdt::{Entry, Pattern, ReplicaId};
use crate::members;
use crate::repair::{self, Healing, Phase};
use crate::store::{self, Changes, Checkpoint, Duplicate, FeedPosition, Neighbor};

/// The state of this node's store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The Merkle root. Nodes with equal roots have equal entries.
    pub root: Hash,
    /// The number of keys with a value.
    pub keys: usize,
    /// The id under which this node writes.
    pub replica: ReplicaId,
    /// The last checkpoint.
    pub checkpoint: Option<Checkpoint>,
    /// Whether the node refuses writes because it is being removed.
    pub draining: bool,
    /// The least advanced phase among the healings in progress.
    pub phase: Option<Phase>,
    /// The latest healing with each peer that has had one.
    pub healings: Vec<Healing>,
}

/// Counts since the start of the process.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Statistics {
    /// Of the failure detector.
    pub members: members::Statistics,
    /// Of pushes and walks.
    pub repair: repair::Statistics,
    /// Of the store.
    pub store: store::Statistics,
    /// Checkpoints that this node coordinated to their end.
    pub checkpoints_completed: u64,
    /// Checkpoints that this node began to coordinate and gave up.
    pub checkpoints_failed: u64,
    /// Messages of checkpoints and drains that were malformed or came from the wrong node.
    pub messages_refused: u64,
}

impl Gossip {
    /// Whether this node has refused an update in the last minute because its stamp was too far ahead. Repair offers
    /// such an update again and again, so this lasts as long as the cause.
    #[doc(hidden)]
    #[must_use]
    pub fn refuses_stamps(&self) -> bool {
        const MEMORY_MS: u64 = 60_000;
        let refused_ms = self.shared.store.statistics().stamp_refused_at_ms;
        refused_ms.is_some_and(|then| self.shared.host.now_ms().abs_diff(then) < MEMORY_MS)
    }

    /// This node's id.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.shared.me()
    }

    /// The entry of `key`, unless it is absent or deleted.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Entry> {
        self.shared.store.get(key).filter(Entry::is_live)
    }

    /// The first `limit` keys with a value that start with `prefix` and come after `after`, in order.
    #[must_use]
    pub fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Vec<(String, Entry)> {
        let state = self.shared.store.read();
        let live = state.range(prefix, after).filter(|(_, entry)| entry.is_live());
        live.take(limit).map(|(key, entry)| (key.to_owned(), entry.clone())).collect()
    }

    /// See [`State::changes`](store::State::changes).
    #[must_use]
    pub fn changes(&self, after: Option<FeedPosition>, prefix: &str, limit: usize) -> Changes {
        self.shared.store.read().changes(after, prefix, limit)
    }

    /// The `k` patterns nearest to `query`, among those of its dimension.
    ///
    /// # Errors
    /// See [`Store::nearest`](store::Store::nearest).
    pub async fn nearest(
        &self,
        query: &[f32],
        metric: Metric,
        k: usize,
    ) -> Result<Vec<Neighbor>, GossipError> {
        let query = query.to_vec();
        Ok(self
            .shared
            .blocking(move |shared| {
                shared.store.nearest_with(shared.config.kernels.as_ref(), &query, metric, k)
            })
            .await??)
    }

    /// Up to `limit` pairs of patterns whose cosine is at least `at_least`, most similar first.
    ///
    /// # Errors
    /// See [`Store::duplicates`](store::Store::duplicates).
    pub async fn duplicates(&self, at_least: Decimal, limit: usize) -> Result<Vec<Duplicate>, GossipError> {
        Ok(self
            .shared
            .blocking(move |shared| {
                shared.store.duplicates_with(shared.config.kernels.as_ref(), at_least, limit)
            })
            .await??)
    }

    /// The first `limit` patterns with conflicting versions whose keys come after `after`, in order.
    ///
    /// # Errors
    /// The runtime is shutting down.
    pub async fn conflicts(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Pattern)>, GossipError> {
        let after = after.map(str::to_owned);
        self.shared.blocking(move |shared| shared.store.conflicts(after.as_deref(), limit)).await
    }

    /// A function that describes the store's file while it is open. It may block.
    #[doc(hidden)]
    pub fn file_source(&self) -> impl Fn() -> Option<HeldFile> + Send + Sync + use<> {
        let shared = Arc::downgrade(&self.shared);
        move || shared.upgrade()?.store.held_file()
    }

    /// The whole store as bytes for [`Store::restore`](store::Store::restore).
    ///
    /// # Errors
    /// See [`Store::export`](store::Store::export).
    pub async fn export(&self) -> Result<Vec<u8>, GossipError> {
        Ok(self.shared.blocking(|shared| shared.store.export()).await??)
    }

    /// The root, the last checkpoint, and the progress of healings.
    #[must_use]
    pub fn status(&self) -> Status {
        let shared = &self.shared;
        let (replica, draining) = (shared.store.replica(), shared.is_draining());
        let (phase, healings) = (shared.replicator.phase(), shared.replicator.healings());
        let state = shared.store.read();
        let (root, keys, checkpoint) = (state.root(), state.keys(), state.checkpoint().cloned());
        Status { root, keys, replica, checkpoint, draining, phase, healings }
    }

    /// Counts since the start.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let (shared, counters) = (&self.shared, &self.shared.counters);
        Statistics {
            members: shared.detector.statistics(),
            repair: shared.replicator.statistics(),
            store: shared.store.statistics(),
            checkpoints_completed: counters.checkpoints_completed.load(Ordering::Relaxed),
            checkpoints_failed: counters.checkpoints_failed.load(Ordering::Relaxed),
            messages_refused: counters.messages_refused.load(Ordering::Relaxed),
        }
    }
}
