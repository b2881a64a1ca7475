//! What an operator is told and can do when one shard or one member is in trouble.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};
use tensor_shards::map::shard_of;

use super::{await_shards, await_voters, leader_of};
use crate::disk::SmallDisk;
use crate::http::send;
use crate::process::{Cluster, Setup, await_that, client, tensorchain};

const SHARDS: u16 = 2;

fn with_two_shards(nodes: usize) -> Cluster {
    let cluster = Cluster::initialized_with(&["--shards", &SHARDS.to_string()], nodes, Setup::default());
    await_voters(&cluster, nodes);
    cluster
}

fn key_in(shard: u16) -> String {
    (0..).map(|number| format!("key-{number}")).find(|key| shard_of(key, SHARDS) == shard).unwrap()
}

fn ask(cluster: &Cluster, node: usize, path: &str) -> (u16, Value) {
    send(&cluster.nodes[node].http, "GET", path, &[], "")
}

#[test]
#[ignore = "slow tier"]
fn a_shard_changes_its_leader_on_request_and_for_a_follower_that_has_lost_entries() {
    let mut cluster = with_two_shards(3);
    let root_leader = cluster.leader();
    let leader = (leader_of(&cluster, 1) + 1) % 3;
    let id = cluster.nodes[leader].id.clone();
    await_that("the shard has that leader", || {
        let asked = cluster.try_run(&["cluster", "transfer", &id, "--shard", "1"]);
        assert!(!asked.is_err_and(|said| said.contains("--shard")), "the flag is refused");
        leader_of(&cluster, 1) == leader
    });
    assert_eq!(cluster.leader(), root_leader);
    let refusal = cluster.try_run(&["cluster", "transfer", &id, "--shard", "2"]).unwrap_err();
    assert!(refusal.contains("there is no shard 2"), "{refusal}");

    // The follower comes back without a write that it has acknowledged to this leader.
    let follower = (leader + 1) % 3;
    let key = key_in(1);
    let read_on_follower =
        |cluster: &Cluster| ask(cluster, follower, &format!("/v1/kv/{key}")) == (200, json!("value"));
    cluster.run(&["put", &key, "value"]);
    await_that("the follower has the write", || read_on_follower(&cluster));
    cluster.kill(follower);
    std::fs::remove_dir_all(cluster.nodes[follower].dir.join("shards/1")).unwrap();
    cluster.start(follower);

    await_that("the leader hands over", || leader_of(&cluster, 1) != leader);
    cluster.await_status(0);
    assert!(read_on_follower(&cluster));
}

#[test]
#[ignore = "slow tier"]
fn a_removal_names_the_shard_that_it_waits_for() {
    let mut cluster = with_two_shards(1);
    let second = cluster.join();
    cluster.run(&["cluster", "rebalance"]);
    await_shards(&cluster, "shard 1 has two voters", |shard| shard.shard == 0 || shard.voters.len() == 2);
    cluster.kill(second);
    let id = cluster.nodes[second].id.clone();

    // Shard 0 has its quorum, and shard 1 has none.
    let first = client(&[cluster.endpoint(0)]);
    await_that("shard 1 has no leader", || {
        first.wait(first.client().shards()).is_ok_and(|map| map.shards[1].leader.is_none())
    });
    let mut removal = tensorchain(&["cluster", "remove", &id, "--endpoint", &cluster.endpoint(0)]);
    let mut removal = removal.stderr(Stdio::piped()).spawn().unwrap();
    let said = BufReader::new(removal.stderr.take().unwrap()).lines().next();
    removal.kill().unwrap();
    removal.wait().unwrap();
    let said = said.unwrap().unwrap();
    assert!(said.contains("waiting for shard 1") && said.contains("If you interrupt"), "{said}");
}

#[test]
#[ignore = "slow tier"]
fn a_forced_promotion_warns_of_a_dead_learner() {
    let mut cluster = Cluster::of(2, Setup::default());
    let learner = cluster.join();
    cluster.await_same_state();
    cluster.kill(learner);
    let promote = ["cluster", "promote", "--force", &cluster.nodes[learner].id];
    let output = tensorchain(&promote).args(["--endpoint", &cluster.endpoint(0)]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("does not respond"), "{output:?}");
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_is_too_full_to_follow_is_not_ready() {
    let mount_point = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(mount_point.path(), 64) else { return };
    let mut cluster = with_two_shards(1);
    let learner = cluster.join();
    cluster.await_same_state();
    cluster.move_onto(learner, &disk);
    await_that("the learner is ready", || ask(&cluster, learner, "/readyz").0 == 200);

    disk.fill(1_500);
    let first = client(&[cluster.endpoint(0)]);
    first.wait(first.client().put(&key_in(0), vec![7; 200_000])).unwrap();
    await_that("the learner names its disk", || {
        let (status, refusal) = ask(&cluster, learner, "/readyz");
        status == 503 && refusal.to_string().contains("its disk has no room")
    });
    assert_eq!(ask(&cluster, learner, "/readyz?noleader").0, 200, "it still serves stale reads");
    disk.make_room();
    await_that("the learner is ready again", || ask(&cluster, learner, "/readyz").0 == 200);
}

#[test]
#[ignore = "slow tier"]
fn a_strict_begin_names_a_full_disk() {
    let mount_point = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(mount_point.path(), 64) else { return };
    let mut cluster = with_two_shards(1);
    cluster.move_onto(0, &disk);
    disk.fill(1_500);
    await_that("both shards refuse writes", || {
        let put =
            |shard| send(&cluster.nodes[0].http, "PUT", &format!("/v1/kv/{}", key_in(shard)), &[], "value");
        (0..SHARDS).all(|shard| put(shard).0 == 507)
    });
    let (status, refusal) = ask(&cluster, 0, "/v1/begin?consistency=strict");
    assert_eq!(status, 507, "{refusal}");
}
