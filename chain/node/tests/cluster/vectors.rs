//! `nearest` on real nodes, against brute force.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_client::wire::{NearestQuery, Vector, WriteBatch, WriteOperation};
use tensor_kernels::Metric;
use tensor_tests::ports::reserve_address;

use crate::process::{Cluster, Node, await_that, client, tensorchain};

type State = BTreeMap<String, Vec<f32>>;

/// Small integers: fixed point stores them exactly, and inner products tie.
fn random_vector(rng: &mut ChaCha8Rng) -> Vec<f32> {
    (0..128).map(|_| (rng.next_u32() % 5) as f32 - 2.0).collect()
}

/// Compares one node with brute force, in the latest state or at a height.
fn check(endpoint: &str, state: &State, at: Option<u64>) {
    let (node, mut rng) = (client(&[endpoint.to_owned()]), ChaCha8Rng::seed_from_u64(2));
    for prefix in ["", "1/"] {
        let vector = random_vector(&mut rng);
        let dot = |row: &[f32]| f64::from(row.iter().zip(&vector).map(|(a, b)| a * b).sum::<f32>()) + 0.0;
        let matching = state.iter().filter(|(key, _)| key.starts_with(prefix));
        let mut expected: Vec<_> = matching.map(|(key, row)| (key.clone(), dot(row))).collect();
        expected.sort_by(|a, b| b.1.total_cmp(&a.1));
        expected.truncate(25);
        let query = NearestQuery::new(&vector, 25).metric(Metric::Dot).prefix(prefix);
        let query = at.into_iter().fold(query, NearestQuery::at);
        let found = node.wait(node.client().nearest(&query)).unwrap().results;
        let found: Vec<_> = found.into_iter().map(|near| (near.key, near.score)).collect();
        assert_eq!(found, expected, "{endpoint}, prefix {prefix:?}, at {at:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn nearest_equals_brute_force_through_deletes_kills_and_a_snapshot_install() {
    let (mut cluster, mut rng) = (Cluster::of_three(), ChaCha8Rng::seed_from_u64(1));
    let follower = client(&[cluster.endpoint((cluster.leader() + 1) % 3)]);
    let session = follower.wait(follower.client().session()).unwrap();
    let commit =
        |ops: Vec<WriteOperation>| follower.wait(session.commit_batch(&WriteBatch::new(ops))).unwrap().height;
    let earlier: State = (0..400).map(|n| (format!("{}/{n}", n % 4), random_vector(&mut rng))).collect();
    let height = commit(
        earlier
            .clone()
            .into_iter()
            .map(|(key, vector)| WriteOperation::Embed { key, vector: Vector::Dense(vector) })
            .collect(),
    );
    cluster.endpoints().iter().for_each(|endpoint| check(endpoint, &earlier, None));

    let mut state = earlier.clone();
    commit(earlier.keys().step_by(3).map(|key| WriteOperation::Delete { key: key.clone() }).collect());
    earlier.keys().step_by(3).for_each(|key| drop(state.remove(key)));
    for key in earlier.keys().step_by(20) {
        state.insert(key.clone(), random_vector(&mut rng));
        follower.wait(session.put_vector(key, &state[key])).unwrap();
    }
    let check_both = |endpoint: &str| {
        check(endpoint, &state, None);
        check(endpoint, &earlier, Some(height));
    };
    cluster.endpoints().iter().for_each(|endpoint| check_both(endpoint));

    (0..3).for_each(|node| cluster.kill(node));
    (0..3).for_each(|node| cluster.start(node));
    cluster.await_same_state();
    cluster.endpoints().iter().for_each(|endpoint| check_both(endpoint));

    // A restored cluster's log starts purged, so a node that joins it gets the vectors in a snapshot.
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let run = |args: &[&str]| {
        let output = tensorchain(args).output().unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    cluster.run(&["snapshot", "save", &path("saved")]);
    drop(cluster);
    let (peer, http) = (reserve_address(), reserve_address());
    run(&[
        "snapshot",
        "restore",
        &path("saved"),
        "--data-dir",
        &path("first"),
        "--listen-peer",
        &peer,
        "--listen-http",
        &http,
    ]);
    let _first = Node::start_at(&dir.path().join("first"), &peer, &http, None);
    let endpoint = format!("http://{http}");
    check_both(&endpoint);
    let ticket = run(&["cluster", "ticket", "--endpoint", &endpoint]);
    let joined =
        Node::start_at(&dir.path().join("joined"), "127.0.0.1:0", "127.0.0.1:0", Some(ticket.trim()));
    let endpoint = format!("http://{}", joined.http);
    let node = client(std::slice::from_ref(&endpoint));
    await_that("the new node is ready", || node.wait(node.client().ready(true)).is_ok());
    check_both(&endpoint);
}
