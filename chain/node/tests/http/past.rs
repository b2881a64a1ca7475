//! Keys with slashes, lists at one height, and reads by time.

use serde_json::{Value, json};
use tensor_chain::{Changeset, Operation};
use tensor_client::Client;

use crate::command_line::run;
use crate::{Node, until};

#[test]
fn a_key_may_have_slashes_on_every_route() {
    let node = Node::start();
    for key in ["app/host", "/a//b/", "app/cas", "cas"] {
        assert_eq!(node.put(&format!("/v1/kv/{key}"), b"1").status, 200, "{key}");
        let swap = r#"{"expected": {"text": "1"}, "new": {"text": "2"}}"#;
        assert_eq!(node.post(&format!("/v1/kv/{key}/cas"), swap).status, 200, "{key}");
        assert_eq!(node.solo.the_chain().get(key).unwrap().unwrap(), b"2");
        for spelling in [key.to_owned(), key.replace('/', "%2F")] {
            assert_eq!(node.get(&format!("/v1/kv/{spelling}")).body, b"2", "{spelling}");
            for route in ["history", "proof"] {
                assert_eq!(node.get(&format!("/v1/{route}/{spelling}")).json()["key"], key);
            }
        }
        assert_eq!(node.ask("DELETE", &format!("/v1/kv/{key}"), "", b"").status, 200);
        assert_eq!(node.solo.the_chain().get(key).unwrap(), None);
    }
    assert_eq!(node.post("/v1/kv/app%2Fcas", "{}").status, 405);
}

#[test]
fn the_pages_of_a_list_come_from_one_height() {
    let node = Node::start();
    let chain = node.solo.the_chain();
    let put = |key: &str| Operation::Put { key: key.to_owned(), data: Vec::new() };
    let commit =
        |operations| chain.commit_changeset(Changeset::new(None, [].into(), operations, None).unwrap());
    commit((0..1_000).map(|n| put(&format!("m{n}"))).collect()).unwrap();
    commit(vec![put("a")]).unwrap();
    // One token moves between the first page and the second.
    let shift = |from: &str, to| commit(vec![Operation::Delete { key: from.to_owned() }, put(to)]).unwrap();
    let first = node.get("/v1/kv").json();
    shift("a", "z");
    let second = node.get(&format!("/v1/kv?after=m998&at={}", first["height"]));
    assert_eq!(second.json(), json!({"height": 2, "keys": ["m999"]}));
    assert_eq!((second.header("x-height"), node.get("/v1/kv?at=9").status), (Some("2"), 404));

    let client = Client::new([node.url()]).unwrap();
    std::thread::scope(|scope| {
        let mover = scope.spawn(|| (0..100).map(|_| (shift("z", "a"), shift("a", "z"))).collect::<Vec<_>>());
        until(|| {
            let all = node.runtime.block_on(client.list_all("", None)).unwrap();
            let token = if all.height.is_multiple_of(2) { "a" } else { "z" };
            let tokens: Vec<_> = all.keys.iter().filter(|key| key.len() == 1).collect();
            assert!(all.keys.len() == 1_001 && tokens == [token], "{tokens:?} at {}", all.height);
            mover.is_finished()
        });
    });
}

#[test]
fn a_time_in_a_history_reads_that_change_back() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let url = node.url();
    for source in [["--endpoint", &*url], ["--data-dir", "data"]] {
        let ask = |args: &[&str]| run(dir.path(), &[args, &source[..]].concat());
        // Each is a process of its own, so no two have the same millisecond.
        for value in ["one", "two", "three"] {
            assert_eq!(ask(&["put", "k", value]).0, 0);
        }
        let (_, table, notice) = ask(&["history", "k", "--after", "1", "--limit", "1"]);
        let words: Vec<_> = table.split_whitespace().collect();
        assert_eq!((words.len(), words[0], words[3]), (4, "2", "two"), "{table}");
        assert!(notice.contains("--from 3"), "{notice}");
        assert_eq!(ask(&["get", "k", "--at", words[1]]).1, "two");
        assert_eq!(ask(&["get", "k", "--at", "9999-01-01"]).1, "three");
        assert_eq!(ask(&["get", "k", "--at", "1999-01-01"]).0, 8);
        assert_eq!(ask(&["get", "k", "--at", "yesterday"]).0, 2);
        assert_eq!(ask(&["list", "--at", words[1]]).1, "k\n");
        let rest: Value =
            serde_json::from_str(&ask(&["history", "k", "--from", "3", "--output", "json"]).1).unwrap();
        assert!(rest["changes"][0]["timestamp_ms"].is_u64() && rest["next"].is_null(), "{rest}");
        if source[0] == "--endpoint" {
            let read = node.get(&format!("/v1/kv/k?at={}", words[1]));
            assert_eq!((read.header("x-height"), &read.body[..]), (Some("2"), &b"two"[..]));
        }
    }
    assert_eq!(node.get("/v1/height?timestamp_ms=0").json(), json!({"height": null}));
    assert_eq!(node.get("/v1/kv/k?at=1999-01-01").code(), "no_value");
    assert_eq!(node.get("/v1/history/k?limit=0").status, 400);
}
