//! The index: ordered keyspaces that can always be rebuilt from the block log.
//!
//! The index is derived data, so writes need not be durable. They are atomic and ordered: a batch is applied entirely
//! or not at all, and only if all earlier batches are. A chain writes each block's effects and its height as one batch,
//! so the index always records how far it has got.

mod buffered;
#[cfg(test)]
mod damage_tests;
mod database;
mod disk;
mod error;
mod generation;
mod manifest;
mod memory;
#[cfg(test)]
pub(crate) mod probe;
mod rows;
mod seal;
mod sorted_runs;
mod write_buffer;

use std::fmt::Debug;
use std::ops::{Bound, ControlFlow};

pub(crate) use buffered::BufferedIndex;
pub use disk::DiskIndex;
pub use error::IndexError;
pub use memory::MemoryIndex;

/// A keyspace (column family) of the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Keyspace {
    /// The indexed tip and other metadata.
    Meta,
    /// The current value of each key.
    State,
    /// The blocks that wrote each key.
    History,
    /// The log offset of each block.
    Blocks,
    /// Nodes of the state tree.
    Tree,
    /// The client sessions of a replicated chain, with their cached outcomes.
    Sessions,
}

impl Keyspace {
    /// Every space, in the order of their numbers.
    const ALL: [Self; 6] = [Self::Meta, Self::State, Self::History, Self::Blocks, Self::Tree, Self::Sessions];
}

/// One put or delete in a write batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexOp {
    /// The keyspace.
    pub space: Keyspace,
    /// The key within that keyspace.
    pub key: Vec<u8>,
    /// The new value; `None` removes the key.
    pub value: Option<Vec<u8>>,
}

impl IndexOp {
    /// Writes a value.
    #[must_use]
    pub const fn put(space: Keyspace, key: Vec<u8>, value: Vec<u8>) -> Self {
        Self { space, key, value: Some(value) }
    }

    /// Removes a key; removing an absent one changes nothing.
    #[must_use]
    pub const fn delete(space: Keyspace, key: Vec<u8>) -> Self {
        Self { space, key, value: None }
    }
}

/// A borrowed [`IndexOp`]: keyspace, key, and the value or `None` for a delete.
pub type Change<'c> = (Keyspace, &'c [u8], Option<&'c [u8]>);

/// A key and its value.
pub type Entry = (Vec<u8>, Vec<u8>);

/// An iterator over a point-in-time snapshot of a keyspace.
pub type Entries = Box<dyn Iterator<Item = Result<Entry, IndexError>> + Send>;

/// A scan callback, called with each key and value until it returns `Break`.
pub type Visit<'v> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'v;

/// Says whether an entry stays. It sees the keyspaces and their keys in ascending order.
#[doc(hidden)]
pub type Keep<'k> = dyn FnMut(Keyspace, &[u8]) -> bool + 'k;

/// Point lookups in an index. Keys are ordered as byte strings.
pub trait Lookup: Debug + Send + Sync {
    /// The value of a key.
    ///
    /// # Errors
    /// An entry is corrupt, or an I/O error occurs.
    fn get(&self, space: Keyspace, key: &[u8]) -> Result<Option<Vec<u8>>, IndexError>;

    /// The last entry whose key starts with `prefix` and is at most `at_most`.
    ///
    /// # Errors
    /// An entry is corrupt, or an I/O error occurs.
    fn last(
        &self,
        space: Keyspace,
        prefix: &[u8],
        at_most: Option<&[u8]>,
    ) -> Result<Option<Entry>, IndexError>;
}

/// Ordered keyspaces with atomic write batches.
pub trait Index: Lookup {
    /// Visits the entries whose keys start with `prefix` and are at least `from`, in ascending order, until `visit`
    /// breaks. The scan sees a consistent snapshot. `visit` must not call back into the index.
    ///
    /// # Errors
    /// An entry is corrupt, or an I/O error occurs. The entries before it have been visited.
    fn scan(
        &self,
        space: Keyspace,
        prefix: &[u8],
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), IndexError>;

    /// Iterates over a snapshot of a keyspace in ascending order, unaffected by later writes. The iterator must be
    /// dropped before the index is closed.
    ///
    /// # Errors
    /// An I/O error occurs. The iterator yields an error for each corrupt entry.
    fn entries(&self, space: Keyspace) -> Result<Entries, IndexError>;

    /// Applies the changes atomically and in order. Does not sync to disk; see [`flush`](Self::flush).
    ///
    /// # Errors
    /// An I/O error occurs.
    fn write(&self, ops: Vec<IndexOp>) -> Result<(), IndexError>;

    /// Like [`write`](Self::write), for borrowed changes that are sorted by keyspace and key, without duplicate keys.
    ///
    /// # Errors
    /// An I/O error occurs.
    fn write_sorted(&self, changes: &mut dyn Iterator<Item = Change<'_>>) -> Result<(), IndexError> {
        let op = |(space, key, value): Change<'_>| IndexOp {
            space,
            key: key.to_vec(),
            value: value.map(<[u8]>::to_vec),
        };
        self.write(changes.map(op).collect())
    }

    /// Removes all entries from all keyspaces. There must be no concurrent use of the index and no live [`Entries`].
    ///
    /// # Errors
    /// An I/O error occurs.
    fn clear(&self) -> Result<(), IndexError>;

    /// Syncs everything written so far to disk.
    ///
    /// # Errors
    /// An I/O error occurs.
    fn flush(&self) -> Result<(), IndexError>;

    /// Whether a failure is known after which no write can succeed. Does not block.
    #[doc(hidden)]
    fn is_poisoned(&self) -> bool {
        false
    }

    /// The damage that has been found since the index was opened, if any. The next open rebuilds such an index.
    #[doc(hidden)]
    fn damage(&self) -> Option<String> {
        None
    }

    /// Removes the entries that `keep` refuses, while others write. On disk, no file has a removed or replaced value
    /// afterwards. Entries that are written meanwhile may stay.
    ///
    /// # Errors
    /// An entry is corrupt, or an I/O error occurs.
    #[doc(hidden)]
    fn retain(&self, keep: &mut Keep<'_>) -> Result<(), IndexError> {
        let mut removals = Vec::new();
        for space in Keyspace::ALL {
            for entry in self.entries(space)? {
                let (key, _) = entry?;
                removals.extend((!keep(space, &key)).then(|| IndexOp::delete(space, key)));
            }
        }
        self.write(removals)
    }
}

type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// The bounds of the keys that start with `prefix` and are not below `from` nor above `at_most`; `None` where no
/// key can be. At most one of `from` and `at_most` may be given.
fn bounds(prefix: &[u8], from: Option<&[u8]>, at_most: Option<&[u8]>) -> Option<KeyRange> {
    let lower = match from {
        Some(key) if key <= prefix => prefix,
        Some(key) if key.starts_with(prefix) => key,
        Some(_) => return None,
        None => prefix,
    };
    let upper = match at_most {
        Some(key) if key < prefix => return None,
        Some(key) if key.starts_with(prefix) => Bound::Included(key.to_vec()),
        _ => end_of_prefix(prefix),
    };
    Some((Bound::Included(lower.to_vec()), upper))
}

/// The least key above all that start with `prefix`: the prefix without trailing 0xff, its last byte one higher.
fn end_of_prefix(prefix: &[u8]) -> Bound<Vec<u8>> {
    let Some(last) = prefix.iter().rposition(|&byte| byte != u8::MAX) else { return Bound::Unbounded };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Bound::Excluded(end)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::LazyLock;

    use proptest::prelude::*;
    use tempfile::TempDir;

    use super::*;

    /// Few different bytes, extremes among them, so that prefixes and neighbours occur.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(prop_oneof![Just(0_u8), Just(1), Just(254), Just(255)], 0..4)
    }

    fn space() -> impl Strategy<Value = Keyspace> {
        prop_oneof![Just(Keyspace::Meta), Just(Keyspace::History), Just(Keyspace::Tree)]
    }

    fn batches() -> impl Strategy<Value = Vec<Vec<IndexOp>>> {
        let value = proptest::option::weighted(0.7, proptest::collection::vec(any::<u8>(), 0..9));
        let op = (space(), key(), value).prop_map(|(space, key, value)| IndexOp { space, key, value });
        proptest::collection::vec(proptest::collection::vec(op, 0..8), 0..8)
    }

    /// The index says of every question what a plain sorted map says.
    fn agrees_with_a_map(
        index: &dyn Index,
        batches: Vec<Vec<IndexOp>>,
        space: Keyspace,
        prefix: &[u8],
        key: &[u8],
    ) -> Result<(), TestCaseError> {
        index.clear().unwrap();
        let mut map = BTreeMap::new();
        for batch in batches {
            for op in &batch {
                match &op.value {
                    Some(value) => map.insert((op.space, op.key.clone()), value.clone()),
                    None => map.remove(&(op.space, op.key.clone())),
                };
            }
            index.write(batch).unwrap();
        }
        let of_space: Vec<Entry> = map
            .into_iter()
            .filter_map(|((owner, key), value)| (owner == space).then_some((key, value)))
            .collect();
        let with_prefix: Vec<&Entry> = of_space.iter().filter(|(key, _)| key.starts_with(prefix)).collect();

        let entries = index.entries(space).unwrap();
        prop_assert_eq!(entries.collect::<Result<Vec<_>, _>>().unwrap(), &of_space[..]);
        let value = of_space.iter().find(|entry| entry.0 == key).map(|entry| entry.1.clone());
        prop_assert_eq!(index.get(space, key).unwrap(), value);
        for from in [None, Some(key)] {
            let expected = with_prefix.iter().filter(|entry| Some(entry.0.as_slice()) >= from);
            let expected: Vec<Entry> = expected.map(|&entry| entry.clone()).collect();
            for stop_after in [1, 2, usize::MAX] {
                let mut visited = Vec::new();
                let mut visit = |key: &[u8], value: &[u8]| {
                    visited.push((key.to_vec(), value.to_vec()));
                    if visited.len() == stop_after {
                        ControlFlow::Break(())
                    } else {
                        ControlFlow::Continue(())
                    }
                };
                index.scan(space, prefix, from, &mut visit).unwrap();
                prop_assert_eq!(&visited[..], &expected[..stop_after.min(expected.len())]);
            }
        }
        let last = with_prefix.last().map(|&entry| entry.clone());
        prop_assert_eq!(index.last(space, prefix, None).unwrap(), last);
        let last = with_prefix.iter().rfind(|entry| entry.0.as_slice() <= key).map(|&entry| entry.clone());
        prop_assert_eq!(index.last(space, prefix, Some(key)).unwrap(), last);
        Ok(())
    }

    /// Opening one takes longer than all questions to it; every case clears it first.
    fn shared_disk_index() -> &'static DiskIndex {
        static INDEX: LazyLock<(TempDir, DiskIndex)> = LazyLock::new(|| {
            let dir = tempfile::tempdir().unwrap();
            let index = DiskIndex::open(dir.path()).unwrap();
            (dir, index)
        });
        &INDEX.1
    }

    #[test]
    fn entries_are_those_of_the_moment_they_were_asked_for() {
        const SPACE: Keyspace = Keyspace::Sessions;
        let dir = tempfile::tempdir().unwrap();
        let disk = || DiskIndex::open(dir.path()).unwrap();
        let put = |key: u8, value: u8| IndexOp::put(SPACE, vec![key], vec![value]);
        let indices: [Box<dyn Index>; 3] = [
            Box::new(MemoryIndex::new()),
            Box::new(BufferedIndex::new(MemoryIndex::new())),
            Box::new(disk()),
        ];
        for index in indices {
            index.write(vec![put(1, 1), put(2, 1), put(4, 1)]).unwrap();
            let mut entries = index.entries(SPACE).unwrap().map(Result::unwrap);
            assert_eq!(entries.next(), Some((vec![1], vec![1])));
            index.write(vec![put(2, 2), put(3, 2), IndexOp::delete(SPACE, vec![4])]).unwrap();
            index.flush().unwrap();
            assert_eq!(entries.collect::<Vec<_>>(), [(vec![2], vec![1]), (vec![4], vec![1])]);
            assert_eq!(index.entries(SPACE).unwrap().count(), 3);
        }
    }

    proptest! {
        #[test]
        fn the_memory_index_agrees_with_a_map(
            batches in batches(), space in space(), prefix in key(), key in key()
        ) {
            agrees_with_a_map(&MemoryIndex::new(), batches, space, &prefix, &key)?;
        }

        #[test]
        #[ignore = "slow tier"]
        fn the_disk_index_agrees_with_a_map(
            batches in batches(), space in space(), prefix in key(), key in key()
        ) {
            agrees_with_a_map(shared_disk_index(), batches, space, &prefix, &key)?;
        }

        #[test]
        fn a_buffered_index_agrees_with_a_map_and_so_does_what_it_hands_on(
            early in batches(), late in batches(), space in space(), prefix in key(), key in key()
        ) {
            let index = BufferedIndex::new(MemoryIndex::new());
            agrees_with_a_map(&index, early.clone(), space, &prefix, &key)?;
            // Some of it below, the rest pending: the same answers as all of it in one place.
            let whole = MemoryIndex::new();
            let split = BufferedIndex::new(MemoryIndex::new());
            for batch in early {
                whole.write(batch.clone()).unwrap();
                split.write(batch).unwrap();
            }
            split.flush().unwrap();
            for batch in late {
                whole.write(batch.clone()).unwrap();
                split.write(batch).unwrap();
            }
            prop_assert_eq!(split.get(space, &key).unwrap(), whole.get(space, &key).unwrap());
            for at_most in [None, Some(key.as_slice())] {
                let last = whole.last(space, &prefix, at_most).unwrap();
                prop_assert_eq!(split.last(space, &prefix, at_most).unwrap(), last);
            }
            let entries = |index: &dyn Index| {
                index.entries(space).unwrap().map(Result::unwrap).collect::<Vec<_>>()
            };
            prop_assert_eq!(entries(&split), entries(&whole));
        }
    }
}
