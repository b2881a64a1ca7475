//! Clusters that `snapshot restore` and `migrate` create.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::Value;
use tensor_client::blocking::Node as Client;
use tensor_kernels::Kernels;
use tensor_node::node::restore::restore;
use tensor_tests::ports::reserve_address;

use crate::operations::ask;
use crate::process::{Cluster, Node, Setup, await_that, client, tensorchain};

fn run(args: &[&str], data_dir: &Path) -> Output {
    tensorchain(args).args(["--output", "json", "--data-dir"]).arg(data_dir).output().unwrap()
}

/// Creates a directory with a command, starts its node, and returns that with the command's output.
fn first_node(command: &[&str], dir: &Path) -> (Node, Client, Value) {
    let (peer, http) = (reserve_address(), reserve_address());
    let output = run(&[command, &["--listen-peer", &peer, "--listen-http", &http]].concat(), dir);
    assert!(output.status.success(), "{output:?}");
    let node = Node::start_at(dir, &peer, &http, None);
    let client = client(&[format!("http://{http}")]);
    (node, client, serde_json::from_slice(&output.stdout).unwrap())
}

fn restored_node(snapshot: &Path, dir: &Path) -> (Node, Client) {
    let (peer, http) = (reserve_address(), reserve_address());
    let restoring = restore(snapshot, dir, Kernels::scalar().unwrap(), (peer.clone(), http.clone()));
    tokio::runtime::Runtime::new().unwrap().block_on(restoring).unwrap();
    (Node::start_at(dir, &peer, &http, None), client(&[format!("http://{http}")]))
}

fn open_session(node: &Client) -> u64 {
    node.wait(node.client().session()).unwrap().id().parse().unwrap()
}

fn value(node: &Client, key: &str) -> Option<Vec<u8>> {
    node.wait(node.client().get(key)).unwrap().value
}

/// Sends a request with sequence number 1.
fn first_request(node: &Node, session: u64, (method, path): (&str, &str), body: &str) -> Value {
    let headers = format!("x-client-id: {session}\r\nx-sequence: 1\r\ncontent-type: application/json\r\n");
    serde_json::from_str(&ask(&node.http, method, path, &headers, body)).unwrap()
}

#[test]
#[ignore = "slow tier"]
fn no_write_is_acknowledged_with_the_receipt_of_another_after_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let saved = dir.path().join("saved").to_str().unwrap().to_owned();
    let old = Cluster::of(1, Setup::default());
    let before = client(&old.endpoints());
    value(&before, "waits for the genesis block");
    old.run(&["snapshot", "save", &saved]);
    before.wait(before.client().put("lost", "value")).unwrap();
    let lost_session = open_session(&before);
    let mut ids = BTreeSet::from([lost_session]);

    for name in ["once", "twice"] {
        let (node, after) = restored_node(Path::new(&saved), &dir.path().join(name));
        // These cover the log index that the lost session had.
        let sessions = [(); 3].map(|()| open_session(&after));
        for id in sessions {
            assert!(id < 1 << 53 && ids.insert(id), "{id} after {ids:?}");
        }
        let put = |session, path| first_request(&node, session, ("PUT", path), "value");
        assert_eq!(put(lost_session, "/v1/kv/a")["error"]["code"], "session_expired");
        let receipt = put(sessions[0], "/v1/kv/b");
        assert_eq!(put(sessions[0], "/v1/kv/b"), receipt);
        let reused = put(sessions[0], "/v1/kv/c");
        assert_eq!(reused["error"]["cause"]["code"], "sequence_reused", "{reused}");
        let batches = r#"{"batches": [{"ops": [{"op": "delete", "key": "b"}]}]}"#;
        let outcomes = first_request(&node, sessions[0], ("POST", "/v1/batches"), batches);
        assert_eq!(outcomes["outcomes"][0]["error"]["reason"], reused["error"]["reason"], "{outcomes}");
        // The first attempt makes the condition false, and the retry still gets its receipt.
        let headers = format!("x-client-id: {}\r\nx-sequence: 1\r\nif-none-match: *\r\n", sessions[1]);
        let attempts = [(); 2].map(|()| ask(&node.http, "PUT", "/v1/kv/d", &headers, "value"));
        assert!(attempts[0].contains("height") && attempts[1] == attempts[0], "{attempts:?}");
        let headers = format!("x-client-id: {}\r\nx-sequence: 1\r\nif-match: *\r\n", sessions[2]);
        let attempts = [(); 2].map(|()| ask(&node.http, "DELETE", "/v1/kv/d", &headers, ""));
        assert!(attempts[0].contains("hash") && attempts[1] == attempts[0], "{attempts:?}");
        assert_eq!(["a", "b", "c"].map(|key| value(&after, key).is_some()), [false, true, false]);
        assert_eq!(after.wait(after.client().versions()).unwrap().cluster_version, 10);
    }
}

fn files_in(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = |path: PathBuf| match path.is_dir() {
        true => files_in(&path),
        false => BTreeMap::from([(path.clone(), fs::read(path).unwrap())]),
    };
    dir.read_dir().unwrap().flat_map(|entry| files(entry.unwrap().path())).collect()
}

#[test]
#[ignore = "slow tier"]
fn a_migrated_chain_serves_its_history_and_accepts_writes_and_members() {
    let dir = tempfile::tempdir().unwrap();
    let (source, target) = (dir.path().join("source"), dir.path().join("target"));
    let migrate = ["migrate", source.to_str().unwrap()];
    let refuses = |args: &[&str], to: &Path, code: i32, cause: &str| {
        let output = run(args, to);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(cause), "{output:?}");
        assert!(!to.exists());
    };
    refuses(&migrate, &target, 1, "holds no chain");
    let receipts = ["one", "two"].map(|value| run(&["put", "key", value], &source).stdout);
    let tip: Value = serde_json::from_slice(&receipts[1]).unwrap();

    let open = tensor_chain::dir::DataDir::open(&source).unwrap();
    refuses(&migrate, &target, 1, "in use");
    drop(open);
    let log = source.join("blocks.log");
    let sound = fs::read(&log).unwrap();
    let mut damaged = sound.clone();
    damaged[sound.len() - 10] ^= 1;
    fs::write(&log, damaged).unwrap();
    refuses(&migrate, &target, 20, "blocks.log");
    fs::write(&log, sound).unwrap();

    let before = files_in(&source);
    refuses(&migrate, &source.join("inside"), 2, "outside it");
    let (node, first, migrated) = first_node(&migrate, &target);
    assert!(files_in(&source) == before, "the source has changed");
    assert_eq!((&migrated["tip_hash"], migrated["blocks"].as_u64()), (&tip["hash"], Some(3)));
    refuses(&["migrate", target.to_str().unwrap()], &dir.path().join("again"), 1, "belongs to a cluster");

    assert_eq!(first.wait(first.client().history("key", 0, None)).unwrap().changes.len(), 2);
    let session = first.wait(first.client().session()).unwrap();
    assert_eq!(first.wait(session.put("key", "three")).unwrap().height, 3);
    let ticket = tensorchain(&["cluster", "ticket", "--endpoint", &format!("http://{}", node.http)]).output();
    let ticket = String::from_utf8(ticket.unwrap().stdout).unwrap();
    let joined =
        Node::start_at(&dir.path().join("second"), "127.0.0.1:0", "127.0.0.1:0", Some(ticket.trim()));
    let second = client(&[format!("http://{}", joined.http)]);
    await_that("the new member has all blocks", || {
        second.wait(second.client().status()).is_ok_and(|status| status.height == 3)
    });
    assert_eq!(second.wait(second.client().history("key", 0, None)).unwrap().changes.len(), 3);
    let status = tensorchain(&["cluster", "status", "--endpoint", &format!("http://{}", node.http)]).output();
    let status = String::from_utf8(status.unwrap().stdout).unwrap();
    assert!(status.contains("\ncluster version 10\n"), "{status}");
    let members = second.wait(second.client().versions()).unwrap().members;
    assert_eq!(members.iter().map(|member| member.version).collect::<Vec<_>>(), [Some(10); 2]);
}
