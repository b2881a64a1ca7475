//! The in-memory nodes of the state tree.
//!
//! Nodes are stored in a few arrays and refer to each other by index. Descending to a key reads only the small array of
//! node kinds, and when rehashing upwards, a branch's two child hashes share one cache line.

use super::segments::Segments;
use crate::primitives::hash::{Domain, Hash, sha256_of_pair, sha256_of_pairs};
use crate::primitives::ids::Height;

const VALUE: Domain = Domain::new("state-value");
const LEAF_TAG: u8 = 0x00;
const BRANCH_TAG: u8 = 0x01;
/// The hash of an empty subtree.
pub(super) const EMPTY_HASH: Hash = [0; 32];

/// The hash that the tree stores for a value: SHA-256(tag ‖ height ‖ value), where height is the block that wrote it.
#[must_use]
pub fn value_hash(written_at: Height, value: &[u8]) -> Hash {
    VALUE.hash(&[&written_at.0.to_le_bytes(), value])
}

/// [`value_hash`] of each value.
pub(super) fn value_hashes(written_at: Height, values: &[&[u8]]) -> Vec<Hash> {
    VALUE.hash_each(&written_at.0.to_le_bytes(), values)
}

/// [`leaf_hash`] of each pair.
pub(super) fn leaf_hashes(leaves: &[[Hash; 2]]) -> Vec<Hash> {
    sha256_of_pairs(LEAF_TAG, leaves.iter())
}

/// Hash of a leaf from those of its key and value.
pub(super) fn leaf_hash(key_hash: &Hash, value_hash: &Hash) -> Hash {
    sha256_of_pair(LEAF_TAG, key_hash, value_hash)
}

/// Hash of a branch from those of its children.
pub(super) fn branch_hash(left: &Hash, right: &Hash) -> Hash {
    sha256_of_pair(BRANCH_TAG, left, right)
}

/// The content of a [`Slot`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Node {
    /// No key below.
    Empty,
    /// The only key below.
    Leaf(LeafId),
    /// Two keys or more below. `is_saved`: the index has all of it as it is here.
    Branch { branch: BranchId, is_saved: bool },
    /// A branch at the top of a page that only the index has.
    Saved,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Leaf {
    pub(super) key_hash: Hash,
    pub(super) value_hash: Hash,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LeafId(u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BranchId(u32);

impl BranchId {
    /// The slot to the left or right below this branch.
    pub(super) const fn child(self, right: bool) -> Slot {
        Slot(2 * self.0 + right as u32)
    }
}

/// A place for a node and its hash.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slot(u32);

impl Slot {
    /// The left one below a first branch that is no part of the tree.
    pub(super) const ROOT: Self = Self(0);

    /// The number of the branch above it, and its side.
    const fn place(self) -> (u32, usize) {
        (self.0 / 2, self.0 as usize % 2)
    }
}

#[derive(Debug, Clone, Copy)]
#[repr(align(64))]
struct ChildHashes([Hash; 2]);

/// A root and nodes below it.
#[derive(Debug)]
pub(super) struct Nodes {
    /// By branch.
    children: Segments<[Node; 2]>,
    /// By branch.
    hashes: Segments<ChildHashes>,
    leaves: Segments<Leaf>,
    free_branches: Vec<BranchId>,
    free_leaves: Vec<LeafId>,
}

/// The tree of no keys.
impl Default for Nodes {
    fn default() -> Self {
        let mut nodes = Self {
            children: Segments::new(),
            hashes: Segments::new(),
            leaves: Segments::new(),
            free_branches: Vec::new(),
            free_leaves: Vec::new(),
        };
        nodes.new_branch(); // above the root
        nodes
    }
}

impl Nodes {
    /// A root that is a branch with this hash, of which nothing has been read.
    pub(super) fn saved(hash: Hash) -> Self {
        let mut nodes = Self::default();
        nodes.set(Slot::ROOT, Node::Saved, hash);
        nodes
    }

    /// Bytes that they take, without those that are free for others.
    pub(super) fn bytes(&self) -> usize {
        let free = self.free_branches.len() * (size_of::<[Node; 2]>() + size_of::<ChildHashes>())
            + self.free_leaves.len() * size_of::<Leaf>();
        self.children.bytes() + self.hashes.bytes() + self.leaves.bytes() - free
    }

    /// Frees the branches that are `levels` or more below a slot. The index must have them.
    pub(super) fn evict(&mut self, slot: Slot, levels: usize) {
        let Node::Branch { branch, .. } = self.node(slot) else { return };
        for child in [branch.child(false), branch.child(true)] {
            self.evict(child, levels.saturating_sub(1));
            if levels == 0 {
                self.set_leaf(child, None);
            }
        }
        if levels == 0 {
            self.free_branches.push(branch);
            self.set(slot, Node::Saved, *self.hash(slot));
        }
    }

    pub(super) fn node(&self, slot: Slot) -> Node {
        let (branch, side) = slot.place();
        self.children[branch][side]
    }

    pub(super) fn hash(&self, slot: Slot) -> &Hash {
        let (branch, side) = slot.place();
        &self.hashes[branch].0[side]
    }

    pub(super) fn leaf(&self, leaf: LeafId) -> &Leaf {
        &self.leaves[leaf.0]
    }

    /// Has the processor fetch slots that are about to be used. In a loop as short as this one it waits for all of them
    /// at once instead of for one after the other.
    pub(super) fn prefetch(&self, slots: impl Iterator<Item = Slot>) {
        let touch = |sum, slot| sum ^ self.hash(slot)[0] ^ u8::from(matches!(self.node(slot), Node::Empty));
        std::hint::black_box(slots.fold(0, touch));
    }

    pub(super) fn set(&mut self, slot: Slot, node: Node, hash: Hash) {
        let (branch, side) = slot.place();
        self.children[branch][side] = node;
        self.hashes[branch].0[side] = hash;
    }

    /// Puts a leaf or nothing where a leaf or nothing is.
    pub(super) fn set_leaf(&mut self, slot: Slot, leaf: Option<Leaf>) {
        self.set_hashed_leaf(slot, leaf.map(|leaf| (leaf, leaf_hash(&leaf.key_hash, &leaf.value_hash))));
    }

    /// The same for a leaf whose hash is known.
    pub(super) fn set_hashed_leaf(&mut self, slot: Slot, leaf: Option<(Leaf, Hash)>) {
        if let Node::Leaf(old) = self.node(slot) {
            self.free_leaves.push(old);
        }
        let Some((leaf, hash)) = leaf else { return self.set(slot, Node::Empty, EMPTY_HASH) };
        let id = self.free_leaves.pop().unwrap_or_else(|| LeafId(self.leaves.push(leaf)));
        self.leaves[id.0] = leaf;
        self.set(slot, Node::Leaf(id), hash);
    }

    /// Allocates an empty branch that is not yet linked into the tree.
    pub(super) fn new_branch(&mut self) -> BranchId {
        self.free_branches.pop().unwrap_or_else(|| {
            self.hashes.push(ChildHashes([EMPTY_HASH; 2]));
            BranchId(self.children.push([Node::Empty; 2]))
        })
    }

    /// Puts a branch into a slot, with the hash of what is below it now.
    pub(super) fn set_branch(&mut self, slot: Slot, branch: BranchId) {
        let [left, right] = &self.hashes[branch.0].0;
        self.set(slot, Node::Branch { branch, is_saved: false }, branch_hash(left, right));
    }

    /// The same for many, of which none is below another.
    pub(super) fn set_branches(&mut self, branches: &[(Slot, BranchId)]) {
        if let &[(slot, branch)] = branches {
            return self.set_branch(slot, branch);
        }
        let hashes = sha256_of_pairs(BRANCH_TAG, branches.iter().map(|(_, branch)| &self.hashes[branch.0].0));
        for (&(slot, branch), hash) in branches.iter().zip(hashes) {
            self.set(slot, Node::Branch { branch, is_saved: false }, hash);
        }
    }

    /// Notes that the index has the branch in a slot.
    pub(super) fn mark_saved(&mut self, slot: Slot) {
        let (branch, side) = slot.place();
        if let Node::Branch { is_saved, .. } = &mut self.children[branch][side] {
            *is_saved = true;
        }
    }

    /// Moves a node, and leaves nothing where it was.
    pub(super) fn shift(&mut self, from: Slot, to: Slot) {
        self.set(to, self.node(from), *self.hash(from));
        self.set(from, Node::Empty, EMPTY_HASH);
    }

    /// Where one key or none is below a branch, puts that into the slot instead of the branch. Says whether it did.
    pub(super) fn collapse(&mut self, slot: Slot, branch: BranchId) -> bool {
        let right = match self.children[branch.0] {
            [Node::Empty | Node::Leaf(_), Node::Empty] => false,
            [Node::Empty, Node::Leaf(_)] => true,
            _ => return false,
        };
        self.shift(branch.child(right), slot);
        self.free_branches.push(branch);
        true
    }
}
