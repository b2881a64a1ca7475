//! Voters that lack the older history, because they are still fetching it or because it is damaged.

use std::fs;
use std::process::Output;

use super::{
    assert_history, await_horizon, failed_check, flip_value, prune, setup, snapshot, usage, value, verify,
    write,
};
use crate::process::{Cluster, await_that, client, tensorchain};

/// Three voters at height 42 with the horizon 6. The one that is returned has only the heights from 40 on.
fn with_a_fetching_voter() -> (Cluster, usize) {
    let mut cluster = Cluster::of(3, setup());
    let late = (cluster.leader() + 1) % 3;
    cluster.terminate(late);
    write(&cluster, 1..=8);
    prune(&cluster, 6);
    write(&cluster, 9..=40);
    snapshot(&cluster);
    // A folder in the place of the file keeps it from fetching.
    fs::create_dir(cluster.nodes[late].dir.join("base.6.part")).unwrap();
    cluster.start(late);
    cluster.await_same_state();
    write(&cluster, 41..=42);
    cluster.await_same_state();
    (cluster, late)
}

fn warnings(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
#[ignore = "slow tier"]
fn a_fetching_voter_is_enough_to_rescue_the_live_data() {
    let ((mut cluster, late), dir) = (with_a_fetching_voter(), tempfile::tempdir().unwrap());
    (0..3).filter(|node| *node != late).for_each(|node| cluster.kill(node));
    let run = |command: &str, source: [&str; 2]| {
        warnings(&tensorchain(&source).args(command.split(' ')).current_dir(&dir).output().unwrap())
    };
    let (endpoint, data) = (cluster.endpoint(late), cluster.nodes[late].dir.display().to_string());
    for backup in ["file", "folder/"] {
        let said = run(&format!("snapshot save {backup} --stale"), ["--endpoint", &endpoint]);
        assert!(said.contains("heights 6 to 39"), "{said}");
        let mut restored = Cluster::restored(&dir.path().join(backup), setup());
        let joined = restored.join();
        await_horizon(&restored, 40);
        write(&restored, 43..=43);
        assert_history(&restored.endpoint(joined), 40..=43);
        restored.await_status(0);
    }
    run("export state --stale --out served.jsonl", ["--endpoint", &endpoint]);
    cluster.terminate(late);
    assert!(run("backup copy", ["--data-dir", &data]).contains("heights 6 to 39"));
    run("export state --out stopped.jsonl", ["--data-dir", &data]);
    run("export state --out copied.jsonl", ["--data-dir", "copy"]);
    let rows = ["served", "stopped", "copied"]
        .map(|name| fs::read_to_string(dir.path().join(format!("{name}.jsonl"))).unwrap());
    assert!(rows[0].lines().count() == 4 && rows[0] == rows[1] && rows[0] == rows[2]);
    assert!((39..=42).all(|height| rows[0].contains(&format!("<value {height:05}>"))));
    assert!(run("history key-0", ["--data-dir", "copy"]).contains("below height 40 has been pruned"));
    run("migrate copy --listen-peer 127.0.0.1:1 --listen-http 127.0.0.1:2", ["--data-dir", "migrated"]);
    assert_eq!(verify(&dir.path().join("migrated"), &[])["height"], 42);
}

#[test]
#[ignore = "slow tier"]
fn a_fetching_voter_is_reported_and_passed_over_for_backups() {
    let ((cluster, late), dir) = (with_a_fetching_voter(), tempfile::tempdir().unwrap());
    let (other, file) = ((late + 1) % 3, dir.path().join("file"));
    let endpoints = [late, other].map(|node| cluster.endpoint(node));
    warnings(
        &tensorchain(&["snapshot", "save", "--endpoint", &endpoints.join(",")]).arg(&file).output().unwrap(),
    );
    assert_eq!(verify(&file, &[])["base"]["height"], 6);
    let folder = format!("{}/folder/", dir.path().display());
    let run = |args: &[&str], node: usize| {
        tensorchain(args).args(["--endpoint", &endpoints[node]]).output().unwrap()
    };
    [1, 0].into_iter().for_each(|node| drop(warnings(&run(&["snapshot", "save", &folder], node))));
    let expire = ["snapshot", "expire", &folder, "--keep", "1"];
    for replaces in [&expire[..], &["snapshot", "save", file.to_str().unwrap()]] {
        assert!(!run(replaces, 0).status.success(), "a partial backup has replaced a complete one");
    }
    warnings(&run(&["snapshot", "save", &folder], 1));
    warnings(&run(&expire, 1));
    assert_eq!(verify(folder.as_ref(), &[])["base"]["height"], 6);
    let mut archive = tensorchain(&["prune", "--before", "41", "--endpoint", &endpoints[0], "--archive"]);
    assert!(!archive.arg(dir.path().join("archive")).output().unwrap().status.success());
    assert_eq!(usage(&endpoints[1]).unwrap().horizon, 6);

    cluster.await_status(3);
    let advice = failed_check(&cluster.nodes[late], "history_missing_blocks").unwrap();
    assert!(advice.contains("prune --before 40"), "{advice}");
    let remove = ["cluster", "remove", &cluster.nodes[other].id];
    assert!(cluster.try_run(&remove).unwrap_err().contains("prune"));
    cluster.run(&["prune", "--before", "40"]);
    await_that("the node is removed", || cluster.try_run(&remove).is_ok());
}

#[test]
#[ignore = "slow tier"]
fn a_survivor_with_a_damaged_history_is_enough_to_rescue_the_live_data() {
    // With three shards, the key is in shard 2.
    for (shards, log) in [("1", "blocks.log"), ("3", "shards/2/blocks.log")] {
        let (cluster, dir) =
            (Cluster::initialized_with(&["--shards", shards], 1, setup()), tempfile::tempdir().unwrap());
        let (node, file) = (client(&cluster.endpoints()), dir.path().join("file"));
        (1..=3).for_each(|height| drop(node.wait(node.client().put("{alice}", value(height))).unwrap()));
        flip_value(&cluster.nodes[0].dir.join(log), 1);
        let mut save =
            tensorchain(&["snapshot", "save", file.to_str().unwrap(), "--endpoint", &cluster.endpoint(0)]);
        assert!(!save.output().unwrap().status.success());
        assert!(warnings(&save.arg("--stale").output().unwrap()).contains("heights 0 to 2"));
        assert!(Cluster::restored(&file, setup()).run(&["get", "{alice}"]).as_bytes() == value(3));
    }
}

/// Runs a command whose arguments have no spaces.
fn run(cluster: &Cluster, command: &str) -> Result<String, String> {
    cluster.try_run(&Vec::from_iter(command.split(' ')))
}

/// The rows that an export gives, sorted.
fn exported(cluster: &Cluster, what: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("rows.jsonl");
    run(cluster, &format!("export {what} --out {}", file.display())).unwrap();

    let mut rows = Vec::from_iter(fs::read_to_string(file).unwrap().lines().map(str::to_owned));
    rows.sort();
    rows
}

#[test]
#[ignore = "slow tier"]
fn a_rescue_needs_no_delta_addition_or_deletion_from_a_damaged_block() {
    // With three shards, the keys are in shard 2.
    for (shards, shard, log) in [("1", 0, "blocks.log"), ("3", 2, "shards/2/blocks.log")] {
        let cluster = Cluster::initialized_with(&["--shards", shards, "--dim", "2"], 1, setup());
        run(&cluster, "collection create notes --dim 2").unwrap();
        run(&cluster, "document put notes a --vector [1,0] --text east").unwrap();
        run(&cluster, "add {alice}sum --vector [3,0]").unwrap();
        run(&cluster, "put {alice}deleted old").unwrap();
        let live = "intact".repeat(100);
        let steps =
            ["put", "{alice}job", "<value 00001>", "put", "{alice}live", &live, "delete", "{alice}deleted"];
        cluster.run(&[&["tx", "--delta", "[1,0]"], &steps[..]].concat());
        run(&cluster, "put {alice}job done").unwrap();
        run(&cluster, "add {alice}sum --vector [0,4]").unwrap();
        let state = format!("state --stale --shard {shard}");
        let rows = exported(&cluster, &state);

        flip_value(&cluster.nodes[0].dir.join(log), 1);
        let dir = tempfile::tempdir().unwrap();
        for backup in ["file", "folder/"].map(|name| dir.path().join(name)) {
            cluster.run(&["snapshot", "save", "--stale", backup.to_str().unwrap()]);
            let tip = verify(&backup, &["--shard", &shard.to_string()])["height"].as_u64().unwrap();

            let mut restored = Cluster::restored(&backup, setup());
            assert_eq!(exported(&restored, &state), rows);
            assert!(exported(&restored, "documents --collection notes")[0].contains("east"));
            restored.join();
            assert_verdicts_from(&restored, shard, tip);
            restored.await_same_state();

            // The second rescue cannot write its base into the data directory.
            fs::create_dir_all(cluster.nodes[0].dir.join(log).with_file_name("base.new")).unwrap();
        }
        assert_eq!(exported(&cluster, &state), rows);
        assert!(exported(&cluster, "documents --collection notes")[0].contains("east"));
    }
}

/// Transactions that began below the horizon are refused, and those that began there meet each other.
fn assert_verdicts_from(cluster: &Cluster, shard: u16, horizon: u64) {
    let commit =
        |write: String, begin| run(cluster, &format!("{write} --shard {shard} --begin-height {begin}"));
    let delta = |key: &str, begin| commit(format!("tx put {{alice}}{key} 1 --delta [1,0]"), begin);
    let add = |vector: &str, begin| commit(format!("add {{alice}}sum --vector {vector}"), begin);

    for too_old in [delta("early", horizon - 1), add("[0,4]", horizon - 1)] {
        assert!(too_old.as_ref().is_err_and(|said| said.contains("began")), "{too_old:?}");
    }
    delta("first", horizon).unwrap();
    assert!(delta("second", horizon).unwrap_err().contains("conflict"));
    add("[3,0]", horizon).unwrap();
    assert!(add("[2,1]", horizon).unwrap_err().contains("conflict"));
}
