//! Opening a store in a data directory.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use super::behind_log::{BehindLog, Log};
use super::{Source, StoreOptions, TensorStore};
use crate::primitives::identity::Identity;
use crate::storage::dir::{DataDir, check_readable, holds_chain, is_replicated};
use crate::storage::error::StoreError;
use crate::storage::index::{BufferedIndex, DiskIndex, Index, IndexError, MemoryIndex};
use crate::storage::log::{BlockLog, CleanMarker, FileLog, LOG_FILE_NAME, LogError, ReadOnlyLog, synced};
use crate::storage::quarantine;
use crate::storage::tables::tip;

impl TensorStore {
    /// Opens the store in `dir`, creating the directory if needed, and locks it exclusively. The store's identity is
    /// the key in that directory. A missing or corrupt index is rebuilt from the log. A stopped cluster node's
    /// directory can be opened this way for reading.
    ///
    /// # Errors
    /// The directory is locked or holds unrelated files; the log is corrupt or lacks blocks that the index or the
    /// clean-shutdown marker records; or an I/O error occurs.
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, StoreError> {
        Self::open_locked(DataDir::open(dir)?)
    }

    /// Like [`open`](Self::open), in a directory that the caller has locked, for example with
    /// [`DataDir::open_timeout`].
    ///
    /// # Errors
    /// Same as [`open`](Self::open).
    pub fn open_locked(dir: DataDir) -> Result<Self, StoreError> {
        Self::open_in(dir, false, &StoreOptions::default())
    }

    /// Opens the store in `dir` as it is now, without locking or writing anything. The index is built in memory by
    /// replaying the log, which takes time and memory in proportion to the chain. Commits fail. The directory's key is
    /// not read, so the store has a random identity.
    ///
    /// # Errors
    /// The directory has an unknown format, the log is missing or corrupt, or an I/O error occurs.
    pub fn open_read_only(dir: impl AsRef<Path>) -> Result<Self, StoreError> {
        let dir = dir.as_ref();
        check_readable(dir)?;
        let log: Box<dyn BlockLog> = Box::new(ReadOnlyLog::open(dir)?);
        let source = if is_replicated(dir) { Source::StoppedNode } else { Source::Commits };
        Ok(Self {
            log: Log::new(OnceLock::from(log)),
            source,
            read_only_dir: Some(dir.to_owned()),
            ..Self::new()
        })
    }

    /// Like [`open`](Self::open), for a cluster node. From then on the directory accepts writes only from the cluster.
    /// Blocks after the last [`sync`](crate::replicated::ReplicatedChain::sync) that a power loss damaged are
    /// truncated; the replicated log recreates them.
    ///
    /// # Errors
    /// The directory holds a standalone chain, or one that diverged from the cluster. Otherwise the same as
    /// [`open`](Self::open).
    pub fn open_replicated(dir: impl AsRef<Path>) -> Result<Self, StoreError> {
        Self::open_replicated_with(dir, &StoreOptions::default())
    }

    /// Like [`open_replicated`](Self::open_replicated), with options.
    ///
    /// # Errors
    /// Same as [`open_replicated`](Self::open_replicated).
    pub fn open_replicated_with(dir: impl AsRef<Path>, options: &StoreOptions) -> Result<Self, StoreError> {
        Self::open_in(replicated_dir(dir)?, true, options)
    }

    /// Like [`open_replicated`](Self::open_replicated), for simulations: uses `index`, which the caller keeps across
    /// restarts, instead of the index in the directory. It is written the same way, many blocks at a time after they
    /// are synced, but no thread or clock influences when.
    ///
    /// # Errors
    /// Same as [`open_replicated`](Self::open_replicated).
    pub fn open_replicated_over(dir: impl AsRef<Path>, index: Box<dyn Index>) -> Result<Self, StoreError> {
        Self::open_replicated_over_with(dir, index, &StoreOptions::default())
    }

    /// Like [`open_replicated_over`](Self::open_replicated_over), with options.
    ///
    /// # Errors
    /// Same as [`open_replicated`](Self::open_replicated).
    pub fn open_replicated_over_with(
        dir: impl AsRef<Path>,
        index: Box<dyn Index>,
        options: &StoreOptions,
    ) -> Result<Self, StoreError> {
        Self::open_over(replicated_dir(dir)?, true, options, |_, log| {
            Ok(Box::new(
                BufferedIndex::deterministic(BehindLog { index, log })
                    .with_memory_shares(options.memory_shares),
            ))
        })
    }

    fn open_in(dir: DataDir, is_led: bool, options: &StoreOptions) -> Result<Self, StoreError> {
        let shares = options.memory_shares;
        Self::open_over(dir, is_led, options, |dir, log| {
            let index = match open_index(dir, shares) {
                Err(error @ IndexError::NoSpace(_)) if !is_led => {
                    tracing::warn!("{error}: using an index in memory until the chain is opened again");
                    return Ok(Box::new(MemoryIndex::new()));
                }
                index => index?,
            };
            Ok(match is_led {
                true => Box::new(
                    BufferedIndex::new(BehindLog { index: Box::new(index), log }).with_memory_shares(shares),
                ),
                false => Box::new(BufferedIndex::new(index)),
            })
        })
    }

    fn open_over(
        dir: DataDir,
        is_led: bool,
        options: &StoreOptions,
        index: impl FnOnce(&DataDir, Log) -> Result<Box<dyn Index>, IndexError>,
    ) -> Result<Self, StoreError> {
        let identity = match &options.identity {
            Some(identity) => Arc::clone(identity),
            None => Arc::new(Identity::load_or_create(dir.identity_path())?),
        };
        let (log, torn_tail) = match FileLog::open(dir.path()) {
            Ok((log, torn_tail)) => (OnceLock::from(Box::new(log) as Box<dyn BlockLog>), torn_tail),
            Err(LogError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                (OnceLock::new(), None)
            }
            Err(error) => return Err(error.into()),
        };
        let log = Log::new(log);
        let index = index(&dir, Log::clone(&log))?;
        let source = match (dir.replicated_path().exists(), is_led) {
            (false, _) => Source::Commits,
            (true, true) => Source::Cluster,
            (true, false) => Source::StoppedNode,
        };
        // A cluster's log may have lost blocks that were not synced: the replicated log leads to them again. But no
        // crash removes the log itself, and the node would skip the entries that its index has applied.
        if source == Source::Commits || log.get().is_none() {
            let file = dir.path().join(LOG_FILE_NAME);
            tip::refuse_loss(&*index, log.get().map(AsRef::as_ref), &file)?;
        }
        let identity = OnceLock::from(identity);
        let dir = Some(dir);
        let store = Self {
            identity,
            log,
            torn_tail,
            index,
            is_flush_overdue: false.into(),
            source,
            memory_shares: options.memory_shares,
            horizon: 0.into(),
            last_delta: Mutex::default(),
            divergence: OnceLock::new(),
            read_only_dir: None,
            dir,
        };
        if source != Source::StoppedNode || store.is_indexed() {
            return Ok(store);
        }
        // The node must resume from its own index, so this reader builds a separate one.
        tracing::info!("the node's index lags behind its block log: building one in memory");
        Ok(Self { index: Box::new(MemoryIndex::new()), ..store })
    }
}

/// The directory of a chain that belongs to a cluster.
fn replicated_dir(dir: impl AsRef<Path>) -> Result<DataDir, StoreError> {
    let dir = DataDir::open(dir)?;
    quarantine::refuse(&dir)?;
    if !dir.replicated_path().exists() {
        if holds_chain(dir.path()) {
            return Err(StoreError::NotReplicated { dir: dir.path().to_owned() });
        }
        synced::write(dir.path(), 0)?;
    }
    // A replica needs no marker to find lost blocks: `REPLICATED` says how much of its log was synced.
    CleanMarker::remove_if_corrupt(dir.path())?;
    Ok(dir)
}

/// The index of a directory. One whose files are damaged is thrown away: the log has everything.
fn open_index(dir: &DataDir, shares: usize) -> Result<DiskIndex, IndexError> {
    match DiskIndex::open_share(&dir.index_path(), shares) {
        Err(error) if error.needs_rebuild() => {
            tracing::warn!("{error}: rebuilding the index");
            DiskIndex::create_share(&dir.index_path(), shares)
        }
        opened => opened,
    }
}
