//! What the releases since 0.1.1 stored: chains, sharded clusters, their backups, and trained indexes. The Python tests
//! open the other indexes.

use std::fs;

use tensor_cluster::memory_link::MemoryNetwork;

use super::cluster::{
    Addresses, DIRS, Process, move_to_addresses, prune, restore, start_in_process, wait_for,
};
use super::{Fixture, assert_includes, text};
use crate::http::send;
use crate::process::await_that;

const RELEASES: [&str; 5] = ["861618f", "3cb09fd", "575e584", "a79bc92", "232a2d9"];
/// The releases that also stored a pruned chain, a folder of backups and a trained index.
const SINCE_0_1_2: &[&str] = RELEASES.split_at(1).1;
/// The releases that also stored a graph, the columns of imports, and codes of version 2.
const SINCE_0_1_3: &[&str] = RELEASES.split_at(2).1;
/// The releases that also stored an inventory, nodes that were joining or recovering, and the nodes of graphs.
const SINCE_0_1_5: &[&str] = RELEASES.split_at(4).1;

fn fixture(release: &str) -> Fixture {
    Fixture::unpack_of(release, "stored")
}

fn repeat_commands(fixture: &Fixture, list: &str, flags: &[&str]) {
    for command in fixture.expected[list].as_array().unwrap() {
        let args = command["arguments"].as_array().unwrap().iter().map(text).chain(flags.iter().copied());
        assert_includes(&fixture.run(&args.collect::<Vec<_>>()), &command["output"]);
    }
}

#[test]
fn a_pruned_chain_its_archive_and_a_pruned_clusters_backups_give_the_recorded_answers() {
    let fixture = Fixture::unpack_of("v8", "pruned");
    repeat_commands(&fixture, "commands", &[]);
    let addresses = restore(&fixture, "cluster.snapshot");
    let _node = Process::start(&fixture, "restored", &addresses);
    assert_responses(&fixture, &addresses);
}

#[test]
#[ignore = "slow tier"]
fn the_chain_gives_the_recorded_answers_and_extends_its_checkpoint() {
    RELEASES.into_iter().for_each(check_chain);
}

fn check_chain(release: &str) {
    let fixture = fixture(release);
    let on_chain = |args: &[&str]| {
        let output = fixture.command(args).args(["--data-dir", "chain"]).output().unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        output.stdout
    };
    repeat_commands(&fixture, "commands", &["--data-dir", "chain"]);
    on_chain(&["put", "after the upgrade", "value"]);
    fixture.run(&["verify", "--full", "--trust", "keys.txt", "chain"]);
    on_chain(&["prune", "--before", "2999-01-01"]);
    assert!(fixture.run(&["verify", "--full", "--trust", "keys.txt", "chain"])["base"].is_object());
    let proof = on_chain(&["prove", "--extends", "old.checkpoint"]);
    fs::write(fixture.path().join("new.proof"), proof).unwrap();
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
    if let Some(token) = fixture.expected["limited_token"].as_str() {
        let status =
            |path| send(&at.http, "GET", path, &[("authorization", &format!("Bearer {token}"))], "").0;
        assert_eq!(["/v1/documents/notes/n1", "/v1/kv/account/3"].map(status), [200, 403]);
    }
}

/// Runs nodes on these directories, repeats the recorded requests at each, and verifies what they leave on disk.
fn check(fixture: &Fixture, dirs: &[&str], addresses: &[Addresses]) {
    let nodes: Vec<_> =
        dirs.iter().zip(addresses).map(|(dir, at)| Process::start(fixture, dir, at)).collect();
    for at in addresses {
        await_that("the node has its CRDT store", || !reports(fixture, at, "crdt_store_lost"));
        assert_responses(fixture, at);
    }
    prune(fixture, addresses);
    nodes.into_iter().for_each(Process::stop);
    for dir in dirs {
        fixture.run(&["verify", "--full", dir]);
    }
}

#[test]
#[ignore = "slow tier"]
fn the_cluster_gives_the_recorded_answers() {
    for release in RELEASES {
        let fixture = fixture(release);
        let addresses = DIRS.map(|_| Addresses::reserve());
        move_to_addresses(&fixture, &DIRS, &addresses);
        check(&fixture, &DIRS, &addresses);
    }
}

#[test]
#[ignore = "slow tier"]
fn the_inventory_shows_that_a_shard_is_missing() {
    for release in SINCE_0_1_5 {
        let fixture = fixture(release);
        fixture.run(&["verify", "n1"]);

        fs::remove_dir_all(fixture.path().join("n1/shards/2")).unwrap();
        let output = fixture.command(&["verify", "n1"]).output().unwrap();
        assert_eq!(output.status.code(), Some(20), "{output:?}");
    }
}

/// Whether the node's status names this health check.
fn reports(fixture: &Fixture, at: &Addresses, check: &str) -> bool {
    let bearer = format!("Bearer {}", text(&fixture.expected["read_token"]));
    let (_, status) = send(&at.http, "GET", "/status", &[("authorization", &bearer)], "");
    status.to_string().contains(check)
}

#[test]
#[ignore = "slow tier"]
fn a_recovering_node_remembers_its_losses_and_recovers_from_its_peers() {
    for release in SINCE_0_1_5 {
        let fixture = fixture(release);
        let dirs = ["n1", "n2", "n3-recovering"];
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let alone = start_in_process(&fixture, dirs[2], &MemoryNetwork::default()).await;
            assert!(alone.diagnosis().lost_entries.is_some());
            alone.shutdown().await.unwrap();
        });

        // This repairs only shard 0. Shard 2 and the CRDT store are still lost.
        let addresses = dirs.map(|_| Addresses::reserve());
        move_to_addresses(&fixture, &dirs, &addresses);
        let alone = Process::start(&fixture, dirs[2], &addresses[2]);
        for loss in ["entries_lost", "crdt_store_lost"] {
            await_that(loss, || reports(&fixture, &addresses[2], loss));
        }
        alone.stop();

        check(&fixture, &dirs, &addresses);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_joining_node_starts_without_its_ticket_and_becomes_a_learner() {
    for release in SINCE_0_1_5 {
        let fixture = fixture(release);
        let dirs = ["n1", "n2", "n3", "joining"];
        let addresses = dirs.map(|_| Addresses::reserve());
        let warnings = Process::start_and_stop(&fixture, dirs[3], &addresses[3]);
        assert!(warnings.contains("this node has not finished joining"), "{warnings}");

        move_to_addresses(&fixture, &dirs, &addresses);
        check(&fixture, &dirs, &addresses);
        assert!(!fixture.path().join("joining/join-hosts").exists());
    }
}

#[test]
#[ignore = "slow tier"]
fn the_snapshot_gives_the_recorded_answers() {
    for release in RELEASES {
        let fixture = fixture(release);
        check(&fixture, &["restored"], &[restore(&fixture, "cluster.snapshot")]);
    }
}

#[test]
#[ignore = "slow tier"]
fn both_backups_of_a_folder_open_and_the_newer_gives_the_recorded_answers() {
    for release in SINCE_0_1_2 {
        let fixture = fixture(release);
        let files = fs::read_dir(fixture.path().join("backups")).unwrap();
        let paths = files.map(|file| file.unwrap().path().display().to_string());
        let older = paths.filter(|path| path.ends_with(".snapshot")).min().unwrap();
        fixture.run(&["verify", &older]);
        restore(&fixture, &older);
        fixture.run(&["verify", "--full", "restored"]);

        fs::remove_dir_all(fixture.path().join("restored")).unwrap();
        check(&fixture, &["restored"], &[restore(&fixture, "backups")]);
    }
}

#[test]
#[ignore = "slow tier"]
fn the_pruned_chain_gives_the_recorded_answers_and_continues_its_archive() {
    for release in SINCE_0_1_2 {
        let fixture = fixture(release);
        repeat_commands(&fixture, "after_pruning", &["--data-dir", "pruned"]);
        fixture.run(&["verify", "--full", "--archive", "archive", "pruned"]);
    }
}

#[test]
#[ignore = "slow tier"]
fn an_import_is_compared_with_the_recorded_columns() {
    const RECORDED: &str = "a,b,c,d,e,f,g,h";
    for release in SINCE_0_1_3 {
        let fixture = fixture(release);
        fs::write(fixture.path().join("reversed.csv"), "h,g,f,e,d,c,b,a\n1,2,3,4,5,6,7,8\n").unwrap();
        for dir in ["chain", "pruned"] {
            let stderr = fixture.stderr_of(&["import", "reversed.csv", "--data-dir", dir]);
            assert!(stderr.contains("in the order of the first import"), "{stderr}");

            let stderr =
                fixture.stderr_of(&["import", "reversed.csv", "--data-dir", dir, "--columns", RECORDED]);
            assert!(!stderr.contains("in the order of the first import"), "{stderr}");
        }
    }
}

/// Checks that a search of `NAME.index` finds what `NAME.csv` has, and returns its warnings.
///
/// A few unusual queries get more effort than they did when that was recorded, and may find nearer rows.
fn repeat_search(fixture: &Fixture, name: &str, queries: &str) -> String {
    // The scalar device would not read the codes.
    let command = format!("search {name}.index {queries} --recall 0.8 --device simd --out found.csv");
    let stderr = fixture.stderr_of(&command.split(' ').collect::<Vec<_>>());

    let read = |file: &str| fs::read_to_string(fixture.path().join(file)).unwrap();
    let found = read("found.csv");
    let recorded = read(&format!("{name}.csv"));
    assert_eq!(found.lines().count(), recorded.lines().count());

    let cosine = |line: &str| line.rsplit(',').next().unwrap().parse::<f64>().unwrap();
    let changed = Vec::from_iter(found.lines().zip(recorded.lines()).filter(|(new, old)| new != old));
    assert!(changed.iter().all(|(new, old)| cosine(new) > cosine(old)), "{changed:?}");
    assert!(changed.len() <= recorded.lines().count() / 10, "{changed:?}");
    fs::remove_file(fixture.path().join("found.csv")).unwrap();
    stderr
}

#[test]
#[ignore = "slow tier"]
fn the_trained_index_finds_the_recorded_neighbours_with_and_without_its_codes() {
    const CODES_IGNORED: &str = "searches read all rows and are slower";
    for release in SINCE_0_1_2 {
        let fixture = fixture(release);
        let stderr = repeat_search(&fixture, "trained", "queries.npy");
        if SINCE_0_1_3.contains(release) {
            assert!(!stderr.contains(CODES_IGNORED), "{stderr}");
        }

        fs::remove_file(fixture.path().join("trained.index.codes")).unwrap();
        let stderr = repeat_search(&fixture, "trained", "queries.npy");
        assert!(stderr.contains(CODES_IGNORED), "{stderr}");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_graph_finds_the_recorded_neighbours() {
    for release in SINCE_0_1_3.iter().filter(|release| !SINCE_0_1_5.contains(release)) {
        repeat_search(&fixture(release), "graph", "queries.npy");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_graphs_find_the_recorded_neighbours_with_and_without_their_nodes() {
    for release in SINCE_0_1_5 {
        let fixture = fixture(release);
        for name in ["graph", "fast-graph"] {
            let index = format!("{name}.index");
            let nodes = fixture.path().join(format!("{index}.nodes"));
            let used_bytes = &fixture.run(&["index", "info", &index])["nodes_bytes"];
            assert_eq!(used_bytes, fs::metadata(&nodes).unwrap().len());
            repeat_search(&fixture, name, "thin-queries.npy");

            fs::remove_file(nodes).unwrap();
            repeat_search(&fixture, name, "thin-queries.npy");
        }
    }
}
