//! Every kind of route on a sharded cluster, and `/v1/tx` without shards.

use std::io::{BufRead, BufReader, Write};

use serde_json::{Value, json};
use tensor_shards::map::shard_of;

use crate::Node;
use crate::raw::{Answer, connect};
use crate::sharded::{Api, SHARDS, Sharded, key_in};

fn put(key: &str, text: &str) -> Value {
    json!({"op": "put", "key": key, "value": {"text": text}})
}

fn vector(head: &[f64]) -> Vec<f64> {
    head.iter().copied().chain(std::iter::repeat(0.0)).take(128).collect()
}

#[track_caller]
fn assert_names_no_shard(answer: &Answer) {
    assert_eq!((answer.status, &answer.json()["error"]["what"]), (400, &json!("shard")), "{}", answer.json());
}

/// Commits to two keys at a token, reads at it, and has a transaction refused for a key that it only read.
fn transact(api: Api, [a, b, c]: [&str; 3]) -> Value {
    api.post("/v1/batch", &json!({"ops": [put(a, "old"), put(b, "old"), put(c, "old")]})).ok();
    let token = api.token();
    let session = api.post("/v1/session", &json!({})).ok();
    let headers = format!("x-client-id: {}\r\nx-sequence: 1\r\n", session["client_id"].as_str().unwrap());
    let tx = json!({"begin": token, "reads": [a], "ops": [put(b, "new"), put(c, "new")]}).to_string();
    let receipt = api.ask("POST", "/v1/tx", &headers, &tx).ok();
    assert_eq!(api.ask("POST", "/v1/tx", &headers, &tx).ok(), receipt);
    for key in [b, c] {
        assert_eq!(api.get(&format!("/v1/kv/{key}")).body, b"new");
        assert_eq!(api.get(&format!("/v1/kv/{key}?at={token}")).body, b"old");
        assert_eq!(
            api.get(&format!("/v1/history/{key}?from=0")).ok()["changes"].as_array().unwrap().len(),
            2
        );
    }
    let stale = api.post("/v1/tx", &json!({"begin": token, "reads": [c], "ops": [put(a, "lost")]}));
    assert_eq!(stale.code_of(409).as_deref(), Some("key_conflict"));
    assert_eq!(api.get(&format!("/v1/kv/{a}")).body, b"old");
    for bad in [json!({"begin": "7", "ops": [put(a, "")]}), json!({"reads": [a], "ops": [put(a, "")]})] {
        assert_eq!(api.post("/v1/tx", &bad).code_of(400).as_deref(), Some("invalid_request"));
    }
    assert_eq!(api.post("/v1/tx", &json!({"ops": [put(tensor_chain::CODEBOOK_KEY, "")]})).status, 403);
    receipt
}

#[test]
fn transactions_by_token_need_no_shards() {
    let node = Node::start();
    let api = Api(node.address);
    let receipt = transact(api, ["a", "b", "c"]);
    assert_eq!(receipt.as_object().unwrap().keys().collect::<Vec<_>>(), ["hash", "height"]);
    assert_eq!(api.get("/v1/tx").ok(), json!({"transactions": []}));
    assert_eq!(api.get("/v1/kv/a?shard=0").body, b"old");
    assert_names_no_shard(&api.get("/v1/kv/a?shard=1"));
}

#[test]
#[ignore = "slow tier"]
fn any_node_serves_any_key_and_a_bare_height_is_refused() {
    let cluster = Sharded::start();
    let api = cluster.learner;
    let [a, b, c] = [0, 1, 2].map(|shard| key_in(shard, "k"));
    let receipt = transact(api, [&a, &b, &c]);
    assert_eq!((&receipt["shard"], &receipt["participants"]), (&json!(1), &json!([0, 1, 2])));
    let block = api.get(&format!("/v1/blocks/{}?shard=1", receipt["height"])).ok();
    assert_eq!(block["hash"], receipt["hash"]);

    let path = format!("/v1/kv/{c}");
    let read = api.get(&path);
    assert_eq!(read.header("x-shard"), Some("2"));
    let condition = format!("if-match: {}\r\n", read.header("etag").unwrap());
    assert_eq!(api.ask("PUT", &path, &condition, "newer").ok()["shard"], 2);
    assert_eq!(api.ask("PUT", &path, &condition, "lost").status, 412);
    assert_eq!(cluster.host.get(&path).body, b"newer");
    assert_eq!(api.get(&format!("{path}?at={}&shard=2", read.header("x-height").unwrap())).body, b"new");
    assert_eq!(api.get(&format!("/v1/proof/{c}")).header("x-shard"), Some("2"));
    assert_eq!(api.get(&format!("/v1/audit/proof/{c}")).status, 200);

    let height = api.get("/v1/begin?shard=2").ok()["height"].clone();
    let batch = json!({"begin_height": height, "ops": [put(&c, "batch")]});
    for refused in [api.post("/v1/batch", &batch), api.post("/v1/batch?shard=1", &batch)] {
        assert_names_no_shard(&refused);
    }
    api.post("/v1/batch?shard=2", &batch).ok();
    assert_eq!(api.post("/v1/batch?shard=2", &batch).code_of(409).as_deref(), Some("key_conflict"));
    for target in [
        &format!("{path}?at=1"),
        &format!("{path}?shard=1"),
        "/v1/kv?at=1",
        "/v1/kv?shard=3",
        "/v1/watch",
        "/v1/blocks/0",
        "/v1/drift",
        "/v1/similar?block=1",
        "/v1/audit/checkpoint",
    ] {
        assert_names_no_shard(&api.get(target));
    }
    assert!(
        api.get(&format!("{path}?at={}", tensor_shards::cut::Cut::new(vec![tensor_chain::Height(0)])))
            .message()
            .contains("this one has 3")
    );

    let ops = [vec![put(&c, "1")], vec![put(&b, "2"), put(&c, "2")], vec![put(&c, "3")], vec![put(&a, "4")]];
    let outcomes = api.post("/v1/batches", &json!({"batches": ops.map(|ops| json!({"ops": ops}))})).ok();
    let shards: Vec<_> =
        outcomes["outcomes"].as_array().unwrap().iter().map(|outcome| &outcome["shard"]).collect();
    assert_eq!(json!(shards), json!([2, 1, 2, 0]));
    assert_eq!(api.get(&path).body, b"3");

    let mut stream = connect(api.0);
    stream.write_all(b"GET /v1/watch?shard=2 HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.starts_with("id:")));
    let deleted = api.ask("DELETE", &path, "", "").ok();
    let event = lines.find(|line| line.starts_with("data:")).unwrap();
    assert!(event.contains(deleted["hash"].as_str().unwrap()), "{event}");
}

#[test]
#[ignore = "slow tier"]
fn lists_and_searches_give_what_one_chain_gives() {
    let (cluster, plain) = (Sharded::start(), Node::start());
    let (api, plain_api) = (cluster.learner, Api(plain.address));
    // Many duplicates and multiples, so that ties cross shards and fall on the end of the results.
    let row = |n: u32| vector(&[f64::from(1 + n % 3), f64::from(n % 4), f64::from(n % 2)]);
    let key = |n: u32| format!("v/{:02}", n * 7 % 36);
    let batch = |n| json!({"ops": [{"op": "embed", "key": key(n), "vector": row(n)}], "embedding": row(n)});
    let batches = json!({"batches": (0..36).map(batch).collect::<Vec<_>>()});
    for api in [api, plain_api] {
        let outcomes = api.post("/v1/batches", &batches).ok();
        assert!(outcomes["outcomes"].as_array().unwrap().iter().all(|outcome| outcome["height"].is_u64()));
    }
    let column = |results: &Value, name: &str| -> Vec<Value> {
        results.as_array().unwrap().iter().map(|result| result[name].clone()).collect()
    };
    // The last component of the second query is lost in an f64 sum, and decides the order all the same.
    // Rounding gives multiples of the third rising cosines, which the merge must clamp.
    for head in [[2.0, 1.0, 1.0], [1.0, 0.0, 1e-30], [1.0, 1.0, 1.0]] {
        for (metric, k) in [("cosine", 5), ("dot", 8), ("l2", 7), ("cosine", 50)] {
            let query = json!({"vector": vector(&head), "metric": metric, "k": k});
            let [merged, one] =
                [api, plain_api].map(|api| api.post("/v1/nearest", &query).ok()["results"].clone());
            for name in ["key", "score"] {
                assert_eq!(column(&merged, name), column(&one, name), "{metric} {head:?}");
            }
            assert_eq!(merged[0]["shard"], shard_of(merged[0]["key"].as_str().unwrap(), SHARDS));
        }
    }
    let query = json!({"vector": row(5), "k": 9, "by": "transaction"});
    let [merged, one] =
        [api, plain_api].map(|api| api.post("/v1/similar", &query).ok()["transactions"].clone());
    assert_eq!(column(&merged, "score"), column(&one, "score"));
    let blocks = api.post("/v1/similar", &json!({"vector": row(5), "k": 1_000})).ok()["blocks"].clone();
    assert!((0..SHARDS).all(|shard| column(&blocks, "shard").contains(&json!(shard))));
    assert!(
        column(&blocks, "cosine").is_sorted_by(|a, b| a.as_f64().unwrap() >= b.as_f64().unwrap() - 1e-12)
    );
    let others = api.get("/v1/similar?block=1&shard=2&k=1000").ok()["blocks"].clone();
    assert_eq!(column(&others, "hash").len() + 1, column(&blocks, "hash").len());
    assert_eq!(api.get("/v1/vectors/v/07").ok()["vector"], json!(row(1)));

    let mut page = api.get("/v1/kv?limit=5").ok();
    let (token, mut keys) = (page["token"].as_str().unwrap().to_owned(), Vec::new());
    api.ask("PUT", "/v1/kv/z", "", "later").ok();
    loop {
        keys.extend(page["keys"].as_array().unwrap().iter().map(|key| key.as_str().unwrap().to_owned()));
        if page["more"] != true {
            break;
        }
        page = api.get(&format!("/v1/kv?limit=5&at={token}&after={}", keys[keys.len() - 1])).ok();
    }
    assert_eq!(json!(keys), plain_api.get("/v1/kv").ok()["keys"]);
    keys.retain(|key| shard_of(key, SHARDS) == 1);
    assert_eq!(api.get("/v1/kv?shard=1&prefix=v").ok()["keys"], json!(keys));
}

#[test]
fn codebooks_and_rules_reach_every_shard_and_operators_see_them_all() {
    let cluster = Sharded::start();
    let api = cluster.learner;
    let route = |head: &[f64]| api.post("/v1/route", &json!({"vector": vector(head)}));
    assert_eq!(route(&[1.0]).status, 404);
    for (prefix, head) in [("x", [1.0, 0.0]), ("y", [0.0, 1.0])] {
        api.ask(
            "PUT",
            &format!("/v1/vectors/{}", key_in(2, prefix)),
            "",
            &json!({"vector": vector(&head)}).to_string(),
        )
        .ok();
    }
    let training = json!({"k": 2, "install": true});
    assert_names_no_shard(&api.admin("POST", "/v1/codebook/train", &training));
    assert_eq!(api.admin("POST", "/v1/codebook/train?shard=2", &training).ok()["installed"]["epoch"], 1);
    let (near, nearer, far) = (route(&[0.9, 0.2]).ok(), route(&[1.0]).ok(), route(&[0.0, 1.0]).ok());
    assert!(near == nearer && near["tag"] != far["tag"]);
    let tagged = format!("{}doc", near["tag"].as_str().unwrap());
    assert_eq!(api.post("/v1/tx", &json!({"ops": [put(&tagged, "")]})).ok()["shard"], near["shard"]);

    let rule = json!({"prefix": "v/", "subject": "vector", "shape": {"type": "max_norm", "limit": 1.0}});
    api.admin("PUT", "/v1/contract/short", &rule).ok();
    assert_eq!(api.get("/v1/contract").ok()["epoch"], 1);
    for shard in 0..SHARDS {
        assert_eq!(api.get(&format!("/v1/codebook?shard={shard}")).ok()["epoch"], 1);
        let long = api.post(&format!("/v1/add/{}", key_in(shard, "v/")), &json!({"vector": vector(&[2.0])}));
        assert_eq!(long.json()["error"]["cause"]["code"], "contract_violated");
        assert_eq!(api.post(&format!("/v1/contract-check?shard={shard}"), &json!({})).status, 200);
    }
    assert_eq!(api.get("/v1/kv?prefix=_").ok()["keys"].as_array().unwrap().len(), 2);

    for map in [api.get("/v1/shards").ok(), api.admin("POST", "/v1/admin/rebalance", &json!({})).ok()] {
        let shards = map["shards"].as_array().unwrap();
        assert!(
            shards.len() == 3
                && shards.iter().all(|shard| shard["leader"].is_string() && shard["height"] != 0)
        );
    }
    assert_eq!(api.get("/v1/tx").ok(), json!({"transactions": []}));
    let health = cluster.host.get("/health").json();
    let is_ours = |check: &&Value| check["name"] == "shards_without_leader";
    assert_eq!(health["checks"].as_array().unwrap().iter().find(is_ours).unwrap()["value"], 0.0);
    let metrics = String::from_utf8(cluster.host.get("/metrics").body).unwrap();
    assert!(metrics.contains("\ntensorchain_shard_is_leader{shard=\"2\"} 1"), "{metrics}");
    let alerts = include_str!("../../deploy/alerts-shards.yml");
    let words = alerts.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    for name in words.filter(|word| word.starts_with("tensorchain_")) {
        assert!(
            [' ', '{'].iter().any(|next| metrics.contains(&format!("\n{name}{next}"))),
            "no node shows {name}"
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn tokens_hold_in_every_shard() {
    let cluster = Sharded::start();
    let api = cluster.learner;
    let [reader, writer] = ["read", "write"].map(|role| {
        let created = api.admin("POST", "/v1/admin/tokens", &json!({"name": role, "role": role})).json();
        format!("authorization: Bearer {}\r\n", created["secret"].as_str().unwrap())
    });
    let [b, c] = [1, 2].map(|shard| key_in(shard, "k"));
    let (tx, history) =
        (json!({"ops": [put(&b, "v"), put(&c, "v")]}).to_string(), format!("/v1/history/{c}"));
    let statuses = |headers: &str| {
        [("POST", "/v1/tx", &*tx), ("PUT", &format!("/v1/kv/{c}"), "w"), ("GET", &history, "")]
            .map(|(method, target, body)| api.ask(method, target, headers, body).status)
    };
    assert_eq!([statuses(""), statuses(&reader), statuses(&writer)], [[401; 3], [403, 403, 200], [200; 3]]);
    assert_eq!(api.admin("POST", "/v1/admin/tokens/revoke", &json!({"name": "write"})).status, 204);
    assert_eq!(statuses(&writer), [401; 3]);
}
