//! Folders, directories and backups that are sound, but are not the right ones.

use std::fs;
use std::path::Path;

use tensor_tests::ports::reserve_address;

use super::cases::{exchange, remove_identities};
use super::image::copy;
use super::reports::{assert_verify_names, await_everything, verify, with_shards};
use crate::operations::get;
use crate::process::{Cluster, Setup, await_that, tensorchain, through_program};

#[track_caller]
fn assert_refused(cluster: &mut Cluster, places: &[&Path]) {
    let ended = cluster.try_start(0, &[]).unwrap_err();
    assert_eq!(ended.status.code(), Some(20), "{ended:?}");
    for place in places {
        assert!(ended.said.contains(place.to_str().unwrap()), "{ended:?}");
        assert_verify_names(&cluster.nodes[0].dir, place);
    }
}

fn lacks_crdt_store(cluster: &Cluster, node: usize) -> bool {
    get(&cluster.nodes[node].http, "/status").contains("crdt_store_lost")
}

#[test]
#[ignore = "slow tier"]
fn a_foreign_folder_is_refused_with_or_without_a_label() {
    let (mut cluster, contents) = with_shards(3, 1);
    let (mut other, _) = with_shards(3, 1);
    other.terminate(0);
    let (dir, other_dir) = (cluster.nodes[0].dir.clone(), other.nodes[0].dir.clone());
    let [first, second] = ["shards/1", "shards/2"].map(|name| dir.join(name));

    for has_labels in [true, false] {
        cluster.terminate(0);
        if !has_labels {
            remove_identities(&dir);
            remove_identities(&other_dir);
        }
        exchange(&first, &second);
        assert_refused(&mut cluster, &[&first, &second]);
        exchange(&first, &second);

        // Only its label says whose a CRDT store is.
        for name in ["shards/1"].into_iter().chain(has_labels.then_some("crdt")) {
            exchange(&dir.join(name), &other_dir.join(name));
            assert_refused(&mut cluster, &[&dir.join(name)]);
            exchange(&dir.join(name), &other_dir.join(name));
        }
        cluster.start(0);
        await_everything(&cluster, contents, 0);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_folder_that_is_missing_at_the_first_start_after_an_upgrade_is_named_until_it_is_back() {
    let (mut cluster, contents) = with_shards(3, 1);
    let dir = cluster.nodes[0].dir.clone();
    let aside = dir.with_extension("aside");
    for folder in ["shards/2", "crdt"].map(|name| dir.join(name)) {
        cluster.terminate(0);
        remove_identities(&dir);
        fs::rename(&folder, &aside).unwrap();
        assert_verify_names(&dir, &folder);
        // The first start has begun an inventory.
        (0..2).for_each(|_| assert_refused(&mut cluster, &[&folder]));

        fs::rename(&aside, &folder).unwrap();
        assert!(verify(&dir).status.success());
        cluster.start(0);
        await_everything(&cluster, contents, 0);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_volume_that_comes_back_undoes_no_write() {
    let (mut cluster, contents) = with_shards(2, 3);
    let folder = cluster.nodes[1].dir.join("shards/1");
    let volume = cluster.nodes[1].dir.with_extension("volume");
    cluster.terminate(1);
    fs::rename(&folder, &volume).unwrap();
    cluster.start(1);
    await_everything(&cluster, contents, 1);
    cluster.await_status(0);

    cluster.terminate(1);
    exchange(&folder, &volume);
    cluster.start(1);
    assert!(cluster.nodes[1].said().contains("is not the replica that this node has used last"));
    await_everything(&cluster, contents, 1);
    cluster.await_status(0);
}

#[test]
#[ignore = "slow tier"]
fn a_shard_that_most_voters_lack_serves_again_once_its_folders_are_back() {
    let (mut cluster, contents) = with_shards(2, 3);
    let folders = [0, 1].map(|node| cluster.nodes[node].dir.join("shards/1"));
    let volumes = [0, 1].map(|node| cluster.nodes[node].dir.with_extension("volume"));
    (0..3).for_each(|node| cluster.terminate(node));
    (0..2).for_each(|node| fs::rename(&folders[node], &volumes[node]).unwrap());

    (0..3).for_each(|node| cluster.start(node));
    await_that("the status names the cure", || {
        let status =
            tensorchain(&["cluster", "status", "--endpoint", &cluster.endpoint(2)]).output().unwrap();
        String::from_utf8_lossy(&status.stdout).contains("put its folders back")
    });
    for node in 0..2 {
        cluster.terminate(node);
        exchange(&folders[node], &volumes[node]);
        cluster.start(node);
    }
    await_everything(&cluster, contents, 0);
    cluster.await_status(0);
}

#[test]
#[ignore = "slow tier"]
fn empty_crdt_stores_fill_neither_each_other_nor_the_place_of_a_backup() {
    let (mut cluster, contents) = with_shards(2, 3);
    await_everything(&cluster, contents, 2);
    let backups = tempfile::tempdir().unwrap();
    let [file, folder] = ["file", "folder/"].map(|name| format!("{}/{name}", backups.path().display()));
    cluster.run(&["snapshot", "save", &file]);
    cluster.run(&["snapshot", "save", &folder]);

    (0..3).for_each(|node| cluster.terminate(node));
    for node in 0..2 {
        fs::remove_dir_all(cluster.nodes[node].dir.join("crdt")).unwrap();
        cluster.start(node);
    }
    cluster.run(&["crdt", "add", "later", "1"]);
    await_that("the two have compared their stores", || {
        (0..2).all(|node| {
            let metrics = get(&cluster.nodes[node].http, "/metrics");
            let walks = metrics.lines().find(|line| line.starts_with("tensorchain_crdt_walks_completed"));
            walks.is_some_and(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap() > 2)
        })
    });
    assert!((0..2).all(|node| lacks_crdt_store(&cluster, node)));

    await_that("a partial backup is added", || cluster.try_run(&["snapshot", "save", &folder]).is_ok());
    let expire = || tensorchain(&["snapshot", "expire", &folder, "--keep", "1"]).output().unwrap();
    assert!(
        String::from_utf8_lossy(&expire().stderr)
            .contains("only the older backups have the whole CRDT store")
    );
    assert!(cluster.try_run(&["snapshot", "save", &file]).unwrap_err().contains("it has CRDT keys"));

    cluster.start(2);
    await_that("the stores are filled", || !(0..2).any(|node| lacks_crdt_store(&cluster, node)));
    await_everything(&cluster, contents, 0);
    cluster.run(&["snapshot", "save", &file]);
    cluster.run(&["snapshot", "save", &folder]);
    assert!(expire().status.success());
    let names = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert_eq!(names.filter(|name| name.starts_with('2')).count(), 1);
}

#[test]
#[ignore = "slow tier"]
fn an_earlier_copy_of_a_directory_does_not_replace_a_later_backup() {
    let mut cluster = Cluster::of(1, Setup::default());
    let dir = cluster.nodes[0].dir.clone();
    let (earlier, backup) = (dir.with_extension("earlier"), dir.with_extension("backup"));
    let save = ["snapshot", "save", backup.to_str().unwrap()];
    cluster.terminate(0);
    copy(&dir, &earlier);
    cluster.start(0);
    cluster.run(&["put", "key", "in the backup"]);
    cluster.run(&save);
    let saved = fs::read(&backup).unwrap();

    cluster.terminate(0);
    exchange(&dir, &earlier);
    cluster.start(0);
    // The node's chain is shorter, and then as long but different.
    for _ in 0..2 {
        assert!(cluster.try_run(&save).unwrap_err().contains("it has block 1 of shard 0"));
        assert!(fs::read(&backup).unwrap() == saved);
        cluster.run(&["put", "key", "not in the backup"]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_copy_of_a_running_member_does_not_take_its_place() {
    let mut cluster = Cluster::of(2, Setup::default());
    let twin = cluster.nodes[1].dir.with_extension("copy");
    cluster.terminate(1);
    copy(&cluster.nodes[1].dir, &twin);
    cluster.start(1);
    cluster.await_status(0);

    let mut node =
        tensorchain(&["node", "--listen-peer", &reserve_address(), "--listen-http", &reserve_address()]);
    node.arg("--data-dir").arg(&twin);
    let output = through_program(node, &["timeout", "60"].map(str::to_owned)).output().unwrap();
    assert_eq!(output.status.code(), Some(10), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains(&format!("still running at {}", cluster.nodes[1].peer))
    );
    cluster.await_status(0);
}

#[test]
#[ignore = "slow tier"]
fn two_clusters_do_not_pass_for_one() {
    let (mut cluster, other) = (Cluster::of(1, Setup::default()), Cluster::of(1, Setup::default()));
    let both = format!("{},{}", cluster.endpoint(0), other.endpoint(0));
    for command in [&["cluster", "status"][..], &["ready"]] {
        let output = tensorchain(command).args(["--endpoint", &both]).output().unwrap();
        assert_eq!(output.status.code(), Some(10), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("belong to different clusters"));
    }

    let ticket = cluster.run(&["cluster", "ticket"]);
    cluster.terminate(0);
    let joining = cluster.launch(Some(ticket.trim()));
    // With its ticket, and then without.
    for _ in 0..2 {
        let ask = |command| {
            tensorchain(&["cluster", command, "--endpoint", &cluster.endpoint(joining)]).output().unwrap()
        };
        assert!(String::from_utf8_lossy(&ask("status").stdout).contains("is joining a cluster"));
        assert!(String::from_utf8_lossy(&ask("init").stderr).contains("is joining another cluster"));
        cluster.terminate(joining);
        cluster.start(joining);
    }
}
