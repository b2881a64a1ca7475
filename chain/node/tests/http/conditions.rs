//! Entity tags, conditional requests, large swaps, and what a write refuses instead of ignoring.

use std::thread;

use serde_json::json;
use tensor_chain::MAX_VALUE_BYTES;
use tensor_client::Client;
use tensor_client::wire::Problem;

use crate::raw::Answer;
use crate::{Node, TOKEN};

fn tag(answer: &Answer) -> String {
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.header("etag").unwrap().to_owned()
}

#[test]
fn a_condition_decides_whether_a_request_is_served() {
    let node = Node::start();
    let old = tag(&node.put("/v1/kv/k", b"v"));
    // With the key present and absent: the status of GET, and whether a write is applied.
    for (condition, present, absent) in [
        ("if-match: *", (200, true), (404, false)),
        ("if-match: NOW", (200, true), (404, false)),
        ("if-match: OLD, NOW", (200, true), (404, false)),
        ("if-match: OLD\r\nif-match: NOW", (200, true), (404, false)),
        ("if-match: OLD", (412, false), (404, false)),
        ("if-match: W/NOW", (412, false), (404, false)),
        ("if-none-match: *", (304, false), (404, true)),
        ("if-none-match: OLD, W/NOW", (304, false), (404, true)),
        ("if-none-match: OLD", (200, true), (404, true)),
        ("if-match: *\r\nif-none-match: NOW", (304, false), (404, false)),
    ] {
        for (exists, (status, is_applied)) in [(true, present), (false, absent)] {
            for method in ["PUT", "DELETE"] {
                let now = tag(&node.put("/v1/kv/k", b"v"));
                assert_eq!(tag(&node.get("/v1/kv/k")), now);
                if !exists {
                    node.ask("DELETE", "/v1/kv/k", "", b"");
                }
                let headers = condition.replace("OLD", &old).replace("NOW", &now) + "\r\n";
                let case = format!("{method} with {condition:?}, exists: {exists}");
                let read = node.ask("GET", "/v1/kv/k", &headers, b"");
                assert_eq!(read.status, status, "{case}");
                if status == 304 {
                    assert_eq!((read.header("etag"), read.body.len()), (Some(&*now), 0), "{case}");
                }
                let before = node.solo.the_chain().height().0;
                let written = node.ask(method, "/v1/kv/k", &headers, b"");
                assert_eq!(written.status, if is_applied { 200 } else { 412 }, "{case}");
                assert_eq!(node.solo.the_chain().height().0 - before, u64::from(is_applied), "{case}");
            }
        }
    }
    assert_eq!(tag(&node.get("/v1/kv/k?at=1")), old);
    let swapped = node.post("/v1/kv/new/cas", r#"{"new": {"text": "v"}}"#);
    assert_eq!(tag(&swapped), tag(&node.get("/v1/kv/new")));
}

#[test]
fn a_tag_stays_valid_however_many_blocks_follow() {
    let node = Node::start();
    let first = tag(&node.put("/v1/kv/k", b"v"));
    for _ in 0..=tensor_chain::BEGIN_WINDOW {
        node.solo.the_chain().put("other", "").unwrap();
    }
    assert_eq!(node.ask("PUT", "/v1/kv/k", &format!("if-match: {first}\r\n"), b"w").status, 200);
}

#[test]
fn of_racing_writes_of_the_largest_value_one_succeeds() {
    let node = Node::start();
    let condition = format!("if-match: {}\r\n", tag(&node.put("/v1/kv/k", &vec![0; MAX_VALUE_BYTES])));
    for (target, condition) in [("/v1/kv/k", &*condition), ("/v1/kv/lock", "if-none-match: *\r\n")] {
        let write = |byte: u8| node.ask("PUT", target, condition, &vec![byte; MAX_VALUE_BYTES]).status;
        let statuses = thread::scope(|scope| {
            [0, 1, 2, 3].map(|byte| scope.spawn(move || write(byte))).map(|racer| racer.join().unwrap())
        });
        assert_eq!(statuses.iter().filter(|status| **status == 412).count(), 3, "{statuses:?}");
        let winner = statuses.iter().position(|status| *status == 200).unwrap();
        assert!(node.get(target).body == vec![winner as u8; MAX_VALUE_BYTES]);
    }
}

#[test]
fn a_counter_under_if_match_loses_no_increment() {
    let node = Node::start();
    node.put("/v1/kv/n", &[0]);
    let increment = || {
        let read = node.get("/v1/kv/n");
        let status =
            node.ask("PUT", "/v1/kv/n", &format!("if-match: {}\r\n", tag(&read)), &[read.body[0] + 1]).status;
        assert!([200, 412].contains(&status), "{status}");
        status == 200
    };
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| std::iter::repeat_with(&increment).filter(|done| *done).take(20).count());
        }
    });
    assert_eq!(node.get("/v1/kv/n").body, [80]);
}

#[test]
fn the_largest_values_can_be_swapped() {
    let node = Node::start();
    let client = Client::new([node.url()]).unwrap();
    let value = |byte: u8| vec![byte; MAX_VALUE_BYTES];
    let swap = |expected, new| node.runtime.block_on(client.cas("a/b", Some(&value(expected)), &value(new)));
    node.put("/v1/kv/a/b", &value(0xff));
    swap(0xff, 0xfe).unwrap();
    let refused = swap(0xff, b'x').unwrap_err();
    assert_eq!(refused.problem(), Some(&Problem::LongValueDiffers { key: "a/b".to_owned() }));
    assert!(node.get("/v1/kv/a/b").body == value(0xfe));
}

#[test]
fn every_write_refuses_what_it_would_ignore() {
    let node = Node::start();
    let document = node.get("/openapi.json").json();
    let mut writes = 0;
    for (path, operations) in document["paths"].as_object().unwrap() {
        let methods = operations.as_object().unwrap().keys();
        for method in methods.filter(|method| {
            *method != "get"
                && !crate::access::queries_documents(path)
                && !["/v1/similar", "/v1/nearest", "/v1/conflict", "/v1/contract-check"]
                    .contains(&path.as_str())
        }) {
            writes += 1;
            let value = if path.ends_with("{key}") { "unquoted" } else { "*" };
            for (query, header, what) in [
                ("?cas=0&ttl=5", "x: y", "query"),
                ("", "content-range: bytes 0-0/9", "content-range"),
                ("", "if-unmodified-since: Thu, 01 Jan 1970 00:00:00 GMT", "if-unmodified-since"),
                ("", &*format!("if-match: {value}"), "if-match"),
                ("", &*format!("if-none-match: {value}"), "if-none-match"),
            ] {
                let headers = format!("authorization: Bearer {TOKEN}\r\n{header}\r\n");
                let target = path.replace("{key}", "k") + query;
                let answer = node.ask(&method.to_uppercase(), &target, &headers, b"");
                assert_eq!(answer.status, 400, "{method} {target} with {header}");
                assert_eq!(answer.json()["error"]["what"], what, "{method} {target}");
            }
        }
    }
    assert!(writes >= 14, "{writes}");
    assert_eq!((node.solo.submissions(), node.solo.admin.lock().unwrap().len()), (0, 0));

    let batch = json!({"reads": ["a"], "ops": [{"op": "delete", "key": "b"}]});
    let refused = node.post("/v1/batch", &batch.to_string());
    assert_eq!((refused.status, &refused.json()["error"]["what"]), (400, &json!("reads")));
    let many = node.post("/v1/batches", &json!({"batches": [batch]}).to_string());
    assert_eq!(many.json()["outcomes"][0]["error"]["what"], "reads");
    assert_eq!(node.solo.submissions(), 0);
}
