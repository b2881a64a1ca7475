//! The tree of an earlier height, which is not kept: its hashes are computed from the leaves.

use super::nodes::{EMPTY_HASH, Leaf, branch_hash, leaf_hash, value_hash};
use super::page::SECTOR_DEPTH;
use super::path::bit;
use super::proof::StateProof;
use crate::primitives::hash::{Hash, sha256};
use crate::primitives::ids::Height;

/// A leaf, or the hash of a whole sector with several. The first field is the way to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PastNode(Hash, Below);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Below {
    Value(Hash),
    Sector(Hash),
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
            _ => Self(leaves[0].0, Below::Sector(hash(leaves, SECTOR_DEPTH))),
        };
        leaves.chunk_by(|a, b| a.sector() == b.sector()).map(sector).collect()
    }

    /// Proves what sorted nodes say of a key, whose sector must be given as leaves. `None` if that is not `present`.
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

fn split(nodes: &[PastNode], depth: usize) -> [&[PastNode]; 2] {
    nodes.split_at(nodes.partition_point(|node| !bit(&node.0, depth))).into()
}

fn hash(nodes: &[PastNode], depth: usize) -> Hash {
    match nodes {
        [] => EMPTY_HASH,
        [PastNode(key_hash, Below::Value(value_hash))] => leaf_hash(key_hash, value_hash),
        [PastNode(_, Below::Sector(hash))] if depth == SECTOR_DEPTH => *hash,
        _ => {
            let [left, right] = split(nodes, depth).map(|half| hash(half, depth + 1));
            branch_hash(&left, &right)
        }
    }
}
