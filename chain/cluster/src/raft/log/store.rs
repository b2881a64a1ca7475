//! The log store: this node's entries, its vote and its commit index.
//!
//! All writes go through one lock into one queue. Its thread writes and syncs them in groups, and runs their
//! callbacks after the sync. A failed sync is never retried: openraft stops the node.

use std::fmt::Debug;
use std::fs::File;
use std::io;
#[cfg(target_os = "linux")]
use std::num::NonZeroU64;
use std::ops::{Bound, Deref, Range, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
#[cfg(feature = "simulation")]
use raft_log::Callback;
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;
use tensor_chain::atomic_io::settle_data_dir;
use tensor_chain::replicated::{LogEntry, LogPosition, ReplicatedChain};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::raft::command::Command;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::backlog::Backlog;
use crate::raft::log::durable_index::Durable;
use crate::raft::log::marks::Marks;
use crate::raft::log::record::{PayloadRecord, RecordPosition, VoteRecord, damaged};
use crate::raft::log::types::{LogTypes, Synced, Waiting, command, size};
use crate::raft::log::{format, purged_files, torn_tail};
#[cfg(feature = "simulation")]
use crate::raft::runtime::hooks::{Disk, LogMark};
use crate::raft::types::{Entry, LogId, Payload, TypeConfig, Vote};

/// How long a change waits for others to share its sync: enough to take some dozens that are there already. At 0 each
/// would be synced alone. What a lone client waits for is mostly syncs, so see to [`with_exact_timers`], too.
const LINGER: Duration = Duration::from_micros(5);
/// Bytes of a file of the log. A file goes when all of it has been purged.
const FILE_BYTES: usize = 16 << 20;
/// Records of a file of the log. So few that [`Hold::end_file`] needs under half of [`ROOM_TO_END_A_FILE`].
const FILE_RECORDS: usize = 16 << 10;
/// The same when a test asks for small storage.
const SMALL_FILE_RECORDS: usize = 4 << 10;
/// Free bytes below which no file is ended early: a write that finds no space stops the node.
pub(super) const ROOM_TO_END_A_FILE: u64 = 1 << 20;
/// Bytes that are read at once when the log is opened.
const READ_BYTES: usize = 4 << 20;
/// Bytes of entries that are kept in memory; those of the newest file always are.
const CACHE_BYTES: usize = 16 << 20;
/// The size of a file and of the cache when a test asks for small storage, so that it soon fills them.
const SMALL_BYTES: usize = 1 << 20;
/// Bytes of entries, unless a single one has more, that are read at once to be sent to a peer.
const SEND_BYTES: usize = 1 << 20;

const KEEP_THE_DIRECTORY: &str =
    "keep this node's directory, which may have the only copy of acknowledged writes";

/// The Raft log, shared by its writer and its readers.
#[derive(Debug, Clone)]
pub(in crate::raft) struct LogStore {
    /// Looks at entries while they are written. First: whoever waits for the log's release waits for this one's, too.
    chain: Option<Arc<ReplicatedChain>>,
    log: Arc<OpenLog>,
    /// Whether something was noted as committed and is only in memory so far.
    noted: Arc<AtomicBool>,
    counters: Arc<Counters>,
    failure: FirstFailure,
    durable: Durable,
    backlog: Arc<Backlog>,
    marks: Arc<Marks>,
    /// Says when a sync ends instead of the disk below.
    #[cfg(feature = "simulation")]
    disk: Option<Arc<dyn Disk>>,
}

/// The log while its directory is in use.
#[derive(Debug)]
pub(in crate::raft) struct OpenLog {
    log: Mutex<RaftLog<LogTypes>>,
    /// Dropped last: the log syncs its files and waits for its thread before it lets go of the directory.
    open: Arc<()>,
}

impl Deref for OpenLog {
    type Target = Mutex<RaftLog<LogTypes>>;

    fn deref(&self) -> &Self::Target {
        &self.log
    }
}

impl LogStore {
    /// Opens the log in a directory, or makes an empty one.
    ///
    /// # Errors
    /// The log is damaged, has a newer format version, or cannot be read or written.
    pub(in crate::raft) fn open(
        dir: &Path,
        counters: Arc<Counters>,
        failure: FirstFailure,
    ) -> io::Result<Self> {
        Self::open_shared(dir, counters, failure, 1)
    }

    /// Like [`open`](Self::open), for one of `shares` logs that divide the cache between them.
    pub(in crate::raft) fn open_shared(
        dir: &Path,
        counters: Arc<Counters>,
        failure: FirstFailure,
        shares: usize,
    ) -> io::Result<Self> {
        settle_data_dir(dir).map_err(io::Error::other)?;
        let has_version = format::check(dir)?;
        let before = file_lengths(dir)?;
        // A killed process may have left unsynced entries. Sync them before they are reported to the leader as durable.
        before.iter().try_for_each(|(file, _)| File::open(file)?.sync_all())?;
        let is_small = tensor_chain::uses_small_storage();
        let sized = |bytes| if is_small { SMALL_BYTES } else { bytes };
        let wal = raft_log::chunked_wal::Config {
            dir: path_text(dir)?,
            read_buffer_size: Some(READ_BYTES),
            chunk_max_size: Some(sized(FILE_BYTES)),
            chunk_max_records: Some(if is_small { SMALL_FILE_RECORDS } else { FILE_RECORDS }),
            flush_batch_wait: Some(LINGER),
            ..raft_log::chunked_wal::Config::default()
        };
        // Entries in flight stay cached, however many shares there are.
        let cache_bytes = (sized(CACHE_BYTES) / shares.max(1)).max(SEND_BYTES);
        let config =
            raft_log::Config { wal, log_cache_max_items: None, log_cache_capacity: Some(cache_bytes) };
        let config = Arc::new(config);
        let log = with_exact_timers(|| match RaftLog::open(Arc::clone(&config)) {
            Err(error) if error.raw_os_error().is_none() && recover(&config)? => RaftLog::open(config),
            opened => opened,
        });
        let log = log.map_err(|error| match error.raw_os_error() {
            Some(_) => error,
            // Damage, which the library names without saying where.
            None => io::Error::new(error.kind(), format!("{}: {error}; {KEEP_THE_DIRECTORY}", dir.display())),
        })?;
        warn_of_torn_tail(dir, &before)?;
        if !has_version {
            format::record(dir)?;
        }
        let durable = Durable::default();
        durable.set(log.log_state().last().map(|place: &RecordPosition| place.0.index));
        Ok(Self {
            chain: None,
            log: Arc::new(OpenLog { log: Mutex::new(log), open: Arc::default() }),
            noted: Arc::default(),
            counters,
            failure,
            backlog: Backlog::new(dir, durable.clone())?,
            durable,
            marks: Arc::default(),
            #[cfg(feature = "simulation")]
            disk: None,
        })
    }

    /// The log, whose entries the chain checks while they are written.
    pub(in crate::raft) fn checked_early_by(self, chain: Arc<ReplicatedChain>) -> Self {
        Self { chain: Some(chain), ..self }
    }

    /// Has the chain check entries that are on their way to the disk, after they have been sent to others.
    fn check_early(&self, commands: Vec<Command>) {
        if self.chain.is_none() || commands.is_empty() {
            return;
        }
        let store = self.clone();
        tokio::spawn(async move {
            tokio::task::yield_now().await;
            if let Some(chain) = &store.chain {
                for entry in commands.iter().filter_map(Command::unapplied) {
                    if let LogEntry::Chain(entry) = &*entry {
                        chain.check_early(entry);
                    }
                    // There may be thousands, and heartbeats are to be answered meanwhile.
                    tokio::task::yield_now().await;
                }
            }
        });
    }

    /// The log on a simulated disk.
    #[cfg(feature = "simulation")]
    pub(in crate::raft) fn on(self, disk: Option<Arc<dyn Disk>>) -> Self {
        if let Some(disk) = &disk {
            disk.log_opened(mark(&self.lock()));
        }
        Self { disk, ..self }
    }

    /// Whether it has never had an entry.
    pub(in crate::raft) fn is_empty(&self) -> bool {
        self.lock().log_state().last().is_none()
    }

    /// The last entry, purged or not.
    pub(in crate::raft) fn last(&self) -> Option<LogPosition> {
        self.lock().log_state().last().map(|place| place.0)
    }

    /// The indexes of the entries that have not been purged.
    pub(in crate::raft) fn kept_indexes(&self) -> Range<u64> {
        let log = self.lock();
        let after = |place: Option<&RecordPosition>| place.map_or(0, |place| place.0.index + 1);
        after(log.log_state().purged())..after(log.log_state().last())
    }

    /// The term of this node's vote, if it has one.
    pub(in crate::raft) fn term(&self) -> Option<u64> {
        self.lock().log_state().vote().map(|VoteRecord(vote)| vote.leader_id.term)
    }

    /// How much of it is on disk.
    pub(in crate::raft) fn durable(&self) -> Durable {
        self.durable.clone()
    }

    /// The space that its entries will still take.
    pub(in crate::raft) fn backlog(&self) -> Arc<Backlog> {
        Arc::clone(&self.backlog)
    }

    pub(in crate::raft) fn marks(&self) -> Arc<Marks> {
        Arc::clone(&self.marks)
    }

    /// Counts the entries that an earlier process left unapplied. Damage is reported when they are read to be applied.
    pub(in crate::raft) fn restore_backlog(&self, applied: Option<u64>) {
        let log = self.lock();
        for (place, record) in
            log.read(applied.map_or(0, |index| index.saturating_add(1)), u64::MAX).flatten()
        {
            self.backlog.append(place.0.index, &record.payload);
        }
    }

    /// Raises the commit index, without waiting for the disk.
    pub(in crate::raft) fn note_committed(&self, committed: Option<LogId>) -> io::Result<()> {
        let Some(committed) = committed else { return Ok(()) };
        let place = RecordPosition::from(&committed);
        let mut log = self.lock();
        let state = log.log_state();
        if Some(&place) <= state.committed() || Some(&place) > state.last() {
            return Ok(());
        }
        let noted = log.commit(place).map(drop);
        self.noted.store(true, Ordering::Relaxed);
        noted.map_err(|error| self.not_written(&log, error))
    }

    /// A guard that counts as an open handle of the log until it is dropped.
    pub(in crate::raft) fn in_use(&self) -> Arc<()> {
        Arc::clone(&self.log.open)
    }

    /// Follows the log without keeping it open.
    pub(in crate::raft) fn hold(&self) -> Hold {
        let Self { log, noted, .. } = self;
        Hold {
            log: Arc::downgrade(log),
            open: Arc::downgrade(&log.open),
            noted: Arc::clone(noted),
            marks: self.marks(),
        }
    }

    /// After a panic of another task under the lock the library has stopped the node; reading goes on.
    fn lock(&self) -> MutexGuard<'_, RaftLog<LogTypes>> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes a change and has it synced, without waiting until it is on disk.
    fn begin(
        &self,
        waiting: Waiting,
        appended: Option<u64>,
        change: impl FnOnce(&mut RaftLog<LogTypes>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut log = self.lock();
        let synced = Synced {
            waiting,
            began: Instant::now(),
            appended,
            counters: Arc::clone(&self.counters),
            failure: self.failure.clone(),
            durable: self.durable.clone(),
        };
        let begun = change(&mut log).and_then(|()| self.sync(&mut log, synced));
        begun.map_err(|error| self.not_written(&log, error))
    }

    /// Hands on all that was written so far, to be synced.
    fn sync(&self, log: &mut RaftLog<LogTypes>, synced: Synced) -> io::Result<()> {
        self.noted.store(false, Ordering::Relaxed);
        #[cfg(feature = "simulation")]
        if let Some(disk) = &self.disk {
            return sync_simulated(log, synced, &**disk);
        }
        log.flush(true, Some(synced))
    }

    /// After `raft_log`'s writer fails, later changes report only that it is gone. This recovers the cause.
    fn not_written(&self, log: &RaftLog<LogTypes>, error: io::Error) -> io::Error {
        let cause = log.wait_worker_idle().err().unwrap_or(error);
        let told = self.failure.keep(ReplicaError::LogWrite(cause));
        self.durable.moved();
        told
    }

    /// Makes a change and waits until it is on disk.
    async fn change(&self, change: impl FnOnce(&mut RaftLog<LogTypes>) -> io::Result<()>) -> io::Result<()> {
        let (sender, synced) = oneshot::channel();
        self.begin(Waiting::Caller(sender), None, change)?;
        // A writer that fails before it comes to this change drops it.
        let dropped = || self.not_written(&self.lock(), io::ErrorKind::BrokenPipe.into());
        synced.await.unwrap_or_else(|_| Err(dropped()))
    }

    /// The entries from `from` up to `to`, exclusive, as far as they fit `max_bytes`; at least one, if there is one.
    pub(in crate::raft) fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let entries = self.read_entries(from, to, max_bytes);
        entries.map_err(|error| self.failure.keep(ReplicaError::Log(error)))
    }

    /// Reads one entry at a time, so that a long read from disk does not block appends.
    fn read_entries(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let (mut entries, mut bytes, mut next) = (Vec::new(), 0_usize, from);
        loop {
            let record = self.lock().read(next, to).next().transpose()?;
            let Some((place, PayloadRecord { place: stated, payload })) = record else { break };
            next = place.0.index + 1; // at most `to`
            if place != stated {
                let (at, is) = (place.0.index, stated.0.index);
                return Err(damaged(&format!("found entry {is} at index {at}")));
            }
            bytes = bytes.saturating_add(size(&payload));
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(Entry { log_id: place.into(), payload });
        }
        Ok(entries)
    }
}

/// Whether a log is still open, and its directory with it.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Hold {
    pub(in crate::raft) log: Weak<OpenLog>,
    pub(in crate::raft) marks: Arc<Marks>,
    open: Weak<()>,
    noted: Arc<AtomicBool>,
}

/// The log in figures.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::raft) struct LogFigures {
    /// Length of its files.
    pub(in crate::raft) bytes: u64,
    /// How often it was synced.
    pub(in crate::raft) syncs: u64,
}

impl Hold {
    /// The log in figures; zeros once it is closed.
    pub(in crate::raft) fn figures(&self) -> LogFigures {
        let Some(log) = self.log.upgrade() else { return LogFigures::default() };
        let log = log.lock().unwrap_or_else(PoisonError::into_inner);
        LogFigures { bytes: log.on_disk_size(), syncs: log.stat().flush_metrics.sync_batch_count }
    }

    /// Whether the log has this entry, or has purged its index.
    pub(in crate::raft) fn contains(&self, entry: &LogId) -> bool {
        let Some(log) = self.log.upgrade() else { return false };
        let log = log.lock().unwrap_or_else(PoisonError::into_inner);
        let index = entry.index();
        if log.log_state().purged().is_some_and(|purged| index <= purged.0.index) {
            return true;
        }
        matches!(log.read(index, index + 1).next(), Some(Ok((place, _))) if place == RecordPosition::from(entry))
    }

    /// The last entry that must go for those up to `last` to fit in `bytes`. `None` if they fit, or cannot be read.
    pub(in crate::raft) fn last_beyond(&self, last: u64, bytes: usize) -> Option<u64> {
        let (log, mut left) = (self.log.upgrade()?, bytes);
        for index in (0..=last).rev() {
            let log = log.lock().unwrap_or_else(PoisonError::into_inner);
            let (_, record) = log.read(index, index + 1).next()?.ok()?;
            let Some(rest) = left.checked_sub(size(&record.payload)) else { return Some(index) };
            left = rest;
        }
        None
    }

    /// Checks that [`end_file`](Self::end_file) would not run out of space.
    pub(in crate::raft) fn check_room_to_end_file(&self) -> io::Result<()> {
        let Some(log) = self.log.upgrade() else { return Ok(()) };
        let dir = log.lock().unwrap_or_else(PoisonError::into_inner).config().wal.dir.clone();
        if rustix::fs::statvfs(&dir).is_ok_and(|disk| disk.f_bavail * disk.f_frsize < ROOM_TO_END_A_FILE) {
            let needed = format!("{dir}: pruning the Raft log needs {ROOM_TO_END_A_FILE} free bytes");
            return Err(io::Error::new(io::ErrorKind::StorageFull, needed));
        }
        Ok(())
    }

    /// Ends the newest file, so that purging up to the returned index removes every entry from the disk. The library
    /// ends a file only when it is full, so it is filled with the smallest record that changes nothing: the commit
    /// index again.
    pub(in crate::raft) fn end_file(&self) -> io::Result<Option<u64>> {
        /// Records handled in one step, during which appends are blocked.
        const AT_ONCE: usize = 128;
        let Some(log) = self.log.upgrade() else { return Ok(None) };
        let lock = || log.lock().unwrap_or_else(PoisonError::into_inner);
        self.check_room_to_end_file()?;
        let file = lock().stat().open_chunk.chunk_id;
        loop {
            let mut log = lock();
            let state = log.log_state();
            let (committed, last) = (state.committed().copied(), state.last().copied());
            if log.stat().open_chunk.chunk_id != file {
                return Ok(last.map(|place| place.0.index));
            }
            for _ in 0..AT_ONCE {
                match committed.filter(|_| committed <= last) {
                    Some(place) => log.commit(place)?,
                    None => log.save_user_data(None)?,
                };
            }
        }
    }

    /// Waits until the files that hold only purged entries are gone. The library removes them after the next sync.
    pub(in crate::raft) fn remove_purged_files(&self) -> io::Result<()> {
        let Some(log) = self.log.upgrade() else { return Ok(()) };
        let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
        log.flush(true, None)?;
        log.wait_worker_idle()
    }

    /// Writes what is noted as committed where no entry comes to take it along, until the log is closed: a node that
    /// has lost all others applies by it what they had agreed on.
    pub(in crate::raft) async fn flush_commit_index(self, every: Duration) {
        loop {
            tokio::time::sleep(every).await;
            let Some(log) = self.log.upgrade() else { return };
            let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
            // A failure here is reported by the next change.
            if self.noted.swap(false, Ordering::Relaxed) && log.flush(false, None).is_err() {
                return;
            }
        }
    }

    /// Waits until every handle of the log is dropped. openraft does not signal when its last task has ended.
    pub(in crate::raft) async fn released(&self) {
        while self.open.strong_count() > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

/// The state of the log, as the simulator sees it.
#[cfg(feature = "simulation")]
pub(in crate::raft) fn mark(log: &RaftLog<LogTypes>) -> LogMark {
    let state = log.log_state();
    LogMark {
        last: state.last().map(|place| place.0),
        purged: state.purged().map(|place| place.0),
        vote: state
            .vote()
            .map(|VoteRecord(vote)| (vote.leader_id.term, vote.leader_id.voted_for.into(), vote.committed)),
    }
}

/// As a sync of the log, but it ends when the disk says so.
#[cfg(feature = "simulation")]
fn sync_simulated(log: &mut RaftLog<LogTypes>, synced: Synced, disk: &dyn Disk) -> io::Result<()> {
    log.flush(true, None)?;
    log.wait_worker_idle()?;
    let durable = disk.sync_log(mark(log));
    tokio::spawn(async move {
        durable.await;
        synced.send(Ok(()));
    });
    Ok(())
}

/// Removes what a power loss has left in a log that does not open. Returns whether there was anything.
fn recover(config: &Arc<raft_log::Config>) -> io::Result<bool> {
    let was_torn = torn_tail::cut(config)?;
    Ok(purged_files::remove_before_gap(config)? || was_torn)
}

/// The files of a directory with their lengths.
fn file_lengths(dir: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let mut lengths = Vec::new();
    for file in std::fs::read_dir(dir)? {
        let file = file?;
        lengths.push((file.path(), file.metadata()?.len()));
    }
    Ok(lengths)
}

/// Threads that are started here wake when they want to. By default the system lets each timer wait for others, up to a
/// twentieth of a millisecond: ten times as long as [`LINGER`].
fn with_exact_timers<T>(start: impl FnOnce() -> T) -> T {
    // Without it all is well, and slower.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::set_current_timer_slack(NonZeroU64::new(1));
    let started = start();
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::set_current_timer_slack(None);
    started
}

/// The library below drops an unfinished record at the end quietly.
fn warn_of_torn_tail(dir: &Path, before: &[(PathBuf, u64)]) -> io::Result<()> {
    let after = file_lengths(dir)?;
    for (file, was) in before {
        let is = after.iter().find(|(path, _)| path == file).map_or(*was, |(_, len)| *len);
        if is < *was {
            tracing::warn!(
                file = %file.display(), bytes = was - is,
                "TORN TAIL: removed an incomplete record from the end of the Raft log"
            );
        }
    }
    Ok(())
}

fn path_text(dir: &Path) -> io::Result<String> {
    let text = dir.to_str().ok_or_else(|| io::Error::other("the path of the Raft log is not UTF-8"))?;
    Ok(text.to_owned())
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(&start) => start,
        Bound::Excluded(&start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(&end) => end.saturating_add(1),
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    (from, to.max(from))
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(&range);
        self.read(from, to, usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, SEND_BYTES)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.lock().log_state().vote().map(|record| record.0))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let log = self.lock();
        let state = log.log_state();
        let last_purged_log_id = state.purged().map(|place| (*place).into());
        Ok(LogState { last_purged_log_id, last_log_id: state.last().map(|place| (*place).into()) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.change(|log| log.save_vote(VoteRecord(*vote)).map(drop)).await
    }

    /// Written with the next entries or [a little later](Hold::flush_commit_index), not by itself: it would cost a
    /// write for each entry, and one that is too old means no more than that the leader tells again.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.note_committed(committed)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let log = self.lock();
        let state = log.log_state();
        Ok(state.committed().min(state.last()).map(|place| (*place).into()))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let record = |Entry { log_id, payload }| {
            let place = RecordPosition::from(&log_id);
            (place, PayloadRecord { place, payload })
        };
        let records: Vec<_> = entries.into_iter().map(record).collect();
        let last = records.last().map(|(place, _)| place.0.index);
        let commands = records.iter().filter_map(|(_, record)| command(&record.payload)).collect();
        for (place, record) in &records {
            self.backlog.append(place.0.index, &record.payload);
            if matches!(record.payload, Payload::Membership(_)) {
                self.marks.note_membership(place.0.index);
            }
        }
        self.begin(Waiting::Raft(callback), last, |log| log.append(records).map(drop))?;
        self.check_early(commands);
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let from = last_log_id.map_or(0, |log_id| log_id.index().saturating_add(1));
        if self.lock().log_state().last().is_none_or(|last| last.0.index < from) {
            return Ok(());
        }
        let committed = self.lock().log_state().committed().map(|place| place.0.index);
        if let Some(committed) = committed.filter(|committed| *committed >= from) {
            let message = format!(
                "the cluster has diverged: this node was told to give up the committed entries {from} to {committed}; \
                 {KEEP_THE_DIRECTORY}"
            );
            return Err(self
                .failure
                .keep(ReplicaError::Log(io::Error::new(io::ErrorKind::InvalidData, message))));
        }
        self.change(|log| log.truncate(from).map(drop)).await?;
        self.backlog.truncate(from);
        self.durable.set(last_log_id.map(|log_id| log_id.index()));
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.change(|log| log.purge(RecordPosition::from(&log_id)).map(drop)).await?;
        // It may be behind a snapshot that was installed.
        self.durable.raise(log_id.index());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::rpc::messages::encode;
    use crate::raft::types::{Addresses, Payload, RaftNode, log_id};
    use openraft::storage::RaftLogStorageExt;
    use openraft::type_config::TypeConfigExt;
    use openraft::vote::RaftLeaderId;
    use std::collections::{BTreeMap, BTreeSet};
    use tensor_chain::replicated::{ReplicatedBatch, ReplicatedEntry, Write};
    use tensor_chain::{ChainId, Changeset, Identity, Operation};

    const ENTRIES: u64 = 20;

    fn entry(index: u64) -> Entry {
        let payload = Payload::Normal(Command::new(ReplicatedEntry::Session));
        Entry { log_id: log_id(LogPosition { term: 1, index }), payload }
    }

    fn entry_of_zeros(index: u64, bytes: usize) -> Entry {
        let put = Operation::Put { key: "k".to_owned(), data: vec![0; bytes] };
        let write = Write { changeset: Changeset::single(put).unwrap(), session: None };
        let identity = Identity::from_bytes(&[1; 32]);
        let batch = ReplicatedBatch::sign(&identity, ChainId::default(), 7, vec![write]).unwrap();
        Entry { payload: Payload::Normal(Command::new(ReplicatedEntry::Batch(batch))), ..entry(index) }
    }

    /// A log on disk, and its one file.
    async fn written(dir: &Path) -> PathBuf {
        let mut store = LogStore::open(dir, Arc::default(), FirstFailure::default()).unwrap();
        let leader_id = <TypeConfig as openraft::RaftTypeConfig>::LeaderId::new(1, Default::default());
        store.save_vote(&Vote { leader_id, committed: true }).await.unwrap();
        for index in 0..ENTRIES {
            store.blocking_append([entry(index)]).await.unwrap();
        }
        drop(store);
        let files = file_lengths(dir).unwrap();
        files.into_iter().max_by_key(|(_, len)| *len).unwrap().0
    }

    #[tokio::test]
    async fn unapplied_entries_keep_their_disk_space_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let open = || LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
        open().blocking_append([0, 1, 2].map(|index| entry_of_zeros(index, 10_000))).await.unwrap();
        let mut store = open();
        store.restore_backlog(Some(0));
        assert!(store.backlog.bytes() >= 20_000);
        store.truncate_after(Some(entry(0).log_id)).await.unwrap();
        assert_eq!(store.backlog.bytes(), 0);
    }

    async fn last_index(dir: &Path) -> io::Result<u64> {
        let mut store = LogStore::open(dir, Arc::default(), FirstFailure::default())?;
        store.try_get_log_entries(..).await?;
        Ok(store.get_log_state().await?.last_log_id.map_or(0, |id| id.index()))
    }

    #[tokio::test]
    async fn a_flipped_byte_never_shortens_the_log_quietly() {
        let dir = tempfile::tempdir().unwrap();
        let file = written(dir.path()).await;
        let sound = std::fs::read(&file).unwrap();
        for position in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[position] ^= 0x41;
            std::fs::write(&file, flipped).unwrap();
            match last_index(dir.path()).await {
                Ok(last) => assert_eq!(last, ENTRIES - 1, "byte {position}"),
                Err(error) => assert_ne!(error.kind(), io::ErrorKind::UnexpectedEof, "byte {position}"),
            }
            for (path, _) in file_lengths(dir.path()).unwrap() {
                std::fs::remove_file(path).unwrap();
            }
        }
    }

    #[tokio::test]
    async fn what_is_committed_is_written_with_the_next_entries() {
        let dir = tempfile::tempdir().unwrap();
        let open = || LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
        let mut store = open();
        let committed = Some(entry(0).log_id);
        store.blocking_append([entry(0)]).await.unwrap();
        let written = || file_lengths(dir.path()).unwrap().iter().map(|(_, len)| len).sum::<u64>();
        let before = written();
        store.save_committed(committed).await.unwrap();
        assert_eq!(written(), before);
        assert_eq!(store.read_committed().await.unwrap(), committed);
        store.blocking_append([entry(1)]).await.unwrap();
        drop(store);
        assert_eq!(open().read_committed().await.unwrap(), committed);
    }

    #[tokio::test]
    async fn what_is_committed_is_written_where_no_entry_comes() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
        let committed = Some(entry(0).log_id);
        store.blocking_append([entry(0)]).await.unwrap();
        let written = || file_lengths(dir.path()).unwrap().iter().map(|(_, len)| len).sum::<u64>();
        let before = written();
        store.save_committed(committed).await.unwrap();
        let writing = tokio::spawn(store.hold().flush_commit_index(Duration::from_millis(1)));
        let is_written = async {
            while written() == before {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), is_written).await.unwrap();
        // As a node finds it that was killed now.
        let copy = tempfile::tempdir().unwrap();
        for (file, _) in file_lengths(dir.path()).unwrap() {
            std::fs::copy(&file, copy.path().join(file.file_name().unwrap())).unwrap();
        }
        let mut found = LogStore::open(copy.path(), Arc::default(), FirstFailure::default()).unwrap();
        assert_eq!(found.read_committed().await.unwrap(), committed);
        drop(store);
        writing.await.unwrap();
    }

    /// Pruning ends a file, and is asked for when the disk is nearly full.
    #[tokio::test]
    async fn ending_a_file_takes_little_room_and_lets_a_purge_remove_its_entries() {
        let dir = tempfile::tempdir().unwrap();
        let open = || LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
        let bytes = || file_lengths(dir.path()).unwrap().iter().map(|(_, len)| len).sum::<u64>();
        let (mut store, last) = (open(), entry(1).log_id);
        store.blocking_append([entry(0), entry_of_zeros(1, 20_000)]).await.unwrap();
        store.save_committed(Some(last)).await.unwrap();

        assert_eq!(store.hold().end_file().unwrap(), Some(1));
        store.hold().remove_purged_files().unwrap();
        assert!((20_000..ROOM_TO_END_A_FILE / 2).contains(&bytes()), "{} bytes", bytes());
        store.purge(last).await.unwrap();
        store.hold().remove_purged_files().unwrap();
        assert!(bytes() < 20_000, "{} bytes", bytes());
        drop(store);
        assert_eq!(open().read_committed().await.unwrap(), Some(last));
    }

    #[tokio::test]
    async fn a_burst_of_changes_shares_its_syncs() {
        const CHANGES: u64 = 200;
        let dir = tempfile::tempdir().unwrap();
        let mut store = LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
        let mut waiting = Vec::new();
        for index in 0..CHANGES {
            let (sender, synced) = TypeConfig::oneshot();
            store.append([entry(index)], IOFlushed::signal(sender)).await.unwrap();
            waiting.push(synced);
        }
        for synced in waiting {
            synced.await.unwrap().unwrap();
        }
        let syncs = store.hold().figures().syncs;
        assert!(syncs <= CHANGES / 2, "{syncs} syncs");
    }

    #[tokio::test]
    async fn a_sector_that_never_came_takes_its_record_and_what_follows() {
        let dir = tempfile::tempdir().unwrap();
        let file = written(dir.path()).await;
        let sound = std::fs::read(&file).unwrap();
        let sectors = sound.len().div_ceil(512);
        assert!(sectors > 2);
        let mut before = 0;
        for sector in 1..sectors {
            let mut torn = sound.clone();
            let end = sound.len().min((sector + 1) * 512);
            torn[sector * 512..end].fill(0);
            std::fs::write(&file, torn).unwrap();
            let last = last_index(dir.path()).await.unwrap();
            assert!((before..ENTRIES - 1).contains(&last), "sector {sector}: {last} after {before}");
            before = last;
            for (path, _) in file_lengths(dir.path()).unwrap() {
                std::fs::remove_file(path).unwrap();
            }
        }
        assert!(before > 0);
    }

    #[tokio::test]
    async fn zeros_that_somebody_wrote_make_no_damaged_record_a_torn_one() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
        store.blocking_append([entry(0), entry_of_zeros(1, 4_096), entry(2)]).await.unwrap();
        drop(store);
        let files = file_lengths(dir.path()).unwrap();
        let file = files.into_iter().max_by_key(|(_, len)| *len).unwrap().0;
        let sound = std::fs::read(&file).unwrap();
        let zeros = sound.windows(4_096).position(|bytes| bytes.iter().all(|&byte| byte == 0)).unwrap();
        for position in (0..zeros - 200).step_by(7) {
            let mut flipped = sound.clone();
            flipped[position] ^= 0x41;
            std::fs::write(&file, flipped).unwrap();
            let opened = last_index(dir.path()).await;
            assert!(opened.map_or(true, |last| last == 2), "byte {position}");
            assert_eq!(file.metadata().unwrap().len(), sound.len() as u64, "byte {position}");
        }
    }

    #[tokio::test]
    async fn the_zeros_that_a_vote_begins_with_are_no_hole() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
        let written = || file_lengths(dir.path()).unwrap().into_iter().max_by_key(|(_, len)| *len).unwrap();
        // The kind of the last vote, four zeros, ends a sector.
        let vote = |term| {
            let leader_id = <TypeConfig as openraft::RaftTypeConfig>::LeaderId::new(term, Default::default());
            Vote { leader_id, committed: true }
        };
        let mut term = 1;
        while written().1 % 512 != 508 {
            store.save_vote(&vote(term)).await.unwrap();
            term += 1;
        }
        let start = written().1 as usize;
        store.save_vote(&vote(term)).await.unwrap();
        drop(store);
        let (file, len) = written();
        let sound = std::fs::read(&file).unwrap();
        for position in start + 4..len as usize {
            let mut flipped = sound.clone();
            flipped[position] ^= 0x41;
            std::fs::write(&file, flipped).unwrap();
            let opened = LogStore::open(dir.path(), Arc::default(), FirstFailure::default());
            assert!(opened.is_err(), "byte {} of a vote", position - start);
            assert_eq!(file.metadata().unwrap().len(), len);
        }
    }

    /// As many zeros as a vote may begin with end a sector, and the rest of the record is in the next one.
    #[tokio::test]
    #[ignore = "slow tier"]
    async fn a_sector_that_never_came_may_hold_the_first_bytes_of_a_record_alone() {
        let vote = |term| {
            let leader_id = <TypeConfig as openraft::RaftTypeConfig>::LeaderId::new(term, Default::default());
            Vote { leader_id, committed: true }
        };
        for lost in 4..=12 {
            for kind in ["commit", "vote", "truncate", "purge"] {
                if kind == "vote" && lost == 4 {
                    continue; // Its kind is all zeros, so that nothing is lost.
                }
                let dir = tempfile::tempdir().unwrap();
                let mut store = LogStore::open(dir.path(), Arc::default(), FirstFailure::default()).unwrap();
                let end =
                    || file_lengths(dir.path()).unwrap().into_iter().max_by_key(|(_, len)| *len).unwrap();
                store.save_vote(&vote(1)).await.unwrap();
                store.blocking_append([entry_of_zeros(0, 1)]).await.unwrap();
                let before = end().1;
                store.blocking_append([entry_of_zeros(1, 200)]).await.unwrap();
                // The next one ends as many bytes before the end of a sector.
                let len = end().1 - before;
                let room = (2 * 512 - lost - (end().1 + len) % 512) % 512;
                store.blocking_append([entry_of_zeros(2, 200 + room as usize)]).await.unwrap();
                let (file, start) = end();
                assert_eq!(start % 512, 512 - lost);

                let last = store.get_log_state().await.unwrap().last_log_id;
                match kind {
                    "commit" => store.save_committed(last).await.unwrap(),
                    "vote" => store.save_vote(&vote(2)).await.unwrap(),
                    "truncate" => store.truncate_after(Some(entry(1).log_id)).await.unwrap(),
                    _ => store.purge(entry(0).log_id).await.unwrap(),
                }
                let next = if kind == "truncate" { 2 } else { 3 };
                store.blocking_append([entry_of_zeros(next, 100)]).await.unwrap();
                drop(store);

                let mut torn = std::fs::read(&file).unwrap();
                torn[start as usize..(start + lost) as usize].fill(0);
                std::fs::write(&file, torn).unwrap();
                let found = last_index(dir.path()).await;
                assert_eq!(
                    found.unwrap_or_else(|error| panic!("{kind}, {lost} bytes: {error}")),
                    2,
                    "{kind}"
                );
            }
        }
    }

    #[tokio::test]
    async fn a_torn_tail_takes_only_what_was_not_finished() {
        let dir = tempfile::tempdir().unwrap();
        let file = written(dir.path()).await;
        let sound = std::fs::read(&file).unwrap();
        std::fs::write(&file, &sound[..sound.len() - 3]).unwrap();
        assert_eq!(last_index(dir.path()).await.unwrap(), ENTRIES - 2);
    }

    #[test]
    fn no_membership_takes_more_than_it_is_counted_for() {
        let name = "tensorchain-1000.tensorchain.prod.svc.cluster.local:8000";
        for count in [1_u16, 10, 300] {
            let node = |n: u16| {
                let mut id = [7; 32];
                id[..2].copy_from_slice(&n.to_be_bytes());
                (RaftNode(id), Addresses { peer: name.to_owned(), http: name.to_owned() })
            };
            let nodes: BTreeMap<_, _> = (0..count).map(node).collect();
            let voters = vec![nodes.keys().take(7).copied().collect::<BTreeSet<_>>(); 2];
            let payload = Payload::Membership(openraft::Membership::new(voters, nodes).unwrap());
            let bytes = encode(&payload).unwrap().len();
            assert!((bytes..3 * bytes + 600).contains(&size(&payload)), "{} for {bytes}", size(&payload));
        }
    }
}
