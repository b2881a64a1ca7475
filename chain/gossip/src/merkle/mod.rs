//! The bucketed Merkle tree that anti-entropy compares.
//!
//! A key's hash picks one of 65,536 buckets, under four levels of 16 children. Two nodes find a differing key by
//! exchanging 8-byte [`Fingerprint`]s: 128 bytes for each level, and about as many for the 15 leaves that a bucket has
//! at a million keys. Only occupied nodes take memory, and the root depends on the contents alone.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::hash::{Domain, Hash};

use crate::crdt::Entry;

/// The number of children of an inner node.
pub const FANOUT: usize = 1 << LEVEL_BITS;
/// The level of the buckets. The root's is 0.
pub const DEPTH: u8 = 4;
/// The hash of a subtree without keys.
pub const EMPTY: Hash = [0; 32];

const LEVEL_BITS: u8 = 4;

const KEY: Domain = Domain::new("crdt-key");
const LEAF: Domain = Domain::new("crdt-leaf");
const BUCKET: Domain = Domain::new("crdt-bucket");
const INNER: Domain = Domain::new("crdt-inner");
const FINGERPRINT: Domain = Domain::new("crdt-fingerprint");

/// A short stand-in for a hash during one walk.
pub type Fingerprint = u64;

/// Shortens `hash`; [`EMPTY`] gives 0. Each walk takes a new `salt`, so a collision cannot hide a difference twice.
#[must_use]
pub fn fingerprint(salt: u64, hash: &Hash) -> Fingerprint {
    if *hash == EMPTY {
        return 0;
    }
    let [a, b, c, d, e, f, g, h, ..] = FINGERPRINT.hash(&[&salt.to_le_bytes(), hash]);
    u64::from_le_bytes([a, b, c, d, e, f, g, h]).max(1)
}

/// The leaf hash of a key with its entry, tombstones included; `None` for an empty entry, which has no leaf.
#[must_use]
pub fn leaf_hash(key: &str, entry: &Entry) -> Option<Hash> {
    (!entry.is_empty()).then(|| {
        let mut writer = Writer::new();
        writer.str(key);
        entry.encode(&mut writer);
        LEAF.hash(&[writer.as_bytes()])
    })
}

/// The place of a node in the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    level: u8,
    index: u16,
}

impl Position {
    /// The root.
    pub const ROOT: Self = Self { level: 0, index: 0 };

    /// The bucket that holds `key`.
    #[must_use]
    pub fn of_key(key: &str) -> Self {
        let [high, low, ..] = KEY.hash(&[key.as_bytes()]);
        Self { level: DEPTH, index: u16::from_be_bytes([high, low]) }
    }

    /// From 0 at the root to [`DEPTH`] at a bucket.
    #[must_use]
    pub const fn level(self) -> u8 {
        self.level
    }

    /// Whether it has leaves rather than children.
    #[must_use]
    pub const fn is_bucket(self) -> bool {
        self.level == DEPTH
    }

    /// The [`FANOUT`] children in order; none for a bucket.
    pub fn children(self) -> impl Iterator<Item = Self> {
        let count = if self.is_bucket() { 0 } else { FANOUT as u16 };
        (0..count).map(move |child| Self { level: self.level + 1, index: (self.index << LEVEL_BITS) | child })
    }

    fn parent(self) -> Option<Self> {
        Some(Self { level: self.level.checked_sub(1)?, index: self.index >> LEVEL_BITS })
    }

    /// The indices of the buckets at or below it.
    fn buckets(self) -> std::ops::RangeInclusive<u16> {
        let width = 1_u32 << (LEVEL_BITS * (DEPTH - self.level));
        let first = u32::from(self.index) * width;
        first as u16..=(first + width - 1) as u16
    }
}

impl Encode for Position {
    fn encode(&self, writer: &mut Writer) {
        writer.u8(self.level);
        writer.u16(self.index);
    }
}

impl Decode for Position {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (level, index) = (reader.u8()?, reader.u16()?);
        if level > DEPTH || u32::from(index) >> (LEVEL_BITS * level) != 0 {
            return Err(DecodeError::Invalid { what: "position in the Merkle tree" });
        }
        Ok(Self { level, index })
    }
}

/// One key in the tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaf {
    /// The key.
    pub key: Arc<str>,
    /// Its [`leaf_hash`].
    pub hash: Hash,
}

/// The Merkle tree of one store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree {
    /// The occupied buckets by index, each sorted by key.
    buckets: BTreeMap<u16, Vec<Leaf>>,
    /// The hashes that are not [`EMPTY`].
    hashes: BTreeMap<Position, Hash>,
    len: usize,
}

impl Tree {
    /// Sets each key's [`leaf_hash`], or removes the key for `None`. Every affected node is hashed once, so one large
    /// update is much cheaper than many small ones.
    pub fn update<K: Into<Arc<str>>>(&mut self, changes: impl IntoIterator<Item = (K, Option<Hash>)>) {
        let mut stale: BTreeSet<_> =
            changes.into_iter().map(|(key, hash)| self.set_leaf(key.into(), hash)).collect();
        // Positions order by level first, so children come out before their parents.
        while let Some(position) = stale.pop_last() {
            match self.compute(position) {
                Some(hash) => self.hashes.insert(position, hash),
                None => self.hashes.remove(&position),
            };
            stale.extend(position.parent());
        }
    }

    /// The hash of the whole tree.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.hash(Position::ROOT)
    }

    /// The hash of a subtree.
    #[must_use]
    pub fn hash(&self, position: Position) -> Hash {
        self.hashes.get(&position).copied().unwrap_or(EMPTY)
    }

    /// The fingerprints of the children of `position`, in order. All are 0 for a bucket.
    #[must_use]
    pub fn fingerprints(&self, position: Position, salt: u64) -> [Fingerprint; FANOUT] {
        let mut children = position.children();
        std::array::from_fn(|_| children.next().map_or(0, |child| fingerprint(salt, &self.hash(child))))
    }

    /// The children of `position` that differ from a peer's [`fingerprints`](Self::fingerprints).
    #[must_use]
    pub fn differing(&self, position: Position, salt: u64, theirs: &[Fingerprint; FANOUT]) -> Vec<Position> {
        let children = position.children().zip(theirs);
        children
            .filter(|&(child, &theirs)| fingerprint(salt, &self.hash(child)) != theirs)
            .map(|(child, _)| child)
            .collect()
    }

    /// The leaves at or below `position`, by bucket and then by key.
    pub fn leaves(&self, position: Position) -> impl Iterator<Item = &Leaf> {
        self.buckets.range(position.buckets()).flat_map(|(_, leaves)| leaves)
    }

    /// The number of leaves.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no leaves.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the key's bucket.
    fn set_leaf(&mut self, key: Arc<str>, hash: Option<Hash>) -> Position {
        let position = Position::of_key(&key);
        let leaves = self.buckets.entry(position.index).or_default();
        let before = leaves.len();
        match (leaves.binary_search_by(|leaf| leaf.key.cmp(&key)), hash) {
            (Ok(at), Some(hash)) => leaves[at].hash = hash,
            (Ok(at), None) => drop(leaves.remove(at)),
            (Err(at), Some(hash)) => leaves.insert(at, Leaf { key, hash }),
            (Err(_), None) => {}
        }
        self.len = self.len + leaves.len() - before;
        if leaves.is_empty() {
            self.buckets.remove(&position.index);
        }
        position
    }

    /// The hash of a node from those below it; `None` if it has no keys.
    fn compute(&self, position: Position) -> Option<Hash> {
        let (domain, hashes): (_, Vec<_>) = if position.is_bucket() {
            (BUCKET, self.leaves(position).map(|leaf| leaf.hash).collect())
        } else {
            (INNER, position.children().map(|child| self.hash(child)).collect())
        };
        hashes.iter().any(|hash| *hash != EMPTY).then(|| domain.hash(&[hashes.as_flattened()]))
    }
}
