//! What the nodes report about each other.

use std::assert_matches;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tensor_cluster::link::PeerService;
use tensor_gossip::members::{Partition, State};
use tensor_gossip::service::GossipError;
use tensor_gossip::service::{Gossip, Host};
use tensor_gossip::store::Store;
use tokio::time::sleep;

use super::cluster::{Cluster, World, until};

/// Node 2, as node `n` sees it.
fn last_seen_by(cluster: &Cluster, n: usize) -> State {
    cluster.nodes[n].members().members[2].state
}

async fn last_becomes(cluster: &Cluster, state: State) {
    until(state.name(), || (0..2).all(|n| last_seen_by(cluster, n) == state)).await;
}

#[tokio::test(start_paused = true)]
async fn a_silent_member_becomes_suspect_then_failed_and_then_returns() {
    let cluster = Cluster::start(3);
    until("a round trip", || cluster.nodes[0].members().members[2].rtt.is_some()).await;
    cluster.isolate(2);
    last_becomes(&cluster, State::Suspect).await;
    last_becomes(&cluster, State::Failed).await;
    let partitions = [0, 2].map(|n| cluster.nodes[n].members().partition);
    assert_eq!(partitions, [Partition::QuorumReachable, Partition::QuorumLost]);

    cluster.network.heal();
    last_becomes(&cluster, State::Healthy).await;
    assert!(cluster.nodes[0].members().members[2].incarnation > 0);
}

#[tokio::test(start_paused = true)]
async fn a_member_leaves_and_is_reported_at_its_new_address_until_that_is_registered() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[2].shutdown().await;
    assert_eq!([0, 1].map(|n| last_seen_by(&cluster, n)), [State::Left; 2]);

    let mut config = cluster.config(2);
    config.me.peer_address = "elsewhere:7000".to_owned();
    let moved = config.me.clone();
    cluster.nodes[2] = cluster.launch(2, config, Store::in_memory(9));
    last_becomes(&cluster, State::Healthy).await;
    let reports = || cluster.world.moved.lock().unwrap().clone();
    until("repeated reports", || reports().len() > 6).await;
    assert!(reports().iter().all(|peer| *peer == moved));

    cluster.world.members.lock().unwrap()[2].peer = moved;
    let before = reports().len();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(reports().len(), before);
}

/// A node whose gossip has not started.
struct Refusing;

impl PeerService for Refusing {
    fn call(&self, _: NodeId, _: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(ready(None))
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_refuses_gossip_fails_and_catches_up_once_it_serves() {
    let mut cluster = Cluster::stopped(3);
    let launch = |cluster: &Cluster, n| cluster.launch(n, cluster.config(n), Store::in_memory(n as u64));
    cluster.network.attach(cluster.id(2), Arc::new(Refusing));
    cluster.nodes = vec![launch(&cluster, 0), launch(&cluster, 1)];
    cluster.add(0, "n", 1).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(last_seen_by(&cluster, 0), State::Failed);
    for refused in
        [cluster.nodes[1].checkpoint().await.map(drop), cluster.nodes[1].drain(cluster.id(2)).await]
    {
        assert_matches!(refused, Err(GossipError::Unsupported { node }) if node == cluster.id(2));
    }

    cluster.nodes.push(launch(&cluster, 2));
    cluster.converged().await;
    assert_eq!(cluster.nodes[1].checkpoint().await.unwrap().epoch, 1);
}

/// A node whose wall clock is seven seconds ahead.
struct Ahead(Arc<World>);

impl Host for Ahead {
    fn members(&self) -> Vec<tensor_cluster::api::Member> {
        self.0.members()
    }

    fn now_ms(&self) -> u64 {
        self.0.now_ms() + 7_000
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_is_not_heard_from_until_it_starts_and_then_its_clock_is_compared() {
    let cluster = Cluster::stopped(2);
    let first = cluster.launch(0, cluster.config(0), Store::in_memory(0));
    let seen = |by: &Gossip, n: usize| by.members().members[n].clone();
    assert!(seen(&first, 0).heard);
    assert_eq!((seen(&first, 1).state, seen(&first, 1).heard), (State::Healthy, false));
    let (store, host) = (Store::in_memory(1), Arc::new(Ahead(cluster.world.clone())));
    let second =
        Gossip::start_in_memory(cluster.config(1), cluster.identity(1), store, &cluster.network, host)
            .unwrap();
    let offsets =
        || [seen(&first, 1), seen(&second, 0)].map(|member| member.clock_offset_ms.filter(|_| member.heard));
    until("both know the other's clock", || offsets().iter().all(Option::is_some)).await;
    assert_eq!(offsets(), [Some(7_000), Some(-7_000)]);
}
