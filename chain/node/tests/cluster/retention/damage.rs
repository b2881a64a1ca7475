//! Damage to a base, and to the blocks from which one is to be made, and files that are missing.

use std::fs;

use super::{
    assert_history, await_horizon, failed_check, flip, flip_value, prune, setup, usage, verify, write,
};
use crate::process::{Cluster, await_that, tensorchain};

#[test]
#[ignore = "slow tier"]
fn a_node_that_cannot_make_the_horizons_base_fetches_it() {
    let mut cluster = Cluster::of(1, setup());
    let follower = cluster.join();
    let dir = cluster.nodes[follower].dir.clone();
    for (tip, file, restarts) in [(4, "blocks.log", false), (5, "base-4", false), (6, "base-5", true)] {
        write(&cluster, if tip == 4 { 1 } else { tip }..=tip);
        cluster.await_same_state();
        // A folder in the place of the file holds it back until the leader has removed its own copy.
        fs::create_dir(dir.join("base.new")).unwrap();
        let failures = || cluster.nodes[follower].said().matches("base.new").count();
        let before = failures();
        cluster.run(&["prune", "--before", &tip.to_string()]);
        await_that("the follower has tried", || failures() > before);
        await_that("the leader has pruned", || usage(&cluster.endpoint(0)).is_some_and(|now| !now.pruning));
        if restarts {
            cluster.kill(follower);
            flip(&dir.join(file), 0);
        }
        flip_value(&dir.join(file), 3);
        fs::remove_dir(dir.join("base.new")).unwrap();
        if restarts {
            cluster.start(follower);
        }
        await_horizon(&cluster, tip);
        assert_history(&cluster.endpoint(follower), tip..=tip);
        cluster.await_status(0);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_sole_node_reports_a_damaged_base_and_takes_a_supplied_one() {
    let mut cluster = Cluster::of(1, setup());
    write(&cluster, 1..=4);
    prune(&cluster, 4);
    let (base, spare) = (cluster.nodes[0].dir.join("base-4"), cluster.nodes[0].dir.join("repair/base-4"));
    let sound = fs::read(&base).unwrap();
    fs::create_dir(spare.parent().unwrap()).unwrap();
    for position in [sound.len() / 2, sound.len() - 1] {
        flip(&base, position as u64);
        let is_named = |what: String| what.contains("base-4");
        await_that("the damage is reported", || {
            failed_check(&cluster.nodes[0], "blocks_damaged").is_some_and(is_named)
        });
        cluster.await_status(3);
        fs::write(&spare, &sound).unwrap();
        cluster.await_status(0);
        assert!(fs::read(&base).unwrap() == sound);
        fs::remove_file(&spare).unwrap();
    }
    // The write waits for a repair in vain, and is replayed at the next start.
    flip_value(&base, 2);
    assert!(cluster.try_run(&["cas", "key-2", "new", "--expected", "old"]).is_err());
    assert_eq!(cluster.await_end(0).status.code(), Some(20));
    fs::write(&spare, &sound).unwrap();
    cluster.start(0);
    assert_history(&cluster.endpoint(0), 4..=4);
}

#[test]
#[ignore = "slow tier"]
fn a_node_starts_with_damage_at_either_end_of_its_base() {
    let mut cluster = Cluster::of(1, setup());
    let follower = cluster.join();
    write(&cluster, 1..=6);
    prune(&cluster, 4);
    let base = cluster.nodes[follower].dir.join("base-4");
    // The magic number, the version, the block and the position of the directory.
    for position in [0, 8, 100, base.metadata().unwrap().len() - 1] {
        cluster.terminate(follower);
        flip(&base, position);
        cluster.start(follower);
        assert_history(&cluster.endpoint(follower), 4..=6);
    }
    assert_eq!(verify(&cluster.nodes[follower].dir, &[])["height"], 6);
}

#[test]
#[ignore = "slow tier"]
fn a_node_names_a_missing_file_and_starts_once_it_is_back() {
    let mut cluster = Cluster::of(1, setup());
    let follower = cluster.join();
    write(&cluster, 1..=4);
    cluster.await_same_state();
    // This flushes the index, which then proves that there were blocks.
    prune(&cluster, 2);
    cluster.kill(follower);

    let dir = cluster.nodes[follower].dir.clone();
    let aside = dir.with_extension("aside");
    for name in ["FORMAT", "REPLICATED", "cluster", "blocks.log"] {
        let file = dir.join(name);
        fs::rename(&file, &aside).unwrap();
        assert!(!tensorchain(&["verify"]).arg(&dir).output().unwrap().status.success(), "{name}");

        let ended = cluster.try_start(follower, &[]).expect_err(name);
        assert_eq!(ended.status.code(), Some(20), "{ended:?}");
        assert!(ended.said.contains(file.to_str().unwrap()), "{ended:?}");
        fs::rename(&aside, &file).unwrap();
    }

    cluster.start(follower);
    write(&cluster, 5..=6);
    assert_history(&cluster.endpoint(follower), 2..=6);
}

#[test]
#[ignore = "slow tier"]
fn a_pruned_node_repairs_a_shortened_genesis_block() {
    let mut cluster = Cluster::of(1, setup());
    let follower = cluster.join();
    write(&cluster, 1..=4);
    prune(&cluster, 2);

    let log = cluster.nodes[follower].dir.join("blocks.log");
    let whole = fs::read(&log).unwrap();
    let shorten =
        |len: usize| fs::File::options().write(true).open(&log).unwrap().set_len(len as u64).unwrap();
    for len in [whole.len() - 1, 10] {
        shorten(len);
        await_that("the running node repairs its log", || fs::read(&log).unwrap() == whole);
    }

    cluster.kill(follower);
    shorten(whole.len() / 2);
    cluster.start(follower);
    await_that("the restarted node repairs its log", || fs::read(&log).unwrap() == whole);
    cluster.await_status(0);
}
