//! What the log, the health checks and `verify` say of missing and damaged files, and damage to a running node.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Output;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::cases::{self, Damage};
use super::contents::{Contents, DIMENSION, Shortfall};
use super::image::{End, Images, VICTIM};
use crate::disk::files_below;
use crate::operations::get;
use crate::process::{Cluster, Setup, await_that, tensorchain};
use crate::shards::await_voters;

pub fn verify(dir: &Path) -> Output {
    tensorchain(&["verify", "--full"]).arg(dir).output().unwrap()
}

#[track_caller]
pub fn assert_verify_names(dir: &Path, damaged: &Path) {
    let output = verify(dir);
    assert_eq!(output.status.code(), Some(20), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains(damaged.to_str().unwrap()), "{output:?}");
}

fn files_with_extension(dir: &Path, extension: &str) -> Vec<PathBuf> {
    files_below(dir)
        .into_iter()
        .filter(|file| file.extension().is_some_and(|found| found == extension))
        .collect()
}

/// Changes bytes as a failing disk does, which leaves the modification time.
fn invert(path: &Path, offsets: impl IntoIterator<Item = u64>) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    for offset in offsets {
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).unwrap();
        file.write_all_at(&[!byte[0]], offset).unwrap();
    }
    file.set_modified(modified).unwrap();
}

/// A cluster whose node 0 has applied a transaction across all shards.
pub fn with_shards(shards: u16, nodes: usize) -> (Cluster, Contents) {
    let setup = Setup { env: vec![("TENSORCHAIN_TIMING", "default")], ..Setup::default() };
    let cluster =
        Cluster::initialized_with(&["--dim", DIMENSION, "--shards", &shards.to_string()], nodes, setup);
    await_voters(&cluster, nodes);

    let contents = Contents { shards };
    contents.write_first(&cluster);
    contents.write_last(&cluster);
    await_everything(&cluster, contents, 0);
    (cluster, contents)
}

pub fn await_everything(cluster: &Cluster, contents: Contents, node: usize) {
    await_that("the node has everything", || contents.check(&cluster.nodes[node].http).is_ok());
}

#[test]
#[ignore = "slow tier"]
fn what_an_old_or_a_restored_directory_lacks_is_named_until_it_is_back() {
    let (mut old, contents) = with_shards(2, 1);
    let backup = old.nodes[0].dir.with_extension("backup");
    old.run(&["snapshot", "save", backup.to_str().unwrap()]);

    // As earlier releases leave it.
    old.terminate(0);
    cases::remove_identities(&old.nodes[0].dir);
    old.start(0);

    for mut cluster in [old, Cluster::restored(&backup, Setup::default())] {
        cluster.terminate(0);
        let dir = cluster.nodes[0].dir.clone();
        let aside = dir.with_extension("aside");
        for path in ["shards/1", "crdt/store.log"].map(|name| dir.join(name)) {
            fs::rename(&path, &aside).unwrap();
            assert_verify_names(&dir, &path);
            let ended = cluster.try_start(0, &[]).unwrap_err();
            assert!(
                ended.status.code() == Some(20) && ended.said.contains(path.to_str().unwrap()),
                "{ended:?}"
            );
            assert!(!path.exists(), "it has been created again");
            fs::rename(&aside, &path).unwrap();
        }
        cluster.start(0);
        await_everything(&cluster, contents, 0);
    }
}

#[test]
#[ignore = "slow tier"]
fn one_of_two_voters_gets_a_missing_shard_from_its_partner() {
    let (mut cluster, contents) = with_shards(2, 2);
    (0..2).for_each(|node| cluster.kill(node));
    fs::remove_dir_all(cluster.nodes[0].dir.join("shards/1")).unwrap();

    (0..2).for_each(|node| cluster.start(node));
    assert!(cluster.nodes[0].said().contains("shards/1 was missing"));
    await_everything(&cluster, contents, 0);
    cluster.await_status(0);
}

#[test]
#[ignore = "slow tier"]
fn a_lost_crdt_store_is_reported_until_a_peer_has_filled_the_new_one() {
    let (mut cluster, contents) = with_shards(2, 2);
    await_everything(&cluster, contents, 1);
    (0..2).for_each(|node| cluster.terminate(node));
    fs::remove_dir_all(cluster.nodes[0].dir.join("crdt")).unwrap();
    let is_reported = |cluster: &Cluster| get(&cluster.nodes[0].http, "/status").contains("crdt_store_lost");

    // The second start finds a store, which is still empty.
    for _ in 0..2 {
        cluster.start(0);
        await_that("the node reports the loss", || is_reported(&cluster));
        cluster.terminate(0);
    }

    cluster.start(0);
    await_that("the node reports the loss", || is_reported(&cluster));
    let backup = cluster.nodes[0].dir.with_extension("backup");
    let save = ["snapshot", "save", "--stale", "--endpoint", &cluster.endpoint(0)];
    let output = tensorchain(&save).arg(backup).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("may lack CRDT keys"), "{output:?}");

    cluster.start(1);
    await_that("the node has copied the store", || !is_reported(&cluster));
    await_everything(&cluster, contents, 0);
    await_that("the mark is gone", || !cluster.nodes[0].dir.join("inventory/crdt-lost").exists());
}

#[test]
#[ignore = "slow tier"]
fn a_shard_that_no_node_has_fails_a_check_even_without_a_record() {
    let (mut cluster, _) = with_shards(2, 2);
    for node in 0..2 {
        cluster.terminate(node);
        for name in ["shards/1", "inventory"] {
            // Earlier releases have no inventory.
            drop(fs::remove_dir_all(cluster.nodes[node].dir.join(name)));
        }
    }
    (0..2).for_each(|node| cluster.start(node));

    cluster.await_status(3);
    await_that("the status warns of the shard", || {
        let status =
            tensorchain(&["cluster", "status", "--endpoint", &cluster.endpoint(0)]).output().unwrap();
        String::from_utf8_lossy(&status.stdout).contains("put its folders back")
    });
}

#[test]
#[ignore = "slow tier"]
fn damaged_raft_logs_on_two_nodes_are_kept_until_a_pruning_and_stop_no_shard() {
    let (mut cluster, contents) = with_shards(2, 3);
    await_everything(&cluster, contents, 1);
    (0..3).for_each(|node| cluster.terminate(node));
    let replicas = [cluster.nodes[0].dir.clone(), cluster.nodes[1].dir.join("shards/1")];
    let damaged = replicas.each_ref().map(|replica| {
        let file = files_with_extension(&replica.join("raft"), "wal").remove(0);
        invert(&file, [file.metadata().unwrap().len() / 2]);
        (file.file_name().unwrap().to_owned(), fs::read(file).unwrap())
    });

    (0..3).for_each(|node| cluster.start(node));
    cluster.await_status(0);
    for (node, (name, bytes)) in damaged.into_iter().enumerate() {
        await_everything(&cluster, contents, node);
        assert!(fs::read(replicas[node].join("raft.damaged-1").join(name)).unwrap() == bytes);
    }

    await_that("the history is pruned", || cluster.try_run(&["prune", "--before", "2999-01-01"]).is_ok());
    await_that("the damaged logs are gone", || {
        !replicas.iter().any(|dir| dir.join("raft.damaged-1").exists())
    });
}

#[test]
#[ignore = "slow tier"]
fn a_damaged_table_is_named_by_verify_and_by_the_node_and_is_rebuilt() {
    let mut images = Images::take(1, 1);
    let dir = images.cluster.nodes[VICTIM].dir.clone();
    let address = images.cluster.nodes[VICTIM].http.clone();
    let is_flipped_table =
        |case: &cases::Case| case.kind.ends_with("keyspaces/1/tables/N") && case.damage == Damage::FlipBit;
    let case = cases::list(&images.path(VICTIM, End::Stopped), &images.earlier())
        .into_iter()
        .find(is_flipped_table)
        .unwrap();
    assert!(verify(&dir).status.success());
    case.inflict(&dir, &images.earlier(), &mut ChaCha8Rng::seed_from_u64(0));
    assert_verify_names(&dir, &dir.join(&case.path));

    images.cluster.start(VICTIM);
    await_that("a read meets the damage, and the node ends", || match images.contents.check(&address) {
        Err(Shortfall::Refused(_)) => images.cluster.has_ended(VICTIM),
        answers => panic!("{answers:?}"),
    });
    let ended = images.cluster.await_end(VICTIM);
    assert!(ended.status.code() == Some(1) && ended.said.contains("the index is damaged"), "{ended:?}");

    images.cluster.start(VICTIM);
    await_everything(&images.cluster, images.contents, VICTIM);
    images.cluster.await_status(0);
    assert!(verify(&dir).status.success());
}

#[test]
#[ignore = "slow tier"]
fn a_vector_index_that_decays_under_a_running_node_is_rebuilt() {
    let mut images = Images::take(1, 1);
    let dir = images.cluster.nodes[VICTIM].dir.clone();
    images.cluster.start(VICTIM);
    await_everything(&images.cluster, images.contents, VICTIM);

    let rows = files_with_extension(&dir.join("vectors"), "rows").remove(0);
    let sound = fs::read(&rows).unwrap();
    invert(&rows, sound.len() as u64 / 2..sound.len() as u64);
    await_that("the scrub finds it", || {
        images.cluster.nodes[VICTIM].said().contains("the vector index is damaged")
    });
    await_everything(&images.cluster, images.contents, VICTIM);
}

#[test]
#[ignore = "slow tier"]
fn a_leader_replaces_its_damaged_snapshot_for_a_new_member() {
    let mut images = Images::take(1, 1);
    images.cluster.start(VICTIM);
    await_everything(&images.cluster, images.contents, VICTIM);

    // The header, and then the digest.
    for is_header in [true, false] {
        let snapshot =
            files_with_extension(&images.cluster.nodes[VICTIM].dir.join("snapshot"), "state").remove(0);
        invert(&snapshot, [if is_header { 4 } else { snapshot.metadata().unwrap().len() - 1 }]);
        let learner = images.cluster.join();
        await_everything(&images.cluster, images.contents, learner);
    }
    assert_eq!(images.cluster.nodes[VICTIM].said().matches("the snapshot is damaged").count(), 2);
}
