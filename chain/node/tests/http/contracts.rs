//! The rules of the contract: changing them, what they refuse, and checking them against the history.

use serde_json::{Value, json};

use crate::raw::Answer;
use crate::vectors::vector;
use crate::{Node, TOKEN};

fn max_norm(limit: f64) -> Value {
    json!({"prefix": "v/", "subject": "vector", "shape": {"type": "max_norm", "limit": limit}})
}

impl Node {
    fn put_rule(&self, name: &str, rule: &Value) -> Answer {
        self.as_admin("PUT", &format!("/v1/contract/{name}"), rule)
    }
}

#[test]
fn a_rule_refuses_on_every_route_until_it_is_removed() {
    let node = Node::start();
    assert_eq!(node.get("/v1/contract").json(), json!({"epoch": 0, "rules": []}));
    assert_eq!(node.put_rule("short", &max_norm(5.0)).status, 200);
    let mut rule = max_norm(5.0);
    rule["name"] = json!("short");
    assert_eq!(node.get("/v1/contract").json(), json!({"epoch": 1, "rules": [rule]}));

    assert_eq!(node.put_vector("v/a", "", &json!(vector(&[3.0, 4.0]))).status, 200);
    let long = json!(vector(&[6.0, 8.0]));
    let batch = json!({"ops": [{"op": "embed", "key": "v/a", "vector": long}]});
    let refusals = [
        (node.put_vector("v/a", "", &long), json!(5.0)),
        (node.put_vector("v/a", "if-match: *\r\n", &long), json!(5.0)),
        (node.post_json("/v1/batch", &batch), json!(5.0)),
        (node.post_json("/v1/add/v/a", &json!({"vector": long})), json!(10.0)),
        (node.put("/v1/kv/v/a", b"text"), Value::Null),
        (node.ask("PUT", "/v1/kv/v/b", "if-none-match: *\r\n", b"text"), Value::Null),
        (node.post("/v1/kv/v/b/cas", r#"{"new": {"text": "x"}}"#), Value::Null),
    ];
    for (refused, margin) in &refusals {
        let cause = &refused.json()["error"]["cause"];
        assert_eq!((refused.status, &cause["code"]), (409, &json!("contract_violated")), "{cause}");
        assert_eq!((&cause["rule"], &cause["margin"]), (&json!("short"), margin));
    }
    let outcomes = node.post_json("/v1/batches", &json!({"batches": [batch]})).json();
    assert_eq!(outcomes["outcomes"][0], refusals[2].0.json());
    assert_eq!((node.solo.the_chain().height().0, node.metric("contract_refusals_total")), (2, 8));
    assert!(node.metric("contract_checks_total") >= 6);

    assert_eq!(node.as_admin("DELETE", "/v1/contract/short", &Value::Null).status, 200);
    assert_eq!(node.put_vector("v/a", "", &long).status, 200);
    let gone = node.as_admin("DELETE", "/v1/contract/short", &Value::Null);
    assert_eq!((gone.status, &gone.json()["error"]["cause"]["code"]), (404, &json!("no_such_rule")));
}

#[test]
fn concurrent_changes_keep_every_rule() {
    let node = Node::start();
    std::thread::scope(|threads| {
        for n in 0..8 {
            let node = &node;
            threads
                .spawn(move || assert_eq!(node.put_rule(&format!("rule-{n}"), &max_norm(1.0)).status, 200));
        }
    });
    let contract = node.get("/v1/contract").json();
    assert_eq!((&contract["epoch"], contract["rules"].as_array().unwrap().len()), (&json!(8), 8));
}

#[test]
fn an_invalid_change_names_its_fault() {
    let node = Node::start();
    let on_deltas = |shape: Value| json!({"subject": "delta", "shape": shape});
    for (name, rule, says) in [
        ("no%20spaces", max_norm(1.0), "a rule's name must be"),
        ("rule", on_deltas(json!({"type": "reconstruction"})), "missing field `max_error`"),
        ("rule", on_deltas(json!({"type": "reconstruction", "max_error": 0.5})), "needs a codebook"),
        ("rule", on_deltas(json!({"type": "half_space", "normal": [1, 0], "offset": 0})), "has 2 components"),
    ] {
        let refused = node.put_rule(name, &rule);
        assert!(refused.status == 400 && refused.message().contains(says), "{rule}: {}", refused.message());
    }
    let session = format!("authorization: Bearer {TOKEN}\r\nx-client-id: 1\r\nx-sequence: 1\r\n");
    assert!(node.ask("DELETE", "/v1/contract/rule", &session, b"").message().contains("take no session"));
    assert_eq!(node.solo.the_chain().height().0, 0);
}

#[test]
fn a_check_lists_what_a_rule_would_have_refused() {
    let node = Node::start();
    for norm in [1.0, 7.0, 2.0, 9.0] {
        node.put_vector("v/a", "", &json!(vector(&[norm])));
    }
    let mut draft = max_norm(5.0);
    draft["name"] = json!("short");
    let check =
        node.post_json("/v1/contract-check?consistency=stale", &json!({"rules": [draft], "limit": 1})).json();
    assert_eq!(check["rules"], json!([{"rule": "short", "covered": 4, "refused": 2, "max_margin": 4.0}]));
    assert_eq!((&check["findings"][0]["height"], &check["findings"][1]), (&json!(2), &Value::Null));

    let named = json!({"name": "short", "from": 3});
    assert_eq!(node.post_json("/v1/contract-check", &named).status, 404);
    node.put_rule("short", &max_norm(5.0));
    assert_eq!(node.post_json("/v1/contract-check", &named).json()["refused"], 1);
    assert_eq!(
        node.post_json("/v1/contract-check", &json!({"to": 99})).code_of(404).as_deref(),
        Some("no_block")
    );
}
