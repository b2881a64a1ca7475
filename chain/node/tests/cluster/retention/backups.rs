//! Folders of backups that are interrupted, damaged or overtaken by a pruning.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

use super::{assert_history, await_horizon, flip, flip_value, prune, save_into, setup, usage, verify, write};
use crate::disk::files_below;
use crate::process::{Cluster, TOKEN, await_that, tensorchain};

fn expire(cluster: &Cluster, folder: &Path, keep: &str) -> Result<String, String> {
    cluster.try_run(&["snapshot", "expire", folder.to_str().unwrap(), "--keep", keep])
}

fn remove_segment(dir: &Path, height: u64) {
    let name = format!("blocks-{height:012}");
    fs::remove_file(files_below(dir).iter().find(|file| file.to_str().unwrap().contains(&name)).unwrap())
        .unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_save_that_stopped_after_its_base_is_completed() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    write(&cluster, 1..=1);
    let first = save_into(&cluster, dir.path());
    write(&cluster, 2..=3);
    prune(&cluster, 3);
    write(&cluster, 4..=4);
    fs::copy(cluster.nodes[0].dir.join("base-3"), dir.path().join("base-3")).unwrap();
    let second = save_into(&cluster, dir.path());
    // As release 0.1.2 left such a folder.
    remove_segment(dir.path(), 3);
    for (backup, height) in [(first, 1), (second, 4)] {
        let restored = Cluster::restored(&backup, setup());
        assert_history(&restored.endpoint(0), height..=height);
    }
}

#[test]
fn a_copy_of_a_directory_that_stopped_after_its_base_is_completed() {
    let dir = tempfile::tempdir().unwrap();
    let run = |data: &str, command: &str| {
        let output =
            tensorchain(&["--data-dir", data]).args(command.split(' ')).current_dir(&dir).output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
        output.stdout
    };
    for command in ["put a 1", "backup copy", "put a 2", "put a 3", "prune --before 3", "put b 4"] {
        run("data", command);
    }
    let copy = dir.path().join("copy");
    fs::remove_file(copy.join("CLEAN")).unwrap();
    fs::copy(dir.path().join("data/base-3"), copy.join("base-3")).unwrap();
    run("data", "backup copy --incremental");
    assert_eq!(verify(&copy, &[])["height"], 4);
    // As release 0.1.2 left such a copy.
    remove_segment(&copy, 3);
    assert_eq!([run("copy", "get a"), run("copy", "get b")], [b"3", b"4"]);
}

#[test]
#[ignore = "slow tier"]
fn damage_in_a_folder_stops_its_expiry_and_is_fetched_again() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    let (folder, log) = (dir.path(), dir.path().join("blocks.log"));
    let backups = [1, 2, 3].map(|height| {
        write(&cluster, height..=height);
        save_into(&cluster, folder)
    });
    flip_value(&log, 1);
    let refusal = expire(&cluster, folder, "1").unwrap_err();
    assert!(refusal.contains("nothing was removed") && backups[0].exists(), "{refusal}");
    assert_eq!(verify(&save_into(&cluster, folder), &[])["height"], 3);
    flip_value(&log, 1);
    cluster.run(&["prune", "--before", "3", "--archive", folder.to_str().unwrap()]);
    await_horizon(&cluster, 3);
    assert_eq!(verify(&backups[0], &[])["height"], 1);
    let last = save_into(&cluster, folder);
    for position in [0, 200_000] {
        flip(&folder.join("base-3"), position);
        assert_eq!(verify(&backups[1], &[])["height"], 2, "it does not need that base");
        save_into(&cluster, folder);
        assert_eq!(verify(&last, &[])["height"], 3);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_folder_gets_the_older_blocks_of_a_cluster_whose_pruning_was_undone() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    let (file, folder) = (dir.path().join("file"), dir.path().join("folder"));
    write(&cluster, 1..=6);
    cluster.run(&["snapshot", "save", file.to_str().unwrap()]);
    prune(&cluster, 4);
    save_into(&cluster, &folder);
    save_into(&Cluster::restored(&file, setup()), &folder);
    expire(&cluster, &folder, "1").unwrap();
    let restored = Cluster::restored(&folder, setup());
    assert_history(&restored.endpoint(0), 1..=6);
}

#[test]
#[ignore = "slow tier"]
fn a_folder_with_a_gap_expires() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    write(&cluster, 1..=6);
    save_into(&cluster, dir.path());
    prune(&cluster, 3);
    let second = save_into(&cluster, dir.path());
    write(&cluster, 7..=12);
    prune(&cluster, 10);
    let third = save_into(&cluster, dir.path());
    expire(&cluster, dir.path(), "2").unwrap();
    assert_eq!([second, third].map(|backup| verify(&backup, &[])["height"].clone()), [6, 12]);
}

#[test]
fn a_refused_pruning_does_not_make_a_folder_an_archive() {
    let ([own, other], dir) = ([(); 2].map(|()| Cluster::of(1, setup())), tempfile::tempdir().unwrap());
    save_into(&own, dir.path());
    write(&other, 1..=2);
    let refusal = other.try_run(&["prune", "--before", "2", "--archive", dir.path().to_str().unwrap()]);
    assert!(refusal.unwrap_err().contains("another chain"));
    expire(&own, dir.path(), "1").unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_download_outlasts_a_pruning() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    // More than the sockets hold.
    write(&cluster, 1..=150);
    let (mut stream, mut response) = (TcpStream::connect(&cluster.nodes[0].http).unwrap(), vec![0]);
    write!(stream, "GET /v1/admin/snapshot HTTP/1.0\r\nauthorization: Bearer {TOKEN}\r\n\r\n").unwrap();
    stream.read_exact(&mut response).unwrap();
    cluster.run(&["prune", "--before", "150"]);
    await_that("the node has its base", || {
        usage(&cluster.endpoint(0)).is_some_and(|now| now.first_height == 150)
    });
    stream.read_to_end(&mut response).unwrap();
    let body = response.windows(4).position(|part| part == b"\r\n\r\n").unwrap() + 4;
    fs::write(dir.path().join("file"), &response[body..]).unwrap();
    assert_eq!(verify(&dir.path().join("file"), &[])["height"], 150);
    await_horizon(&cluster, 150);
}

/// The base has its own copies of the parameters, of genesis and of the horizon's block.
#[test]
#[ignore = "slow tier"]
fn a_damaged_backup_passes_verification_only_if_it_restores() {
    let (cluster, dir) = (Cluster::of(1, setup()), tempfile::tempdir().unwrap());
    write(&cluster, 1..=3);
    prune(&cluster, 3);
    write(&cluster, 4..=4);
    let backup = save_into(&cluster, dir.path());
    for file in files_below(dir.path()) {
        let len = file.metadata().unwrap().len();
        for position in [0, len / 2, len - 1] {
            flip(&file, position);
            if tensorchain(&["verify", "--full"]).arg(&backup).output().unwrap().status.success() {
                let mut restored = Cluster::restored(&backup, setup());
                assert_history(&restored.endpoint(0), 3..=4);
                restored.terminate(0);
                assert_eq!(verify(&restored.nodes[0].dir, &[])["height"], 4);
            }
            flip(&file, position);
        }
    }
}
