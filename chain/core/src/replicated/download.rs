//! Streams a node's log to a backup. Pruning keeps the blocks that a download has yet to read.

use std::fs;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use super::chain::ReplicatedChain;
use super::snapshot::SnapshotTip;
use crate::error::ChainError;
use crate::ledger::base::BaseSpec;
use crate::primitives::atomic_io::create_private_dir;
use crate::primitives::ids::{ChainId, Height};
use crate::storage::error::StoreError;
use crate::storage::log::{Base, HeldLog, LogError, PackedStart, SignedDigest};

/// A download that reads nothing for so long counts as abandoned, and no longer delays a pruning.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Bytes of blocks that are read at a time, at least.
const CHUNK_BYTES: usize = 1 << 18;

/// The history that a download may leave out. It has all live data in any case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
#[non_exhaustive]
pub enum MayOmit {
    Nothing,
    /// The blocks that the node is still fetching.
    Unfetched,
    /// Those, and all blocks below the tip if one of them is damaged.
    Damaged,
}

/// The downloads of one chain.
#[derive(Debug, Default)]
pub(super) struct Downloads(Mutex<Vec<Weak<Mutex<Progress>>>>);

#[derive(Debug, Clone, Copy)]
struct Progress {
    /// Of the next record.
    offset: u64,
    last_read: Instant,
}

/// A log as a snapshot file has it. Reading fails at a damaged block, or once the chain is gone.
#[doc(hidden)]
pub struct Download {
    /// Its bytes.
    pub bytes: Box<dyn Read + Send>,
    /// Their number.
    pub len: u64,
}

impl std::fmt::Debug for Download {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Download").field("len", &self.len).finish_non_exhaustive()
    }
}

#[doc(hidden)]
impl ReplicatedChain {
    /// Starts a download of the log up to a snapshot's tip, for someone who holds `held`.
    ///
    /// # Errors
    /// This node lacks history that may not be omitted, or has pruned beyond that tip.
    pub fn download(
        self: &Arc<Self>,
        held: HeldLog,
        tip: SnapshotTip,
        may_omit: MayOmit,
    ) -> Result<Download, ChainError> {
        // Registered before the base is chosen, so that no pruning comes between the two.
        let progress = Arc::new(Mutex::new(Progress { offset: 0, last_read: Instant::now() }));
        lock(&self.downloads.0).retain(|other| other.strong_count() > 0);
        lock(&self.downloads.0).push(Arc::downgrade(&progress));

        let store = self.chain().store();
        if may_omit == MayOmit::Nothing {
            store.start_at(Height::GENESIS)?;
        }
        let log = store.log().ok_or(StoreError::NoLog)?;
        let log_len = tip.log_len;
        let base = match may_omit == MayOmit::Damaged && !self.damage().is_empty() {
            true => Some(self.temporary_base(tip.height)?),
            false => store.base(),
        };
        if base.as_ref().is_some_and(|base| base.block.end > log_len) {
            return Err(StoreError::PrunedMeanwhile.into());
        }

        let PackedStart { bytes, len, from } = PackedStart::new(log.params(), base.as_ref(), held, log_len);
        // The log of another chain may end in the middle of a block.
        let offset = if from < log_len { self.record_around(from)? } else { from };
        lock(&progress).offset = offset;
        let chain = Arc::downgrade(self);
        let blocks = Blocks {
            chain,
            progress: Arc::clone(&progress),
            skip: from - offset,
            end: log_len,
            chunk: Cursor::default(),
        };
        Ok(Download { bytes: Box::new(Timed(bytes.chain(blocks), progress)), len: len + log_len - from })
    }

    /// Makes the base of a height from its live values. Its file has no name, so its space is free once it is dropped.
    ///
    /// It is the base of a horizon, which a restore makes it anyway. Any other has the recent deltas and additions,
    /// and those are read from blocks that may be damaged.
    fn temporary_base(&self, height: Height) -> Result<Arc<Base>, ChainError> {
        let _base_stays = self.hold_base(height, height)?;
        match self.unlinked_base(height, &self.chain().store().files()?.scratch_path()) {
            // The data directory may be full, read-only or gone.
            Err(ChainError::StorageError(error))
                if matches!(*error, StoreError::Log(LogError::Io { .. })) =>
            {
                tracing::warn!(%error, "writing the live data to the temporary directory instead");
            }
            written => return written,
        }

        let dir = std::env::temp_dir().join(format!("tensorchain-{}", ChainId::random()?));
        create_private_dir(&dir).map_err(|error| LogError::atomic(&dir, error))?;
        let written = self.unlinked_base(height, &dir.join("base"));
        // An empty directory that stays is no reason to give up the rescue.
        let _ = fs::remove_dir(&dir);
        written
    }

    fn unlinked_base(&self, height: Height, path: &Path) -> Result<Arc<Base>, ChainError> {
        let ledger = self.chain().ledger()?;
        let base = ledger.write_base(BaseSpec::of_horizon(height), path, |base| {
            Ok(SignedDigest::sign(base.digest, ledger.store().identity()?))
        })?;
        fs::remove_file(path).map_err(|error| LogError::io(path, error))?;
        Ok(base)
    }

    /// Whether a download has yet to read blocks below the base.
    pub(super) fn is_pinned(&self) -> bool {
        let first = self.chain().store().base().map_or(0, |base| base.block.offset);
        let pins = |Progress { offset, last_read }| offset < first && last_read.elapsed() < IDLE_TIMEOUT;
        lock(&self.downloads.0).iter().filter_map(Weak::upgrade).any(|progress| pins(*lock(&progress)))
    }
}

struct Blocks {
    chain: Weak<ReplicatedChain>,
    progress: Arc<Mutex<Progress>>,
    /// Bytes of the first record that are not wanted.
    skip: u64,
    end: u64,
    chunk: Cursor<Vec<u8>>,
}

impl Read for Blocks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.position() == self.chunk.get_ref().len() as u64 {
            let chain = self.chain.upgrade().ok_or_else(|| io::Error::other("the replica has stopped"))?;
            let records = chain.records().map_err(io::Error::other)?;
            let mut bytes = Vec::new();
            let mut offset = lock(&self.progress).offset;
            while offset < self.end && bytes.len() < CHUNK_BYTES {
                let record = chain.read_noting(&records, offset).map_err(io::Error::other)?;
                offset += record.len() as u64;
                bytes.extend(record);
            }
            lock(&self.progress).offset = offset;
            self.chunk = Cursor::new(bytes);
            self.chunk.set_position(std::mem::take(&mut self.skip));
        }
        self.chunk.read(buffer)
    }
}

/// Notes the time of each read, of the base as well as of the blocks.
struct Timed<R>(R, Arc<Mutex<Progress>>);

impl<R: Read> Read for Timed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        lock(&self.1).last_read = Instant::now();
        self.0.read(buffer)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
