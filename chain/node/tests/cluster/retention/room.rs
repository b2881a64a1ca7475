//! Pruning, following and restoring on small disks.

use std::process::Command;

use super::{assert_history, await_horizon, failed_check, prune, save_into, setup, usage, write};
use crate::disk::SmallDisk;
use crate::process::{Cluster, await_that, client, restore, tensorchain, through_program};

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
    assert!(cluster.try_run(&["prune", "--before", "224", "--dry-run"]).unwrap_err().contains("would fit"));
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
    let mut cluster = Cluster::of(1, setup());
    let follower = cluster.join();
    cluster.await_same_state();
    cluster.terminate(follower);
    let moved = Command::new("mv").arg(&cluster.nodes[follower].dir).arg(disk.mounted.join("node")).status();
    assert!(moved.unwrap().success());
    cluster.nodes[follower].dir = parent.path().join("disk/node");
    cluster.try_start(follower, &disk.inside()).unwrap();
    cluster.await_same_state();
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
