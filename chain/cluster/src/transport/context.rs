//! State shared by all connections of a node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tensor_chain::{ChainId, Identity, NodeId};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::config::TransportConfig;
use super::connection::Bindings;
use super::frame::Binding;
use super::known_nodes::KnownNodes;
use super::rate_limiter::PeerRateLimiter;

pub(super) struct Context {
    pub(super) identity: Arc<Identity>,
    pub(super) node: NodeId,
    pub(super) cluster: ChainId,
    pub(super) known: KnownNodes,
    pub(super) config: TransportConfig,
    /// Everything that runs for the transport.
    pub(super) tasks: TaskTracker,
    /// Says that the transport shuts down.
    pub(super) closing: CancellationToken,
    rate_limiters: Mutex<BTreeMap<NodeId, Arc<PeerRateLimiter>>>,
}

impl Context {
    pub(super) fn new(
        identity: Arc<Identity>,
        cluster: ChainId,
        known: KnownNodes,
        config: TransportConfig,
    ) -> Arc<Self> {
        Arc::new(Self {
            node: identity.node_id(),
            identity,
            cluster,
            known,
            config,
            tasks: TaskTracker::new(),
            closing: CancellationToken::new(),
            rate_limiters: Mutex::default(),
        })
    }

    /// Returns a peer's rate limiter, which all its connections share.
    pub(super) fn rate_limiter(&self, peer: NodeId) -> Arc<PeerRateLimiter> {
        let mut rate_limiters = self.rate_limiters.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(rate_limiters.entry(peer).or_insert_with(|| Arc::new(PeerRateLimiter::new(&self.config))))
    }

    /// The bindings of frames between this node and a peer.
    pub(super) fn bindings(&self, peer: NodeId) -> Bindings {
        Bindings {
            outgoing: Binding::new(self.cluster, self.node, peer),
            incoming: Binding::new(self.cluster, peer, self.node),
        }
    }
}
