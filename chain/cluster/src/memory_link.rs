//! An in-process network with partitions and delays, for tests and simulations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt};
use tensor_chain::NodeId;
use tokio_util::sync::CancellationToken;

use crate::api::Peer;
use crate::link::{Answers, Channel, LinkError, PeerLink, PeerService};

/// The nodes of one process and the links between them.
#[derive(Clone, Default)]
pub struct MemoryNetwork(Arc<Mutex<Links>>);

#[derive(Default)]
struct Links {
    nodes: BTreeMap<NodeId, Arc<dyn PeerService>>,
    /// The (sender, receiver) pairs whose messages are dropped, including responses.
    cut: BTreeSet<(NodeId, NodeId)>,
    /// The (sender, receiver) pairs whose messages are held, each with the token that releases them.
    held: BTreeMap<(NodeId, NodeId), CancellationToken>,
}

impl fmt::Debug for MemoryNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let links = self.lock();
        f.debug_struct("MemoryNetwork").field("nodes", &links.nodes.keys()).field("cut", &links.cut).finish()
    }
}

impl MemoryNetwork {
    /// Registers a node's service, replacing any earlier one.
    pub fn attach(&self, node: NodeId, service: Arc<dyn PeerService>) {
        self.lock().nodes.insert(node, service);
    }

    /// Removes a node from the network.
    pub fn detach(&self, node: NodeId) {
        self.lock().nodes.remove(&node);
    }

    /// Partitions two nodes from each other, in both directions.
    pub fn cut(&self, a: NodeId, b: NodeId) {
        self.lock().cut.extend([(a, b), (b, a)]);
    }

    /// Removes all partitions.
    pub fn heal(&self) {
        self.lock().cut.clear();
    }

    /// Delays all requests and responses from one node to another until the returned guard is dropped.
    #[must_use]
    pub fn hold(&self, from: NodeId, to: NodeId) -> impl Drop + use<> {
        let end = CancellationToken::new();
        self.lock().held.insert((from, to), end.clone());
        end.drop_guard()
    }

    /// A message, when it is not held up any more.
    async fn carry<T>(self, from: NodeId, to: NodeId, message: T) -> T {
        let held = self.lock().held.get(&(from, to)).cloned();
        if let Some(end) = held {
            end.cancelled().await;
        }
        message
    }

    /// Returns the link through which `node` reaches the others.
    #[must_use]
    pub fn link(&self, node: NodeId) -> MemoryLink {
        MemoryLink { network: self.clone(), node }
    }

    fn find(&self, from: NodeId, to: NodeId) -> Option<Arc<dyn PeerService>> {
        let links = self.lock();
        links.nodes.get(&to).filter(|_| !links.cut.contains(&(from, to))).cloned()
    }

    /// Nothing that can panic runs under the lock.
    fn lock(&self) -> MutexGuard<'_, Links> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One node's [`PeerLink`] in a [`MemoryNetwork`].
#[derive(Debug, Clone)]
pub struct MemoryLink {
    network: MemoryNetwork,
    node: NodeId,
}

impl PeerLink for MemoryLink {
    fn call(&self, to: &Peer, _: Channel, request: Bytes) -> BoxFuture<'static, Result<Bytes, LinkError>> {
        let (network, from, to) = (self.network.clone(), self.node, to.node);
        Box::pin(async move {
            let service = network.find(from, to).ok_or_else(|| unreachable(to))?;
            let answer = service.call(from, network.clone().carry(from, to, request).await).await;
            let answer = network.clone().carry(to, from, answer).await;
            network.find(from, to).ok_or_else(|| lost(to))?;
            answer.ok_or(LinkError::Refused { node: to })
        })
    }

    fn stream(
        &self,
        to: &Peer,
        _: Channel,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Answers, LinkError>> {
        let (network, from, to) = (self.network.clone(), self.node, to.node);
        Box::pin(async move {
            let service = network.find(from, to).ok_or_else(|| unreachable(to))?;
            let carry = |from, to| {
                let network = network.clone();
                move |message| network.clone().carry(from, to, message)
            };
            let (there, requests) = (network.clone(), requests.then(carry(from, to)));
            let arriving =
                requests.take_while(move |_| std::future::ready(there.find(from, to).is_some())).boxed();
            let answers = service.stream(from, arriving).then(carry(to, from));
            let back = move |answer| network.find(from, to).map(|_| answer).ok_or_else(|| lost(to));
            Ok(answers.map(back).boxed())
        })
    }
}

fn unreachable(node: NodeId) -> LinkError {
    LinkError::Unreachable { node, reason: "not attached, or partitioned".to_owned() }
}

fn lost(node: NodeId) -> LinkError {
    LinkError::Lost { node, reason: "cut".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream;

    /// Answers every frame with itself.
    struct Echo;

    impl PeerService for Echo {
        fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
            Box::pin(async move { Some(request) })
        }

        fn stream(&self, _: NodeId, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
            requests
        }
    }

    fn peer(node: NodeId) -> Peer {
        Peer { node, peer_address: String::new(), http_address: String::new() }
    }

    #[tokio::test]
    async fn what_is_cut_gets_nothing_through_and_what_is_healed_does() {
        let (network, [a, b]) = (MemoryNetwork::default(), [1, 2].map(|byte| NodeId([byte; 32])));
        network.attach(b, Arc::new(Echo));
        let link = network.link(a);
        let call = || link.call(&peer(b), Channel::Urgent, Bytes::from_static(b"x"));
        assert_eq!(call().await, Ok(Bytes::from_static(b"x")));
        network.cut(b, a);
        assert_eq!(call().await, Err(unreachable(b)));
        network.heal();
        assert_eq!(call().await, Ok(Bytes::from_static(b"x")));
        network.detach(b);
        assert_eq!(call().await, Err(unreachable(b)));
    }

    #[tokio::test]
    async fn a_stream_of_answers_ends_with_the_requests() {
        let (network, [a, b]) = (MemoryNetwork::default(), [1, 2].map(|byte| NodeId([byte; 32])));
        network.attach(b, Arc::new(Echo));
        let frames = [b"x", b"y", b"z"].map(|frame| Bytes::from_static(frame));
        let link = network.link(a);
        let answers =
            link.stream(&peer(b), Channel::Urgent, stream::iter(frames.clone()).boxed()).await.unwrap();
        assert_eq!(answers.map(Result::unwrap).collect::<Vec<_>>().await, frames);
    }
}
