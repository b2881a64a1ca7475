//! Requests between members: the two peer services, and the sending side of checkpoints and drains.

use std::future::ready;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tensor_chain::encoding::{Decode, Encode};
use tensor_cluster::link::PeerService;

use super::messages::{Outcome, REPLICATION, Request, decode_outcome, encode_outcome};
use super::{Gossip, GossipError, Shared};

/// Timeout of the requests that need no work, so that a missing member is reported soon.
const QUICK_TIMEOUT: Duration = Duration::from_secs(3);

/// How many request timeouts a whole checkpoint may take when another node coordinates it.
const CHECKPOINT_TIMEOUTS: u32 = 3;

type Handler = fn(Arc<Shared>, NodeId, Bytes) -> BoxFuture<'static, Option<Bytes>>;

struct Service {
    /// Weak, because the host may own the transport that owns this service.
    shared: Weak<Shared>,
    handler: Handler,
}

impl PeerService for Service {
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        match self.shared.upgrade().filter(|shared| !shared.tasks.is_stopped()) {
            Some(shared) => (self.handler)(shared, from, request),
            None => Box::pin(ready(None)),
        }
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

impl Gossip {
    /// The failure detector's service, to be registered as `ServiceId::Gossip`.
    #[must_use]
    pub fn gossip_service(&self) -> Arc<dyn PeerService> {
        self.service(|shared, from, packet| {
            shared.receive(from, &packet);
            Box::pin(ready(Some(Bytes::copy_from_slice(&shared.host.now_ms().to_le_bytes()))))
        })
    }

    /// The store's service, to be registered as `ServiceId::Repair`.
    #[must_use]
    pub fn repair_service(&self) -> Arc<dyn PeerService> {
        self.service(|shared, from, frame| Box::pin(shared.serve(from, frame)))
    }

    fn service(&self, handler: Handler) -> Arc<dyn PeerService> {
        Arc::new(Service { shared: Arc::downgrade(&self.shared), handler })
    }
}

impl Shared {
    async fn serve(self: Arc<Self>, from: NodeId, frame: Bytes) -> Option<Bytes> {
        if frame.first() == Some(&REPLICATION) {
            let response = self.blocking(move |shared| {
                shared.replicator.respond(&shared.store, from, &frame[1..], shared.host.now_ms())
            });
            return response.await.ok().map(Bytes::from);
        }
        let Ok(request) = Request::from_bytes(&frame) else {
            self.counters.messages_refused.fetch_add(1, Ordering::Relaxed);
            return None;
        };
        let outcome = match request {
            Request::Coordinate => self.coordinate().await.map(Some),
            step => self.take_step(from, step).await.map(|()| None),
        };
        Some(encode_outcome(&outcome, self.me()))
    }

    /// Does this node's part of a checkpoint or a drain.
    async fn take_step(self: &Arc<Self>, from: NodeId, step: Request) -> Result<(), GossipError> {
        if matches!(step, Request::Hold | Request::Acknowledge(_) | Request::Adopt(_)) {
            self.check_coordinator(from).inspect_err(|_| {
                self.counters.messages_refused.fetch_add(1, Ordering::Relaxed);
            })?;
        }
        match step {
            Request::Ping | Request::Coordinate => {}
            Request::Hold => self.writes.hold().await,
            Request::Acknowledge(checkpoint) => self.acknowledge(checkpoint).await?,
            Request::Adopt(checkpoint) => self.adopt(checkpoint).await?,
            Request::Release => self.writes.release(),
            Request::Drain => self.start_draining().await?,
            Request::Resume => self.stop_draining().await?,
            Request::ConfirmMembers(digest) => self.confirm_members(digest)?,
            Request::ConfirmFilled => self.confirm_filled()?,
        }
        Ok(())
    }

    /// Has a member, which may be this node, take one step.
    pub(super) async fn ask(self: &Arc<Self>, node: NodeId, step: Request) -> Result<(), GossipError> {
        if node == self.me() {
            self.take_step(node, step).await
        } else {
            self.request(node, step).await.map(drop)
        }
    }

    /// Sends a request to another member.
    pub(super) async fn request(&self, node: NodeId, request: Request) -> Outcome {
        let usual = self.config.request_timeout;
        let limit = match request {
            Request::Ping | Request::Release | Request::Resume | Request::ConfirmFilled => {
                usual.min(QUICK_TIMEOUT)
            }
            Request::Coordinate => usual * CHECKPOINT_TIMEOUTS,
            _ => usual,
        };
        let response = self.call(node, request.to_bytes().into(), limit).await?;
        decode_outcome(&response).unwrap_or_else(|error| {
            self.counters.messages_refused.fetch_add(1, Ordering::Relaxed);
            Err(GossipError::Remote { node, reason: format!("invalid response: {error}") })
        })
    }
}
