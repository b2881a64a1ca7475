//! Tokens hold on every node of a real cluster.

use serde_json::{Value, json};
use tensor_chain::replicated::AccessRole;
use tensor_client::blocking::Node;
use tensor_client::wire::Refused;
use tensor_client::{Client, ClientConfig, Credentials};

use crate::http::send;
use crate::process::{Cluster, Setup, TOKEN, await_that, client, tensorchain};

#[test]
fn a_token_made_on_any_node_works_on_all_until_it_is_revoked() {
    let cluster = Cluster::of(2, Setup::default());
    let endpoints = cluster.endpoints();
    for (n, through) in endpoints.iter().enumerate() {
        let (node, name) = (client(std::slice::from_ref(through)), format!("app-{n}"));
        let admin = node.client().admin(TOKEN);
        let created = node.wait(admin.create_token(&name, AccessRole::Write)).unwrap();
        assert_eq!(created.first, n == 0);
        let holder = |endpoint: &String| {
            let credentials = Credentials::default().with_token(created.secret.clone());
            Node::from_client(
                Client::with_credentials([endpoint], ClientConfig::default(), credentials).unwrap(),
            )
            .unwrap()
        };
        let holders: Vec<_> = endpoints.iter().map(holder).collect();
        for holder in &holders {
            holder.wait(holder.client().put("key", name.clone())).unwrap();
        }
        node.wait(admin.revoke_token(&name)).unwrap();
        let strangers: Vec<_> = endpoints.chunks(1).map(client).collect();
        for refused in holders.iter().chain(&strangers) {
            // The write comes first: unlike a read, it does not make the node catch up.
            let error = refused.wait(refused.client().put("key", "refused")).unwrap_err();
            assert_eq!(error.refused(), Some(Refused::Unauthenticated), "{error}");
            let error = refused.wait(refused.client().get("key")).unwrap_err();
            assert_eq!(error.refused(), Some(Refused::Unauthenticated), "{error}");
        }
    }
}

/// In every name and value that the limited token may not see, and in no request that it sends.
const HIDDEN: &str = "hidden";

fn ask(cluster: &Cluster, token: &str, request: &str, body: &Value) -> (u16, Value) {
    let ((method, path), bearer) = (request.split_once(' ').unwrap(), format!("Bearer {token}"));
    let headers = [("authorization", &*bearer), ("content-type", "application/json")];
    let body = if body.is_null() { String::new() } else { body.to_string() };
    send(&cluster.nodes[0].http, method, path, &headers, &body)
}

fn a_limited_token_learns_nothing_outside_its_scope(shards: &str) {
    let cluster = Cluster::initialized_with(&["--dim", "2", "--shards", shards], 1, Setup::default());
    let run = |command: &str| cluster.run(&command.split(' ').collect::<Vec<_>>());
    for name in ["own", HIDDEN] {
        run(&format!("collection create {name} --dim 2"));
        run(&format!("document put {name} {name} --vector [1,0] --text {name}"));
        run(&format!("put {name}/text {name}"));
        run(&format!("put {name}/vector --vector [1,0]"));
    }
    run(&format!("put other/text {HIDDEN}"));
    run("collection create other --dim 2");
    run(&format!("document put other a --vector [1,0] --text {HIDDEN}"));
    let token = run("token create app --role write --collection own --prefix own/");
    let ask = |request: &str, body: &Value| {
        let (status, answer) = ask(&cluster, token.trim(), request, body);
        assert!(!answer.to_string().contains(HIDDEN), "{request} {body}: {answer}");
        (status, answer.to_string())
    };

    let sql = |text: &str| ("POST /v1/sql", json!({ "sql": text }));
    let put = |key: &str| json!([{"op": "put", "key": key, "value": {"text": "x"}}]);
    let search = json!({"vectors": [[1, 0]]});
    for (request, body) in [
        ("GET /v1/kv", Value::Null),
        ("GET /v1/collections", Value::Null),
        ("GET /v1/documents/own/own", Value::Null),
        ("GET /v1/history/own/text", Value::Null),
        ("POST /v1/nearest", json!({"vector": [1, 0], "prefix": "own/"})),
        ("POST /v1/collections/own/search", search.clone()),
        sql("SELECT * FROM kv"),
        sql("SELECT * FROM vectors ORDER BY embedding <=> '[1,0]' LIMIT 5"),
        sql("SELECT * FROM documents"),
    ] {
        let (status, answer) = ask(request, &body);
        assert!(status == 200 && answer.contains("own"), "{request} {body}: {status} {answer}");
    }
    assert_eq!(ask("POST /v1/batch", &json!({"ops": put("own/new")})).0, 200);
    for (request, body) in [
        ("GET /v1/kv/other/text", Value::Null),
        ("GET /v1/kv/other/missing", Value::Null),
        ("GET /v1/kv?prefix=other/", Value::Null),
        ("GET /v1/history/other/text", Value::Null),
        ("GET /v1/documents/other/a", Value::Null),
        ("GET /v1/collections/missing", Value::Null),
        ("GET /v1/blocks/1?shard=0", Value::Null),
        ("GET /v1/audit/proof/own/text", Value::Null),
        ("GET /v1/watch?prefix=other/&shard=0", Value::Null),
        ("GET /metrics", Value::Null),
        ("DELETE /v1/kv/other/text", Value::Null),
        ("POST /v1/kv/other/text/cas", json!({"new": {"text": "x"}})),
        ("POST /v1/collections/other/search", search),
        ("POST /v1/collections/other/delete", json!({"filter": {}})),
        ("POST /v1/collections/other/drop", json!({})),
        ("POST /v1/batch", json!({"ops": put("other/text")})),
        ("POST /v1/batch", json!({"ops": put("own/new"), "embedding": [1, 0]})),
        sql("INSERT INTO kv VALUES ('other/text', 'x')"),
        sql(if shards == "1" { "SELECT * FROM blocks" } else { "SELECT * FROM blocks ON SHARD 0" }),
    ] {
        let request = request.replace("other/text/cas", "other%2Ftext/cas");
        let (status, answer) = ask(&request, &body);
        assert_eq!(status, 403, "{request} {body}: {answer}");
    }
    for text in
        ["SELECT * FROM history", "SELECT * FROM kv WHERE key = 'other/text'", "CHAIN HISTORY 'other/text'"]
    {
        ask("POST /v1/sql", &json!({ "sql": text }));
    }
    assert_eq!(ask("POST /v1/sql", &json!({"sql": "DELETE FROM kv"})).0, 200);
    if shards == "1" {
        // Blocks outside the scope lie between these five.
        let mut watch =
            tensorchain(&["watch", "--from", "1", "--count", "5", "--endpoint", &cluster.endpoint(0)]);
        let seen = watch
            .env("TENSORCHAIN_TOKEN", token.trim())
            .env_remove("TENSORCHAIN_ADMIN_TOKEN")
            .output()
            .unwrap();
        let seen = String::from_utf8(seen.stdout).unwrap();
        assert!(seen.contains("own/new") && !seen.contains(HIDDEN), "{seen}");
    }
    assert_eq!(run("get other/text").trim(), HIDDEN);
    assert_eq!(run("document count other").trim(), "1");
}

#[test]
fn a_limited_token_learns_nothing_outside_its_scope_without_shards() {
    a_limited_token_learns_nothing_outside_its_scope("1");
}

#[test]
fn a_limited_token_learns_nothing_outside_its_scope_with_shards() {
    a_limited_token_learns_nothing_outside_its_scope("2");
}

#[test]
#[ignore = "slow tier"]
fn a_token_expires_and_its_limits_outlast_a_restart() {
    let mut cluster = Cluster::of(1, Setup::default());
    let create = |name: &str, expires: &str| {
        cluster.run(&["token", "create", name, "--role", "read", "--prefix", "own/", "--expires", expires])
    };
    let (short, long) = (create("short", "3s"), create("long", "1d"));
    cluster.run(&["cluster", "snapshot"]);
    cluster.terminate(0);
    cluster.start(0);
    let status = |token: &str, request| ask(&cluster, token.trim(), request, &Value::Null).0;
    await_that("the node serves", || status(&long, "GET /v1/kv") == 200);
    await_that("the token has expired", || status(&short, "GET /v1/kv") == 401);
    assert_eq!(status(&long, "GET /v1/kv/other"), 403);
}
