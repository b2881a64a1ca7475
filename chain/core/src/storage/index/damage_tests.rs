//! An index with a damaged file gives no wrong answer, and is rebuilt at the next open at the latest.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::{DiskIndex, Index, IndexError, IndexOp, Keyspace, Lookup};

const KEYS: u16 = 1_000;
const MARKED_KEY: u16 = 500;
const MARKED_VALUE: &[u8] = b"the marked value";

/// A closed index whose entries are in one table.
fn closed_index() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let put = |key: u16| {
        let value = if key == MARKED_KEY { MARKED_VALUE } else { b"another value" };
        IndexOp::put(Keyspace::State, key.to_be_bytes().to_vec(), value.to_vec())
    };
    DiskIndex::open(&dir).unwrap().write((0..KEYS).map(put).collect()).unwrap();
    dir
}

fn keyspace(dir: &Path) -> PathBuf {
    dir.join("fjall/keyspaces/1")
}

fn table(dir: &Path) -> PathBuf {
    fs::read_dir(keyspace(dir).join("tables")).unwrap().next().unwrap().unwrap().path()
}

fn flip_marked_value(dir: &Path) {
    let mut bytes = fs::read(table(dir)).unwrap();
    let position = bytes.windows(MARKED_VALUE.len()).position(|window| window == MARKED_VALUE).unwrap();
    bytes[position] ^= 1;
    fs::write(table(dir), bytes).unwrap();
}

#[track_caller]
fn assert_needs_rebuild(dir: &Path) {
    assert!(DiskIndex::open(dir).unwrap_err().needs_rebuild());
}

#[test]
fn damage_that_any_read_finds_is_reported_and_survives_a_close() {
    type Read = fn(&DiskIndex) -> Result<(), IndexError>;
    let reads: [Read; 5] = [
        |index| index.get(Keyspace::State, &MARKED_KEY.to_be_bytes()).map(drop),
        |index| index.last(Keyspace::State, &[], Some(&MARKED_KEY.to_be_bytes())).map(drop),
        |index| index.scan(Keyspace::State, &[], None, &mut |_, _| ControlFlow::Continue(())),
        |index| index.entries(Keyspace::State)?.try_for_each(|entry| entry.map(drop)),
        |index| index.retain(&mut |_, _| true),
    ];
    for read in reads {
        let dir = closed_index();
        flip_marked_value(dir.path());
        let index = DiskIndex::open(&dir).unwrap();
        assert_eq!(index.damage(), None);

        let error = read(&index).unwrap_err();
        assert_eq!(index.damage(), Some(error.to_string()));
        assert!(fs::read(dir.path().join("SEAL")).unwrap().is_empty(), "a crash must not lose the finding");
        drop(index);
        assert_needs_rebuild(dir.path());
    }
}

#[test]
fn after_a_crash_a_missing_journal_is_found() {
    let dir = closed_index();
    for file in ["SEAL", "fjall/0.jnl"] {
        fs::remove_file(dir.path().join(file)).unwrap();
    }
    assert_needs_rebuild(dir.path());
}

#[test]
fn after_a_crash_every_changed_byte_of_a_manifest_is_found() {
    let dir = closed_index();
    fs::remove_file(dir.path().join("SEAL")).unwrap();
    let number = fs::read(keyspace(dir.path()).join("current")).unwrap()[0];
    let path = keyspace(dir.path()).join(format!("v{number}"));
    let sound = fs::read(&path).unwrap();
    for position in 0..sound.len() {
        let mut flipped = sound.clone();
        flipped[position] ^= 1;
        fs::write(&path, flipped).unwrap();
        assert_needs_rebuild(dir.path());
    }

    fs::write(&path, sound).unwrap();
    let index = DiskIndex::open(&dir).unwrap();
    assert_eq!(index.entries(Keyspace::State).unwrap().count(), usize::from(KEYS));
}

#[test]
fn a_check_of_the_tables_names_a_damaged_and_a_missing_one() {
    let dir = closed_index();
    let index = DiskIndex::open(&dir).unwrap();
    DiskIndex::check_tables(dir.path()).unwrap();
    drop(index);

    let table = table(dir.path());
    let finding = || DiskIndex::check_tables(dir.path()).unwrap_err().to_string();
    flip_marked_value(dir.path());
    assert!(finding().ends_with(&format!("{} does not match its checksum", table.display())));

    fs::rename(&table, table.with_file_name("99")).unwrap();
    assert!(finding().ends_with(&format!("{} is missing", table.display())));
}
