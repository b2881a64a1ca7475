//! The on-disk index: all keyspaces in one [database](super::database).
//!
//! Each key is prefixed with a keyspace byte. Each value ends with a CRC-32C of the key and value, so reads detect an
//! entry that is corrupt or stored under the wrong key.

use std::fmt;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use super::database::{Database, LAST_KEY, Stored};
use super::error::classify;
use super::{
    Change, Entries, Entry, Index, IndexError, IndexOp, Keep, Keyspace, Lookup, Visit, bounds, end_of_prefix,
    generation,
};
use crate::primitives::atomic_io::settle_dir;
use crate::primitives::private_files::restrict;

/// Longest key that fjall takes, the byte of the space included.
const MAX_STORED_KEY_BYTES: usize = u16::MAX as usize;
/// Bytes of the checksum behind each value.
const CRC_BYTES: usize = 4;
/// Bytes that are copied to the next generation while writers wait.
const COPIED_AT_ONCE: usize = if cfg!(test) { 64 } else { 8 << 20 };

/// An [`Index`] stored in its own directory.
pub struct DiskIndex {
    dir: PathBuf,
    /// The number of indexes that divide the memory budget.
    shares: usize,
    /// `None` if recreating the database failed.
    database: RwLock<Option<Arc<Database>>>,
    /// The next generation while it is being filled, which gets every write too. Locked for each write.
    next: Mutex<Option<Database>>,
    /// Held by whoever waits for `next`, so that the copy cannot take it back before a writer.
    next_in_line: Mutex<()>,
}

impl DiskIndex {
    /// Opens the index in a directory, or creates an empty one.
    ///
    /// # Errors
    /// The files are corrupt (see [`IndexError::needs_rebuild`]), or an I/O error occurs.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Self::open_share(path.as_ref(), 1)
    }

    /// Deletes the directory's contents, even if they are corrupt, and creates an empty index there.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub fn create_anew(path: impl AsRef<Path>) -> Result<Self, IndexError> {
        Self::create_share(path.as_ref(), 1)
    }

    /// Like [`open`](Self::open), for one of `shares` indexes that divide the memory budget.
    pub(crate) fn open_share(dir: &Path, shares: usize) -> Result<Self, IndexError> {
        Ok(Self::over(Database::open(&only_generation(dir)?, shares)?, dir, shares))
    }

    /// Likewise for [`create_anew`](Self::create_anew).
    pub(crate) fn create_share(dir: &Path, shares: usize) -> Result<Self, IndexError> {
        Ok(Self::over(Database::create_anew(&only_generation(dir)?, shares)?, dir, shares))
    }

    /// Reads all tables of the index in a directory, which may be open, and changes nothing.
    pub(crate) fn check_tables(dir: &Path) -> Result<(), IndexError> {
        let current = generation::current(dir).map_err(classify)?;
        Database::check_tables(&generation::path(dir, current))
    }

    fn over(database: Database, dir: &Path, shares: usize) -> Self {
        restrict(dir);
        let database = RwLock::new(Some(Arc::new(database)));
        Self { dir: dir.to_owned(), shares, database, next: Mutex::default(), next_in_line: Mutex::default() }
    }

    fn lock_next(&self) -> MutexGuard<'_, Option<Database>> {
        let _in_line = self.next_in_line.lock();
        self.next.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Copies the entries that stay to the next generation, and switches to it.
    fn copy_to_next(&self, generation: u64, keep: &mut Keep<'_>) -> Result<(), IndexError> {
        let mut from = Bound::Unbounded;
        loop {
            let mut next = self.lock_next();
            let old = self.database()?;
            let new = next.as_ref().ok_or_else(gone)?;

            let mut kept = Vec::new();
            let mut bytes = 0;
            for entry in old.range((from.clone(), Bound::Excluded(LAST_KEY.to_vec()))) {
                let (key, stored) = old.noting_damage(|_| entry.into_inner().map_err(classify))?;
                bytes += key.len() + stored.len();
                if bytes >= COPIED_AT_ONCE {
                    from = Bound::Excluded(key.to_vec());
                }
                let space = key.first().and_then(|&space| Keyspace::ALL.get(usize::from(space)));
                if space.is_some_and(|&space| keep(space, without_space(&key))) {
                    kept.push((key, Some(stored)));
                }
                if bytes >= COPIED_AT_ONCE {
                    break;
                }
            }
            new.write(kept.into_iter().map(Ok))?;
            if bytes < COPIED_AT_ONCE {
                new.sync()?;
                // After a failure either generation may be named, so neither is written any more.
                let switched = generation::switch_to(&self.dir, generation).map_err(classify);
                let new = next.take().filter(|_| switched.is_ok()).map(Arc::new);
                *self.database.write().unwrap_or_else(PoisonError::into_inner) = new;
                return switched.inspect(|()| old.discard());
            }
        }
    }

    /// Gives a database that has recovered from a full disk a new journal and worker. While somebody else uses it,
    /// that is left to a later write.
    fn reopen_if_recovered(&self) -> Result<(), IndexError> {
        let mut database = self.database.write().unwrap_or_else(PoisonError::into_inner);
        let Some(unshared) = database.as_mut().and_then(Arc::get_mut) else { return Ok(()) };
        let Some(dir) = unshared.dir_to_reopen() else { return Ok(()) };

        *database = None; // releases fjall's lock
        *database = Some(Arc::new(Database::open(&dir, self.shares)?));
        tracing::info!(dir = %dir.display(), "the index is written again");
        Ok(())
    }

    fn database(&self) -> Result<Arc<Database>, IndexError> {
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner).clone();
        database.ok_or_else(gone)
    }
}

const fn gone() -> IndexError {
    IndexError::Storage(fjall::Error::KeyspaceDeleted)
}

/// The directory of the generation in use, once all others are removed.
fn only_generation(dir: &Path) -> Result<PathBuf, IndexError> {
    let current = generation::current(dir).map_err(classify)?;
    generation::remove_others(dir, current).map_err(classify)?;
    Ok(generation::path(dir, current))
}

impl fmt::Debug for DiskIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskIndex").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl Lookup for DiskIndex {
    fn get(&self, space: Keyspace, key: &[u8]) -> Result<Option<Vec<u8>>, IndexError> {
        let stored_key = stored_key(space, key)?;
        self.database()?.noting_damage(|database| {
            let stored = database.get(&stored_key)?;
            stored.map(|stored| checked(space, &stored_key, &stored).map(<[u8]>::to_vec)).transpose()
        })
    }

    fn last(
        &self,
        space: Keyspace,
        prefix: &[u8],
        at_most: Option<&[u8]>,
    ) -> Result<Option<Entry>, IndexError> {
        let at_most = at_most.map(|key| stored_key(space, key)).transpose()?;
        let Some(range) = bounds(&stored_key(space, prefix)?, None, at_most.as_deref()) else {
            return Ok(None);
        };
        self.database()?.noting_damage(|database| {
            database.range(range).next_back().map(|last| checked_entry(space, last)).transpose()
        })
    }
}

impl Index for DiskIndex {
    fn scan(
        &self,
        space: Keyspace,
        prefix: &[u8],
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), IndexError> {
        let from = from.map(|key| stored_key(space, key)).transpose()?;
        let Some(range) = bounds(&stored_key(space, prefix)?, from.as_deref(), None) else { return Ok(()) };
        self.database()?.noting_damage(|database| {
            for entry in database.range(range) {
                let (key, stored) = entry.into_inner().map_err(classify)?;
                let value = checked(space, &key, &stored)?;
                if visit(without_space(&key), value).is_break() {
                    break;
                }
            }
            Ok(())
        })
    }

    fn entries(&self, space: Keyspace) -> Result<Entries, IndexError> {
        let first = stored_key(space, &[])?;
        let end = end_of_prefix(&first);
        let database = self.database()?;
        let entries = database.range((Bound::Included(first), end));
        // The closure owns the database, which keeps its files.
        Ok(Box::new(entries.map(move |entry| database.noting_damage(|_| checked_entry(space, entry)))))
    }

    fn write(&self, mut ops: Vec<IndexOp>) -> Result<(), IndexError> {
        // All entries of a fjall batch count as simultaneous, so only the last change of a key may be in it.
        ops.reverse();
        ops.sort_by(|a, b| (a.space, &a.key).cmp(&(b.space, &b.key)));
        ops.dedup_by(|earlier, last| (earlier.space, &earlier.key) == (last.space, &last.key));

        self.write_sorted(&mut ops.iter().map(|op| (op.space, op.key.as_slice(), op.value.as_deref())))
    }

    fn write_sorted(&self, changes: &mut dyn Iterator<Item = Change<'_>>) -> Result<(), IndexError> {
        let mut stored = Vec::new();
        let mut last = None;
        let changes = changes.map(|(space, key, value)| {
            if last.replace((space, key)) >= Some((space, key)) {
                return Err(IndexError::NotSorted);
            }
            stored.clear();
            push_key(space, key, &mut stored)?;
            let key_len = stored.len();
            let value = value.map(|value| {
                stored.extend(value);
                stored.extend(checksum(&stored[..key_len], value));
                stored[key_len..].into()
            });
            Ok((stored[..key_len].into(), value))
        });
        let mut next = self.lock_next();
        let Some(new) = &*next else {
            self.database()?.noting_damage(|database| database.write(changes))?;
            return self.reopen_if_recovered();
        };

        let changes: Vec<Stored> = changes.collect::<Result<_, _>>()?;
        self.database()?.noting_damage(|database| database.write(changes.iter().cloned().map(Ok)))?;
        if let Err(error) = new.write(changes.into_iter().map(Ok)) {
            tracing::warn!(%error, "cannot write the copy of the index");
            next.take().inspect(Database::discard);
        }
        Ok(())
    }

    /// Avoids fjall's own `clear`, which stays in its journal and is replayed on every open, removing any tables
    /// ingested since.
    fn clear(&self) -> Result<(), IndexError> {
        let mut database = self.database.write().unwrap_or_else(PoisonError::into_inner);
        if !database.as_deref().is_some_and(Database::is_unused) {
            *database = None; // closed before its files go
            *database = Some(Arc::new(Database::create_anew(&only_generation(&self.dir)?, self.shares)?));
        }
        Ok(())
    }

    fn flush(&self) -> Result<(), IndexError> {
        self.database()?.noting_damage(Database::sync)?;
        self.reopen_if_recovered()
    }

    fn is_poisoned(&self) -> bool {
        self.database.try_read().is_ok_and(|database| database.as_deref().is_none_or(Database::has_failed))
    }

    fn damage(&self) -> Option<String> {
        self.database().ok()?.damage().map(str::to_owned)
    }

    fn retain(&self, keep: &mut Keep<'_>) -> Result<(), IndexError> {
        let generation = generation::current(&self.dir).map_err(classify)? + 1;
        let path = generation::path(&self.dir, generation);
        let next = Database::create_anew(&path, self.shares)?;
        settle_dir(&path).map_err(|error| classify(io::Error::from(error)))?;
        *self.lock_next() = Some(next);
        let copied = self.copy_to_next(generation, keep);
        self.lock_next().take().inspect(Database::discard);
        copied
    }
}

/// An entry's key in fjall. Its length is checked, because fjall panics on oversized keys even in a lookup.
fn stored_key(space: Keyspace, key: &[u8]) -> Result<Vec<u8>, IndexError> {
    let mut stored = Vec::with_capacity(1 + key.len());
    push_key(space, key, &mut stored).map(|()| stored)
}

fn push_key(space: Keyspace, key: &[u8], stored: &mut Vec<u8>) -> Result<(), IndexError> {
    if key.len() >= MAX_STORED_KEY_BYTES {
        return Err(IndexError::KeyTooLong { got: key.len() });
    }
    stored.push(space as u8);
    stored.extend(key);
    Ok(())
}

fn without_space(stored_key: &[u8]) -> &[u8] {
    stored_key.get(1..).unwrap_or_default()
}

fn checksum(stored_key: &[u8], value: &[u8]) -> [u8; CRC_BYTES] {
    crc32c::crc32c_append(crc32c::crc32c(stored_key), value).to_le_bytes()
}

/// An entry of a range, if its checksum matches.
fn checked_entry(space: Keyspace, entry: fjall::Guard) -> Result<Entry, IndexError> {
    let (key, stored) = entry.into_inner().map_err(classify)?;
    let value = checked(space, &key, &stored)?;
    Ok((without_space(&key).to_vec(), value.to_vec()))
}

/// The value that was stored under a key, if its checksum says so.
fn checked<'v>(space: Keyspace, stored_key: &[u8], stored: &'v [u8]) -> Result<&'v [u8], IndexError> {
    match stored.split_last_chunk() {
        Some((value, crc)) if *crc == checksum(stored_key, value) => Ok(value),
        _ => Err(IndexError::Corrupt { space, key: without_space(stored_key).to_vec() }),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::BTreeMap;
    use std::fs;
    use std::ops::ControlFlow;
    use std::os::unix::fs::FileExt;

    use proptest::prelude::*;

    use super::*;
    use crate::storage::index::database::LONG_BATCH;

    const KEYS: u16 = 400;

    fn value(key: u16) -> Vec<u8> {
        vec![key as u8; usize::from(key % 50)]
    }

    #[test]
    fn a_long_journal_is_not_read_again_after_a_close_and_later_writes_still_win() {
        let dir = tempfile::tempdir().unwrap();
        let put = |index: &DiskIndex, key: u8, value| {
            index.write(vec![IndexOp::put(Keyspace::State, vec![key], value)]).unwrap()
        };
        let index = DiskIndex::open(&dir).unwrap();
        (0..40).for_each(|key| put(&index, key, vec![key; 50_000]));
        index.write(vec![IndexOp::delete(Keyspace::State, vec![0])]).unwrap();
        drop(index);
        assert_eq!(dir.path().join("fjall/0.jnl").metadata().unwrap().len(), 0);
        put(&DiskIndex::open(&dir).unwrap(), 1, vec![7]);
        let index = DiskIndex::open(&dir).unwrap();
        let values = [0, 1, 39].map(|key| index.get(Keyspace::State, &[key]).unwrap());
        assert_eq!(values, [None, Some(vec![7]), Some(vec![39; 50_000])]);
    }

    fn fill(index: &DiskIndex) {
        for key in 0..KEYS {
            let key_bytes = key.to_be_bytes().to_vec();
            index.write(vec![IndexOp::put(Keyspace::State, key_bytes, value(key))]).unwrap();
        }
    }

    fn puts(space: Keyspace, count: usize) -> Vec<IndexOp> {
        (0..count).map(|key| IndexOp::put(space, vec![key as u8], Vec::new())).collect()
    }

    fn all(index: &DiskIndex, space: Keyspace) -> Result<Vec<Entry>, IndexError> {
        let mut entries = Vec::new();
        index.scan(space, &[], None, &mut |key, value| {
            entries.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        Ok(entries)
    }

    fn expected() -> Vec<Entry> {
        (0..KEYS).map(|key| (key.to_be_bytes().to_vec(), value(key))).collect()
    }

    #[test]
    fn entries_are_there_after_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let index = DiskIndex::open(dir.path()).unwrap();
        fill(&index);
        index.flush().unwrap();
        drop(index);
        let index = DiskIndex::open(dir.path()).unwrap();
        assert_eq!(all(&index, Keyspace::State).unwrap(), expected());
        index.clear().unwrap();
        index.write(vec![IndexOp::put(Keyspace::Meta, vec![], vec![1])]).unwrap();
        drop(index);
        let index = DiskIndex::open(dir.path()).unwrap();
        assert_eq!(all(&index, Keyspace::State).unwrap(), []);
        assert_eq!(index.get(Keyspace::Meta, &[]).unwrap(), Some(vec![1]));
    }

    proptest! {
        /// The journal is read again at each opening, and knows nothing of the tables that were written past it.
        #[test]
        #[ignore = "slow tier"]
        fn short_and_long_batches_and_clearing_count_in_their_order_after_reopening(
            steps in prop::collection::vec(
                (prop::bool::weighted(0.2), prop::collection::vec(any::<bool>(), 1..2 * LONG_BATCH), any::<bool>()),
                1..7,
            ),
        ) {
            let dir = tempfile::tempdir().unwrap();
            let open = || DiskIndex::open(dir.path()).unwrap();
            let (mut index, mut map) = (open(), BTreeMap::new());
            for (step, (clears, are_put, reopens)) in (0..).zip(steps) {
                if clears {
                    index.clear().unwrap();
                    map.clear();
                }
                let changes = (0..).zip(are_put).map(|(key, is_put)| (vec![key], is_put.then(|| vec![step])));
                map.extend(changes.clone());
                index.write(changes.map(|(key, value)| IndexOp { space: Keyspace::State, key, value }).collect()).unwrap();
                if reopens {
                    drop(index);
                    index = open();
                }
                for (key, value) in &map {
                    prop_assert_eq!(&index.get(Keyspace::State, key).unwrap(), value);
                }
                let live = map.clone().into_iter().filter_map(|(key, value)| Some((key, value?)));
                prop_assert_eq!(all(&index, Keyspace::State).unwrap(), live.collect::<Vec<_>>());
            }
        }
    }

    #[test]
    fn nothing_is_written_after_a_table_that_could_not_be() {
        let dir = tempfile::tempdir().unwrap();
        let index = DiskIndex::open(dir.path()).unwrap();
        let mut one_key = std::iter::repeat_n((Keyspace::State, &b"k"[..], Some(&b""[..])), LONG_BATCH);
        assert_matches!(index.write_sorted(&mut one_key), Err(IndexError::NotSorted));
        assert!(index.write(puts(Keyspace::State, 1)).is_err());
        assert_eq!(all(&index, Keyspace::State).unwrap(), []);
    }

    #[test]
    fn writes_during_a_copy_stay_whether_their_keys_were_copied_yet_or_not() {
        let dir = tempfile::tempdir().unwrap();
        let index = DiskIndex::open(dir.path()).unwrap();
        fill(&index);
        let changes = [(0, None), (1, Some(vec![7])), (KEYS - 2, None), (KEYS - 1, Some(vec![7]))];
        let changes = changes.map(|(key, value)| (key.to_be_bytes().to_vec(), value));
        let ops = changes.clone().map(|(key, value)| IndexOp { space: Keyspace::State, key, value });
        std::thread::scope(|scope| {
            let (index, mut ops) = (&index, Some(ops));
            let mut keep = |_: Keyspace, key: &[u8]| {
                if let Some(ops) = ops.take_if(|_| key == [0, 100]) {
                    scope.spawn(move || index.write(ops.into()).unwrap());
                    // Once it is in line, the write comes before the next step of the copy.
                    while index.next_in_line.try_lock().is_ok() {
                        std::thread::yield_now();
                    }
                }
                key != [0, 2]
            };
            index.retain(&mut keep).unwrap();
        });
        drop(index);
        let mut map: BTreeMap<_, _> = expected().into_iter().map(|(key, value)| (key, Some(value))).collect();
        map.extend(changes.into_iter().chain([(vec![0, 2], None)]));
        let live: Vec<_> = map.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        assert_eq!(all(&DiskIndex::open(dir.path()).unwrap(), Keyspace::State).unwrap(), live);
    }

    #[test]
    fn an_index_made_anew_is_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        fill(&DiskIndex::create_anew(&path).unwrap());
        let index = DiskIndex::create_anew(&path).unwrap();
        assert_eq!(all(&index, Keyspace::State).unwrap(), []);
    }

    #[test]
    fn a_key_too_long_for_fjall_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let index = DiskIndex::open(dir.path()).unwrap();
        let long = |len| vec![IndexOp::put(Keyspace::Meta, vec![0; len], vec![])];
        index.write(long(MAX_STORED_KEY_BYTES - 1)).unwrap();
        let key = vec![0; MAX_STORED_KEY_BYTES];
        let refused = [
            index.write(long(key.len())),
            index.get(Keyspace::Meta, &key).map(drop),
            index.last(Keyspace::Meta, &key, None).map(drop),
            index.last(Keyspace::Meta, &[0], Some(&key)).map(drop),
            index.scan(Keyspace::Meta, &key, None, &mut |_, _| ControlFlow::Break(())),
            index.scan(Keyspace::Meta, &[0], Some(&key), &mut |_, _| ControlFlow::Break(())),
        ];
        let is_named =
            |refused: &_| matches!(refused, Err(IndexError::KeyTooLong { got }) if *got == key.len());
        assert!(refused.iter().all(is_named), "{refused:?}");
    }

    #[test]
    fn a_value_without_its_checksum_is_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        let index = DiskIndex::open(dir.path()).unwrap();
        fill(&index);
        let key = stored_key(Keyspace::State, &7_u16.to_be_bytes()).unwrap();
        let database = index.database().unwrap();
        let sound = database.get(&key).unwrap().unwrap().to_vec();
        let elsewhere =
            database.get(&stored_key(Keyspace::State, &8_u16.to_be_bytes()).unwrap()).unwrap().unwrap();
        let flips = (0..sound.len()).map(|position| {
            let mut flipped = sound.clone();
            flipped[position] ^= 4;
            flipped
        });
        let cuts = (0..sound.len()).map(|len| sound[..len].to_vec());
        for bad in flips.chain(cuts).chain([elsewhere.to_vec()]) {
            database.write([Ok(((&key).into(), Some(bad.into())))].into_iter()).unwrap();
            let is_named = |error| matches!(error, IndexError::Corrupt { space: Keyspace::State, key } if key == 7_u16.to_be_bytes());
            assert!(index.get(Keyspace::State, &7_u16.to_be_bytes()).is_err_and(is_named));
            assert!(all(&index, Keyspace::State).is_err_and(is_named));
            assert!(index.last(Keyspace::State, &7_u16.to_be_bytes(), None).is_err_and(is_named));
        }
    }

    fn files(dir: &Path) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() { files.extend(self::files(&path)) } else { files.push(path) }
        }
        files
    }

    fn flip(path: &Path, position: u64) {
        let file = fs::OpenOptions::new().read(true).write(true).open(path).unwrap();
        let mut byte = [0];
        file.read_exact_at(&mut byte, position).unwrap();
        file.write_all_at(&[byte[0] ^ 0x10], position).unwrap();
    }

    /// A few positions all over a file, or the start of it.
    fn sample(file: &Path) -> impl Iterator<Item = u64> + use<> {
        let len = fs::metadata(file).unwrap().len().min(10_000);
        (0..len).step_by((len as usize / 8).max(1))
    }

    fn read_everything(path: &Path) -> Result<(), IndexError> {
        let index = DiskIndex::open(path)?;
        assert_eq!(all(&index, Keyspace::State)?, expected());
        for (key, value) in expected() {
            assert_eq!(index.get(Keyspace::State, &key)?, Some(value));
        }
        Ok(())
    }

    #[test]
    fn a_flipped_byte_of_a_closed_index_is_noticed_and_a_rebuild_cures_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        let index = DiskIndex::open(&path).unwrap();
        fill(&index);
        index.write(puts(Keyspace::Meta, LONG_BATCH)).unwrap(); // so that there are tables
        drop(index);
        let is_table = |file: &PathBuf| file.parent().unwrap().ends_with("tables");
        let (tables, own): (Vec<_>, Vec<_>) = files(&path).into_iter().partition(is_table);
        assert!(!tables.is_empty());
        for file in own {
            for position in sample(&file) {
                flip(&file, position);
                assert_matches!(read_everything(&path), Err(IndexError::NotAsClosed), "{}", file.display());
                flip(&file, position);
            }
        }
        // Some bytes of a table mean nothing; `read_everything` sees to it that no wrong value is returned.
        let mut noticed = 0;
        for file in tables {
            for position in sample(&file) {
                flip(&file, position);
                if let Err(error) = read_everything(&path) {
                    assert!(error.needs_rebuild(), "{error}");
                    noticed += 1;
                    // Or the next open would remember it.
                    fs::remove_file(path.join("SEAL")).ok();
                }
                flip(&file, position);
            }
        }
        assert!(noticed > 0);
        read_everything(&path).unwrap();
        flip(&path.join("fjall/version"), 0);
        read_everything(&path).unwrap_err();
        fill(&DiskIndex::create_anew(&path).unwrap());
        read_everything(&path).unwrap();
    }

    #[test]
    fn an_index_of_which_a_crash_left_some_files_is_made_anew() {
        let dir = tempfile::tempdir().unwrap();
        let whole = dir.path().join("whole");
        drop(DiskIndex::open(&whole).unwrap());
        for file in ["lock", "0.jnl", "version", "keyspaces/0/v0", "keyspaces/0/current"] {
            let path = dir.path().join("index");
            let left = path.join("fjall").join(file);
            fs::create_dir_all(left.parent().unwrap()).unwrap();
            fs::copy(whole.join("fjall").join(file), left).unwrap();
            match DiskIndex::open(&path) {
                Ok(index) => assert_eq!(all(&index, Keyspace::State).unwrap(), [], "{file}"),
                Err(error) => {
                    assert!(error.needs_rebuild(), "{file}: {error}");
                    fill(&DiskIndex::create_anew(&path).unwrap());
                }
            }
            fs::remove_dir_all(path).unwrap();
        }
    }

    #[test]
    fn an_index_that_was_not_closed_is_recovered() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        let index = DiskIndex::open(&path).unwrap();
        fill(&index);
        // What a crash leaves: the files as they are now, and no seal.
        let crashed = dir.path().join("crashed");
        for file in files(&path) {
            let copy = crashed.join(file.strip_prefix(&path).unwrap());
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            fs::copy(&file, copy).unwrap();
        }
        assert!(!crashed.join("SEAL").exists());
        read_everything(&crashed).unwrap();
    }
}
