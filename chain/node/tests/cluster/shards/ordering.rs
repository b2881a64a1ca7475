//! Commits that compete for keys in several shards, and the order of writes to different shards.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;

use serde_json::{Value, json};
use tensor_shards::map::shard_of;

use super::{SHARDS, leader_of, sharded};
use crate::http::send;
use crate::process::{Cluster, Setup, await_that, client};

fn key(name: &str, shard: u16) -> String {
    (0..).map(|n| format!("{name}-{n}")).find(|key| shard_of(key, SHARDS) == shard).unwrap()
}

/// Half of the clients have a session. None repeats a request.
#[test]
#[ignore = "slow tier"]
fn four_clients_on_four_keys_commit_everything() {
    let cluster = sharded(false);
    let keys = [key("a", 1), key("b", 1), key("c", 2), key("d", 2)];
    let commit_fifty = |n: usize| {
        let node = client(&[cluster.endpoint(n % 3)]);
        let session = node.wait(node.client().session()).unwrap();
        let outcomes = (1..=50).map(|round| {
            let put = |key| json!({ "op": "put", "key": key, "value": { "text": format!("{n}/{round}") } });
            let (body, sequence) = (json!({ "ops": keys.each_ref().map(put) }), round.to_string());
            let headers = [
                ("content-type", "application/json"),
                ("x-client-id", session.id()),
                ("x-sequence", &sequence),
            ];
            let headers = if n < 2 { &headers[..] } else { &headers[..1] };
            send(&cluster.nodes[n % 3].http, "POST", "/v1/tx", headers, &body.to_string())
        });
        outcomes.filter(|(status, _)| *status != 200).collect::<Vec<_>>()
    };
    let failed: Vec<_> = thread::scope(|scope| {
        let clients = [0, 1, 2, 3].map(|n| scope.spawn(move || commit_fifty(n)));
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "{} of 200 failed, the first with {:?}", failed.len(), failed[0]);

    let get = |path: &str| send(&cluster.nodes[0].http, "GET", path, &[], "").1;
    assert_eq!(get("/v1/begin")["heights"], json!([0, 200, 200]), "each is applied once");
    let values = keys.map(|key| get(&format!("/v1/kv/{key}")));
    assert!(values.iter().all(|value| *value == values[0]), "{values:?}");
}

/// The transactions are next to the lock table and the writer is not, so without a turn it loses nearly every race.
#[test]
#[ignore = "slow tier"]
fn transactions_on_one_key_starve_no_plain_write() {
    const WRITES: usize = 10;
    const MAX_TRANSACTIONS: usize = 12 * WRITES;
    // Commits are counted instead of time.
    let cluster = sharded(false);
    let leader = leader_of(&cluster, 1);
    let [near, far] = [leader, (leader + 1) % 3].map(|node| &cluster.nodes[node].http);
    let put = |shard| json!({ "op": "put", "key": key("hot", shard), "value": { "text": "value" } });
    let (body, path) = (json!({ "ops": [put(1), put(2)] }).to_string(), format!("/v1/kv/{}", key("hot", 1)));
    let (is_done, sent) = (AtomicBool::new(false), AtomicUsize::new(0));
    let transact = || {
        while !is_done.load(Relaxed) && sent.fetch_add(1, Relaxed) < MAX_TRANSACTIONS {
            let (status, said) = send(near, "POST", "/v1/tx", &[("content-type", "application/json")], &body);
            assert_eq!(status, 200, "{said}");
        }
    };
    let statuses = thread::scope(|scope| {
        let _clients = [(); 3].map(|()| scope.spawn(transact));
        await_that("transactions queue", || sent.load(Relaxed) > 3);
        let statuses = [(); WRITES].map(|()| send(far, "PUT", &path, &[], "plain").0);
        is_done.store(true, Relaxed);
        statuses
    });
    assert_eq!(statuses, [200; WRITES]);
    assert!(sent.into_inner() < MAX_TRANSACTIONS, "the writes had to wait until the transactions ended");
}

/// One client writes to shards 1 and 2 in turn, so shard 1 is always level with shard 2 or one block ahead.
#[test]
#[ignore = "slow tier"]
fn a_strict_token_names_a_state_that_existed() {
    let cluster = sharded(false);
    let (is_done, written) = (AtomicBool::new(false), AtomicUsize::new(0));
    let mut tokens: Vec<(u16, Value)> = Vec::new();
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let node = client(&cluster.endpoints());
            let session = node.wait(node.client().session()).unwrap();
            for shard in [1, 2].into_iter().cycle().take(10_000).take_while(|_| !is_done.load(Relaxed)) {
                node.wait(session.put(&key("x", shard), "value")).unwrap();
                written.fetch_add(1, Relaxed);
            }
        });
        for node in cluster.nodes.iter().cycle().take(12) {
            let before = written.load(Relaxed);
            await_that("another write", || written.load(Relaxed) > before || writer.is_finished());
            tokens.push(send(&node.http, "GET", "/v1/begin?consistency=strict", &[], ""));
        }
        is_done.store(true, Relaxed);
    });
    for (status, token) in tokens {
        assert_eq!(status, 200, "{token}");
        let [x, y] = [1, 2].map(|shard| token["heights"][shard].as_u64().unwrap());
        assert!(x == y || x == y + 1, "{token}");
    }
}

/// Each write is sent once, so one that waits in vain for its turn fails.
#[test]
#[ignore = "slow tier"]
fn strict_tokens_without_a_pause_starve_no_writer() {
    let cluster = sharded(false);
    let (is_done, tokens) = (AtomicBool::new(false), AtomicUsize::new(0));
    let ask = |address: &str| {
        while !is_done.load(Relaxed) {
            let (status, _) = send(address, "GET", "/v1/begin?consistency=strict", &[], "");
            tokens.fetch_add(usize::from(status == 200), Relaxed);
        }
    };
    let (mut statuses, path) = (Vec::new(), format!("/v1/kv/{}", key("x", 0)));
    thread::scope(|scope| {
        for node in cluster.nodes.iter().cycle().take(12) {
            scope.spawn(|| ask(&node.http));
        }
        while (statuses.len() < 40 || tokens.load(Relaxed) < 24) && statuses.len() < 5_000 {
            statuses.push(send(&cluster.nodes[statuses.len() % 3].http, "PUT", &path, &[], "value").0);
            if statuses.last() != Some(&200) {
                break;
            }
        }
        is_done.store(true, Relaxed);
    });
    assert_eq!(statuses.last(), Some(&200), "write {}", statuses.len());
    assert!(tokens.into_inner() >= 24);
}

#[test]
fn a_reused_sequence_number_is_detected_within_a_shard() {
    let cluster = Cluster::initialized_with(&["--shards", &SHARDS.to_string()], 1, Setup::default());
    let node = client(&cluster.endpoints());
    node.wait(node.client().latest_state()).unwrap();
    let session = node.wait(node.client().session()).unwrap();
    let put = |key: String| {
        let headers = [("x-client-id", session.id()), ("x-sequence", "1")];
        send(&cluster.nodes[0].http, "PUT", &format!("/v1/kv/{key}"), &headers, "value").0
    };
    assert_eq!([key("a", 1), key("b", 1), key("a", 2)].map(put), [200, 422, 200]);
}
