//! `verify` passes only what opens, names what it leaves out, and shows the height of a node that cannot start.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};
use tensor_tests::faults::iterations;
use tensor_tests::ports::reserve_address;

use crate::disk::{SmallDisk, files_below};
use crate::process::{Cluster, Node, Setup, await_that, client, seed, tensorchain, through_program};

const CORRUPTION: i32 = 20;
/// With three shards, it is in shard 2.
const KEY: &str = "{alice}";

/// How a command ended.
#[derive(Debug)]
struct Outcome {
    code: i32,
    json: Value,
    stderr: String,
}

fn outcome(command: &mut Command) -> Outcome {
    let output = command.args(["--output", "json"]).output().unwrap();
    Outcome {
        code: output.status.code().unwrap(),
        json: serde_json::from_slice(&output.stdout).unwrap_or_default(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

fn verify(path: &Path) -> Outcome {
    outcome(tensorchain(&["verify", "--full"]).arg(path))
}

fn run_in(dir: &Path, args: &[&str]) -> Outcome {
    outcome(tensorchain(args).arg("--data-dir").arg(dir))
}

fn migrate(source: &Path, dir: &Path, peer: &str, http: &str) -> Outcome {
    run_in(dir, &["migrate", source.to_str().unwrap(), "--listen-peer", peer, "--listen-http", http])
}

#[track_caller]
fn succeeds(outcome: Outcome) -> Value {
    assert_eq!(outcome.code, 0, "{outcome:?}");
    outcome.json
}

#[track_caller]
fn assert_lists(verified: &Value, field: &str, text: &str) {
    assert!(verified[field].to_string().contains(text), "{field} lacks {text:?}: {verified}");
}

fn copy(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).unwrap();
    }
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

fn edit(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    change(&mut bytes);
    fs::write(file, bytes).unwrap();
}

fn raft_files(dir: &Path) -> Vec<PathBuf> {
    let is_log = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "wal");
    files_below(&dir.join("raft")).into_iter().filter(is_log).collect()
}

fn newest_raft_file(dir: &Path) -> PathBuf {
    raft_files(dir).pop().unwrap()
}

/// A cluster of one with a CRDT key, a snapshot, and blocks after that. The last one gives [`KEY`] the value "latest".
fn written_node(shards: &str) -> Cluster {
    let cluster = Cluster::initialized_with(&["--shards", shards], 1, Setup::default());
    cluster.run(&["crdt", "set", "flag", "on"]);
    cluster.run(&["put", KEY, "first"]);
    cluster.run(&["cluster", "snapshot"]);
    await_that("there is a snapshot", || {
        let is_state = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "state");
        files_below(&cluster.nodes[0].dir.join("snapshot")).iter().any(is_state)
    });
    cluster.run(&["put", KEY, "second"]);
    cluster.run(&["put", KEY, "latest"]);
    cluster
}

/// Removes each file in turn, and flips a byte of it, VERIFY_FLIPS times. Whenever `verify` passes, `open` must too.
fn assert_passes_only_what_opens(
    dir: &Path,
    is_tried: impl Fn(&Path) -> bool,
    mut open: impl FnMut() -> Result<(), String>,
) {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let intact = dir.with_added_extension("intact");
    succeeds(verify(dir));
    copy(dir, &intact);

    let mut false_passes = Vec::new();
    for file in files_below(dir).iter().filter(|file| is_tried(file.strip_prefix(dir).unwrap())) {
        let len = file.metadata().unwrap().len();
        let flips = (0..len.min(iterations("VERIFY_FLIPS", 1).into())).map(|_| Some(random.next_u64() % len));
        for flip in flips.chain([None]) {
            match flip {
                Some(position) => edit(file, |bytes| bytes[position as usize] ^= 0xff),
                None => fs::remove_file(file).unwrap(),
            }
            let verified = verify(dir);
            assert!(!verified.stderr.contains("panicked"), "{verified:?}");
            if verified.code == 0
                && let Err(error) = open()
            {
                false_passes.push(format!("{}, flipped at {flip:?}: {error}", file.display()));
            }
            copy(&intact, dir);
        }
    }
    assert!(false_passes.is_empty(), "{false_passes:#?}");
    open().unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_pruned_directory_that_passes_opens() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().join("chain");
    for command in [["put", KEY, "1"], ["put", KEY, "2"], ["prune", "--before", "2"], ["put", KEY, "3"]] {
        succeeds(run_in(&dir, &command));
    }

    let open = || match run_in(&dir, &["cas", KEY, "4", "--expected", "3"]) {
        Outcome { code: 0, .. } => Ok(()),
        failed => Err(failed.stderr),
    };
    assert_passes_only_what_opens(&dir, |_| true, open);
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_passes_starts() {
    for (shards, replica) in [("1", ""), ("3", "shards/2")] {
        let mut cluster = written_node(shards);
        cluster.terminate(0);
        let dir = cluster.nodes[0].dir.clone();

        // The many files of an index are tried on a directory, which opens faster.
        let is_tried = |file: &Path| file.strip_prefix(replica).is_ok_and(|file| !file.starts_with("index"));
        assert_passes_only_what_opens(&dir, is_tried, || {
            cluster.try_start(0, &[]).map_err(|ended| ended.said)?;
            let value = cluster.try_run(&["get", KEY]);
            cluster.kill(0);
            assert_eq!(value?, "latest");
            Ok(())
        });
    }
}

#[test]
#[ignore = "slow tier"]
fn a_running_node_a_torn_tail_and_a_copy_of_blocks_pass_unchanged() {
    let mut cluster = written_node("1");
    let dir = cluster.nodes[0].dir.clone();
    let verified = succeeds(verify(&dir));
    assert_eq!(
        verified["checked"],
        json!(["FORMAT", "cluster", "identity.key", "crdt/", "raft/", "snapshot/"])
    );
    assert_lists(&verified, "not_checked", "index/");

    let unfinished = vec![0, 0, 0, 1, 7];
    let unwritten = vec![0; 700];
    let with_hole = [[0; 1_024], [7; 1_024]].concat();
    for tail in [unfinished, unwritten, with_hole] {
        cluster.terminate(0);
        for file in [newest_raft_file(&dir), dir.join("crdt/store.log")] {
            edit(&file, |bytes| bytes.extend(&tail));
        }
        // Opening would take this access away.
        fs::set_permissions(dir.join("identity.key"), Permissions::from_mode(0o640)).unwrap();
        let state = |file: PathBuf| (file.metadata().unwrap().mode(), fs::read(file).unwrap());
        let files = || Vec::from_iter(files_below(&dir).into_iter().map(state));

        let before = files();
        succeeds(verify(&dir));
        assert!(files() == before, "verify has changed a file");
        cluster.start(0);
    }

    let blocks = tempfile::tempdir().unwrap();
    fs::copy(dir.join("blocks.log"), blocks.path().join("blocks.log")).unwrap();
    assert_lists(&succeeds(verify(blocks.path())), "not_checked", "not a data directory");
}

#[test]
#[ignore = "slow tier"]
fn a_node_on_a_full_disk_passes() {
    let mount_point = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(mount_point.path(), 64) else { return };
    let mut cluster = written_node("3");
    cluster.terminate(0);
    let dir = disk.mounted.join("node");
    copy(&cluster.nodes[0].dir, &dir);

    disk.fill(0);
    assert_lists(&succeeds(verify(&dir)), "checked", "shards/2/raft/");
}

#[test]
#[ignore = "slow tier"]
fn any_missing_file_of_a_long_raft_log_is_damage() {
    let mut cluster = Cluster::of(1, crate::retention::setup());
    let node = client(&cluster.endpoints());
    for _ in 0..5 {
        node.wait(node.client().put(KEY, vec![7; 600_000])).unwrap();
    }
    cluster.kill(0);
    let dir = &cluster.nodes[0].dir;
    let aside = dir.with_file_name("aside");

    assert_eq!(raft_files(dir).len(), 3);
    for file in raft_files(dir) {
        fs::rename(&file, &aside).unwrap();
        assert_lists(&verify(dir).json, "damaged", "raft");
        fs::rename(&aside, &file).unwrap();
    }
    succeeds(verify(dir));
}

#[test]
#[ignore = "slow tier"]
fn an_auditor_needs_no_private_key() {
    let mut cluster = written_node("1");
    let dir = cluster.nodes[0].dir.clone();
    let trusted = dir.with_file_name("keys");
    fs::write(&trusted, cluster.run(&["keys"])).unwrap();
    cluster.terminate(0);

    let key = dir.join("identity.key");
    fs::set_permissions(&key, Permissions::from_mode(0o000)).unwrap();
    let mut command = tensorchain(&["verify"]);
    if fs::read(&key).is_ok() {
        // Root reads every file unless it gives up that right.
        command = through_program(
            command,
            &["setpriv", "--bounding-set=-all", "--inh-caps=-all"].map(str::to_owned),
        );
    }
    assert_lists(&succeeds(outcome(command.arg(&dir))), "not_checked", "identity.key");

    fs::remove_file(key).unwrap();
    assert_lists(
        &succeeds(run_in(&dir, &["verify", "--trust", trusted.to_str().unwrap()])),
        "warnings",
        "identity.key",
    );
}

#[test]
fn older_backups_are_named_as_left_out_and_a_damaged_copy_is_not_sent_to_peers() {
    let mut cluster = written_node("1");
    let dir = cluster.nodes[0].dir.clone();
    let folder = dir.with_file_name("backups/");
    for _ in 0..3 {
        cluster.run(&["snapshot", "save", folder.to_str().unwrap()]);
    }
    assert_lists(&succeeds(verify(&folder)), "not_checked", "2 older backups");

    cluster.terminate(0);
    let backup = dir.with_file_name("copy");
    succeeds(run_in(&dir, &["backup", backup.to_str().unwrap()]));
    succeeds(verify(&backup));
    edit(&backup.join("crdt/store.log"), |bytes| *bytes.last_mut().unwrap() ^= 1);
    let migrated = migrate(&backup, &dir.with_file_name("new"), &reserve_address(), &reserve_address());
    for Outcome { code, stderr, .. } in [verify(&backup), migrated] {
        assert!(code == CORRUPTION && stderr.contains("store.log") && !stderr.contains("peers"), "{stderr}");
    }
}

/// The runbook's way out when the most complete copy is on a node that was killed and has a damaged Raft log.
#[test]
#[ignore = "slow tier"]
fn every_block_of_a_node_without_its_raft_log_reaches_a_new_cluster() {
    fn last_write(log: &[u8]) -> usize {
        log.windows("latest".len()).rposition(|bytes| bytes == b"latest").unwrap()
    }
    let flip = |dir: &Path| {
        edit(&newest_raft_file(dir), |log| {
            let position = last_write(log);
            log[position] ^= 1;
        });
    };
    let cut = |dir: &Path| edit(&newest_raft_file(dir), |log| log.truncate(last_write(log)));
    let remove = |dir: &Path| fs::remove_dir_all(dir.join("raft")).unwrap();

    for (shards, shard, replica) in [("1", "0", ""), ("3", "2", "shards/2")] {
        let mut cluster = written_node(shards);
        cluster.kill(0);
        let tip = succeeds(run_in(&cluster.nodes[0].dir, &["verify", "--shard", shard]))["tip_hash"].clone();

        for damage in [flip, cut, remove] {
            let temporary = tempfile::tempdir().unwrap();
            let [old, backup, new] = ["old", "copy", "new"].map(|name| temporary.path().join(name));
            copy(&cluster.nodes[0].dir, &old);
            damage(&old.join(replica));

            let Outcome { code, json, .. } = verify(&old);
            assert_eq!(code, CORRUPTION, "{json}");
            assert_lists(&json, "damaged", "raft");
            assert_eq!(json["shards"].get(shard).unwrap_or(&json)["height"], 3);

            let [peer, http] = [reserve_address(), reserve_address()];
            succeeds(run_in(&old, &["backup", backup.to_str().unwrap(), "--shard", shard]));
            assert_eq!(succeeds(migrate(&backup, &new, &peer, &http))["tip_hash"], tip);

            let _running = Node::start_at(&new, &peer, &http, None);
            let node = client(&[format!("http://{http}")]);
            assert_eq!(node.wait(node.client().get(KEY)).unwrap().value.unwrap(), b"latest");
            assert_eq!(node.wait(node.client().put(KEY, "after")).unwrap().height, 4);
        }
    }
}
