//! The default timing over TCP and TLS, through proxies that delay every byte.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tempfile::TempDir;
use tensor_chain::{ChainConfig, ChainId, Identity, TensorStore};
use tensor_cluster::api::{Peer, SubmitError};
use tensor_cluster::transport::{KnownNodes, Transport, TransportConfig};
use tensor_cluster::{Replica, ReplicaConfig, Timing};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until};

use crate::common::{put, until_async};

/// The round trip of all links, in milliseconds.
type RoundTrip = Arc<AtomicU64>;

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, round_trip: RoundTrip) {
    let (queue, mut queued) = tokio::sync::mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(len @ 1..) = from.read(&mut buffer).await {
            let due = Instant::now() + Duration::from_millis(round_trip.load(Ordering::Relaxed) / 2);
            let _ = queue.send((due, buffer[..len].to_vec()));
        }
    };
    let write = async move {
        while let Some((due, bytes)) = queued.recv().await {
            sleep_until(due).await;
            let _ = to.write_all(&bytes).await;
        }
    };
    tokio::join!(read, write);
}

async fn proxy(listener: TcpListener, target: SocketAddr, round_trip: RoundTrip) {
    while let Ok((near, _)) = listener.accept().await {
        let Ok(far) = TcpStream::connect(target).await else { continue };
        let [(near_in, near_out), (far_in, far_out)] = [near, far].map(|stream| {
            stream.set_nodelay(true).unwrap();
            stream.into_split()
        });
        tokio::spawn(delay(near_in, far_out, Arc::clone(&round_trip)));
        tokio::spawn(delay(far_in, near_out, Arc::clone(&round_trip)));
    }
}

struct Node {
    replica: Replica,
    transport: Transport,
    _dir: TempDir,
}

impl Node {
    async fn stop(self) {
        self.replica.shutdown().await.unwrap();
        self.transport.shutdown().await;
    }
}

async fn cluster(round_trip: &RoundTrip) -> Vec<Node> {
    let (known, mut nodes, mut peers) = (KnownNodes::default(), Vec::new(), Vec::new());
    for _ in 0..3 {
        let dir = tempfile::tempdir().unwrap();
        drop(TensorStore::open_replicated(dir.path()).unwrap());
        let identity = Arc::new(Identity::load_or_create(dir.path().join("identity.key")).unwrap());
        let transport = Transport::new(identity, ChainId([1; 32]), known.clone(), TransportConfig::default());
        let config = ReplicaConfig {
            look_every: Duration::from_millis(200),
            ..ReplicaConfig::new(dir.path(), ChainConfig::default())
        };
        let replica = Replica::start(config, Arc::new(transport.clone())).await.unwrap();
        let (front, back) = (TcpListener::bind("127.0.0.1:0").await, TcpListener::bind("127.0.0.1:0").await);
        let (front, back) = (front.unwrap(), back.unwrap());
        let address = front.local_addr().unwrap().to_string();
        peers.push(Peer { node: replica.node(), peer_address: address.clone(), http_address: address });
        tokio::spawn(proxy(front, back.local_addr().unwrap(), Arc::clone(round_trip)));
        transport.listen(back, replica.service()).unwrap();
        nodes.push(Node { replica, transport, _dir: dir });
    }
    known.set(peers.iter().map(|peer| peer.node));
    nodes[0].replica.initialize(peers).await.unwrap();
    nodes
}

/// Writes through whichever node leads, and reads the value linearizably on each node.
async fn write_and_read(nodes: &[Node], key: &str) {
    until_async("a write is committed", async || {
        let Some(leader) = nodes.iter().find(|node| node.replica.status().leads()) else { return false };
        let outcome = leader.replica.submit(put(key, "value", None)).await;
        assert!(!matches!(outcome, Err(SubmitError::Refused(_))), "{outcome:?}");
        outcome.is_ok()
    })
    .await;
    for node in nodes {
        until_async("a read is confirmed", async || node.replica.read_barrier().await.is_ok()).await;
        assert_eq!(node.replica.chain().get(key).unwrap().as_deref(), Some(&b"value"[..]));
    }
}

async fn await_measured(nodes: &[Node], at_least: Duration) {
    until_async("each node has measured the others", async || {
        nodes.iter().map(|node| node.replica.diagnosis().round_trips).all(|measured| {
            measured.len() == nodes.len() - 1 && measured.values().all(|time| *time >= at_least)
        })
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow tier"]
async fn the_default_timing_serves_and_fails_over_at_a_round_trip_of_100_ms() {
    let limit = Timing::default().max_round_trip();
    assert_eq!(limit, Duration::from_millis(100));
    let mut nodes = cluster(&Arc::new(AtomicU64::new(100))).await;
    write_and_read(&nodes, "first").await;
    await_measured(&nodes, limit).await;
    // With no writes, only heartbeats can renew the leader's lease.
    let idle = std::time::Instant::now();
    until_async("heartbeats alone keep a leader's quorum", async || {
        let mut acked = nodes.iter().filter_map(|node| node.replica.statistics().quorum_acked);
        acked.any(|age| idle.elapsed() > age + Duration::from_secs(1))
    })
    .await;
    write_and_read(&nodes, "after a pause").await;

    let leader = nodes.iter().position(|node| node.replica.status().leads()).unwrap_or(0);
    nodes.remove(leader).stop().await;
    write_and_read(&nodes, "after a failover").await;
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow tier"]
async fn a_link_too_slow_for_any_election_is_still_measured() {
    let round_trip = Arc::new(AtomicU64::new(300));
    let nodes = cluster(&round_trip).await;
    // Only the first node knows the members: no leader has told the others.
    until_async("the candidate has measured the others", async || {
        nodes[0].replica.diagnosis().farthest().is_some_and(|(_, time)| time >= Duration::from_millis(300))
    })
    .await;
    assert_eq!(nodes[0].replica.status().leader, None);
    round_trip.store(0, Ordering::Relaxed);
    write_and_read(&nodes, "key").await;
    for node in nodes {
        node.stop().await;
    }
}
