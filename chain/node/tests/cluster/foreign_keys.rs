//! Keys that an earlier release wrote to the wrong shard are found and moved.

use std::sync::Arc;

use serde_json::{Value, json};
use tensor_chain::{ChainConfig, Changeset, NodeId, Operation};
use tensor_client::wire::parse_vector;
use tensor_cluster::api::Write;
use tensor_cluster::memory_link::MemoryNetwork;
use tensor_cluster::{Replica, ReplicaConfig};
use tensor_shards::map::shard_of;

use crate::process::{Cluster, Setup, await_that, client, tensorchain};

/// Writes to shard 0 of a stopped node, past everything that routes keys.
pub fn write_to_shard_0(cluster: &Cluster, operations: Vec<Operation>) {
    let chain = ChainConfig { chain_id: Some(cluster.id()), ..ChainConfig::new("tensorchain") };
    let config = ReplicaConfig::new(cluster.nodes[0].dir.clone(), chain);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let link = Arc::new(MemoryNetwork::default().link(NodeId::default()));
        let replica = Replica::start(config, link).await.unwrap();
        replica.watch().until(|status| status.leads()).await.unwrap();
        replica.read_barrier().await.unwrap();
        for operation in operations {
            replica
                .submit(Write { changeset: Changeset::single(operation).unwrap(), session: None })
                .await
                .unwrap();
        }
        replica.shutdown().await.unwrap();
    });
}

#[test]
#[ignore = "slow tier"]
fn verify_names_them_and_repair_moves_those_that_their_own_shard_never_had() {
    let mut cluster = Cluster::initialized_with(&["--shards", "3"], 1, Setup::default());
    let keys = ["copied", "deleted", "plain", "vector", "written"].map(|name| format!("{{alice}}/{name}"));
    let [copied, deleted, plain, vector, written] = &keys;
    assert_eq!(shard_of(plain, 3), 2);
    cluster.run(&["put", copied, "lost"]);
    cluster.run(&["put", written, "own"]);
    cluster.run(&["put", deleted, "own"]);
    cluster.run(&["delete", deleted]);
    cluster.terminate(0);
    let put = |key: &String| Operation::Put { key: key.clone(), data: b"lost".to_vec() };
    let embed = Operation::Embed { key: vector.clone(), vector: parse_vector(&[1.0, 2.0]).unwrap() };
    write_to_shard_0(&cluster, vec![put(copied), put(deleted), put(plain), embed, put(written)]);

    let answer = |args: &[&str]| {
        let output = tensorchain(args).args(["--output", "json"]).output().unwrap();
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        (output.status.success(), answer)
    };
    let (dir, endpoint) = (cluster.nodes[0].dir.display().to_string(), cluster.endpoint(0));
    let (passes, verified) = answer(&["verify", &dir]);
    let named = keys.each_ref().map(|key| json!({ "key": key, "shard": 0, "own_shard": 2 }));
    assert_eq!((passes, &verified["misplaced_keys"]), (false, &json!(named)));

    cluster.start(0);
    let (is_done, repaired) = answer(&["cluster", "repair-keys", "--endpoint", &endpoint]);
    assert_eq!((is_done, &repaired["moved"]), (false, &json!([copied, plain, vector])));
    let left: Vec<_> = repaired["left"].as_array().unwrap().iter().map(|left| &left["key"]).collect();
    assert_eq!(json!(left), json!([deleted, written]));
    let rest = answer(&["cluster", "repair-keys", "--discard", "--endpoint", &endpoint]);
    assert_eq!(rest, (true, json!({ "moved": [], "discarded": [deleted, written], "left": [] })));

    let node = client(&[endpoint]);
    for (key, value) in
        [(copied, Some("lost")), (deleted, None), (plain, Some("lost")), (written, Some("own"))]
    {
        assert_eq!(node.wait(node.client().get(key)).unwrap().value, value.map(Vec::from), "{key}");
    }
    assert_eq!(node.wait(node.client().get_vector(vector, None)).unwrap(), Some(vec![1.0, 2.0]));
    cluster.terminate(0);
    let (passes, verified) = answer(&["verify", "--full", &dir]);
    assert_eq!((passes, &verified["misplaced_keys"]), (true, &json!([])));
}

#[test]
#[ignore = "slow tier"]
fn verify_names_them_on_a_node_that_holds_only_shard_0_and_says_what_a_kill_hides() {
    let mut cluster = Cluster::initialized_with(&["--shards", "3"], 1, Setup::default());
    cluster.terminate(0);
    write_to_shard_0(&cluster, vec![Operation::Put { key: "{alice}".to_owned(), data: Vec::new() }]);
    cluster.start(0);
    let learner = cluster.join();
    cluster.await_same_state();
    let dir = cluster.nodes[learner].dir.clone();
    await_that("the learner knows of the shards", || dir.join("shards").exists());
    let verify = || {
        let output = tensorchain(&["verify"]).arg(&dir).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    let named = r#"misplaced: key "{alice}" is in shard 0"#;
    cluster.kill(learner);
    let (_, said) = verify();
    assert!(said.contains(named) || said.contains("did not stop cleanly"), "{said}");

    cluster.start(learner);
    cluster.await_same_state();
    cluster.terminate(learner);
    let (code, said) = verify();
    assert!(
        code == Some(5) && said.contains(named) && !said.contains("did not stop cleanly"),
        "{code:?} {said}"
    );
}

#[test]
#[ignore = "slow tier"]
fn repair_revives_no_key_whose_deletion_was_pruned() {
    let (mut cluster, key) =
        (Cluster::initialized_with(&["--shards", "3"], 1, Setup::default()), "{alice}/key");
    for command in [&["put", key, "own"][..], &["delete", key], &["put", "{alice}/later", "1"]] {
        cluster.run(command);
    }
    cluster.run(&["prune", "--before", "3", "--shard", "2"]);
    cluster.terminate(0);
    write_to_shard_0(&cluster, vec![Operation::Put { key: key.to_owned(), data: b"lost".to_vec() }]);
    cluster.start(0);
    // It may just as well be the only copy, so it is not discarded either.
    let repair = ["cluster", "repair-keys", "--discard", "--endpoint", &cluster.endpoint(0)];
    let said = String::from_utf8(tensorchain(&repair).output().unwrap().stdout).unwrap();
    assert!(said.contains("has been pruned") && cluster.try_run(&["get", key]).is_err(), "{said}");
    cluster.run(&["delete", key]);
    cluster.run(&repair[..3]);
}
