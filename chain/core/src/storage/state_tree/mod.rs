//! The state tree: a Merkle tree over all keys and values, whose root is in each block header.
//!
//! It is a compact binary trie over the SHA-256 of the keys: a subtree with one key is that key's leaf, and a subtree
//! with none is empty. The root therefore depends only on the contents, not on the insertion order. With `‖` for
//! concatenation:
//!
//! ```text
//! leaf    SHA-256(0x00 ‖ SHA-256(key) ‖ value hash)     value hash = SHA-256(tag ‖ height ‖ value)
//! branch  SHA-256(0x01 ‖ left ‖ right)
//! empty   32 zero bytes
//! ```
//!
//! Only the tree at the tip is kept. It is updated in memory and periodically saved, with its height, to
//! [`Keyspace::Tree`](crate::index::Keyspace::Tree). Replaying the blocks above that height brings it up to date.

mod nodes;
mod page;
mod path;
mod proof;
mod segments;
#[cfg(test)]
mod tests;
mod update;

pub use nodes::value_hash;
use nodes::{Node, Nodes, Slot};
use page::corrupt;
use path::{Path, bit};
pub use proof::{ProofError, StateProof};

use crate::model::changeset::Changeset;
use crate::primitives::hash::sha256;
use crate::primitives::ids::{Height, StateRoot};
use crate::storage::index::{IndexError, IndexOp, Lookup};
use crate::storage::thresholds::StorageThresholds;

/// What an operation adds to the lag besides its bytes: its way through the tree takes as long as hashing so many.
const OPERATION_BYTES: usize = 1_024;

/// The tree after some block; by default after genesis. What it does not have in memory is in the index, as it was saved.
#[derive(Debug, Default)]
pub(crate) struct StateTree {
    height: Height,
    nodes: Nodes,
    /// Pages that the index may have and the tree has lost since it was saved.
    removed: Vec<Path>,
    lag_bytes: usize,
    /// The number of trees that divide the memory budget; 0 counts as 1.
    memory_shares: usize,
}

impl StateTree {
    /// The tree as it was saved last.
    pub(crate) fn saved_in(index: &dyn Lookup) -> Result<Self, IndexError> {
        let mut tree = Self::default();
        tree.height = page::load_root(&mut tree.nodes, index)?;
        Ok(tree)
    }

    pub(crate) fn with_memory_shares(self, memory_shares: usize) -> Self {
        Self { memory_shares, ..self }
    }

    fn is_over_budget(&self) -> bool {
        self.nodes.bytes() >= StorageThresholds::get().tree_bytes / self.memory_shares.max(1)
    }

    /// The height of the last block that was applied to it.
    pub(crate) const fn height(&self) -> Height {
        self.height
    }

    pub(crate) fn root(&self) -> StateRoot {
        StateRoot(*self.nodes.hash(Slot::ROOT))
    }

    /// This tree, if it has the root that a block has for it.
    pub(crate) fn checked(self, root: StateRoot) -> Result<Self, IndexError> {
        if self.root() == root { Ok(self) } else { Err(corrupt(page::ROOT_KEY.to_vec())) }
    }

    /// The tree after the next block, which has this height and these changesets.
    pub(crate) fn apply(
        mut self,
        index: &dyn Lookup,
        height: Height,
        changesets: &[Changeset],
    ) -> Result<Self, IndexError> {
        let operations = changesets.iter().flat_map(Changeset::transactions);
        let changes = operations.map(|operation| update::Change {
            key_hash: sha256(&[operation.key().as_bytes()]),
            value_hash: operation.written().map(|value| value_hash(height, &value)),
        });
        let changes: Vec<_> = changes.collect();
        self.lag_bytes += changes.len() * OPERATION_BYTES;
        self.lag_bytes += changesets.iter().map(Changeset::encoded_len).sum::<usize>();
        self.removed.extend(update::apply(&mut self.nodes, index, changes)?);
        self.height = height;
        Ok(self)
    }

    /// What the index has to write, in one batch, to have this tree. Where it does not, the tree is of no use any more.
    pub(crate) fn save(&mut self) -> Vec<IndexOp> {
        if std::mem::take(&mut self.lag_bytes) == 0 {
            return Vec::new();
        }
        // First, as there may be a new page where one was removed.
        let mut ops: Vec<_> = self.removed.drain(..).map(page::delete).collect();
        page::save(&mut self.nodes, self.height, &mut ops);
        if self.is_over_budget() {
            self.nodes = self.nodes.root_alone();
        }
        ops
    }

    /// As [`save`](Self::save) where the tree in the index lags too far or this one takes too much memory; else nothing.
    pub(crate) fn save_if_due(&mut self) -> Vec<IndexOp> {
        let is_due = self.lag_bytes >= StorageThresholds::get().tree_lag_bytes || self.is_over_budget();
        if is_due { self.save() } else { Vec::new() }
    }

    /// Proves what the tree says of a key. `present` is the value the state has for it and the height of the block
    /// that wrote it: a tree that says otherwise is corrupt.
    pub(crate) fn prove(
        &self,
        index: &dyn Lookup,
        key: &[u8],
        present: Option<(Height, Vec<u8>)>,
    ) -> Result<StateProof, IndexError> {
        let key_hash = sha256(&[key]);
        let (mut nodes, mut slot, mut siblings) = (&self.nodes, Slot::ROOT, Vec::new());
        // A page that is read for a question is not kept.
        let mut read;
        let end = loop {
            match nodes.node(slot) {
                Node::Empty => break None,
                Node::Leaf(leaf) => break Some(*nodes.leaf(leaf)),
                Node::Branch { branch, .. } => {
                    let goes_right = bit(&key_hash, siblings.len());
                    siblings.push(*nodes.hash(branch.child(!goes_right)));
                    slot = branch.child(goes_right);
                }
                Node::Saved => {
                    read = Nodes::saved(*nodes.hash(slot));
                    page::load(&mut read, Slot::ROOT, index, Path::above(&key_hash, siblings.len()))?;
                    (nodes, slot) = (&read, Slot::ROOT);
                }
            }
        };
        let path = Path::above(&key_hash, siblings.len());
        StateProof::new(end, key_hash, present, siblings).ok_or_else(|| corrupt(path.to_key()))
    }
}
