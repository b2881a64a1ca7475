//! Codebooks, contracts and additions through the command line, on nodes that compute on different hardware.

use std::process::Output;
use std::thread;

use serde_json::{Value, json};
use tensor_chain::DEFAULT_EMBEDDING_DIM;
use tensor_client::wire::{Add, Vector, WriteBatch, WriteOperation};
use tensor_datasets::generate::clustered_dense;

use crate::nodes::{Machine, Nodes, await_that, client};

const DIM: usize = DEFAULT_EMBEDDING_DIM.get() as usize;
/// The distance between neighbouring codes of a vector whose largest component is 4 or 5.
const CODE_STEP: f32 = 1.0 / 4_096.0;
/// Additions that are sent at once.
const CONCURRENT: usize = 9;

#[test]
fn nodes_on_different_hardware_agree_on_codebooks_contracts_and_merges() {
    let machines = [Machine::scalar(), Machine::fastest(), Machine::other()];
    let mut nodes = Nodes::start(machines);
    let typical = train_and_install(&nodes);
    refuse_what_the_codebook_does_not_explain(&nodes, &typical);
    refuse_one_code_step_outside(&nodes);
    merge_concurrent_additions(&nodes);
    merge_a_large_batch(&nodes);
    if machines[2].has_device() {
        for operation in ["conflict_matrix", "quantize", "check_regions"] {
            assert!(nodes.computed_by_device(2, operation) > 0, "{operation} has not run on the device");
        }
    }

    let tip = |node| answer(nodes.run(node, &["info"]))["tip_hash"].clone();
    await_that("all nodes have the same tip", || tip(0) == tip(1) && tip(1) == tip(2));
    let tip = tip(0);
    assert!(tip.is_string(), "{tip}");
    // Each directory is replayed on other hardware than wrote it.
    for node in 0..3 {
        assert_eq!(answer(nodes.stop_and_verify(node, machines[(node + 1) % 3]))["tip_hash"], tip);
    }
}

/// Commits clustered deltas and trains on them through every node. Returns one of the deltas.
fn train_and_install(nodes: &Nodes) -> Vec<f32> {
    let rows = clustered_dense(32, DIM, 4, 0.1, 1).unwrap();
    let rows: Vec<Vec<f32>> = rows.view().unwrap().iter().map(<[f32]>::to_vec).collect();
    let node = client(&nodes.endpoints());
    for (n, row) in rows.iter().enumerate() {
        let vector = Vector::Dense(row.clone());
        let mut batch =
            WriteBatch::new(vec![WriteOperation::Embed { key: format!("item/{n}"), vector: vector.clone() }]);
        batch.embedding = Some(vector);
        node.wait(node.client().commit_batch(&batch)).unwrap();
    }
    let trained = [0, 1, 2].map(|node| answer(nodes.run(node, &["codebook", "train", "-k", "4"])));
    assert!(trained[0] == trained[1] && trained[1] == trained[2], "{trained:?}");
    answer(nodes.run(2, &["codebook", "train", "-k", "4", "--install"]));
    let shown = [0, 1, 2].map(|node| answer(nodes.run(node, &["codebook", "show"])));
    assert!(shown[0] == shown[1] && shown[1] == shown[2], "{shown:?}");
    assert_eq!(shown[0]["epoch"], 1, "{}", shown[0]);
    rows[0].clone()
}

fn refuse_what_the_codebook_does_not_explain(nodes: &Nodes, typical: &[f32]) {
    let rule =
        ["contract", "add", "typical", "--prefix", "item/", "--subject", "vector", "--max-error", "0.3"];
    answer(nodes.run(0, &rule));
    for node in 0..3 {
        answer(nodes.run(node, &["put", "item/new", "--vector", &vector(typical)]));
        refused(&nodes.run(node, &["put", "item/new", "--vector", &vector(&[1.0])]), "typical");
        refused(&nodes.run(node, &["put", "item/new", "not a vector"]), "typical");
    }
}

fn refuse_one_code_step_outside(nodes: &Nodes) {
    let rule = ["contract", "add", "small", "--prefix", "bounded/", "--subject", "vector", "--max-norm", "5"];
    answer(nodes.run(1, &rule));
    for node in 0..3 {
        let key = format!("bounded/{node}");
        let write =
            |command, components: &[f32]| nodes.run(node, &[command, &key, "--vector", &vector(components)]);
        let said = refused(&write("put", &[3.0, 4.0 + CODE_STEP]), "small");
        assert!(said.contains("margin of 0.000195"), "{said}");
        // This norm is 5 in f32.
        refused(&write("put", &[5.0, CODE_STEP]), "small");
        answer(write("put", &[3.0, 4.0]));
        refused(&write("add", &[0.0, CODE_STEP]), "small");
        answer(write("add", &[2.0, -4.0]));
        assert_holds(nodes, &key, &[5.0]);
    }
}

fn merge_concurrent_additions(nodes: &Nodes) {
    let begin = answer(nodes.run(0, &["put", "sum", "--vector", &vector(&[100.0])]))["height"].to_string();
    let add = |node: usize, components: &[f32], flags: &[&str]| {
        let args = ["add", "sum", "--vector", &vector(components), "--begin-height", &begin];
        nodes.run(node % 3, &[&args, flags].concat())
    };
    let merge = |output| answer(output)["merges"][0].clone();
    let mut concurrent: Vec<u64> = thread::scope(|scope| {
        let along_axis =
            |axis: usize| scope.spawn(move || merge(add(axis, &[vec![0.0; axis], vec![1.0]].concat(), &[])));
        let running: Vec<_> = (0..CONCURRENT).map(along_axis).collect();
        running.into_iter().map(|one| one.join().unwrap()["concurrent"].as_u64().unwrap()).collect()
    });
    concurrent.sort_unstable();
    assert!(
        concurrent.iter().copied().eq(0..CONCURRENT as u64),
        "each follows all earlier ones: {concurrent:?}"
    );

    assert_eq!(merge(add(0, &[1.0], &["--deduplicate"]))["outcome"], "deduplicated");
    let conflicting = add(1, &[2.0, 1.0], &[]);
    assert_eq!(conflicting.status.code(), Some(1), "{conflicting:?}");
    assert!(String::from_utf8_lossy(&conflicting.stderr).contains("conflict"), "{conflicting:?}");
    assert_eq!(merge(add(2, &[0.0, -1.0], &[]))["outcome"], "opposite");
    let mut expected = [1.0; CONCURRENT];
    (expected[0], expected[1]) = (101.0, 0.0);
    assert_holds(nodes, "sum", &expected);
}

/// A GPU only classifies batches with many pairs. Here every second addition conflicts with the one before it.
fn merge_a_large_batch(nodes: &Nodes) {
    let node = client(&nodes.endpoints());
    let begin = node.wait(node.client().put_vector("wide", &padded(&[]))).unwrap().height;
    let addition = |n: usize| {
        let delta = [vec![0.0; n / 2 * 2], vec![2.0, (n % 2) as f32]].concat();
        let mut add = Add::new(Vector::Dense(padded(&delta)));
        add.begin_height = Some(begin);
        add.into_batch("wide")
    };
    let outcomes = node.wait(node.client().commit_batches((0..DIM).map(addition).collect())).unwrap();
    let accepted: Vec<bool> = outcomes.iter().map(Result::is_ok).collect();
    assert_eq!(accepted, [true, false].repeat(DIM / 2), "{outcomes:?}");
    assert_holds(nodes, "wide", &[2.0, 0.0].repeat(DIM / 2));
}

fn padded(first: &[f32]) -> Vec<f32> {
    [first, &vec![0.0; DIM - first.len()]].concat()
}

/// A vector of the chain's dimension that begins with these components, as an argument.
fn vector(first: &[f32]) -> String {
    json!(padded(first)).to_string()
}

#[track_caller]
fn assert_holds(nodes: &Nodes, key: &str, first: &[f32]) {
    for endpoint in nodes.endpoints() {
        let node = client(&[endpoint]);
        assert_eq!(node.wait(node.client().get_vector(key, None)).unwrap(), Some(padded(first)));
    }
}

#[track_caller]
fn answer(output: Output) -> Value {
    let Output { status, stdout, stderr } = output;
    assert!(status.success(), "{}", String::from_utf8_lossy(&stderr));
    serde_json::from_slice(&stdout).unwrap()
}

/// Returns the error message.
#[track_caller]
fn refused(output: &Output, rule: &str) -> String {
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.code() == Some(1) && said.contains(rule), "{output:?}");
    said
}
