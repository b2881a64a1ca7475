//! Tests of search through a store.

use std::assert_matches;

use tensor_kernels::Metric;

use crate::crdt::{Operation, Vector};
use crate::store::{Duplicate, SearchError, Store};

const NOW: u64 = 1_000;

fn put(store: &Store, key: &str, values: &[f32]) {
    let vector = Vector::round(values, Some(0.0), None).unwrap();
    store
        .write(key, Operation::Pattern { vector, confidence: 0.5, citations: Vec::new() }, None, NOW)
        .unwrap();
}

fn copy(from: &Store, to: &Store, key: &str) {
    to.merge(vec![(key.into(), from.get(key).unwrap())], NOW).unwrap();
}

fn nearest(store: &Store, query: &[f32], k: usize) -> Vec<String> {
    store.nearest(query, Metric::Cosine, k).unwrap().into_iter().map(|neighbor| neighbor.key).collect()
}

#[test]
fn search_follows_writes_and_deletions() {
    let store = Store::in_memory(1);
    assert!(nearest(&store, &[1.0, 0.0], 5).is_empty());
    put(&store, "east", &[1.0, 0.0]);
    put(&store, "north", &[0.0, 1.0]);
    put(&store, "moves", &[1.0, 1.0]);
    store.write("counter", Operation::Add(1), None, NOW).unwrap();
    assert_eq!(nearest(&store, &[1.0, 0.0], 5), ["east", "moves", "north"]);
    put(&store, "moves", &[1.0, 1.0, 1.0]);
    store.delete("east", NOW).unwrap();
    assert_eq!(nearest(&store, &[1.0, 0.0], 5), ["north"]);
    assert_eq!(nearest(&store, &[1.0, 0.0, 0.0], 5), ["moves"]);
    assert_eq!(
        store.nearest(&[1.0], Metric::L2, 1),
        Err(SearchError::Dimension { got: 1, stored: vec![2, 3] })
    );
    assert_eq!(store.nearest(&[1.0, 0.0], Metric::L2, 0), Err(SearchError::Limit(0)));
    assert_matches!(store.nearest(&[f32::NAN, 0.0], Metric::L2, 1), Err(SearchError::Query(_)));
    ["north", "moves"].into_iter().for_each(|key| drop(store.delete(key, NOW).unwrap()));
    assert!(nearest(&store, &[1.0, 0.0], 5).is_empty());
}

#[test]
fn ties_do_not_depend_on_the_order_of_arrival() {
    let (a, b) = (Store::in_memory(1), Store::in_memory(2));
    let keys: Vec<_> = (0..20).map(|i| format!("same-{i}")).collect();
    keys.iter().for_each(|key| put(&a, key, &[1.0, 2.0]));
    for (i, key) in keys.iter().rev().enumerate() {
        copy(&a, &b, key);
        assert_eq!(nearest(&b, &[1.0, 0.0], 20).len(), i + 1);
    }
    assert_eq!(nearest(&a, &[1.0, 0.0], 3), nearest(&b, &[1.0, 0.0], 3));
}

#[test]
fn duplicates_are_listed_once_with_the_most_similar_first() {
    let store = Store::in_memory(1);
    for i in 0..100_u8 {
        let (sin, cos) = (f32::from(i) * 0.05).sin_cos();
        put(&store, &format!("spoke-{i:02}"), &[cos, sin]);
    }
    put(&store, "copy", &[2.0, 0.0]);
    let found = store.duplicates("0.998".parse().unwrap(), 1_000).unwrap();
    assert_eq!(found.len(), 99 + 2, "neighbouring spokes, and the copy with the first two");
    assert_eq!(found[0], Duplicate { left: "copy".into(), right: "spoke-00".into(), score: 1.0 });
    assert_eq!(store.duplicates("0.998".parse().unwrap(), 3).unwrap(), found[..3]);
    assert_eq!(store.duplicates("0".parse().unwrap(), 3), Err(SearchError::Threshold));
}

#[test]
fn conflicts_are_listed_until_they_are_resolved() {
    let (a, b) = (Store::in_memory(1), Store::in_memory(2));
    for (key, theirs) in [("opposite", [-1.0, 0.0]), ("orthogonal", [0.0, 1.0]), ("similar", [1.0, 0.1])] {
        put(&a, key, &[1.0, 0.0]);
        put(&b, key, &theirs);
        copy(&b, &a, key);
    }
    let keys = |after, limit| a.conflicts(after, limit).into_iter().map(|(key, _)| key).collect::<Vec<_>>();
    assert_eq!(keys(None, 1), ["opposite"]);
    assert_eq!(keys(Some("opposite"), 9), ["orthogonal"]);
    a.write("opposite", Operation::Resolve { keep: None }, None, NOW).unwrap();
    a.delete("orthogonal", NOW).unwrap();
    assert!(keys(None, 9).is_empty());
}

#[test]
fn a_reopened_store_finds_its_patterns() {
    let dir = tempfile::tempdir().unwrap();
    put(&Store::open(dir.path()).unwrap(), "kept", &[1.0, 0.0]);
    assert_eq!(nearest(&Store::open(dir.path()).unwrap(), &[1.0, 0.0], 1), ["kept"]);
}
