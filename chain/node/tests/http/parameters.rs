//! The chain's parameters and explained conflicts, over HTTP and with `--endpoint`.

use serde_json::{Value, json};
use tensor_client::wire;

use crate::command_line::run;
use crate::{Node, TOKEN};

fn batch(key: &str, sign: f32) -> Value {
    let ops = json!([{"op": "put", "key": key, "value": {"text": "v"}}]);
    json!({"begin_height": 0, "ops": ops, "embedding": ([1.0, sign].repeat(64))})
}

#[test]
fn parameters_are_shown_and_cannot_be_changed() {
    let (node, dir) = (Node::start(), tempfile::tempdir().unwrap());
    let expected = json!({"dim": 128, "conflict_threshold": 0.7, "structural_threshold": 0.5, "orthogonal_threshold": 0.1});
    let status = node.get("/status").json();
    assert_eq!(status["parameters"], expected);
    serde_json::from_value::<wire::Status>(status).unwrap();
    let (_, info, stderr) = run(dir.path(), &["info", "--output", "json", "--endpoint", &node.url()]);
    assert!(
        serde_json::from_str::<Value>(&info).is_ok_and(|info| info["parameters"] == expected),
        "{stderr}"
    );
    let (code, _, stderr) = run(dir.path(), &["init", "--endpoint", &node.url()]);
    assert!(code == 2 && stderr.contains("cluster init"), "{stderr}");

    let headers = format!("content-type: application/json\r\nauthorization: Bearer {TOKEN}\r\n");
    for (field, value, status, cause) in [
        ("dim", json!(0), 400, "dim"),
        ("conflict_threshold", json!(0.70001), 400, "conflict_threshold"),
        ("structural_threshold", json!(2), 400, "structural"),
        ("dim", json!(384), 409, "cannot be changed: dimension 128"),
    ] {
        let mut body = expected.clone();
        body[field] = value;
        let answer = node.ask("POST", "/v1/admin/genesis", &headers, body.to_string().as_bytes());
        assert_eq!(answer.status, status, "{body}");
        assert!(answer.json()["error"]["message"].as_str().unwrap().contains(cause), "{answer:?}");
    }
}

#[test]
fn a_conflict_is_explained_wherever_it_is_reported() {
    let (node, dir) = (Node::start(), tempfile::tempdir().unwrap());
    assert_eq!(node.post("/v1/batch", &batch("first", 1.0).to_string()).status, 200);
    let second = batch("second", -1.0);
    let found = node.post("/v1/conflict?with=1", &second.to_string()).json();
    let figures = json!([found["rule"], found["cosine"], found["jaccard"], found["keys"]]);
    assert_eq!(figures, json!(["jaccard", 0.0, 1.0, ["first"]]));
    let message = found["message"].as_str().unwrap();
    assert!(message.contains("--preset dense"), "{message}");
    assert_eq!(node.post("/v1/conflict?with=0", &second.to_string()).status, 400);
    assert_eq!(node.post("/v1/conflict?with=9", &second.to_string()).status, 404);

    let refused = node.post("/v1/batch", &second.to_string());
    let error = json!({"code": "delta_conflict", "similarity": 0.0, "with": 1, "message": message});
    assert_eq!((refused.status, &refused.json()["error"]), (409, &error));
    let batches = json!({"batches": [{"ops": []}, second]});
    let outcomes = node.post("/v1/batches", &batches.to_string()).json();
    assert!(outcomes["outcomes"][1].to_string().contains("--preset dense"), "{outcomes}");

    std::fs::write(dir.path().join("tx.json"), second.to_string()).unwrap();
    let (code, _, stderr) = run(dir.path(), &["tx", "--file", "tx.json", "--endpoint", &node.url()]);
    assert!(code != 0 && stderr.contains(message), "{stderr}");
}

#[test]
fn many_conflicts_make_a_health_check_warn_but_not_fail() {
    let node = Node::start();
    let conflict = |count| {
        (0..count).for_each(|_| assert_eq!(node.post("/v1/batch", &batch("b", -1.0).to_string()).status, 409))
    };
    assert_eq!(node.post("/v1/batch", &batch("a", 1.0).to_string()).status, 200);
    conflict(10);
    assert!(!node.get("/health").json().to_string().contains("conflict_ratio"), "too few writes to judge");
    conflict(39);
    let check = node.check("conflict_ratio");
    assert_eq!((&check["band"], &check["value"]), (&json!("warning"), &json!(0.98)));
    assert_eq!(node.get("/health").status, 200);
}

#[test]
fn cluster_init_shows_the_parameters_without_changing_its_result() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("token"), TOKEN).unwrap();
    let init = |format| {
        let node = Node::start();
        run(
            dir.path(),
            &["cluster", "init", "--output", format, "--token-file", "token", "--endpoint", &node.url()],
        )
    };

    let (_, stdout, stderr) = init("table");
    assert_eq!(stdout, "initialized\n", "{stderr}");
    assert!(stderr.contains("dimension 128, conflict threshold 0.7, structural threshold 0.5"), "{stderr}");

    let answer: Value = serde_json::from_str(&init("json").1).unwrap();
    assert_eq!(answer["done"], "initialized");
    assert_eq!(answer["parameters"]["dim"], 128);
    assert_eq!(answer["shards"], 1);
}
