//! Draining: a member that is about to be removed stops taking writes and hands over those that only it has.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tensor_chain::NodeId;
use tokio::time::Instant;

use super::messages::Request;
use super::{Gossip, GossipError, Shared, lock};

/// Time for the removal that follows a drain.
const REMOVAL_TIME: Duration = Duration::from_secs(60);

impl Shared {
    pub(super) fn is_draining(&self) -> bool {
        lock(&self.draining_since).is_some()
    }

    /// No write is acknowledged after this returns, not even after a restart.
    pub(super) async fn start_draining(self: &Arc<Self>) -> Result<(), GossipError> {
        *lock(&self.draining_since) = Some(Instant::now());
        self.writes.settle().await;
        self.save_drain().await
    }

    pub(super) async fn stop_draining(self: &Arc<Self>) -> Result<(), GossipError> {
        *lock(&self.draining_since) = None;
        self.save_drain().await
    }

    async fn save_drain(self: &Arc<Self>) -> Result<(), GossipError> {
        Ok(self.blocking(|shared| shared.store.mark_drained(|| shared.is_draining())).await??)
    }

    /// Called when another member has contacted this node, or it is the only one: either shows that it was not removed.
    /// Time alone must not end a drain: a removed node may never learn of its removal, and would take writes that
    /// reach nobody.
    pub(super) fn end_abandoned_drain(self: &Arc<Self>) {
        if lock(&self.draining_since).take_if(|since| since.elapsed() > REMOVAL_TIME).is_some() {
            tracing::warn!("this node was drained but not removed; it takes CRDT writes again");
            let shared = Arc::clone(self);
            self.tasks.spawn(async move {
                if let Err(error) = shared.save_drain().await {
                    tracing::warn!(%error, "cannot record the end of the drain");
                }
            });
        }
    }
}

impl Gossip {
    /// Makes the member `node`, which may be this one, refuse writes, and copies all that it holds to another member.
    /// Call it before removing the member, and [`resume`](Self::resume) if the removal fails.
    ///
    /// # Errors
    /// The member cannot be reached, has no store, or the copy fails. It then takes writes as before.
    pub async fn drain(&self, node: NodeId) -> Result<(), GossipError> {
        let shared = &self.shared;
        shared.refresh_members();
        shared.ask(node, Request::Ping).await?;
        let drained = async {
            shared.ask(node, Request::Drain).await?;
            let partners = if node == shared.me() { shared.others() } else { vec![node] };
            let walk = |peer| async move {
                shared.ask(peer, Request::Ping).await?;
                shared.synchronise(peer).await
            };
            let mut walks: FuturesUnordered<_> = partners.into_iter().map(walk).collect();
            let mut outcome = Ok(());
            while let Some(walk) = walks.next().await {
                outcome = walk;
                if outcome.is_ok() {
                    break;
                }
            }
            outcome
        };
        let outcome = drained.await;
        if outcome.is_err() {
            self.resume(node).await;
        }
        outcome
    }

    /// Lets a drained member take writes again. If it misses this, it resumes by itself a minute after the drain.
    pub async fn resume(&self, node: NodeId) {
        if let Err(error) = self.shared.ask(node, Request::Resume).await {
            tracing::debug!(%error, "cannot end a member's drain");
        }
    }
}
