//! A sharded cluster in one process.

use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tensor_chain::{ChainConfig, Parameters, TensorStore};
use tensor_cluster::api::Peer;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::memory_link::MemoryNetwork;
use tensor_cluster::{Replica, ReplicaConfig, Timing};
use tensor_shards::driver::{Driver, DriverConfig};
use tensor_shards::groups::{Shards, ShardsConfig};
use tensor_shards::map::{ShardId, shard_of};
use tensor_shards::placement::Placement;
use tokio::time::{Instant, sleep};

/// Longer than anything here takes on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

pub struct Node {
    pub shards: Shards,
    pub driver: Driver,
    pub placement: Placement,
    pub peer: Peer,
    _dir: TempDir,
}

pub struct Cluster {
    pub network: MemoryNetwork,
    pub nodes: Vec<Node>,
    config: DriverConfig,
}

impl Cluster {
    /// One node that holds all shards. With a count of 1 the cluster is not sharded.
    pub async fn of(count: ShardId, config: DriverConfig) -> Self {
        let mut cluster = Self { network: MemoryNetwork::default(), nodes: Vec::new(), config };
        let node = cluster.start().await;
        node.shards.root().replica().initialize_with(node.peer.clone(), Parameters::default()).await.unwrap();
        if count > 1 {
            node.placement.create(count).await.unwrap();
        }
        cluster.nodes.push(node);
        cluster
    }

    /// Adds a learner of shard 0, which holds no other shard. Node 0 must lead shard 0.
    pub async fn join(&mut self) {
        let (node, first) = (self.start().await, &self.nodes[0].shards);
        first.root().replica().add_learner(node.peer.clone()).await.unwrap();
        until("the new node has the map", async || node.shards.count() == first.count()).await;
        self.nodes.push(node);
    }

    /// A key in the given shard.
    pub fn key(&self, name: &str, shard: ShardId) -> String {
        let count = self.nodes[0].shards.count();
        (0..).map(|number| format!("{name}{number}")).find(|key| shard_of(key, count) == shard).unwrap()
    }

    pub async fn shutdown(self) {
        for node in &self.nodes {
            node.shards.shutdown().await.unwrap();
            node.shards.root().replica().shutdown().await.unwrap();
        }
    }

    async fn start(&self) -> Node {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let node = TensorStore::open_replicated(&data).unwrap().identity().unwrap().node_id();
        let address = |what: &str| format!("{what}-{}:1", self.nodes.len());
        let peer = Peer { node, peer_address: address("peer"), http_address: address("http") };
        let config = ReplicaConfig {
            // A busy machine must cause no election and no timeout.
            timing: Timing { election_min_ms: 5_000, election_max_ms: 10_000, heartbeat_ms: 50 },
            write_timeout: DEADLINE,
            read_timeout: DEADLINE,
            ..ReplicaConfig::new(data, ChainConfig::default())
        };
        let root = Replica::start(config.clone(), Arc::new(self.network.link(node))).await.unwrap();
        self.network.attach(node, root.service());
        let mut config = ShardsConfig::new(config);
        config.lock_wait = DEADLINE;
        let shards = Shards::start(Forwarder::new(root), config).await.unwrap();
        let (driver, placement) =
            (Driver::new(shards.clone(), self.config.clone()), Placement::new(shards.clone()));
        let running = driver.clone();
        tokio::spawn(async move { running.run().await });
        tokio::spawn(placement.clone().run());
        Node { shards, driver, placement, peer, _dir: dir }
    }
}

/// Polls a condition until it holds.
pub async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let began = Instant::now();
    while !holds().await {
        if began.elapsed() > DEADLINE {
            panic!("timed out waiting until {what}");
        }
        sleep(Duration::from_millis(10)).await;
    }
}
