//! The page format in which the state tree is stored in the index.
//!
//! A page holds four levels of branches, so finding one key among a million takes five reads instead of twenty.
//!
//! ```text
//! root    under the empty key: height │ node
//! page    under the path of its top branch: node
//! node    0                             nothing
//!         1 │ key hash │ value hash     a leaf
//!         2 │ node │ node               a branch of this page; its hash follows from theirs
//!         3 │ hash                      a branch at the top of another page
//! ```

use super::nodes::{BranchId, Leaf, Node, Nodes, Slot};
use super::path::Path;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::index::{IndexError, IndexOp, Keyspace, Lookup};

/// Where the root is; no page has this key, as theirs start with a depth.
pub(super) const ROOT_KEY: &[u8] = b"";

/// Levels of branches in a page.
const LEVELS: usize = 4;
/// Bytes of a page with a leaf in every place.
const MOST_BYTES: usize = (2 + size_of::<Leaf>()) << LEVELS;

const EMPTY: u8 = 0;
const LEAF: u8 = 1;
const BRANCH: u8 = 2;
const OTHER_PAGE: u8 = 3;

/// Whether a branch so many levels below the root is the top of a page.
pub(super) const fn begins_at(depth: usize) -> bool {
    depth.is_multiple_of(LEVELS)
}

/// Removes the page of what was a branch at `path`.
pub(super) fn delete(path: Path) -> IndexOp {
    IndexOp::delete(Keyspace::Tree, path.to_key())
}

/// Writes the root, which is that of a height, and every page that has changed since it was saved.
pub(super) fn save(nodes: &mut Nodes, height: Height, ops: &mut Vec<IndexOp>) {
    let mut root = Writer::new();
    height.encode(&mut root);
    encode(nodes, Slot::ROOT, 0, &mut root);
    ops.push(IndexOp::put(Keyspace::Tree, ROOT_KEY.to_vec(), root.into_bytes()));
    save_below(nodes, Slot::ROOT, Path::ROOT, ops);
}

fn save_below(nodes: &mut Nodes, slot: Slot, path: Path, ops: &mut Vec<IndexOp>) {
    let Node::Branch { branch, is_saved: false } = nodes.node(slot) else { return };
    nodes.mark_saved(slot);
    if begins_at(path.depth()) {
        let mut page = Writer::with_capacity(MOST_BYTES);
        encode(nodes, slot, LEVELS, &mut page);
        // A copy without the room to spare: most pages are far from full.
        ops.push(IndexOp::put(Keyspace::Tree, path.to_key(), page.as_bytes().to_vec()));
    }
    for right in [false, true] {
        save_below(nodes, branch.child(right), path.child(right), ops);
    }
}

/// Writes the node in a slot with so many levels of branches.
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

/// Reads the root into a tree of no keys, and says of which height it is.
pub(super) fn load_root(nodes: &mut Nodes, index: &dyn Lookup) -> Result<Height, IndexError> {
    let Some(bytes) = index.get(Keyspace::Tree, ROOT_KEY)? else { return Ok(Height::GENESIS) };
    let mut read = || {
        let mut reader = Reader::new(&bytes);
        let height = Height::decode(&mut reader)?;
        decode(nodes, Slot::ROOT, 0, &mut reader)?;
        reader.finish().map(|()| height)
    };
    read().map_err(|_| corrupt(ROOT_KEY.to_vec()))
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

/// Reads a node with so many levels of branches into a slot.
fn decode(nodes: &mut Nodes, slot: Slot, levels: usize, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
    match reader.u8()? {
        EMPTY => nodes.set_leaf(slot, None),
        LEAF => nodes.set_leaf(slot, Some(Leaf { key_hash: reader.array()?, value_hash: reader.array()? })),
        BRANCH if levels > 0 => {
            let branch = nodes.new_branch();
            decode(nodes, branch.child(false), levels - 1, reader)?;
            decode(nodes, branch.child(true), levels - 1, reader)?;
            nodes.set_branches([(slot, branch)]);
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
