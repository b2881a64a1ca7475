//! A voter whose Raft log has lost entries helps no quorum until it has them again.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::disk::files_below;
use crate::http::send;
use crate::process::{Cluster, Setup, await_that, client, tensorchain};
use crate::shards::await_placement;

const SECTOR: usize = 512;

/// What a disk does to the Raft log of a stopped node.
#[derive(Debug, Clone, Copy)]
enum Loss {
    ZeroedEnd,
    CutEnd,
    Everything,
}

impl Loss {
    fn inflict(self, dir: &Path) {
        let newest = newest_log_file(dir);
        let mut bytes = fs::read(&newest).unwrap();
        let kept = (bytes.len() / SECTOR - 1) * SECTOR;
        match self {
            Self::ZeroedEnd => bytes[kept..].fill(0),
            Self::CutEnd => bytes.truncate(kept),
            Self::Everything => return fs::remove_dir_all(dir.join("raft")).unwrap(),
        }
        fs::write(newest, bytes).unwrap();
    }
}

fn newest_log_file(dir: &Path) -> PathBuf {
    let mut files = files_below(&dir.join("raft")).into_iter();
    files.rfind(|file| file.extension().is_some_and(|extension| extension == "wal")).unwrap()
}

/// The leader, and then the followers.
fn roles<const N: usize>(cluster: &Cluster) -> [usize; N] {
    let leader = cluster.leader();
    std::array::from_fn(|step| (leader + step) % N)
}

/// Writes the keys `n0` to `n9`, and waits until a node has applied them.
fn write_through(cluster: &Cluster, node: usize) {
    let client = client(&[cluster.endpoint(node)]);
    let session = client.wait(client.client().session()).unwrap();
    for n in 0..10 {
        client.wait(session.put(&format!("n{n}"), "acknowledged")).unwrap();
    }
    assert_has_the_writes(cluster, node);
}

fn assert_has_the_writes(cluster: &Cluster, node: usize) {
    let client = client(&[cluster.endpoint(node)]);
    assert_eq!(client.wait(client.client().get("n9")).unwrap().value, Some(b"acknowledged".to_vec()));
}

/// The client keeps trying for several election timeouts.
fn assert_refuses_reads(cluster: &Cluster, node: usize) {
    let client = client(&[cluster.endpoint(node)]);
    let found = client.wait(client.client().get("n9"));
    assert!(found.is_err(), "{found:?}");
}

fn reports_loss(cluster: &Cluster, node: usize) -> bool {
    let (_, health) = send(&cluster.nodes[node].http, "GET", "/health", &[], "");
    let is_loss = |check: &Value| check["name"] == "entries_lost" && check["band"] == "critical";
    health["checks"].as_array().unwrap().iter().any(is_loss)
}

fn status_at(cluster: &Cluster, node: usize) -> String {
    let output = tensorchain(&["cluster", "status", "--endpoint", &cluster.endpoint(node)]).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the command's warnings.
fn run_on(cluster: &Cluster, node: usize, args: &[&str]) -> String {
    let output = tensorchain(args).args(["--endpoint", &cluster.endpoint(node)]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// The only other copy of some writes is on a leader that is down.
fn waits_for_the_sound_copy(loss: Loss, stop: fn(&mut Cluster, usize)) {
    let mut cluster = Cluster::of_three();
    let [leader, damaged, lagging] = roles(&cluster);
    cluster.terminate(lagging);
    write_through(&cluster, damaged);
    cluster.kill(leader);
    stop(&mut cluster, damaged);
    loss.inflict(&cluster.nodes[damaged].dir);

    // The first start makes the log look whole.
    cluster.start(damaged);
    cluster.kill(damaged);
    cluster.start(damaged);
    cluster.start(lagging);
    assert_refuses_reads(&cluster, lagging);
    assert!(reports_loss(&cluster, damaged));
    assert!(status_at(&cluster, lagging).contains("may have more blocks"));
    let backup = cluster.nodes[damaged].dir.with_extension("backup");
    let warnings = run_on(&cluster, damaged, &["snapshot", "save", backup.to_str().unwrap(), "--stale"]);
    assert!(warnings.contains("may lack acknowledged writes"), "{warnings}");

    cluster.start(leader);
    cluster.await_status(0);
    cluster.await_same_state();
    cluster.kill(leader);
    assert_has_the_writes(&cluster, lagging);
}

#[test]
#[ignore = "slow tier"]
fn a_voter_whose_blocks_prove_a_loss_waits_for_the_sound_copy() {
    waits_for_the_sound_copy(Loss::ZeroedEnd, Cluster::kill);
}

#[test]
#[ignore = "slow tier"]
fn a_voter_whose_index_proves_a_loss_waits_for_the_sound_copy() {
    waits_for_the_sound_copy(Loss::Everything, Cluster::terminate);
}

#[test]
#[ignore = "slow tier"]
fn a_voter_whose_snapshot_proves_a_loss_waits_for_the_sound_copy() {
    waits_for_the_sound_copy(Loss::CutEnd, |cluster, node| {
        run_on(cluster, node, &["cluster", "snapshot"]);
        let snapshot = cluster.nodes[node].dir.join(format!("snapshot/{}.state", cluster.committed()));
        await_that("the snapshot is written", || snapshot.exists());
        cluster.kill(node);
        fs::remove_dir_all(cluster.nodes[node].dir.join("index")).unwrap();
    });
}

#[test]
#[ignore = "slow tier"]
fn a_voter_that_has_applied_what_it_lost_recovers_under_the_same_leader() {
    let mut cluster = Cluster::of_three();
    let [leader, damaged, other] = roles(&cluster);
    run_on(&cluster, damaged, &["cluster", "snapshot"]);
    write_through(&cluster, damaged);
    cluster.terminate(damaged);
    Loss::CutEnd.inflict(&cluster.nodes[damaged].dir);

    cluster.start(damaged);
    await_that("it has recovered", || !reports_loss(&cluster, damaged));
    cluster.kill(leader);
    assert_has_the_writes(&cluster, other);
}

#[test]
#[ignore = "slow tier"]
fn one_of_two_voters_recovers_from_its_partner() {
    let mut cluster = Cluster::of(2, Setup::default());
    let [leader, damaged] = roles(&cluster);
    write_through(&cluster, damaged);
    cluster.kill(leader);
    cluster.kill(damaged);
    Loss::CutEnd.inflict(&cluster.nodes[damaged].dir);

    cluster.start(damaged);
    cluster.start(leader);
    cluster.await_status(0);
    assert_has_the_writes(&cluster, damaged);
}

#[test]
#[ignore = "slow tier"]
fn a_voter_that_has_forgotten_an_election_does_not_follow_the_deposed_leader() {
    let mut cluster = Cluster::of(3, Setup { proxied: true, ..Setup::default() });
    let [deposed, damaged, other] = roles(&cluster);
    let log = files_below(&cluster.nodes[damaged].dir.join("raft"));
    let before: Vec<_> = log.iter().map(|file| fs::read(file).unwrap()).collect();
    cluster.network.cut([damaged, other].into_iter().flat_map(|node| [(node, deposed), (deposed, node)]));
    let is_successor =
        |status: &Value| status["role"] == "leader" && status["node"] != cluster.nodes[deposed].id;
    await_that("the others have a leader", || cluster.statuses().iter().any(is_successor));
    write_through(&cluster, damaged);

    cluster.kill(other);
    cluster.kill(damaged);
    log.iter().zip(before).for_each(|(file, bytes)| fs::write(file, bytes).unwrap());
    cluster.start(damaged);
    cluster.network.heal();
    assert_refuses_reads(&cluster, deposed);

    cluster.start(other);
    cluster.await_status(0);
    assert_has_the_writes(&cluster, deposed);
}

#[test]
#[ignore = "slow tier"]
fn torn_tails_on_all_nodes_are_no_loss() {
    let mut cluster = Cluster::of_three();
    write_through(&cluster, 0);
    (0..3).for_each(|node| cluster.kill(node));
    for node in 0..3 {
        let newest = newest_log_file(&cluster.nodes[node].dir);
        // The start of an entry's record.
        fs::write(&newest, [fs::read(&newest).unwrap(), vec![0, 0, 0, 1, 7]].concat()).unwrap();
        cluster.start(node);
        assert!(cluster.nodes[node].said().contains("TORN TAIL"));
        assert!(!reports_loss(&cluster, node));
    }
    assert_has_the_writes(&cluster, 0);
}

#[test]
#[ignore = "slow tier"]
fn a_loss_in_one_shard_stops_that_shard_and_the_status_says_so() {
    let mut cluster = Cluster::initialized_with(&["--shards", "2"], 3, Setup::default());
    await_placement(&cluster);
    let [down, damaged, other] = roles(&cluster);
    write_through(&cluster, damaged);
    (0..3).for_each(|node| cluster.kill(node));
    Loss::Everything.inflict(&cluster.nodes[damaged].dir.join("shards/1"));

    cluster.start(damaged);
    cluster.start(other);
    await_that("the status warns of the shard", || {
        status_at(&cluster, other).contains("a shard may have no quorum")
    });
    assert!(reports_loss(&cluster, damaged));

    cluster.start(down);
    cluster.await_status(0);
    assert_has_the_writes(&cluster, damaged);
}

/// No node can detect alone that it has started from an old disk image.
#[test]
#[ignore = "slow tier"]
fn a_node_that_is_told_to_give_up_committed_entries_keeps_them() {
    let mut cluster = Cluster::of_three();
    let [sound, reverted, lagging] = roles(&cluster);
    let dir = cluster.nodes[reverted].dir.clone();
    let image = dir.with_extension("image");
    cluster.terminate(reverted);
    assert!(Command::new("cp").arg("-a").args([&dir, &image]).status().unwrap().success());
    cluster.start(reverted);
    cluster.terminate(lagging);
    write_through(&cluster, sound);

    cluster.kill(sound);
    cluster.kill(reverted);
    fs::remove_dir_all(&dir).unwrap();
    fs::rename(&image, &dir).unwrap();
    cluster.start(reverted);
    cluster.start(lagging);
    cluster.leader();

    cluster.start(sound);
    await_that("it says what to do", || cluster.nodes[sound].said().contains("keep its directory"));
    (0..3).for_each(|node| cluster.terminate(node));
    cluster.start(sound);
    assert!(cluster.nodes[sound].said().contains("keep its directory"), "after a restart");

    let history = dir.with_extension("csv");
    run_on(&cluster, sound, &["export", "history", "--out", history.to_str().unwrap(), "--stale"]);
    assert!(fs::read_to_string(history).unwrap().contains("n9"));

    let backup = dir.with_extension("backup");
    run_on(&cluster, sound, &["snapshot", "save", backup.to_str().unwrap(), "--stale"]);
    assert_has_the_writes(&Cluster::restored(&backup, Setup::default()), 0);
}
