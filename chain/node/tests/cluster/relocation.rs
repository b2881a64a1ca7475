//! Nodes that restart at new addresses, or from an old copy of their directory.

use std::process::Command;

use serde_json::Value;
use tensor_client::wire::MemberState;
use tensor_tests::ports::reserve_address;

use super::gossip;
use super::operations::get;
use super::process::{Cluster, Setup, await_that, client, tensorchain};

/// Starts a stopped node with this peer address and a new HTTP address.
fn start_at(cluster: &mut Cluster, node: usize, peer: &str, flags: &[String]) {
    (cluster.nodes[node].peer, cluster.nodes[node].http) = (peer.to_owned(), reserve_address());
    cluster.start_with(node, flags).unwrap();
}

/// Waits until every node lists every member at the addresses where it listens.
fn await_registered(cluster: &Cluster) {
    await_that("the new addresses are registered", || {
        let statuses = cluster.statuses();
        let lists_all = |status: &Value| {
            cluster.nodes.iter().all(|node| {
                status["members"].as_array().unwrap().iter().any(|member| {
                    let fields = ["node", "peer_address", "http_address"].map(|field| member[field].as_str());
                    fields == [&node.id, &node.peer, &node.http].map(|text| Some(text.as_str()))
                })
            })
        };
        statuses.len() == cluster.nodes.len() && statuses.iter().all(lists_all)
    });
}

fn put(cluster: &Cluster, key: &str) {
    let node = client(&cluster.endpoints());
    let session = node.wait(node.client().session()).unwrap();
    node.wait(session.put(key, "value")).unwrap();
}

fn assert_has(cluster: &Cluster, node: usize, key: &str) {
    let node = client(&[cluster.endpoint(node)]);
    assert_eq!(node.wait(node.client().get(key)).unwrap().value.as_deref(), Some(&b"value"[..]));
}

/// Elections are quick, and no step depends on who leads.
fn quick() -> Setup {
    Setup { env: vec![("TENSORCHAIN_TIMING", "default")], ..Setup::default() }
}

#[test]
#[ignore = "slow tier"]
fn all_nodes_move_and_then_one_moves_alone() {
    let mut cluster = Cluster::of(3, quick());
    put(&cluster, "before");
    cluster.await_same_state();
    (0..3).for_each(|node| cluster.kill(node));

    let peers = [(); 3].map(|()| reserve_address());
    let flag = |node: usize| {
        let mut show = tensorchain(&["node", "--show-id", "--data-dir"]);
        let id = String::from_utf8(show.arg(&cluster.nodes[node].dir).output().unwrap().stdout).unwrap();
        assert_eq!(id.trim(), cluster.nodes[node].id);
        format!("--peer={id:.12}={}", peers[node])
    };
    let flags = [0, 1, 2].map(flag);
    for (node, peer) in peers.iter().enumerate() {
        start_at(&mut cluster, node, peer, &flags);
    }
    await_registered(&cluster);
    put(&cluster, "moved");
    cluster.await_same_state();

    // The others no longer need their flags, and find the third although it has moved once more.
    (0..3).for_each(|node| cluster.kill(node));
    cluster.start(0);
    start_at(&mut cluster, 2, &reserve_address(), &["--update-address".to_owned()]);
    put(&cluster, "with two of three");
    cluster.start(1);
    await_registered(&cluster);
    cluster.await_status(0);
    for key in ["before", "moved", "with two of three"] {
        assert_has(&cluster, 2, key);
    }
}

#[test]
#[ignore = "slow tier"]
fn members_that_come_back_at_new_addresses_are_registered_without_flags() {
    let mut cluster = Cluster::of(3, gossip::quick(false));
    let leader = cluster.leader();
    // The two that move cannot find each other without the third.
    let moving = [leader, (leader + 1) % 3];
    moving.into_iter().for_each(|node| cluster.kill(node));
    moving.into_iter().for_each(|node| start_at(&mut cluster, node, &reserve_address(), &[]));
    await_registered(&cluster);
    put(&cluster, "moved");
    cluster.await_same_state();
    gossip::await_all_healthy(&cluster);
}

#[test]
#[ignore = "slow tier"]
fn addresses_that_an_operator_registered_outlast_gossip_and_a_restart() {
    let mut cluster = Cluster::of(2, gossip::quick(false));
    let follower = 1 - cluster.leader();
    let node = &cluster.nodes[follower];
    let alias = node.http.replace("127.0.0.1", "localhost");
    cluster.run(&["cluster", "add-learner", &node.id, &node.peer, &alias]);
    for round in 0..2 {
        // Each round takes probes in both directions: the member fails and is healthy again.
        gossip::await_all_healthy(&cluster);
        cluster.signal(follower, "STOP");
        gossip::await_state(&cluster, 1 - follower, follower, MemberState::Failed);
        cluster.signal(follower, "CONT");
        gossip::await_all_healthy(&cluster);
        put(&cluster, &format!("round {round}"));
        cluster.await_same_state();
        assert!(cluster.statuses().iter().all(|status| status["members"].to_string().contains(&alias)));
        cluster.terminate(follower);
        cluster.start(follower);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_cluster_of_one_moves_and_wrong_flags_are_named() {
    let mut cluster = Cluster::of(1, quick());
    put(&cluster, "before");
    cluster.terminate(0);
    let id = cluster.nodes[0].id.clone();
    for (flag, says) in [
        (format!("--peer={}=127.0.0.1:1", "0".repeat(64)), format!("the members are {id} at ")),
        (format!("--peer={id}=127.0.0.1:1"), "but it advertises".to_owned()),
    ] {
        let ended = cluster.start_with(0, &[flag]).unwrap_err();
        assert!(ended.status.code() == Some(2) && ended.said.contains(&says), "{ended:?}");
    }
    start_at(&mut cluster, 0, &reserve_address(), &[]);
    await_registered(&cluster);
    cluster.terminate(0);
    // A directory of the first release has no record of its last addresses.
    std::fs::remove_file(cluster.nodes[0].dir.join("ADDRESSES")).unwrap();
    start_at(&mut cluster, 0, &reserve_address(), &[]);
    assert!(cluster.nodes[0].said().contains("--update-address"));
    cluster.terminate(0);
    start_at(&mut cluster, 0, &reserve_address(), &["--update-address".to_owned()]);
    await_registered(&cluster);
    cluster.await_status(0);
    assert_has(&cluster, 0, "before");

    let empty = tempfile::tempdir().unwrap();
    let shown = tensorchain(&["node", "--show-id", "--data-dir"]).arg(empty.path()).output().unwrap();
    assert!(String::from_utf8_lossy(&shown.stderr).contains("not the data directory of a cluster node"));
    assert_eq!((shown.status.code(), empty.path().read_dir().unwrap().count()), (Some(1), 0));
}

#[test]
#[ignore = "slow tier"]
fn a_follower_put_back_to_an_earlier_copy_is_reported_and_can_be_replaced() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.leader();
    let [reverted, other] = [1, 2].map(|step| (leader + step) % 3);
    let (dir, id) = (cluster.nodes[reverted].dir.clone(), cluster.nodes[reverted].id.clone());
    let copy = dir.with_extension("copy");
    cluster.terminate(reverted);
    assert!(Command::new("cp").arg("-a").args([&dir, &copy]).status().unwrap().success());
    cluster.start(reverted);
    put(&cluster, "lost on one node");
    // The leader has seen the acknowledgement, since it needed it to commit.
    cluster.terminate(other);
    put(&cluster, "acknowledged");
    cluster.start(other);
    cluster.terminate(reverted);
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&copy, &dir).unwrap();
    cluster.start(reverted);

    let metric = |node: usize, line: &str| {
        get(&cluster.nodes[node].http, "/metrics").lines().any(|found| found == line)
    };
    await_that("both ends report it", || {
        metric(reverted, "tensorchain_raft_log_reverted 1")
            && metric(leader, "tensorchain_raft_members_reverted 1")
    });
    put(&cluster, "meanwhile");
    assert!(metric(other, "tensorchain_raft_log_reverted 0"));
    let ready = tensorchain(&["ready", "--endpoint", &cluster.endpoint(reverted)]).output().unwrap();
    assert!(
        !ready.status.success() && String::from_utf8_lossy(&ready.stderr).contains("cluster remove"),
        "{ready:?}"
    );
    assert!(get(&cluster.nodes[reverted].http, "/readyz?noleader").contains("cluster remove"));
    let status =
        tensorchain(&["cluster", "status", "--endpoint", &cluster.endpoint(leader)]).output().unwrap();
    let said = String::from_utf8_lossy(&status.stdout);
    assert_eq!(status.status.code(), Some(3), "{said}");
    assert!(said.contains(&format!("`tensorchain cluster remove` for {id:.12}")), "{said}");

    let removed =
        tensorchain(&["cluster", "remove", &id, "--endpoint", &cluster.endpoint(leader)]).output().unwrap();
    assert!(removed.status.success(), "{removed:?}");
    cluster.terminate(reverted);
    let new = cluster.join();
    let new_id = cluster.nodes[new].id.clone();
    await_that("the new node votes", || cluster.try_run(&["cluster", "promote", &new_id]).is_ok());
    cluster.await_status(0);
    cluster.terminate(other);
    put(&cluster, "after");
    assert_has(&cluster, new, "acknowledged");
}
