//! Tokens and roles: who may use which route.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use tensor_chain::CODEBOOK_KEY;
use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::replicated::{AccessRole, TokenChange, TokenRecord};
use tensor_server::http::{HttpConfig, Security};

use crate::raw::{Answer, connect, parse, read_all};
use crate::solo::{Mood, peer};
use crate::{Node, TOKEN};

const METHODS: [&str; 8] = ["GET", "HEAD", "PUT", "POST", "DELETE", "PATCH", "OPTIONS", "TRACE"];

fn behind_proxy() -> Node {
    let mut security = Security::default();
    security.behind_proxy = true;
    Node::secured(HttpConfig::default(), security)
}

/// A secret of the form that nodes issue.
fn secret_of(digit: char) -> String {
    format!("tct_{}", digit.to_string().repeat(64))
}

impl Node {
    /// Sends a request as a client on another machine does.
    fn open(&self, token: Option<&str>, method: &str, target: &str, body: &str) -> TcpStream {
        let token = token.map_or(String::new(), |token| format!("authorization: Bearer {token}\r\n"));
        let request = format!(
            "{method} {target} HTTP/1.1\r\nhost: node1.example.org\r\nconnection: close\r\n{token}\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = connect(self.address);
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    fn with(&self, token: Option<&str>, method: &str, target: &str, body: &str) -> Answer {
        parse(&read_all(&mut self.open(token, method, target, body)))
    }

    /// The status alone, which also an endless response has.
    fn status_with(&self, token: Option<&str>, method: &str, target: &str) -> u16 {
        let mut line = String::new();
        BufReader::new(self.open(token, method, target, "")).read_line(&mut line).unwrap();
        line.split(' ').nth(1).unwrap().parse().unwrap()
    }

    pub fn as_admin(&self, method: &str, target: &str, body: &Value) -> Answer {
        let headers = format!("authorization: Bearer {TOKEN}\r\ncontent-type: application/json\r\n");
        self.ask(method, target, &headers, body.to_string().as_bytes())
    }

    pub fn create_token(&self, name: &str, role: &str) -> String {
        let created = self.as_admin("POST", "/v1/admin/tokens", &json!({ "name": name, "role": role }));
        created.json()["secret"].as_str().unwrap().to_owned()
    }
}

/// The role that an operation needs, by a rule instead of the node's table: 0 none, 1 read, 2 write, 3 admin.
fn needs(path: &str, method: &str) -> usize {
    match (path, method) {
        ("/livez" | "/readyz" | "/v1/join", _) => 0,
        ("/v1/conflict" | "/v1/contract-check" | "/v1/crdt-search" | "/v1/route" | "/v1/sql", _) => 1,
        ("/v1/codebook", "put")
        | ("/v1/codebook/train" | "/v1/contract/{name}" | "/v1/crdt-checkpoint", _) => 3,
        _ if path.starts_with("/v1/admin/") => 3,
        (_, "get") | ("/v1/similar" | "/v1/nearest", _) => 1,
        _ if queries_documents(path) => 1,
        _ => 2,
    }
}

/// Whether it is a route that reads documents, and takes its filter in a body.
pub fn queries_documents(path: &str) -> bool {
    matches!(path.strip_prefix("/v1/collections/{name}/"), Some("search" | "list" | "count"))
}

#[test]
fn every_route_and_method_is_closed_to_all_but_its_role() {
    let node = behind_proxy();
    let tokens = ["read", "write", "admin"].map(|role| node.create_token(role, role));
    let wrong = secret_of('0');
    // A unit test holds the document to the route table.
    let document: Value = serde_json::from_str(&tensor_server::http::document().unwrap()).unwrap();
    let paths = document["paths"].as_object().unwrap();
    assert!(paths.len() >= 30, "{} paths", paths.len());
    let mut requests = Vec::new();
    for (path, operations) in paths {
        let parts = path.split('/').map(|part| if part.starts_with('{') { "1" } else { part });
        let target = parts.collect::<Vec<_>>().join("/");
        // With any other method, /cas is the end of a key.
        for method in METHODS.into_iter().filter(|method| !path.ends_with("/cas") || *method == "POST") {
            let name = if method == "HEAD" { "get".to_owned() } else { method.to_lowercase() };
            let needed = operations.get(&name).map(|_| needs(path, &name));
            if let Some(needed @ 1..) = needed {
                let documented = &operations[&name]["security"][0][["read", "write", "admin"][needed - 1]];
                assert!(documented.is_array(), "the document's role for {method} {path}");
            }
            requests.push((method, target.clone(), needed));
        }
    }

    for (method, target, needed) in &requests {
        for token in [None, Some("wrong"), Some(wrong.as_str()), Some(&TOKEN[1..])] {
            let status = node.status_with(token, method, target);
            assert_eq!(status == 401, *needed != Some(0), "{method} {target} with {token:?}: {status}");
        }
    }
    assert_eq!(node.status_with(None, "GET", "/no/such/route"), 401);
    assert_eq!((node.solo.submissions(), node.solo.admin.lock().unwrap().len()), (0, 0));

    for (role, token) in (1..).zip(&tokens) {
        for (method, target, needed) in &requests {
            let status = node.status_with(Some(token), method, target);
            let is_right = match needed {
                None => status == 405,
                Some(needed) if role < *needed => status == 403,
                Some(_) => ![401, 403, 405].contains(&status),
            };
            assert!(is_right, "{method} {target} with role {role}: {status}");
        }
        assert_eq!(node.solo.submissions() == 0, role < 2);
        assert_eq!(node.solo.admin.lock().unwrap().is_empty(), role < 3);
    }
}

#[test]
fn a_caller_without_a_token_learns_only_a_status() {
    let node = behind_proxy();
    let refused = node.with(None, "PUT", "/v1/kv/key", &"x".repeat(1 << 19));
    assert_eq!((refused.status, refused.header("www-authenticate")), (401, Some("Bearer")));
    assert_eq!(refused.code(), "unauthorized");
    assert_eq!(node.with(None, "POST", "/v1/join", &" ".repeat(1 << 15)).status, 413);

    node.solo.set_mood(Mood::Leaderless);
    let not_ready = node.with(None, "GET", "/readyz", "");
    assert_eq!(not_ready.status, 503);
    assert_eq!(
        not_ready.json(),
        json!({ "error": { "code": "no_leader", "message": "no leader is ready" } })
    );

    node.solo.set_mood(Mood::Follows(peer("leader.example.org:1")));
    let unconfirmed = node.with(Some(&secret_of('0')), "GET", "/status", "");
    assert_eq!(unconfirmed.code_of(503).as_deref(), Some("no_quorum"));
}

#[test]
fn the_first_token_closes_a_loopback_node_for_good() {
    let node = Node::start();
    assert_eq!(node.put("/v1/kv/key", b"value").status, 200);
    let create = |name: &str, role: &str| {
        node.as_admin("POST", "/v1/admin/tokens", &json!({ "name": name, "role": role }))
    };
    let (first, second) = (create("b", "read").json(), create("a", "write").json());
    assert_eq!((&first["first"], &second["first"]), (&json!(true), &json!(false)));
    assert_eq!(node.get("/v1/kv/key").status, 401);
    assert_eq!(node.with(first["secret"].as_str(), "GET", "/v1/kv/key", "").body, b"value");
    for (name, role, status) in [("a", "read", 409), ("no spaces", "read", 400), ("c", "root", 400)] {
        assert_eq!(create(name, role).status, status, "{name} {role}");
    }
    let listed = node.with(Some(TOKEN), "GET", "/v1/admin/tokens", "").json();
    assert_eq!(listed, json!({ "tokens": [second["token"], first["token"]] }));
    for (name, status) in [("a", 204), ("b", 204), ("b", 409)] {
        assert_eq!(node.as_admin("POST", "/v1/admin/tokens/revoke", &json!({ "name": name })).status, status);
    }
    assert_eq!(node.get("/v1/kv/key").status, 401);
}

#[test]
fn a_lagging_node_accepts_a_new_token_and_reads_nothing_for_a_revoked_one() {
    let node = behind_proxy();
    let secret = secret_of('7');
    let record = TokenRecord::new("new", AccessRole::Write, &secret, 0);
    node.solo.tokens.commit_elsewhere(TokenChange::Create(record));
    assert_eq!(node.with(Some(&secret), "PUT", "/v1/kv/key", "value").status, 200);
    node.solo.tokens.commit_elsewhere(TokenChange::Revoke { name: "new".to_owned() });
    assert_eq!(node.with(Some(&secret), "GET", "/v1/kv/key", "").status, 401);

    // A search is a read, although it is posted.
    let searcher = node.create_token("searcher", "read");
    node.solo.tokens.commit_elsewhere(TokenChange::Revoke { name: "searcher".to_owned() });
    let query = json!({ "vector": vec![1.0; 128], "k": 1 }).to_string();
    assert_eq!(node.with(Some(&searcher), "POST", "/v1/similar", &query).status, 401);
}

#[test]
fn revoking_a_token_ends_its_watches_and_no_others() {
    let node = behind_proxy();
    let [revoked, mut kept] = ["revoked", "kept"].map(|name| {
        let mut watch =
            BufReader::new(node.open(Some(&node.create_token(name, "read")), "GET", "/v1/watch", ""));
        let mut line = String::new();
        watch.read_line(&mut line).unwrap();
        assert!(line.contains("200"), "{line}");
        watch
    });
    node.as_admin("POST", "/v1/admin/tokens/revoke", &json!({ "name": "revoked" }));
    node.with(Some(TOKEN), "PUT", "/v1/kv/afterwards", "value");
    let mut rest = String::new();
    revoked.take(1 << 16).read_to_string(&mut rest).unwrap();
    assert!(rest.contains("event: problem") && rest.contains("unauthenticated"), "{rest}");
    assert!(!rest.contains("afterwards"), "{rest}");
    assert!((&mut kept).lines().any(|line| line.unwrap().contains("afterwards")));
}

#[test]
fn only_the_admin_role_writes_a_reserved_key() {
    [CODEBOOK_KEY, CONTRACT_KEY].into_iter().for_each(check_reserved);
}

fn check_reserved(reserved: &str) {
    let node = Node::start();
    let (key, swap) = (format!("/v1/kv/{reserved}"), format!("/v1/kv/{reserved}/cas"));
    let (encoded, add) = (key.replace('_', "%5F").replace(':', "%3A"), format!("/v1/add/{reserved}"));
    let plain = json!({ "op": "put", "key": "plain", "value": { "text": "x" } });
    let mut writes = vec![
        ("PUT", key.as_str(), String::new(), json!("x")),
        ("PUT", encoded.as_str(), String::new(), json!("x")),
        ("POST", add.as_str(), String::new(), json!({ "vector": vec![1.0; 128] })),
        ("PUT", key.as_str(), "if-none-match: *\r\n".to_owned(), json!("x")),
        ("DELETE", key.as_str(), String::new(), Value::Null),
        ("POST", swap.as_str(), String::new(), json!({ "new": { "text": "x" } })),
    ];
    for mut operation in [
        json!({ "op": "put", "value": { "text": "x" } }),
        json!({ "op": "update", "value": { "text": "x" } }),
        json!({ "op": "delete" }),
        json!({ "op": "embed", "vector": [1.0] }),
        json!({ "op": "add", "vector": [1.0] }),
        json!({ "op": "cas", "new": { "text": "x" } }),
    ] {
        operation["key"] = json!(reserved);
        let batch = json!({ "ops": [plain, operation] });
        writes.push((
            "POST",
            "/v1/batches",
            String::new(),
            json!({ "batches": [{ "ops": [plain] }, batch] }),
        ));
        writes.push(("POST", "/v1/batch", String::new(), batch));
    }
    let send = |token: &str| -> Vec<(String, bool, Answer)> {
        let one = |(method, target, headers, body): &(&str, &str, String, Value)| {
            let before = node.solo.submissions();
            let headers = format!("{headers}{token}content-type: application/json\r\n");
            let body = if body.is_null() { String::new() } else { body.to_string() };
            let answer = node.ask(method, target, &headers, body.as_bytes());
            (format!("{method} {target} {body}"), node.solo.submissions() > before, answer)
        };
        writes.iter().map(one).collect()
    };
    let anonymous = send("");
    let writer = send(&format!("authorization: Bearer {}\r\n", node.create_token("writer", "write")));
    for (request, is_submitted, answer) in anonymous.into_iter().chain(writer) {
        assert_eq!((answer.status, is_submitted), (403, false), "{request}");
        assert_eq!(answer.json()["error"]["cause"], json!({ "code": "forbidden", "needs": "admin" }));
    }
    for (request, is_submitted, answer) in send(&format!("authorization: Bearer {TOKEN}\r\n")) {
        assert!(is_submitted, "{request}: {}", answer.status);
    }
}
