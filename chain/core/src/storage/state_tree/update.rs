//! Applies a block's changes to the tree, level by level: down to the leaves, then rehashing upwards.
//!
//! Updating a large tree is dominated by cache misses, not hashing. Nodes on one level are independent, so the CPU can
//! fetch them in parallel, and a branch above many changes is hashed only once.

use super::nodes::{BranchId, Leaf, Node, Nodes, Slot, leaf_hashes};
use super::page;
use super::path::{Path, bit};
use crate::primitives::hash::Hash;
use crate::storage::index::{IndexError, Lookup};

/// What becomes of a key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    pub(crate) key_hash: Hash,
    /// `None` removes it.
    pub(crate) value_hash: Option<Hash>,
}

/// A change with the hash of its leaf. That of a removal is not used.
#[derive(Clone, Copy)]
struct HashedChange {
    key_hash: Hash,
    value_hash: Option<Hash>,
    leaf_hash: Hash,
}

/// A slot with the changes that lie below it: ascending, one at least.
#[derive(Clone, Copy)]
struct Visit<'c> {
    slot: Slot,
    depth: usize,
    changes: &'c [HashedChange],
}

impl Visit<'_> {
    fn path(&self) -> Path {
        Path::above(&self.changes[0].key_hash, self.depth)
    }
}

/// Makes changes; of those to one key the last counts. Returns the pages that are gone. After an error the nodes are of
/// no use. `undo` gets the change that takes each back.
pub(super) fn apply(
    nodes: &mut Nodes,
    index: &dyn Lookup,
    mut changes: Vec<Change>,
    undo: &mut impl FnMut(Change),
) -> Result<Vec<Path>, IndexError> {
    changes.reverse();
    // By the first byte first, which mostly settles it without a call.
    changes.sort_by(|a, b| (a.key_hash[0], &a.key_hash).cmp(&(b.key_hash[0], &b.key_hash)));
    changes.dedup_by_key(|change| change.key_hash);
    if changes.is_empty() {
        return Ok(Vec::new());
    }
    let leaves: Vec<_> =
        changes.iter().map(|change| [change.key_hash, change.value_hash.unwrap_or_default()]).collect();
    let hashed =
        |(Change { key_hash, value_hash }, leaf_hash)| HashedChange { key_hash, value_hash, leaf_hash };
    let changes: Vec<_> = changes.into_iter().zip(leaf_hashes(&leaves)).map(hashed).collect();
    let passed = descend(nodes, index, &changes, undo)?;
    Ok(ascend(nodes, &passed))
}

/// Changes the leaves. Returns the branches on the ways to them, level by level.
fn descend<'c>(
    nodes: &mut Nodes,
    index: &dyn Lookup,
    changes: &'c [HashedChange],
    undo: &mut impl FnMut(Change),
) -> Result<Vec<(Visit<'c>, BranchId)>, IndexError> {
    let (mut level, mut below) = (Vec::with_capacity(changes.len()), Vec::with_capacity(changes.len()));
    let mut passed = Vec::with_capacity(16 * changes.len());
    level.push(Visit { slot: Slot::ROOT, depth: 0, changes });
    while !level.is_empty() {
        nodes.prefetch(level.iter().map(|visit| visit.slot));
        for visit @ Visit { depth, changes, .. } in level.drain(..) {
            let Some(branch) = enter(nodes, index, visit, undo)? else { continue };
            passed.push((visit, branch));
            let goes_right = |change: &HashedChange| bit(&change.key_hash, depth);
            for changes in changes.chunk_by(|a, b| goes_right(a) == goes_right(b)) {
                below.push(Visit { slot: branch.child(goes_right(&changes[0])), depth: depth + 1, changes });
            }
        }
        std::mem::swap(&mut level, &mut below);
    }
    Ok(passed)
}

/// Hashes the branches that were passed, or takes them out where less than two keys are left. Returns the pages that
/// are gone.
fn ascend(nodes: &mut Nodes, passed: &[(Visit<'_>, BranchId)]) -> Vec<Path> {
    let (mut removed, mut staying) = (Vec::new(), Vec::new());
    for level in passed.chunk_by(|a, b| a.0.depth == b.0.depth).rev() {
        staying.clear();
        for &(visit, branch) in level {
            if !nodes.collapse(visit.slot, branch) {
                staying.push((visit.slot, branch));
            } else if page::begins_at(visit.depth) {
                removed.push(visit.path());
            }
        }
        nodes.set_branches(&staying);
    }
    removed
}

/// The branch through which the changes go on: read from the index if need be, or new where keys have to be told apart.
/// `None` where the slot is that of their only key, which has been changed.
fn enter(
    nodes: &mut Nodes,
    index: &dyn Lookup,
    visit: Visit<'_>,
    undo: &mut impl FnMut(Change),
) -> Result<Option<BranchId>, IndexError> {
    let Visit { slot, depth, changes } = visit;
    let resident = match nodes.node(slot) {
        Node::Branch { branch, .. } => return Ok(Some(branch)),
        Node::Saved => return page::load(nodes, slot, index, visit.path()).map(Some),
        Node::Leaf(leaf) => Some(*nodes.leaf(leaf)),
        Node::Empty => None,
    };
    if let &[HashedChange { key_hash, value_hash, leaf_hash }] = changes
        && resident.is_none_or(|resident| resident.key_hash == key_hash)
    {
        undo(Change { key_hash, value_hash: resident.map(|resident| resident.value_hash) });
        nodes.set_hashed_leaf(slot, value_hash.map(|value_hash| (Leaf { key_hash, value_hash }, leaf_hash)));
        return Ok(None);
    }
    let branch = nodes.new_branch();
    if let Some(resident) = resident {
        nodes.shift(slot, branch.child(bit(&resident.key_hash, depth)));
    }
    Ok(Some(branch))
}
