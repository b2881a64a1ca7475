//! Tests that reads work without a free byte on the disk, and that writes resume once there is room.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tempfile::TempDir;
use tensor_chain::index::{DiskIndex, Index, IndexError, IndexOp, Keyspace};
use tensor_chain::{TensorChain, TensorStore};

use crate::disk::{SmallDisk, files_below};
use crate::process::{Cluster, Setup, await_that, seed, tensorchain};
use crate::strace::{Fault, WRITES, can_trace, injecting};

const DISK_MIB: u32 = 64;

/// A small disk, and a directory beside it that always has room.
struct Disks {
    small: SmallDisk,
    roomy: TempDir,
}

impl Disks {
    fn mount() -> Option<Self> {
        let roomy = tempfile::tempdir().unwrap();
        let small = SmallDisk::mount(&roomy.path().join("disk"), DISK_MIB)?;
        Some(Self { small, roomy })
    }

    fn data_dir(&self) -> PathBuf {
        self.small.mounted.join("data")
    }

    fn output(&self, name: &str) -> String {
        self.roomy.path().join(name).display().to_string()
    }

    fn free_bytes(&self) -> u64 {
        let disk = rustix::fs::statvfs(&self.small.mounted).unwrap();
        disk.f_bavail * disk.f_frsize
    }
}

fn open(dir: &Path) -> TensorChain {
    let chain = TensorChain::new(TensorStore::open(dir).unwrap(), "test");
    chain.initialize().unwrap();
    chain
}

fn write_samples(run: impl Fn(&[&str]) -> String) {
    run(&["put", "greeting", "hello"]);
    run(&["put", "point", "--vector", &format!("{:?}", [1; 128])]);
    run(&["collection", "create", "notes", "--dim", "2"]);
    run(&["document", "put", "notes", "east", "--vector", "[1,0]"]);
}

fn read_samples(disks: &Disks, run: impl Fn(&[&str]) -> String) {
    let reads: [(&[&str], &str); 8] = [
        (&["list"], "greeting"),
        (&["history", "greeting"], "hello"),
        (&["prove", "greeting"], "greeting"),
        (&["nearest", "--key", "point"], "point"),
        (&["collection", "list"], "notes"),
        (&["document", "count", "notes"], "1"),
        (&["document", "search", "notes", "--vector", "[1,0]"], "east"),
        (&["sql", "-c", "SELECT key FROM kv"], "greeting"),
    ];
    for (command, expected) in reads {
        let answer = run(command);
        assert!(answer.contains(expected), "{command:?}: {answer}");
    }

    let file = disks.output("state.jsonl");
    run(&["export", "state", "--out", &file]);
    assert!(fs::read_to_string(&file).unwrap().contains("hello"));
    fs::remove_file(file).unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_full_node_answers_reads_and_saves_a_snapshot() {
    let Some(disks) = Disks::mount() else { return };
    let dir = disks.roomy.path().join("disk/data");
    let mut cluster = Cluster::of_one_through(&disks.small.inside(), &dir, Setup::default());
    write_samples(|command| cluster.run(command));

    disks.small.fill(0);
    read_samples(&disks, |command| cluster.run(command));
    let backup = disks.output("backup");
    cluster.run(&["snapshot", "save", &backup]);

    disks.small.make_room();
    await_that("writes resume", || cluster.try_run(&["put", "later", "value"]).is_ok());
    assert!(cluster.run(&["list"]).contains("later"));
    cluster.terminate(0);

    let restored = Cluster::restored(backup.as_ref(), Setup::default());
    assert_eq!(restored.run(&["get", "greeting"]), "hello");
}

#[test]
#[ignore = "slow tier"]
fn an_idle_node_exits_when_a_background_flush_has_failed_for_good() {
    if !can_trace() {
        return;
    }
    let small_storage = Setup { env: vec![("TENSOR_CHAIN_TEST_SMALL_STORAGE", "1")], ..Setup::default() };
    let mut cluster = Cluster::of(1, small_storage);
    cluster.run(&["put", "key", "value"]);
    cluster.terminate(0);
    let index_files = files_below(&cluster.nodes[0].dir.join("index"));
    cluster.try_start(0, &injecting(Fault::Eio, WRITES, 1, &index_files)).unwrap();

    // One block with enough bytes of keys to start a flush. The node may exit before it responds.
    let rows: Vec<_> = (0..10).map(|number| format!("('{number:0500}', 'value')")).collect();
    let _ =
        cluster.try_run(&["sql", "-c", &format!("INSERT INTO kv (key, value) VALUES {}", rows.join(", "))]);

    let ended = cluster.await_end(0);
    assert_eq!(ended.status.code(), Some(21), "{ended:?}");
    assert!(ended.said.contains("the index: Input/output error"), "{ended:?}");
}

#[test]
#[ignore = "slow tier"]
fn commands_read_a_full_directory_whatever_a_crash_has_left() {
    let Some(disks) = Disks::mount() else { return };
    let dir = disks.data_dir();
    let run = |command: &[&str]| {
        let output = tensorchain(command).arg("--data-dir").arg(&dir).output().unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let read_while_full = || {
        disks.small.fill(0);
        read_samples(&disks, run);
        disks.small.make_room();
    };
    write_samples(run);
    read_while_full();

    fs::remove_file(dir.join("CLEAN")).unwrap();
    fs::remove_file(dir.join("index/SEAL")).unwrap();
    read_while_full();

    fs::remove_dir_all(dir.join("index")).unwrap();
    read_while_full();

    File::options().append(true).open(dir.join("blocks.log")).unwrap().write_all(b"torn").unwrap();
    read_while_full();

    run(&["put", "later", "value"]);
    open(&dir).verify_full().unwrap();
}

#[test]
fn an_open_directory_lists_exactly_the_acknowledged_keys_while_its_disk_fills_and_empties() {
    let Some(disks) = Disks::mount() else { return };
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let chain = open(&disks.data_dir());
    let mut keys = BTreeSet::new();
    let mut write_and_list = || {
        let key = format!("key-{}", random.next_u32() % 100);
        let written = match keys.contains(&key) {
            true => chain.delete(&key).map(|_| keys.remove(&key)),
            false => chain.put(&key, "value").map(|_| keys.insert(key.clone())),
        };

        assert!(chain.list("", None, 100).unwrap().iter().eq(&keys));
        let page = keys.iter().filter(|other| other.starts_with("key-5") && **other > key).take(3);
        assert!(chain.list("key-5", Some(&key), 3).unwrap().iter().eq(page));
        chain.prove(&key).unwrap();
        written
    };

    for _ in 0..3 {
        for _ in 0..60 {
            write_and_list().unwrap();
        }

        disks.small.fill(0);
        // The last page of the log has room for a few blocks.
        let refusal = (0..100).find_map(|_| write_and_list().err()).unwrap().to_string();
        assert!(refusal.ends_with("No space left on device (os error 28)"), "{refusal}");
        disks.small.make_room();
    }
    chain.close().unwrap();

    let chain = open(&disks.data_dir());
    chain.verify_full().unwrap();
    assert!(chain.list("", None, 100).unwrap().iter().eq(&keys));
}

/// Enough changes for a table of their own.
const LONG_BATCH: u32 = 5_000;
const SHORT_BATCH: u32 = 50;

/// New keys that interleave with those of the other rounds, so that a compaction rewrites them.
fn batch(round: u8, len: u32) -> Vec<IndexOp> {
    let key = |number: u32| [&number.to_be_bytes()[..], &[round]].concat();
    (0..len).map(|number| IndexOp::put(Keyspace::State, key(number), vec![round; 200])).collect()
}

fn count(index: &DiskIndex) -> u32 {
    index.entries(Keyspace::State).unwrap().collect::<Result<Vec<_>, _>>().unwrap().len() as u32
}

#[test]
fn an_index_recovers_after_its_journal_or_a_table_has_met_a_full_disk() {
    for len in [SHORT_BATCH, LONG_BATCH] {
        let Some(disks) = Disks::mount() else { return };
        let index = DiskIndex::open(disks.data_dir()).unwrap();
        index.write(batch(0, SHORT_BATCH)).unwrap();

        disks.small.fill(0);
        for refused in [index.write(batch(1, len)), index.write(batch(1, len)), index.flush()] {
            let expected = "no space left to write the index: No space left on device (os error 28)";
            assert_eq!(refused.unwrap_err().to_string(), expected);
        }
        let reader = index.entries(Keyspace::State).unwrap();

        disks.small.make_room();
        index.write(batch(1, len)).unwrap();
        index.flush().unwrap();
        assert_eq!(reader.flatten().count(), SHORT_BATCH as usize);
        index.write(batch(2, SHORT_BATCH)).unwrap();
        index.write(batch(3, SHORT_BATCH)).unwrap();
        drop(index);

        assert_eq!(count(&DiskIndex::open(disks.data_dir()).unwrap()), len + 3 * SHORT_BATCH);
    }
}

#[test]
#[ignore = "slow tier"]
fn an_index_recovers_after_a_compaction_has_filled_the_disk() {
    // The first table moves down as it is, and four more start a compaction.
    const TABLES: u8 = 5;
    let Some(disks) = Disks::mount() else { return };
    let index = DiskIndex::open(disks.data_dir()).unwrap();

    // A table has about 1.1 MB, so all of them fit, but not a second copy.
    disks.small.fill(8_000);
    let written =
        (0..TABLES).take_while(|&round| index.write(batch(round, LONG_BATCH)).is_ok()).count() as u32;
    await_that("the compaction fills the disk", || disks.free_bytes() == 0);
    await_that("the cause is named", || matches!(index.flush(), Err(IndexError::NoSpace(_))));
    assert_eq!(count(&index), written * LONG_BATCH);

    disks.small.make_room();
    index.write(batch(TABLES, SHORT_BATCH)).unwrap();
    index.flush().unwrap();
    drop(index);
    assert_eq!(count(&DiskIndex::open(disks.data_dir()).unwrap()), written * LONG_BATCH + SHORT_BATCH);
}
