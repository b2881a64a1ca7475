//! `crdt` and `cluster members` against real nodes.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};
use tensor_client::wire::CrdtWrite;

use crate::process::{Cluster, Setup, await_that, client, tensorchain};

/// The exit code, stdout and stderr of a command at one node. Arguments are separated by spaces.
fn run(cluster: &Cluster, node: usize, line: &str) -> (i32, String, String) {
    let args: Vec<_> = line.split(' ').collect();
    let output = tensorchain(&args).args(["--endpoint", &cluster.endpoint(node)]).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn ok(cluster: &Cluster, node: usize, line: &str) -> String {
    let (code, stdout, stderr) = run(cluster, node, line);
    assert_eq!(code, 0, "{line}: {stderr}");
    stdout
}

fn json(cluster: &Cluster, node: usize, line: &str) -> Value {
    serde_json::from_str(&ok(cluster, node, &format!("{line} --output json"))).unwrap()
}

#[test]
fn each_type_is_written_read_listed_and_deleted() {
    let cluster = Cluster::of(1, Setup::default());
    let says =
        |outcome| format!("{outcome} on node {:.12} (CRDT store, not the ledger)\n", cluster.nodes[0].id);
    for (line, expected) in [
        ("add visits 5", &*says("written")),
        ("add visits 5", &says("written")),
        ("add visits -3 --idempotency-key once", &says("written")),
        ("add visits -3 --idempotency-key once", &says("already written")),
        ("get visits", "7\n"),
        ("set a/é?#% 17", &says("written")),
        ("get a/é?#%", "17"),
        ("set a/json --json {\"n\":-1}", &says("written")),
        ("get a/json", "{\"n\":-1}\n"),
        ("append events first", &says("written")),
        ("append events two\nlines", &says("written")),
        ("append events --json [3]", &says("written")),
        ("get events", "first\n\"two\\nlines\"\n[3]\n"),
        ("list a/j", "register  a/json\n"),
        ("delete a/json", &says("deleted")),
        ("delete a/json", &says("nothing to delete")),
        ("list", "register  a/é?#%\nlog       events\ncounter   visits\n"),
    ] {
        let (code, stdout, stderr) = run(&cluster, 0, &format!("crdt {line}"));
        assert_eq!((code, &*stdout), (0, expected), "{line}: {stderr}");
        assert_eq!(stderr.contains("the entry's id is "), line.starts_with("append"), "{line}: {stderr}");
    }
    assert_eq!(json(&cluster, 0, "crdt get a/é?#%"), json!({"type": "register", "value": "17"}));
    assert_eq!(json(&cluster, 0, "crdt add visits 1")["ledger"], false);
    for (line, code, message) in [
        ("crdt get a/json", 8, "has no value"),
        ("crdt get visits --type log", 8, "has no log"),
        ("crdt append visits text", 1, "holds a counter"),
        ("crdt add visits 9 --idempotency-key once", 1, "a different write"),
        ("get visits", 8, "visits"),
    ] {
        let (got, stdout, stderr) = run(&cluster, 0, line);
        assert!(got == code && stdout.is_empty() && stderr.contains(message), "{line}: {got} {stderr}");
    }

    let (status, checkpoint) = (json(&cluster, 0, "crdt status"), json(&cluster, 0, "crdt checkpoint"));
    assert_eq!(status["keys"], 3);
    let root = checkpoint["root"].as_str().unwrap();
    assert!(ok(&cluster, 0, "get _crdt:checkpoint").contains(root));
    assert!(ok(&cluster, 0, "crdt status").contains("\nkeys        3\n"));
}

#[test]
#[ignore = "slow tier"]
fn a_log_is_paged_trimmed_and_watched_and_a_key_is_derived() {
    let cluster = Cluster::of(1, Setup::default());
    let mut watch =
        tensorchain(&["crdt", "watch", "fault/", "--count", "2", "--endpoint", &cluster.endpoint(0)]);
    let mut watch = watch.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    assert!(
        BufReader::new(watch.stderr.as_mut().unwrap()).lines().any(|line| line.unwrap().contains("watching"))
    );

    let node = client(&cluster.endpoints());
    for n in 0..1_003 {
        node.wait(node.client().crdt_write("events", &CrdtWrite::Log { append: n.into() }, None)).unwrap();
    }
    let all = json(&cluster, 0, "crdt log events");
    assert_eq!((&all["count"], &all["origins"], all.get("next")), (&json!(1_003), &json!(1), None));
    let last = &all["entries"][1_002];
    assert_eq!((&last["value"], &last["sequence"]), (&json!(1_002), &json!(1_003)));
    assert_eq!(last["origin"], json(&cluster, 0, "crdt status")["replica"]);
    let id = all["entries"][999]["id"].as_str().unwrap();
    assert!(ok(&cluster, 0, &format!("crdt trim events --through {id}")).starts_with("trimmed"));
    let page = json(&cluster, 0, &format!("crdt log events --after {id} --limit 2"));
    assert_eq!((&page["entries"][0]["value"], &page["next"]), (&json!(1_000), &all["entries"][1_001]["id"]));
    ok(&cluster, 0, "crdt trim events --keep 1");
    assert_eq!(ok(&cluster, 0, "crdt get events"), "1002\n");
    for (line, code) in [("log none", 8), ("log events --after 7", 1), ("trim events", 2)] {
        assert_eq!(run(&cluster, 0, &format!("crdt {line}")).0, code, "{line}");
    }

    let key = "fault/9ad25a18f656ac6e9b8452f22a2c17a9";
    let derive = "crdt pattern fault/ --derive-key --vector [1] --cite run-4 --cite run-12";
    assert_eq!(ok(&cluster, 0, derive).trim(), key);
    assert_eq!(json(&cluster, 0, &format!("{derive} --cite run-4"))["key"], key);
    let seen = String::from_utf8(watch.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(seen, format!("1006      pattern   {key}\n1007      pattern   {key}\n"));
}

#[test]
fn a_node_batches_as_it_is_told() {
    let cluster =
        Cluster::of(1, Setup { env: vec![("TENSORCHAIN_BATCH_MAX_WRITES", "1")], ..Setup::default() });
    let node = client(&cluster.endpoints());
    let keys: Vec<_> = (0..32).map(|n| format!("{n}")).collect();
    let puts = keys.iter().map(|key| node.client().put(key, vec![1]));
    let receipts = node.wait(futures_util::future::try_join_all(puts)).unwrap();
    assert_eq!(receipts.iter().map(|receipt| receipt.height).max(), Some(32));
}

#[test]
fn a_list_is_complete_beyond_one_page() {
    let cluster = Cluster::of(1, Setup::default());
    let node = client(&cluster.endpoints());
    let keys: Vec<_> = (0..1_001).map(|n| format!("k{n:04}")).collect();
    for keys in keys.chunks(32) {
        let writes =
            keys.iter().map(|key| node.client().crdt_write(key, &CrdtWrite::Counter { add: 1 }, None));
        node.wait(futures_util::future::try_join_all(writes)).unwrap();
    }
    let expected: Vec<_> = keys.iter().map(|key| json!({"key": key, "type": "counter"})).collect();
    assert_eq!(json(&cluster, 0, "crdt list"), json!({"keys": expected}));
}

#[test]
fn patterns_are_searched_and_near_copies_listed() {
    let cluster = Cluster::of(1, Setup::default());
    for (key, vector) in [("a", "[3,4,0]"), ("b", "[6,8,0]"), ("c", "[0,3,4]")] {
        ok(&cluster, 0, &format!("crdt pattern {key} --vector {vector} --tolerance 0 --cite x --cite y"));
    }
    let shown = ok(&cluster, 0, "crdt get a");
    assert!(
        shown.contains("[3.0, 4.0, 0.0]\n") && shown.ends_with("citation    x\ncitation    y\n"),
        "{shown}"
    );
    assert_eq!(ok(&cluster, 0, "crdt nearest --vector [0,0,2] -k 1"), "  0.800000 c\n");
    assert_eq!(ok(&cluster, 0, "crdt nearest --key b --metric l2 -k 2"), "  0.000000 b\n  5.000000 a\n");
    assert_eq!(run(&cluster, 0, "crdt nearest --key d").0, 8);
    assert_eq!(ok(&cluster, 0, "crdt duplicates"), "  1.000000 a b\n");
    let (_, stdout, stderr) = run(&cluster, 0, "crdt duplicates --threshold 0.4 --limit 2");
    assert!(stdout.lines().count() == 2 && stderr.contains("more pairs"), "{stdout}{stderr}");
}

#[test]
fn patterns_written_apart_conflict_until_one_is_kept() {
    let setup = Setup { env: vec![("TENSORCHAIN_PROBE_INTERVAL_MS", "100")], ..Setup::default() };
    let mut cluster = Cluster::of(2, setup);
    cluster.kill(1);
    await_that("the other node has failed", || ok(&cluster, 0, "cluster members").contains("failed"));
    assert_eq!(json(&cluster, 0, "cluster members")["partition"], "stalemate");
    ok(&cluster, 0, "crdt pattern p --vector [1,0] --confidence 0.9 --cite left");
    cluster.kill(0);
    cluster.start(1);
    ok(&cluster, 1, "crdt pattern p --vector [0,1] --confidence 0.2 --cite right");
    cluster.start(0);

    await_that("the conflict is listed", || ok(&cluster, 0, "crdt conflicts").starts_with("p\n"));
    assert_eq!(ok(&cluster, 0, "crdt conflicts other"), "");
    let listed = &json(&cluster, 0, "crdt conflicts")["patterns"][0];
    assert_eq!(listed["vector"], json!([1.0, 0.0]));
    let loser = listed["conflicts"][0]["version"].as_str().unwrap();
    assert!(ok(&cluster, 0, "crdt conflicts").contains(&format!("  {loser}  confidence 0.2\n")));
    assert_eq!(run(&cluster, 0, "crdt conflicts --resolve q").0, 8);
    ok(&cluster, 0, &format!("crdt conflicts --resolve p --keep {loser}"));

    let root = |node| json(&cluster, node, "crdt status")["root"].clone();
    await_that("the roots are equal", || root(0) == root(1));
    let kept = &json(&cluster, 1, "crdt get p")["value"];
    assert_eq!((&kept["vector"], &kept["citations"]), (&json!([0.0, 1.0]), &json!(["left", "right"])));
    assert_eq!(ok(&cluster, 1, "crdt conflicts"), "");
}
