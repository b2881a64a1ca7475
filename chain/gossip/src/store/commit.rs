//! The single writer: it makes a change durable, and only then visible.

use std::io::ErrorKind;
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha20Rng;
use tensor_chain::encoding::{Encode, Writer};

use super::log::Log;
use super::record::Record;
use super::{Change, State, Store, StoreError, Written};
use crate::clock::Clock;
use crate::crdt::ReplicaId;

/// A smaller file is never compacted.
const MIN_COMPACTED_BYTES: u64 = 4 << 20;

/// What only the thread that commits may use.
#[derive(Debug)]
pub(super) struct Committer {
    /// `None` in a store without files.
    pub(super) log: Option<Log>,
    /// Starts again at each opening. Stamps within a key still rise.
    pub(super) clock: Clock,
    random: ChaCha20Rng,
}

impl Committer {
    pub(super) fn new(seed: [u8; 32]) -> Self {
        Self { log: None, clock: Clock::default(), random: ChaCha20Rng::from_seed(seed) }
    }

    pub(super) fn new_id(&mut self) -> ReplicaId {
        ReplicaId(self.random.next_u64())
    }

    /// The record that gives the store a new replica id.
    pub(super) fn new_replica(&mut self) -> Record {
        Record::Replica { id: self.new_id(), sequence: 0 }
    }
}

/// A write that waits for the next commit, and where its outcome goes.
pub(super) type Queued = (Change, mpsc::SyncSender<Result<Written, StoreError>>);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Store {
    /// Waits for the right to commit. The state does not change while the guard is held, except by its holder.
    pub(super) fn committer(&self) -> Result<MutexGuard<'_, Committer>, StoreError> {
        let committer =
            self.committer.lock().map_err(|_| StoreError::Failed("a commit panicked".to_owned()))?;
        self.failure().map_or(Ok(committer), Err)
    }

    /// Reads the whole state. Commits wait for the committer meanwhile: one that waited for the state's lock instead
    /// would block every new reader too.
    pub(super) fn scan<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        let _committer = lock(&self.committer);
        read(&self.read())
    }

    /// The error that every change gets since a write to disk failed, if one has.
    #[must_use]
    pub fn failure(&self) -> Option<StoreError> {
        self.failure.get().map(|cause| StoreError::Failed(cause.to_string()))
    }

    /// The error of the write that failed, if the disk was full.
    pub(crate) fn lack_of_space(&self) -> Option<StoreError> {
        let is_full = |kind| matches!(kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
        let cause = self.failure.get()?;
        matches!(cause, StoreError::Io { error, .. } if is_full(error.kind())).then(|| cause.clone())
    }

    /// Group commit: the first thread to get the lock commits every write that was queued meanwhile.
    pub(super) fn enqueue(&self, write: Change, now_ms: u64) -> Result<Written, StoreError> {
        let (sender, outcome) = mpsc::sync_channel(1);
        let is_first = {
            let mut queue = lock(&self.queue);
            queue.push((write, sender));
            queue.len() == 1
        };
        if is_first {
            let committer = self.committer();
            let (writes, senders): (Vec<_>, Vec<_>) =
                std::mem::take(&mut *lock(&self.queue)).into_iter().unzip();
            for (sender, result) in senders.into_iter().zip(self.commit_writes(committer, writes, now_ms)) {
                // Fails only if the waiting thread is gone.
                let _ = sender.send(result);
            }
        }
        outcome.recv().unwrap_or_else(|_| Err(StoreError::Failed("a commit panicked".to_owned())))
    }

    /// Appends `records` as one frame, flushes it, and applies them.
    pub(super) fn commit(&self, committer: &mut Committer, records: Vec<Record>) -> Result<(), StoreError> {
        if records.is_empty() {
            return Ok(());
        }
        if let Some(log) = &mut committer.log {
            let mut payload = Writer::new();
            records.iter().for_each(|record| record.encode(&mut payload));
            log.append(payload.as_bytes()).inspect_err(|error| self.fail(error))?;
        }
        let live_bytes = {
            let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
            records.into_iter().for_each(|record| state.apply(record));
            state.update_tree();
            state.statistics.commits += 1;
            state.statistics.file_bytes = committer.log.as_ref().map_or(0, Log::length);
            state.image_bytes()
        };
        if committer.log.as_ref().is_some_and(|log| log.length() > MIN_COMPACTED_BYTES.max(2 * live_bytes)) {
            // The records are durable in the old file and in the new, so this commit succeeded either way.
            if let Err(error) = self.compact(committer) {
                self.fail(&error);
            }
        }
        Ok(())
    }

    /// Rewrites the file without the records that later ones replaced.
    pub(super) fn compact(&self, committer: &mut Committer) -> Result<(), StoreError> {
        let Some(log) = &mut committer.log else { return Ok(()) };
        let image = self.read().image()?;
        log.rewrite(&image)?;
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        state.statistics.compactions += 1;
        state.statistics.file_bytes = log.length();
        Ok(())
    }

    /// After a failed write or fsync the file's content is unknown, so nothing more is written to it.
    fn fail(&self, error: &StoreError) {
        if matches!(error, StoreError::Io { .. }) {
            tracing::error!(%error, "the CRDT store is read-only until the node restarts");
            self.failure.get_or_init(|| error.clone());
        }
    }
}
