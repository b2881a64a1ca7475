//! Carries the replicator's pushes and walks to the other members.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tensor_chain::NodeId;
use tensor_cluster::link::{Channel, LinkError};
use tokio::time::{Instant, sleep, timeout};

use super::messages::Request;
use super::tasks::every;
use super::{GossipError, Shared, lock};
use crate::crdt::Basis;
use crate::repair::Call;

/// How often to look whether a running walk has ended, when another must follow it.
const WALK_POLL: Duration = Duration::from_millis(5);

/// Pushes queued writes once per push interval.
pub(super) async fn push(shared: Arc<Shared>) {
    let mut timer = every(shared.config.push_interval);
    loop {
        timer.tick().await;
        for call in shared.pushes().await {
            shared.tasks.spawn(Arc::clone(&shared).exchange(call));
        }
    }
}

/// Starts a round of walks once per repair interval.
pub(super) async fn repair(shared: Arc<Shared>) {
    let mut timer = every(shared.config.repair_interval);
    loop {
        timer.tick().await;
        let walks = shared.blocking(|shared| {
            shared.refresh_codebook();
            shared.replicator.walks(&shared.store)
        });
        for call in walks.await.unwrap_or_default() {
            shared.tasks.spawn(Arc::clone(&shared).exchange(call));
        }
    }
}

impl Shared {
    /// Takes over the host's codebook if it has changed, and returns the one in force.
    pub(super) fn refresh_codebook(&self) -> Option<Arc<Basis>> {
        let mut known = lock(&self.codebook);
        let codebook = self.host.codebook();
        if known.as_ref().map(|(known, _)| Arc::as_ptr(known)) != codebook.as_ref().map(Arc::as_ptr) {
            let basis = |codebook| Arc::new(Basis::new(codebook).with_kernels(self.config.kernels.clone()));
            *known = codebook.map(|codebook| (Arc::clone(&codebook), basis(codebook)));
            self.replicator.set_basis(known.as_ref().map(|(_, basis)| Arc::clone(basis)));
        }
        known.as_ref().map(|(_, basis)| Arc::clone(basis))
    }

    async fn pushes(self: &Arc<Self>) -> Vec<Call> {
        if self.replicator.queued() == 0 {
            return Vec::new();
        }
        self.blocking(|shared| shared.replicator.pushes(&shared.store)).await.unwrap_or_default()
    }

    /// Pushes what is queued, and waits for the responses.
    pub(super) async fn flush(self: &Arc<Self>) {
        join_all(self.pushes().await.into_iter().map(|call| Arc::clone(self).exchange(call))).await;
    }

    /// Sends a push, or all steps of a walk. Returns the link's error, if one ended it.
    async fn exchange(self: Arc<Self>, mut call: Call) -> Result<(), GossipError> {
        loop {
            let request = Request::replication(&call.request);
            let response = self.call(call.peer, request, self.config.request_timeout).await;
            let body = response.as_ref().ok().cloned();
            let next = self.blocking(move |shared| {
                shared.replicator.complete(&shared.store, call, body.as_deref(), shared.host.now_ms())
            });
            match next.await? {
                Some(next) => call = next,
                None => return response.map(drop),
            }
        }
    }

    /// Runs a whole walk with `node`. Afterwards each side has what the other had when this was called.
    pub(super) async fn synchronise(self: &Arc<Self>, node: NodeId) -> Result<(), GossipError> {
        let deadline = Instant::now() + self.config.request_timeout;
        // A walk that is running may have passed the buckets of the latest writes, so it does not count.
        let call = loop {
            match self.replicator.walk(&self.store, node) {
                Some(call) => break call,
                None if Instant::now() < deadline => sleep(WALK_POLL).await,
                None => return Err(GossipError::Diverged { node }),
            }
        };
        let before = self.replicator.completed_walks(node);
        self.tasks.complete(Arc::clone(self).exchange(call)).await?;
        if self.replicator.completed_walks(node) > before {
            Ok(())
        } else {
            Err(GossipError::Diverged { node })
        }
    }

    /// Sends one request to the repair service of a member.
    pub(super) async fn call(
        &self,
        node: NodeId,
        request: Bytes,
        limit: Duration,
    ) -> Result<Bytes, GossipError> {
        let peer = self.peer(node).ok_or(GossipError::Unreachable { node })?;
        match timeout(limit, self.links.repair.call(&peer, Channel::Bulk, request)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(LinkError::Refused { .. })) => Err(GossipError::Unsupported { node }),
            Ok(Err(_)) | Err(_) => Err(GossipError::Unreachable { node }),
        }
    }
}
