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
//! Only the tree at the tip is kept. It is updated in memory, and saved to
//! [`Keyspace::Tree`](crate::index::Keyspace::Tree) one sector after the other, a little with every block. Replaying
//! the blocks above the lowest sector's height brings it up to date: a sector that has some of their writes already
//! ends with the same last ones.

mod nodes;
mod page;
mod past;
mod path;
mod proof;
mod segments;
#[cfg(test)]
mod tests;
mod undo;
mod update;

pub use nodes::value_hash;
use nodes::{Node, Nodes, Slot, value_hashes};
use page::corrupt;
pub(crate) use past::{PastNode, PastValues};
use path::{Path, bit};
pub use proof::{ProofError, StateProof};
use undo::UndoLog;
pub(crate) use update::Change;

use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::primitives::hash::{sha256, sha256_of_each};
use crate::primitives::ids::{Height, StateRoot};
use crate::storage::index::{IndexError, IndexOp, Lookup, MemoryIndex};
use crate::storage::thresholds::StorageThresholds;

/// The fixed replay cost of an operation, in bytes: updating the tree takes as long as hashing this many.
const OPERATION_BYTES: usize = 1_024;
/// A small tree is cheap to save, so it lags by only this many bytes, or a few times its own.
const LEAST_LAG_BYTES: usize = 32 << 20;
pub(crate) const SECTORS: usize = 1 << page::SECTOR_DEPTH;

/// The tree after some block; by default after genesis. What it does not have in memory is in the index, as it was
/// saved.
#[derive(Debug)]
pub(crate) struct StateTree {
    height: Height,
    nodes: Nodes,
    sectors: Vec<Sector>,
    /// The sector that was saved longest ago.
    next: u8,
    /// Bytes of changesets for which no sector has been saved yet.
    lag_bytes: usize,
    /// The number of trees that divide the memory budget; 0 counts as 1.
    memory_shares: usize,
    undo: UndoLog,
}

/// The keys whose hashes start with one byte.
#[derive(Debug, Clone, Default)]
struct Sector {
    saved_at: Height,
    is_changed: bool,
    /// Pages that the index may have and the sector has lost since it was saved.
    removed: Vec<Path>,
}

impl Default for StateTree {
    fn default() -> Self {
        Self::empty_at(Height::GENESIS)
    }
}

impl StateTree {
    /// A tree of no keys, to be [filled](Self::fill) with those of a height.
    pub(crate) fn empty_at(height: Height) -> Self {
        let sectors = vec![Sector { saved_at: height, ..Sector::default() }; SECTORS];
        Self {
            height,
            nodes: Nodes::default(),
            sectors,
            next: 0,
            lag_bytes: 0,
            memory_shares: 0,
            undo: UndoLog::since(height),
        }
    }

    /// The tree as the index has it. Its root is that of a block only once the blocks above its height are applied.
    /// [`save`](Self::save) must come before any partial save.
    pub(crate) fn saved_in(index: &dyn Lookup) -> Result<Self, IndexError> {
        let mut nodes = Nodes::default();
        let (height, was_whole) = page::load_sectors(&mut nodes, index)?;
        let mut tree = Self { nodes, ..Self::empty_at(height) };
        for (number, sector) in (0..=u8::MAX).zip(&mut tree.sectors).filter(|_| was_whole) {
            sector.is_changed = true;
            sector.removed = [0, 4].map(|depth| Path::above(&[number; 32], depth)).into();
        }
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
    pub(crate) fn checked(mut self, root: StateRoot) -> Result<Self, IndexError> {
        // A replay finds later values in the sectors that were saved later.
        self.undo = UndoLog::since(self.height);
        if self.root() == root { Ok(self) } else { Err(corrupt(page::ROOT_KEY.to_vec())) }
    }

    /// The tree after the next block, which has this height and these changesets.
    pub(crate) fn apply(
        mut self,
        index: &dyn Lookup,
        height: Height,
        changesets: &[Changeset],
    ) -> Result<Self, IndexError> {
        let operations = || changesets.iter().flat_map(Changeset::transactions);
        let keys: Vec<_> = operations().map(|operation| operation.key().as_bytes()).collect();
        let written: Vec<_> = operations().map(Operation::written).collect();
        let values: Vec<_> = written.iter().filter_map(Option::as_deref).collect();
        let mut value_hashes = value_hashes(height, &values).into_iter();
        let changes = sha256_of_each(&[], &keys).into_iter().zip(&written).map(|(key_hash, written)| {
            Change { key_hash, value_hash: written.as_ref().and_then(|_| value_hashes.next()) }
        });
        let changes: Vec<_> = changes.collect();
        self.lag_bytes += changes.len() * OPERATION_BYTES;
        self.lag_bytes += changesets.iter().map(Changeset::encoded_len).sum::<usize>();
        self.height = height;
        self.change(index, changes)?;
        Ok(self)
    }

    fn change(&mut self, index: &dyn Lookup, changes: Vec<Change>) -> Result<(), IndexError> {
        changes.iter().for_each(|change| self.sectors[usize::from(change.key_hash[0])].is_changed = true);
        let removed =
            update::apply(&mut self.nodes, index, changes, &mut |undo| self.undo.push(self.height, undo))?;
        for path in removed.into_iter().filter(|path| path.depth() > page::SECTOR_DEPTH) {
            self.sectors[usize::from(path.sector())].removed.push(path);
        }
        Ok(())
    }

    /// Adds all keys of the next sector, and returns what the index has to write. No page is read.
    pub(crate) fn fill(&mut self, keys: Vec<Change>) -> Result<Vec<IndexOp>, IndexError> {
        self.change(&MemoryIndex::new(), keys)?;
        Ok(self.save_sectors(1))
    }

    /// What the index has to write, in one batch, to have this tree. Where it does not, the tree is of no use any more.
    pub(crate) fn save(&mut self) -> Vec<IndexOp> {
        self.lag_bytes = 0;
        let is_saved =
            self.saved_height() == self.height && self.sectors.iter().all(|sector| !sector.is_changed);
        self.save_sectors(if is_saved { 0 } else { SECTORS })
    }

    /// As [`save`](Self::save) for the sectors that are due: all of them once in the bytes by which the tree may lag,
    /// and more while it takes too much memory.
    pub(crate) fn save_if_due(&mut self) -> Vec<IndexOp> {
        let most = StorageThresholds::get().tree_lag_bytes;
        let step = (4 * self.nodes.bytes()).clamp(LEAST_LAG_BYTES.min(most), most) / SECTORS;
        let due = (self.lag_bytes / step).min(SECTORS);
        self.lag_bytes %= step;
        let mut ops = self.save_sectors(due);
        for _ in due..SECTORS {
            if !self.is_over_budget() {
                break;
            }
            ops.append(&mut self.save_sectors(1));
        }
        ops
    }

    /// As [`save`](Self::save) for the sectors that were saved longest ago.
    pub(crate) fn save_sectors(&mut self, count: usize) -> Vec<IndexOp> {
        let mut ops = Vec::new();
        for _ in 0..count {
            let sector = &mut self.sectors[usize::from(self.next)];
            sector.saved_at = self.height;
            if std::mem::take(&mut sector.is_changed) {
                // First, as there may be a new page where one was removed.
                ops.extend(sector.removed.drain(..).map(page::delete));
                page::save(&mut self.nodes, self.next, &mut ops);
            }
            if self.is_over_budget() {
                page::evict(&mut self.nodes, self.next);
            }
            self.next = self.next.wrapping_add(1);
        }
        ops.extend((count > 0).then(|| page::put_height(self.saved_height())));
        ops
    }

    /// The height from which blocks are replayed after a crash.
    pub(crate) fn saved_height(&self) -> Height {
        self.sectors[usize::from(self.next)].saved_at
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
