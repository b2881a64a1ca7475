//! What a walk relies on in the Merkle tree.

use tensor_chain::hash::{Hash, sha256};
use tensor_gossip::merkle::{DEPTH, Position, Tree};

fn leaves(numbers: impl Iterator<Item = u8>) -> impl Iterator<Item = (String, Option<Hash>)> {
    numbers.map(|n| (format!("k{n}"), Some([n; 32])))
}

fn tree_of(numbers: impl Iterator<Item = u8>) -> Tree {
    let mut tree = Tree::default();
    tree.update(leaves(numbers));
    tree
}

/// The nodes whose hashes differ, level by level.
fn differences(a: &Tree, b: &Tree) -> Vec<Position> {
    let mut found = vec![Position::ROOT];
    let mut next = 0;
    while let Some(&position) = found.get(next) {
        found.extend(a.differing(position, 1, &b.fingerprints(position, 1)));
        next += 1;
    }
    found
}

#[test]
fn updating_key_by_key_gives_the_tree_that_is_built_at_once() {
    let mut tree = Tree::default();
    for leaf in leaves(1..=100) {
        let before = tree.root();
        tree.update([leaf]);
        assert_ne!(tree.root(), before);
    }
    assert_eq!(tree, tree_of(1..=100));
}

#[test]
fn the_root_depends_on_neither_order_nor_history() {
    let mut tree = tree_of((1..=101).rev());
    tree.update(leaves(1..=50).chain([("k101".to_owned(), None)]));
    assert_eq!(tree.root(), tree_of(1..=100).root());
}

#[test]
fn a_key_has_the_same_bucket_on_every_machine() {
    let hash = sha256(&[b"tensor-chain/v1/crdt-key\0pattern-1"]);
    let child = |position: Position, digit: u8| position.children().nth(digit.into()).unwrap();
    let bucket =
        [hash[0] >> 4, hash[0] & 15, hash[1] >> 4, hash[1] & 15].into_iter().fold(Position::ROOT, child);
    assert_eq!(Position::of_key("pattern-1"), bucket);
}

#[test]
fn an_update_changes_one_node_on_each_level() {
    let changed = differences(&tree_of(1..=200), &tree_of(1..=201));
    assert!(changed.iter().map(|position| position.level()).eq(0..=DEPTH));
}

#[test]
fn descending_finds_exactly_the_buckets_that_differ() {
    let mut found = differences(&tree_of(1..=200), &tree_of(2..=201));
    found.retain(|position| position.is_bucket());
    let mut expected = ["k1", "k201"].map(Position::of_key);
    expected.sort();
    assert_eq!(found, expected);
}
