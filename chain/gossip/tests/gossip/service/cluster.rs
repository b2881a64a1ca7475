//! A few nodes on one in-memory network, with a membership that the test controls.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tensor_chain::identity::Identity;
use tensor_chain::{GlobalCodebook, NodeId};
use tensor_cluster::api::{Member, Peer};
use tensor_cluster::memory_link::MemoryNetwork;
use tensor_gossip::crdt::{Operation, Value};
use tensor_gossip::service::{Config, Gossip, Host};
use tensor_gossip::store::Store;
use tokio::time::{Instant, sleep};

/// What Raft and the chain would tell every node.
pub struct World {
    pub members: Mutex<Vec<Member>>,
    pub codebook: Mutex<Option<Arc<GlobalCodebook>>>,
    pub moved: Mutex<Vec<Peer>>,
    started: Instant,
}

impl Host for World {
    fn members(&self) -> Vec<Member> {
        self.members.lock().unwrap().clone()
    }

    fn codebook(&self) -> Option<Arc<GlobalCodebook>> {
        self.codebook.lock().unwrap().clone()
    }

    fn moved(&self, peer: &Peer) {
        self.moved.lock().unwrap().push(peer.clone());
    }

    fn now_ms(&self) -> u64 {
        1_700_000_000_000 + self.started.elapsed().as_millis() as u64
    }
}

pub struct Cluster {
    pub network: MemoryNetwork,
    pub world: Arc<World>,
    pub nodes: Vec<Gossip>,
    /// In order of node id, so that node 0 coordinates checkpoints.
    identities: Vec<Arc<Identity>>,
}

impl Cluster {
    /// `size` members, none of them started.
    pub fn stopped(size: u8) -> Self {
        let mut identities: Vec<_> = (1..=size).map(|n| Arc::new(Identity::from_bytes(&[n; 32]))).collect();
        identities.sort_by_key(|identity| identity.node_id());
        let world = World {
            members: Mutex::default(),
            codebook: Mutex::default(),
            moved: Mutex::default(),
            started: Instant::now(),
        };
        let cluster =
            Self { network: MemoryNetwork::default(), world: Arc::new(world), nodes: Vec::new(), identities };
        let members = (0..usize::from(size)).map(|n| Member { peer: cluster.config(n).me, voter: true });
        *cluster.world.members.lock().unwrap() = members.collect();
        cluster
    }

    pub fn start(size: u8) -> Self {
        Self::start_with(size, |_| {})
    }

    pub fn start_with(size: u8, change: impl Fn(&mut Config)) -> Self {
        let mut cluster = Self::stopped(size);
        for n in 0..usize::from(size) {
            let mut config = cluster.config(n);
            change(&mut config);
            cluster.nodes.push(cluster.launch(n, config, Store::in_memory(n as u64)));
        }
        cluster
    }

    pub fn id(&self, n: usize) -> NodeId {
        self.identities[n].node_id()
    }

    pub fn identity(&self, n: usize) -> Arc<Identity> {
        Arc::clone(&self.identities[n])
    }

    pub fn config(&self, n: usize) -> Config {
        let (peer_address, http_address) = (format!("node{n}:7000"), format!("node{n}:8000"));
        let mut config = Config::new(Peer { node: self.id(n), peer_address, http_address });
        (config.seed, config.inline_io) = (Some(n as u64), true);
        config
    }

    pub fn launch(&self, n: usize, config: Config, store: Store) -> Gossip {
        Gossip::start_in_memory(config, self.identity(n), store, &self.network, self.world.clone()).unwrap()
    }

    pub fn isolate(&self, n: usize) {
        (0..self.identities.len()).for_each(|other| self.network.cut(self.id(n), self.id(other)));
    }

    pub fn remove(&self, n: usize) {
        self.world.members.lock().unwrap().retain(|member| member.peer.node != self.id(n));
    }

    pub async fn add(&self, n: usize, key: &str, amount: i64) {
        self.nodes[n].write(key, Operation::Add(amount), None).await.unwrap();
    }

    pub fn value(&self, n: usize, key: &str) -> Option<Value> {
        self.nodes[n].get(key).and_then(|entry| entry.value())
    }

    pub async fn converged(&self) {
        let root = |node: &Gossip| node.status().root;
        until("equal roots", || self.nodes.iter().all(|node| root(node) == root(&self.nodes[0]))).await;
    }
}

/// Lets time pass until the condition holds.
pub async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        sleep(Duration::from_millis(10)).await;
    }
}
