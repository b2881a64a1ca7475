//! Conditional writes in sessions, against the cluster's own record of requests.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use crate::process::{Cluster, Setup, client};

/// The status, entity tag and body of a response.
fn ask(endpoint: &str, request: &str, headers: &str, body: &str) -> (u16, String, String) {
    let mut stream = TcpStream::connect(endpoint.trim_start_matches("http://")).unwrap();
    let head = format!("{request} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}");
    stream.write_all(format!("{head}content-length: {}\r\n\r\n{body}", body.len()).as_bytes()).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    let tag = head.lines().find_map(|line| line.strip_prefix("etag: ")).unwrap_or_default();
    (head[9..12].parse().unwrap(), tag.to_owned(), body.to_owned())
}

#[test]
fn a_retried_conditional_write_gets_its_first_answer() {
    let cluster = Cluster::of(1, Setup::default());
    let endpoint = cluster.endpoint(0);
    let node = client(&cluster.endpoints());
    let session = node.wait(node.client().session()).unwrap();
    let send = |sequence: u64, request: &str, header: &str, body: &str| {
        let headers = format!("x-client-id: {}\r\nx-sequence: {sequence}\r\n{header}\r\n", session.id());
        ask(&endpoint, request, &headers, body)
    };
    let (put, delete) = ("PUT /v1/kv/k", "DELETE /v1/kv/k");

    let created = send(1, put, "if-none-match: *", "one");
    let if_created = format!("if-match: {}", created.1);
    let replaced = send(2, put, &if_created, "two");
    let if_not_replaced = format!("if-none-match: {}", replaced.1);
    let refused = send(3, put, &if_not_replaced, "three");
    let deleted = send(4, delete, "if-match: *", "");
    assert_eq!([created.0, replaced.0, refused.0, deleted.0], [200, 200, 412, 200]);

    // The conditions of 2, 3 and 4 have all changed their truth.
    assert_eq!(send(1, put, "if-none-match: *", "one"), created);
    assert_eq!(send(2, put, &if_created, "two"), replaced);
    assert_eq!(send(3, put, &if_not_replaced, "three"), refused);
    assert_eq!(send(4, delete, "if-match: *", ""), deleted);
    assert_eq!(send(2, put, &if_created, "another value").0, 422);
    assert_eq!(ask(&endpoint, "GET /v1/kv/k", "", "").0, 404);

    let [old, new] = ["a", "b"].map(|text| text.repeat(600_000));
    assert_eq!(ask(&endpoint, put, "", &old).0, 200);
    let body = json!({"expected": {"text": old}, "new": {"text": new}}).to_string();
    let swap = |sequence| send(sequence, "POST /v1/kv/k/cas", "content-type: application/json", &body);
    let swapped = swap(5);
    assert_eq!((swapped.0, swap(6).0), (200, 409));
    assert_eq!(swap(5), swapped);
}
