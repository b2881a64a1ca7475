//! Write buffer: holds the index changes of many blocks until they are flushed.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, PoisonError};

use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::rows::Rows;
use super::sorted_runs::{Run, SortedRuns};
use super::{Change, Entry, IndexOp, KeyRange, Keyspace};

/// Rows that one question puts in order; it looks at the others one by one. Writers wait meanwhile.
const ORDERED_AT_ONCE: usize = if cfg!(test) { 2 } else { 8_192 };

/// The last change of each key of each space.
#[derive(Debug, Default)]
pub(super) struct WriteBuffer {
    spaces: [OfSpace; Keyspace::ALL.len()],
}

#[derive(Debug, Default)]
struct OfSpace {
    /// One for each key.
    rows: Rows,
    /// Half of the hash of each key, so that the table grows without reading keys, and the number of its row.
    by_hash: HashTable<(u32, u32)>,
    hasher: RandomState,
    /// Sorted ids of a prefix of the rows. Sorting is expensive and rarely needed, so each range lookup extends it.
    by_key: Mutex<BTreeMap<Vec<u8>, usize>>,
    runs: Mutex<SortedRuns>,
}

impl WriteBuffer {
    /// Of these changes. Room is made once: they may be a hundred megabytes.
    pub(super) fn of(ops: Vec<IndexOp>) -> Self {
        let mut buffer = Self::default();
        let mut room = [(0, 0); Keyspace::ALL.len()];
        for IndexOp { space, key, value } in &ops {
            let (rows, bytes) = &mut room[*space as usize];
            *rows += 1;
            *bytes += key.len() + value.as_ref().map_or(0, Vec::len);
        }
        for (space, (rows, bytes)) in buffer.spaces.iter_mut().zip(room) {
            space.rows = Rows::with_capacity(rows, bytes);
            space.by_hash = HashTable::with_capacity(rows);
        }
        ops.into_iter().for_each(|op| buffer.add(&op));
        buffer
    }

    /// Bytes that it takes in memory, about; 0 only where it is empty.
    pub(super) fn bytes(&self) -> usize {
        self.spaces.iter().map(|space| space.rows.bytes()).sum()
    }

    pub(super) fn add(&mut self, IndexOp { space, key, value }: &IndexOp) {
        self.spaces[*space as usize].add(key, value.as_deref());
    }

    /// Adds later changes. Those of a space that has none so far are not copied.
    pub(super) fn append(&mut self, later: Self) {
        for (space, later) in self.spaces.iter_mut().zip(later.spaces) {
            if space.by_hash.is_empty() {
                *space = later;
            } else {
                (0..later.rows.len()).for_each(|row| space.add(later.rows.key(row), later.rows.value(row)));
            }
        }
    }

    /// What has become of a key, if anything: its value, or `None` where it was removed.
    pub(super) fn get(&self, space: Keyspace, key: &[u8]) -> Option<Option<&[u8]>> {
        let space = &self.spaces[space as usize];
        space.find(space.hash(key), key).map(|row| space.rows.value(row))
    }

    /// The greatest key of a range that has a value and `counts`.
    pub(super) fn last(
        &self,
        space: Keyspace,
        range: KeyRange,
        counts: impl Fn(&[u8]) -> bool,
    ) -> Option<Entry> {
        let space = &self.spaces[space as usize];
        let mut by_key = space.by_key.lock().unwrap_or_else(PoisonError::into_inner);
        let mut unordered = by_key.len()..space.rows.len();
        by_key
            .extend(unordered.by_ref().take(ORDERED_AT_ONCE).map(|row| (space.rows.key(row).to_vec(), row)));
        let range = (range.0.as_ref().map(Vec::as_slice), range.1.as_ref().map(Vec::as_slice));
        let entry = |row| Some((space.rows.key(row), space.rows.value(row)?)).filter(|(key, _)| counts(key));
        let ordered = by_key.range::<[u8], _>(range).rev().find_map(|(_, &row)| entry(row));
        let others = unordered.filter(|&row| RangeBounds::<[u8]>::contains(&range, space.rows.key(row)));
        others.filter_map(entry).chain(ordered).max().map(|(key, value)| (key.to_vec(), value.to_vec()))
    }

    /// The changes of a space, in no order.
    pub(super) fn changes(&self, space: Keyspace) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let space = &self.spaces[space as usize];
        (0..space.rows.len()).map(|row| (space.rows.key(row), space.rows.value(row)))
    }

    /// A snapshot of the changes of a space, the newest run first.
    pub(super) fn runs(&self, space: Keyspace) -> Vec<Arc<Run>> {
        let space = &self.spaces[space as usize];
        space.runs.lock().unwrap_or_else(PoisonError::into_inner).snapshot(&space.rows)
    }

    /// All changes, by space and key.
    pub(super) fn sorted(&self) -> impl Iterator<Item = Change<'_>> {
        let mut rows = Vec::with_capacity(self.spaces.iter().map(|space| space.rows.len()).sum());
        for (name, space) in Keyspace::ALL.into_iter().zip(&self.spaces) {
            rows.extend(space.rows.sorted().map(|row| (name, row)));
        }
        rows.into_iter().map(|(name, row)| {
            let space = &self.spaces[name as usize];
            (name, space.rows.key(row as usize), space.rows.value(row as usize))
        })
    }
}

impl OfSpace {
    fn hash(&self, key: &[u8]) -> u32 {
        self.hasher.hash_one(key) as u32
    }

    fn find(&self, hash: u32, key: &[u8]) -> Option<usize> {
        let is_key = |&(other, row): &(u32, u32)| other == hash && self.rows.key(row as usize) == key;
        self.by_hash.find(widened(hash), is_key).map(|&(_, row)| row as usize)
    }

    fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        let hash = self.hash(key);
        if let Some(row) = self.find(hash, key) {
            self.rows.set_value(row, value);
            self.runs.get_mut().unwrap_or_else(PoisonError::into_inner).invalidate(row);
            return;
        }

        // A buffer has a few million rows at most.
        let row = self.rows.len() as u32;
        self.rows.push(key, value);
        self.by_hash.insert_unique(widened(hash), (hash, row), |&(hash, _)| widened(hash));
    }
}

/// The table looks at both ends of 64 bits.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_are_sorted_however_long_they_begin_alike(
            keys in prop::collection::vec((0..20_usize, prop::collection::vec(0..3_u8, 0..4)), 0..50),
        ) {
            let mut keys: Vec<_> = keys.into_iter().map(|(alike, end)| [vec![1; alike], end].concat()).collect();
            let buffer = WriteBuffer::of(keys.iter().map(|key| IndexOp::delete(Keyspace::State, key.clone())).collect());
            keys.sort();
            keys.dedup();
            prop_assert_eq!(buffer.sorted().map(|(_, key, _)| key).collect::<Vec<_>>(), keys);
        }
    }
}
