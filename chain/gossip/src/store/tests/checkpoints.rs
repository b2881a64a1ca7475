//! Collecting tombstones without bringing deleted data back.

use std::assert_matches;

use super::*;

#[test]
fn a_checkpoint_collects_only_the_tombstones_that_it_covers() {
    let (a, b) = (Store::in_memory(1), Store::in_memory(2));
    add(&a, "early", 1);
    add(&a, "late", 1);
    a.delete("early", NOW).unwrap();
    let checkpoint = a.propose();
    assert!(!b.acknowledge(&checkpoint).unwrap(), "b does not hold that state yet");
    exchange(&a, &b);
    assert!(a.acknowledge(&checkpoint).unwrap() && b.acknowledge(&checkpoint).unwrap());

    a.delete("late", NOW).unwrap();
    for store in [&a, &b] {
        assert_eq!(store.adopt(&checkpoint).unwrap(), Adopted::Collected { tombstones: 1 });
        assert_eq!(store.adopt(&checkpoint).unwrap(), Adopted::Known);
    }
    exchange(&a, &b);
    assert_eq!((b.get("early"), b.keys(), b.statistics().tombstones), (None, 0, 1));
}

#[test]
fn a_delayed_message_cannot_bring_back_a_collected_key() {
    let store = Store::in_memory(1);
    add(&store, "n", 5);
    let delayed = entries(&store);
    store.delete("n", NOW).unwrap();
    take_checkpoint(&[&store]);
    assert_matches!(store.merge_from(0, delayed, NOW), Err(StoreError::OtherEpoch { ours: 1, theirs: 0 }));
    assert_eq!((store.root(), store.statistics().bytes), (Store::in_memory(2).root(), 0));
}

#[test]
fn a_stale_store_loses_what_was_deleted_and_keeps_its_own_later_writes() {
    let dir = tempfile::tempdir().unwrap();
    let (member, stale) = (Store::in_memory(1), Store::open(dir.path()).unwrap());
    add(&stale, "deleted", 1);
    add(&stale, "kept", 2);
    exchange(&member, &stale);
    member.delete("deleted", NOW).unwrap();
    take_checkpoint(&[&member]);
    let second = take_checkpoint(&[&member]);
    add(&stale, "unsent", 3);

    let old_id = stale.replica();
    assert_eq!(stale.adopt(&second).unwrap(), Adopted::Resynchronised);
    drop(stale);
    let stale = Store::open(dir.path()).unwrap();
    assert_ne!(stale.replica(), old_id);
    add(&stale, "kept", 10);
    exchange(&member, &stale);
    assert_eq!(["deleted", "kept", "unsent"].map(|key| counter(&member, key)), [None, Some(12), Some(3)]);
}

#[test]
fn an_acknowledgement_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    add(&store, "n", 1);
    let checkpoint = store.propose();
    assert!(store.acknowledge(&checkpoint).unwrap());
    add(&store, "later", 1);
    drop(store);
    let store = Store::open(dir.path()).unwrap();
    assert_eq!(store.adopt(&checkpoint).unwrap(), Adopted::Collected { tombstones: 0 });
    assert_eq!(store.keys(), 2);
}

#[test]
fn an_extreme_epoch_changes_nothing() {
    let store = Store::in_memory(1);
    add(&store, "n", 1);
    let extreme = Checkpoint { epoch: u64::MAX, ..store.propose() };
    assert!(!store.acknowledge(&extreme).unwrap());
    assert_matches!(store.adopt(&extreme), Err(StoreError::OtherEpoch { .. }));
    assert_eq!((store.epoch(), store.keys()), (0, 1));
}
