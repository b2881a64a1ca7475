//! What commit 861618f stored: a chain, a sharded cluster and its snapshot. The Python tests open its indexes. And the same
//! kinds of data in formats 7 and 8, with documents and after pruning.

use super::cluster::{Addresses, DIRS, Process, move_to_addresses, prune, restore, wait_for};
use super::{Fixture, assert_includes, text};
use crate::http::send;

fn fixture() -> Fixture {
    Fixture::unpack_of("861618f", "stored")
}

fn repeat_commands(fixture: &Fixture, flags: &[&str]) {
    for command in fixture.expected["commands"].as_array().unwrap() {
        let args = command["arguments"].as_array().unwrap().iter().map(text).chain(flags.iter().copied());
        assert_includes(&fixture.run(&args.collect::<Vec<_>>()), &command["output"]);
    }
}

#[test]
fn a_pruned_chain_its_archive_and_a_pruned_clusters_backups_give_the_recorded_answers() {
    let fixture = Fixture::unpack_of("v8", "pruned");
    repeat_commands(&fixture, &[]);
    let addresses = restore(&fixture);
    let _node = Process::start(&fixture, "restored", &addresses);
    assert_responses(&fixture, &addresses);
}

#[test]
fn the_chain_gives_the_recorded_answers_and_extends_its_checkpoint() {
    let fixture = fixture();
    let on_chain = |args: &[&str]| {
        let output = fixture.command(args).args(["--data-dir", "chain"]).output().unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        output.stdout
    };
    repeat_commands(&fixture, &["--data-dir", "chain"]);
    on_chain(&["put", "after the upgrade", "value"]);
    fixture.run(&["verify", "--full", "--trust", "keys.txt", "chain"]);
    on_chain(&["prune", "--before", "2999-01-01"]);
    assert!(fixture.run(&["verify", "--full", "--trust", "keys.txt", "chain"])["base"].is_object());
    let proof = on_chain(&["prove", "--extends", "old.checkpoint"]);
    std::fs::write(fixture.path().join("new.proof"), proof).unwrap();
    fixture.run(&["verify-proof", "new.proof", "--extends", "old.checkpoint", "--trust", "keys.txt"]);
}

fn assert_responses(fixture: &Fixture, at: &Addresses) {
    let bearer = format!("Bearer {}", text(&fixture.expected["read_token"]));
    let headers = [("authorization", &bearer[..]), ("content-type", "application/json")];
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

/// Runs nodes on these directories, repeats the recorded requests at each, and verifies what they leave on disk.
fn check(fixture: &Fixture, dirs: &[&str], addresses: &[Addresses]) {
    let nodes: Vec<_> =
        dirs.iter().zip(addresses).map(|(dir, at)| Process::start(fixture, dir, at)).collect();
    addresses.iter().for_each(|at| assert_responses(fixture, at));
    prune(fixture, addresses);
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
