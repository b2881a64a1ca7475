//! The fjall database behind the on-disk index: one keyspace with two write paths.
//!
//! There is only one keyspace because fjall recovers keyspaces independently: after a power loss one could be ahead of
//! another, leaving a batch half applied. Within one keyspace only a suffix of whole batches can be lost, and the chain
//! replays those from the block log.
//!
//! A short batch goes through the journal and the memtable, unsynced. A long batch is already sorted and is ingested
//! directly as a table. That costs a few syncs, but saves the journal write and skip list insertion for each entry.
//!
//! After a full disk, fjall refuses its journal for good, and its worker ends without telling why. All batches then
//! become tables until the database is reopened. The first takes the memtable along, so nothing relies on a file whose
//! write or sync has failed.

use std::fs::{self, File};
use std::io::{self, Read};
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fjall::compaction::Leveled;
use fjall::config::{CompressionPolicy, PartitioningPolicy};
use fjall::{
    AbstractTree, CompressionType, Iter, Keyspace, KeyspaceCreateOptions, OwnedWriteBatch, PersistMode,
    Readable, Slice,
};

use super::error::classify;
use super::manifest;
use super::seal::{self, SealOnDrop, Verdict};
use super::{IndexError, KeyRange};
use crate::primitives::atomic_io::sync_dir;
use crate::storage::thresholds::StorageThresholds;

/// The directory of fjall's files, and its name while they are removed.
const FILES: &str = "fjall";
const DROPPED: &str = "dropped";
/// The file beside it with their [checksums](seal).
const SEAL: &str = "SEAL";
/// The temporary file that tests for free space.
const PROBE: &str = "probe";
/// The space that a recovery asks for besides that of the memtables, and for each change of its batch.
const PROBE_BYTES: u64 = 64 << 10;
const PROBE_BYTES_PER_CHANGE: u64 = 64;

/// Bytes of journal before old parts are dropped: the least that fjall allows.
const JOURNAL_BYTES: u64 = 64 << 20;
/// A journal up to this fraction of the memtable is sooner read again than made a table.
const JOURNAL_ONE_IN: usize = 32;
/// The same in bytes for a small index, whose opening would otherwise be spent mostly on the journal.
const SHORT_JOURNAL_BYTES: u64 = 128 << 10;
/// Up to this size an index has one level, and a close may take the time to merge all of it.
const SMALL_INDEX_BYTES: u64 = 4 * TABLE_BYTES;
/// A batch with this fraction of the index's entries is worth the merging of a table.
const TABLE_ONE_IN: usize = 64;
/// A quarter of fjall's default, and so is the first level. The inputs of a merge stay on disk until the next one ends.
const TABLE_BYTES: u64 = 16 << 20;
#[cfg(test)]
pub(super) const LONG_BATCH: usize = StorageThresholds::UNIT_TESTS.long_batch;
/// New tables that may wait to be merged. From there on every batch goes through the journal, where fjall slows writers
/// down.
const MOST_UNMERGED_TABLES: usize = 16;
/// Ends each long batch. At an opening fjall reads its journal from the newest entry in a table on, and merging leaves
/// nothing of removals: what a batch of only those has removed would come back.
pub(super) const LAST_KEY: [u8; 1] = [0xff];

/// A key, and its value unless it is removed.
pub(super) type Stored = (Slice, Option<Slice>);

/// Which writes a database takes.
enum Mode {
    Normal,
    /// The journal or the worker is out of use. Some entries may be only in the memtables.
    Interrupted,
    /// Since then all entries have been written to tables, so the database can be reopened without its journal.
    TablesOnly,
    /// A write failed for another reason than a full disk. It may be on disk or not, so nothing is written after it.
    Failed(IndexError),
}

impl Mode {
    /// Moves to the mode that follows a failed write.
    fn note(&mut self, error: &IndexError) {
        if !error.is_recoverable() {
            *self = Self::Failed(error.repeated());
        } else if matches!(self, Self::Normal) {
            tracing::warn!(%error, "the index keeps its changes in memory until they can be written");
            *self = Self::Interrupted;
        }
    }
}

pub(super) struct Database {
    dir: PathBuf,
    /// Locked during each write and sync.
    mode: Mutex<Mode>,
    // Dropped in this order: the files are sealed when fjall is through with them.
    entries: Keyspace,
    db: fjall::Database,
    seal: SealOnDrop,
}

impl Database {
    /// Opens the one in a directory, or makes an empty one. `shares` databases divide the memory budget.
    pub(super) fn open(dir: &Path, shares: usize) -> Result<Self, IndexError> {
        let was_there = dir.join(FILES).exists();
        let database = Self::open_as_it_is(dir, shares)?;
        // An earlier version may have emptied it by fjall's `clear`, which every opening would do again: to later
        // tables too.
        if was_there && database.is_unused() {
            drop(database);
            return Self::create_anew(dir, shares);
        }
        Ok(database)
    }

    fn open_as_it_is(dir: &Path, shares: usize) -> Result<Self, IndexError> {
        unless_absent(fs::remove_dir_all(dir.join(DROPPED)))?;
        unless_absent(fs::remove_file(dir.join(PROBE)))?;

        let files = dir.join(FILES);
        let seal = dir.join(SEAL);
        match seal::check(&files, &seal).map_err(classify)? {
            Verdict::Broken => return Err(IndexError::NotAsClosed),
            Verdict::Damaged => {
                return Err(IndexError::Damaged(io::Error::other("an earlier read has failed").into()));
            }
            Verdict::Intact => seal::remove(&seal).map_err(classify)?,
            Verdict::Unsealed => manifest::check_structure(&files).map_err(classify)?,
        }
        let budget = (StorageThresholds::get().index_bytes / shares) as u64;
        let database = fjall::Database::builder(&files)
            .cache_size(budget)
            .max_journaling_size(JOURNAL_BYTES)
            .worker_threads(1);
        // After a crash there is no seal, and fjall trusts lengths in its journal: what it panics at is damage.
        let opened = panic::catch_unwind(AssertUnwindSafe(|| database.open()));
        let db = opened.unwrap_or(Err(fjall::Error::Unrecoverable)).map_err(classify)?;
        let options = || {
            KeyspaceCreateOptions::default()
                .max_memtable_size(budget)
                .compaction_strategy(Arc::new(Leveled::default().with_table_target_size(TABLE_BYTES)))
                .data_block_compression_policy(CompressionPolicy::all(CompressionType::None))
                // A whole filter or index may be too large for the cache, and would be read for every key.
                .filter_block_partitioning_policy(PartitioningPolicy::all(true))
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
        };
        let entries = db.keyspace("entries", options).map_err(classify)?;
        Ok(Self {
            dir: dir.to_owned(),
            mode: Mutex::new(Mode::Normal),
            entries,
            db,
            seal: SealOnDrop::new(files, seal),
        })
    }

    /// Removes what is in a directory, readable or not, and makes an empty one there.
    pub(super) fn create_anew(dir: &Path, shares: usize) -> Result<Self, IndexError> {
        // Half of the files might pass for a database, so first all of them go at once.
        unless_absent(fs::remove_dir_all(dir.join(DROPPED)))?;
        unless_absent(
            fs::rename(dir.join(FILES), dir.join(DROPPED))
                .and_then(|()| sync_dir(dir).map_err(io::Error::from)),
        )?;
        unless_absent(fs::remove_dir_all(dir))?;
        Self::open_as_it_is(dir, shares)
    }

    /// Reads all tables of the database in a directory, which may be open, and changes nothing.
    pub(super) fn check_tables(dir: &Path) -> Result<(), IndexError> {
        manifest::check_tables(&dir.join(FILES)).map_err(classify)
    }

    /// Runs an operation. If that meets damage, the next open rebuilds the database.
    pub(super) fn noting_damage<T>(
        &self,
        operation: impl FnOnce(&Self) -> Result<T, IndexError>,
    ) -> Result<T, IndexError> {
        operation(self).inspect_err(|error| {
            if error.needs_rebuild() {
                self.seal.mark_damaged(error.to_string());
            }
        })
    }

    /// The first damage that an operation has met.
    pub(super) fn damage(&self) -> Option<&str> {
        self.seal.damage()
    }

    /// Has its files removed once nobody reads it any more.
    pub(super) fn discard(&self) {
        self.seal.discard();
    }

    /// Whether it holds nothing, not even the trace of a removal.
    pub(super) fn is_unused(&self) -> bool {
        self.entries.approximate_len() == 0
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Slice>, IndexError> {
        self.entries.get(key).map_err(classify)
    }

    /// The entries of a range as they are now.
    pub(super) fn range(&self, range: KeyRange) -> Iter {
        self.db.snapshot().range(&self.entries, range)
    }

    /// Makes all changes or none. Their keys ascend, and are below [`LAST_KEY`].
    pub(super) fn write(
        &self,
        changes: impl Iterator<Item = Result<Stored, IndexError>>,
    ) -> Result<(), IndexError> {
        let mut mode = self.writable_mode()?;
        if !matches!(*mode, Mode::Normal) {
            return self.write_without_journal(&mut mode, changes);
        }

        let is_table = self.is_long(changes.size_hint().0, StorageThresholds::get())
            && self.entries.l0_table_count() < MOST_UNMERGED_TABLES;
        let written = if is_table { self.write_table(changes) } else { self.write_journal(changes) };
        // A short batch with invalid changes has touched no file.
        if let Err(error) = &written
            && (is_table || error.io_error().is_some())
        {
            mode.note(error);
        }
        written
    }

    /// Makes everything durable that was written so far.
    pub(super) fn sync(&self) -> Result<(), IndexError> {
        let mut mode = self.writable_mode()?;
        if matches!(*mode, Mode::Normal) {
            match self.sync_journal().inspect_err(|error| mode.note(error)) {
                Err(error) if error.is_recoverable() => {}
                synced => return synced,
            }
        }
        if matches!(*mode, Mode::Interrupted) {
            self.write_without_journal(&mut mode, std::iter::empty())?;
        }
        Ok(())
    }

    /// Its directory, if it has recovered from a full disk and should be reopened there.
    pub(super) fn dir_to_reopen(&self) -> Option<PathBuf> {
        let has_recovered = matches!(*self.lock_mode(), Mode::TablesOnly) && self.damage().is_none();
        has_recovered.then(|| self.dir.clone())
    }

    /// Whether it refuses all writes. False while one is in progress.
    pub(super) fn has_failed(&self) -> bool {
        self.mode.try_lock().is_ok_and(|mode| matches!(*mode, Mode::Failed(_)))
    }

    fn lock_mode(&self) -> MutexGuard<'_, Mode> {
        self.mode.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn writable_mode(&self) -> Result<MutexGuard<'_, Mode>, IndexError> {
        let mut mode = self.lock_mode();
        // The journal's buffer is empty, so this only asks whether the worker has failed.
        if matches!(*mode, Mode::Normal)
            && let Err(error) = self.db.persist(PersistMode::Buffer)
        {
            mode.note(&classify(error));
        }
        if let Mode::Failed(cause) = &*mode {
            return Err(cause.repeated());
        }
        Ok(mode)
    }

    /// Writes the memtables and a batch as tables, and does the worker's compaction. If the worker ended for a lasting
    /// cause, such as a damaged table, that is the error.
    fn write_without_journal(
        &self,
        mode: &mut Mode,
        changes: impl Iterator<Item = Result<Stored, IndexError>>,
    ) -> Result<(), IndexError> {
        self.check_room(changes.size_hint().0)?;
        self.ingest(changes).inspect_err(|error| mode.note(error))?;
        *mode = Mode::TablesOnly;

        match self.merge_if_due() {
            // Reopening frees the partial tables of earlier attempts, and compacts again.
            Err(IndexError::NoSpace(_)) => Ok(()),
            merged => merged.inspect_err(|error| mode.note(error)),
        }
    }

    /// A partial table stays until the next opening, so attempts without room would use up whatever is freed.
    fn check_room(&self, changes: usize) -> Result<(), IndexError> {
        // fjall goes on counting the memtables that an ingestion has flushed.
        let memtables = 1 + self.entries.sealed_memtable_count();
        let unflushed =
            self.db.write_buffer_size().min((memtables * StorageThresholds::get().index_bytes) as u64);
        let bytes = PROBE_BYTES + PROBE_BYTES_PER_CHANGE * changes as u64 + unflushed;

        let path = self.dir.join(PROBE);
        let written =
            File::create(&path).and_then(|mut file| io::copy(&mut io::repeat(1).take(bytes), &mut file));
        unless_absent(fs::remove_file(&path))?;
        written.map(drop).map_err(classify)
    }

    /// The journal is decoded after a crash, and each table has to be merged with those before it. Merging is cheap
    /// while the index is small, so shorter batches become tables then.
    fn is_long(&self, changes: usize, thresholds: StorageThresholds) -> bool {
        changes >= thresholds.least_long_batch
            && changes >= thresholds.long_batch.min(self.entries.approximate_len() / TABLE_ONE_IN)
    }

    fn write_journal(
        &self,
        changes: impl Iterator<Item = Result<Stored, IndexError>>,
    ) -> Result<(), IndexError> {
        let batch = OwnedWriteBatch::with_capacity(self.db.clone(), changes.size_hint().0);
        let mut batch = batch.durability(Some(PersistMode::Buffer));
        for change in changes {
            match change? {
                (key, Some(value)) => batch.insert(&self.entries, key, value),
                (key, None) => batch.remove(&self.entries, key),
            }
        }
        batch.commit().map_err(classify)
    }

    fn write_table(
        &self,
        changes: impl Iterator<Item = Result<Stored, IndexError>>,
    ) -> Result<(), IndexError> {
        // The memtable has to become a table before this one. fjall would see to that, but without syncing its journal
        // first, and without ever dropping old parts of that.
        self.sync_journal()?;
        self.entries.rotate_memtable().map_err(classify)?;
        self.ingest(changes)
    }

    /// Writes the memtables and then the changes as synced tables.
    fn ingest(&self, changes: impl Iterator<Item = Result<Stored, IndexError>>) -> Result<(), IndexError> {
        let mut table = self.entries.start_ingestion().map_err(classify)?;
        for change in changes {
            let written = match change? {
                (key, Some(value)) => table.write(key, value),
                (key, None) => table.write_tombstone(key),
            };
            written.map_err(classify)?;
        }
        table.write(LAST_KEY, []).map_err(classify)?;
        table.finish().map_err(classify)
    }

    fn sync_journal(&self) -> Result<(), IndexError> {
        self.db.persist(PersistMode::SyncAll).map_err(|error| match classify(error) {
            IndexError::Storage(error @ fjall::Error::Io(_)) => IndexError::Fsync(error),
            other => other,
        })
    }

    /// Does the merge that is due, if any. One that fjall's worker has begun is left to it, and closing waits for that.
    fn merge_if_due(&self) -> Result<(), IndexError> {
        let strategy = Arc::clone(&self.entries.config.compaction_strategy);
        let unread_below = self.db.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        self.entries.tree.compact(strategy, unread_below).map_err(classify)
    }
}

/// fjall decodes its whole journal at every opening, up to [`JOURNAL_BYTES`] and more, even the part that is in tables.
/// So a long one is emptied once all of it is. fjall would also leave the merge of those tables to the next opening.
impl Drop for Database {
    fn drop(&mut self) {
        if self.seal.is_discarded() || self.damage().is_some() || std::thread::panicking() {
            return;
        }
        match self.mode.get_mut().unwrap_or_else(PoisonError::into_inner) {
            Mode::Normal => {}
            Mode::TablesOnly => return self.seal.empty_journals_first(),
            Mode::Interrupted | Mode::Failed(_) => return,
        }

        let is_small = self.entries.disk_space() <= SMALL_INDEX_BYTES;
        let kept = (StorageThresholds::get().index_bytes / JOURNAL_ONE_IN) as u64;
        let kept = if is_small { kept.min(SHORT_JOURNAL_BYTES) } else { kept };
        if self.seal.journal_bytes() > kept && self.entries.l0_table_count() < MOST_UNMERGED_TABLES {
            if let Err(error) = self.noting_damage(|this| this.write_table(std::iter::empty())) {
                tracing::warn!(%error, "the index keeps its journal, so the next start takes longer");
                return;
            }
            self.seal.empty_journals_first();
        }
        if is_small && let Err(error) = self.noting_damage(Self::merge_if_due) {
            tracing::warn!(%error, "the index's tables are merged at the next start");
        }
    }
}

fn unless_absent(done: io::Result<()>) -> Result<(), IndexError> {
    done.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(classify(error)) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_long(database: &Database, value: u8) {
        database.write((0..LONG_BATCH as u8).map(|key| Ok(([key].into(), Some([value].into()))))).unwrap();
        assert_eq!(database.get(&[0]).unwrap(), Some([value].into()));
    }

    #[test]
    fn the_shortest_batch_that_becomes_a_table_grows_with_the_index() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open(dir.path(), 1).unwrap();
        let thresholds =
            StorageThresholds { least_long_batch: 2, long_batch: 5, ..StorageThresholds::UNIT_TESTS };
        for (part, shortest) in [(0, 2), (1, 3), (2, 5)] {
            assert_eq!((0..9).find(|changes| database.is_long(*changes, thresholds)), Some(shortest));
            database
                .write((0..3 * TABLE_ONE_IN as u8).map(|key| Ok(([part, key].into(), Some([].into())))))
                .unwrap();
        }
    }

    #[test]
    fn long_batches_go_through_the_journal_while_merging_does_not_keep_up() {
        let dir = tempfile::tempdir().unwrap();
        let mut database = Database::open(dir.path(), 1).unwrap();
        let never = Arc::new(Leveled::default().with_l0_threshold(u8::MAX));
        let options = || KeyspaceCreateOptions::default().compaction_strategy(never);
        database.entries = database.db.keyspace("unmerged", options).unwrap();
        // Twice as many: the first tables may be moved down as they are.
        (0..2 * MOST_UNMERGED_TABLES as u8).for_each(|value| write_long(&database, value));
        assert_eq!(database.entries.l0_table_count(), MOST_UNMERGED_TABLES);

        database.entries.major_compact().unwrap();
        let merged = database.entries.disk_space();
        write_long(&database, u8::MAX);
        assert!(database.entries.disk_space() > merged, "no table was written");
    }

    #[test]
    fn a_small_index_leaves_no_journal_or_merge_to_its_next_opening() {
        const TABLES_OF_A_MERGE: usize = 4;
        let dir = tempfile::tempdir().unwrap();
        let files = dir.path().join(FILES);
        // Without a worker, only the close can merge.
        let open = || {
            let db = fjall::Database::builder(&files).worker_threads_unchecked(0).open().unwrap();
            let entries = db.keyspace("entries", KeyspaceCreateOptions::default).unwrap();
            let seal = SealOnDrop::new(files.clone(), dir.path().join(SEAL));
            Database { dir: dir.path().to_owned(), mode: Mutex::new(Mode::Normal), entries, db, seal }
        };
        let mut database = open();
        for round in 0..2 * TABLES_OF_A_MERGE as u8 {
            let value = Slice::from([round; 1 << 10]);
            database.write_journal((0..200).map(|key| Ok(([key].into(), Some(value.clone()))))).unwrap();
            drop(database);
            assert_eq!(files.join("0.jnl").metadata().unwrap().len(), 0);
            database = open();
            assert!(database.entries.l0_table_count() < TABLES_OF_A_MERGE);
            assert_eq!(database.get(&[0]).unwrap(), Some(value));
        }
    }

    #[test]
    fn tables_outlast_an_opening_where_an_earlier_version_had_fjall_clear_everything() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Database::open(dir.path(), 1).unwrap();
        let earlier = open();
        earlier.entries.clear().unwrap();
        drop(earlier);
        write_long(&open(), 1);
        assert_eq!(open().get(&[0]).unwrap(), Some([1].into()));
    }

    #[test]
    fn nothing_comes_back_of_a_database_that_was_half_removed_at_a_crash() {
        for was_closed in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let path = |name| dir.path().join(name);
            write_long(&Database::open(dir.path(), 1).unwrap(), 1);
            fs::rename(path(FILES), path(DROPPED)).unwrap();
            fs::remove_file(path(DROPPED).join("version")).unwrap();
            if !was_closed {
                fs::remove_file(path(SEAL)).unwrap();
            }
            let database = Database::open(dir.path(), 1).unwrap_or_else(|error| {
                assert!(was_closed && error.needs_rebuild(), "{error}");
                Database::create_anew(dir.path(), 1).unwrap()
            });
            assert!(database.is_unused() && !path(DROPPED).exists(), "closed: {was_closed}");
        }
    }

    #[test]
    fn what_a_long_batch_has_removed_does_not_come_back_from_the_journal() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open(dir.path(), 1).unwrap();
        database.write([Ok(([0].into(), Some([1].into())))].into_iter()).unwrap();
        database.write((0..LONG_BATCH as u8).map(|key| Ok(([key].into(), None)))).unwrap();
        database.entries.major_compact().unwrap();
        drop(database);
        assert_eq!(Database::open(dir.path(), 1).unwrap().get(&[0]).unwrap(), None);
    }

    #[test]
    fn what_only_damage_brings_about_is_cured_by_a_rebuild() {
        const EIO: i32 = 5;
        const EINVAL: i32 = 22;
        let rebuilds = |error: io::Error| classify(error).needs_rebuild();
        assert!(rebuilds(io::Error::from_raw_os_error(EINVAL)));
        assert!(rebuilds(io::ErrorKind::UnexpectedEof.into()));
        for other in [io::ErrorKind::StorageFull, io::ErrorKind::PermissionDenied] {
            assert!(!rebuilds(other.into()));
        }
        assert!(!rebuilds(io::Error::from_raw_os_error(EIO)));
    }

    #[test]
    fn a_failed_sync_is_not_retried_and_later_errors_name_it() {
        const EIO: i32 = 5;
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open(dir.path(), 1).unwrap();
        database.lock_mode().note(&classify(io::Error::from_raw_os_error(EIO)));

        for refused in [database.sync(), database.write(std::iter::empty())] {
            let expected = "disk failure while writing or syncing the index: Input/output error (os error 5)";
            assert_eq!(refused.unwrap_err().to_string(), expected);
        }
        assert_eq!(database.dir_to_reopen(), None);
    }
}
