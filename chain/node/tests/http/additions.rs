//! Additions: alone, in batches and in sessions.

use serde_json::{Value, json};

use crate::Node;
use crate::raw::Answer;
use crate::vectors::vector;

impl Node {
    fn add(&self, key: &str, body: &Value) -> Answer {
        self.post_json(&format!("/v1/add/{key}"), body)
    }

    fn stored(&self, key: &str) -> Vec<f32> {
        self.solo.the_chain().get_embedding(key).unwrap().unwrap().to_sparse().to_dense()
    }
}

#[test]
fn concurrent_additions_merge_by_their_class() {
    let node = Node::start();
    let mut merged = Vec::new();
    for (key, second, deduplicate, sum) in [
        ("a/orthogonal", [0.0, 0.0, 2.0], false, [4.0, 3.0, 2.0]),
        ("a/opposite", [-4.0, -3.0, 0.0], false, [0.0, 0.0, 0.0]),
        ("a/identical", [4.0, 3.0, 0.0], false, [8.0, 6.0, 0.0]),
        ("a/deduplicated", [4.0, 3.0, 0.0], true, [4.0, 3.0, 0.0]),
    ] {
        let begin = node.get("/v1/begin").json()["height"].clone();
        let first = node.add(key, &json!({"vector": vector(&[4.0, 3.0]), "begin_height": begin})).json();
        assert_eq!(first["merges"][0]["outcome"], "applied", "{first}");
        let answer = node
            .add(key, &json!({"vector": vector(&second), "begin_height": begin, "deduplicate": deduplicate}));
        let merge = json!({"outcome": key[2..], "applied": !deduplicate, "concurrent": 1, "rounded": false});
        assert_eq!(answer.json()["merges"], json!([merge]), "{key}");
        assert_eq!(answer.json()["height"] == first["height"], deduplicate, "{key}");
        assert_eq!(node.stored(key), vector(&sum), "{key}");
        merged.push(node.metric(&format!("merges_total{{class=\"{}\"}}", &key[2..])));
    }
    assert_eq!((merged, node.metric("merges_total{class=\"applied\"}")), (vec![1; 4], 4));
}

#[test]
fn a_refused_addition_names_its_cause_and_changes_nothing() {
    let node = Node::start();
    node.add("sum", &json!({"vector": vector(&[4.0, 3.0])}));
    node.put("/v1/kv/text", b"text");

    let conflict = node.add("sum", &json!({"vector": vector(&[3.0, 4.0]), "begin_height": 0}));
    let cause = &conflict.json()["error"]["cause"];
    assert_eq!(
        (conflict.status, &cause["code"], &cause["with"]),
        (409, &json!("addition_conflict"), &json!(1))
    );
    assert_eq!(node.metric("conflicts_total{class=\"addition\"}"), 1);
    for (key, body, says) in [
        ("text", json!({"vector": vector(&[1.0])}), "its value is not a vector"),
        ("sum", json!({"vector": [1, 2, 3]}), "128"),
        ("sum", json!({"vector": "!"}), "not base64"),
        ("sum", json!({"vector": [1, 2], "dedup": true}), "unknown field"),
    ] {
        let refused = node.add(key, &body);
        assert!(refused.status == 400 && refused.message().contains(says), "{body}: {}", refused.message());
    }
    assert_eq!((node.stored("sum"), node.solo.the_chain().height().0), (vector(&[4.0, 3.0]), 2));
}

#[test]
fn a_retry_in_a_session_adds_once_and_gets_the_same_merges() {
    let node = Node::start();
    let client = node.post("/v1/session", "").json()["client_id"].as_str().unwrap().to_owned();
    let headers = format!("content-type: application/json\r\nx-client-id: {client}\r\nx-sequence: 1\r\n");
    let body = json!({"vector": vector(&[1.0, 2.0])}).to_string();
    let [first, retry] = [(); 2].map(|()| node.ask("POST", "/v1/add/sum", &headers, body.as_bytes()).json());
    assert_eq!((&first["merges"][0]["applied"], &first), (&json!(true), &retry));
    assert_eq!(node.stored("sum"), vector(&[1.0, 2.0]));
}

#[test]
fn batches_report_each_of_their_additions() {
    let node = Node::start();
    let add = |key: &str, vector: [i32; 2]| json!({"op": "add", "key": key, "vector": vector});
    let put = json!({"op": "put", "key": "note", "value": {"text": "x"}});
    let both = node.post_json("/v1/batch", &json!({"ops": [add("a", [4, 3]), put, add("b", [1, 0])]})).json();
    assert_eq!(both["merges"].as_array().map(Vec::len), Some(2), "{both}");

    let batches = json!({"batches": [
        {"begin_height": 0, "ops": [add("b", [0, 5])]},
        {"begin_height": 0, "ops": [add("a", [3, 4])]},
        {"ops": [put]},
    ]});
    let outcomes = &node.post_json("/v1/batches", &batches).json()["outcomes"];
    assert_eq!(outcomes[0]["merges"][0]["outcome"], "orthogonal");
    assert_eq!(outcomes[1]["error"]["cause"]["code"], "addition_conflict");
    assert!(outcomes[2]["height"].is_u64() && outcomes[2].get("merges").is_none(), "{outcomes}");
    assert_eq!((node.stored("a"), node.stored("b")), (vec![4.0, 3.0], vec![1.0, 5.0]));
}
