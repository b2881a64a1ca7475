//! The durable store of one node.
//!
//! All entries are in memory. Each change is appended to one checksummed file and flushed before any reader or peer
//! can see it, so a crash never makes a sequence number free again. Readers do not wait for the disk. The file is
//! rewritten once it is twice as large as the content; writers wait meanwhile.
//!
//! ```
//! use tensor_gossip::crdt::{Operation, Value};
//! use tensor_gossip::store::Store;
//!
//! # let dir = tempfile::tempdir()?;
//! # let now_ms = 1_000;
//! let store = Store::open(dir.path())?;
//! store.write("visits", Operation::Add(3), Some("request-1"), now_ms)?;
//! drop(store);
//!
//! let store = Store::open(dir.path())?;
//! assert!(store.write("visits", Operation::Add(3), Some("request-1"), now_ms)?.repeated);
//! assert_eq!(store.get("visits").and_then(|entry| entry.value()), Some(Value::Counter(3)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod backup;
mod checkpoint;
mod commit;
mod error;
mod feed;
mod frames;
mod log;
mod patterns;
mod receipts;
mod record;
mod search;
mod state;
#[cfg(test)]
mod tests;
mod write;

use std::io;
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError, RwLock, RwLockReadGuard};

use tensor_chain::hash::{Hash, sha256};
use tensor_chain::log::HeldFile;

pub use backup::{check_export, export_dir};
pub use checkpoint::{Adopted, Checkpoint};
pub use error::StoreError;
pub use feed::{Changed, Changes, FeedPosition};
pub use search::{Duplicate, MAX_COMPARED, MAX_RESULTS, Neighbor, SearchError};
pub use state::{State, Statistics};
pub(crate) use write::Change;
pub use write::{Merged, Write, Written};

use crate::crdt::{Entry, ReplicaId};
use commit::{Committer, Queued};
use log::{Directory, Log};

/// The encoded size at which a store refuses local writes other than deletions. It takes twice as much from peers.
pub const MAX_STORE_BYTES: u64 = 1 << 30;
/// The longest idempotency key.
pub const MAX_IDEMPOTENCY_KEY_BYTES: usize = 256;
/// How many of its latest idempotency keys a store remembers, also across restarts.
pub const REMEMBERED_IDEMPOTENCY_KEYS: usize = 100_000;

/// One replica of the CRDT store. Methods that change it block until the change is on disk. The wall time is an
/// argument, in milliseconds since the Unix epoch.
#[derive(Debug)]
pub struct Store {
    // Locks are taken in the order of these fields.
    committer: Mutex<Committer>,
    queue: Mutex<Vec<Queued>>,
    state: RwLock<State>,
    failure: OnceLock<StoreError>,
    max_bytes: u64,
    was_drained: bool,
}

impl Store {
    /// Opens the store in `dir`, or creates it.
    ///
    /// It writes under a new replica id each time. A file that was copied or rolled back looks like any other, and
    /// peers may hold later writes under the id that is in it.
    ///
    /// # Errors
    /// The store is open elsewhere, damaged, or of a later version, or the disk fails.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        let directory = Directory::lock(dir)?;
        let mut committer = Committer::new(random_seed(dir)?);
        let mut state = match log::read(dir)? {
            Some(file) => {
                let (mut state, intact) = State::load(&file).map_err(|error| error.in_dir(dir))?;
                // The first write records it.
                state.apply(committer.new_replica());
                if intact < file.len() {
                    tracing::warn!(
                        bytes = file.len() - intact,
                        "dropped an incomplete commit of the CRDT store"
                    );
                    directory.replace(&state.image()?)?;
                }
                state
            }
            None => {
                let state = State::new(committer.new_id());
                directory.replace(&state.image()?)?;
                state
            }
        };
        let was_drained = directory.is_drained()?;
        state.statistics.file_bytes = committer.log.insert(Log::open(directory)?).length();
        Ok(Self { was_drained, ..Self::new(committer, state) })
    }

    /// A store without files, for simulations. Its replica ids derive from `seed`, which must differ between stores.
    #[must_use]
    pub fn in_memory(seed: u64) -> Self {
        let mut committer = Committer::new(sha256(&[&seed.to_le_bytes()]));
        let state = State::new(committer.new_id());
        Self::new(committer, state)
    }

    fn new(committer: Committer, mut state: State) -> Self {
        state.feed = feed::Feed::new(state.last_dot.replica);
        Self {
            committer: Mutex::new(committer),
            queue: Mutex::default(),
            state: RwLock::new(state),
            failure: OnceLock::new(),
            max_bytes: MAX_STORE_BYTES,
            was_drained: false,
        }
    }

    /// A consistent view. Commits wait for the guard, so its holder must not call other methods of the store.
    pub fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The entry of `key`, which may be only a tombstone.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Entry> {
        self.read().get(key).cloned()
    }

    /// The Merkle root. Stores with equal roots have equal entries.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.read().root()
    }

    /// The root, unless a commit is changing the state. Adopting a checkpoint does that for as long as it visits keys.
    pub(crate) fn try_root(&self) -> Option<Hash> {
        self.state.try_read().ok().map(|state| state.root())
    }

    /// The number of keys with a value.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.read().keys()
    }

    /// The id under which this store writes.
    #[must_use]
    pub fn replica(&self) -> ReplicaId {
        self.read().last_dot.replica
    }

    /// The last adopted checkpoint.
    #[must_use]
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        self.read().checkpoint().cloned()
    }

    /// The epoch of the last adopted checkpoint, or 0.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.read().epoch()
    }

    /// Whether the directory was marked as drained when the store was opened.
    pub(crate) const fn was_drained(&self) -> bool {
        self.was_drained
    }

    /// Sets or clears that mark. `drained` is called under the lock, so that the last of concurrent calls is current.
    pub(crate) fn mark_drained(&self, drained: impl FnOnce() -> bool) -> Result<(), StoreError> {
        self.committer()?.log.as_ref().map_or(Ok(()), |log| log.set_drained(drained()))
    }

    /// Marks everything written so far as whole. Call it at a clean stop: [`open`](Self::open) then reports damage to
    /// the last commit, or a shortened file, which it would otherwise take for a crash.
    ///
    /// # Errors
    /// The disk fails, or has failed before.
    pub(crate) fn seal(&self) -> Result<(), StoreError> {
        self.committer()?.log.as_ref().map_or(Ok(()), Log::seal)
    }

    /// Its file, unless it has none or has failed. Waits for a commit in progress.
    pub(crate) fn held_file(&self) -> Option<HeldFile> {
        self.committer().ok()?.log.as_ref().map(Log::held_file)
    }

    /// Sizes and counters.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        self.read().statistics()
    }
}

fn random_seed(dir: &Path) -> Result<[u8; 32], StoreError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed)
        .map_err(|error| io::Error::other(format!("no randomness for a replica id: {error}")))
        .map_err(StoreError::io(dir))?;
    Ok(seed)
}
