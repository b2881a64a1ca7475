//! Tests that the tree depends on its contents alone and leads to each difference.

use super::*;

fn leaf(i: u32, version: u8) -> (String, Option<Hash>) {
    (format!("key-{i}"), Some(LEAF.hash(&[&i.to_le_bytes(), &[version]])))
}

fn tree(keys: std::ops::Range<u32>) -> Tree {
    let mut tree = Tree::default();
    tree.update(keys.map(|i| leaf(i, 0)));
    tree
}

#[test]
fn any_history_with_the_same_contents_gives_the_same_tree() {
    let mut other = Tree::default();
    for i in (0..300).rev() {
        other.update([leaf(i, 1)]);
        other.update([if i < 200 { leaf(i, 0) } else { (leaf(i, 0).0, None) }]);
    }
    assert!(other == tree(0..200) && other.len() == 200);
    other.update((0..300).map(|i| (leaf(i, 0).0, None)));
    assert!(other == Tree::default() && other.root() == EMPTY);
}

#[test]
fn an_update_changes_one_hash_on_each_level() {
    let before = tree(0..500);
    let mut after = before.clone();
    after.update([leaf(7, 1)]);
    let changed = after.hashes.keys().filter(|&&position| before.hash(position) != after.hash(position));
    assert_eq!(changed.map(|position| position.level()).collect::<Vec<_>>(), [0, 1, 2, 3, 4]);
}

#[test]
fn a_walk_reaches_exactly_the_buckets_that_differ() {
    let (ours, mut theirs) = (tree(0..2_000), tree(1..2_001));
    theirs.update([leaf(500, 1)]);
    let mut open = vec![Position::ROOT];
    for _ in 0..DEPTH {
        open = open.into_iter().flat_map(|at| ours.differing(at, 9, &theirs.fingerprints(at, 9))).collect();
    }
    let expected = BTreeSet::from(["key-0", "key-500", "key-2000"].map(Position::of_key));
    assert_eq!(open, Vec::from_iter(expected));
    assert_ne!(fingerprint(1, &ours.root()), fingerprint(2, &ours.root()));
}

#[test]
fn the_children_of_a_node_share_out_its_leaves() {
    let tree = tree(0..1_000);
    let by_child = Position::ROOT.children().flat_map(|child| tree.leaves(child));
    assert!(by_child.eq(tree.leaves(Position::ROOT)));
    assert_eq!(tree.leaves(Position::ROOT).count(), 1_000);
    assert!(tree.leaves(Position::of_key("key-3")).any(|leaf| &*leaf.key == "key-3"));
}

#[test]
fn positions_outside_the_tree_are_refused() {
    for bytes in [[0, 1, 0], [1, 16, 0], [5, 0, 0], [255, 255, 255]] {
        assert!(Position::from_bytes(&bytes).is_err());
    }
    assert!(Position::from_bytes(&[4, 255, 255]).unwrap().is_bucket());
}
