//! The page format in which the state tree is stored in the index.
//!
//! A page holds four levels of branches, so finding one key among a million takes five reads instead of twenty.
//!
//! The first eight levels have no pages. They follow from the top pages of the 256 sectors below them, which were saved
//! at different heights.
//!
//! ```text
//! height  under the empty key: the lowest of those heights
//! page    under the path of its top: node; only a sector's can be a leaf
//! node    0                             nothing
//!         1 │ key hash │ value hash     a leaf
//!         2 │ node │ node               a branch of this page; its hash follows from theirs
//!         3 │ hash                      a branch at the top of another page
//! ```

use super::nodes::{BranchId, Leaf, Node, Nodes, Slot};
use super::path::{Path, bit};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::index::{IndexError, IndexOp, Keyspace, Lookup};

/// Where the height is; no page has this key, as theirs start with a depth.
pub(super) const ROOT_KEY: &[u8] = b"";

/// Levels of branches in a page.
const LEVELS: usize = 4;
/// Levels above a sector, which has the keys whose hashes start with one byte.
pub(super) const SECTOR_DEPTH: usize = 8;
/// Bytes of a page with a leaf in every place.
const MOST_BYTES: usize = (2 + size_of::<Leaf>()) << LEVELS;

const EMPTY: u8 = 0;
const LEAF: u8 = 1;
const BRANCH: u8 = 2;
const OTHER_PAGE: u8 = 3;

/// Whether a branch this many levels below the root is the top of a page.
pub(super) const fn begins_at(depth: usize) -> bool {
    depth.is_multiple_of(LEVELS)
}

/// Removes the page of what was a branch at `path`.
pub(super) fn delete(path: Path) -> IndexOp {
    IndexOp::delete(Keyspace::Tree, path.to_key())
}

/// Notes the height from which blocks must be applied to the saved sectors.
pub(super) fn put_height(height: Height) -> IndexOp {
    IndexOp::put(Keyspace::Tree, ROOT_KEY.to_vec(), height.to_bytes())
}

/// The slot that has all keys of a sector, if it has any. A lone key may stand higher up.
fn slot_of(nodes: &Nodes, sector: u8) -> Option<Slot> {
    let mut slot = Slot::ROOT;
    for depth in 0..=SECTOR_DEPTH {
        match nodes.node(slot) {
            Node::Empty => return None,
            Node::Leaf(leaf) => return (nodes.leaf(leaf).key_hash[0] == sector).then_some(slot),
            Node::Branch { branch, .. } if depth < SECTOR_DEPTH => {
                slot = branch.child(bit(&[sector; 32], depth))
            }
            Node::Branch { .. } | Node::Saved => {}
        }
    }
    Some(slot)
}

/// Writes every page of a sector that has changed since it was saved.
pub(super) fn save(nodes: &mut Nodes, sector: u8, ops: &mut Vec<IndexOp>) {
    let path = Path::above(&[sector; 32], SECTOR_DEPTH);
    match slot_of(nodes, sector) {
        None => ops.push(delete(path)),
        Some(slot) if matches!(nodes.node(slot), Node::Leaf(_)) => ops.push(put(nodes, slot, path)),
        Some(slot) => save_below(nodes, slot, path, ops),
    }
}

/// Frees all pages of a saved sector but its first.
pub(super) fn evict(nodes: &mut Nodes, sector: u8) {
    if let Some(slot) = slot_of(nodes, sector) {
        nodes.evict(slot, LEVELS);
    }
}

fn put(nodes: &Nodes, slot: Slot, path: Path) -> IndexOp {
    let mut page = Writer::with_capacity(MOST_BYTES);
    encode(nodes, slot, LEVELS, &mut page);
    // A copy without the room to spare: most pages are far from full.
    IndexOp::put(Keyspace::Tree, path.to_key(), page.as_bytes().to_vec())
}

fn save_below(nodes: &mut Nodes, slot: Slot, path: Path, ops: &mut Vec<IndexOp>) {
    let Node::Branch { branch, is_saved: false } = nodes.node(slot) else { return };
    nodes.mark_saved(slot);
    if begins_at(path.depth()) {
        ops.push(put(nodes, slot, path));
    }
    for right in [false, true] {
        save_below(nodes, branch.child(right), path.child(right), ops);
    }
}

/// Writes the node in a slot with this many levels of branches.
fn encode(nodes: &Nodes, slot: Slot, levels: usize, writer: &mut Writer) {
    match nodes.node(slot) {
        Node::Empty => writer.u8(EMPTY),
        Node::Leaf(leaf) => {
            writer.u8(LEAF);
            writer.raw(&nodes.leaf(leaf).key_hash);
            writer.raw(&nodes.leaf(leaf).value_hash);
        }
        Node::Branch { branch, .. } if levels > 0 => {
            writer.u8(BRANCH);
            encode(nodes, branch.child(false), levels - 1, writer);
            encode(nodes, branch.child(true), levels - 1, writer);
        }
        Node::Branch { .. } | Node::Saved => {
            writer.u8(OTHER_PAGE);
            writer.raw(nodes.hash(slot));
        }
    }
}

/// Reads the top pages of all sectors into a tree of no keys. Returns their lowest height, and whether the tree was
/// saved whole, as earlier releases did: with the root after the height, and pages for the first levels too.
pub(super) fn load_sectors(nodes: &mut Nodes, index: &dyn Lookup) -> Result<(Height, bool), IndexError> {
    let bytes = index.get(Keyspace::Tree, ROOT_KEY)?;
    let Some(mut reader) = bytes.as_deref().map(Reader::new) else { return Ok((Height::GENESIS, false)) };
    let damaged = |_| corrupt(ROOT_KEY.to_vec());
    let height = Height::decode(&mut reader).map_err(damaged)?;
    if reader.remaining() == 0 {
        return join_sectors(nodes, Slot::ROOT, index, Path::ROOT).map(|()| (height, false));
    }
    decode(nodes, Slot::ROOT, 0, &mut reader).and_then(|()| reader.finish()).map_err(damaged)?;
    load_top(nodes, Slot::ROOT, index, Path::ROOT).map(|()| (height, true))
}

fn join_sectors(nodes: &mut Nodes, slot: Slot, index: &dyn Lookup, path: Path) -> Result<(), IndexError> {
    if path.depth() == SECTOR_DEPTH {
        let Some(bytes) = index.get(Keyspace::Tree, &path.to_key())? else { return Ok(()) };
        let mut reader = Reader::new(&bytes);
        let read = decode(nodes, slot, LEVELS, &mut reader).and_then(|()| reader.finish());
        return read.map_err(|_| corrupt(path.to_key()));
    }
    let branch = nodes.new_branch();
    for right in [false, true] {
        join_sectors(nodes, branch.child(right), index, path.child(right))?;
    }
    if !nodes.collapse(slot, branch) {
        nodes.set_branch(slot, branch);
    }
    Ok(())
}

fn load_top(nodes: &mut Nodes, slot: Slot, index: &dyn Lookup, path: Path) -> Result<(), IndexError> {
    let branch = match nodes.node(slot) {
        _ if path.depth() > SECTOR_DEPTH => return Ok(()),
        Node::Saved => load(nodes, slot, index, path)?,
        Node::Branch { branch, .. } => branch,
        Node::Empty | Node::Leaf(_) => return Ok(()),
    };
    [false, true]
        .into_iter()
        .try_for_each(|right| load_top(nodes, branch.child(right), index, path.child(right)))
}

/// Reads the page of the [saved](Node::Saved) branch in a slot. One that is of another branch, or of the same one at
/// another time, is corrupt. After an error the nodes are of no use.
pub(super) fn load(
    nodes: &mut Nodes,
    slot: Slot,
    index: &dyn Lookup,
    path: Path,
) -> Result<BranchId, IndexError> {
    let (key, expected) = (path.to_key(), *nodes.hash(slot));
    let bytes = if path.can_branch() { index.get(Keyspace::Tree, &key)? } else { None };
    let mut reader = Reader::new(bytes.as_deref().unwrap_or_default());
    let read = decode(nodes, slot, LEVELS, &mut reader).and_then(|()| reader.finish());
    match (read, nodes.node(slot)) {
        (Ok(()), Node::Branch { branch, .. }) if *nodes.hash(slot) == expected => Ok(branch),
        _ => Err(corrupt(key)),
    }
}

/// Reads a node with this many levels of branches into a slot.
fn decode(nodes: &mut Nodes, slot: Slot, levels: usize, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
    match reader.u8()? {
        EMPTY => nodes.set_leaf(slot, None),
        LEAF => nodes.set_leaf(slot, Some(Leaf { key_hash: reader.array()?, value_hash: reader.array()? })),
        BRANCH if levels > 0 => {
            let branch = nodes.new_branch();
            decode(nodes, branch.child(false), levels - 1, reader)?;
            decode(nodes, branch.child(true), levels - 1, reader)?;
            nodes.set_branch(slot, branch);
            nodes.mark_saved(slot);
        }
        OTHER_PAGE if levels == 0 => nodes.set(slot, Node::Saved, reader.array()?),
        got => return Err(DecodeError::UnknownTag { what: "state tree node", got }),
    }
    Ok(())
}

pub(super) const fn corrupt(key: Vec<u8>) -> IndexError {
    IndexError::Corrupt { space: Keyspace::Tree, key }
}
