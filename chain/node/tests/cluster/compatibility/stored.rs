//! What commit 861618f stored: a chain, a sharded cluster and its snapshot. The Python tests open its indexes.

use super::cluster::{Addresses, DIRS, Process, move_to_addresses, restore, wait_for};
use super::{Fixture, assert_includes, text};
use crate::http::send;

fn fixture() -> Fixture {
    Fixture::unpack_of("861618f", "stored")
}

#[test]
fn the_chain_gives_the_recorded_answers_and_extends_its_checkpoint() {
    let fixture = fixture();
    let on_chain = |args: &[&str]| {
        let output = fixture.command(args).args(["--data-dir", "chain"]).output().unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        output.stdout
    };
    for command in fixture.expected["commands"].as_array().unwrap() {
        let args: Vec<_> = command["arguments"].as_array().unwrap().iter().map(text).collect();
        let output = on_chain(&args);
        assert_includes(&serde_json::from_slice(&output).unwrap(), &command["output"]);
    }
    on_chain(&["put", "after the upgrade", "value"]);
    fixture.run(&["verify", "--full", "--trust", "keys.txt", "chain"]);
    let proof = on_chain(&["prove", "--extends", "old.checkpoint"]);
    std::fs::write(fixture.path().join("new.proof"), proof).unwrap();
    fixture.run(&["verify-proof", "new.proof", "--extends", "old.checkpoint", "--trust", "keys.txt"]);
}

/// Runs nodes on these directories, repeats the recorded requests at each, and verifies what they leave on disk.
fn check(fixture: &Fixture, dirs: &[&str], addresses: &[Addresses]) {
    let nodes: Vec<_> =
        dirs.iter().zip(addresses).map(|(dir, at)| Process::start(fixture, dir, at)).collect();
    let bearer = format!("Bearer {}", text(&fixture.expected["read_token"]));
    let headers = [("authorization", &bearer[..]), ("content-type", "application/json")];
    for at in addresses {
        for request in fixture.expected["requests"].as_array().unwrap() {
            let [method, path] = ["method", "path"].map(|field| text(&request[field]));
            let body = Some(&request["body"]).filter(|body| !body.is_null()).map(ToString::to_string);
            let (status, response) = wait_for("every shard has a leader", || {
                let answer = send(&at.http, method, path, &headers, body.as_deref().unwrap_or_default());
                (answer.0 != 503).then_some(answer)
            });
            assert_eq!(status, 200, "{path}: {response}");
            match request["response"].as_str() {
                // A value is sent as it is, and may look like a number.
                Some(value) if !response.is_string() => assert_eq!(response.to_string(), value, "{path}"),
                _ => assert_includes(&response, &request["response"]),
            }
        }
    }
    nodes.into_iter().for_each(Process::stop);
    for dir in dirs {
        fixture.run(&["verify", "--full", dir]);
    }
}

#[test]
fn the_cluster_gives_the_recorded_answers() {
    let (fixture, addresses) = (fixture(), DIRS.map(|_| Addresses::reserve()));
    move_to_addresses(&fixture, &addresses);
    check(&fixture, &DIRS, &addresses);
}

#[test]
fn the_snapshot_gives_the_recorded_answers() {
    let fixture = fixture();
    check(&fixture, &["restored"], &[restore(&fixture)]);
}
