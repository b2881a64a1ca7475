//! Checkpoints need every member, and what they collect stays deleted.

use std::assert_matches;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tensor_cluster::api::Member;
use tensor_gossip::crdt::Value;
use tensor_gossip::service::{Gossip, GossipError, Host};
use tensor_gossip::store::Store;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, until};

fn epoch(node: &Gossip) -> u64 {
    node.status().checkpoint.map_or(0, |checkpoint| checkpoint.epoch)
}

#[tokio::test(start_paused = true)]
async fn concurrent_requests_at_all_nodes_get_one_epoch_each() {
    let cluster = Cluster::start(3);
    let replicas: Vec<_> = cluster.nodes.iter().map(|node| node.status().replica).collect();
    for n in 0..3 {
        cluster.add(n, "n", 1).await;
    }
    let made = join_all(cluster.nodes.iter().map(Gossip::checkpoint)).await;
    let mut made: Vec<_> = made.into_iter().map(Result::unwrap).collect();
    made.sort_by_key(|checkpoint| checkpoint.epoch);
    assert_eq!(made.iter().map(|checkpoint| checkpoint.epoch).collect::<Vec<_>>(), [1, 2, 3]);
    for (n, replica) in replicas.into_iter().enumerate() {
        let status = cluster.nodes[n].status();
        assert_eq!((status.root, status.replica), (made[2].root, replica));
        assert_eq!(status.checkpoint.as_ref(), made.last());
        assert_eq!(cluster.value(n, "n"), Some(Value::Counter(3)));
    }
}

/// In real time and on several threads, because in virtual time no write could fall between two steps.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkpoints_succeed_under_load_and_lose_no_write() {
    let cluster = &Cluster::start_with(3, |config| config.inline_io = false);
    let (done, acknowledged) = (&Cell::new(false), &Cell::new(0));
    let writer = |n| async move {
        while !done.get() {
            cluster.add(n, "n", 1).await;
            cluster.add(n, "scratch", 1).await;
            cluster.nodes[n].delete("scratch").await.unwrap();
            acknowledged.set(acknowledged.get() + 1);
        }
    };
    let checkpoints = async {
        for round in 1..=5 {
            let before = acknowledged.get();
            until("more writes", || acknowledged.get() > before + 6).await;
            assert_eq!(cluster.nodes[1].checkpoint().await.unwrap().epoch, round);
        }
        done.set(true);
    };
    tokio::join!(join_all((0..3).map(writer)), checkpoints);
    cluster.nodes[2].checkpoint().await.unwrap();
    for n in 0..3 {
        assert_eq!(cluster.value(n, "n"), Some(Value::Counter(acknowledged.get())));
        assert_eq!(cluster.value(n, "scratch"), None);
    }
}

#[tokio::test(start_paused = true)]
async fn tombstones_are_collected_only_when_every_member_takes_part() {
    let cluster = Cluster::start(3);
    let empty = cluster.nodes[0].status().root;
    cluster.add(2, "n", 1).await;
    cluster.converged().await;
    cluster.isolate(2);
    cluster.nodes[1].delete("n").await.unwrap();
    let refused = cluster.nodes[1].checkpoint().await;
    assert_matches!(refused, Err(GossipError::Unreachable { node }) if node == cluster.id(2));
    sleep(Duration::from_secs(70)).await;
    assert_eq!((epoch(&cluster.nodes[0]), cluster.nodes[0].statistics().checkpoints_failed), (0, 2));
    assert_ne!(cluster.nodes[0].status().root, empty);

    cluster.network.heal();
    until("a checkpoint", || cluster.nodes.iter().all(|node| epoch(node) == 1)).await;
    assert!(cluster.nodes.iter().all(|node| node.status().root == empty));
    sleep(Duration::from_secs(70)).await;
    assert_eq!(epoch(&cluster.nodes[0]), 1, "there was nothing more to collect");
}

#[tokio::test(start_paused = true)]
async fn a_restored_backup_brings_nothing_back_and_keeps_its_new_writes() {
    // Node 0 is the coordinator, which must not reuse an epoch.
    for n in [0, 2] {
        let (mut cluster, dir) = (Cluster::start(3), tempfile::tempdir().unwrap());
        cluster.add(n, "deleted", 1).await;
        cluster.add(n, "kept", 1).await;
        let backup = cluster.nodes[n].export().await.unwrap();
        cluster.add(n, "kept", 2).await;
        cluster.nodes[n].delete("deleted").await.unwrap();
        cluster.nodes[1].checkpoint().await.unwrap();

        cluster.nodes[n].shutdown().await;
        cluster.isolate(n);
        let restored = dir.path().join("crdt");
        Store::restore(&restored, &backup).unwrap();
        cluster.nodes[n] = cluster.launch(n, cluster.config(n), Store::open(&restored).unwrap());
        assert_eq!(cluster.value(n, "deleted"), Some(Value::Counter(1)));
        cluster.add(n, "kept", 4).await;
        cluster.network.heal();
        assert_eq!(cluster.nodes[1].checkpoint().await.unwrap().epoch, 2);
        for n in 0..3 {
            assert_eq!(
                (cluster.value(n, "deleted"), cluster.value(n, "kept")),
                (None, Some(Value::Counter(7)))
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_coordinator_holds_writes_and_only_briefly() {
    let cluster = Cluster::start(3);
    let (service, hold) = (cluster.nodes[2].repair_service(), Bytes::from_static(&[3]));
    for (from, delay) in [(1, Duration::ZERO), (0, Duration::from_secs(2))] {
        service.call(cluster.id(from), hold.clone()).await.unwrap();
        let started = Instant::now();
        cluster.add(2, "n", 1).await;
        assert_eq!(started.elapsed(), delay);
    }
    for junk in [&[][..], &[200], &[4, 1]] {
        assert_eq!(service.call(cluster.id(0), Bytes::copy_from_slice(junk)).await, None);
    }
    assert_eq!(cluster.nodes[2].statistics().messages_refused, 4);
}

#[tokio::test(start_paused = true)]
async fn a_coordinator_that_has_not_heard_of_a_new_member_makes_no_checkpoint() {
    struct Lagging(Vec<Member>);

    impl Host for Lagging {
        fn members(&self) -> Vec<Member> {
            self.0.clone()
        }
    }

    let mut cluster = Cluster::stopped(3);
    let (store, host) = (Store::in_memory(0), Arc::new(Lagging(cluster.world.members()[..2].to_vec())));
    let coordinator =
        Gossip::start_in_memory(cluster.config(0), cluster.identity(0), store, &cluster.network, host);
    cluster.nodes = vec![coordinator.unwrap(), cluster.launch(1, cluster.config(1), Store::in_memory(1))];
    let refused = cluster.nodes[0].checkpoint().await;
    assert_matches!(refused, Err(GossipError::Diverged { node }) if node == cluster.id(1));
    cluster.remove(2);
    assert_eq!(cluster.nodes[0].checkpoint().await.unwrap().epoch, 1);
}

#[tokio::test(start_paused = true)]
async fn checkpoints_that_miss_a_member_never_delay_a_write() {
    let cluster = Cluster::start_with(3, |config| config.checkpoint_interval = Duration::from_secs(1));
    cluster.isolate(2);
    cluster.add(0, "deleted", 1).await;
    cluster.nodes[0].delete("deleted").await.unwrap();
    while cluster.nodes[0].statistics().checkpoints_failed < 3 {
        let started = Instant::now();
        for n in 0..3 {
            cluster.add(n, "n", 1).await;
        }
        assert_eq!(started.elapsed(), Duration::ZERO);
        sleep(Duration::from_millis(100)).await;
    }
}
