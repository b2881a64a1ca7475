//! No route lets a client believe that a retry is safe when it is not.

use serde_json::{Value, json};

use crate::raw::Answer;
use crate::{Node, TOKEN};

const SESSION: &str = "x-client-id: 1\r\nx-sequence: 1\r\n";

fn ask(node: &Node, method: &str, target: &str, headers: &str, body: &Value) -> Answer {
    let headers = format!("content-type: application/json\r\nauthorization: Bearer {TOKEN}\r\n{headers}");
    node.ask(method, target, &headers, body.to_string().as_bytes())
}

/// The headers are malformed, so a handler that reads them responds with 400 and their name, whatever the body is.
#[test]
fn every_route_reads_or_refuses_a_session_and_an_idempotency_key_or_says_that_it_did_not() {
    let node = crate::crdt::single();
    let document = node.get("/openapi.json").json();
    let mut called = 0;

    for (path, operations) in document["paths"].as_object().unwrap() {
        let target = path.replace("{key}", "k").replace("{name}", "n");
        for method in operations.as_object().unwrap().keys().filter(|method| *method != "get") {
            let method = method.to_uppercase();
            for name in ["x-client-id", "x-sequence", "idempotency-key"] {
                let answer = ask(&node, &method, &target, &format!("{name}: x\r\n{name}: y\r\n"), &json!({}));
                let is_read = answer.status == 400 && answer.message().contains(name);
                let has_notice = answer.header("x-notice").is_some_and(|text| text.contains("was not used"));
                assert_ne!(is_read, has_notice, "{method} {path} with {name}: {answer:?}");
            }

            let plain = ask(&node, &method, &target, "", &json!({}));
            assert_eq!(plain.header("x-notice"), None, "{method} {path}");
            called += 1;
        }
    }
    assert!(called >= 40, "{called}");
}

#[test]
fn sql_runs_with_session_headers_and_says_that_it_did_not_use_them() {
    let node = Node::start();
    node.put("/v1/kv/n", b"a");
    let sql = "UPDATE kv SET value = value || 'x' WHERE key = 'n' RETURNING value";

    let answer = ask(&node, "POST", "/v1/sql", SESSION, &json!({ "sql": sql }));
    let notice = answer.header("x-notice").unwrap();
    assert!(notice.starts_with("the session was not used"), "{notice}");
    assert_eq!(answer.ok()["results"][0]["notices"], json!([notice]));

    let stream = ask(&node, "POST", "/v1/sql", SESSION, &json!({ "sql": sql, "stream": true }));
    let text = String::from_utf8(stream.body).unwrap();
    let events: Vec<_> = text.lines().filter(|line| line.starts_with('{')).collect();
    let notice = json!({ "notice": notice }).to_string();
    assert_eq!(events[1..], [r#"{"row":["axx"]}"#, &notice, r#"{"done":"UPDATE 1"}"#, r#"{"end":{}}"#]);

    let plain = ask(&node, "POST", "/v1/sql", "", &json!({ "sql": sql }));
    assert_eq!(plain.ok()["results"][0].get("notices"), None);
}

#[test]
fn a_collection_that_refuses_a_session_says_what_a_retry_can_destroy() {
    let node = Node::start();
    for (action, harm) in [("drop", "also drops"), ("delete", "also deletes"), ("update", "overwrites")] {
        let answer = ask(&node, "POST", &format!("/v1/collections/notes/{action}"), SESSION, &json!({}));
        assert_eq!(answer.status, 400);
        assert!(answer.message().contains(harm), "{}", answer.message());
    }
}
