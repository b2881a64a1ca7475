//! What clients and files still show of a history that has been pruned.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;
use tensor_shards::map::shard_of;

use super::{files_with, prune, save_into, setup, write};
use crate::http::send;
use crate::process::{Cluster, await_that, client};

#[test]
#[ignore = "slow tier"]
fn a_value_that_a_transaction_across_shards_was_refused_for_is_erased() {
    let (cluster, dir) =
        (Cluster::initialized_with(&["--shards", "2"], 1, setup()), tempfile::tempdir().unwrap());
    let keys =
        [0, 1].map(|shard| (0..).map(|n| format!("key-{n}")).find(|key| shard_of(key, 2) == shard).unwrap());
    let (node, http) = (client(&cluster.endpoints()), &cluster.nodes[0].http);
    // In the shard that decides, and in the other.
    for (shard, secret) in [(0, "hK3v9Qx7Lm2Zp8Wc"), (1, "Tj6Rb4Yn1Fs5Gd0A")] {
        let (key, other) = (&keys[shard], &keys[1 - shard]);
        cluster.run(&["put", key, secret]);
        let body = json!({ "ops": [
            { "op": "cas", "key": key, "expected": { "text": "wrong" }, "new": { "text": "new" } },
            { "op": "put", "key": other, "value": { "text": "new" } },
        ] });
        let (_, session) = send(http, "POST", "/v1/session", &[], "");
        let headers = [
            ("content-type", "application/json"),
            (tensor_client::wire::CLIENT_ID_HEADER, session["client_id"].as_str().unwrap()),
            (tensor_client::wire::SEQUENCE_HEADER, "1"),
        ];
        let [first, retried] = [(); 2].map(|()| send(http, "POST", "/v1/batch", &headers, &body.to_string()));
        assert!(first.1.to_string().contains(secret) && first == retried, "{first:?} {retried:?}");
        cluster.run(&["delete", key]);
        cluster.run(&["prune", "--before", "2", "--shard", &shard.to_string()]);
        let usage = || node.wait(node.client().on_shard(shard as u16).usage()).unwrap();
        await_that("the shard is pruned", || usage().first_height == 2 && !usage().pruning);
        let folder = dir.path().join(secret);
        save_into(&cluster, &folder);
        let files = [files_with(&cluster.nodes[0].dir, secret), files_with(&folder, secret)].concat();
        assert!(files.is_empty(), "{files:?}");
    }
}

#[test]
fn a_history_over_http_says_where_it_was_cut() {
    let cluster = Cluster::of(1, setup());
    let cut = |query: &str| {
        send(&cluster.nodes[0].http, "GET", &format!("/v1/history/key-1{query}"), &[], "").1["pruned_below"]
            .as_u64()
    };
    write(&cluster, 1..=3);
    assert_eq!(cut(""), None);
    cluster.run(&["prune", "--before", "3"]);
    assert_eq!([cut(""), cut("?from=3")], [Some(3), None]);
}

#[test]
#[ignore = "slow tier"]
fn a_watch_that_a_pruning_overtakes_gets_the_cause() {
    let cluster = Cluster::of(1, setup());
    // Events have keys and no values. These are more than the sockets hold.
    let operations = (0..900).map(|n| json!({ "op": "delete", "key": format!("{n:01000}") }));
    let body = json!({ "ops": Vec::from_iter(operations) }).to_string();
    for _ in 0..16 {
        assert_eq!(
            send(&cluster.nodes[0].http, "POST", "/v1/batch", &[("content-type", "application/json")], &body)
                .0,
            200
        );
    }
    let (mut stream, mut events) = (TcpStream::connect(&cluster.nodes[0].http).unwrap(), String::new());
    stream.write_all(b"GET /v1/watch?from=1 HTTP/1.0\r\n\r\n").unwrap();
    stream.read_exact(&mut [0]).unwrap();
    prune(&cluster, 16);
    stream.read_to_string(&mut events).unwrap();
    let (_, problem) = events.split_once("event: problem\ndata: ").unwrap();
    let (_, refusal) = send(&cluster.nodes[0].http, "GET", "/v1/watch?from=1", &[], "");
    assert_eq!(serde_json::from_str::<serde_json::Value>(problem).unwrap(), refusal);
}
