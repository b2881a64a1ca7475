//! Gossip within one process, without a replica whose multiplexer would tell the two services apart.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tensor_chain::identity::Identity;
use tensor_cluster::api::Peer;
use tensor_cluster::link::{Answers, Channel, LinkError, PeerLink, PeerService};
use tensor_cluster::memory_link::{MemoryLink, MemoryNetwork};
use tensor_cluster::multiplexer::ServiceId;

use super::{Config, Gossip, GossipError, Host, Links};
use crate::store::Store;

impl Gossip {
    /// Like [`start`](Self::start), and attaches both services to `network`, which must carry only gossip.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub fn start_in_memory(
        config: Config,
        identity: Arc<Identity>,
        store: Store,
        network: &MemoryNetwork,
        host: Arc<dyn Host>,
    ) -> Result<Self, GossipError> {
        let node = config.me.node;
        let link = |id| Arc::new(Prefixed { id, link: network.link(node) });
        let links = Links { gossip: link(ServiceId::Gossip), repair: link(ServiceId::Repair) };
        let gossip = Self::start(config, identity, store, links, host)?;
        network.attach(
            node,
            Arc::new(Both { gossip: gossip.gossip_service(), repair: gossip.repair_service() }),
        );
        Ok(gossip)
    }
}

/// Starts each request with the number of its service.
struct Prefixed {
    id: ServiceId,
    link: MemoryLink,
}

impl PeerLink for Prefixed {
    fn call(
        &self,
        to: &Peer,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, LinkError>> {
        self.link.call(to, channel, [&[self.id as u8], &request[..]].concat().into())
    }

    fn stream(
        &self,
        to: &Peer,
        _: Channel,
        _: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Answers, LinkError>> {
        Box::pin(ready(Err(LinkError::Refused { node: to.node })))
    }
}

struct Both {
    gossip: Arc<dyn PeerService>,
    repair: Arc<dyn PeerService>,
}

impl PeerService for Both {
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        match request.first() {
            Some(&id) if id == ServiceId::Gossip as u8 => self.gossip.call(from, request.slice(1..)),
            Some(&id) if id == ServiceId::Repair as u8 => self.repair.call(from, request.slice(1..)),
            _ => Box::pin(ready(None)),
        }
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}
