//! Pruning, following and restoring on small disks.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::{assert_history, await_horizon, failed_check, prune, save_into, setup, snapshot, usage, write};
use crate::disk::SmallDisk;
use crate::http::send;
use crate::operations::get;
use crate::process::{Cluster, Setup, await_that, client, restore, tensorchain, through_program};
use crate::strace::{can_trace, delaying};

/// One voter, and a learner on the disk.
fn with_a_learner_on(disk: &SmallDisk) -> (Cluster, usize) {
    let mut cluster = Cluster::of(1, setup());
    let learner = cluster.join();
    cluster.await_same_state();
    cluster.move_onto(learner, disk);
    cluster.await_same_state();
    (cluster, learner)
}

/// Three voters, of which the followers have small disks. A key has been overwritten up to the height [`TIP`].
struct SmallFollowers {
    cluster: Cluster,
    leader: usize,
    disks: [SmallDisk; 2],
}

const TIP: u64 = 12;

impl SmallFollowers {
    fn new(parent: &Path, megabytes: u32) -> Option<Self> {
        Self::with_setup(parent, megabytes, Setup::default())
    }

    fn with_setup(parent: &Path, megabytes: u32, setup: Setup) -> Option<Self> {
        let mount = |name| SmallDisk::mount(&parent.join(name), megabytes);
        let disks = [mount("first")?, mount("second")?];
        let mut cluster = Cluster::of(3, setup);
        let leader = cluster.leader();
        for (step, disk) in (1..).zip(&disks) {
            cluster.move_onto((leader + step) % 3, disk);
            cluster.await_status(0);
        }

        let nodes = Self { cluster, leader, disks };
        (0..TIP).for_each(|_| assert_eq!(nodes.overwrite(), 200));
        nodes.cluster.await_same_state();
        Some(nodes)
    }

    /// Writes 500 kB, and returns the status.
    fn overwrite(&self) -> u16 {
        send(&self.cluster.nodes[self.leader].http, "PUT", "/v1/kv/key", &[], &"x".repeat(500_000)).0
    }

    /// Writes until the leader refuses. The last write that it has accepted did not fit above the followers' reserves.
    fn overwrite_until_refused(&self) {
        await_that("the leader refuses writes", || self.overwrite() == 507);
        assert!(failed_check(&self.cluster.nodes[self.leader], "quorum_full").is_some());
    }

    fn assert_cured_by_pruning(&self) {
        prune(&self.cluster, TIP);
        await_that("writes succeed again", || self.overwrite() == 200);
    }
}

#[test]
#[ignore = "slow tier"]
fn pruning_cures_a_majority_of_full_followers() {
    for (megabytes, left_kib) in [(200, 5_500), (24, 4_000)] {
        let parent = tempfile::tempdir().unwrap();
        let Some(nodes) = SmallFollowers::new(parent.path(), megabytes) else { return };
        nodes.disks.iter().for_each(|disk| disk.fill(left_kib));
        nodes.overwrite_until_refused();
        nodes.assert_cured_by_pruning();
    }
}

/// The leader purges the entries that this follower lacks. It has the horizon's block, so its snapshot has no base.
#[test]
#[ignore = "slow tier"]
fn pruning_cures_a_full_follower_that_the_quorum_left_behind() {
    let parent = tempfile::tempdir().unwrap();
    let Some(nodes) = SmallFollowers::new(parent.path(), 200) else { return };
    nodes.disks[1].fill(5_500);
    assert_eq!(nodes.overwrite(), 200);

    nodes.assert_cured_by_pruning();
    nodes.cluster.await_same_state();
}

#[test]
#[ignore = "slow tier"]
fn a_full_follower_that_the_quorum_needs_takes_a_snapshot_from_its_reserve() {
    let parent = tempfile::tempdir().unwrap();
    let setup = Setup { env: vec![("TENSORCHAIN_SNAPSHOT_KEEP_ENTRIES", "0")], ..Setup::default() };
    let Some(mut nodes) = SmallFollowers::with_setup(parent.path(), 200, setup) else { return };
    let [full, other] = [1, 2].map(|step| (nodes.leader + step) % 3);
    nodes.cluster.terminate(full);
    nodes.disks[0].fill(4_500);
    assert_eq!(nodes.overwrite(), 200);

    snapshot(&nodes.cluster);
    let metrics = || get(&nodes.cluster.nodes[nodes.leader].http, "/metrics");
    await_that("the log is purged", || !metrics().contains("tensorchain_wal_purged_index 0\n"));

    nodes.cluster.start(full);
    nodes.cluster.kill(other);
    let committed = nodes.cluster.committed();
    await_that("the follower has caught up", || nodes.cluster.applied(full) >= Some(committed));
    nodes.assert_cured_by_pruning();
}

#[test]
#[ignore = "slow tier"]
fn full_followers_that_lose_their_leader_serve_reads_and_prune() {
    let parent = tempfile::tempdir().unwrap();
    let Some(mut nodes) = SmallFollowers::new(parent.path(), 200) else { return };
    nodes.disks.iter().for_each(|disk| disk.fill(3_000));
    nodes.cluster.kill(nodes.leader);
    nodes.leader = nodes.cluster.leader();

    let node = client(&[nodes.cluster.endpoint(nodes.leader)]);
    assert_eq!(node.wait(node.client().get("key")).unwrap().height, TIP);
    nodes.assert_cured_by_pruning();
}

#[test]
#[ignore = "slow tier"]
fn a_full_follower_stops_writes_only_while_the_quorum_needs_it() {
    let parent = tempfile::tempdir().unwrap();
    let Some(mut nodes) = SmallFollowers::new(parent.path(), 200) else { return };
    nodes.disks[0].fill(4_000);
    // Above the limit for a node's own writes, but not yet at the reserve.
    nodes.disks[1].fill(9_000);
    assert_eq!(nodes.overwrite(), 200);

    nodes.cluster.kill((nodes.leader + 2) % 3);
    nodes.overwrite_until_refused();
    nodes.assert_cured_by_pruning();
}

/// A dry run of a pruning that would be refused succeeds. Returns its warning.
fn dry_run_warning(mut prune: Command) -> String {
    let output = prune.arg("--dry-run").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("nothing was changed"), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_directory_without_room_is_not_pruned_and_a_dry_run_warns() {
    let parent = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(&parent.path().join("disk"), 8) else { return };
    let command = |args: &[&str]| {
        let mut command = tensorchain(args);
        command.arg("--data-dir").arg(parent.path().join("disk/data"));
        through_program(command, &disk.inside())
    };
    for value in ["old", "new"] {
        assert!(command(&["put", "key", value]).output().unwrap().status.success());
    }
    disk.fill(600);
    let prune = ["prune", "--before", "2"];
    assert_eq!(command(&prune).output().unwrap().status.code(), Some(22));
    assert!(dry_run_warning(command(&prune)).contains("free bytes"));
}

/// A learner is not asked for its room, so the horizon rises without it.
#[test]
#[ignore = "slow tier"]
fn a_stalled_pruning_is_reported_and_resumes_once_there_is_room() {
    let parent = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(&parent.path().join("disk"), 128) else { return };
    let (cluster, learner) = with_a_learner_on(&disk);
    let node = client(&cluster.endpoints());
    (0..32).for_each(|n| drop(node.wait(node.client().put(&format!("live-{n}"), vec![n; 500_000])).unwrap()));
    write(&cluster, 33..=36);
    cluster.await_same_state();
    // This purges the Raft log, which would otherwise make room.
    prune(&cluster, 1);
    disk.fill(10_000);
    cluster.run(&["prune", "--before", "36"]);
    let stall = || failed_check(&cluster.nodes[learner], "pruning_stalled");
    await_that("the learner says what it needs", || stall().is_some_and(|why| why.contains("free bytes")));
    assert_history(&cluster.endpoint(learner), 36..=36);
    disk.make_room();
    await_horizon(&cluster, 36);
    await_that("the stall is no longer reported", || stall().is_none());
}

#[test]
#[ignore = "slow tier"]
fn a_horizon_that_does_not_fit_is_refused_with_one_that_does() {
    let (parent, mut setup) = (tempfile::tempdir().unwrap(), setup());
    let Some(disk) = SmallDisk::mount(&parent.path().join("disk"), 128) else { return };
    setup.env.push(("TENSORCHAIN_TIMING", "lan"));
    let cluster = Cluster::of_one_through(&disk.inside(), &parent.path().join("disk/node"), setup);
    write(&cluster, 1..=200);
    let node = client(&cluster.endpoints());
    (0..24).for_each(|n| drop(node.wait(node.client().put(&format!("live-{n}"), vec![n; 500_000])).unwrap()));
    // This purges the Raft log, which would otherwise make room.
    prune(&cluster, 1);
    disk.fill(5_000);
    let refusal = cluster.try_run(&["prune", "--before", "224"]).unwrap_err();
    assert_eq!(usage(&cluster.endpoint(0)).unwrap().horizon, 1);
    let warning =
        dry_run_warning(tensorchain(&["prune", "--before", "224", "--endpoint", &cluster.endpoint(0)]));
    assert!(warning.contains("would fit"), "{warning}");
    let (named, _) = refusal.split_once(" would fit").unwrap_or_else(|| panic!("{refusal}"));
    prune(&cluster, named.rsplit(' ').next().unwrap().parse().unwrap());
    prune(&cluster, 224);
    write(&cluster, 225..=228);
}

#[test]
#[ignore = "slow tier"]
fn a_follower_keeps_a_reserve_and_catches_up_once_the_others_have_pruned() {
    let parent = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(&parent.path().join("disk"), 192) else { return };
    let (mut cluster, follower) = with_a_learner_on(&disk);
    disk.fill(20_000);
    write(&cluster, 1..=150);
    let has_paused = |cluster: &Cluster| cluster.nodes[follower].said().contains("reserve");
    await_that("the follower takes no more", || cluster.has_ended(follower) || has_paused(&cluster));
    assert!(!cluster.has_ended(follower));
    assert!(failed_check(&cluster.nodes[follower], "disk_used_ratio").is_some());
    cluster.run(&["prune", "--before", "150"]);
    await_horizon(&cluster, 150);
    write(&cluster, 151..=152);
    assert_history(&cluster.endpoint(follower), 150..=152);
}

/// The writes of its block log are delayed, so the Raft log could fill the disk long before its entries are applied.
#[test]
#[ignore = "slow tier"]
fn a_follower_that_applies_slowly_keeps_room_for_the_entries_in_its_log() {
    let parent = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(&parent.path().join("disk"), 192).filter(|_| can_trace()) else {
        return;
    };
    let (mut cluster, follower) = with_a_learner_on(&disk);
    cluster.terminate(follower);
    disk.fill(20_000);
    write(&cluster, 1..=150);
    let slowly = delaying(Duration::from_millis(100), "pwrite64", 1);
    cluster.try_start(follower, &slowly).unwrap();
    let has_paused = |cluster: &Cluster| cluster.nodes[follower].said().contains("reserve");
    await_that("the follower takes no more", || cluster.has_ended(follower) || has_paused(&cluster));
    cluster.run(&["prune", "--before", "150"]);
    let is_pruned =
        |cluster: &Cluster| usage(&cluster.endpoint(follower)).is_some_and(|usage| usage.first_height == 150);
    await_that("the follower is pruned", || cluster.has_ended(follower) || is_pruned(&cluster));
    assert!(!cluster.has_ended(follower), "{}", cluster.nodes[follower].said());
}

#[test]
fn a_backup_on_a_full_volume_is_verified_and_restored() {
    let parent = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(&parent.path().join("disk"), 4) else { return };
    let (cluster, folder) = (Cluster::of(1, setup()), parent.path().join("disk/backups"));
    write(&cluster, 1..=4);
    save_into(&cluster, &disk.mounted.join("backups"));
    disk.fill(100);
    let restore = restore(&folder, &parent.path().join("new"), ("127.0.0.1:1", "127.0.0.1:2"));
    for command in [restore, tensorchain(&["verify", "--full", folder.to_str().unwrap()])] {
        let output = through_program(command, &disk.inside()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}
