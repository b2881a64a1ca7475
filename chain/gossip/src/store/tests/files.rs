//! Restarts, crashes, damage, backups and the format.

use std::assert_matches;
use std::fs;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use tensor_tests::allocation::peak_bytes;

use super::*;
use crate::store::frames::Image;
use crate::store::log::FILE_NAME;

const VERSION_1: &[u8] = include_bytes!("version-1.log");

/// Writes every type of value and every kind of record.
fn fill(store: &Store) {
    store.adopt(&Checkpoint { epoch: 1, root: [1; 32], frontier: Default::default() }).unwrap();
    add(store, "collected", 1);
    store.delete("collected", NOW).unwrap();
    take_checkpoint(&[store]);
    store.write("counter", Operation::Add(-7), Some("retry"), NOW).unwrap();
    store.write("register", Operation::Set(b"value".to_vec()), None, NOW).unwrap();
    store.write("log", Operation::Append(b"item".to_vec()), None, NOW).unwrap();
    store.write("pattern", pattern(&[1.0, 0.0, -1.0]), None, NOW).unwrap();
    add(store, "deleted", 1);
    store.delete("deleted", NOW).unwrap();
    assert!(store.acknowledge(&store.propose()).unwrap());
}

fn assert_filled(store: &Store) {
    assert_eq!((store.keys(), store.statistics().tombstones, store.epoch()), (4, 1, 2));
    assert!(store.write("counter", Operation::Add(-7), Some("retry"), NOW).unwrap().repeated);
    assert_eq!(counter(store, "counter"), Some(-7));
    let value = |key| store.get(key).unwrap().value().unwrap();
    assert_eq!(value("register"), Value::Register(b"value".to_vec()));
    assert_matches!(value("log"), Value::Log(items) if items.len() == 1 && items[0].value == b"item");
    assert_eq!(store.get("pattern").unwrap().pattern().unwrap().winner.vector.values(), [1.0, 0.0, -1.0]);
    assert!(store.read().has_acknowledged(&store.propose()));
}

/// The file of a store with two commits, and the offset of the second.
fn two_commits() -> (Vec<u8>, usize) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    add(&store, "n", 1);
    let second = store.statistics().file_bytes as usize;
    add(&store, "n", 10);
    (fs::read(dir.path().join(FILE_NAME)).unwrap(), second)
}

fn dir_with(file: &[u8]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(FILE_NAME), file).unwrap();
    dir
}

#[test]
fn a_reopened_store_is_the_same_with_or_without_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path()).unwrap();
    fill(&store);
    let before = (store.root(), entries(&store));
    for _ in 0..2 {
        drop(store);
        store = Store::open(dir.path()).unwrap();
        assert_eq!((store.root(), entries(&store)), before);
        assert_filled(&store);
        store.compact(&mut store.committer().unwrap()).unwrap();
    }
}

#[test]
fn a_file_of_version_1_opens() {
    let dir = dir_with(VERSION_1);
    assert_filled(&Store::open(dir.path()).unwrap());
}

#[test]
fn a_later_version_is_refused() {
    let (mut file, _) = two_commits();
    file[8] = 2;
    let checksum = crc32c::crc32c(&file[..20]);
    file[20..24].copy_from_slice(&checksum.to_le_bytes());
    assert_matches!(State::load(&file), Err(StoreError::Version { found: 2, supported: 1 }));
}

#[test]
fn no_flipped_bit_of_the_header_is_taken_for_a_later_version() {
    let (file, _) = two_commits();
    for bit in 0..24 * 8 {
        let mut flipped = file.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert_matches!(State::load(&flipped), Err(StoreError::Damaged { .. }), "bit {bit}");
    }
}

#[test]
fn a_commit_torn_at_any_byte_is_dropped_whole() {
    let (file, second) = two_commits();
    for cut in second..file.len() {
        let zero_filled = [&file[..cut], &vec![0; file.len() - cut]].concat();
        assert_eq!(State::load(&file[..cut]).unwrap().1, second);
        assert_eq!(State::load(&zero_filled).unwrap().1, second);
    }
    let dir = dir_with(&file[..file.len() - 1]);
    let store = Store::open(dir.path()).unwrap();
    assert_ne!(store.replica(), State::load(&file).unwrap().0.last_dot.replica);
    add(&store, "n", 100);
    drop(store);
    assert_eq!(counter(&Store::open(dir.path()).unwrap(), "n"), Some(101));
}

#[test]
fn damage_before_the_last_commit_is_reported_and_the_file_left_alone() {
    let (mut file, second) = two_commits();
    for at in 0..second {
        file[at] ^= 1;
        assert!(State::load(&file).is_err(), "byte {at}");
        file[at] ^= 1;
    }
    file[second - 1] ^= 1;
    let dir = dir_with(&file);
    let message = Store::open(dir.path()).unwrap_err().to_string();
    assert!(message.contains("store.log is damaged at byte"), "{message}");
    assert_eq!(fs::read(dir.path().join(FILE_NAME)).unwrap(), file);
}

#[test]
fn after_a_failed_append_nothing_is_visible_or_written() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    add(&store, "n", 1);
    store.committer().unwrap().log.as_mut().unwrap().make_read_only();
    assert_matches!(store.write("n", Operation::Add(1), None, NOW), Err(StoreError::Io { .. }));
    assert_matches!(store.delete("n", NOW), Err(StoreError::Failed(_)));
    assert_matches!(store.acknowledge(&store.propose()), Err(StoreError::Failed(_)));
    assert_eq!(counter(&store, "n"), Some(1));
}

#[test]
fn overwriting_does_not_grow_the_file_without_bound() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    for round in 0..80 {
        store.write("key", Operation::Set(vec![round; 60_000]), None, NOW).unwrap();
    }
    assert_eq!(store.statistics().compactions, 1);
    assert!(fs::metadata(dir.path().join(FILE_NAME)).unwrap().len() < 1 << 20);
    drop(store);
    let value = Store::open(dir.path()).unwrap().get("key").unwrap().value();
    assert!(value == Some(Value::Register(vec![79; 60_000])));
}

#[test]
fn a_restored_store_never_reuses_a_counter_slot() {
    let (dir, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let original = Store::open(dir.path()).unwrap();
    assert_matches!(Store::open(dir.path()), Err(StoreError::Locked(_)));
    assert_eq!(export_dir(target.path()).unwrap(), None);
    add(&original, "n", 1);
    let export = export_dir(dir.path()).unwrap().unwrap();
    add(&original, "n", 10);

    Store::restore(target.path(), &export).unwrap();
    assert_matches!(Store::restore(target.path(), &export), Err(StoreError::Exists(_)));
    let restored = Store::open(target.path()).unwrap();
    add(&restored, "n", 100);
    exchange(&original, &restored);
    assert_eq!(counter(&restored, "n"), Some(111));
}

#[test]
fn a_file_that_was_rolled_back_never_reuses_a_counter_slot() {
    let (file, second) = two_commits();
    let (peer, rolled_back) = (dir_with(&file), dir_with(&file[..second]));
    let (peer, store) = (Store::open(peer.path()).unwrap(), Store::open(rolled_back.path()).unwrap());
    add(&store, "n", 100);
    exchange(&peer, &store);
    assert_eq!(counter(&store, "n"), Some(111));
}

/// As after a virtual machine was rolled back with its memory.
#[test]
fn a_running_store_takes_a_new_id_when_a_peer_knows_its_later_writes() {
    let (original, copy) = (Store::in_memory(1), Store::in_memory(1));
    add(&original, "n", 1);
    assert_eq!(copy.replica(), original.replica());
    exchange(&copy, &original);
    assert_ne!(copy.replica(), original.replica());
}

#[test]
fn a_truncated_or_extended_export_is_refused() {
    let store = Store::in_memory(1);
    fill(&store);
    let export = store.export().unwrap();
    assert_eq!(check_export(&export).unwrap(), 4);
    assert!((0..export.len()).all(|cut| check_export(&export[..cut]).is_err()));
    assert!(check_export(&[&export[..], &[0]].concat()).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The checksums are recomputed, so that the changes reach the decoders of the records.
    #[test]
    fn altered_records_load_or_fail_in_bounded_memory(changes: [(prop::sample::Index, u8); 2]) {
        let mut payload = Vec::new();
        frames::read(VERSION_1, |_, frame| {
            payload.extend_from_slice(frame);
            Ok(())
        })
        .unwrap();
        for (at, byte) in changes {
            *at.get_mut(&mut payload) = byte;
        }
        let mut image = Image::new();
        image.push(&payload).unwrap();
        let file = image.finish();
        let (loaded, peak) = peak_bytes(|| State::load(&file));
        prop_assert!((1..256 << 10).contains(&peak), "{peak} bytes");
        if let Ok((state, _)) = loaded {
            prop_assert_eq!(State::load(&state.image().unwrap()).unwrap().0.root(), state.root());
        }
    }
}
