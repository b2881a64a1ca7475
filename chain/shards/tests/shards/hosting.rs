//! Starting and deleting a node's replicas.

use std::sync::{Arc, mpsc};
use std::thread::{self, ThreadId};

use tensor_chain::{ChainConfig, Clock, NodeId};
use tensor_cluster::forward::Forwarder;
use tensor_cluster::memory_link::MemoryNetwork;
use tensor_cluster::{Replica, ReplicaConfig};
use tensor_shards::groups::{Shards, ShardsConfig};

/// A chain owns its clock, so this one tells which thread drops the chain.
#[derive(Debug)]
struct DropReporter(mpsc::Sender<ThreadId>);

impl Clock for DropReporter {
    fn now_ms(&self) -> u64 {
        0
    }
}

impl Drop for DropReporter {
    fn drop(&mut self) {
        self.0.send(thread::current().id()).unwrap();
    }
}

#[tokio::test]
async fn a_deleted_replica_is_not_closed_on_the_network_thread() {
    let (dir, (sender, dropped)) = (tempfile::tempdir().unwrap(), mpsc::channel());
    let replica = ReplicaConfig::new(dir.path().to_owned(), ChainConfig::default());
    let link = Arc::new(MemoryNetwork::default().link(NodeId::default()));
    let root = Replica::start(replica.clone(), link).await.unwrap();
    let mut config = ShardsConfig::new(replica);
    config.adjust =
        Some(Arc::new(move |_, config| config.chain.clock = Arc::new(DropReporter(sender.clone()))));
    let shards = Shards::start(Forwarder::new(root), config).await.unwrap();
    shards.open(1).await.unwrap();
    shards.delete(1).await.unwrap();
    assert_ne!(dropped.try_recv().unwrap(), thread::current().id());
    shards.root().replica().shutdown().await.unwrap();
}
