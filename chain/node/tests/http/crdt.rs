//! The members and the CRDT store, on nodes that gossip over a network in memory.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tensor_chain::{Identity, NodeId};
use tensor_client::wire::{CRDT_CHECKPOINT_KEY, CrdtValue, CrdtWrite, MemberState, PatternQuery, Refused};
use tensor_client::{ClientConfig, blocking};
use tensor_cluster::api::{Member, Peer};
use tensor_cluster::memory_link::MemoryNetwork;
use tensor_gossip::service::{Config, Gossip, Host};
use tensor_gossip::store::Store;
use tensor_kernels::{Control, Kernels};

use crate::raw::Answer;
use crate::solo::{Mood, peer};
use crate::{Node, TOKEN, until};

struct Voters(Vec<Peer>);

impl Host for Voters {
    fn members(&self) -> Vec<Member> {
        self.0.iter().map(|peer| Member { peer: peer.clone(), voter: true }).collect()
    }
}

/// Nodes with a ledger each, whose stores replicate to each other.
fn gossiping<const N: usize>(network: &MemoryNetwork) -> [Node; N] {
    gossiping_with(network, None)
}

fn gossiping_with<const N: usize>(network: &MemoryNetwork, kernels: Option<&Kernels>) -> [Node; N] {
    let identities: [_; N] = std::array::from_fn(|index| Arc::new(Identity::from_bytes(&[index as u8; 32])));
    let peer_of = |identity: &Arc<Identity>| Peer { node: identity.node_id(), ..peer("127.0.0.1:2") };
    let voters = Arc::new(Voters(identities.iter().map(peer_of).collect()));
    std::array::from_fn(|index| {
        let (node, identity) = (Node::start(), Arc::clone(&identities[index]));
        let mut config = Config::new(peer_of(&identity));
        config.kernels = kernels.cloned();
        config.probe_interval = Duration::from_millis(100);
        config.repair_interval = Duration::from_millis(50);
        let (store, host) = (Store::in_memory(index as u64), Arc::clone(&voters));
        let start = async { Gossip::start_in_memory(config, identity, store, network, host) };
        node.solo.gossip.set(node.runtime.block_on(start).unwrap()).unwrap();
        node
    })
}

pub fn single() -> Node {
    let [node] = gossiping(&MemoryNetwork::default());
    node
}

impl Node {
    fn id(&self) -> NodeId {
        self.solo.gossip.get().unwrap().node()
    }

    fn crdt_write(&self, key: &str, body: &Value) {
        let answer = self.post(&format!("/v1/crdt/{key}"), &body.to_string());
        assert_eq!(answer.status, 200, "{}", answer.json());
    }

    fn crdt(&self, key: &str) -> Value {
        self.get(&format!("/v1/crdt/{key}")).json()
    }

    pub fn check(&self, name: &str) -> Value {
        let health = self.get("/health").json();
        health["checks"].as_array().unwrap().iter().find(|check| check["name"] == name).unwrap().clone()
    }
}

fn pattern(vector: &[f32], confidence: f64, citation: &str) -> Value {
    json!({"type": "pattern", "vector": vector, "confidence": confidence, "citations": [citation], "tolerance": 0})
}

fn cause(answer: &Answer) -> (u16, Value) {
    (answer.status, answer.json()["error"]["cause"]["code"].clone())
}

#[test]
fn an_append_is_answered_with_the_id_and_the_sequence_number_of_its_entry() {
    let node = single();
    let answers =
        [1, 2].map(|n| node.post("/v1/crdt/events", &json!({"type": "log", "append": n}).to_string()).json());
    let entries = &node.get("/v1/crdt-log/events").json()["entries"];
    for (at, answer) in answers.iter().enumerate() {
        assert!(answer["id"].is_string() && answer["sequence"].is_u64(), "{answer}");
        assert_eq!((&answer["id"], &answer["sequence"]), (&entries[at]["id"], &entries[at]["sequence"]));
    }
}

#[test]
fn every_type_is_written_and_read_without_a_quorum_or_the_ledger() {
    let node = single();
    node.solo.set_mood(Mood::Leaderless);
    let written = node.post("/v1/crdt/a/count", r#"{"type": "counter", "add": 5}"#);
    assert_eq!(written.json(), json!({"node": node.id().to_string(), "applied": true, "ledger": false}));
    node.crdt_write("a/count", &json!({"type": "counter", "add": -7}));
    let read = node.get("/v1/crdt/a/count");
    assert_eq!(
        (read.json(), read.header("x-ledger")),
        (json!({"type": "counter", "value": -2}), Some("false"))
    );
    for value in [json!("text"), json!(null), json!({"nested": [1, 2.5]})] {
        node.crdt_write("a/latest", &json!({"type": "register", "value": value}));
        assert_eq!(node.crdt("a/latest"), json!({"type": "register", "value": value}));
        node.crdt_write("events", &json!({"type": "log", "append": value}));
    }
    assert_eq!(node.crdt("events")["value"], json!(["text", null, {"nested": [1, 2.5]}]));

    let exact = [0.123_456, -0.987_654, 0.5];
    node.crdt_write("idea", &json!({"type": "pattern", "vector": exact, "citations": ["b", "a"]}));
    let idea = &node.crdt("idea")["value"];
    assert_eq!((&idea["confidence"], &idea["citations"]), (&json!(1.0), &json!(["a", "b"])));
    let error = idea["error"].as_f64().unwrap();
    assert!(error <= 0.004, "{idea}");
    for (index, exact) in exact.into_iter().enumerate() {
        assert!((idea["vector"][index].as_f64().unwrap() - exact).abs() <= error + 1e-7, "{idea}");
    }

    let first = json!({"keys": [{"key": "a/count", "type": "counter"}], "next": "a/count"});
    assert_eq!(node.get("/v1/crdt?prefix=a/&limit=1").json(), first);
    let last = json!({"keys": [{"key": "a/latest", "type": "register"}]});
    assert_eq!(node.get("/v1/crdt?prefix=a/&limit=1&after=a/count").json(), last);
    for existed in [true, false] {
        assert_eq!(node.ask("DELETE", "/v1/crdt/events", "", b"").json()["applied"], existed);
    }
    assert_eq!(cause(&node.get("/v1/crdt/events")), (404, json!("no_such_crdt")));
    assert_eq!((node.get("/v1/crdt-status").json()["keys"].as_u64(), node.metric("crdt_keys")), (Some(3), 3));
    assert_eq!(node.solo.submissions(), 0);
}

#[test]
fn bad_input_is_named_and_changes_nothing() {
    let node = single();
    node.crdt_write("count", &json!({"type": "counter", "add": 1}));
    node.crdt_write("idea", &pattern(&[1.0, 0.0], 0.5, "a"));
    let root = node.get("/v1/crdt-status").json()["root"].clone();
    let deep = (0..65).fold(json!(0), |inner, _| json!([inner]));
    let wide = json!({"dim": 8_193, "indices": [0], "values": [1.0]});
    for (target, body, status, says) in [
        ("crdt/count", json!({"type": "log", "append": 1}), 409, "it holds a counter"),
        ("crdt/k", json!({"type": "set"}), 400, "expected one of `counter`"),
        ("crdt/k", json!({"type": "counter", "add": 1.5}), 400, "expected i64"),
        ("crdt/k", json!({"type": "counter", "add": 1, "value": 2}), 400, "unknown field `value`"),
        ("crdt/k", json!({"type": "register"}), 400, "missing field `value`"),
        ("crdt/k", json!({"type": "register", "value": "x".repeat(1 << 16)}), 413, "65536 bytes"),
        ("crdt/k", json!({"type": "log", "append": deep}), 400, "64 levels"),
        ("crdt/k", pattern(&[1.0], 1.5, "a"), 400, "confidence"),
        ("crdt/k", json!({"type": "pattern", "vector": wide}), 400, "8193 components"),
        ("crdt/k", json!({"type": "pattern", "vector": [1e39]}), 400, "vector"),
        (&format!("crdt/{}", "k".repeat(1_025)), json!({"type": "counter", "add": 1}), 400, "key"),
        ("crdt-conflicts/idea", json!({"keep": "what"}), 400, "keep"),
        ("crdt-conflicts/absent", json!({}), 400, "no pattern"),
        ("crdt-search", json!({"vector": [1.0, 2.0, 3.0]}), 400, "3 components"),
        ("crdt-search", json!({"vector": [1.0, 2.0], "k": 10_001}), 400, "10001"),
    ] {
        let answer = node.post(&format!("/v1/{target}"), &body.to_string());
        assert!(answer.status == status && answer.message().contains(says), "{says}: {}", answer.json());
    }
    for target in ["crdt?limit=0", "crdt/count?type=set", "crdt/count?at=1", "crdt-duplicates?threshold=2"] {
        assert_eq!(node.get(&format!("/v1/{target}")).status, 400, "{target}");
    }
    let in_session = node.ask("DELETE", "/v1/crdt/count", "x-client-id: 1\r\nx-sequence: 1\r\n", b"");
    assert!(in_session.message().contains("idempotency-key"), "{}", in_session.json());
    assert_eq!(node.get("/v1/crdt-status").json()["root"], root);
    assert_eq!(Node::start().get("/v1/members").code_of(404).as_deref(), Some("no_such_route"));
}

#[test]
fn a_full_disk_refuses_writes_but_not_deletions() {
    let node = single();
    node.crdt_write("count", &json!({"type": "counter", "add": 1}));
    node.solo.disk_full.store(true, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(node.post("/v1/crdt/count", r#"{"type": "counter", "add": 1}"#).status, 507);
    assert_eq!(node.crdt("count")["value"], 1);
    assert_eq!(node.ask("DELETE", "/v1/crdt/count", "", b"").json()["applied"], true);
}

#[test]
fn the_client_counts_a_retry_once_and_searches_patterns() {
    let node = single();
    let runner = blocking::Node::new([node.url()], ClientConfig::default()).unwrap();
    let (client, key) = (runner.client(), "a key/with?signs%");
    let add = |add, once| runner.wait(client.crdt_write(key, &CrdtWrite::Counter { add }, once));
    assert!(add(i64::MAX, Some("once")).unwrap().applied && !add(i64::MAX, Some("once")).unwrap().applied);
    assert_eq!(add(1, Some("once")).unwrap_err().refused(), Some(Refused::IdempotencyKeyReused));
    add(i64::MAX, None).unwrap();
    add(i64::MAX, None).unwrap();
    assert_eq!(
        runner.wait(client.crdt_get(key)).unwrap(),
        Some(CrdtValue::Counter(3 * i128::from(i64::MAX)))
    );
    assert_eq!(runner.wait(client.crdt_get_as(key, "log")).unwrap(), None);
    assert_eq!(runner.wait(client.crdt_list("a ", None)).unwrap().keys[0].key, key);
    assert!(runner.wait(client.crdt_delete(key)).unwrap().applied);
    assert_eq!(runner.wait(client.crdt_get(key)).unwrap(), None);

    for (key, vector) in [("east", [1.0, 0.0]), ("east too", [2.0, 0.1]), ("north", [0.0, 1.0])] {
        node.crdt_write(&key.replace(' ', "%20"), &pattern(&vector, 0.5, "a"));
    }
    let nearest = runner.wait(client.crdt_nearest(&PatternQuery::new(&[0.0, 3.0], 2))).unwrap().results;
    assert_eq!((&*nearest[0].key, nearest[0].score, &*nearest[1].key), ("north", 1.0, "east too"));
    let copies = runner.wait(client.crdt_duplicates(None, None)).unwrap();
    let pairs: Vec<_> = copies.pairs.iter().map(|pair| (&*pair.first, &*pair.second)).collect();
    assert_eq!((pairs, copies.truncated), (vec![("east", "east too")], false));
    assert!(runner.wait(client.crdt_duplicates(Some(0.01), Some(1))).unwrap().truncated);
    assert_eq!(runner.wait(client.members()).unwrap().members[0].state, MemberState::Healthy);
    assert_eq!(runner.wait(client.crdt_status()).unwrap().keys, 3);
}

#[test]
fn patterns_are_searched_by_the_kernels_that_the_node_was_given() {
    let control = Control::default();
    let kernels = Kernels::scalar().unwrap().with_control(&control);
    let [node] = gossiping_with(&MemoryNetwork::default(), Some(&kernels));
    node.crdt_write("east", &pattern(&[1.0, 0.0], 0.5, "a"));
    let runner = blocking::Node::new([node.url()], ClientConfig::default()).unwrap();
    let searches = || {
        let nearest = runner.wait(runner.client().crdt_nearest(&PatternQuery::new(&[0.0, 3.0], 1)));
        [nearest.is_ok(), runner.wait(runner.client().crdt_duplicates(None, None)).is_ok()]
    };
    assert_eq!(searches(), [true; 2]);
    control.cancel();
    assert_eq!(searches(), [false; 2]);
}

#[test]
fn a_partition_is_reported_and_healed_and_its_conflict_is_resolved() {
    let network = MemoryNetwork::default();
    let [a, b] = gossiping(&network);
    until(|| a.get("/v1/members").json()["members"].as_array().unwrap().iter().any(|m| m["rtt_ms"].is_f64()));
    network.cut(a.id(), b.id());
    for node in [&a, &b] {
        until(|| node.metric("gossip_members{state=\"failed\"}") == 1);
    }
    let view = a.get("/v1/members").json();
    let other = view["members"].as_array().unwrap().iter().find(|member| member["node"] != view["node"]);
    assert_eq!((&other.unwrap()["state"], &view["partition"]), (&json!("failed"), &json!("stalemate")));
    assert_eq!(a.metric("gossip_partition{status=\"stalemate\"}"), 1);
    assert!(["members_failed", "partitioned"].iter().all(|name| a.check(name)["band"] == "warning"));
    let refused = a.as_admin("POST", "/v1/crdt-checkpoint", &json!({}));
    assert!(refused.status == 409 && refused.message().contains("does not respond"), "{}", refused.json());

    a.crdt_write("idea", &pattern(&[1.0, 0.0], 0.9, "from a"));
    b.crdt_write("idea", &pattern(&[0.0, 1.0], 0.4, "from b"));
    a.crdt_write("mixed", &json!({"type": "counter", "add": 2}));
    b.crdt_write("mixed", &json!({"type": "log", "append": "kept"}));
    network.heal();
    let status = |node: &Node| node.get("/v1/crdt-status").json();
    until(|| status(&a)["root"] == status(&b)["root"] && status(&a)["healings"][0]["phase"] == "completed");
    assert!(status(&a)["bytes_received"].as_u64() > Some(0));
    assert!(status(&a)["statistics"]["crdt_healings_completed"].as_u64() > Some(0));
    until(|| ["members_failed", "partitioned"].iter().all(|name| a.check(name)["band"] == "healthy"));
    assert_eq!(b.get("/v1/crdt?prefix=mixed").json()["keys"].as_array().unwrap().len(), 2);
    assert_eq!(
        (&b.crdt("mixed")["value"], &a.crdt("mixed?type=log")["value"]),
        (&json!(2), &json!(["kept"]))
    );

    let runner = blocking::Node::new([b.url()], ClientConfig::default()).unwrap();
    let client = runner.client();
    assert_eq!(runner.wait(client.crdt_conflicts(None)).unwrap().keys[0].key, "idea");
    let Some(CrdtValue::Pattern(idea)) = runner.wait(client.crdt_get("idea")).unwrap() else { panic!() };
    assert_eq!((&idea.winner.vector[..], &idea.conflicts[0].vector[..]), (&[1.0, 0.0][..], &[0.0, 1.0][..]));
    runner.wait(client.crdt_resolve("idea", Some(&idea.conflicts[0].version))).unwrap();
    until(|| a.get("/v1/crdt-conflicts").json() == json!({"keys": []}));
    let idea = &a.crdt("idea")["value"];
    assert_eq!((&idea["vector"], &idea["citations"]), (&json!([0.0, 1.0]), &json!(["from a", "from b"])));
}

#[test]
fn a_checkpoint_puts_the_common_root_into_a_ledger_key_that_only_an_admin_writes() {
    let [a, b] = gossiping(&MemoryNetwork::default());
    b.crdt_write("count", &json!({"type": "counter", "add": 1}));
    let runner = blocking::Node::new([a.url()], ClientConfig::default()).unwrap();
    let checkpoint = runner.wait(runner.client().admin(TOKEN).crdt_checkpoint()).unwrap();
    assert_eq!((checkpoint.epoch, checkpoint.receipt.height), (1, 1));
    assert_eq!(b.get("/v1/crdt-status").json()["root"], checkpoint.root);
    let target = format!("/v1/kv/{CRDT_CHECKPOINT_KEY}");
    assert_eq!(a.put(&target, b"forged").status, 403);
    assert_eq!(a.get(&target).json(), json!({"epoch": 1, "root": checkpoint.root}));
}
