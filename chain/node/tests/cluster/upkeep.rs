//! Join tickets, reserved keys, the data directory's permissions, and the space that a node frees.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;
use tensor_shards::map::shard_of;
use tensor_tests::ports::reserve_address;

use crate::disk::files_below;
use crate::process::{Cluster, Setup, await_that, client, tensorchain};

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

#[test]
fn tickets_are_listed_revoked_and_void_with_their_token() {
    let mut cluster = Cluster::of(2, Setup::default());
    let follower = cluster.endpoint(1 - cluster.leader());
    let secret = cluster.run(&["token", "create", "leaver", "--role", "admin"]);
    let issue = |token: &str, seconds: &str| {
        let mut command =
            tensorchain(&["cluster", "ticket", "--valid-for", seconds, "--endpoint", &follower]);
        let output = command.env("TENSORCHAIN_ADMIN_TOKEN", token.trim()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let warns = String::from_utf8_lossy(&output.stderr).contains("more than a week");
        (String::from_utf8(output.stdout).unwrap().trim().to_owned(), warns)
    };
    let ((revoked, week), (orphan, longer)) =
        (issue(crate::process::TOKEN, "604800"), issue(&secret, "604900"));
    let list = || {
        let output =
            tensorchain(&["cluster", "tickets", "--output", "json", "--endpoint", &follower]).output();
        serde_json::from_slice::<Value>(&output.unwrap().stdout).unwrap()["tickets"]
            .as_array()
            .unwrap()
            .clone()
    };
    cluster.run(&["token", "revoke", "leaver"]);
    let other = cluster.run(&["token", "create", "leaver", "--role", "admin"]);
    let kept = issue(&other, "60").0;
    let refuses = |cluster: &mut Cluster, ticket: &str| {
        let node = cluster.launch(Some(ticket));
        await_that("the ticket is refused", || {
            cluster.nodes[node].said().contains("refused the join request")
        });
        let dir = cluster.nodes.pop().unwrap().dir.clone();
        fs::remove_dir_all(dir).unwrap();
    };
    refuses(&mut cluster, &orphan);
    let listed = list();
    assert_eq!((week, longer), (false, true));
    assert_eq!(
        listed.iter().map(|ticket| ticket["issuer"].as_str()).collect::<Vec<_>>(),
        [Some("leaver"), None]
    );
    let revoke = ["cluster", "revoke-ticket", listed[1]["id"].as_str().unwrap()];
    cluster.run(&revoke);
    assert!(cluster.try_run(&revoke).unwrap_err().contains("no ticket has this id"));
    refuses(&mut cluster, &revoked);
    cluster.launch(Some(&kept));
    await_that("the last ticket is used", || list().is_empty());
    await_that("its node is a member", || {
        cluster.run(&["cluster", "members", "--output", "json"]).contains(&cluster.nodes[2].id)
    });
}

#[test]
fn only_row_counters_can_be_written_under_the_import_prefix() {
    for shards in ["1", "2"] {
        let cluster = Cluster::initialized_with(&["--shards", shards, "--dim", "3"], 1, Setup::default());
        let elsewhere =
            ["a", "b", "c", "d", "e"].into_iter().find(|key| shard_of(key, 2) != shard_of("_import:x", 2));
        let sql = format!("INSERT INTO kv VALUES ('{}', 'v'), ('_import:x', 'v')", elsewhere.unwrap());
        for args in [
            &["put", "_import:x", "--vector", "[9,0,0]"][..],
            &["put", "_import:x", "7"],
            &["sql", "-c", &sql],
        ] {
            let refusal = cluster.try_run(args).unwrap_err();
            assert!(refusal.contains("_import:x") && refusal.contains("reserved"), "{args:?}: {refusal}");
        }
        let node = client(&cluster.endpoints());
        let across = node.wait(async {
            let mut tx = node.client().begin().await?;
            tx.put(elsewhere.unwrap(), "v");
            tx.put("_import:x", "v");
            tx.commit().await
        });
        assert!(across.unwrap_err().to_string().contains("reserved"));
        cluster.run(&["put", &format!("_import:{:032x}{{tag}}", 1), "7"]);
        cluster.run(&["delete", "_import:x"]);
    }
}

#[test]
fn data_directories_are_private_and_a_restore_removes_its_leftovers() {
    let cluster = Cluster::of(1, Setup::default());
    let (data, dir) = (cluster.nodes[0].dir.clone(), tempfile::tempdir().unwrap());
    assert_eq!(mode(&data), 0o700);

    let file = dir.path().join("backup");
    cluster.run(&["snapshot", "save", file.to_str().unwrap()]);
    let restore = |to: &Path| {
        let mut command = tensorchain(&[
            "snapshot",
            "restore",
            "--listen-peer",
            &reserve_address(),
            "--listen-http",
            &reserve_address(),
        ]);
        command
            .env("TENSORCHAIN_ENDPOINT", cluster.endpoint(0))
            .arg("--data-dir")
            .arg(to)
            .arg(&file)
            .output()
            .unwrap()
    };
    let (new, used) = (dir.path().join("new"), dir.path().join("used"));
    assert!(restore(&new).status.success());
    assert_eq!(mode(&new), 0o700);
    let leftover = used.join(".used.restoring-1");
    fs::create_dir_all(leftover.join("received")).unwrap();
    let running = File::open(&leftover).unwrap();
    running.lock().unwrap();
    assert!(!restore(&used).status.success() && leftover.exists(), "another restore is at work there");
    running.unlock().unwrap();
    assert!(restore(&used).status.success() && !leftover.exists());
}

#[test]
fn a_snapshot_frees_a_raft_log_of_few_large_entries() {
    let setup = Setup { env: vec![("TENSOR_CHAIN_TEST_SMALL_STORAGE", "1")], ..Setup::default() };
    let cluster = Cluster::of(1, setup);
    let node = client(&cluster.endpoints());
    (0..16).for_each(|key| drop(node.wait(node.client().put(&key.to_string(), vec![7; 900_000])).unwrap()));
    let bytes = || -> u64 {
        let files = files_below(&cluster.nodes[0].dir.join("raft"));
        files.iter().filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
    };
    assert!(bytes() > 14_000_000);
    cluster.run(&["cluster", "snapshot"]);
    await_that("the log has shrunk", || bytes() < 8_000_000);
    assert!(bytes() > 3_000_000, "entries are kept for followers");
}
