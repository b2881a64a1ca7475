//! A node that has lost acknowledged writes, or would lose new ones, says so.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::disk::files_below;
use crate::gossip::{add, quick};
use crate::http::send;
use crate::process::{Cluster, Setup, await_that, client};
use crate::strace::{Fault, WRITES, can_trace, injecting};

fn try_add(cluster: &Cluster, node: usize) -> u16 {
    let (headers, body) = ([("content-type", "application/json")], json!({ "type": "counter", "add": 1 }));
    send(&cluster.nodes[node].http, "POST", "/v1/crdt/visits", &headers, &body.to_string()).0
}

fn knows_of_removal(cluster: &Cluster, node: usize) -> bool {
    cluster.nodes[node].said().contains("it has been removed from the cluster")
}

#[track_caller]
fn assert_refused_as_damaged(cluster: &mut Cluster, damaged: &Path) {
    let Err(ended) = cluster.try_start(0, &[]) else { panic!("it starts on damaged files") };
    assert_eq!(ended.status.code(), Some(20), "{ended:?}");
    assert!(ended.said.contains(damaged.to_str().unwrap()), "{ended:?}");
}

#[test]
#[ignore = "slow tier"]
fn a_sole_voter_does_not_start_on_a_shortened_raft_log() {
    for (flags, raft) in [(&[][..], "raft"), (&["--shards", "2"], "shards/1/raft")] {
        let mut cluster = Cluster::initialized_with(flags, 1, Setup::default());
        let node = client(&cluster.endpoints());
        let put = |n| drop(node.wait(node.client().put(&format!("key-{n}"), "value")).unwrap());
        (0..20).for_each(put);
        cluster.run(&["cluster", "snapshot"]);
        (20..60).for_each(put);
        cluster.kill(0);

        let dir = cluster.nodes[0].dir.join(raft);
        let files = files_below(&dir);
        let log = files.iter().max_by_key(|file| file.metadata().unwrap().len()).unwrap();
        let whole = fs::read(log).unwrap();
        fs::write(log, &whole[..whole.len() * 3 / 4]).unwrap();
        assert_refused_as_damaged(&mut cluster, &dir);

        // Opening a cut log begins a new file.
        let is_new = |file: &&PathBuf| !files.contains(file);
        files_below(&dir).iter().filter(is_new).for_each(|file| fs::remove_file(file).unwrap());
        fs::write(log, whole).unwrap();
        cluster.start(0);
        assert!(node.wait(node.client().get("key-59")).unwrap().value.is_some());
    }
}

#[test]
fn damage_to_the_end_of_a_closed_crdt_store_is_not_taken_for_a_crash() {
    let mut cluster = Cluster::of(1, Setup::default());
    let (node, log) = (client(&cluster.endpoints()), cluster.nodes[0].dir.join("crdt/store.log"));
    add(&node, "visits", 1);
    let first_commit = fs::read(&log).unwrap().len();
    add(&node, "visits", 10);
    cluster.terminate(0);

    let whole = fs::read(&log).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() - 3] ^= 1;
    for damaged in [&flipped, &whole[..whole.len() - 1], &whole[..first_commit]] {
        fs::write(&log, damaged).unwrap();
        assert_refused_as_damaged(&mut cluster, &log);
    }

    // A later commit can still be torn.
    fs::write(&log, [&whole[..], &[9; 5]].concat()).unwrap();
    cluster.start(0);
    assert_eq!(cluster.run(&["crdt", "get", "visits"]).trim(), "11");
}

#[test]
#[ignore = "slow tier"]
fn a_full_disk_under_the_crdt_store_is_told_from_a_failing_one() {
    if !can_trace() {
        return;
    }
    let mut cluster = Cluster::of(1, Setup::default());
    let log = cluster.nodes[0].dir.join("crdt/store.log");
    cluster.terminate(0);
    for (fault, code) in [(Fault::Enospc, 22), (Fault::Eio, 21)] {
        cluster.try_start(0, &injecting(fault, WRITES, 1, std::slice::from_ref(&log))).unwrap();
        cluster.leader();
        assert_ne!(try_add(&cluster, 0), 200);
        let ended = cluster.await_end(0);
        assert_eq!(ended.status.code(), Some(code), "{ended:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_missed_its_removal_refuses_crdt_writes() {
    let mut cluster = Cluster::of(3, quick(false));
    let removed = (cluster.leader() + 1) % 3;
    let id = cluster.nodes[removed].id.clone();
    cluster.kill(removed);
    cluster.run(&["cluster", "remove", &id]);
    cluster.start(removed);
    // A node that is still starting refuses writes too.
    await_that("it knows of its removal", || knows_of_removal(&cluster, removed));
    assert_eq!(try_add(&cluster, removed), 503);

    // A member that merely reaches nobody still takes them.
    let (member, other) = ((removed + 1) % 3, (removed + 2) % 3);
    cluster.kill(other);
    cluster.kill(member);
    assert_eq!(try_add(&cluster, removed), 503);
    cluster.start(member);
    assert_eq!(try_add(&cluster, member), 200);
}

#[test]
#[ignore = "slow tier"]
fn two_nodes_that_missed_their_removals_do_not_vouch_for_each_other() {
    let mut cluster = Cluster::of(1, Setup { flags: &["-v"], ..quick(false) });
    let removed = [cluster.join(), cluster.join()];
    cluster.await_same_state();
    removed.iter().for_each(|&node| cluster.kill(node));
    for node in removed {
        cluster.run(&["cluster", "remove", &cluster.nodes[node].id]);
    }
    removed.iter().for_each(|&node| cluster.start(node));
    for (node, other) in [(removed[0], removed[1]), (removed[1], removed[0])] {
        let connected = format!("node={}", &cluster.nodes[other].id[..12]);
        await_that("they reach each other", || {
            cluster.nodes[node]
                .said()
                .lines()
                .any(|line| line.contains("connected") && line.contains(&connected))
        });
    }
    await_that("both know of their removal", || removed.iter().all(|&node| knows_of_removal(&cluster, node)));
    assert_eq!(removed.map(|node| try_add(&cluster, node)), [503; 2]);
}

#[test]
fn a_learner_that_refuses_its_leader_does_not_make_that_a_removed_node() {
    let (cluster, other) = (Cluster::of(1, quick(false)), Cluster::of(1, Setup::default()));
    let stranger = &other.nodes[0];
    cluster.run(&["cluster", "add-learner", &stranger.id, &stranger.peer, &stranger.http]);
    await_that("the learner refuses", || cluster.nodes[0].said().contains("AccessDenied"));
    assert_eq!(try_add(&cluster, 0), 200);
    cluster.run(&["put", "key", "value"]);
}
