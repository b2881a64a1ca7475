//! The tree of an earlier height, which is not kept: its hashes are computed from its leaves, and from those subtrees
//! of the present tree that have not changed since.

use std::collections::BTreeMap;

use super::StateTree;
use super::nodes::{EMPTY_HASH, Leaf, Node, Nodes, Slot, branch_hash, leaf_hash, value_hash};
use super::page::{self, SECTOR_DEPTH};
use super::path::{Path, bit};
use super::proof::StateProof;
use crate::primitives::hash::{Hash, sha256};
use crate::primitives::ids::Height;
use crate::storage::index::{IndexError, Lookup};

/// A leaf, or the hash of a whole subtree with several. The first field is the way to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PastNode(Hash, Below);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Below {
    Value(Hash),
    /// With its depth.
    Subtree(u8, Hash),
}

impl PastNode {
    pub(crate) fn leaf(key: &str, written_at: Height, value: &[u8]) -> Self {
        Self(sha256(&[key.as_bytes()]), Below::Value(value_hash(written_at, value)))
    }

    pub(crate) fn sector_of(key: &str) -> u8 {
        sha256(&[key.as_bytes()])[0]
    }

    pub(crate) const fn sector(&self) -> u8 {
        self.0[0]
    }

    /// One node for each sector of these sorted leaves.
    pub(crate) fn sectors(leaves: &[Self]) -> Vec<Self> {
        let sector = |leaves: &[Self]| match *leaves {
            [only] => only,
            _ => Self(leaves[0].0, Below::Subtree(SECTOR_DEPTH as u8, hash(leaves, SECTOR_DEPTH))),
        };
        leaves.chunk_by(|a, b| a.sector() == b.sector()).map(sector).collect()
    }

    /// Proves what sorted nodes say of a key, which must be in none of their subtrees. `None` if that is not `present`.
    pub(crate) fn prove(
        mut nodes: &[Self],
        key: &str,
        present: Option<(Height, Vec<u8>)>,
    ) -> Option<StateProof> {
        let (key_hash, mut siblings) = (sha256(&[key.as_bytes()]), Vec::new());
        let end = loop {
            match *nodes {
                [] => break None,
                [Self(key_hash, Below::Value(value_hash))] => break Some(Leaf { key_hash, value_hash }),
                _ => {}
            }
            let depth = siblings.len();
            let (halves, side) = (split(nodes, depth), usize::from(bit(&key_hash, depth)));
            siblings.push(hash(halves[1 - side], depth + 1));
            nodes = halves[side];
        };
        StateProof::new(end, key_hash, present, siblings)
    }
}

/// What some keys held at an earlier height: by the hash of the key, that of the value.
#[derive(Debug, Clone, Default)]
pub(crate) struct PastValues(pub(super) BTreeMap<Hash, Option<Hash>>);

impl PastValues {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn contains(&self, key: &str) -> bool {
        self.0.contains_key(&sha256(&[key.as_bytes()]))
    }

    /// `written` is the value with the height of its block, or `None` if the key was absent.
    pub(crate) fn insert(&mut self, key: &str, written: Option<(Height, &[u8])>) {
        self.0.insert(sha256(&[key.as_bytes()]), written.map(|(height, value)| value_hash(height, value)));
    }
}

impl StateTree {
    /// What the keys that were written since a height held then, unless the tree has forgotten some.
    pub(crate) fn recent_values(&self, height: Height) -> Option<PastValues> {
        self.undo.values_at(height)
    }

    /// The unsorted nodes that prove `key` in the tree in which some keys have their `past` values instead.
    pub(crate) fn past_nodes(
        &self,
        index: &dyn Lookup,
        key: &str,
        past: &PastValues,
    ) -> Result<Vec<PastNode>, IndexError> {
        let mut opened: Vec<Hash> = past.0.keys().copied().chain([sha256(&[key.as_bytes()])]).collect();
        opened.sort();
        let mut nodes = Vec::new();
        collect(index, &self.nodes, (Slot::ROOT, Path::ROOT), &opened, &mut nodes)?;
        nodes.retain(|node| !past.0.contains_key(&node.0));
        nodes.extend(past.0.iter().filter_map(|(key, value)| Some(PastNode(*key, Below::Value((*value)?)))));
        Ok(nodes)
    }
}

/// Adds what is below a slot to `found`. It descends only towards the sorted key hashes in `opened`.
fn collect(
    index: &dyn Lookup,
    nodes: &Nodes,
    (slot, path): (Slot, Path),
    opened: &[Hash],
    found: &mut Vec<PastNode>,
) -> Result<(), IndexError> {
    match nodes.node(slot) {
        Node::Empty => {}
        Node::Leaf(leaf) => {
            let Leaf { key_hash, value_hash } = *nodes.leaf(leaf);
            found.push(PastNode(key_hash, Below::Value(value_hash)));
        }
        // The depth of a branch is below 256.
        _ if opened.is_empty() => {
            found.push(PastNode(path.bits(), Below::Subtree(path.depth() as u8, *nodes.hash(slot))))
        }
        Node::Branch { branch, .. } => {
            let (left, right) = opened.split_at(opened.partition_point(|key| !bit(key, path.depth())));
            for (is_right, opened) in [(false, left), (true, right)] {
                collect(index, nodes, (branch.child(is_right), path.child(is_right)), opened, found)?;
            }
        }
        Node::Saved => {
            let mut read = Nodes::saved(*nodes.hash(slot));
            page::load(&mut read, Slot::ROOT, index, path)?;
            collect(index, &read, (Slot::ROOT, path), opened, found)?;
        }
    }
    Ok(())
}

fn split(nodes: &[PastNode], depth: usize) -> [&[PastNode]; 2] {
    nodes.split_at(nodes.partition_point(|node| !bit(&node.0, depth))).into()
}

fn hash(nodes: &[PastNode], depth: usize) -> Hash {
    match nodes {
        [] => EMPTY_HASH,
        [PastNode(key_hash, Below::Value(value_hash))] => leaf_hash(key_hash, value_hash),
        [PastNode(_, Below::Subtree(own, hash))] if depth == usize::from(*own) => *hash,
        _ => {
            let [left, right] = split(nodes, depth).map(|half| hash(half, depth + 1));
            branch_hash(&left, &right)
        }
    }
}
