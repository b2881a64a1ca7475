//! Creating shards, and moving their replicas as nodes come and go.

use std::assert_matches;
use std::collections::BTreeSet;

use tensor_chain::{Changeset, NodeId, Operation};
use tensor_cluster::api::{AdminError, Write};
use tensor_cluster::forward::Caller;
use tensor_shards::driver::DriverConfig;
use tensor_shards::groups::shard_dir;
use tensor_shards::map::ShardId;
use tensor_shards::placement::{PlacementError, REPLICAS, rank};

use crate::common::{Cluster, DEADLINE, Node, until};

const SHARDS: ShardId = 3;

async fn put(node: &Node, key: &str) {
    let changeset = Changeset::single(Operation::Put { key: key.to_owned(), data: key.into() }).unwrap();
    let writes = vec![Write { changeset, session: None }];
    node.shards.submit(node.shards.shard_of(key), Caller::Trusted, writes).await.unwrap().remove(0).unwrap();
}

/// Waits until each shard but 0 has these voters, and no other running member has its files.
async fn await_voters(cluster: &Cluster, voters: impl Fn(ShardId) -> BTreeSet<NodeId>) {
    until("the replicas have moved", async || {
        cluster.nodes[0].placement.status().await.iter().skip(1).all(|status| {
            let wanted = voters(status.shard);
            let has_files = |node: &Node| shard_dir(&node.shards.config().replica.dir, status.shard).exists();
            status.settled
                && status.learners.is_empty()
                && status.voters.iter().eq(&wanted)
                && cluster.nodes.iter().all(|node| has_files(node) == wanted.contains(&node.peer.node))
        })
    })
    .await;
}

fn ids(nodes: &[Node]) -> BTreeSet<NodeId> {
    nodes.iter().map(|node| node.peer.node).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn replicas_follow_the_members_and_keep_their_data() {
    let mut cluster = Cluster::of(SHARDS, DriverConfig::default()).await;
    let keys: Vec<_> = (0..SHARDS).map(|shard| cluster.key("key", shard)).collect();
    for key in &keys {
        put(&cluster.nodes[0], key).await;
    }
    for _ in 0..3 {
        cluster.join().await;
    }
    let (first, root) = (&cluster.nodes[0].placement, cluster.nodes[0].shards.root().replica());
    // A voter gets replicas by itself, and a learner only from a rebalance.
    until("node 1 is promoted", async || root.promote(cluster.nodes[1].peer.node).await.is_ok()).await;
    await_voters(&cluster, |_| ids(&cluster.nodes[..2])).await;

    let preferred = |shard| rank(shard, ids(&cluster.nodes)).into_iter().take(REPLICAS).collect();
    assert_eq!(first.rebalance().await.unwrap().len(), 2);
    await_voters(&cluster, preferred).await;
    assert_eq!(first.rebalance().await, Ok(Vec::new()));

    // The node that created the groups gives them up, and later gets some of them back.
    first.evacuate(root.node(), DEADLINE).await.unwrap();
    await_voters(&cluster, |_| ids(&cluster.nodes[1..])).await;
    first.rebalance().await.unwrap();
    await_voters(&cluster, preferred).await;
    for (node, key) in cluster.nodes.iter().flat_map(|node| keys.iter().map(move |key| (node, key))) {
        assert_eq!(node.shards.read(key).await, Ok(Some(key.clone().into_bytes())));
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_new_replica_votes_only_once_it_has_applied_the_log() {
    const BLOCKS: u64 = 600;
    let mut cluster = Cluster::of(2, DriverConfig::default()).await;
    let key = cluster.key("key", 1);
    for _ in 0..BLOCKS {
        put(&cluster.nodes[0], &key).await;
    }
    cluster.join().await;
    cluster.nodes[0].placement.rebalance().await.unwrap();
    let status = |node: usize| cluster.nodes[node].shards.local(1).unwrap().replica().status();
    until("the new replica votes", async || status(0).members.iter().filter(|m| m.voter).count() == 2).await;
    let height = status(1).height.0;
    assert!(height + 100 > BLOCKS, "it is at block {height}");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_replicas_of_a_dead_node_are_replaced_when_it_is_removed() {
    let mut cluster = Cluster::of(2, DriverConfig::default()).await;
    cluster.join().await;
    cluster.join().await;
    cluster.nodes[0].placement.rebalance().await.unwrap();
    await_voters(&cluster, |_| ids(&cluster.nodes)).await;
    cluster.join().await;
    let key = cluster.key("key", 1);
    put(&cluster.nodes[0], &key).await;
    // A follower, to spare the test an election.
    let leader = cluster.nodes[0].placement.status().await[1].leader;
    let dead = cluster.nodes.remove(if leader == Some(cluster.nodes[1].peer.node) { 2 } else { 1 });
    cluster.network.detach(dead.peer.node);
    dead.shards.shutdown().await.unwrap();
    dead.shards.root().replica().shutdown().await.unwrap();

    let first = &cluster.nodes[0];
    first.placement.evacuate(dead.peer.node, DEADLINE).await.unwrap();
    first.shards.root().replica().remove(dead.peer.node).await.unwrap();
    await_voters(&cluster, |_| ids(&cluster.nodes)).await;
    assert_eq!(cluster.nodes[2].shards.read(&key).await, Ok(Some(key.into_bytes())));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_new_cluster_gets_shards_and_only_once() {
    let plain = Cluster::of(1, DriverConfig::default()).await;
    let node = &plain.nodes[0];
    assert_eq!(node.placement.create(1).await, Err(PlacementError::Count(1)));
    assert_eq!(node.placement.create(65).await, Err(PlacementError::Count(65)));
    assert_eq!(node.placement.rebalance().await, Err(PlacementError::NotSharded));
    put(node, "key").await;
    assert_eq!(node.placement.create(2).await, Err(PlacementError::InUse));
    let status = node.placement.status().await;
    assert_matches!(&status[..], [only] if only.settled && only.bytes > Some(0), "{status:?}");
    plain.shutdown().await;

    let mut sharded = Cluster::of(2, DriverConfig::default()).await;
    sharded.join().await;
    let (first, second) = (&sharded.nodes[0], &sharded.nodes[1]);
    assert_eq!(first.placement.create(2).await, Err(AdminError::AlreadyInitialized.into()));
    assert_eq!(first.placement.create(3).await, Err(PlacementError::OtherCount(2)));
    let elsewhere = AdminError::NotLeader { leader: Some(first.peer.clone()) };
    assert_eq!(second.placement.rebalance().await, Err(elsewhere.into()));
    sharded.network.detach(second.peer.node);
    assert_eq!(first.placement.rebalance().await, Err(PlacementError::Unreachable(second.peer.node)));
    sharded.shutdown().await;
}
