//! Trimming logs, and the feed of changes.

use super::*;
use crate::crdt::{Kind, LogItem, MAX_LOG_BYTES, Trim};

fn append(store: &Store, value: u8, at_ms: u64) {
    store.write("log", Operation::Append(vec![value]), None, at_ms).unwrap();
}

fn items(store: &Store) -> Vec<LogItem> {
    match store.get("log").and_then(|entry| entry.value()) {
        Some(Value::Log(items)) => items,
        _ => Vec::new(),
    }
}

fn values(store: &Store) -> Vec<u8> {
    items(store).iter().map(|item| item.value[0]).collect()
}

#[test]
fn a_trim_removes_the_oldest_items_everywhere_but_none_that_it_has_not_seen() {
    let (here, there) = (Store::in_memory(1), Store::in_memory(2));
    // In turns, so that the order of the items is not that of their cells.
    (0..6).for_each(|n| append([&here, &there][usize::from(n % 2)], n, NOW + u64::from(n)));
    exchange(&here, &there);
    let late = Store::in_memory(3);
    append(&late, 9, NOW - 1);
    let second = items(&here)[1].position();
    assert_eq!(second.to_string().parse(), Ok(second));
    here.trim("log", Trim::Through(second), NOW).unwrap();
    assert_eq!(values(&here), [2, 3, 4, 5]);
    assert_eq!(here.trim("log", Trim::Through(second), NOW).unwrap().delta, None);
    there.trim("log", Trim::Keep(3), NOW).unwrap();
    exchange(&here, &late);
    exchange(&here, &there);
    assert_eq!(values(&there), [9, 3, 4, 5]);
    let foreign = Store::in_memory(4);
    append(&foreign, 0, NOW + 9);
    assert!(here.trim("log", Trim::Through(items(&foreign)[0].position()), NOW).is_err());
    add(&here, "count", 1);
    assert!(here.trim("count", Trim::Keep(0), NOW).unwrap_err().to_string().contains("holds a counter"));
}

#[test]
fn a_full_log_takes_appends_once_it_is_trimmed_and_stays_so_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let large = |store: &Store| store.write("log", Operation::Append(vec![1; MAX_LOG_BYTES / 20]), None, NOW);
    assert_eq!((0..20).take_while(|_| large(&store).is_ok()).count(), 19);
    store.trim("log", Trim::Keep(2), NOW).unwrap();
    take_checkpoint(&[&store]);
    assert!(store.statistics().bytes < MAX_LOG_BYTES as u64 / 9);
    drop(store);
    let store = Store::open(dir.path()).unwrap();
    large(&store).unwrap();
    assert_eq!(items(&store).len(), 3);
}

#[test]
fn the_feed_has_each_change_once_or_says_that_some_were_missed() {
    let (here, there) = (Store::in_memory(1), Store::in_memory(2));
    add(&here, "a/before", 1);
    let start = here.read().changes(None, "", 9).next;
    add(&here, "a/1", 1);
    add(&here, "b", 1);
    add(&there, "a/2", 1);
    exchange(&here, &there);
    exchange(&here, &there);
    here.delete("a/1", NOW).unwrap();
    take_checkpoint(&[&here]);
    let (mut next, mut seen) = (start, Vec::new());
    for _ in 0..3 {
        let page = here.read().changes(Some(next.to_string().parse().unwrap()), "a/", 2);
        assert!(!page.missed);
        seen.extend(page.changed.into_iter().map(|change| (change.generation, change.key, change.kind)));
        next = page.next;
    }
    assert_eq!(
        seen,
        [(2, "a/1".into(), None), (4, "a/2".into(), Some(Kind::Counter)), (5, "a/1".into(), None)]
    );

    assert!(there.read().changes(Some(start), "", 9).missed);
    let write = |n| Write { key: format!("{n}"), operation: Operation::Add(1), idempotency_key: None };
    assert!(here.write_all((0..10_000).map(write).collect(), NOW).iter().all(Result::is_ok));
    assert!(here.read().changes(Some(start), "", 9).missed);
    assert_eq!(here.read().changes(Some(next), "", 1).changed[0].key, "0");
}
