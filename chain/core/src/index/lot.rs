//! A lot: the changes of many blocks, collected until they are handed on.
//!
//! Keys and values lie one after the other in one buffer a space. A change costs a copy and no allocation, and a lot that
//! has been handed on is freed at once.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::{Change, Entry, IndexOp, KeyRange, Space};

/// What a key takes in memory besides its bytes and those of its value, about.
const OVERHEAD_BYTES: usize = if cfg!(test) { 1 } else { size_of::<Row>() + 16 };

/// The last change of each key of each space.
#[derive(Debug, Default)]
pub(super) struct Lot {
    spaces: [OfSpace; Space::ALL.len()],
}

#[derive(Debug, Default)]
struct OfSpace {
    bytes: Vec<u8>,
    /// One a key, as they came.
    rows: Vec<Row>,
    /// Half of the hash of each key, so that the table grows without reading keys, and the number of its row.
    by_hash: HashTable<(u32, u32)>,
    hasher: RandomState,
    /// The numbers of the first so many rows. Order is dear and seldom needed, so whoever needs it adds the others.
    by_key: Mutex<BTreeMap<Vec<u8>, usize>>,
}

/// Where a key and its value lie; no value where it was removed.
#[derive(Debug)]
struct Row {
    key: Range<usize>,
    value: Option<Range<usize>>,
}

impl Lot {
    /// Of these changes. Room is made once: they may be a hundred megabytes.
    pub(super) fn of(ops: Vec<IndexOp>) -> Self {
        let mut lot = Self::default();
        let mut room = [(0, 0); Space::ALL.len()];
        for IndexOp { space, key, value } in &ops {
            let (rows, bytes) = &mut room[*space as usize];
            *rows += 1;
            *bytes += key.len() + value.as_ref().map_or(0, Vec::len);
        }
        for (space, (rows, bytes)) in lot.spaces.iter_mut().zip(room) {
            space.bytes = Vec::with_capacity(bytes);
            space.rows = Vec::with_capacity(rows);
            space.by_hash = HashTable::with_capacity(rows);
        }
        ops.into_iter().for_each(|op| lot.add(&op));
        lot
    }

    /// Bytes that it takes in memory, about; 0 only where it is empty.
    pub(super) fn bytes(&self) -> usize {
        self.spaces.iter().map(|space| space.bytes.len() + space.rows.len() * OVERHEAD_BYTES).sum()
    }

    pub(super) fn add(&mut self, IndexOp { space, key, value }: &IndexOp) {
        self.spaces[*space as usize].add(key, value.as_deref());
    }

    /// What has become of a key, if anything: its value, or `None` where it was removed.
    pub(super) fn get(&self, space: Space, key: &[u8]) -> Option<Option<&[u8]>> {
        let space = &self.spaces[space as usize];
        space.find(space.hash(key), key).map(|row| space.value(row))
    }

    /// The greatest key of a range that has a value and `counts`.
    pub(super) fn last(
        &self,
        space: Space,
        range: KeyRange,
        counts: impl Fn(&[u8]) -> bool,
    ) -> Option<Entry> {
        let space = &self.spaces[space as usize];
        let mut by_key = space.by_key.lock().unwrap_or_else(PoisonError::into_inner);
        let missing = by_key.len()..space.rows.len();
        by_key.extend(missing.map(|row| (space.key(row).to_vec(), row)));
        let mut candidates = by_key.range(range).rev().filter(|(key, _)| counts(key));
        candidates.find_map(|(key, &row)| Some((key.clone(), space.value(row)?.to_vec())))
    }

    /// All changes, by space and key.
    pub(super) fn sorted(&self) -> impl Iterator<Item = Change<'_>> {
        let mut changes = Vec::with_capacity(self.spaces.iter().map(|space| space.rows.len()).sum());
        for (name, space) in Space::ALL.into_iter().zip(&self.spaces) {
            let start = changes.len();
            changes.extend((0..space.rows.len()).map(|row| (name, space.key(row), space.value(row))));
            changes[start..].sort_unstable_by_key(|&(_, key, _)| key);
        }
        changes.into_iter()
    }
}

impl OfSpace {
    fn key(&self, row: usize) -> &[u8] {
        &self.bytes[self.rows[row].key.clone()]
    }

    fn value(&self, row: usize) -> Option<&[u8]> {
        self.rows[row].value.clone().map(|value| &self.bytes[value])
    }

    fn hash(&self, key: &[u8]) -> u32 {
        self.hasher.hash_one(key) as u32
    }

    fn find(&self, hash: u32, key: &[u8]) -> Option<usize> {
        let is_key = |&(other, row): &(u32, u32)| other == hash && self.key(row as usize) == key;
        self.by_hash.find(widened(hash), is_key).map(|&(_, row)| row as usize)
    }

    fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        let hash = self.hash(key);
        let row = self.find(hash, key).unwrap_or_else(|| {
            let (row, key) = (self.rows.len(), self.append(key));
            self.rows.push(Row { key, value: None });
            // A lot has a few million rows at the very most.
            self.by_hash.insert_unique(widened(hash), (hash, row as u32), |&(hash, _)| widened(hash));
            row
        });
        match (self.rows[row].value.clone(), value) {
            (Some(old), Some(new)) if old.len() == new.len() => self.bytes[old].copy_from_slice(new),
            _ => self.rows[row].value = value.map(|value| self.append(value)),
        }
    }

    fn append(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }
}

/// The table looks at both ends of 64 bits.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}
