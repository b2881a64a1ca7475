//! Vectors as values, their three forms, and the searches by key and by transaction.

use serde_json::{Value, json};
use tensor_chain::{Changeset, Operation};
use tensor_client::Client;
use tensor_client::wire::{self, NearestQuery, Refused, Vector, parse_vector};

use crate::Node;
use crate::command_line::run;
use crate::raw::Answer;

/// A vector of the default dimension that starts with these components.
pub fn vector(start: &[f32]) -> Vec<f32> {
    let mut vector = start.to_vec();
    vector.resize(128, 0.0);
    vector
}

impl Node {
    pub fn put_vector(&self, key: &str, headers: &str, vector: &Value) -> Answer {
        let headers = format!("content-type: application/json\r\n{headers}");
        self.ask(
            "PUT",
            &format!("/v1/vectors/{key}"),
            &headers,
            json!({"vector": vector}).to_string().as_bytes(),
        )
    }

    pub fn post_json(&self, target: &str, body: &Value) -> Answer {
        self.post(target, &body.to_string())
    }
}

#[test]
fn every_route_takes_every_form() {
    let node = Node::start();
    let dense = vector(&[3.0, 0.0, -4.0]);
    let sparse = json!({"dim": 128, "indices": [0, 2], "values": [3.0, -4.0]});
    for (n, form) in [json!(dense), sparse.clone(), json!(Vector::base64(&dense))].iter().enumerate() {
        let batch = |key: &str| json!({"ops": [{"op": "embed", "key": format!("{n}/{key}"), "vector": form}], "embedding": form});
        assert_eq!(node.put_vector(&format!("{n}/a"), "", form).status, 200);
        let height = node.post_json("/v1/batch", &batch("b")).json()["height"].clone();
        assert_eq!(node.post_json("/v1/batches", &json!({"batches": [batch("c")]})).status, 200);
        for key in ["a", "b", "c"] {
            assert_eq!(node.get(&format!("/v1/vectors/{n}/{key}")).json(), json!({"vector": dense}));
        }
        let block = node.get(&format!("/v1/blocks/{height}")).json();
        assert_eq!((&block["delta"], &block["quantized_codes"]), (&sparse, &json!([])));
        serde_json::from_value::<wire::Block>(block).unwrap();

        let query = json!({"vector": form, "k": 1, "metric": "dot", "prefix": format!("{n}/b")});
        let results = json!([{"key": format!("{n}/b"), "score": 25.0, "height": height}]);
        assert_eq!(
            node.post_json("/v1/nearest", &query).json(),
            json!({"height": 3 * n + 3, "results": results})
        );
        let query = json!({"vector": form, "by": "transaction", "from": height, "to": height});
        let found = json!([{"height": height, "position": 0, "keys": [format!("{n}/b")], "score": 1.0}]);
        assert_eq!(node.post_json("/v1/similar", &query).json(), json!({"transactions": found}));
        assert_eq!(node.post_json("/v1/similar", &json!({"vector": form})).json()["blocks"][0]["height"], 2);
    }
}

#[test]
fn bad_vectors_and_queries_are_refused_with_their_cause() {
    let node = Node::start();
    let refused = |answer: Answer, cause: &str| {
        let message = answer.json()["error"]["message"].to_string();
        assert!(answer.status == 400 && message.contains(cause), "{cause}: {} {message}", answer.status);
    };
    for (bad, cause) in [
        (json!([1, 2, 3]), "128"),
        (json!(Vector::base64(&vector(&[1.0, f32::NAN]))), "non-finite value at position 1"),
        (json!("AAA="), "multiple of 4"),
        (json!("?"), "not base64"),
        (json!({"dim": 4_000_000_000_u32, "indices": [], "values": []}), "4000000000 components"),
        (json!({"dim": 128, "indices": [128], "values": [1]}), "128"),
        (json!(true), "an array of numbers"),
    ] {
        refused(node.put_vector("k", "", &bad), cause);
        refused(node.post_json("/v1/nearest", &json!({"vector": bad})), cause);
        refused(node.post_json("/v1/similar", &json!({"vector": bad, "by": "transaction"})), cause);
        refused(
            node.post_json("/v1/batch", &json!({"ops": [{"op": "delete", "key": "k"}], "embedding": bad})),
            cause,
        );
    }
    let good = vector(&[1.0]);
    refused(node.post_json("/v1/nearest", &json!({"vector": good, "k": 10_001})), "10000");
    refused(node.post_json("/v1/nearest", &json!({"vector": good, "metric": "l1"})), "cosine");
    refused(node.post_json("/v1/nearest", &json!({"vector": good, "at": "today"})), "date");
    refused(node.post_json("/v1/similar", &json!({"vector": good, "prefix": "a"})), "transaction");
    let backwards = json!({"vector": good, "by": "transaction", "from": 2, "to": 1});
    refused(node.post_json("/v1/similar", &backwards), "greater");
    assert_eq!(node.post_json("/v1/nearest", &json!({"vector": good, "at": 1})).code(), "no_block");
    assert_eq!(node.put_vector("_codebook:global", "", &json!(good)).status, 403);
    assert_eq!(node.solo.the_chain().height().0, 0);
}

#[test]
fn a_vector_has_conditions_sessions_and_a_past() {
    let node = Node::start();
    let [one, two] = [1.0, 2.0].map(|first| json!(vector(&[first])));
    let created = node.put_vector("k", "if-none-match: *\r\n", &one);
    let tag = created.header("etag").unwrap();
    assert_eq!(node.put_vector("k", "if-none-match: *\r\n", &two).status, 412);
    assert_eq!(node.get("/v1/kv/k").header("etag"), Some(tag));
    assert_eq!(node.ask("GET", "/v1/vectors/k", &format!("if-none-match: {tag}\r\n"), b"").status, 304);

    let session = node.post("/v1/session", "").json()["client_id"].as_str().unwrap().to_owned();
    let headers = format!("x-client-id: {session}\r\nx-sequence: 1\r\nif-match: {tag}\r\n");
    let attempts = [(); 2].map(|()| node.put_vector("k", &headers, &two).json());
    assert!(attempts[0]["height"] == 2 && attempts[1] == attempts[0], "{attempts:?}");
    assert_eq!(node.get("/v1/vectors/k?at=1").json()["vector"], one);
    assert_eq!(node.get("/v1/vectors/absent").code(), "no_value");

    // The same bytes, written as a plain value, are not a vector.
    node.put("/v1/kv/k", &node.get("/v1/kv/k").body);
    let client = Client::new([node.url()]).unwrap();
    let read = |key, at| node.runtime.block_on(client.get_vector(key, at));
    assert_eq!(read("k", None).unwrap_err().refused(), Some(Refused::NotAVector));
    assert_eq!((read("k", Some(2)).unwrap(), read("absent", None).unwrap()), (Some(vector(&[2.0])), None));
    let nearest =
        |at: Value| node.post_json("/v1/nearest", &json!({"vector": one, "metric": "l2", "at": at})).json();
    assert_eq!(nearest(json!("9999-01-01")), json!({"height": 3, "results": []}));
    assert_eq!(nearest(json!(2)), json!({"height": 2, "results": [{"key": "k", "score": 1.0, "height": 2}]}));
}

#[test]
fn concurrent_searches_wait_for_their_turn() {
    let node = Node::start();
    let embed =
        |n: u16| Operation::Embed { key: n.to_string(), vector: parse_vector(&vector(&[n.into()])).unwrap() };
    let changeset = Changeset::new(None, [].into(), (0..1_000).map(embed).collect(), None).unwrap();
    node.solo.the_chain().commit_changeset(changeset).unwrap();
    std::thread::scope(|scope| {
        for n in 0..64_u16 {
            let node = &node;
            scope.spawn(move || {
                let query = NearestQuery::new(&vector(&[n.into()]), 1).metric(tensor_kernels::Metric::L2);
                let answer = node.post_json("/v1/nearest", &json!(query));
                assert_eq!(answer.json()["results"][0]["key"], n.to_string(), "{}", answer.json());
            });
        }
    });
}

#[test]
fn the_commands_give_the_same_results_on_a_cluster_and_a_directory() {
    let (node, dir) = (Node::start(), tempfile::tempdir().unwrap());
    for (name, start) in [("x", [1.0, 0.0]), ("y", [0.0, 2.0]), ("z", [3.0, 4.0])] {
        std::fs::write(dir.path().join(name), json!(vector(&start)).to_string()).unwrap();
    }
    for source in [format!("--endpoint {}", node.url()), "--data-dir data".to_owned()] {
        let ask = |line: &str| run(dir.path(), &format!("{line} {source}").split(' ').collect::<Vec<_>>());
        let says = |line: &str| {
            let (code, stdout, stderr) = ask(line);
            assert_eq!(code, 0, "{line} {source}: {stderr}");
            stdout.split_whitespace().collect::<Vec<_>>().join(" ")
        };
        for line in ["put a/x --vector x", "put a/y --vector y", "put b/z --vector z", "delete a/x"] {
            says(line);
        }
        says("put a/t text --embedding y");
        says("put b/t text --embedding z");
        assert_eq!(
            (says("get b/z"), says("get a/t")),
            (json!(vector(&[3.0, 4.0])).to_string(), "text".to_owned())
        );
        assert_eq!(says("nearest --vector x"), "0.600000 3 b/z 0.000000 2 a/y");
        assert_eq!(says("nearest --key a/x --at 3 --prefix a/ -k 1"), "1.000000 1 a/x");
        assert_eq!(says("nearest --vector z --metric dot"), "25.000000 3 b/z 8.000000 2 a/y");
        let similar = |flags: &str| says(&format!("similar --by transaction --vector y {flags}"));
        assert_eq!(similar("-k 5"), "1.000000 5 0 a/t 0.800000 6 0 b/t");
        assert_eq!([similar("--prefix b/"), similar("--from 6")], ["0.800000 6 0 b/t"; 2]);
        for (line, code, cause) in [
            ("put k --vector [1,2]", 1, "128"),
            ("nearest --vector [1,2]", 1, "128"),
            ("nearest --vector x -k 10001", 1, "10000"),
            ("nearest --key a/t", 8, "holds no vector"),
        ] {
            let (got, _, stderr) = ask(line);
            assert!(got == code && stderr.contains(cause), "{line} {source}: {got} {stderr}");
        }
    }
}
