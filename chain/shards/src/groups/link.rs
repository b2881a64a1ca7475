//! The frames of [`ServiceId::Shard`](tensor_cluster::multiplexer::ServiceId::Shard).
//!
//! A request starts with a shard number, and the rest goes to that shard's replica as if it had a transport of its
//! own. Shard 0 does have one, so its number marks [calls](super::calls). Responses have no prefix.

use std::future::ready;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tensor_cluster::api::Peer;
use tensor_cluster::link::{Answers, Channel, LinkError, PeerLink, PeerService};

use super::{Inner, Shards};
use crate::map::ShardId;

/// First byte of a call.
pub(super) const CALL: u8 = 0;

/// A shard's number in a frame. One that does not fit becomes a number that no shard has.
pub(super) fn number(shard: ShardId) -> u8 {
    u8::try_from(shard).unwrap_or(u8::MAX)
}

/// Sends requests to one shard's replicas on other nodes.
struct ShardLink {
    shard: ShardId,
    link: Arc<dyn PeerLink>,
}

impl Shards {
    pub(super) fn link_of(&self, shard: ShardId) -> Arc<dyn PeerLink> {
        Arc::new(ShardLink { shard, link: Arc::clone(&self.0.link) })
    }
}

fn prefixed(shard: ShardId, body: &[u8]) -> Bytes {
    [&[number(shard)], body].concat().into()
}

impl PeerLink for ShardLink {
    fn call(
        &self,
        to: &Peer,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, LinkError>> {
        self.link.call(to, channel, prefixed(self.shard, &request))
    }

    fn stream(
        &self,
        to: &Peer,
        channel: Channel,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Answers, LinkError>> {
        let shard = self.shard;
        self.link.stream(to, channel, requests.map(move |request| prefixed(shard, &request)).boxed())
    }
}

/// Weak, because shard 0 holds the service.
pub(super) struct Service(pub(super) Weak<Inner>);

fn replica_service(shards: &Shards, shard: u8) -> Option<Arc<dyn PeerService>> {
    shards.local(shard.into()).filter(|_| shard != CALL).map(|local| local.replica().service())
}

impl PeerService for Service {
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let service = || replica_service(&Shards(self.0.upgrade()?), *request.first()?);
        match service() {
            Some(service) => service.call(from, request.slice(1..)),
            None => Box::pin(ready(None)),
        }
    }

    /// The first frame chooses the shard. A later frame for another shard ends the stream.
    fn stream(&self, from: NodeId, mut requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        let inner = Weak::clone(&self.0);
        let responses = async move {
            let first = requests.next().await?;
            let (shards, shard) = (Shards(inner.upgrade()?), *first.first()?);
            if shard == CALL {
                // A call is one frame. Dropping the requests before their end would cancel the response too.
                if requests.next().await.is_some() {
                    return None;
                }
                return shards.serve_call(from, first.slice(1..)).await;
            }
            let frames = stream::iter([first]).chain(requests);
            let own = frames.take_while(move |frame| ready(frame.first() == Some(&shard)));
            Some(replica_service(&shards, shard)?.stream(from, own.map(|frame| frame.slice(1..)).boxed()))
        };
        stream::once(responses).filter_map(ready).flatten().boxed()
    }
}
