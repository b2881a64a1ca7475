//! The codebook, the contract and the additions that later ones are compared with outlive kills and snapshots.

use serde_json::{Value, json};
use tensor_tests::ports::reserve_address;

use crate::process::{Cluster, Node, await_that, client, tensorchain};

/// A vector of the default dimension in the plane of the first two axes, as an argument.
fn vector(x: f32, y: f32) -> String {
    json!([&[x, y][..], &[0.0; 126]].concat()).to_string()
}

/// The JSON of a command, or its error message.
fn try_run(args: &[&str]) -> Result<Value, String> {
    let output = tensorchain(args).args(["--output", "json"]).output().unwrap();
    match output.status.success() {
        true => Ok(serde_json::from_slice(&output.stdout).unwrap()),
        false => Err(String::from_utf8_lossy_owned(output.stderr)),
    }
}

/// Every verdict here depends on what was committed before the fault, and none changes the state.
#[track_caller]
fn check(endpoint: &str, begin: &str) {
    let run = |args: &[&str]| try_run(&[args, &["--endpoint", endpoint]].concat());
    let refused = |args: &[&str], why: &str| {
        let said = run(args).unwrap_err();
        assert!(said.contains(why), "{args:?}: {said}");
    };
    assert_eq!(run(&["codebook", "show"]).unwrap()["epoch"], 1);
    assert_eq!(run(&["contract", "list"]).unwrap()["epoch"], 2);
    refused(&["put", "item/new", "--vector", &vector(1.0, 1.0)], "the reconstruction error of the vector");
    refused(&["add", "sum", "--vector", &vector(0.0, 1.0)], "the norm of the vector");
    refused(&["add", "sum", "--vector", &vector(-2.0, -1.0), "--begin-height", begin], "conflict");
    let again = run(&["add", "sum", "--vector", &vector(3.0, 0.0), "--begin-height", begin, "--deduplicate"]);
    let merge = &again.unwrap()["merges"][0];
    assert_eq!((&merge["outcome"], &merge["concurrent"]), (&json!("deduplicated"), &json!(2)));
    let node = client(&[endpoint.to_owned()]);
    assert_eq!(node.wait(node.client().get_vector("sum", None)).unwrap().unwrap()[..3], [3.0, 4.0, 0.0]);
}

#[test]
#[ignore = "slow tier"]
fn contracts_and_merges_give_the_same_verdicts_after_kills_and_a_snapshot_install() {
    let (mut cluster, dir) = (Cluster::of_three(), tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    std::fs::write(path("rows.jsonl"), format!("{}\n{}\n", vector(1.0, 0.0), vector(0.0, 1.0))).unwrap();
    cluster.run(&["codebook", "train", "-k", "2", &path("rows.jsonl"), "--install"]);
    cluster.run(&[
        "contract",
        "add",
        "typical",
        "--prefix",
        "item/",
        "--subject",
        "vector",
        "--max-error",
        "0.1",
    ]);
    cluster.run(&["contract", "add", "small", "--prefix", "sum", "--subject", "vector", "--max-norm", "5"]);
    let receipt = cluster.run(&["put", "item/0", "--vector", &vector(2.0, 0.0), "--output", "json"]);
    let begin = serde_json::from_str::<Value>(&receipt).unwrap()["height"].to_string();
    for delta in [vector(3.0, 0.0), vector(0.0, 4.0)] {
        cluster.run(&["add", "sum", "--vector", &delta, "--begin-height", &begin]);
    }
    check(&cluster.endpoint(0), &begin);

    (0..3).for_each(|node| cluster.kill(node));
    (0..3).for_each(|node| cluster.start(node));
    cluster.await_status(0);
    cluster.endpoints().iter().for_each(|endpoint| check(endpoint, &begin));
    cluster.await_same_state();

    // A restored cluster's log starts purged, so a node that joins it gets everything in a snapshot.
    cluster.run(&["snapshot", "save", &path("saved")]);
    drop(cluster);
    let (peer, http) = (reserve_address(), reserve_address());
    let endpoint = format!("http://{http}");
    let mut restore = tensorchain(&["snapshot", "restore", &path("saved"), "--endpoint", &endpoint]);
    restore.args(["--listen-peer", &peer, "--listen-http", &http]).env("TENSORCHAIN_DATA_DIR", path("first"));
    let restored = restore.output().unwrap();
    assert!(restored.status.success(), "{restored:?}");
    let _first = Node::start_at(&dir.path().join("first"), &peer, &http, None);
    check(&endpoint, &begin);
    let ticket = tensorchain(&["cluster", "ticket", "--endpoint", &endpoint]).output().unwrap().stdout;
    let ticket = String::from_utf8(ticket).unwrap();
    let joined =
        Node::start_at(&dir.path().join("joined"), "127.0.0.1:0", "127.0.0.1:0", Some(ticket.trim()));
    let admin = |args: &[&str]| try_run(&[&["cluster"], args, &["--endpoint", &endpoint]].concat());
    await_that("the new node votes", || admin(&["promote", &joined.id]).is_ok());

    // A client hears the verdicts of the leader, so the new node has to lead.
    let endpoint = format!("http://{}", joined.http);
    let node = client(std::slice::from_ref(&endpoint));
    await_that("the new node leads", || {
        let leader = node.wait(node.client().status()).ok().and_then(|status| status.leader);
        leader.is_some_and(|leader| leader.node == joined.id) || {
            drop(admin(&["transfer", &joined.id]));
            false
        }
    });
    check(&endpoint, &begin);
    let receipt = try_run(&["add", "sum", "--vector", &vector(2.0, -4.0), "--endpoint", &endpoint]).unwrap();
    drop(joined);
    assert_eq!(try_run(&["verify", "--full", &path("joined")]).unwrap()["tip_hash"], receipt["hash"]);
}
