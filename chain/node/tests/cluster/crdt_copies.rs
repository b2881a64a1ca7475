//! Snapshots, backups and migrations carry the CRDT store.

use std::fs;
use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};
use tensor_client::wire::CrdtValue;
use tensor_tests::ports::reserve_address;

use crate::gossip::{add, await_same_root, quick, read, status, write};
use crate::process::{Cluster, Node, await_that, client, tensorchain};

/// The addresses of a node that does not run yet.
struct Addresses {
    peer: String,
    http: String,
}

impl Addresses {
    fn new() -> Self {
        Self { peer: reserve_address(), http: reserve_address() }
    }

    fn flags(&self) -> [&str; 4] {
        ["--listen-peer", &self.peer, "--listen-http", &self.http]
    }

    fn restore(&self, file: &Path, dir: &Path) -> Output {
        // The flag `--data-dir` conflicts with `--endpoint`.
        let mut command =
            tensorchain(&["snapshot", "restore", "--endpoint", &format!("http://{}", self.http)]);
        command.arg(file).args(self.flags()).env("TENSORCHAIN_DATA_DIR", dir).output().unwrap()
    }

    fn start(&self, dir: &Path) -> Node {
        Node::start_at(dir, &self.peer, &self.http, None)
    }
}

fn stdout(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "slow tier"]
fn a_snapshot_and_a_migrated_backup_hold_the_store_under_a_new_replica_id() {
    let (mut cluster, dir) = (Cluster::of(1, quick(false)), tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name);
    let save = |name: &str| -> Value {
        let saved = cluster.run(&["snapshot", "save", path(name).to_str().unwrap(), "--output", "json"]);
        serde_json::from_str(&saved).unwrap()
    };
    cluster.run(&["put", "greeting", "hello"]);
    assert_eq!(save("empty").get("crdt_keys"), None);
    tensor_cluster::check_export(&path("empty")).expect("without CRDT keys the format is the released one");

    let old = client(&cluster.endpoints());
    add(&old, "counter", 5);
    write(&old, "register", json!({ "type": "register", "value": "text" }));
    let before = status(&old);
    assert_eq!(save("saved")["crdt_keys"], 2);
    cluster.terminate(0);
    let backup = tensorchain(&["backup", "--data-dir"])
        .args([&cluster.nodes[0].dir, &path("backup")])
        .output()
        .unwrap();
    assert!(stdout(&backup).contains("2 CRDT keys"));

    let at = Addresses::new();
    assert!(stdout(&at.restore(&path("saved"), &path("restored"))).contains("2 CRDT keys"));
    let mut migrate = tensorchain(&["migrate", "--data-dir"]);
    stdout(&migrate.args([path("migrated"), path("backup")]).args(at.flags()).output().unwrap());
    for name in ["restored", "migrated"] {
        let _process = at.start(&path(name));
        let new = client(&[format!("http://{}", at.http)]);
        let after = status(&new);
        assert_eq!((&after.root, after.keys), (&before.root, 2), "{name}");
        assert_ne!(after.replica, before.replica, "{name}");
        assert_eq!(new.wait(new.client().get("greeting")).unwrap().value.unwrap(), b"hello");
        add(&new, "counter", 1);
        assert_eq!(read(&new, "counter"), Some(CrdtValue::Counter(6)), "{name}");
    }
}

#[test]
fn a_checked_in_snapshot_restores_and_a_damaged_one_leaves_nothing() {
    let sound =
        fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/snapshot-with-crdt-v1.bin"))
            .unwrap();
    let (dir, at) = (tempfile::tempdir().unwrap(), Addresses::new());
    let (file, restored) = (dir.path().join("file"), dir.path().join("restored"));
    let restore = |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        at.restore(&file, &restored)
    };
    // The magic, the version and the length come before the store.
    let ledger = 18 + u64::from_le_bytes(sound[10..18].try_into().unwrap()) as usize;
    let flipped = [0, 8, 10, 17, 18, ledger / 2, ledger - 1, ledger].map(|position| {
        let mut bytes = sound.clone();
        bytes[position] ^= 0x20;
        bytes
    });
    let truncated = [8, 17, ledger - 1, ledger, sound.len() - 1].map(|len| sound[..len].to_vec());
    for (case, bytes) in flipped.iter().chain(&truncated).enumerate() {
        let output = restore(bytes);
        assert_eq!(output.status.code(), Some(5), "case {case}: {output:?}");
        assert_eq!(dir.path().read_dir().unwrap().count(), 1, "case {case}");
    }
    stdout(&restore(&sound));
    let _process = at.start(&restored);
    let node = client(&[format!("http://{}", at.http)]);
    assert_eq!(read(&node, "counter"), Some(CrdtValue::Counter(5)));
    assert_eq!(node.wait(node.client().get("greeting")).unwrap().value.unwrap(), b"hello");
}

#[test]
fn a_damaged_store_stops_the_start_and_comes_back_from_a_peer() {
    let mut cluster = Cluster::of(2, quick(false));
    let node = client(&[cluster.endpoint(1)]);
    (0..3).for_each(|_| add(&node, "counter", 1));
    let root = await_same_root(&cluster);
    cluster.terminate(1);
    let file = cluster.nodes[1].dir.join("crdt/store.log");
    let mut bytes = fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).unwrap();
    let ended = cluster.try_start(1, &[]).unwrap_err();
    assert!(ended.status.code() == Some(20) && ended.said.contains(file.to_str().unwrap()), "{ended:?}");

    fs::remove_file(&file).unwrap();
    cluster.start(1);
    let node = client(&[cluster.endpoint(1)]);
    await_that("the store is copied", || status(&node).root == root);
    add(&node, "counter", 1);
    await_same_root(&cluster);
    assert_eq!(read(&client(&[cluster.endpoint(0)]), "counter"), Some(CrdtValue::Counter(4)));
}
