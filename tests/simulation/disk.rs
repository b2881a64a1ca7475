//! A disk that loses what was not synced when its machine loses power.
//!
//! Logs and snapshots are real files, written by the production code. The simulation decides when a sync completes and
//! what a crash loses: some or all of the unsynced tail of the Raft log and the block log, and a suffix of the index
//! writes since the last flush.

use std::fs::{self, OpenOptions};
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tensor_chain::index::{Entries, Entry, Index, IndexError, IndexOp, Keyspace, Lookup, MemoryIndex, Visit};
use tensor_chain::log::{LOG_FILE_NAME, LogReader};
use tensor_cluster::simulation::{Disk, LogMark};

use crate::random::Random;

/// Milliseconds that a sync takes on a sound disk.
pub const SYNC_MS: Range<u64> = 1..4;
/// The file in which a node notes how much of its block log it has synced: it begins with that length.
const SYNCED_NOTE: &str = "REPLICATED";
/// The first bytes of the keys of a pending transaction's rows.
const PENDING_ROWS: [&[u8]; 2] = [b"p", b"q"];

/// What the disk does wrong, to see it found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskBug {
    /// It says that a sync has ended before it has begun.
    SyncsNothing,
    /// Exporting the sessions from the index returns none.
    ForgetsSessions,
    /// Exporting them omits the rows of pending transactions.
    ForgetsLocks,
    /// It loses every so-manieth deletion of a value.
    LosesDeletions,
}

#[derive(Debug, Clone)]
pub struct SimulatedDisk {
    dir: PathBuf,
    bug: Option<DiskBug>,
    /// The one thread of its run.
    thread: ThreadId,
    state: Arc<Mutex<State>>,
    /// Syncs take turns.
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct State {
    /// Counts crashes: what was begun before one comes to nothing.
    life: u64,
    /// Milliseconds that a sync takes.
    sync_ms: Range<u64>,
    random: u64,
    written: Extent,
    durable: Extent,
    /// Bytes of the block log that have outlasted a crash.
    blocks: u64,
    /// [`SYNCED_NOTE`] as it was when the power went.
    note: Vec<u8>,
    live: Arc<MemoryIndex>,
    kept: MemoryIndex,
    pending: Vec<Vec<IndexOp>>,
    deletions: u64,
    has_met_another_thread: bool,
}

/// How far the Raft log goes.
#[derive(Debug, Clone, Default)]
struct Extent {
    /// Counts writes.
    writes: u64,
    bytes: u64,
    mark: LogMark,
    /// Its first file.
    start: Option<PathBuf>,
}

impl SimulatedDisk {
    pub fn new(dir: &Path, random: u64, bug: Option<DiskBug>) -> Self {
        let state = State {
            life: 0,
            sync_ms: SYNC_MS,
            random,
            written: Extent::default(),
            durable: Extent::default(),
            blocks: 0,
            note: Vec::new(),
            live: Arc::default(),
            kept: MemoryIndex::new(),
            pending: Vec::new(),
            deletions: 0,
            has_met_another_thread: false,
        };
        let (state, turn) = (Arc::new(Mutex::new(state)), Arc::default());
        Self { dir: dir.to_owned(), bug, thread: thread::current().id(), state, turn }
    }

    /// False before a replica has been opened on it, and after that replica was deleted.
    pub fn has_replica(&self) -> bool {
        self.dir.join(SYNCED_NOTE).exists()
    }

    pub fn set_sync_ms(&self, sync_ms: Range<u64>) {
        self.state().sync_ms = sync_ms;
    }

    pub fn is_slow(&self) -> bool {
        self.state().sync_ms != SYNC_MS
    }

    /// What of the Raft log would be there after a crash now.
    pub fn durable(&self) -> LogMark {
        self.state().durable.mark
    }

    /// Whether a thread has used it whose turns the seed does not decide.
    pub fn has_met_another_thread(&self) -> bool {
        self.state().has_met_another_thread
    }

    /// From here on nothing reaches the disk.
    pub fn power_off(&self) {
        let mut state = self.state();
        state.life += 1;
        state.note = fs::read(self.dir.join(SYNCED_NOTE)).unwrap();
    }

    /// The machine is off, and its index is deleted.
    pub fn lose_index(&self) {
        let mut state = self.state();
        (state.live, state.kept, state.pending) = Default::default();
    }

    /// The machine is off and nobody has the files open: what was not synced is lost, or a part of it. Returns what
    /// was lost.
    pub fn lose(&self, random: &mut Random) -> String {
        let mut state = self.state();
        // A file is gone already because of a change whose sync is said to be in progress: it was synced.
        let is_synced = self.raft_log_start() != state.durable.start;
        let log = self.raft_log().filter(|_| !is_synced);
        let log = log.map_or(0, |file| cut(&file, state.durable.bytes, random));
        // A replica that is dropped syncs its blocks, which one without power cannot.
        fs::write(self.dir.join(SYNCED_NOTE), &state.note).unwrap();
        let file = self.dir.join(LOG_FILE_NAME);
        let blocks = if file.exists() && !self.dir.join("CLEAN").exists() {
            let synced = u64::from_le_bytes(*state.note.first_chunk().unwrap());
            let floor = state.blocks.max(synced).max(end_of_genesis(&self.dir));
            cut(&file, floor, random)
        } else {
            0
        };
        let pending = std::mem::take(&mut state.pending);
        let kept = random.of(0..pending.len() as u64 + 1) as usize;
        let lost = pending.len() - kept;
        pending.into_iter().take(kept).for_each(|ops| state.kept.write(ops).unwrap());
        state.live = Arc::new(copy(&state.kept));
        state.durable.bytes = self.raft_log().map_or(0, |file| len(&file));
        state.durable.start = self.raft_log_start();
        state.blocks = len(&file);
        format!("lost {log} bytes of the log, {blocks} of the blocks, {lost} writes of the index")
    }

    /// The file of the Raft log that is written to.
    fn raft_log(&self) -> Option<PathBuf> {
        self.raft_log_files().max()
    }

    /// Where the Raft log begins. A file goes when all of it has been forgotten and that is on disk.
    fn raft_log_start(&self) -> Option<PathBuf> {
        self.raft_log_files().min()
    }

    fn raft_log_files(&self) -> impl Iterator<Item = PathBuf> {
        fs::read_dir(self.dir.join("raft")).into_iter().flatten().filter_map(|file| {
            let path = file.ok()?.path();
            path.extension().is_some_and(|extension| extension == "wal").then_some(path)
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.has_met_another_thread |= thread::current().id() != self.thread;
        state
    }
}

impl Disk for SimulatedDisk {
    fn index(&self) -> Box<dyn Index> {
        let state = self.state();
        Box::new(SimulatedIndex { disk: self.clone(), life: state.life, live: Arc::clone(&state.live) })
    }

    fn log_opened(&self, mark: LogMark) {
        let (bytes, start) = (self.raft_log().map_or(0, |file| len(&file)), self.raft_log_start());
        let mut state = self.state();
        state.written = Extent { bytes, mark, start, ..state.written };
        state.durable = state.written.clone();
    }

    fn sync_log(&self, mark: LogMark) -> BoxFuture<'static, ()> {
        // Nothing is being written now; later there may be.
        let (bytes, start) = (self.raft_log().map_or(0, |file| len(&file)), self.raft_log_start());
        let (life, write) = {
            let mut state = self.state();
            state.written = Extent { writes: state.written.writes + 1, bytes, mark, start };
            (state.life, state.written.writes)
        };
        if self.bug == Some(DiskBug::SyncsNothing) {
            return Box::pin(std::future::ready(()));
        }
        let disk = self.clone();
        Box::pin(async move {
            let _turn = disk.turn.lock().await;
            if disk.state().durable.writes >= write {
                return; // the sync before took it along
            }
            let (durable, ms) = {
                let mut state = disk.state();
                let mut random = Random::new(state.random);
                state.random = random.number();
                (state.written.clone(), random.of(state.sync_ms.clone()))
            };
            tokio::time::sleep(Duration::from_millis(ms)).await;
            let mut state = disk.state();
            if state.life == life {
                state.durable = durable;
            }
        })
    }
}

/// The index of one life of a machine.
#[derive(Debug)]
struct SimulatedIndex {
    disk: SimulatedDisk,
    life: u64,
    live: Arc<MemoryIndex>,
}

impl SimulatedIndex {
    fn loses(&self, op: &IndexOp) -> bool {
        let deletion = op.space == Keyspace::State && op.value.is_none();
        if !deletion || self.disk.bug != Some(DiskBug::LosesDeletions) {
            return false;
        }
        let mut state = self.disk.state();
        state.deletions += 1;
        state.deletions.is_multiple_of(5)
    }
}

impl Lookup for SimulatedIndex {
    fn get(&self, space: Keyspace, key: &[u8]) -> Result<Option<Vec<u8>>, IndexError> {
        self.live.get(space, key)
    }

    fn last(
        &self,
        space: Keyspace,
        prefix: &[u8],
        at_most: Option<&[u8]>,
    ) -> Result<Option<Entry>, IndexError> {
        self.live.last(space, prefix, at_most)
    }
}

impl Index for SimulatedIndex {
    fn scan(
        &self,
        space: Keyspace,
        prefix: &[u8],
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), IndexError> {
        self.live.scan(space, prefix, from, visit)
    }

    fn entries(&self, space: Keyspace) -> Result<Entries, IndexError> {
        match self.disk.bug {
            Some(DiskBug::ForgetsSessions) if space == Keyspace::Sessions => Ok(Box::new(std::iter::empty())),
            Some(DiskBug::ForgetsLocks) if space == Keyspace::Sessions => {
                let is_pending = |(key, _): &Entry| PENDING_ROWS.iter().any(|row| key.starts_with(row));
                Ok(Box::new(self.live.entries(space)?.filter(move |row| !row.as_ref().is_ok_and(is_pending))))
            }
            _ => self.live.entries(space),
        }
    }

    fn write(&self, mut ops: Vec<IndexOp>) -> Result<(), IndexError> {
        ops.retain(|op| !self.loses(op));
        let mut state = self.disk.state();
        if state.life == self.life {
            self.live.write(ops.clone())?;
            state.pending.push(ops);
        }
        Ok(())
    }

    /// Asked only of an index that is damaged or ahead of its blocks.
    fn clear(&self) -> Result<(), IndexError> {
        panic!("IndexFitsBlocks: a crash has left an index that is of no use");
    }

    fn flush(&self) -> Result<(), IndexError> {
        let mut state = self.disk.state();
        if state.life == self.life {
            std::mem::take(&mut state.pending).into_iter().try_for_each(|ops| state.kept.write(ops))?;
        }
        Ok(())
    }
}

fn copy(index: &MemoryIndex) -> MemoryIndex {
    let copy = MemoryIndex::new();
    let spaces = [
        Keyspace::Meta,
        Keyspace::State,
        Keyspace::History,
        Keyspace::Blocks,
        Keyspace::Tree,
        Keyspace::Sessions,
    ];
    for space in spaces {
        let mut ops = Vec::new();
        let mut visit = |key: &[u8], value: &[u8]| {
            ops.push(IndexOp::put(space, key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        };
        index.scan(space, &[], None, &mut visit).unwrap();
        copy.write(ops).unwrap();
    }
    copy
}

/// Takes away the end of a file, at most down to what is durable; returns how much.
fn cut(file: &Path, durable: u64, random: &mut Random) -> u64 {
    let was = len(file);
    let lost = random.of(0..was.saturating_sub(durable) + 1);
    OpenOptions::new().write(true).open(file).unwrap().set_len(was - lost).unwrap();
    lost
}

fn len(file: &Path) -> u64 {
    fs::metadata(file).map_or(0, |metadata| metadata.len())
}

/// The first block is synced when it is written.
fn end_of_genesis(dir: &Path) -> u64 {
    let log = LogReader::open_read_only(dir).unwrap();
    log.frames().next().map_or(log.start(), |frame| frame.unwrap().end)
}
