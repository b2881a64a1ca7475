//! Address changes: finds members at their new addresses, and registers this node's own.
//!
//! Addresses are in the replicated membership, and changing that needs a quorum, which needs the addresses. So
//! a node that has moved announces itself to every member. Each dials it at the new address from then on, and
//! the leader commits the change. The link authenticates the sender, so a node can move only itself. Gossip relays
//! the announcement, signed, to members that the node cannot reach.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tensor_cluster::Replica;
use tensor_cluster::api::{Member, Peer, ReplicaStatus};
use tensor_cluster::link::{Channel, PeerService};
use tensor_cluster::multiplexer::ServiceId;
use tensor_cluster::transport::KnownNodes;
use tokio::time::{sleep, timeout};

use super::Node;
use super::advertised::Advertised;
use crate::exit::{Exit, Failure};

/// Pause between announcements.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(3);

/// The new peer address of a member, as the operator gave it.
#[derive(Debug, Clone)]
pub(crate) struct MovedPeer {
    /// The node id or a prefix of it.
    prefix: String,
    address: String,
}

impl MovedPeer {
    /// Parses `NODE=HOST:PORT`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (prefix, address) = text.split_once('=').ok_or("expected NODE=HOST:PORT")?;
        if prefix.is_empty() || !prefix.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(format!("{prefix:?} is not a node id; `tensorchain node --show-id` prints one"));
        }
        let address = address.to_owned();
        let peer = Peer { node: NodeId::default(), peer_address: address.clone(), http_address: address };
        if !peer.has_sound_addresses() {
            return Err("the address must be HOST:PORT, and not a wildcard such as 0.0.0.0".to_owned());
        }
        Ok(Self { prefix: prefix.to_ascii_lowercase(), address: peer.peer_address })
    }

    fn resolve(&self, members: &[Member]) -> Result<NodeId, String> {
        let peers = members.iter().map(|member| &member.peer);
        let mut named = peers.clone().filter(|peer| peer.node.to_string().starts_with(&self.prefix));
        let problem = match (named.next(), named.next()) {
            (Some(peer), None) => return Ok(peer.node),
            (None, _) => "no member has such an id",
            _ => "several members have such an id",
        };
        let listed: Vec<_> = peers.map(|peer| format!("{} at {}", peer.node, peer.peer_address)).collect();
        Err(format!("--peer {}: {problem}; the members are {}", self.prefix, listed.join(", ")))
    }
}

impl Node {
    /// Dials the moved members at their new addresses. If there are any, or with `update_address`, it also
    /// registers this node's advertised addresses in the background.
    pub(crate) async fn relocate(
        &mut self,
        moved: &[MovedPeer],
        update_address: bool,
    ) -> Result<(), Failure> {
        // A replica that has stopped is reported by `failed`, with its exit code.
        let Ok(members) = self.replica.members().await else { return Ok(()) };
        let registered = members.iter().map(|member| &member.peer).find(|peer| peer.node == self.me.node);
        if moved.is_empty() && !update_address {
            if let Some(Peer { peer_address, http_address, .. }) =
                registered.filter(|peer| **peer != self.me && !self.advertised.has_moved())
            {
                tracing::warn!(%peer_address, %http_address, "this node is registered under other addresses than it advertises; if it has moved, start it with --update-address");
            }
            return Ok(());
        }
        let usage = |message: String| Failure::new(Exit::Usage, message);
        if registered.is_none() {
            return Err(usage(
                "--peer and --update-address need the data directory of a cluster member".to_owned(),
            ));
        }
        let mut named = Vec::new();
        for peer in moved {
            let node = peer.resolve(&members).map_err(usage)?;
            if named.contains(&node) {
                return Err(usage(format!("--peer names node {node} twice")));
            }
            if node == self.me.node && peer.address != self.me.peer_address {
                return Err(usage(format!(
                    "--peer puts this node at {}, but it advertises {}: correct --peer or --advertise-peer",
                    peer.address, self.me.peer_address
                )));
            }
            named.push(node);
            self.known.redirect(node, peer.address.clone());
        }
        // A node that knows that it has moved is doing so already.
        if !self.advertised.has_moved() {
            self.register_addresses();
        }
        Ok(())
    }

    /// Registers this node's advertised addresses in the background.
    pub(super) fn register_addresses(&mut self) {
        let (replica, advertised) = (self.replica.clone(), self.advertised.clone());
        self.tasks.run("relocation", move || register(replica.clone(), advertised.clone()).map(Ok::<_, !>));
    }
}

fn is_registered(status: &ReplicaStatus, peer: &Peer) -> bool {
    status.members.iter().any(|member| member.peer == *peer)
}

/// Announces this node's addresses until they are committed or the replica stops.
async fn register(replica: Replica, advertised: Advertised) {
    tracing::info!("registering this node's addresses; this needs a leader");
    tokio::select! {
        () = replica.stopped() => {}
        () = announce_until_committed(&replica, advertised.peer()) => {
            // The flush must not block a network thread.
            let advertised = advertised.clone();
            let _ = tokio::task::spawn_blocking(move || advertised.settle()).await;
            tracing::info!("this node's addresses are registered");
        }
    }
}

async fn announce_until_committed(replica: &Replica, me: &Peer) {
    let link = replica.link(ServiceId::Address);
    let announcement = Bytes::from(format!("{} {}", me.peer_address, me.http_address));
    // The end of the log when it first had the addresses. A later leader can still discard them.
    let mut logged = None;
    loop {
        let others = replica.status().members.into_iter().filter(|member| member.peer.node != me.node);
        let calls = others.map(|member| link.call(&member.peer, Channel::Urgent, announcement.clone()));
        // A member that misses this one gets the next.
        join_all(calls.map(|call| timeout(ANNOUNCE_TIMEOUT, call)).collect::<Vec<_>>()).await;
        commit_if_leader(replica, me).await;
        let status = replica.status();
        logged = logged.or(status.last_log).filter(|_| is_registered(&status, me));
        if let Some(logged) = logged
            && replica.read_barrier().await.is_ok_and(|committed| committed >= logged)
            && is_registered(&replica.status(), me)
        {
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Dials a member at the address that it has announced, and commits the change if this node leads.
pub(super) async fn accept(replica: Replica, known: KnownNodes, peer: Peer) {
    known.redirect(peer.node, peer.peer_address.clone());
    commit_if_leader(&replica, &peer).await;
}

async fn commit_if_leader(replica: &Replica, peer: &Peer) {
    let status = replica.status();
    if status.leads() && !is_registered(&status, peer) {
        match replica.update_addresses(peer.clone()).await {
            Ok(()) => tracing::info!(member = %peer.node, address = %peer.peer_address, "a member has moved"),
            // Usually another member's change is in progress. The announcement is repeated.
            Err(error) => {
                tracing::debug!(member = %peer.node, %error, "cannot change a member's addresses yet")
            }
        }
    }
}

/// Accepts the announcements of other members: the peer address and the HTTP address, separated by a space.
pub(super) fn serve(replica: &Replica, known: &KnownNodes) {
    let service = Announcements { replica: replica.clone(), known: known.clone() };
    replica.register(ServiceId::Address, Arc::new(service));
}

struct Announcements {
    replica: Replica,
    known: KnownNodes,
}

fn decode(node: NodeId, announcement: &[u8]) -> Option<Peer> {
    let (peer, http) = str::from_utf8(announcement).ok()?.split_once(' ')?;
    let peer = Peer { node, peer_address: peer.to_owned(), http_address: http.to_owned() };
    peer.has_sound_addresses().then_some(peer)
}

impl PeerService for Announcements {
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let (replica, known) = (self.replica.clone(), self.known.clone());
        Box::pin(async move {
            accept(replica, known, decode(from, &request)?).await;
            Some(Bytes::new())
        })
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_flags_and_announcements_are_refused() {
        assert_eq!(MovedPeer::parse("AB12=[::1]:7").unwrap().prefix, "ab12");
        for text in ["ab12", "=a:1", "first=a:1", "ab=a", "ab=0.0.0.0:1", "ab=a:0", "ab=a:99999"] {
            assert!(MovedPeer::parse(text).is_err(), "{text}");
        }
        assert!(decode(NodeId::default(), b"a:1 b:2").is_some());
        for bytes in [&b""[..], b"a:1", b"a:1 b:2 c:3", b"0.0.0.0:1 b:2", b"\xff:1 b:2"] {
            assert!(decode(NodeId::default(), bytes).is_none(), "{bytes:?}");
        }
    }
}
