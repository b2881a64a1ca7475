//! Starting and deleting a node's replicas.

use std::assert_matches;
use std::fs;
use std::sync::{Arc, mpsc};
use std::thread::{self, ThreadId};

use tensor_chain::{ChainConfig, Clock, NodeId};
use tensor_cluster::forward::Forwarder;
use tensor_cluster::inventory::{Inventory, Item};
use tensor_cluster::memory_link::MemoryNetwork;
use tensor_cluster::{Replica, ReplicaConfig};
use tensor_shards::groups::{HostError, Shards, ShardsConfig, shard_dir};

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

#[tokio::test]
async fn a_missing_replica_is_lost_only_if_this_node_has_not_deleted_it() {
    let dir = tempfile::tempdir().unwrap();
    let replica = ReplicaConfig::new(dir.path().to_owned(), ChainConfig::default());
    let link = Arc::new(MemoryNetwork::default().link(NodeId::default()));
    let root = Forwarder::new(Replica::start(replica.clone(), link).await.unwrap());
    let start = || Shards::start(root.clone(), ShardsConfig::new(replica.clone()));

    let shards = start().await.unwrap();
    shards.open(1).await.unwrap();
    shards.open(2).await.unwrap();
    shards.delete(1).await.unwrap();
    shards.shutdown().await.unwrap();

    // A crash while a replica is created or deleted leaves its files without their record.
    Inventory::of(dir.path()).remove(Item::Replica(2)).unwrap();
    let shards = start().await.unwrap();
    assert_eq!(Vec::from_iter(shards.hosted().into_keys()), [0, 2]);
    assert_eq!(shards.local(2).unwrap().replica().diagnosis().lost_entries, None);
    shards.shutdown().await.unwrap();

    fs::remove_dir_all(shard_dir(dir.path(), 2)).unwrap();
    assert_matches!(start().await, Err(HostError::Lost { shard: 2, .. }));
    root.replica().shutdown().await.unwrap();
}
