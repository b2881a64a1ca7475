//! Training and installing a codebook, and the reports that use it.

use serde_json::{Value, json};
use tensor_server::http::HttpConfig;

use crate::Node;
use crate::vectors::vector;

const REPORTS: [&str; 4] =
    ["/v1/codebook", "/v1/codebook?local=v/", "/v1/codebook/analysis", "/v1/drift/series"];

impl Node {
    /// Installs the first two axes.
    fn install_axes(&self) -> Value {
        self.as_admin("PUT", "/v1/codebook", &json!({"centroids": [vector(&[1.0]), vector(&[0.0, 1.0])]}))
            .json()
    }

    fn embed(&self, key: &str, start: &[f32]) {
        assert_eq!(self.put_vector(key, "", &json!(vector(start))).status, 200);
    }
}

#[test]
fn without_a_codebook_every_report_says_so() {
    let node = Node::start();
    for target in REPORTS {
        let answer = node.get(target);
        assert_eq!((answer.status, &answer.json()["error"]["cause"]["code"]), (404, &json!("no_codebook")));
    }
}

#[test]
fn a_trained_codebook_is_installed_on_request_and_shows_its_use() {
    let node = Node::start();
    for start in [[1.0, 0.0], [2.0, 0.0], [3.0, 0.0], [0.0, 1.0]] {
        node.embed("v/a", &start);
    }
    let trained = node.as_admin("POST", "/v1/codebook/train", &json!({"k": 2})).json();
    assert_eq!((&trained["vectors"], trained.get("installed")), (&json!(4), None));
    assert_eq!(node.get("/v1/codebook").status, 404);
    assert_eq!(node.as_admin("PUT", "/v1/codebook", &trained["codebook"]).json()["epoch"], 1);

    let again = node.as_admin("POST", "/v1/codebook/train", &json!({"k": 2, "install": true})).json();
    assert_eq!((&again["codebook"], &again["installed"]["epoch"]), (&trained["codebook"], &json!(2)));
    let uses = |query: &str| {
        let shown = node.get(&format!("/v1/codebook{query}")).json();
        assert_eq!((&shown["epoch"], &shown["installed_at"]), (&json!(2), &again["installed"]["height"]));
        let entries = shown["entries"].as_array().unwrap().iter();
        let mut uses: Vec<_> = entries.map(|entry| entry["vectors"].as_u64().unwrap()).collect();
        uses.sort_unstable();
        uses
    };
    assert_eq!([uses(""), uses("?from=2&to=3&kind=keys"), uses("?prefix=w/")], [[1, 3], [0, 2], [0, 0]]);
}

#[test]
fn the_reports_find_vectors_that_leave_the_codebook() {
    let node = Node::start();
    node.install_axes();
    (0..30).for_each(|_| node.embed("v/a", &[1.0]));
    (0..30).for_each(|_| node.embed("v/a", &[1.0, 0.0, 2.0]));

    let series = node.get("/v1/drift/series?points=4").json();
    assert_eq!((&series["change"]["height"], series["points"].as_array().unwrap().len()), (&json!(32), 4));
    assert_eq!(node.get("/v1/drift/series?to=31").json()["change"], Value::Null);

    let counts = |query: &str| {
        let analysis = node.get(&format!("/v1/codebook/analysis{query}")).json();
        ["valid", "invalid_to", "invalid_from", "too_far"].map(|name| analysis[name].as_u64().unwrap())
    };
    assert_eq!(counts(""), [29, 1, 29, 0]);
    assert_eq!(counts("?min_similarity=0.4"), [58, 0, 0, 1]);
    assert_eq!(counts("?min_similarity=0.4&max_step=2"), [59, 0, 0, 0]);

    let entries = |prefix: &str| {
        node.get(&format!("/v1/codebook?local={prefix}")).json()["entries"].as_array().unwrap().len()
    };
    assert_eq!((entries("v/"), entries("w/")), (1, 0));
}

#[test]
fn the_fast_path_is_counted() {
    let node = Node::start();
    node.install_axes();
    let rule = json!({"subject": "vector", "shape": {"type": "reconstruction", "max_error": 0.5}});
    assert_eq!(node.as_admin("PUT", "/v1/contract/typical", &rule).status, 200);
    (0..3).for_each(|_| node.embed("v/a", &[1.0, 0.25]));
    let counts = ["hits", "misses"].map(|name| node.metric(&format!("codebook_fast_path_{name}_total")));
    assert_eq!(counts, [2, 1]);
}

#[test]
fn invalid_requests_name_their_fault_and_change_nothing() {
    let node = Node::start();
    assert_eq!(node.install_axes()["epoch"], 1);
    let install = |body: Value| node.as_admin("PUT", "/v1/codebook", &body);
    let train = |body: Value| node.as_admin("POST", "/v1/codebook/train", &body);
    for (answer, status, says) in [
        (install(json!({"centroids": [[1, 0]]})), 400, "the chain's dimension is 128"),
        (install(json!({"centroids": [vector(&[1.0]), [1]]})), 400, "codebook"),
        (install(json!({"centroids": []})), 400, "codebook"),
        (train(json!({"k": 0})), 400, "entries"),
        (train(json!({"k": u64::MAX})), 400, "entries"),
        (train(json!({"k": 2, "install": true})), 400, "no non-zero vectors"),
        (train(json!({"k": 2, "to": 9})), 404, "no block at height 9"),
        (node.get("/v1/codebook?local=v/&from=1"), 400, "cannot be combined"),
        (node.get("/v1/codebook?kind=rows"), 400, "unknown variant"),
        (node.get("/v1/codebook/analysis?max_step=far"), 400, "max_step"),
        (node.get("/v1/drift/series?points=0"), 400, "points"),
        (node.get("/v1/drift/series?from=1&to=0"), 400, "greater than"),
    ] {
        assert!(answer.status == status && answer.message().contains(says), "{says}: {}", answer.message());
    }
    assert_eq!(node.solo.the_chain().height().0, 1);
}

#[test]
fn whatever_reads_the_history_counts_against_the_limit_of_searches() {
    let node = Node::with_config(HttpConfig { max_searches: 0, ..HttpConfig::default() });
    assert_eq!(node.install_axes()["epoch"], 1);
    let posted = [
        node.as_admin("POST", "/v1/codebook/train", &json!({"k": 1})),
        node.post("/v1/contract-check", "{}"),
    ];
    for answer in REPORTS.map(|target| node.get(target)).into_iter().chain(posted) {
        assert_eq!(answer.code_of(429).as_deref(), Some("busy"));
    }
}
