//! Any node serves any request, also to a client that follows no redirect.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use tensor_cluster::ticket::Ticket;

use crate::process::{Cluster, Setup, TOKEN, await_that, tensorchain};

/// Sends one request and returns the status and body of the response.
fn request(http: &str, method: &str, path: &str, headers: &str, body: &str) -> (u16, String) {
    let head = format!("{method} {path} HTTP/1.1\r\nhost: {http}\r\nconnection: close\r\n{headers}");
    let text =
        format!("{head}content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let (mut stream, mut response) = (TcpStream::connect(http).unwrap(), String::new());
    stream.write_all(text.as_bytes()).unwrap();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

fn parsed(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// A node that is killed when this is dropped.
struct Joiner(Child);

impl Drop for Joiner {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn node_command(dir: &std::path::Path) -> Command {
    let mut command = tensorchain(&["node", "--listen-peer", "127.0.0.1:0", "--listen-http", "127.0.0.1:0"]);
    command.arg("--data-dir").arg(dir);
    command
}

#[test]
#[ignore = "slow tier"]
fn a_follower_is_all_that_clients_operators_and_new_nodes_need() {
    let mut cluster = Cluster::of(2, Setup::default());
    let leader = cluster.leader();
    let (http, endpoint) = (cluster.nodes[1 - leader].http.clone(), cluster.endpoint(1 - leader));
    let ask =
        |method: &str, path: &str, headers: &str, body: &str| request(&http, method, path, headers, body);

    for n in 0..10 {
        assert_eq!(ask("PUT", "/v1/kv/key", "", &n.to_string()).0, 200);
        assert_eq!(ask("GET", "/v1/kv/key", "", ""), (200, n.to_string()));
    }
    let (status, body) = ask("POST", "/v1/kv/key/cas", "", r#"{"new": {"text": "x"}}"#);
    assert_eq!((status, &parsed(&body)["error"]["found"]), (409, &json!({ "text": "9" })), "{body}");
    let session = parsed(&ask("POST", "/v1/session", "", "").1);
    let numbered = format!("x-client-id: {}\r\nx-sequence: 1\r\n", session["client_id"].as_str().unwrap());
    let first = ask("PUT", "/v1/kv/once", &numbered, "a");
    assert_eq!((first.0, &ask("PUT", "/v1/kv/once", &numbered, "a")), (200, &first));
    assert_eq!(ask("PUT", "/v1/kv/other", &numbered, "b").0, 422, "the sequence number is taken");

    let admin = format!("authorization: Bearer {TOKEN}\r\n");
    let for_a_minute = r#"{"valid_for_s": 60}"#;
    assert_eq!(ask("POST", "/v1/admin/tickets", "", for_a_minute).0, 401);
    let stranger = json!({ "node": "11".repeat(32) }).to_string();
    assert_eq!(ask("POST", "/v1/admin/remove", &admin, &stranger).0, 409, "the leader's refusal arrives");
    let metrics = ask("GET", "/metrics", "", "").1;
    for (kind, count) in [("write", 14), ("session", 1), ("admin", 1)] {
        let line = format!("tensorchain_forwarded_requests_total{{kind=\"{kind}\"}} {count}\n");
        assert!(metrics.contains(&line), "{line}{metrics}");
    }

    // From here on, no address that a client learns leads to the leader.
    let node = &cluster.nodes[leader];
    let moved = json!({ "node": node.id, "peer_address": node.peer, "http_address": http }).to_string();
    assert_eq!(ask("POST", "/v1/admin/learners", &admin, &moved).0, 204);
    let ticket = || {
        let issued = parsed(&ask("POST", "/v1/admin/tickets", &admin, for_a_minute).1);
        let mut ticket = Ticket::decode(issued["ticket"].as_str().unwrap()).unwrap();
        ticket.peers.iter_mut().for_each(|peer| peer.http_address.clone_from(&http));
        ticket.encode().unwrap()
    };
    let status = |output: &str| {
        let output =
            tensorchain(&["cluster", "status", "--output", output, "--endpoint", &endpoint]).output();
        let output = output.unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ticket");
    std::fs::write(&file, ticket() + "\n").unwrap();
    let start =
        |command: &mut Command| Joiner(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let _from_file = start(node_command(&dir.path().join("a")).arg("--join-file").arg(&file));
    let _from_variable = start(node_command(&dir.path().join("b")).env("TENSORCHAIN_JOIN", ticket()));
    let mut report = Value::Null;
    await_that("four members are healthy", || {
        let (code, text) = status("json");
        report = parsed(&text);
        code == Some(0) && report["members"].as_array().unwrap().len() == 4
    });
    assert_eq!((&report["reported_by"], &report["from_leader"]), (&json!(node.id), &json!(true)));

    cluster.kill(leader);
    let (code, table) = status("table");
    let own = format!("no leader reported: this is the view of node {:.12}", cluster.nodes[1 - leader].id);
    assert!(code == Some(4) && table.contains(&own), "{table}");
    for (method, path) in [("PUT", "/v1/kv/key"), ("GET", "/v1/kv/key"), ("POST", "/v1/admin/tickets")] {
        let (status, body) = ask(method, path, &admin, if method == "GET" { "" } else { for_a_minute });
        assert_eq!((status, &parsed(&body)["error"]["code"]), (503, &json!("no_leader")), "{method} {path}");
    }
}

#[test]
fn a_bad_ticket_is_refused_with_its_source() {
    let dir = tempfile::tempdir().unwrap();
    let (data, absent) = (dir.path().join("data"), dir.path().join("absent"));
    let from_file = node_command(&data).arg("--join-file").arg(&absent).output().unwrap();
    let from_variable = node_command(&data).env("TENSORCHAIN_JOIN", "words").output().unwrap();
    for (output, says) in
        [(from_file, absent.to_str().unwrap()), (from_variable, "TENSORCHAIN_JOIN: not a ticket")]
    {
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(says), "{said}");
    }
    assert!(!data.exists());
}
