//! Tests of the store, and their helpers.

mod checkpoints;
mod clocks;
mod files;
mod logs;
mod search;
mod writes;

use std::assert_matches;

use super::*;
use crate::crdt::{Operation, Value, Vector};

const NOW: u64 = 1_700_000_000_000;

fn add(store: &Store, key: &str, amount: i64) {
    store.write(key, Operation::Add(amount), None, NOW).unwrap();
}

fn pattern(values: &[f32]) -> Operation {
    let vector = Vector::round(values, None, None).unwrap();
    Operation::Pattern { vector, confidence: 0.5, citations: vec!["source".to_owned()] }
}

fn counter(store: &Store, key: &str) -> Option<i128> {
    match store.get(key)?.value()? {
        Value::Counter(total) => Some(total),
        other => panic!("{key} holds {other:?}"),
    }
}

fn entries(store: &Store) -> Vec<(String, Entry)> {
    store.read().entries().map(|(key, entry)| (key.to_owned(), entry.clone())).collect()
}

/// Merges each store into the other.
fn exchange(left: &Store, right: &Store) {
    left.merge_from(right.epoch(), entries(right), NOW).unwrap();
    right.merge_from(left.epoch(), entries(left), NOW).unwrap();
    assert_eq!(left.root(), right.root());
}

fn take_checkpoint(members: &[&Store]) -> Checkpoint {
    let checkpoint = members[0].propose();
    members.iter().for_each(|store| assert!(store.acknowledge(&checkpoint).unwrap()));
    for store in members {
        assert_matches!(store.adopt(&checkpoint).unwrap(), Adopted::Collected { .. });
    }
    checkpoint
}
