//! Writes reach every member, also across partitions, restarts and removals.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tensor_chain::GlobalCodebook;
use tensor_gossip::crdt::{Operation, Value};
use tensor_gossip::repair::Phase;
use tensor_gossip::service::{Gossip, GossipError};
use tensor_gossip::store::{Store, StoreError};
use tensor_kernels::Metric;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, until};

/// Longer than any test, to switch a timer off.
const NEVER: Duration = Duration::from_secs(86_400);

#[tokio::test(start_paused = true)]
async fn a_write_is_pushed_without_a_walk_and_a_retry_counts_once() {
    let cluster = Cluster::start_with(3, |config| config.repair_interval = NEVER);
    sleep(Duration::from_secs(1)).await; // past the first round of walks
    let started = Instant::now();
    for repeated in [false, true] {
        let written = cluster.nodes[1].write("n", Operation::Add(5), Some("once")).await.unwrap();
        assert_eq!(written.repeated, repeated);
    }
    cluster.converged().await;
    assert!(started.elapsed() <= Duration::from_millis(100), "{:?}", started.elapsed());
    assert_eq!(cluster.value(2, "n"), Some(Value::Counter(5)));

    let wrong = cluster.nodes[2].write("n", Operation::Append(b"x".to_vec()), None).await;
    assert_matches!(wrong, Err(GossipError::Store(StoreError::Rejected(_))));
    assert!(cluster.nodes[2].delete("n").await.unwrap());
    assert!(!cluster.nodes[2].delete("n").await.unwrap());
    cluster.converged().await;
    assert_eq!(cluster.nodes[0].get("n"), None);
}

#[tokio::test(start_paused = true)]
async fn a_list_pages_through_the_live_keys_of_a_prefix() {
    let cluster = Cluster::start(1);
    for key in ["a", "b/1", "b/2", "b/3", "b/4", "c"] {
        cluster.add(0, key, 1).await;
    }
    let node = &cluster.nodes[0];
    node.delete("b/2").await.unwrap();
    let keys = |after| node.list("b/", after, 2).into_iter().map(|(key, _)| key).collect::<Vec<_>>();
    assert_eq!(keys(None), ["b/1", "b/3"]);
    assert_eq!(keys(Some("b/3")), ["b/4"]);
}

#[tokio::test(start_paused = true)]
async fn both_sides_of_a_partition_take_writes_and_heal() {
    let cluster = Cluster::start(3);
    cluster.isolate(2);
    for n in 0..3 {
        let node = &cluster.nodes[n];
        cluster.add(n, "count", [10, 11, 12][n]).await;
        node.write("log", Operation::Append(vec![n as u8]), None).await.unwrap();
        let vector = node.round(&[if n == 2 { -1.0 } else { 1.0 }, 0.25], None).unwrap();
        let pattern = Operation::Pattern { vector, confidence: 0.5, citations: vec![format!("paper {n}")] };
        node.write("pattern", pattern, None).await.unwrap();
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(cluster.value(0, "count"), Some(Value::Counter(21)));
    assert_eq!(cluster.value(2, "count"), Some(Value::Counter(12)));

    cluster.network.heal();
    cluster.converged().await;
    for n in 0..3 {
        assert_eq!(cluster.value(n, "count"), Some(Value::Counter(33)));
        assert_matches!(cluster.value(n, "log"), Some(Value::Log(items)) if items.len() == 3);
    }
    let healed = |node: &Gossip| {
        let healings = node.status().healings;
        !healings.is_empty() && healings.iter().all(|healing| healing.phase == Phase::Completed)
    };
    until("completed healings", || cluster.nodes.iter().all(healed)).await;

    assert_eq!(cluster.nodes[0].conflicts(None, 10).await.unwrap().len(), 1);
    cluster.nodes[1].resolve("pattern", None).await.unwrap();
    cluster.converged().await;
    let nearest = cluster.nodes[0].nearest(&[1.0, 0.0], Metric::Cosine, 5).await.unwrap();
    assert_eq!(nearest.len(), 1);
    for node in &cluster.nodes {
        assert!(node.conflicts(None, 10).await.unwrap().is_empty());
        assert_eq!(node.nearest(&[1.0, 0.0], Metric::Cosine, 5).await.unwrap(), nearest);
    }
}

#[tokio::test]
async fn concurrent_writes_share_flushes_and_survive_a_restart() {
    let (cluster, dir) = (Cluster::stopped(1), tempfile::tempdir().unwrap());
    let start = || {
        let mut config = cluster.config(0);
        config.inline_io = false;
        cluster.launch(0, config, Store::open(dir.path()).unwrap())
    };
    let node = start();
    for written in join_all((0..600).map(|_| node.write("n", Operation::Add(1), None))).await {
        written.unwrap();
    }
    assert!(node.statistics().store.commits < 100, "{:?}", node.statistics().store);
    node.shutdown().await;
    assert_matches!(node.write("n", Operation::Add(1), None).await, Err(GossipError::Stopped));
    drop(node);
    assert_eq!(start().get("n").unwrap().value(), Some(Value::Counter(600)));
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_pushes_what_is_queued() {
    let cluster =
        Cluster::start_with(2, |config| (config.push_interval, config.repair_interval) = (NEVER, NEVER));
    sleep(Duration::from_secs(1)).await;
    cluster.add(0, "n", 1).await;
    assert_eq!(cluster.value(1, "n"), None);
    cluster.nodes[0].shutdown().await;
    assert_eq!(cluster.value(1, "n"), Some(Value::Counter(1)));
}

#[tokio::test(start_paused = true)]
async fn a_drained_member_hands_over_its_writes_and_takes_no_more() {
    for drainer in [0, 2] {
        let cluster =
            Cluster::start_with(3, |config| (config.push_interval, config.repair_interval) = (NEVER, NEVER));
        sleep(Duration::from_secs(1)).await;
        cluster.add(2, "n", 7).await;
        let held = || (0..2).any(|n| cluster.value(n, "n") == Some(Value::Counter(7)));
        assert!(!held());
        cluster.nodes[drainer].drain(cluster.id(2)).await.unwrap();
        assert!(held() && cluster.nodes[2].status().draining);
        assert_matches!(cluster.nodes[2].delete("n").await, Err(GossipError::Draining));

        cluster.nodes[drainer].resume(cluster.id(2)).await;
        cluster.add(2, "n", 1).await;
        cluster.remove(2);
        sleep(Duration::from_secs(2)).await;
        assert_matches!(cluster.nodes[2].delete("n").await, Err(GossipError::NotMember));
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_ends_by_itself_only_while_members_still_make_contact() {
    let cluster = Cluster::start(3);
    cluster.nodes[0].drain(cluster.id(2)).await.unwrap();
    cluster.isolate(2);
    sleep(Duration::from_secs(90)).await;
    assert!(cluster.nodes[2].status().draining);
    let unreachable = cluster.nodes[0].drain(cluster.id(2)).await;
    assert_matches!(unreachable, Err(GossipError::Unreachable { node }) if node == cluster.id(2));

    cluster.network.heal();
    until("the end of the drain", || !cluster.nodes[2].status().draining).await;
    cluster.add(2, "n", 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_drain_outlasts_a_restart_and_so_does_its_end() {
    let (mut cluster, dir) = (Cluster::stopped(2), tempfile::tempdir().unwrap());
    cluster.nodes.push(cluster.launch(0, cluster.config(0), Store::in_memory(0)));
    let start = |cluster: &Cluster| cluster.launch(1, cluster.config(1), Store::open(dir.path()).unwrap());
    let node = start(&cluster);
    cluster.nodes[0].drain(cluster.id(1)).await.unwrap();
    cluster.isolate(1);
    node.shutdown().await;
    drop(node);

    // It cannot tell whether it was removed.
    let node = start(&cluster);
    sleep(Duration::from_secs(70)).await;
    assert_matches!(node.write("n", Operation::Add(1), None).await, Err(GossipError::Draining));

    // Recovered as the only member, it has nobody to hear from.
    cluster.remove(0);
    until("the end of the drain", || !node.status().draining).await;
    node.shutdown().await;
    drop(node);
    start(&cluster).write("n", Operation::Add(1), None).await.unwrap();
}

#[tokio::test]
async fn invalid_settings_are_refused() {
    let cluster = Cluster::stopped(2);
    let start = |config, n| {
        let (store, host) = (Store::in_memory(0), cluster.world.clone());
        Gossip::start_in_memory(config, cluster.identity(n), store, &cluster.network, host)
            .unwrap_err()
            .to_string()
    };
    assert!(start(cluster.config(0), 1).contains("the key is not that of node"));
    for interval in [Duration::ZERO, Duration::MAX] {
        let mut config = cluster.config(0);
        config.probe_interval = interval;
        assert!(start(config, 0).contains("the probe interval is"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_codebook_shrinks_the_vectors_on_the_wire() {
    let cluster = Cluster::start(2);
    let centroid: Vec<_> = (0..256).map(|at| if at % 3 == 0 { 1.0 } else { -1.0 }).collect();
    let mut values = centroid.clone();
    values[7] += 0.5;
    let send = async |key| {
        sleep(Duration::from_secs(3)).await; // the nodes learn each other's codebook
        let node = &cluster.nodes[0];
        let (before, vector) = (node.statistics().repair.vector_bytes, node.round(&values, None).unwrap());
        let pattern = Operation::Pattern { vector, confidence: 1.0, citations: Vec::new() };
        node.write(key, pattern, None).await.unwrap();
        cluster.converged().await;
        node.statistics().repair.vector_bytes - before
    };
    let plain = send("plain").await;
    let codebook = GlobalCodebook::from_centroids(vec![centroid]).unwrap();
    *cluster.world.codebook.lock().unwrap() = Some(Arc::new(codebook));
    let relative = send("relative").await;
    assert!(relative > 0 && relative * 4 < plain, "{relative} bytes against {plain}");
}
