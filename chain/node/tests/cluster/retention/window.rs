//! A pruning frees the deltas and additions up to its horizon, and changes no verdict.

use serde_json::{Value, json};

use super::await_horizon;
use crate::http::send;
use crate::process::{Cluster, Setup, await_that};

const DIM: usize = 8;

fn unit_vector(axis: usize) -> Value {
    (0..DIM).map(|at| f64::from(u8::from(at == axis))).collect()
}

/// Commits a transaction whose delta points along an axis, and returns the response.
fn commit(cluster: &Cluster, begin: u64, axis: usize) -> Value {
    let delete = json!({"op": "delete", "key": format!("key-{begin}-{axis}")});
    let batch = json!({"begin_height": begin, "ops": [delete], "embedding": unit_vector(axis)});
    let headers = [("content-type", "application/json")];
    send(&cluster.nodes[cluster.leader()].http, "POST", "/v1/batch", &headers, &batch.to_string()).1
}

/// Adds a unit vector to one key, and returns whether it was applied and not left out as a duplicate.
fn add(cluster: &Cluster, begin: u64, axis: usize) -> bool {
    let vector = unit_vector(axis).to_string();
    let begin = begin.to_string();
    let commit = cluster.run(&[
        "add",
        "sum",
        "--deduplicate",
        "--vector",
        &vector,
        "--begin-height",
        &begin,
        "--output",
        "json",
    ]);
    serde_json::from_str::<Value>(&commit).unwrap()["merges"][0]["applied"].as_bool().unwrap()
}

fn prune(cluster: &Cluster, horizon: u64) {
    cluster.run(&["prune", "--before", &horizon.to_string()]);
    await_horizon(cluster, horizon);
}

fn window_bytes(cluster: &Cluster, node: usize) -> Option<u64> {
    let (_, metrics) = send(&cluster.nodes[node].http, "GET", "/metrics", &[], "");
    let name = "tensorchain_delta_window_bytes{shard=\"0\"} ";
    metrics.as_str()?.lines().find_map(|line| line.strip_prefix(name))?.parse().ok()
}

#[test]
#[ignore = "slow tier"]
fn a_pruning_frees_the_window_and_running_and_restarted_nodes_decide_alike() {
    let cluster = &mut Cluster::initialized_with(&["--dim", &DIM.to_string()], 3, Setup::default());
    assert_eq!(commit(cluster, 0, 0)["height"], 1);
    assert!(add(cluster, 0, 4));
    assert_eq!(commit(cluster, 0, 1)["height"], 3);
    assert!(add(cluster, 0, 5));
    cluster.await_same_state();

    // This node has nothing in memory when the horizon rises, and must still read blocks 3 and 4 later.
    let restarted = (cluster.leader() + 1) % 3;
    cluster.terminate(restarted);
    cluster.start(restarted);
    prune(cluster, 2);

    assert_eq!(commit(cluster, 1, 2)["error"]["code"], "begin_out_of_range");
    assert_eq!(commit(cluster, 2, 1)["error"]["code"], "delta_conflict");
    assert_eq!(commit(cluster, 2, 0)["height"], 5);
    assert!(!add(cluster, 2, 5));
    assert!(add(cluster, 2, 4));
    cluster.await_same_state();
    for node in 0..3 {
        await_that("the node holds deltas", || window_bytes(cluster, node) > Some(0));
    }

    prune(cluster, 6);
    for node in 0..3 {
        await_that("the node holds no delta", || window_bytes(cluster, node) == Some(0));
    }
    assert_eq!(commit(cluster, 6, 0)["height"], 7);
    cluster.await_same_state();
}
