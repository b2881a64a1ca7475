//! Status and health name a fork, lost files and the cause of a missing quorum, and raise no false alarm.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::disk::SmallDisk;
use crate::gossip::add;
use crate::http::send;
use crate::operations::get;
use crate::process::{Cluster, Setup, await_that, client, tensorchain, through_program};

const JSON: [(&str, &str); 1] = [("content-type", "application/json")];

/// What `cluster status` says.
struct Status {
    code: i32,
    text: String,
    json: Value,
}

fn status(cluster: &Cluster) -> Status {
    let endpoints = cluster.endpoints().join(",");
    let command = || tensorchain(&["cluster", "status", "--endpoint", &endpoints]);
    let text = command().output().unwrap();
    let json = command().args(["--output", "json"]).output().unwrap();
    Status {
        code: text.status.code().unwrap(),
        text: String::from_utf8(text.stdout).unwrap(),
        json: serde_json::from_slice(&json.stdout).unwrap(),
    }
}

/// The description of a node's check, if that is critical.
fn critical(cluster: &Cluster, node: usize, name: &str) -> Option<String> {
    let (_, health) = send(&cluster.nodes[node].http, "GET", "/health", &[], "");
    let check = health["checks"].as_array()?.iter().find(|check| check["name"] == name)?;
    (check["band"] == "critical").then(|| check["what"].as_str().unwrap().to_owned())
}

fn await_critical(cluster: &Cluster, node: usize, name: &str, finding: &str) {
    await_that(&format!("{name} of node {node} says {finding:?}"), || {
        critical(cluster, node, name).is_some_and(|what| what.contains(finding))
    });
}

fn await_no_storage_fault(cluster: &Cluster, node: usize) {
    await_that("the storage fault ends", || critical(cluster, node, "storage_fault").is_none());
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

fn put_back(copy: &Path, dir: &Path) {
    fs::remove_dir_all(dir).unwrap();
    fs::rename(copy, dir).unwrap();
}

/// Writes enough keys to reach every shard.
fn fill(cluster: &Cluster, value: &str) {
    let node = client(&cluster.endpoints());
    for key in 0..8 {
        node.wait(node.client().put(&format!("key-{key}"), value)).unwrap();
    }
}

fn assert_named_as_fork(cluster: &Cluster) {
    let Status { code, text, json } = status(cluster);
    assert!([3, 4].contains(&code), "{text}");
    for words in ["its chain has forked", "diverged", "keep every data directory"] {
        assert!(text.contains(words), "{text}");
    }
    assert_eq!(json["forked"], true);
}

#[test]
#[ignore = "slow tier"]
fn a_fork_after_a_start_from_an_old_copy_is_named_by_every_member() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.leader();
    let [reverted, lagging] = [1, 2].map(|step| (leader + step) % 3);
    let old = cluster.nodes[reverted].dir.with_extension("old");
    cluster.terminate(reverted);
    copy(&cluster.nodes[reverted].dir, &old);
    cluster.start(reverted);
    cluster.terminate(lagging);
    fill(&cluster, "acknowledged");

    cluster.kill(reverted);
    cluster.terminate(leader);
    put_back(&old, &cluster.nodes[reverted].dir);
    cluster.start(reverted);
    cluster.start(lagging);
    cluster.leader();
    fill(&cluster, "another");
    fill(&cluster, "and higher");
    cluster.start(leader);

    for node in [reverted, lagging] {
        await_critical(&cluster, node, "members_forked", &cluster.nodes[leader].id[..12]);
    }
    await_critical(&cluster, leader, "members_forked", "keep every data directory");
    assert!(get(&cluster.nodes[lagging].http, "/metrics").contains("tensorchain_members_forked 1\n"));
    assert_named_as_fork(&cluster);

    // Stopping one side hides nothing. Removing it ends the alarm.
    cluster.kill(leader);
    assert_named_as_fork(&cluster);
    cluster.run(&["cluster", "remove", &cluster.nodes[leader].id]);
    cluster.await_status(0);
}

/// Both histories have the same terms and indexes, so Raft sees no conflict.
#[test]
#[ignore = "slow tier"]
fn a_fork_that_raft_cannot_see_is_found_by_its_hashes() {
    let mut cluster = Cluster::of(1, Setup::default());
    let learner = cluster.join();
    cluster.await_same_state();
    let old = cluster.nodes[0].dir.with_extension("old");
    cluster.terminate(0);
    copy(&cluster.nodes[0].dir, &old);
    cluster.start(0);
    fill(&cluster, "acknowledged");
    cluster.await_same_state();

    cluster.terminate(learner);
    cluster.terminate(0);
    put_back(&old, &cluster.nodes[0].dir);
    cluster.start(0);
    fill(&cluster, "another");
    cluster.start(learner);
    cluster.leader();

    assert_named_as_fork(&cluster);
    assert_eq!(status(&cluster).json["forks"][0]["height"], 8);
    await_critical(&cluster, learner, "members_forked", "a different block at height 8");
}

#[test]
#[ignore = "slow tier"]
fn a_fork_in_one_shard_is_named() {
    let mut cluster = Cluster::initialized_with(&["--shards", "2"], 2, Setup::default());
    cluster.await_status(0);
    let dirs = [0, 1].map(|node| cluster.nodes[node].dir.join("shards/1"));
    let copies = [0, 1].map(|node| cluster.nodes[node].dir.with_extension("old"));
    let write_and_stop = |cluster: &mut Cluster, value| {
        cluster.await_status(0);
        fill(cluster, value);
        (0..2).for_each(|node| cluster.terminate(node));
    };
    let start = |cluster: &mut Cluster| (0..2).for_each(|node| cluster.start(node));
    write_and_stop(&mut cluster, "common");
    (0..2).for_each(|node| copy(&dirs[node], &copies[node]));

    start(&mut cluster);
    write_and_stop(&mut cluster, "acknowledged");
    let first_side = cluster.nodes[1].dir.with_extension("side");
    copy(&dirs[1], &first_side);
    // Without its record, a node takes any folder for the right one.
    let insist_on = |image, dir: &PathBuf| {
        put_back(image, dir);
        fs::remove_file(dir.join("../../inventory/shard-1")).unwrap();
    };
    (0..2).for_each(|node| insist_on(&copies[node], &dirs[node]));
    start(&mut cluster);
    write_and_stop(&mut cluster, "another");
    insist_on(&first_side, &dirs[1]);
    start(&mut cluster);

    (0..2).for_each(|node| await_critical(&cluster, node, "members_forked", "shard 1"));
    assert_named_as_fork(&cluster);
}

#[test]
#[ignore = "slow tier"]
fn writes_prunings_replays_and_a_join_raise_no_alarm() {
    let setup = Setup { env: vec![("TENSOR_CHAIN_TEST_SMALL_STORAGE", "1")], ..Setup::default() };
    let mut cluster = Cluster::of(3, setup);
    let assert_no_alarm = |cluster: &Cluster| {
        let Status { text, json, .. } = status(cluster);
        assert!(!text.contains("forked") && json["forked"] == false, "{text}");
        for said in cluster.nodes.iter().map(|node| node.said()) {
            assert!(!said.contains("FORK") && !said.contains("STORAGE FAULT"), "{said}");
        }
    };

    for round in 1..=4 {
        let node = client(&cluster.endpoints());
        let writer = std::thread::spawn(move || {
            let session = node.wait(node.client().session()).unwrap();
            for key in 0..40 {
                node.wait(session.put(&format!("key-{}", key % 10), vec![7; 50_000])).unwrap();
            }
        });
        await_that("the writes are done", || {
            assert_no_alarm(&cluster);
            writer.is_finished()
        });
        writer.join().unwrap();

        cluster.run(&["prune", "--before", &(30 * round).to_string()]);
        if round == 2 {
            cluster.join();
        } else {
            let follower = (cluster.leader() + 1) % 3;
            cluster.kill(follower);
            cluster.start(follower);
        }
    }
    cluster.await_same_state();
    assert_no_alarm(&cluster);
}

#[test]
#[ignore = "slow tier"]
fn a_node_whose_directory_is_removed_refuses_writes_and_can_be_rescued() {
    for shards in ["1", "2"] {
        let mut cluster = Cluster::initialized_with(&["--shards", shards], 1, Setup::default());
        let value = "v".repeat(300);
        fill(&cluster, &value);
        add(&client(&cluster.endpoints()), "visits", 3);

        // The node writes this file after its first write, which would get in the way of the removal.
        let dir = &cluster.nodes[0].dir;
        await_that("the node has noted its shards", || dir.join("shard-count").exists());
        let removed = dir.with_extension("removed");
        fs::rename(dir, &removed).unwrap();
        fs::remove_dir_all(removed).unwrap();

        await_critical(&cluster, 0, "storage_fault", "snapshot save FILE --stale");
        let http = &cluster.nodes[0].http;
        assert_eq!(status(&cluster).code, 3);
        assert!(get(http, "/metrics").contains("tensorchain_storage_fault 1\n"));
        assert!(cluster.try_run(&["ready"]).unwrap_err().contains("has been removed"));
        assert!(cluster.try_run(&["cluster", "snapshot"]).unwrap_err().contains("has been removed"));

        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("rescued");
        cluster.run(&["snapshot", "save", file.to_str().unwrap(), "--stale"]);
        let counted = json!({ "type": "counter", "add": 1 }).to_string();
        for (method, path) in [("PUT", "/v1/kv/late"), ("POST", "/v1/crdt/visits")] {
            let (code, refusal) = send(http, method, path, &JSON, &counted);
            assert!(code == 503 && refusal.to_string().contains("storage fault"), "{code}: {refusal}");
        }
        cluster.signal(0, "TERM");
        let ended = cluster.await_end(0);
        assert_eq!(ended.status.code(), Some(20), "{ended:?}");

        let restored = Cluster::restored(&file, Setup::default());
        (0..8).for_each(|key| assert_eq!(restored.run(&["get", &format!("key-{key}")]).trim(), value));
        assert_eq!(restored.run(&["crdt", "get", "visits"]).trim(), "3");
    }
}

/// The newest file of a directory whose name contains a text.
fn file_in(dir: &Path, part: &str) -> Option<PathBuf> {
    let paths = dir.read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.file_name().unwrap().to_string_lossy().contains(part)).max()
}

#[test]
#[ignore = "slow tier"]
fn each_file_that_is_removed_replaced_or_shortened_is_a_fault_until_it_is_back() {
    let mut cluster = Cluster::initialized_with(&["--shards", "2"], 1, Setup::default());
    let dir = cluster.nodes[0].dir.clone();
    let aside = dir.with_extension("aside");
    fill(&cluster, "old");
    fill(&cluster, "new");
    cluster.run(&["prune", "--before", "2", "--shard", "0"]);
    await_that("the files are pruned", || {
        let (_, usage) = send(&cluster.nodes[0].http, "GET", "/v1/usage?shard=0", &[], "");
        usage["horizon"] == 2 && usage["pruning"] != true
    });
    fill(&cluster, "newest");
    let await_fault = |path: &Path, how: &str| {
        await_critical(&cluster, 0, "storage_fault", &format!("{} has been {how}", path.display()));
    };

    let open_files = [
        file_in(&dir, "base-").unwrap(),
        file_in(&dir, "blocks-").unwrap(),
        file_in(&dir.join("shards/1/raft"), ".wal").unwrap(),
        dir.join("shards/1/blocks.log"),
        dir.join("crdt/store.log"),
    ];
    let others = ["blocks.log", "raft", "identity.key", "FORMAT"].map(|name| dir.join(name));
    for path in open_files.iter().chain(&others) {
        fs::rename(path, &aside).unwrap();
        await_fault(path, "removed");
        if open_files.contains(path) {
            copy(&aside, path);
            await_fault(path, "replaced");
        }
        fs::rename(&aside, path).unwrap();
    }

    for path in open_files[1..].iter().chain(&others[2..]) {
        let whole = fs::read(path).unwrap();
        OpenOptions::new().write(true).open(path).unwrap().set_len(whole.len() as u64 - 1).unwrap();
        await_fault(path, if path.ends_with("FORMAT") { "overwritten" } else { "shortened" });
        fs::write(path, whole).unwrap();
    }
    await_no_storage_fault(&cluster, 0);
    fill(&cluster, "afterwards");
    cluster.await_status(0);
    cluster.terminate(0);
}

#[test]
#[ignore = "slow tier"]
fn a_read_only_directory_is_a_fault() {
    let mount_point = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(mount_point.path(), 200) else { return };
    let dir = mount_point.path().join("node");
    let cluster = Cluster::of_one_through(&disk.inside(), &dir, Setup::default());
    fill(&cluster, "before");
    let run_inside = |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        command.args(args).arg(&dir);
        assert!(through_program(command, &disk.inside()).status().unwrap().success());
    };

    run_inside("mount", &["--bind", "-o", "ro", dir.to_str().unwrap()]);
    await_critical(&cluster, 0, "storage_fault", "Read-only file system");
    run_inside("umount", &["--lazy"]);
    await_no_storage_fault(&cluster, 0);
    fill(&cluster, "afterwards");
}

#[test]
#[ignore = "slow tier"]
fn a_leader_that_loses_its_files_hands_over() {
    let cluster = Cluster::of_three();
    let faulty = cluster.leader();
    fill(&cluster, "before");
    fs::remove_dir_all(&cluster.nodes[faulty].dir).unwrap();

    await_that("another node leads", || cluster.leader_now().is_some_and(|leader| leader != faulty));
    fill(&cluster, "afterwards");
    let Status { code, text, .. } = status(&cluster);
    assert!(code == 3 && text.contains("storage_fault"), "{text}");
}

#[test]
#[ignore = "slow tier"]
fn without_a_quorum_the_status_says_why_and_names_the_most_complete_copy() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.leader();
    let [damaged, lagging] = [1, 2].map(|step| (leader + step) % 3);
    cluster.terminate(lagging);
    fill(&cluster, "acknowledged");
    await_that("both have applied it", || cluster.applied(damaged) == cluster.applied(leader));
    cluster.kill(leader);
    cluster.terminate(damaged);
    let log = file_in(&cluster.nodes[damaged].dir.join("raft"), ".wal").unwrap();
    let log = OpenOptions::new().write(true).open(log).unwrap();
    log.set_len(log.metadata().unwrap().len() - 512).unwrap();
    cluster.start(damaged);
    cluster.start(lagging);

    await_critical(&cluster, damaged, "entries_lost", "keep every data directory");
    let Status { code, text, json } = status(&cluster);
    assert_eq!(code, 4, "{text}");
    let id = |node: usize| &cluster.nodes[node].id;
    for line in [
        "needs 2 of the 3 voters, and 1 can vote".to_owned(),
        format!("node {:.12} is down", id(leader)),
        format!("node {:.12} may not vote", id(damaged)),
        format!("node {:.12} has the most complete copy", id(damaged)),
        "a member that is down may have more".to_owned(),
    ] {
        assert!(text.contains(&line), "{text}");
    }
    assert_eq!(json["no_quorum"]["may_not_vote"], json!([id(damaged)]));
    assert_eq!(json["forked"], false);
}

#[test]
fn conflicts_degrade_a_cluster_only_if_their_threshold_is_set() {
    for (thresholds, expected) in [
        ("commit_p99_seconds=60:never,log_sync_p99_seconds=60:never", 0),
        ("conflict_ratio=0.5:never", 3),
        ("conflict_ratio=0.25:never", 3),
    ] {
        let cluster =
            Cluster::of(1, Setup { env: vec![("TENSORCHAIN_HEALTH", thresholds)], ..Setup::default() });
        cluster.run(&["put", "key", "first"]);
        let late =
            json!({ "begin_height": 0, "ops": [{ "op": "put", "key": "key", "value": { "text": "v" } }] });
        for _ in 0..50 {
            assert_eq!(send(&cluster.nodes[0].http, "POST", "/v1/batch", &JSON, &late.to_string()).0, 409);
        }

        let Status { code, text, json } = status(&cluster);
        assert!(code == expected && text.contains("warning: conflict_ratio"), "{thresholds}: {text}");
        assert_eq!(json["health"], if expected == 0 { "healthy" } else { "degraded" });
    }
}
