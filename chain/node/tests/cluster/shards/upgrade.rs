//! A rolling upgrade from a released program, which `CLUSTER_RELEASED_PROGRAM` names.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde_json::json;
use tensor_cluster::NODE_VERSION;

use super::{Bank, SHARDS, await_placement};
use crate::gossip::{add, read, status};
use crate::process::{Cluster, Setup, await_that, client, seed, tensorchain};

#[test]
#[ignore = "runs in the full checks"]
#[expect(clippy::print_stderr, reason = "a skipped check says so")]
fn released_nodes_are_upgraded_one_at_a_time_under_load() {
    let Some(program) = std::env::var_os("CLUSTER_RELEASED_PROGRAM") else {
        return eprintln!("SKIPPED: CLUSTER_RELEASED_PROGRAM is not set; run .ci/full upgrade");
    };
    // With the tests' long timing: a short stall makes the released program leave a promotion half done.
    let setup = Setup { program: Some(program.into()), ..Setup::default() };
    let mut cluster = Cluster::initialized_with(&["--shards", &SHARDS.to_string()], 3, setup);
    await_placement(&cluster);
    let endpoints = cluster.endpoints();
    let nodes: Vec<_> = endpoints.chunks(1).map(client).collect();
    let versions = |node: usize| nodes[node].wait(nodes[node].client().versions()).unwrap();
    let released = versions(0).cluster_version;
    assert!(released <= NODE_VERSION, "the released program is at version {released}");

    let bank = Bank::open(&cluster, &mut ChaCha8Rng::seed_from_u64(seed()));
    let mut total = 0;
    cluster.use_this_build();
    for upgraded in 0..3 {
        bank.await_transfers(10);
        assert_eq!(versions(upgraded).cluster_version, released);
        let is_back = AtomicBool::new(false);
        total += thread::scope(|scope| {
            let adder = scope.spawn(|| {
                let other = client(&[endpoints[(upgraded + 1) % 3].clone()]);
                (0..5_000).take_while(|_| !is_back.load(Relaxed)).map(|_| add(&other, "visits", 1)).count()
            });
            cluster.terminate(upgraded);
            bank.await_transfers(3);
            cluster.start(upgraded);
            is_back.store(true, Relaxed);
            adder.join().unwrap()
        });
        assert_eq!(versions(upgraded).node_version, NODE_VERSION);
        await_placement(&cluster);

        // Each program takes the other's updates.
        for node in &nodes {
            add(node, "visits", 1);
        }
        total += nodes.len();
        await_that("the CRDT stores agree", || {
            let roots: Vec<_> = nodes.iter().map(|node| status(node).root).collect();
            roots.iter().all(|root| *root == roots[0])
        });
        assert_eq!(json!(read(&nodes[upgraded], "visits"))["value"], total);
    }
    await_that("the version rises", || (0..3).all(|node| versions(node).cluster_version == NODE_VERSION));
    bank.await_transfers(10);
    bank.close(&cluster);

    for node in 0..3 {
        cluster.terminate(node);
        let output = tensorchain(&["verify", "--full"]).arg(&cluster.nodes[node].dir).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}
