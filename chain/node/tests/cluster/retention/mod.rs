//! Clusters that are pruned, nodes that start from a base, and backups that grow.

mod backups;
mod damage;
mod period;
mod readers;
mod rescue;
mod room;
mod seams;
mod window;

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tensor_client::Consistency;
use tensor_client::wire::Usage;
use tensor_tests::faults::{can_trace, iterations};
use tensor_tests::ports::reserve_address;

use crate::disk::files_below;
use crate::http::send;
use crate::process::{Cluster, Node, Setup, await_that, client, tensorchain};
use crate::strace;

const KEYS: u64 = 4;
const FETCHED: &str = "has the whole history";
const FROM_BASE: &str = "started from a base";

/// With small storage, a few megabytes are worth a base.
pub fn setup() -> Setup {
    Setup { env: vec![("TENSOR_CHAIN_TEST_SMALL_STORAGE", "1")], flags: &["-v"], ..Setup::default() }
}

/// The value of the block at a height, which goes to key `height % KEYS`.
fn value(height: u64) -> Vec<u8> {
    format!("<value {height:05}>").repeat(8_000).into_bytes()
}

fn running(cluster: &Cluster) -> Vec<String> {
    cluster.running().into_iter().map(|node| cluster.endpoint(node)).collect()
}

fn write(cluster: &Cluster, heights: std::ops::RangeInclusive<u64>) {
    let node = client(&running(cluster));
    let session = node.wait(node.client().session()).unwrap();
    for height in heights {
        let receipt = node.wait(session.put(&format!("key-{}", height % KEYS), value(height))).unwrap();
        assert_eq!(receipt.height, height);
    }
}

fn usage(endpoint: &str) -> Option<Usage> {
    let node = client(&[endpoint.to_owned()]);
    node.wait(node.client().usage()).ok()
}

/// Waits until each running node has exactly the history from a horizon on.
fn await_horizon(cluster: &Cluster, horizon: u64) {
    for endpoint in running(cluster) {
        let is_there =
            |usage: Usage| (usage.horizon, usage.first_height, usage.pruning) == (horizon, horizon, false);
        await_that("a node's files are at the horizon", || usage(&endpoint).is_some_and(is_there));
    }
}

fn assert_history(endpoint: &str, heights: std::ops::RangeInclusive<u64>) {
    let node = client(&[endpoint.to_owned()]);
    for at in heights {
        for written in (at.saturating_sub(KEYS) + 1)..=at {
            let key = format!("key-{}", written % KEYS);
            let found = node.wait(node.client().get_with(&key, Some(at), Consistency::Linearizable)).unwrap();
            assert!(found.value == Some(value(written)), "{key} at {at}");
        }
    }
}

fn verify(path: &Path, flags: &[&str]) -> Value {
    let output =
        tensorchain(&["verify", "--full", "--output", "json"]).arg(path).args(flags).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn files_with(dir: &Path, text: &str) -> Vec<PathBuf> {
    let holds = |bytes: Vec<u8>| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    files_below(dir).into_iter().filter(|file| fs::read(dir.join(file)).is_ok_and(holds)).collect()
}

fn bytes_in(dir: &Path) -> u64 {
    files_below(dir).iter().filter_map(|file| dir.join(file).metadata().ok()).map(|file| file.len()).sum()
}

/// Inverts a byte in place, where a running node sees it too.
fn flip(file: &Path, position: u64) {
    let (file, mut byte) = (fs::File::options().read(true).write(true).open(file).unwrap(), [0]);
    file.read_exact_at(&mut byte, position).unwrap();
    file.write_all_at(&[!byte[0]], position).unwrap();
}

/// Damages the value of a height in a file.
fn flip_value(file: &Path, height: u64) {
    let (bytes, start) = (fs::read(file).unwrap(), &value(height)[..13]);
    flip(file, bytes.windows(start.len()).position(|part| part == start).unwrap() as u64);
}

/// Prunes, and waits for the files of the running nodes.
fn prune(cluster: &Cluster, horizon: u64) {
    cluster.run(&["prune", "--before", &horizon.to_string()]);
    await_horizon(cluster, horizon);
}

/// Adds a backup to a folder, and returns its file.
fn save_into(cluster: &Cluster, folder: &Path) -> PathBuf {
    let saved = cluster.run(&["snapshot", "save", &format!("{}/", folder.display()), "--output", "json"]);
    serde_json::from_str::<Value>(&saved).unwrap()["file"].as_str().unwrap().into()
}

/// What a node says of a health check that it fails.
fn failed_check(node: &Node, name: &str) -> Option<String> {
    let (_, health) = send(&node.http, "GET", "/health", &[], "");
    let is_failed = |check: &&Value| check["name"] == name && check["band"] != "healthy";
    Some(health["checks"].as_array()?.iter().find(is_failed)?["what"].to_string())
}

/// Has the leader take a snapshot of all that it has.
fn snapshot(cluster: &Cluster) {
    let (endpoint, dir) = (cluster.endpoint(cluster.leader()), &cluster.nodes[cluster.leader()].dir);
    let file = dir.join(format!("snapshot/{}.state", cluster.committed()));
    assert!(
        tensorchain(&["cluster", "snapshot", "--endpoint", &endpoint]).output().unwrap().status.success()
    );
    await_that("the leader has a snapshot", || file.exists());
}

#[test]
#[ignore = "slow tier"]
fn pruning_erases_a_deleted_value_on_every_node_even_one_that_was_away() {
    let mut cluster = Cluster::of(3, setup());
    let (secret, node) = ("hK3v9Qx7Lm2Zp8Wc", client(&cluster.endpoints()));
    let session = node.wait(node.client().session()).unwrap();
    node.wait(session.put("short", secret)).unwrap();
    node.wait(session.put("long", secret.repeat(50))).unwrap();
    // The session remembers this refusal, which quotes the value.
    assert!(node.wait(session.cas("short", Some(b"other"), b"new")).is_err());
    cluster.await_same_state();
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let save = |cluster: &Cluster, name, args: &[&str]| fs::write(path(name), cluster.run(args)).unwrap();
    save(&cluster, "keys", &["keys"]);
    save(&cluster, "old", &["checkpoint"]);
    let away = (cluster.leader() + 1) % 3;
    cluster.terminate(away);
    assert!(!files_with(&cluster.nodes[away].dir, secret).is_empty());
    for key in ["short", "long"] {
        node.wait(session.delete(key)).unwrap();
    }
    write(&cluster, 5..=20);

    let http = cluster.nodes[cluster.leader()].http.clone();
    let json = [("content-type", "application/json")];
    assert_eq!(send(&http, "POST", "/v1/admin/prune", &json, r#"{"before":"12"}"#).0, 401);
    assert!(cluster.run(&["prune", "--before", "12", "--dry-run"]).contains("nothing was changed"));
    await_horizon(&cluster, 0);
    cluster.run(&["prune", "--before", "12", "--archive", &path("archive")]);
    await_horizon(&cluster, 12);
    cluster.start(away);
    await_horizon(&cluster, 12);
    cluster.await_same_state();
    for (number, node) in cluster.nodes.iter().enumerate() {
        assert_eq!(
            files_with(&node.dir, secret),
            [""; 0].map(PathBuf::from),
            "node {number}, with {away} away"
        );
        assert_history(&cluster.endpoint(number), 12..=20);
        for below in ["/v1/kv/key-0?at=11", "/v1/blocks/11", "/v1/watch?from=11"] {
            let (status, body) = send(&node.http, "GET", below, &[], "");
            assert!(status == 410 && body.to_string().contains("12"), "{below}: {status} {body}");
        }
    }
    save(&cluster, "proof", &["prove", "--extends", &path("old")]);
    let check = ["verify-proof", &path("proof"), "--extends", &path("old"), "--trust", &path("keys")];
    assert!(tensorchain(&check).output().unwrap().status.success());
    save(&cluster, "earlier", &["prove", "key-0", "--at", "13"]);
    let proven = tensorchain(&["verify-proof", &path("earlier"), "--trust", &path("keys")]).output().unwrap();
    assert!(
        proven.status.success() && String::from_utf8_lossy(&proven.stdout).contains("written in block 12")
    );
    cluster.terminate(away);
    let signers = &verify(&cluster.nodes[away].dir, &[])["base"]["signers"];
    assert_eq!(signers.as_array().unwrap().len(), 2);
    assert!(verify(&cluster.nodes[away].dir, &["--archive", &path("archive")])["base"].is_null());
}

#[test]
#[ignore = "slow tier"]
fn a_node_serves_and_votes_from_a_base_and_none_is_removed_until_it_has_the_history() {
    let mut cluster = Cluster::of(3, setup());
    let leader = cluster.leader();
    let (late, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.terminate(late);
    write(&cluster, 1..=8);
    cluster.run(&["prune", "--before", "6"]);
    await_horizon(&cluster, 6);
    write(&cluster, 9..=40);
    snapshot(&cluster);
    // A folder in the place of the file keeps it from fetching.
    let obstacle = cluster.nodes[late].dir.join("base.6.part");
    fs::create_dir(&obstacle).unwrap();
    cluster.start(late);
    cluster.await_same_state();
    assert!(cluster.nodes[late].said().contains(FROM_BASE));
    assert_history(&cluster.endpoint(late), 40..=40);
    let (status, body) = send(&cluster.nodes[late].http, "GET", "/v1/kv/key-0?at=20", &[], "");
    assert!(status == 503 && body.to_string().contains("fetch"), "{status} {body}");
    let remove = ["cluster", "remove", &cluster.nodes[other].id.clone()];
    let refusal = cluster.try_run(&remove).unwrap_err();
    assert!(refusal.contains("history"), "{refusal}");
    cluster.terminate(other);
    write(&cluster, 41..=42);

    fs::remove_dir(&obstacle).unwrap();
    await_horizon(&cluster, 6);
    assert_history(&cluster.endpoint(late), 6..=42);
    await_that("the node is removed", || cluster.try_run(&remove).is_ok());
    cluster.terminate(late);
    assert_eq!(verify(&cluster.nodes[late].dir, &[])["base"]["height"], 6);
}

/// It has not seen the blocks that those verdicts depend on, and would diverge with another verdict.
#[test]
#[ignore = "slow tier"]
fn a_node_that_starts_from_a_base_judges_additions_like_the_others() {
    let mut cluster = Cluster::of(3, setup());
    let late = (cluster.leader() + 1) % 3;
    cluster.terminate(late);
    write(&cluster, 1..=8);
    cluster.run(&["prune", "--before", "6"]);
    await_horizon(&cluster, 6);
    write(&cluster, 9..=40);
    let vector = |x: f32, y: f32| serde_json::json!([&[x, y][..], &[0.0; 126]].concat()).to_string();
    let add = |cluster: &Cluster, key: &str, vector: &str| {
        cluster.try_run(&[
            "add",
            key,
            "--vector",
            vector,
            "--begin-height=40",
            "--deduplicate",
            "--output=json",
        ])
    };
    for key in ["sum", "replaced"] {
        add(&cluster, key, &vector(3.0, 0.0)).unwrap();
    }
    cluster.run(&["put", "replaced", "--vector", &vector(1.0, 1.0)]);
    cluster.run(&["add", "replaced", "--vector", &vector(1.0, 1.0)]);
    cluster.run(&["put", "last", "1"]);
    snapshot(&cluster);
    cluster.start(late);
    cluster.await_same_state();
    assert!(cluster.nodes[late].said().contains(FROM_BASE));

    assert!(add(&cluster, "sum", &vector(3.0, 0.0)).unwrap().contains("deduplicated"));
    assert!(add(&cluster, "sum", &vector(2.0, 1.0)).unwrap_err().contains("conflict"));
    assert!(add(&cluster, "replaced", &vector(-3.0, 0.0)).unwrap_err().contains("conflict"));
    add(&cluster, "sum", &vector(0.0, 4.0)).unwrap();
    cluster.await_same_state();
    let node = client(&[cluster.endpoint(late)]);
    assert_eq!(node.wait(node.client().get_vector("sum", None)).unwrap().unwrap()[..2], [3.0, 4.0]);
}

/// BASE_KILLS says at how many of the calls that make something durable.
#[test]
#[ignore = "slow tier"]
fn a_node_that_is_killed_at_any_step_of_installing_a_base_or_of_pruning_goes_on() {
    if !can_trace(&[], "no node was killed while it changed its base") {
        return;
    }
    let mut cluster = Cluster::of(1, setup());
    let (follower, mut tip, mut killed) = (cluster.join(), 0, 0);
    let steps = iterations("BASE_KILLS", 4);
    for nth in (0..steps).map(|step| 1 + step * 12 / steps) {
        cluster.terminate(follower);
        write(&cluster, tip + 1..=tip + 24);
        tip += 24;
        let horizon = tip - 16;
        cluster.run(&["prune", "--before", &horizon.to_string()]);
        await_horizon(&cluster, horizon);

        // The leader waits, so that the calls of the start do not count.
        cluster.signal(0, "STOP");
        cluster.start(follower);
        let calls = "fsync,rename,renameat,linkat,unlink";
        let tracer = strace::kill_at(cluster.nodes[follower].pid(), calls, nth);
        cluster.signal(0, "CONT");
        let Some(mut tracer) = tracer else {
            return tensor_tests::tell(
                "SKIPPED: strace may not attach, so no node was killed while it changed its base",
            );
        };

        let is_done = |cluster: &Cluster| cluster.nodes[follower].said().contains(FETCHED);
        await_that("the follower is killed or done", || cluster.has_ended(follower) || is_done(&cluster));
        killed += usize::from(!is_done(&cluster));
        cluster.kill(follower);
        tracer.wait().unwrap();

        cluster.start(follower);
        await_horizon(&cluster, horizon);
        assert_history(&cluster.endpoint(follower), horizon..=tip);
    }
    assert!(killed > 0, "no step was reached");
    cluster.terminate(follower);
    assert_eq!(verify(&cluster.nodes[follower].dir, &[])["height"], tip);
}

#[test]
fn a_folder_of_backups_gets_only_what_is_new_and_each_backup_restores() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    let folder = dir.path().join("backups");
    let save = || {
        let saved = cluster.run(&["snapshot", "save", &format!("{}/", folder.display()), "--output", "json"]);
        let saved: Value = serde_json::from_str(&saved).unwrap();
        (PathBuf::from(saved["file"].as_str().unwrap()), saved["bytes"].as_u64().unwrap())
    };
    let one = value(1).len() as u64;
    write(&cluster, 1..=30);
    let ((first, _), before) = (save(), bytes_in(&folder));
    write(&cluster, 31..=31);
    let (second, sent) = save();
    assert!(sent < 2 * one && bytes_in(&folder) < before + 2 * one, "{sent} bytes");
    write(&cluster, 32..=40);
    cluster.run(&["prune", "--before", "38"]);
    await_horizon(&cluster, 38);
    let (third, _) = save();
    for (backup, height) in [(&first, 30), (&second, 31), (&third, 40), (&folder, 40)] {
        assert_eq!(verify(backup, &[])["height"], height);
    }
    let expire = tensorchain(&["snapshot", "expire", "--keep", "1", "--endpoint", &cluster.endpoint(0)])
        .arg(&folder)
        .output()
        .unwrap();
    assert!(expire.status.success() && !second.exists() && bytes_in(&folder) < 10 * one, "{expire:?}");

    let (peer, http, new) = (reserve_address(), reserve_address(), dir.path().join("new"));
    let mut restore = tensorchain(&["snapshot", "restore", "--listen-peer", &peer, "--listen-http", &http]);
    let restored = restore.arg(&folder).arg("--data-dir").arg(&new).output().unwrap();
    assert!(restored.status.success(), "{restored:?}");
    let _node = Node::start_at(&new, &peer, &http, None);
    assert_history(&format!("http://{http}"), 38..=40);
    assert_eq!(usage(&format!("http://{http}")).unwrap().horizon, 38);
}

#[test]
fn expiring_the_backups_from_before_a_pruning_erases_what_it_erased() {
    let (cluster, dir, secret) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap(), "hK3v9Qx7Lm2Zp8Wc");
    let folder = format!("{}/", dir.path().display());
    for command in [&["put", "a", secret][..], &["delete", "a"], &["put", "b", "1"], &["put", "b", "2"]] {
        cluster.run(command);
    }
    cluster.run(&["snapshot", "save", &folder]);
    cluster.run(&["prune", "--before", "3"]);
    await_horizon(&cluster, 3);
    cluster.run(&["snapshot", "save", &folder]);
    assert_eq!(files_with(dir.path(), secret).len(), 1);
    cluster.run(&["snapshot", "expire", &folder, "--keep", "1"]);
    assert_eq!(files_with(dir.path(), secret), [""; 0].map(PathBuf::from));
    cluster.run(&["put", "b", "3"]);
    cluster.run(&["snapshot", "save", &folder]);
    assert_eq!(verify(dir.path(), &[])["height"], 5);
}

#[test]
#[ignore = "slow tier"]
fn an_archive_is_never_expired() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    let archive = dir.path().to_str().unwrap();
    for (heights, before) in [(1..=4, "3"), (5..=8, "7")] {
        write(&cluster, heights);
        cluster.run(&["prune", "--before", before, "--archive", archive]);
        await_horizon(&cluster, before.parse().unwrap());
    }
    let refusal = cluster.try_run(&["snapshot", "expire", archive, "--keep", "1"]).unwrap_err();
    assert!(refusal.contains("is an archive"), "{refusal}");
}

#[test]
#[ignore = "slow tier"]
fn a_gap_in_an_archive_is_told_from_damage() {
    let (mut cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    let archive = dir.path().to_str().unwrap();
    let refusal = |cluster: &Cluster| {
        let output =
            tensorchain(&["verify", "--archive", archive]).arg(&cluster.nodes[0].dir).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    write(&cluster, 1..=4);
    cluster.run(&["prune", "--before", "3", "--archive", archive]);
    await_horizon(&cluster, 3);
    let file = dir.path().join(files_with(dir.path(), "<value 00001>").remove(0));
    let intact = fs::read(&file).unwrap();
    let mut damaged = intact.clone();
    damaged[intact.windows(13).position(|part| part == b"<value 00001>").unwrap()] ^= 1;
    fs::write(&file, damaged).unwrap();
    let said = refusal(&cluster);
    assert!(said.contains("damaged payload") && !said.contains("merely lacks"), "{said}");

    fs::write(&file, intact).unwrap();
    write(&cluster, 5..=8);
    cluster.run(&["prune", "--before", "7"]);
    await_horizon(&cluster, 7);
    cluster.terminate(0);
    assert!(refusal(&cluster).contains("merely lacks its blocks"));
}

#[test]
#[ignore = "slow tier"]
fn a_cluster_that_keeps_a_period_prunes_by_itself_though_it_is_quiet() {
    let mut setup = setup();
    setup.env.push(("TENSORCHAIN_KEEP_HISTORY", "1s"));
    let cluster = Cluster::of(1, setup);
    write(&cluster, 1..=9);
    await_horizon(&cluster, 9);
    assert_history(&cluster.endpoint(0), 9..=9);
}

/// Also of the keys that every shard has a copy of.
#[test]
#[ignore = "slow tier"]
fn pruning_changes_no_export_of_shards() {
    let cluster = Cluster::initialized_with(&["--shards", "3", "--dim", "2"], 1, Setup::default());
    let run = |command: &str| cluster.run(&Vec::from_iter(command.split(' ')));
    run("collection create notes --dim 2");
    run("contract add limit --prefix position/ --upper 100");
    for n in 0..9 {
        run(&format!("put key-{n} --vector [{n},1]"));
    }
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("rows.jsonl");
    let exports = || {
        [&["state"][..], &["state", "--shard", "1"], &["vectors"]].map(|what| {
            cluster.run(&[&["export", "--out", file.to_str().unwrap()], what].concat());
            let mut rows: Vec<_> = fs::read_to_string(&file).unwrap().lines().map(str::to_owned).collect();
            rows.sort();
            rows
        })
    };
    let before = exports();
    assert_eq!((before[0].len(), before[2].len()), (9 + 2 * 3, 9));
    run("prune --before 2999-01-01");
    assert_eq!(exports(), before);
}
