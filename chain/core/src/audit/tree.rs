//! An append-only RFC 6962 tree that keeps only its upper levels and its latest leaves in memory.
//!
//! A caller passes `leaf`, which returns the hash of an older leaf. Ranges are subtrees of the RFC's recursion within
//! the tree's size, so a range whose length is a power of two starts at a multiple of that length.

use std::collections::VecDeque;
use std::ops::Range;

use crate::primitives::hash::Hash;
use crate::primitives::merkle::{branch_hash, root_of_hashes};

/// Leaves under the smallest subtree whose hash is kept. Fewer cost more memory, more cost reads for each proof.
const TILE: u64 = 64;
/// Number of latest leaves that are kept, so that recent heads need no reads.
const RECENT: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct Tree {
    size: u64,
    recent: VecDeque<Hash>,
    /// `levels[n]` has the hashes of the complete subtrees of `TILE << n` leaves.
    levels: Vec<Vec<Hash>>,
}

impl Tree {
    pub(super) const fn size(&self) -> u64 {
        self.size
    }

    /// Appends the hash of a leaf.
    pub(super) fn push(&mut self, leaf: Hash) {
        if self.recent.len() == RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(leaf);
        self.size += 1;
        if !self.size.is_multiple_of(TILE) {
            return;
        }
        let tile = self.recent.range(self.recent.len() - TILE as usize..);
        let mut hash = root_of_hashes(tile.copied().collect());
        for level in &mut self.levels {
            let left = level.last().copied().filter(|_| level.len() % 2 == 1);
            level.push(hash);
            let Some(left) = left else { return };
            hash = branch_hash(&left, &hash);
        }
        self.levels.push(vec![hash]);
    }

    /// The root over a range that is not empty.
    pub(super) fn root<E>(
        &self,
        range: Range<u64>,
        leaf: &dyn Fn(u64) -> Result<Hash, E>,
    ) -> Result<Hash, E> {
        let len = range.end - range.start;
        if len == 1 {
            let kept = range.start.checked_sub(self.size - self.recent.len() as u64);
            return kept.map_or_else(|| leaf(range.start), |at| Ok(self.recent[at as usize]));
        }
        if len >= TILE && len.is_power_of_two() {
            return Ok(self.levels[(len / TILE).ilog2() as usize][(range.start / len) as usize]);
        }
        let (left, right) = split(range);
        Ok(branch_hash(&self.root(left, leaf)?, &self.root(right, leaf)?))
    }

    /// The inclusion proof of the leaf at `index`, which is in `range` (RFC 6962, 2.1.1).
    pub(super) fn inclusion<E>(
        &self,
        index: u64,
        mut range: Range<u64>,
        leaf: &dyn Fn(u64) -> Result<Hash, E>,
    ) -> Result<Vec<Hash>, E> {
        let mut path = Vec::new();
        while range.end - range.start > 1 {
            let (left, right) = split(range);
            let (own, sibling) = if index < left.end { (left, right) } else { (right, left) };
            path.push(self.root(sibling, leaf)?);
            range = own;
        }
        path.reverse();
        Ok(path)
    }

    /// The proof that `range` starts with the first `old` leaves, of which there is at least one (RFC 6962, 2.1.2).
    pub(super) fn consistency<E>(
        &self,
        old: u64,
        mut range: Range<u64>,
        leaf: &dyn Fn(u64) -> Result<Hash, E>,
    ) -> Result<Vec<Hash>, E> {
        let mut path = Vec::new();
        while range.end != old {
            let (left, right) = split(range);
            let (own, sibling) = if old <= left.end { (left, right) } else { (right, left) };
            path.push(self.root(sibling, leaf)?);
            range = own;
        }
        // The verifier already has the root of the whole old tree.
        if range.start != 0 {
            path.push(self.root(range, leaf)?);
        }
        path.reverse();
        Ok(path)
    }
}

/// Splits two or more leaves so that the left part has the largest power of two below their number.
fn split(range: Range<u64>) -> (Range<u64>, Range<u64>) {
    let middle = range.start + (1 << (range.end - range.start - 1).ilog2());
    (range.start..middle, middle..range.end)
}

/// Whether `path` proves that the tree `new` starts with the tree `old`. Each is a size and a root.
pub(super) fn is_consistent(old: (u64, &Hash), new: (u64, &Hash), path: &[Hash]) -> bool {
    (1..=new.0).contains(&old.0) && roots(old, 0..new.0, path) == Some((*old.1, *new.1))
}

/// The roots that `path` implies for the old leaves in `range`, and for all of `range`.
fn roots(old: (u64, &Hash), range: Range<u64>, path: &[Hash]) -> Option<(Hash, Hash)> {
    if range.end == old.0 {
        return match (range.start, path) {
            (0, []) => Some((*old.1, *old.1)),
            (1.., [hash]) => Some((*hash, *hash)),
            _ => None,
        };
    }
    let ((sibling, rest), (left, right)) = (path.split_last()?, split(range));
    if old.0 <= left.end {
        let (before, after) = roots(old, left, rest)?;
        Some((before, branch_hash(&after, sibling)))
    } else {
        let (before, after) = roots(old, right, rest)?;
        Some((branch_hash(sibling, &before), branch_hash(sibling, &after)))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::primitives::hash::sha256;
    use crate::primitives::ids::BlockHash;
    use crate::primitives::merkle::leaf_hash;

    /// The recursive definitions of RFC 6962, section 2.1, over leaf hashes. Shares no code with the tree.
    mod model {
        use super::{Hash, sha256};

        fn halves(leaves: &[Hash]) -> (&[Hash], &[Hash]) {
            leaves.split_at(leaves.len().next_power_of_two() / 2)
        }

        pub(super) fn root(leaves: &[Hash]) -> Hash {
            if let [leaf] = leaves {
                return *leaf;
            }
            let (left, right) = halves(leaves);
            sha256(&[&[1], &root(left), &root(right)])
        }

        pub(super) fn path(m: usize, leaves: &[Hash]) -> Vec<Hash> {
            match halves(leaves) {
                _ if leaves.len() == 1 => Vec::new(),
                (left, right) if m < left.len() => [path(m, left), vec![root(right)]].concat(),
                (left, right) => [path(m - left.len(), right), vec![root(left)]].concat(),
            }
        }

        pub(super) fn subproof(m: usize, leaves: &[Hash], whole: bool) -> Vec<Hash> {
            match halves(leaves) {
                _ if m == leaves.len() && whole => Vec::new(),
                _ if m == leaves.len() => vec![root(leaves)],
                (left, right) if m <= left.len() => [subproof(m, left, whole), vec![root(right)]].concat(),
                (left, right) => [subproof(m - left.len(), right, false), vec![root(left)]].concat(),
            }
        }
    }

    fn tree_of(leaves: &[Hash]) -> Tree {
        let mut tree = Tree::default();
        leaves.iter().for_each(|&leaf| tree.push(leaf));
        tree
    }

    fn numbered(count: u64) -> Vec<Hash> {
        (0..count).map(|n| leaf_hash(&n.to_le_bytes())).collect()
    }

    fn no_reads(index: u64) -> Result<Hash, u64> {
        Err(index)
    }

    /// The eight leaves of the Certificate Transparency reference tests, and their published proofs.
    #[test]
    fn the_published_vectors() {
        let (seventh, eighth): (Vec<u8>, Vec<u8>) = ((0x50..0x58).collect(), (0x60..0x70).collect());
        let leaves: [&[u8]; 8] = [b"", b"\x00", b"\x10", b"\x20\x21", b"01", b"@ABC", &seventh, &eighth];
        let tree = tree_of(&leaves.map(leaf_hash));
        let [second, third_fourth, fifth, fifth_sixth, last_two, first_four, last_four, all] = [
            "96a296d224f285c67bee93c30f8a309157f0daa35dc5b87e410b78630a09cfc7",
            "5f083f0a1a33ca076a95279832580db3e0ef4584bdff1f54c8a360f50de3031e",
            "bc1a0643b12e4d2d7c77918f44e0f4f79a838b6cf9ec5b5c283e1f4d88599e6b",
            "0ebc5d3437fbe2db158b9f126a1d118e308181031d0a949f8dededebc558ef6a",
            "ca854ea128ed050b41b35ffc1b87b8eb2bde461e9e3b5596ece6b9d5975a0ae0",
            "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
            "6b47aaf29ee3c2af9af889bc1fb9254dabd31177f16232dd6aab035ca39bf6e4",
            "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328",
        ]
        .map(|hex| hex.parse::<BlockHash>().unwrap().0);
        assert_eq!(tree.root(0..8, &no_reads), Ok(all));
        assert_eq!(tree.inclusion(0, 0..8, &no_reads), Ok(vec![second, third_fourth, last_four]));
        assert_eq!(tree.inclusion(5, 0..8, &no_reads), Ok(vec![fifth, last_two, first_four]));
        assert_eq!(tree.consistency(1, 0..8, &no_reads), Ok(vec![second, third_fourth, last_four]));
        assert_eq!(tree.consistency(6, 0..8, &no_reads), Ok(vec![fifth_sixth, last_two, first_four]));
        assert_eq!(tree.consistency(2, 0..5, &no_reads), Ok(vec![third_fourth, fifth]));
    }

    #[test]
    fn roots_and_proofs_match_the_definition_and_read_few_leaves() {
        let leaves = numbered(1_400);
        let (tree, reads) = (tree_of(&leaves), Cell::new(0));
        let leaf = |index: u64| {
            reads.set(reads.get() + 1);
            Ok::<_, ()>(leaves[index as usize])
        };
        let sizes: Vec<u64> = (1..=17).chain([63, 64, 65, 128, 191, 192, 377, 1_024, 1_025, 1_400]).collect();
        for &size in &sizes {
            let prefix = &leaves[..size as usize];
            let root = model::root(prefix);
            assert_eq!(tree.root(0..size, &leaf), Ok(root), "{size}");
            assert_eq!(tree_of(prefix).root(0..size, &no_reads), Ok(root), "{size}");
            for &old in sizes.iter().filter(|&&old| old <= size) {
                reads.set(0);
                let inclusion = tree.inclusion(old - 1, 0..size, &leaf).unwrap();
                assert!(reads.replace(0) < 2 * TILE);
                let consistency = tree.consistency(old, 0..size, &leaf).unwrap();
                assert!(reads.get() < 2 * TILE);
                assert_eq!(inclusion, model::path(old as usize - 1, prefix), "{old} in {size}");
                assert_eq!(consistency, model::subproof(old as usize, prefix, true), "{old} to {size}");
                let old_root = model::root(&prefix[..old as usize]);
                assert!(is_consistent((old, &old_root), (size, &root), &consistency), "{old} to {size}");
            }
        }
    }

    #[test]
    fn a_changed_consistency_proof_fails() {
        let (tree, wrong) = (tree_of(&numbered(20)), [7; 32]);
        let root = |size| tree.root(0..size, &no_reads).unwrap();
        for (old, new) in (1..=20).flat_map(|new| (1..=new).map(move |old| (old, new))) {
            let (before, after) = ((old, &root(old)), (new, &root(new)));
            let path = tree.consistency(old, 0..new, &no_reads).unwrap();
            assert!(!is_consistent((old, &wrong), after, &path));
            assert!(!is_consistent(before, (new, &wrong), &path));
            assert!(!is_consistent(before, after, &[path.clone(), vec![wrong]].concat()));
            assert!(!is_consistent((0, before.1), after, &path));
            assert!(!is_consistent((new + 1, before.1), after, &path));
            for at in 0..path.len() {
                let mut changed = path.clone();
                changed[at] = wrong;
                assert!(!is_consistent(before, after, &changed));
                changed.remove(at);
                assert!(!is_consistent(before, after, &changed));
            }
        }
    }
}
