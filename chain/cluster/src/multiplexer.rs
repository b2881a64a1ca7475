//! Several services over one link between nodes.
//!
//! Raft's frames are sent bare: they are postcard enums, so their first byte is a small variant number. A
//! request for any other service starts with the byte 0x7f and the [`ServiceId`]. Responses have no prefix.
//! A node that lacks the service, or predates the multiplexer, answers [`LinkError::Refused`].
//!
//! See [`Replica::register`](crate::Replica::register) and [`Replica::link`](crate::Replica::link).

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, PoisonError, RwLock, Weak};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tokio::sync::oneshot;

use crate::api::Peer;
use crate::link::{Answers, Channel, LinkError, MAX_FRAME_BYTES, PeerLink, PeerService};

/// First byte of every request that is not Raft's.
const MARKER: u8 = 0x7f;

/// The marker and the service number.
const PREFIX_BYTES: usize = 2;

/// Maximum size in bytes of a request to a service.
pub const MAX_REQUEST_BYTES: usize = MAX_FRAME_BYTES - PREFIX_BYTES;

/// A service beside Raft. The numbers are part of the protocol between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
#[repr(u8)]
pub enum ServiceId {
    /// Members report their versions.
    Version = 1,
    /// Writes that a follower forwards to the leader.
    Forward = 2,
    /// Requests of the program that embeds the replica.
    Node = 3,
    /// A member that has moved announces its new addresses.
    Address = 4,
    /// Public keys, and signatures of checkpoints for auditors.
    Audit = 5,
    /// Probes and other messages of the failure detector.
    Gossip = 6,
    /// Replication, repair and checkpoints of the CRDT store.
    Repair = 7,
    /// The Raft groups of the other shards, and requests to their replicas.
    Shard = 8,
    /// Copies of single blocks, for a node whose own are damaged.
    Blocks = 9,
    /// Signatures of bases, and older blocks for a node that started from one.
    History = 10,
    /// Heights and block hashes, which members compare to find forks.
    Tips = 11,
}

/// The services of one node, by number.
#[derive(Default)]
pub(crate) struct Services(RwLock<BTreeMap<u8, Arc<dyn PeerService>>>);

impl Services {
    pub(crate) fn register(&self, id: ServiceId, service: Arc<dyn PeerService>) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(id as u8, service);
    }

    /// Drops all services. One that holds its replica would otherwise keep it alive for good.
    pub(crate) fn clear(&self) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).clear();
    }

    fn find(services: &Weak<Self>, number: u8) -> Option<Arc<dyn PeerService>> {
        let services = services.upgrade()?;
        services.0.read().unwrap_or_else(PoisonError::into_inner).get(&number).cloned()
    }
}

/// Splits a request into its service number and body. `None` for Raft's frames.
fn split(frame: &Bytes) -> Option<(u8, Bytes)> {
    match frame[..] {
        [MARKER, number, ..] => Some((number, frame.slice(PREFIX_BYTES..))),
        _ => None,
    }
}

/// Passes each request to the service that its prefix names.
pub(crate) struct Multiplexer {
    raft: Arc<dyn PeerService>,
    /// Weak, because the transport may outlive the replica.
    services: Weak<Services>,
}

impl Multiplexer {
    pub(crate) fn new(raft: Arc<dyn PeerService>, services: &Arc<Services>) -> Self {
        Self { raft, services: Arc::downgrade(services) }
    }
}

impl PeerService for Multiplexer {
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let Some((number, body)) = split(&request) else { return self.raft.call(from, request) };
        match Services::find(&self.services, number) {
            Some(service) => service.call(from, body),
            None => Box::pin(ready(None)),
        }
    }

    /// The first frame chooses the service. A later frame for another service ends the stream.
    fn stream(&self, from: NodeId, mut requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        // Raft's stream is opened before the first frame arrives. Holding its service until then would let
        // an idle stream keep the data directory locked.
        let (to_raft, for_raft) = oneshot::channel::<BoxStream<'static, Bytes>>();
        let raft_requests = stream::once(for_raft).flat_map(|sent| sent.unwrap_or_else(|_| no_frames()));
        let raft_responses = self.raft.stream(from, raft_requests.boxed());
        let services = Weak::clone(&self.services);
        let responses = async move {
            let Some(first) = requests.next().await else { return no_frames() };
            let number = split(&first).map(|(number, _)| number);
            let requests = stream::iter([first]).chain(requests).boxed();
            let Some(number) = number else {
                // An error means that Raft has stopped, and then its responses end too.
                let _ = to_raft.send(requests);
                return raft_responses;
            };
            match Services::find(&services, number) {
                Some(service) => service.stream(from, bodies(number, requests)),
                None => no_frames(),
            }
        };
        stream::once(responses).flatten().boxed()
    }
}

fn no_frames() -> BoxStream<'static, Bytes> {
    stream::empty().boxed()
}

/// The bodies of the frames, up to the first that is not for this service.
fn bodies(number: u8, frames: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
    let body = move |frame: Bytes| split(&frame).filter(|(to, _)| *to == number).map(|(_, body)| body);
    frames.map(body).take_while(|body| ready(body.is_some())).filter_map(ready).boxed()
}

/// Sends requests to one service of other nodes.
pub(crate) struct ServiceLink {
    pub(crate) id: ServiceId,
    pub(crate) link: Arc<dyn PeerLink>,
}

fn prefixed(id: ServiceId, body: &[u8]) -> Bytes {
    let prefix: &[u8] = &[MARKER, id as u8];
    [prefix, body].concat().into()
}

impl PeerLink for ServiceLink {
    fn call(
        &self,
        to: &Peer,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, LinkError>> {
        self.link.call(to, channel, prefixed(self.id, &request))
    }

    fn stream(
        &self,
        to: &Peer,
        channel: Channel,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Answers, LinkError>> {
        let id = self.id;
        self.link.stream(to, channel, requests.map(move |request| prefixed(id, &request)).boxed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory_link::MemoryNetwork;

    /// Responds with its name and the request.
    struct Named(&'static str);

    fn named(name: &str, request: &[u8]) -> Bytes {
        [name.as_bytes(), request].concat().into()
    }

    impl PeerService for Named {
        fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
            Box::pin(ready(Some(named(self.0, &request))))
        }

        fn stream(&self, _: NodeId, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
            let name = self.0;
            requests.map(move |request| named(name, &request)).boxed()
        }
    }

    #[tokio::test]
    async fn calls_and_streams_reach_their_service_and_an_absent_one_refuses() {
        let (network, services) = (MemoryNetwork::default(), Arc::<Services>::default());
        let to = Peer { node: NodeId([2; 32]), peer_address: String::new(), http_address: String::new() };
        services.register(ServiceId::Node, Arc::new(Named("node ")));
        network.attach(to.node, Arc::new(Multiplexer::new(Arc::new(Named("raft ")), &services)));
        let bare: Arc<dyn PeerLink> = Arc::new(network.link(NodeId([1; 32])));
        let link = |id| -> Arc<dyn PeerLink> { Arc::new(ServiceLink { id, link: Arc::clone(&bare) }) };
        let frames = [b"x", b"y"].map(|frame| Bytes::from_static(frame));

        for (link, name) in [(Arc::clone(&bare), "raft "), (link(ServiceId::Node), "node ")] {
            assert_eq!(link.call(&to, Channel::Urgent, frames[0].clone()).await, Ok(named(name, b"x")));
            let responses = link.stream(&to, Channel::Urgent, stream::iter(frames.clone()).boxed()).await;
            let responses: Vec<_> = responses.unwrap().collect().await;
            assert_eq!(responses, [Ok(named(name, b"x")), Ok(named(name, b"y"))]);
        }

        let mixed = [prefixed(ServiceId::Node, b"x"), prefixed(ServiceId::Forward, b"y"), frames[0].clone()];
        let responses = bare.stream(&to, Channel::Urgent, stream::iter(mixed).boxed()).await.unwrap();
        assert_eq!(responses.collect::<Vec<_>>().await, [Ok(named("node ", b"x"))]);

        let refused = Err(LinkError::Refused { node: to.node });
        assert_eq!(link(ServiceId::Version).call(&to, Channel::Urgent, Bytes::new()).await, refused);
        services.clear();
        assert_eq!(link(ServiceId::Node).call(&to, Channel::Urgent, Bytes::new()).await, refused);
    }
}
