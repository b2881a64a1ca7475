//! Local writes: one task commits them in batches, unless the node is draining or a checkpoint holds them.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

use super::{Gossip, GossipError, Shared};
use crate::crdt::{Dot, Operation, Trim, Vector};
use crate::store::{Change, Write, Written};

/// Most writes that share one fsync. As many may be queued; further callers wait.
const MAX_BATCH: usize = 256;

/// Longest time that a checkpoint may delay writes, also if its coordinator fails.
const MAX_HOLD: Duration = Duration::from_secs(2);

pub(super) type Queued = (Change, oneshot::Sender<Result<Written, GossipError>>);

/// The way in for local writes.
#[derive(Debug)]
pub(super) struct Writes {
    queue: mpsc::Sender<Queued>,
    /// Locked while a batch is admitted and committed. False once the node is shutting down.
    open: Mutex<bool>,
    held_until: watch::Sender<Option<Instant>>,
}

impl Writes {
    pub(super) fn new() -> (Self, mpsc::Receiver<Queued>) {
        let (queue, queued) = mpsc::channel(MAX_BATCH);
        (Self { queue, open: Mutex::new(true), held_until: watch::Sender::new(None) }, queued)
    }

    /// Waits for the batch in flight, if any.
    pub(super) async fn settle(&self) {
        drop(self.open.lock().await);
    }

    /// Delays further batches until [`release`](Self::release), for at most [`MAX_HOLD`].
    pub(super) async fn hold(&self) {
        self.held_until.send_replace(Some(Instant::now() + MAX_HOLD));
        self.settle().await;
    }

    pub(super) fn release(&self) {
        self.held_until.send_replace(None);
    }

    /// Waits for the batch in flight, and refuses all later ones.
    pub(super) async fn close(&self) {
        *self.open.lock().await = false;
    }

    /// Waits out the current hold only, so that a series of holds cannot starve a write.
    async fn released(&self) {
        let mut held = self.held_until.subscribe();
        let until = *held.borrow_and_update();
        if let Some(until) = until {
            let _ = timeout_at(until, held.changed()).await;
        }
    }
}

/// Commits queued writes for as long as the node runs.
pub(super) async fn run(shared: Arc<Shared>, mut queued: mpsc::Receiver<Queued>) {
    while let Some(first) = queued.recv().await {
        shared.writes.released().await;
        let waiting = std::iter::from_fn(|| queued.try_recv().ok());
        let (writes, callers): (Vec<_>, Vec<_>) = [first].into_iter().chain(waiting).take(MAX_BATCH).unzip();
        let open = shared.writes.open.lock().await;
        let outcomes = if *open { shared.commit(writes).await } else { Err(GossipError::Stopped) };
        let outcomes = outcomes.unwrap_or_else(|error| vec![Err(error); callers.len()]);
        for (caller, outcome) in callers.into_iter().zip(outcomes) {
            // An error means that the caller has stopped waiting.
            let _ = caller.send(outcome);
        }
    }
}

impl Shared {
    async fn commit(
        self: &Arc<Self>,
        writes: Vec<Change>,
    ) -> Result<Vec<Result<Written, GossipError>>, GossipError> {
        if self.is_draining() {
            return Err(GossipError::Draining);
        }
        self.check_membership()?;
        self.blocking(|shared| {
            let keys: Vec<_> = writes.iter().map(|write| write.key().to_owned()).collect();
            // Read first: a delta must never claim a later epoch than the one that it was written in.
            let epoch = shared.store.epoch();
            let outcomes = shared.store.change_all(writes, shared.host.now_ms());
            for (key, outcome) in keys.iter().zip(&outcomes) {
                if let Ok(Written { delta: Some(delta), .. }) = outcome {
                    // If the queue is full, a walk delivers the write.
                    shared.replicator.enqueue(epoch, key, delta);
                }
            }
            outcomes.into_iter().map(|outcome| Ok(outcome?)).collect()
        })
        .await
    }
}

impl Gossip {
    /// Applies an operation on this node, without a quorum. It is durable here on return, and reaches the others later.
    /// A retry at this node with the same `idempotency_key` counts once.
    ///
    /// # Errors
    /// The store refuses the write or cannot flush it, or this node is draining, stopping or not a member.
    pub async fn write(
        &self,
        key: &str,
        operation: Operation,
        idempotency_key: Option<&str>,
    ) -> Result<Written, GossipError> {
        let write =
            Write { key: key.to_owned(), operation, idempotency_key: idempotency_key.map(Into::into) };
        self.change(Change::Write(write)).await
    }

    /// Removes the oldest items that this node has of the log at `key`, and returns whether there were any.
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    pub async fn trim(&self, key: &str, trim: Trim) -> Result<bool, GossipError> {
        Ok(self.change(Change::Trim(key.to_owned(), trim)).await?.delta.is_some())
    }

    async fn change(&self, change: Change) -> Result<Written, GossipError> {
        let (caller, outcome) = oneshot::channel();
        self.shared.writes.queue.send((change, caller)).await.map_err(|_| GossipError::Stopped)?;
        // A shutdown waits for the batch in flight, so a write without an outcome was never started.
        let lost =
            || if self.shared.tasks.is_stopped() { GossipError::Stopped } else { GossipError::Interrupted };
        outcome.await.map_err(|_| lost())?
    }

    /// Removes the updates of `key` that this node has seen, and returns whether there were any.
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    pub async fn delete(&self, key: &str) -> Result<bool, GossipError> {
        Ok(self.write(key, Operation::Delete, None).await?.delta.is_some())
    }

    /// Replaces the concurrent versions of a pattern with the version `keep`, or with the winner.
    ///
    /// # Errors
    /// The key has no such pattern or version. Otherwise as for [`write`](Self::write).
    pub async fn resolve(&self, key: &str, keep: Option<Dot>) -> Result<(), GossipError> {
        self.write(key, Operation::Resolve { keep }, None).await.map(drop)
    }

    /// Rounds a pattern's vector against the codebook in force. See [`Vector::round`] for `tolerance`.
    ///
    /// # Errors
    /// The vector or the tolerance is invalid.
    pub fn round(&self, vector: &[f32], tolerance: Option<f32>) -> Result<Vector, GossipError> {
        Ok(Vector::round(vector, tolerance, self.shared.refresh_codebook().as_deref())?)
    }
}
