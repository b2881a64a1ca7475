//! Local writes, merges and limits.

use std::assert_matches;

use super::*;
use crate::crdt::CrdtError;

fn write(key: &str, operation: Operation, idempotency_key: Option<&str>) -> Write {
    Write { key: key.to_owned(), operation, idempotency_key: idempotency_key.map(str::to_owned) }
}

#[test]
fn a_batch_is_one_commit_whose_writes_see_each_other_and_fail_alone() {
    let store = Store::in_memory(1);
    let writes = vec![
        write("n", Operation::Add(1), Some("first")),
        write("n", Operation::Add(1), Some("first")),
        write("n", Operation::Add(2), Some("first")),
        write("n", Operation::Set(vec![1]), Some("second")),
        write("n", Operation::Add(10), Some("second")),
        write("", Operation::Add(1), None),
        write("n", Operation::Add(1), Some("")),
    ];
    let outcomes = store.write_all(writes, NOW);
    assert_matches!(
        outcomes[..],
        [
            Ok(Written { delta: Some(_), repeated: false }),
            Ok(Written { delta: None, repeated: true }),
            Err(StoreError::IdempotencyKeyReused),
            Err(StoreError::Rejected(CrdtError::WrongType { .. })),
            Ok(Written { delta: Some(_), repeated: false }),
            Err(StoreError::InvalidKey(_)),
            Err(StoreError::InvalidIdempotencyKey),
        ],
        "{outcomes:?}"
    );
    assert_eq!(counter(&store, "n"), Some(11));
    assert_eq!((store.statistics().writes, store.statistics().commits), (2, 1));
}

#[test]
fn writers_that_wait_together_share_one_commit() {
    let store = Store::in_memory(1);
    std::thread::scope(|scope| {
        let busy = store.committer().unwrap();
        for _ in 0..8 {
            scope.spawn(|| add(&store, "n", 1));
        }
        while store.queue.lock().unwrap().len() < 8 {
            std::thread::yield_now();
        }
        assert_eq!(store.keys(), 0, "a reader neither waits for the writer nor sees queued writes");
        drop(busy);
    });
    assert_eq!((counter(&store, "n"), store.statistics().commits), (Some(8), 1));
}

#[test]
fn a_retried_deletion_spares_later_writes() {
    let store = Store::in_memory(1);
    store.write("n", Operation::Delete, Some("once"), NOW).unwrap();
    assert_eq!(store.get("n"), None);
    add(&store, "n", 4);
    assert!(store.write("n", Operation::Delete, Some("once"), NOW).unwrap().repeated);
    assert_eq!(counter(&store, "n"), Some(4));
}

#[test]
fn a_merge_reports_news_and_counts_what_it_refuses() {
    let (store, peer) = (Store::in_memory(1), Store::in_memory(2));
    let delta = |key, now_ms| peer.write(key, Operation::Set(vec![1]), None, now_ms).unwrap().delta.unwrap();
    let good = ("good".to_owned(), delta("good", NOW));
    let bad = vec![(String::new(), good.1.clone()), ("ahead".to_owned(), delta("ahead", NOW + 61_000))];
    let merged = store.merge(vec![good.clone(), good.clone()], NOW).unwrap();
    assert_eq!(merged, Merged { changed: vec![good], unchanged: 1, refused: 0 });

    let root = store.root();
    assert_eq!(store.merge(bad, NOW).unwrap().refused, 2);
    let statistics = store.statistics();
    assert_eq!((store.root(), statistics.refused, statistics.refused_stamps), (root, 2, 1));
}

#[test]
fn a_full_store_takes_deletions_and_has_room_after_them() {
    let store = Store { max_bytes: 1_000, ..Store::in_memory(1) };
    store.write("large", Operation::Set(vec![0; 1_000]), None, NOW).unwrap();
    let refused = store.write("n", Operation::Add(1), None, NOW);
    assert_matches!(refused, Err(StoreError::Full { limit: 1_000 }));

    let peer = Store::in_memory(2);
    add(&peer, "theirs", 1);
    exchange(&store, &peer);
    store.delete("large", NOW).unwrap();
    add(&store, "n", 1);
    assert_eq!(store.keys(), 2);
}

#[test]
fn a_range_keeps_to_its_prefix_and_starts_after_its_cursor() {
    let store = Store::in_memory(1);
    ["a", "b", "b/1", "b/2", "c"].iter().for_each(|key| add(&store, key, 1));
    let state = store.read();
    let keys = |after| state.range("b", after).map(|(key, _)| key).collect::<Vec<_>>();
    assert_eq!(keys(None), ["b", "b/1", "b/2"]);
    assert_eq!(keys(Some("0")), ["b", "b/1", "b/2"]);
    assert_eq!(keys(Some("b")), ["b/1", "b/2"]);
    assert!(keys(Some("z")).is_empty());
}

#[test]
fn a_write_that_waits_for_a_scan_does_not_block_readers() {
    let store = Store::in_memory(1);
    std::thread::scope(|scope| {
        store.scan(|_| {
            scope.spawn(|| add(&store, "n", 1));
            // The queue is emptied only by a writer that has got past the committer's lock.
            while store.queue.lock().unwrap().is_empty() {
                assert!(store.try_root().is_some(), "the writer waits for the state's lock");
                std::thread::yield_now();
            }
            assert!(store.try_root().is_some());
        });
    });
    assert_eq!(counter(&store, "n"), Some(1));
}
