//! Pruning of the history below a height, and storage usage.

mod room;

use std::io;
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::ledger::base;
use crate::ledger::log_copy::LogCopy;
use crate::primitives::atomic_io::sweep_orphans;
use crate::primitives::ids::Height;
use crate::storage::dir::FORMAT_FILE;
use crate::storage::error::StoreError;
use crate::storage::log::base::Unsigned;
use crate::storage::log::{Base, LogError, SignedDigest};
use crate::storage::tables::{blocks, state};

/// A count of the live keys that takes less is simply repeated.
const QUICK_COUNT: Duration = Duration::from_millis(250);

/// How much a chain holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Usage {
    /// Keys that have a value.
    pub live_keys: u64,
    /// Bytes of those keys and their values.
    pub live_bytes: u64,
    /// Bytes of the blocks and the base on disk.
    pub history_bytes: u64,
    /// The lowest height that can be read; 0 unless the chain has been pruned.
    pub horizon: Height,
    /// The lowest height that these files have. It is above the horizon while a new node fetches older blocks, and
    /// below it until a node has removed them.
    pub first_height: Height,
    /// Whether the files still hold something below the horizon.
    pub is_pruning: bool,
    /// Bytes of memory that the recent deltas take, which open transactions are compared with.
    pub delta_window_bytes: u64,
}

/// The last count of the live keys.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Count {
    height: Height,
    keys_and_bytes: (u64, u64),
    valid_until: Instant,
}

/// What pruning gives up, and what it frees.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Pruning {
    /// The lowest height that can be read afterwards.
    pub horizon: Height,
    /// The time of that block, in milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// The number of blocks that are lost: those directly below the horizon.
    pub blocks: u64,
    /// The number of writes that are lost: deletions, and values that had been replaced or deleted at the horizon.
    pub writes: u64,
    /// Bytes of those blocks and of an earlier base.
    pub freed_bytes: u64,
    /// Bytes of the base that takes their place, with the values that were live at the horizon.
    pub base_bytes: u64,
}

impl TensorChain {
    /// The lowest height that can be read; genesis unless the chain has been pruned.
    #[must_use]
    pub fn horizon(&self) -> Height {
        self.store().horizon()
    }

    /// Counts the live keys, which takes as long as listing them.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn usage(&self) -> Result<Usage, ChainError> {
        self.usage_with(state::size(self.ledger()?.store().index())?)
    }

    /// Like [`usage`](Self::usage), for those who ask again and again. A count that is slow is repeated only so often
    /// that it takes a hundredth of the time.
    ///
    /// # Errors
    /// Same as [`usage`](Self::usage).
    #[doc(hidden)]
    pub fn recent_usage(&self) -> Result<Usage, ChainError> {
        let mut last = self.running()?.count.lock().unwrap_or_else(PoisonError::into_inner);
        let height = self.height();
        let began = Instant::now();
        if let Some(count) = last.filter(|count| count.height == height || began < count.valid_until) {
            return self.usage_with(count.keys_and_bytes);
        }
        let keys_and_bytes = state::size(self.store().index())?;
        let rest = Some(began.elapsed()).filter(|took| *took > QUICK_COUNT).unwrap_or_default() * 100;
        // While a base is loaded, the keys change and the height does not.
        *last = self.store().require(height).is_ok().then_some(Count {
            height,
            keys_and_bytes,
            valid_until: began + rest,
        });
        self.usage_with(keys_and_bytes)
    }

    fn usage_with(&self, (live_keys, live_bytes): (u64, u64)) -> Result<Usage, ChainError> {
        let store = self.store();
        // A caller may go on to verify a node's files, where damage to an unsynced block would pass for a torn tail. The
        // answer does not depend on this sync, and a log that has failed for good stops its node.
        if let Some(log) = store.log().filter(|_| store.is_led())
            && let Err(error) = log.sync()
        {
            tracing::debug!(%error, "cannot sync the block log");
        }

        let base = store.base();
        let first = base.as_ref().map_or(0, |base| base.block.offset);
        let end = store.log().filter(|_| !store.is_in_memory()).map_or(0, |log| log.end());
        let blocks = store.files().map_or(end.saturating_sub(first), |files| files.bytes_below(end));

        let horizon = store.horizon();
        let first_height = store.first_height();
        let is_pruning = store.is_replicated() && self.is_short_of(horizon)
            || store.files().is_ok() && !self.ledger()?.is_cleared()?;
        let history_bytes = blocks + base.map_or(0, |base| base.len());
        let delta_window_bytes = self.ledger()?.delta_window_bytes();

        Ok(Usage {
            live_keys,
            live_bytes,
            history_bytes,
            horizon,
            first_height,
            is_pruning,
            delta_window_bytes,
        })
    }

    /// Whether the base of a horizon is yet to be made. One that a follower got at that very height has more in it.
    pub(crate) fn is_short_of(&self, horizon: Height) -> bool {
        let is_short = |base: Arc<Base>| base.height() <= horizon && base.horizon < horizon;
        self.store().base().map_or(horizon > Height::GENESIS, is_short)
    }

    /// Says what [`prune`](Self::prune) would do. It reads all values that were live at that height, and changes
    /// nothing.
    ///
    /// # Errors
    /// The height is above the tip, or storage cannot be read.
    pub fn plan_pruning(&self, before: Height) -> Result<Pruning, ChainError> {
        let _base_stays = self.ledger()?.lock_base();
        Ok(self.plan(before)?.0)
    }

    /// Checks that the disk has the room to finish a [planned](Self::plan_pruning) pruning, as [`prune`](Self::prune)
    /// does.
    ///
    /// # Errors
    /// It has not, in which case the error names a horizon that would fit; or storage cannot be read.
    pub fn check_pruning_room(&self, plan: &Pruning) -> Result<(), ChainError> {
        let _base_stays = self.ledger()?.lock_base();
        // A cluster asks its voters instead.
        if plan.horizon <= self.horizon() || self.store().is_replicated() {
            return Ok(());
        }
        self.check_room(plan.horizon, plan.base_bytes, 0)
    }

    /// The plan, and its base unless there is nothing to prune.
    pub(crate) fn plan(&self, before: Height) -> Result<(Pruning, Option<Unsigned>), ChainError> {
        let store = self.store();
        let old = self.horizon();
        let horizon = before.max(old);
        let block = self.get_block(horizon)?.ok_or(ChainError::BlockNotFound(horizon))?;
        let pruning = Pruning { horizon, timestamp_ms: block.header.timestamp_ms, ..Pruning::default() };
        if horizon == old {
            return Ok((pruning, None));
        }
        let (base, writes) = base::write(store, base::BaseSpec::of_horizon(horizon), io::sink())?;
        let offset = blocks::get(store.index(), horizon)?.ok_or(StoreError::Misplaced { height: horizon })?;
        let earlier = store.base().map_or((0, 0), |base| (base.block.offset, base.len()));
        let freed_bytes =
            store.files().map_or(offset - earlier.0, |files| files.bytes_below(offset)) + earlier.1;
        Ok((
            Pruning { blocks: horizon.0 - old.0, writes, freed_bytes, base_bytes: base.len, ..pruning },
            Some(base),
        ))
    }

    /// Gives up the history below a height, which becomes the horizon. Everything at or above it answers as before.
    /// Reads below it fail with [`MissingHistory`](crate::MissingHistory), and transactions that began there are
    /// refused. Afterwards no file of the directory has a value that had been replaced or deleted by then, unless a
    /// later block repeats it. Commits can continue meanwhile.
    ///
    /// With `archive`, the blocks are first added to that folder. Call it again after a failure or a crash: a height at
    /// or below the horizon only finishes what was left.
    ///
    /// ```
    /// use tensor_chain::{Height, MissingHistory, TensorChain, TensorStore};
    /// # let dir = tempfile::tempdir()?;
    /// let chain = TensorChain::new(TensorStore::open(&dir)?, "node1");
    /// chain.initialize()?;
    /// chain.put("kept", "one")?;
    /// chain.put("replaced", "old")?;
    /// let horizon = chain.put("replaced", "new")?.height;
    /// assert_eq!(chain.prune(horizon, None)?.writes, 1);
    /// assert_eq!(chain.get_at("kept", horizon)?, Some(b"one".to_vec()));
    /// let error = chain.get_at("replaced", Height(2)).unwrap_err();
    /// assert_eq!(error.history(), Some(MissingHistory::Pruned { horizon }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The height is above the tip; the chain is in memory, read-only or a cluster's; the archive holds other blocks;
    /// the disk has no room to finish, in which case the error names a horizon that would fit; or an I/O error occurs.
    pub fn prune(&self, before: Height, archive: Option<&Path>) -> Result<Pruning, ChainError> {
        self.refuse_replicated()?;
        let ledger = self.ledger()?;
        let store = self.store();
        let dir = store.locked_dir().ok_or(StoreError::NotPrunable)?;
        let _one_at_a_time = ledger.lock_base();
        // What an interrupted call has left may be the room that this one needs.
        self.clear_history()?;
        let (pruning, base) = self.plan(before)?;
        if let Some(base) = base {
            self.check_room(pruning.horizon, base.len, 0)?;
            if let Some(archive) = archive {
                if archive.canonicalize().ok() == dir.canonicalize().ok()
                    || archive.join(FORMAT_FILE).exists()
                {
                    return Err(ChainError::unfit(
                        archive,
                        "is a data directory; an archive needs a folder of its own",
                    ));
                }
                self.copy_log(&LogCopy::at(archive), self.log_end(self.height())?)?;
                sweep_orphans(archive).map_err(|error| LogError::atomic(archive, error))?;
            }
            let _turn = self.make_room(base.len)?;
            self.replace_history(pruning.horizon, &SignedDigest::sign(base.digest, store.identity()?))?;
        }
        self.clear_history().map(|()| pruning)
    }

    /// Writes the base of a horizon, which must match the signed digest, and switches to it.
    pub(crate) fn replace_history(&self, horizon: Height, signed: &SignedDigest) -> Result<(), ChainError> {
        let running = self.running()?;
        let ledger = &running.ledger;
        let files = self.store().files()?;
        // While the blocks are there; afterwards an index that is behind has to start over.
        running.vectors.update_used(ledger)?;
        let path = files.scratch_path();
        ledger.write_base(base::BaseSpec::of_horizon(horizon), &path, |base| {
            match base.digest == signed.digest {
                true => Ok(signed.clone()),
                false => Err(ChainError::unfit(
                    files.dir(),
                    "the state at the horizon is not the one that was signed; nothing was removed",
                )),
            }
        })?;
        ledger.prune_to(&path, horizon)
    }

    /// Removes what the files still hold below the base of the horizon.
    pub(crate) fn clear_history(&self) -> Result<(), ChainError> {
        let running = self.running()?;
        running.ledger.clear_below_base(|| running.vectors.update_used(&running.ledger))
    }
}
