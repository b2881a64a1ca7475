//! Damage to the block log of a running node is reported, kept from others, and repaired from a peer.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tensor_chain::log::{LOG_FILE_NAME, LogReader};
use tensor_shards::groups::shard_dir;

use crate::gossip::add;
use crate::operations::get;
use crate::process::{Cluster, Setup, TOKEN, await_that, client, tensorchain};

/// The block log of one replica, as it was before any damage.
struct Log {
    /// The first segment.
    path: PathBuf,
    /// All of them, with the offsets at which they start.
    segments: Vec<(usize, PathBuf)>,
    sound: Vec<u8>,
    /// Where each block starts, and where the last one ends.
    offsets: Vec<usize>,
}

impl Log {
    fn of(dir: &Path) -> Self {
        let (reader, path) = (LogReader::open_read_only(dir).unwrap(), dir.join(LOG_FILE_NAME));
        let ends = reader.frames().map(|frame| frame.unwrap().end);
        let offsets = [reader.start()].into_iter().chain(ends).map(|offset| offset as usize).collect();
        let later = dir.read_dir().unwrap().filter_map(|entry| {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let (_, offset) = name.strip_circumfix("blocks-", ".log")?.split_once('-')?;
            Some((offset.parse().unwrap(), dir.join(&name)))
        });
        let mut segments: Vec<_> = [(0, path.clone())].into_iter().chain(later).collect();
        segments.sort();
        let log = Self { path, segments, sound: Vec::new(), offsets };
        Self { sound: log.read(), ..log }
    }

    fn read(&self) -> Vec<u8> {
        self.segments.iter().flat_map(|(_, path)| fs::read(path).unwrap()).collect()
    }

    fn write(&self, at: usize, bytes: &[u8]) {
        let (start, path) = self.segments.iter().rfind(|(start, _)| *start <= at).unwrap();
        OpenOptions::new().write(true).open(path).unwrap().write_all_at(bytes, (at - start) as u64).unwrap();
    }

    fn flip(&self, at: usize) {
        self.write(at, &[self.sound[at] ^ 0x10]);
    }

    /// Flips a byte near the end of a block, which is in its value.
    fn flip_block(&self, height: usize) {
        self.flip(self.offsets[height + 1] - 20);
    }

    fn is_sound(&self) -> bool {
        self.read().starts_with(&self.sound)
    }
}

/// Too long for the index, so it is read from its block.
fn value() -> String {
    "v".repeat(200)
}

/// A cluster in which block N holds the key N, from 1 to 5.
fn filled(nodes: usize, setup: Setup) -> Cluster {
    let cluster = Cluster::of(nodes, setup);
    (1..=5).for_each(|key| drop(cluster.run(&["put", &key.to_string(), &value()])));
    cluster.await_same_state();
    cluster
}

fn metric(cluster: &Cluster, node: usize, name: &str) -> Option<usize> {
    let (text, name) = (get(&cluster.nodes[node].http, "/metrics"), format!("tensorchain_blocks_{name} "));
    text.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok())
}

fn await_repair(cluster: &Cluster, node: usize, log: &Log) {
    await_that("the log is repaired", || log.is_sound() && metric(cluster, node, "damaged") == Some(0));
}

fn await_critical(cluster: &Cluster, node: usize) {
    await_that("the health check fails", || {
        let health: Value = serde_json::from_str(&get(&cluster.nodes[node].http, "/health")).unwrap();
        let is_failed = |check: &Value| check["name"] == "blocks_damaged" && check["band"] == "critical";
        health["checks"].as_array().unwrap().iter().any(is_failed)
    });
}

#[test]
#[ignore = "slow tier"]
fn a_byte_flipped_anywhere_in_a_running_leader_is_reported_and_repaired() {
    let cluster = filled(3, Setup::default());
    let leader = cluster.leader();
    let log = Log::of(&cluster.nodes[leader].dir);
    // In each round, every block has another field damaged: magic, length, height, the two checksums, and the block.
    let fields = [0, 4, 8, 16, 20, 24, 230];
    for round in 0..fields.len() {
        log.flip(3 * round);
        for (height, start) in log.offsets[..6].iter().enumerate() {
            log.flip(start + fields[(round + height) % fields.len()]);
        }
        await_repair(&cluster, leader, &log);
        await_that("each is counted", || metric(&cluster, leader, "repaired_total") == Some(7 * (round + 1)));
    }
    let said = cluster.nodes[leader].said();
    assert!(said.contains("the block log is damaged") && said.contains("repaired a damaged block"), "{said}");

    log.write(0, &vec![0; log.sound.len()]);
    await_repair(&cluster, leader, &log);

    // The entry that compares this value has to wait for it.
    log.flip_block(2);
    let _unknown_if_slow = cluster.try_run(&["cas", "2", "--expected", &value(), "new"]);
    await_repair(&cluster, leader, &log);
    cluster.await_same_state();
    assert_eq!(cluster.run(&["get", "2"]).trim(), "new");
}

#[test]
#[ignore = "slow tier"]
fn old_blocks_are_reread_while_new_ones_keep_coming() {
    let cluster = filled(2, Setup::default());
    let (log, node) = (Log::of(&cluster.nodes[0].dir), client(&cluster.endpoints()));
    // The second time, the scrubber is known to have reached the tip.
    for _ in 0..2 {
        log.flip_block(1);
        await_that("the log is repaired", || {
            node.wait(node.client().put("busy", vec![1])).unwrap();
            log.is_sound()
        });
    }
}

#[test]
#[ignore = "slow tier"]
fn members_that_are_all_damaged_start_with_a_log_from_another() {
    let mut cluster = filled(2, Setup::default());
    (0..2).for_each(|node| cluster.terminate(node));
    let logs = [0, 1].map(|node| Log::of(&cluster.nodes[node].dir));
    logs[0].flip_block(2);
    logs[1].flip_block(4);
    let spare = cluster.nodes[0].dir.join("repair");
    fs::create_dir(&spare).unwrap();
    fs::copy(&logs[1].path, spare.join(LOG_FILE_NAME)).unwrap();
    (0..2).for_each(|node| cluster.start(node));
    assert!(logs.iter().all(Log::is_sound));
    assert_eq!(cluster.run(&["get", "2"]).trim(), value());
}

#[test]
#[ignore = "slow tier"]
fn a_leader_without_a_sound_copy_steps_down_and_tries_every_member() {
    let mut cluster = filled(3, Setup::default());
    let (leader, learner) = (cluster.leader(), cluster.join());
    cluster.await_same_state();
    let (second, third) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.terminate(learner);
    cluster.terminate(third);
    let logs = [leader, second].map(|node| Log::of(&cluster.nodes[node].dir));
    cluster.signal(second, "STOP");
    logs.iter().for_each(|log| log.flip_block(3));
    cluster.signal(second, "CONT");
    await_critical(&cluster, leader);
    await_critical(&cluster, second);
    assert!(!logs[0].is_sound() && !logs[1].is_sound());
    cluster.run(&["put", "meanwhile", "served"]);
    cluster.start(learner);
    await_repair(&cluster, leader, &logs[0]);
    await_repair(&cluster, second, &logs[1]);

    // A voter that has found nothing yet, and has no sound copy either, leads.
    cluster.terminate(learner);
    let (leader, other) = (cluster.leader(), leader + second - cluster.leader());
    let [own, others] = [leader, other].map(|node| Log::of(&cluster.nodes[node].dir));
    fs::rename(&others.path, others.path.with_extension("away")).unwrap();
    own.flip_block(3);
    await_that("the leader has stepped down", || cluster.leader_now() == Some(other));
    assert!(cluster.statuses().iter().any(|status| status["handovers"].as_u64() > Some(0)));
    fs::rename(others.path.with_extension("away"), &others.path).unwrap();
    await_repair(&cluster, leader, &own);
}

#[test]
#[ignore = "slow tier"]
fn a_new_member_gets_a_sound_snapshot_from_a_damaged_leader() {
    let mut cluster =
        Cluster::of(2, Setup { env: vec![("TENSOR_CHAIN_TEST_SMALL_STORAGE", "1")], ..Setup::default() });
    let (leader, node) = (cluster.leader(), client(&cluster.endpoints()));
    (0..7).for_each(|key| drop(node.wait(node.client().put(&key.to_string(), vec![7; 900_000])).unwrap()));
    cluster.await_same_state();
    let own = client(&[cluster.endpoint(leader)]);
    own.wait(own.client().admin(TOKEN).snapshot()).unwrap();
    await_that("the log is purged", || {
        !get(&cluster.nodes[leader].http, "/metrics").contains("tensorchain_wal_purged_index 0\n")
    });
    let log = Log::of(&cluster.nodes[leader].dir);
    (1..=7).for_each(|height| log.flip_block(height));
    let new = cluster.join();
    cluster.await_same_state();
    assert!(!cluster.nodes[new].said().contains("corrupt"), "{}", cluster.nodes[new].said());
    await_repair(&cluster, leader, &log);
}

#[test]
fn a_node_that_starts_with_damage_repairs_it_first() {
    let mut cluster = filled(2, Setup::default());
    let log = Log::of(&cluster.nodes[1].dir);
    for is_clean in [true, false] {
        if is_clean {
            cluster.terminate(1)
        } else {
            cluster.kill(1)
        }
        log.flip(20);
        [0, 1, 3, 5].into_iter().for_each(|height| log.flip_block(height));
        cluster.start(1);
        assert!(log.is_sound());
        assert_eq!(metric(&cluster, 1, "repaired_total"), Some(5));
        cluster.await_same_state();
    }
}

#[test]
fn a_single_node_reports_damage_and_passes_none_on() {
    let mut cluster = filled(1, Setup::default());
    let (log, dir) = (Log::of(&cluster.nodes[0].dir), tempfile::tempdir().unwrap());
    let file = dir.path().join("backup");
    let save = ["snapshot", "save", file.to_str().unwrap()];
    cluster.run(&save);
    let good = fs::read(&file).unwrap();
    cluster.run(&["put", "later", "value"]);
    log.flip_block(2);
    assert!(cluster.try_run(&save).unwrap_err().contains("damaged block"));
    assert_eq!((fs::read(&file).unwrap(), dir.path().read_dir().unwrap().count()), (good, 1));
    await_critical(&cluster, 0);
    cluster.await_status(3);
    await_that("it is logged", || cluster.nodes[0].said().contains("cannot repair a damaged block yet"));
    cluster.run(&["put", "meanwhile", "served"]);

    cluster.terminate(0);
    let ended = cluster.try_start(0, &[]).unwrap_err();
    assert!(ended.status.code() == Some(20) && ended.said.contains("(height 2)"), "{ended:?}");
}

#[test]
#[ignore = "slow tier"]
fn every_shard_is_reread_and_repaired() {
    let mut cluster = Cluster::initialized_with(&["--shards", "2"], 2, Setup::default());
    (0..8).for_each(|key| drop(cluster.run(&["put", &key.to_string(), &value()])));
    let [own, other] = [0, 1].map(|node| shard_dir(&cluster.nodes[node].dir, 1));
    let log = Log::of(&own);
    await_that("both have shard 1", || {
        fs::read(other.join(LOG_FILE_NAME)).is_ok_and(|bytes| bytes.starts_with(&log.sound))
    });
    log.flip_block(1);
    await_repair(&cluster, 0, &log);
    await_that("it is counted", || metric(&cluster, 0, "repaired_total") == Some(1));
    cluster.terminate(0);
    log.flip_block(1);
    cluster.start(0);
    assert!(log.is_sound());
}

#[test]
fn a_backup_of_another_chain_is_not_replaced() {
    let clusters =
        ["1", "2"].map(|shards| Cluster::initialized_with(&["--shards", shards], 1, Setup::default()));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let save = ["snapshot", "save", file.to_str().unwrap()];
    for (own, other) in [(0, 1), (1, 0)] {
        fs::write(&file, "no backup").unwrap();
        clusters[own].run(&save);
        clusters[own].run(&save);
        let saved = fs::read(&file).unwrap();
        assert!(clusters[other].try_run(&save).unwrap_err().contains("a backup of another chain"));
        assert_eq!(fs::read(&file).unwrap(), saved);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}

#[test]
#[ignore = "slow tier"]
fn every_part_of_a_snapshot_file_is_verified() {
    for shards in ["1", "2"] {
        let cluster = Cluster::initialized_with(&["--shards", shards], 1, Setup::default());
        (0..4).for_each(|key| drop(cluster.run(&["put", &key.to_string(), &value()])));
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("backup");
        let verify = || tensorchain(&["verify", "--full"]).arg(&file).output().unwrap();
        for has_store in [false, true] {
            if has_store {
                add(&client(&cluster.endpoints()), "counter", 1);
            }
            cluster.run(&["snapshot", "save", file.to_str().unwrap()]);
            let (good, verified) = (fs::read(&file).unwrap(), verify());
            assert!(verified.status.success(), "{verified:?}");
            let flipped = (0..good.len()).step_by(good.len() / 12).chain([good.len() - 1]).map(|at| {
                let mut bytes = good.clone();
                bytes[at] ^= 1;
                bytes
            });
            for (case, bytes) in
                flipped.chain([good[..good.len() - 1].to_vec(), [&good[..], &[0]].concat()]).enumerate()
            {
                fs::write(&file, bytes).unwrap();
                let refused = verify();
                assert_eq!(refused.status.code(), Some(5), "case {case}: {refused:?}");
            }
        }
    }
}
