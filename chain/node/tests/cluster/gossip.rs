//! Membership and the CRDT store under partitions, kills and pauses.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tensor_client::ClientConfig;
use tensor_client::blocking::Node as Client;
use tensor_client::wire::{
    CRDT_CHECKPOINT_KEY, CrdtStatus, CrdtValue, MemberState, Members, Partition, PatternQuery,
};

use crate::process::{Cluster, Setup, TOKEN, await_that, client, tensorchain};

/// Frequent probes, so that a failure shows within about a second.
pub fn quick(proxied: bool) -> Setup {
    Setup { env: vec![("TENSORCHAIN_PROBE_INTERVAL_MS", "200")], proxied, ..Setup::default() }
}

fn at(cluster: &Cluster, node: usize) -> Client {
    client(&[cluster.endpoint(node)])
}

/// Sends a write in its JSON form. Returns whether it was applied and not recognised as a retry.
fn write_once(node: &Client, key: &str, write: Value, idempotency_key: Option<&str>) -> bool {
    let write = serde_json::from_value(write).unwrap();
    let receipt = node.wait(node.client().crdt_write(key, &write, idempotency_key)).unwrap();
    assert!(!receipt.ledger);
    receipt.applied
}

pub fn write(node: &Client, key: &str, write: Value) {
    assert!(write_once(node, key, write, None));
}

pub fn add(node: &Client, key: &str, amount: i64) {
    write(node, key, json!({ "type": "counter", "add": amount }));
}

pub fn read(node: &Client, key: &str) -> Option<CrdtValue> {
    node.wait(node.client().crdt_get(key)).unwrap()
}

pub fn status(node: &Client) -> CrdtStatus {
    node.wait(node.client().crdt_status()).unwrap()
}

fn members(node: &Client) -> Members {
    node.wait(node.client().members()).unwrap()
}

fn state(observer: &Client, id: &str) -> Option<MemberState> {
    members(observer).members.iter().find(|member| member.node == id).map(|member| member.state)
}

pub fn await_state(cluster: &Cluster, observer: usize, subject: usize, expected: MemberState) {
    let (node, id) = (at(cluster, observer), &cluster.nodes[subject].id);
    await_that(&format!("node {observer} lists node {subject} as {expected:?}"), || {
        state(&node, id) == Some(expected)
    });
}

pub fn await_all_healthy(cluster: &Cluster) {
    for observer in cluster.running() {
        cluster
            .running()
            .into_iter()
            .for_each(|subject| await_state(cluster, observer, subject, MemberState::Healthy));
    }
}

fn await_partition(node: &Client, expected: Partition) {
    await_that(expected.name(), || members(node).partition == expected);
}

/// Waits until the running nodes have the same root, and returns it.
pub fn await_same_root(cluster: &Cluster) -> String {
    let nodes: Vec<_> = cluster.running().into_iter().map(|node| at(cluster, node)).collect();
    let mut roots = BTreeSet::new();
    await_that("all roots are equal", || {
        roots = nodes.iter().map(|node| status(node).root).collect();
        roots.len() == 1
    });
    roots.pop_first().unwrap()
}

fn isolate(cluster: &Cluster, one: usize) {
    let others = (0..cluster.nodes.len()).filter(|&other| other != one);
    cluster.network.cut(others.flat_map(|other| [(one, other), (other, one)]));
}

fn vector(seed: usize) -> Vec<f32> {
    (0..128).map(|component| ((seed * 131 + component) as f32).powi(2).sin()).collect()
}

/// The writes that were acknowledged. Each has a name, which is its log entry, its citation and its pattern's key.
#[derive(Default)]
struct Acknowledged {
    names: Vec<String>,
    sum: i128,
}

impl Acknowledged {
    /// Writes to a counter, a log and a pattern that all nodes share, and to patterns of its own.
    fn write_at(&mut self, cluster: &Cluster, node: usize) {
        let client = at(cluster, node);
        for _ in 0..4 {
            let number = self.names.len();
            let (name, amount) = (format!("write-{number}"), [7, -3, 11][number % 3]);
            add(&client, "counter", amount);
            write(&client, "log", json!({ "type": "log", "append": name }));
            write(
                &client,
                "shared",
                json!({ "type": "pattern", "vector": vector(1000), "citations": [name] }),
            );
            write(&client, &name, json!({ "type": "pattern", "vector": vector(number), "confidence": 0.5 }));
            self.sum += i128::from(amount);
            self.names.push(name);
        }
    }

    fn assert_held_by(&self, node: &Client) {
        let mut names = self.names.clone();
        names.sort();
        assert_eq!(read(node, "counter"), Some(CrdtValue::Counter(self.sum)));
        let Some(CrdtValue::Log(mut entries)) = read(node, "log") else { panic!("no log") };
        entries.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
        assert_eq!(entries, names);
        let Some(CrdtValue::Pattern(mut shared)) = read(node, "shared") else { panic!("no pattern") };
        shared.citations.sort();
        assert_eq!(shared.citations, names);
        for (number, name) in self.names.iter().enumerate() {
            let nearest =
                node.wait(node.client().crdt_nearest(&PatternQuery::new(&vector(number), 1))).unwrap();
            assert_eq!(nearest.results[0].key, *name);
        }
    }
}

/// Installs a codebook whose entries are the first two patterns.
fn install_codebook(cluster: &Cluster) {
    let dir = tempfile::tempdir().unwrap();
    let rows = dir.path().join("rows.jsonl");
    std::fs::write(&rows, format!("{}\n{}\n", json!(vector(0)), json!(vector(1)))).unwrap();
    cluster.run(&["codebook", "train", "-k", "2", rows.to_str().unwrap(), "--install"]);
}

#[test]
#[ignore = "slow tier"]
fn both_sides_of_a_partition_take_writes_and_none_is_lost_to_kills() {
    let mut cluster = Cluster::of(3, quick(true));
    install_codebook(&cluster);
    let alone = cluster.leader();
    let [a, b] = [1, 2].map(|step| (alone + step) % 3);
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_at(&cluster, a);
    add(&at(&cluster, a), "deleted", 1);
    await_same_root(&cluster);

    isolate(&cluster, alone);
    await_partition(&at(&cluster, alone), Partition::QuorumLost);
    await_state(&cluster, a, alone, MemberState::Failed);
    await_partition(&at(&cluster, a), Partition::QuorumReachable);
    let timeout = Duration::from_secs(1);
    let minority =
        Client::new([cluster.endpoint(alone)], ClientConfig { attempt_timeout: timeout, deadline: timeout })
            .unwrap();
    assert!(minority.wait(minority.client().put("key", "minority")).is_err());
    let majority = client(&[cluster.endpoint(a), cluster.endpoint(b)]);
    await_that("the majority's ledger takes writes", || {
        majority.wait(majority.client().put("key", "majority")).is_ok()
    });
    assert!(majority.wait(majority.client().crdt_delete("deleted")).unwrap().applied);
    let retried = |cluster: &Cluster| {
        write_once(&at(cluster, alone), "retried", json!({ "type": "counter", "add": 1 }), Some("once"))
    };
    assert!(retried(&cluster));
    for node in [alone, a, b] {
        acknowledged.write_at(&cluster, node);
        cluster.kill(node);
        cluster.start(node);
        acknowledged.write_at(&cluster, node);
    }
    assert!(!retried(&cluster), "a retry counts once, also after a kill");
    assert_ne!(status(&at(&cluster, alone)).root, status(&at(&cluster, a)).root);
    // The queue of pushes is gone with the process, so only repair can deliver these writes.
    cluster.kill(alone);
    cluster.network.heal();
    cluster.start(alone);

    let root = await_same_root(&cluster);
    await_all_healthy(&cluster);
    let answers = [alone, a, b].map(|node| {
        let node = at(&cluster, node);
        acknowledged.assert_held_by(&node);
        assert_eq!((read(&node, "deleted"), read(&node, "retried")), (None, Some(CrdtValue::Counter(1))));
        let nearest = node.wait(node.client().crdt_nearest(&PatternQuery::new(&vector(500), 10))).unwrap();
        assert_eq!(nearest.results.len(), 10);
        (nearest, read(&node, "log"), read(&node, "shared"))
    });
    assert!(answers.iter().all(|answer| *answer == answers[0]), "{answers:?}");

    cluster.await_same_state();
    let checkpoint = majority.wait(majority.client().admin(TOKEN).crdt_checkpoint()).unwrap();
    assert_eq!(checkpoint.root, root);
    let stored = majority.wait(majority.client().get(CRDT_CHECKPOINT_KEY)).unwrap().value.unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&stored).unwrap()["root"], root);
    await_same_root(&cluster);
    acknowledged.assert_held_by(&at(&cluster, alone));
}

#[test]
#[ignore = "slow tier"]
fn a_stopped_node_is_suspect_then_failed_and_healthy_when_resumed() {
    // A suspicion lasts long enough for a busy machine to see it.
    let mut cluster = Cluster::of(
        3,
        Setup {
            env: vec![("TENSORCHAIN_PROBE_INTERVAL_MS", "200"), ("TENSORCHAIN_SUSPICION_MS", "3000")],
            ..Setup::default()
        },
    );
    await_all_healthy(&cluster);
    let (observers, id) = ([0, 1].map(|node| at(&cluster, node)), cluster.nodes[2].id.clone());
    let listed = || members(&observers[0]).members.into_iter().find(|member| member.node == id).unwrap();
    await_that("a round trip is measured", || listed().rtt_ms.is_some());
    let incarnation = listed().incarnation;

    cluster.signal(2, "STOP");
    let mut seen = [Vec::new(), Vec::new()];
    await_that("both others list it as failed", || {
        for (observer, seen) in observers.iter().zip(&mut seen) {
            seen.extend(state(observer, &id).filter(|state| *state != MemberState::Healthy));
            seen.dedup();
        }
        seen.iter().all(|seen| seen.last() == Some(&MemberState::Failed))
    });
    assert_eq!(seen, [[MemberState::Suspect, MemberState::Failed]; 2]);
    assert!(cluster.statuses().iter().all(|status| status["members"].as_array().unwrap().len() == 3));

    cluster.signal(2, "CONT");
    await_all_healthy(&cluster);
    assert!(listed().incarnation > incarnation);
    cluster.terminate(2);
    await_state(&cluster, 0, 2, MemberState::Left);
    cluster.start(2);
    await_all_healthy(&cluster);
}

#[test]
#[ignore = "slow tier"]
fn removal_drains_a_member_and_a_refused_removal_lets_it_write_again() {
    let mut cluster = Cluster::of(3, quick(false));
    let leader = cluster.leader();
    let [removed, other] = [1, 2].map(|step| (leader + step) % 3);
    let (endpoint, id) = (cluster.endpoint(leader), cluster.nodes[removed].id.clone());
    let remove = || tensorchain(&["cluster", "remove", &id, "--endpoint", &endpoint]).output().unwrap();
    let timeout = Duration::from_secs(5);
    let writer = Client::new(
        [cluster.endpoint(removed)],
        ClientConfig { attempt_timeout: timeout, deadline: timeout },
    )
    .unwrap();
    let one = serde_json::from_value(json!({ "type": "counter", "add": 1 })).unwrap();
    let increment = || writer.wait(writer.client().crdt_write("counter", &one, None)).is_ok();

    cluster.kill(other);
    // The voter that would stay with the leader now lags too far to count for a quorum.
    let ledger = at(&cluster, leader);
    (0..110).for_each(|_| drop(ledger.wait(ledger.client().put("key", "value")).unwrap()));
    let refused = remove();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("not a quorum"), "{refused:?}");
    await_that("the member takes writes again", increment);
    cluster.start(other);
    cluster.await_same_state();

    // It takes writes up to the moment of the drain, sooner than it can push them.
    let acknowledged = std::thread::scope(|scope| {
        let writing = scope.spawn(|| (0..100_000).take_while(|_| increment()).count());
        await_that("the member is removed", || remove().status.success());
        writing.join().unwrap()
    });
    assert!(acknowledged < 100_000, "a removed member takes no writes");
    cluster.kill(removed);
    await_same_root(&cluster);
    assert_eq!(read(&at(&cluster, other), "counter"), Some(CrdtValue::Counter(1 + acknowledged as i128)));
    await_that("gossip forgets it", || state(&at(&cluster, other), &id).is_none());
}

#[test]
fn a_timing_out_of_range_is_refused_by_name() {
    for (variable, value, says) in [
        ("TENSORCHAIN_PROBE_INTERVAL_MS", "0", "expected 50 to 60000"),
        ("TENSORCHAIN_SUSPICION_MS", "999", "expected probe_interval_ms to 3600000"),
    ] {
        let output = tensorchain(&["config", "show"]).env(variable, value).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(10) && said.contains(variable) && said.contains(says),
            "{output:?}"
        );
    }
}
