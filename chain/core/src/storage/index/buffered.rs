//! An index that buffers writes in memory and flushes many blocks at a time.
//!
//! The block log is the source of truth and the index may lag behind it, so the index need not be written for each
//! block. Records that change with every block, such as the tip, are then written once instead of a hundred times. Each
//! flush is one atomic batch, so the underlying index is always at a block boundary. A background thread flushes while
//! the next writes are buffered. Reads merge the buffers with the underlying index and never flush, so they work on a
//! full disk.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::sorted_runs::Merge;
use super::write_buffer::WriteBuffer;
use super::{Entries, Entry, Index, IndexError, IndexOp, Keep, KeyRange, Keyspace, Lookup, Visit, bounds};
use crate::storage::thresholds::StorageThresholds;

/// Age at which the next write flushes the buffer, however small it is. After a crash, the index can reveal lost blocks
/// only if it knows them.
const FLUSH_AGE: Duration = Duration::from_secs(10);
/// How long writes start no flush after one has met a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(10);

// The following are small in unit tests, so that they trigger flushes.

/// Buffer size at which writers wait for the flush thread (backpressure).
const MOST_BYTES: usize = if cfg!(test) { 64 } else { 64 << 20 };
/// From this many changes in one write, such as a saved state tree, collecting them takes too long to block readers.
const MANY_CHANGES: usize = if cfg!(test) { 6 } else { 10_000 };

/// An [`Index`] over another one. A write whose flush fails returns that error, but its changes stay in the buffer.
#[derive(Debug)]
pub(crate) struct BufferedIndex<I: Index + 'static> {
    below: Arc<I>,
    /// Not held while the index below writes them: who reads or writes meanwhile does not wait for the disk.
    pending: RwLock<Pending>,
    /// Whether the flush thread has the older buffer. Held by whoever starts a flush; taken before `pending`.
    in_flight: Mutex<bool>,
    /// How often the newest buffer has become the older one. Changed while `pending` is locked.
    turnovers: AtomicU64,
    flush_thread: Option<FlushThread>,
    /// See [`FLUSH_AGE`].
    flush_age: Duration,
    /// The number of indexes that divide the buffer sizes.
    memory_shares: usize,
}

/// Changes that the index below need not have yet, the newest first.
#[derive(Debug, Default)]
struct Pending {
    newest: WriteBuffer,
    /// When the first of them was made.
    since: Option<Instant>,
    older: Arc<WriteBuffer>,
    /// How often changes have left for good. While it stays the same, all that the index below lacked is still here.
    generation: u64,
    /// When the last flush met a full disk, if it did.
    full_at: Option<Instant>,
}

/// The thread that flushes buffers, one at a time. A single long-lived thread, because memory that many threads
/// allocate in the underlying index would stay in each thread's allocator arena.
#[derive(Debug)]
struct FlushThread {
    buffers: Sender<Arc<WriteBuffer>>,
    results: Mutex<Receiver<Result<(), IndexError>>>,
    thread: JoinHandle<()>,
}

impl FlushThread {
    /// `None` where no thread can be had.
    fn start(below: Arc<impl Index + 'static>) -> Option<Self> {
        let (buffers, waiting) = mpsc::channel::<Arc<WriteBuffer>>();
        let (done, results) = mpsc::channel();
        let work = move || {
            for changes in waiting {
                let written = below.write_sorted(&mut changes.sorted());
                drop(changes);
                if done.send(written).is_err() {
                    return; // nobody asks any more
                }
            }
        };
        let thread = thread::Builder::new().name("index".to_owned()).spawn(work).ok()?;
        Some(Self { buffers, results: Mutex::new(results), thread })
    }

    /// The result of the previous flush; `None` if the thread panicked.
    fn result(&self) -> Option<Result<(), IndexError>> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner).recv().ok()
    }

    /// Returns when the thread is gone, and with it its share of the index below.
    fn end(self) {
        drop(self.buffers);
        // Whether it has panicked says nothing any more.
        drop(self.thread.join());
    }
}

impl Pending {
    /// Whether the newest buffer should be flushed. The older one is shared for as long as it is being written.
    fn is_due(&self, flush_age: Duration, shares: usize) -> bool {
        if self.full_at.is_some_and(|at| at.elapsed() < FULL_DISK_PAUSE) {
            return false;
        }

        let is_flush_thread_idle = Arc::strong_count(&self.older) == 1;
        // Enough for a table on disk, which is the cheapest write path.
        let is_worth_it = self.newest.bytes()
            >= StorageThresholds::get().flush_bytes.min(MOST_BYTES / 2 / shares)
            || self.since.is_some_and(|since| since.elapsed() >= flush_age);
        is_flush_thread_idle && is_worth_it || self.newest.bytes() >= MOST_BYTES / shares
    }

    /// What has become of a key; `None` where only the index below knows.
    fn change(&self, space: Keyspace, key: &[u8]) -> Option<Option<&[u8]>> {
        self.newest.get(space, key).or_else(|| self.older.get(space, key))
    }

    /// The greatest key of a range with a value.
    fn last(&self, space: Keyspace, range: KeyRange) -> Option<Entry> {
        let older = self.older.last(space, range.clone(), |key| self.newest.get(space, key).is_none());
        self.newest.last(space, range, |_| true).max(older)
    }
}

impl<I: Index + 'static> BufferedIndex<I> {
    /// Collects the writes to an index.
    pub(crate) fn new(below: I) -> Self {
        let mut index = Self::deterministic(below);
        index.flush_thread = FlushThread::start(Arc::clone(&index.below));
        index.flush_age = FLUSH_AGE;
        index
    }

    /// An index whose flushes depend only on the writes: the writer flushes, and there is no age limit.
    pub(crate) fn deterministic(below: I) -> Self {
        Self {
            below: Arc::new(below),
            pending: RwLock::default(),
            in_flight: Mutex::default(),
            turnovers: AtomicU64::new(0),
            flush_thread: None,
            flush_age: Duration::MAX,
            memory_shares: 1,
        }
    }

    pub(crate) const fn with_memory_shares(mut self, shares: usize) -> Self {
        self.memory_shares = shares;
        self
    }

    // Nothing that can panic runs under the write lock, so a poisoned lock says nothing about the maps.

    fn read(&self) -> RwLockReadGuard<'_, Pending> {
        self.pending.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn modify(&self) -> RwLockWriteGuard<'_, Pending> {
        self.pending.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_flush(&self) -> MutexGuard<'_, bool> {
        self.in_flight.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when the older buffer is flushed. On failure it is kept and flushed again later.
    fn settle(&self, in_flight: &mut bool) -> Result<(), IndexError> {
        let was_sent = std::mem::take(in_flight);
        let result = self.flush_thread.as_ref().filter(|_| was_sent).and_then(FlushThread::result);
        let written = match result.unwrap_or_else(|| self.write_older()) {
            // The flush thread may have failed long ago.
            Err(error) if error.is_recoverable() => self.write_older(),
            written => written,
        };

        let mut pending = self.modify();
        pending.full_at = matches!(written, Err(IndexError::NoSpace(_))).then(Instant::now);
        written?;
        let settled = std::mem::take(&mut pending.older);
        pending.generation += 1;
        drop(pending);
        drop(settled); // not under the lock
        Ok(())
    }

    fn write_older(&self) -> Result<(), IndexError> {
        let older = Arc::clone(&self.read().older);
        if older.bytes() == 0 {
            return Ok(());
        }
        self.below.write_sorted(&mut older.sorted())
    }

    /// Makes the newest changes the older ones, once those have settled.
    fn turn_over(&self) {
        let mut pending = self.modify();
        pending.older = Arc::new(std::mem::take(&mut pending.newest));
        pending.since = None;
        self.turnovers.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns when the index below has everything that was written before.
    fn settle_all(&self) -> Result<(), IndexError> {
        let mut in_flight = self.lock_flush();
        self.settle(&mut in_flight)?;
        self.turn_over();
        self.settle(&mut in_flight)
    }

    /// Passes the older buffer to the flush thread.
    fn send(&self, in_flight: &mut bool) -> Result<(), IndexError> {
        let buffer = Arc::clone(&self.read().older);
        *in_flight =
            self.flush_thread.as_ref().is_some_and(|flush_thread| flush_thread.buffers.send(buffer).is_ok());
        if *in_flight { Ok(()) } else { self.settle(in_flight) }
    }

    /// Like [`Lookup::last`], in time proportional to the keys with the prefix.
    fn last_by_scan(
        &self,
        space: Keyspace,
        prefix: &[u8],
        at_most: Option<&[u8]>,
    ) -> Result<Option<Entry>, IndexError> {
        let mut last = None;
        self.scan(space, prefix, None, &mut |key, value| {
            if at_most.is_some_and(|at_most| key > at_most) {
                return ControlFlow::Break(());
            }
            last = Some((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        Ok(last)
    }
}

impl<I: Index + 'static> Lookup for BufferedIndex<I> {
    fn get(&self, space: Keyspace, key: &[u8]) -> Result<Option<Vec<u8>>, IndexError> {
        let change = self.read().change(space, key).map(|value| value.map(<[u8]>::to_vec));
        // What was not pending is below, and stays there until something newer comes.
        change.map_or_else(|| self.below.get(space, key), Ok)
    }

    fn last(
        &self,
        space: Keyspace,
        prefix: &[u8],
        at_most: Option<&[u8]>,
    ) -> Result<Option<Entry>, IndexError> {
        let Some(range) = bounds(prefix, None, at_most) else { return Ok(None) };
        // Not under the lock: the index below may be waiting for its disk, and every write would wait with it.
        let (pending, below) = loop {
            let generation = self.read().generation;
            let below = self.below.last(space, prefix, at_most)?;
            let pending = self.read();
            if pending.generation == generation {
                break (pending, below);
            }
        };
        if below.as_ref().is_some_and(|(key, _)| pending.change(space, key) == Some(None)) {
            // What was last below has been removed, and which one comes before it only the index below knows.
            drop(pending);
            return self.last_by_scan(space, prefix, at_most);
        }
        // Of the same key the pending value is the newer one.
        Ok(match (pending.last(space, range), below) {
            (Some(pending), Some(below)) => Some(if pending.0 >= below.0 { pending } else { below }),
            (pending, below) => pending.or(below),
        })
    }
}

impl<I: Index + 'static> Index for BufferedIndex<I> {
    fn scan(
        &self,
        space: Keyspace,
        prefix: &[u8],
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), IndexError> {
        loop {
            let pending = self.read();
            let turnovers = self.turnovers.load(Ordering::SeqCst);
            let mut runs = pending.newest.runs(space);
            runs.extend(pending.older.runs(space));
            drop(pending);

            // The index below takes its snapshot a moment later. After a turnover in between, it could hold changes
            // that are newer than the runs. This is decided once, before anything is visited.
            let mut verdict = None;
            let mut is_consistent =
                || *verdict.get_or_insert_with(|| self.turnovers.load(Ordering::SeqCst) == turnovers);

            let mut merge = Merge::new(&runs, prefix, from);
            let mut flow = ControlFlow::Continue(());
            self.below.scan(space, prefix, from, &mut |key, value| {
                if !is_consistent() {
                    return ControlFlow::Break(());
                }
                flow = merge.visit_through(key, value, visit);
                flow
            })?;
            if !is_consistent() {
                continue;
            }

            if flow.is_continue() {
                merge.visit_rest(visit);
            }
            return Ok(());
        }
    }

    fn entries(&self, space: Keyspace) -> Result<Entries, IndexError> {
        let pending = self.read();
        let mut changes = BTreeMap::new();
        for (key, value) in pending.older.changes(space).chain(pending.newest.changes(space)) {
            changes.insert(key.to_vec(), value.map(<[u8]>::to_vec));
        }
        Ok(changed(self.below.entries(space)?, changes))
    }

    fn write(&self, ops: Vec<IndexOp>) -> Result<(), IndexError> {
        let mut pending;
        if ops.len() >= MANY_CHANGES {
            let buffer = WriteBuffer::of(ops);
            pending = self.modify();
            pending.newest.append(buffer);
        } else {
            pending = self.modify();
            ops.iter().for_each(|op| pending.newest.add(op));
        }
        pending.since.get_or_insert_with(Instant::now);
        if !pending.is_due(self.flush_age, self.memory_shares) {
            return Ok(());
        }
        drop(pending);
        let mut in_flight = self.lock_flush();
        self.settle(&mut in_flight)?;
        self.turn_over();
        self.send(&mut in_flight)
    }

    fn clear(&self) -> Result<(), IndexError> {
        let mut in_flight = self.lock_flush();
        // Whether or not that goes well, nothing comes after the index below has been cleared.
        drop(self.settle(&mut in_flight));
        let mut pending = self.modify();
        *pending = Pending { generation: pending.generation + 1, ..Pending::default() };
        self.below.clear()
    }

    fn flush(&self) -> Result<(), IndexError> {
        self.settle_all()?;
        self.below.flush()
    }

    fn is_poisoned(&self) -> bool {
        self.below.is_poisoned()
    }

    fn damage(&self) -> Option<String> {
        self.below.damage()
    }

    fn retain(&self, keep: &mut Keep<'_>) -> Result<(), IndexError> {
        self.settle_all()?;
        self.below.retain(keep)
    }
}

/// Entries as they are after changes.
fn changed(entries: Entries, mut changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Entries {
    let mut entries = entries.peekable();
    Box::new(std::iter::from_fn(move || {
        while let Some(change) = changes.first_entry() {
            match entries.peek() {
                Some(Ok((key, _))) if key == change.key() => drop(entries.next()),
                Some(Ok((key, _))) if key > change.key() => {}
                Some(_) => break,
                None => {}
            }
            if let (key, Some(value)) = change.remove_entry() {
                return Some(Ok((key, value)));
            }
        }
        entries.next()
    }))
}

impl<I: Index + 'static> Drop for BufferedIndex<I> {
    /// Spares the next open the replay of the last blocks; where it fails, they are replayed.
    fn drop(&mut self) {
        if let Err(error) = self.settle_all() {
            tracing::warn!(%error, "the index lags behind the block log and will be brought up to date");
        }
        self.flush_thread.take().into_iter().for_each(FlushThread::end);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::{Duration, Instant};

    use super::*;
    use crate::storage::index::probe::IndexProbe;

    const SPACE: Keyspace = Keyspace::History;

    fn put(key: &[u8], bytes: usize) -> IndexOp {
        IndexOp::put(SPACE, key.to_vec(), vec![1; bytes])
    }

    fn last_key(index: &impl Index) -> Option<Vec<u8>> {
        index.last(SPACE, b"", None).unwrap().map(|(key, _)| key)
    }

    #[test]
    fn what_is_on_its_way_is_seen_and_what_came_later_counts() {
        let probe = Arc::new(IndexProbe::default());
        let index = BufferedIndex::new(Arc::clone(&probe));
        let held = probe.hold_writes.lock().unwrap();
        index.write(vec![put(b"a", MOST_BYTES), put(b"b", 1), put(b"c", 1)]).unwrap();
        index.write(vec![IndexOp::delete(SPACE, b"b".to_vec()), put(b"c", 2)]).unwrap();
        index.write(vec![IndexOp::delete(SPACE, b"d".to_vec())]).unwrap();
        assert_eq!(probe.get(SPACE, b"a").unwrap(), None);
        let agrees = || {
            let len = |key| index.get(SPACE, key).unwrap().map(|value| value.len());
            assert_eq!([len(b"a"), len(b"b"), len(b"c"), len(b"d")], [Some(MOST_BYTES), None, Some(2), None]);
            assert_eq!(last_key(&index), Some(b"c".to_vec()));
            let lens = index.entries(SPACE).unwrap().map(|entry| entry.unwrap().1.len());
            assert_eq!(lens.collect::<Vec<_>>(), [MOST_BYTES, 2]);
            let before_c = index.last(SPACE, b"", Some(b"bb")).unwrap();
            assert_eq!(before_c.map(|(key, _)| key), Some(b"a".to_vec()));
        };
        agrees();
        drop(held);
        agrees();
        index.flush().unwrap();
        agrees();
    }

    #[test]
    fn a_slow_search_for_the_last_key_holds_up_no_write_and_misses_no_flush() {
        let probe = Arc::new(IndexProbe::default());
        let index = &BufferedIndex::new(Arc::clone(&probe));
        index.write(vec![put(b"a", 1), put(b"b", 1)]).unwrap();
        index.flush().unwrap();
        index.write(vec![IndexOp::delete(SPACE, b"b".to_vec())]).unwrap();
        thread::scope(|scope| {
            let held = probe.hold_last.lock().unwrap();
            let search = scope.spawn(|| last_key(index));
            while probe.reads.load(Ordering::Relaxed) == 0 {
                thread::yield_now();
            }
            // The index below has answered "b", and the flush takes its deletion out of the buffer.
            let (told, answer) = mpsc::channel();
            scope.spawn(move || {
                told.send(index.write(vec![put(b"0", 1)]).and_then(|()| index.flush()).is_ok())
            });
            assert_eq!(answer.recv_timeout(Duration::from_secs(60)), Ok(true));
            drop(held);
            assert_eq!(search.join().unwrap(), Some(b"a".to_vec()));
        });
    }

    #[test]
    fn nobody_waits_for_the_disk_but_who_wants_to_know() {
        let probe = Arc::new(IndexProbe::default());
        let index = BufferedIndex::new(Arc::clone(&probe));
        index.write(vec![put(b"a", 1)]).unwrap();
        index.flush().unwrap();
        thread::scope(|scope| {
            let _held = probe.hold_writes.lock().unwrap();
            scope.spawn(|| index.flush().unwrap());
            while probe.flushes.load(Ordering::Relaxed) < 2 {
                thread::yield_now();
            }
            let (told, answer) = mpsc::channel();
            let index = &index;
            scope.spawn(move || {
                index.write(vec![put(b"b", 1)]).unwrap();
                told.send(index.get(SPACE, b"a").unwrap().is_some())
            });
            assert_eq!(answer.recv_timeout(Duration::from_secs(60)), Ok(true));
        });
    }

    #[test]
    fn nobody_else_waits_while_everything_is_flushed() {
        let probe = Arc::new(IndexProbe::default());
        let index = BufferedIndex::new(Arc::clone(&probe));
        index.write(vec![put(b"a", 1)]).unwrap();
        thread::scope(|scope| {
            let _held = probe.hold_writes.lock().unwrap();
            scope.spawn(|| index.flush().unwrap());
            let (told, answer) = mpsc::channel();
            let index = &index;
            scope.spawn(move || {
                let began = Instant::now();
                while index.read().older.bytes() == 0 {
                    assert!(began.elapsed() < Duration::from_secs(60), "nothing is being written");
                    thread::yield_now();
                }
                index.write(vec![put(b"b", 1)]).unwrap();
                told.send([b"a", b"b"].map(|key| index.get(SPACE, key).unwrap().is_some()))
            });
            assert_eq!(answer.recv_timeout(Duration::from_secs(60)), Ok([true; 2]));
        });
    }

    #[test]
    fn many_changes_come_after_what_was_written_before_them() {
        let index = BufferedIndex::new(Arc::new(IndexProbe::default()));
        index.write(vec![put(&[0], 1)]).unwrap();
        index.write((0..MANY_CHANGES as u8).map(|key| put(&[key], 2)).collect()).unwrap();
        index.write(vec![put(&[1], 3)]).unwrap();
        let lens = || [0, 1, 2].map(|key| index.get(SPACE, &[key]).unwrap().unwrap().len());
        assert_eq!(lens(), [2, 3, 2]);
        index.flush().unwrap();
        assert_eq!(lens(), [2, 3, 2]);
    }

    #[test]
    fn old_changes_go_with_the_next_write_and_later_ones_wait_again() {
        let index = BufferedIndex::new(Arc::new(IndexProbe::default()));
        for _ in 0..2 {
            index.write(vec![put(b"a", 1)]).unwrap();
            assert!(index.read().newest.bytes() > 0);
            *index.modify().since.as_mut().unwrap() -= FLUSH_AGE;
            index.write(vec![put(b"b", 1)]).unwrap();
            assert_eq!(index.read().newest.bytes(), 0);
            index.flush().unwrap();
        }
    }

    #[test]
    fn a_deterministic_one_keeps_old_changes_and_has_handed_on_when_the_write_returns() {
        let probe = Arc::new(IndexProbe::default());
        let index = BufferedIndex::deterministic(Arc::clone(&probe));
        index.write(vec![put(b"a", 1)]).unwrap();
        *index.modify().since.as_mut().unwrap() -= FLUSH_AGE;
        index.write(vec![put(b"b", 1)]).unwrap();
        assert_eq!(last_key(&probe), None);
        index.write(vec![put(b"c", MOST_BYTES / 2)]).unwrap();
        assert_eq!(last_key(&probe), Some(b"c".to_vec()));
    }

    #[test]
    fn what_is_handed_on_is_in_order() {
        let probe = Arc::new(IndexProbe::default());
        let index = BufferedIndex::new(Arc::clone(&probe));
        let changes = (0..100_u8)
            .flat_map(|n| [Keyspace::Tree, Keyspace::Meta].map(|space| (space, n.wrapping_mul(37))));
        let put = |(space, key)| IndexOp::put(space, vec![key], Vec::new());
        index.write(changes.map(put).collect()).unwrap();
        index.flush().unwrap();
        assert_eq!(probe.entries(Keyspace::Tree).unwrap().count(), 100);
    }

    #[test]
    fn what_could_not_be_handed_on_is_reported_and_stays() {
        let probe = Arc::new(IndexProbe::default());
        let index = BufferedIndex::new(Arc::clone(&probe));
        probe.fail_writes.store(true, Ordering::Relaxed);
        index.write(vec![put(b"a", MOST_BYTES)]).unwrap();
        assert!(index.write(vec![put(b"b", MOST_BYTES)]).is_err());
        assert!(index.flush().is_err());
        assert_eq!(last_key(&index), Some(b"b".to_vec()));
        assert!(index.get(SPACE, b"a").unwrap().is_some());
        probe.fail_writes.store(false, Ordering::Relaxed);
        index.flush().unwrap();
        assert_eq!(probe.entries(SPACE).unwrap().count(), 2);
    }

    #[test]
    fn a_scan_writes_nothing_and_does_not_see_later_writes() {
        let probe = Arc::new(IndexProbe::default());
        let index = BufferedIndex::new(Arc::clone(&probe));
        index.write(vec![put(b"a", 1), put(b"c", 1), put(b"d", 1)]).unwrap();
        index.flush().unwrap();
        probe.fail_writes.store(true, Ordering::Relaxed);
        index.write(vec![put(b"b", 2), put(b"c", 2), IndexOp::delete(SPACE, b"d".to_vec())]).unwrap();
        assert_eq!(last_key(&index), Some(b"c".to_vec()));

        for expected in [[1, 2, 2], [1, 2, 3]] {
            let mut lens = Vec::new();
            let mut visit = |_: &[u8], value: &[u8]| {
                index.write(vec![put(b"c", 3)]).unwrap();
                lens.push(value.len());
                ControlFlow::Continue(())
            };
            index.scan(SPACE, b"", None, &mut visit).unwrap();
            assert_eq!(lens, expected);
        }
    }
}
