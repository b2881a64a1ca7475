//! A chain's storage: the block log, which is the source of truth, and the index built from it.

mod behind_log;
mod open;
mod options;
mod recall;
mod retention;
mod tree;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use behind_log::Log;
pub use options::StoreOptions;

use crate::apply::active_codebook::{self, ActiveCodebook};
use crate::apply::additions::RecentAdditions;
use crate::apply::contract_record::stored_contract;
use crate::apply::head::Head;
use crate::apply::recent_deltas::RecentDeltas;
use crate::error::ChainError;
use crate::model::block::{Block, BlockHeader, ProposerSignature, Tip};
use crate::model::genesis::ChainParams;
use crate::primitives::encoding::Encode;
use crate::primitives::identity::{Identity, IdentityError};
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::dir::{DataDir, SEGMENTS_FORMAT, VECTORS};
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexError, IndexOp, Keyspace, MemoryIndex};
use crate::storage::log::{BlockLog, FileLog, Frame, MemoryLog, Scan, TornTail};
use crate::storage::quarantine::{self, Divergence};
use crate::storage::tables::state::State;
use crate::storage::tables::{blocks, tip};

/// The storage of one chain, in memory or in a directory.
///
/// ```
/// use tensor_chain::{TensorChain, TensorStore};
/// let chain = TensorChain::new(TensorStore::new(), "node1");
/// chain.initialize()?;
/// # Ok::<(), tensor_chain::ChainError>(())
/// ```
#[derive(Debug)]
pub struct TensorStore {
    identity: OnceLock<Arc<Identity>>,
    /// Made with the chain: it begins with the chain's parameters.
    log: Log,
    torn_tail: Option<TornTail>,
    index: Box<dyn Index>,
    /// Whether the index holds changes in memory that it had no room to flush.
    is_flush_overdue: AtomicBool,
    source: Source,
    /// The number of stores that divide the memory budgets.
    memory_shares: usize,
    /// As a cluster's log has set it. The files follow later.
    horizon: AtomicU64,
    /// The block that was indexed last, and the `last_delta` of its row. The next write need not read the index for it.
    last_delta: Mutex<(Height, Option<Height>)>,
    /// Once the cluster's voters have signed another chain.
    divergence: OnceLock<Divergence>,
    /// The directory of a store that was opened without its lock.
    read_only_dir: Option<PathBuf>,
    /// Last, so that the directory is unlocked when everything else in it is closed.
    dir: Option<DataDir>,
}

/// Where a store's blocks come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    /// From commits to itself.
    Commits,
    /// From a cluster's log, which resumes at the index's height.
    Cluster,
    /// From a cluster whose node is not at work: the store is only read.
    StoppedNode,
}

impl TensorStore {
    /// Creates an empty in-memory store with a random identity.
    #[must_use]
    pub fn new() -> Self {
        Self::in_memory(Box::new(MemoryIndex::new()))
    }

    /// As [`new`](Self::new), over a particular index.
    pub(crate) fn in_memory(index: Box<dyn Index>) -> Self {
        Self {
            identity: OnceLock::new(),
            log: Log::default(),
            torn_tail: None,
            index,
            is_flush_overdue: AtomicBool::new(false),
            source: Source::Commits,
            memory_shares: 1,
            horizon: AtomicU64::new(0),
            last_delta: Mutex::default(),
            divergence: OnceLock::new(),
            read_only_dir: None,
            dir: None,
        }
    }

    /// Creates an empty in-memory store for a cluster node with the given identity.
    #[must_use]
    pub fn replicated(identity: Identity) -> Self {
        Self { source: Source::Cluster, ..Self::with_identity(identity) }
    }

    /// Creates an empty in-memory store with the given identity.
    #[must_use]
    pub fn with_identity(identity: Identity) -> Self {
        Self { identity: OnceLock::from(Arc::new(identity)), ..Self::new() }
    }

    /// The torn write that was truncated from the end of the log when the store was opened, if any.
    #[must_use]
    pub const fn torn_tail(&self) -> Option<&TornTail> {
        self.torn_tail.as_ref()
    }

    /// The identity that signs this store's blocks. If none was given, one is generated on first use.
    ///
    /// # Errors
    /// The system's random number generator failed.
    pub fn identity(&self) -> Result<&Identity, IdentityError> {
        self.shared_identity().map(AsRef::as_ref)
    }

    /// Like [`identity`](Self::identity), for passing on to [`StoreOptions::with_identity`].
    ///
    /// # Errors
    /// Same as [`identity`](Self::identity).
    pub fn shared_identity(&self) -> Result<&Arc<Identity>, IdentityError> {
        match self.identity.get() {
            Some(identity) => Ok(identity),
            None => {
                let drawn = Identity::generate()?;
                Ok(self.identity.get_or_init(|| Arc::new(drawn)))
            }
        }
    }

    /// Whether the chain belongs to a cluster.
    #[must_use]
    pub const fn is_replicated(&self) -> bool {
        !matches!(self.source, Source::Commits)
    }

    /// Whether a cluster's log brings the index up to date.
    pub(crate) const fn is_led(&self) -> bool {
        matches!(self.source, Source::Cluster)
    }

    /// Whether the index knows the last block of the log, and all that the head of a chain is made of but its tree.
    fn is_indexed(&self) -> bool {
        let end = self.log().map(BlockLog::end);
        matches!(indexed_head(self), Ok(Some((_, next))) if Some(next) == end)
    }

    /// How this chain diverged from the cluster's, if a divergence was detected.
    #[must_use]
    pub fn divergence(&self) -> Option<&Divergence> {
        self.divergence.get()
    }

    /// Whether the log or the index has failed for good, perhaps in the background. A sync then returns the cause.
    /// Does not block.
    #[doc(hidden)]
    #[must_use]
    pub fn is_poisoned(&self) -> bool {
        self.index.is_poisoned() || self.files().is_ok_and(FileLog::is_poisoned)
    }

    /// The damage that has been found in the index since the store was opened, if any. The next open rebuilds it.
    #[doc(hidden)]
    #[must_use]
    pub fn index_damage(&self) -> Option<String> {
        self.index.damage()
    }

    /// Puts the store out of use: its directory is refused from now on.
    pub(crate) fn quarantine(&self, divergence: Divergence) -> Result<(), StoreError> {
        let divergence = self.divergence.get_or_init(|| divergence);
        self.dir.as_ref().map_or(Ok(()), |dir| quarantine::mark(dir, divergence))
    }

    /// Keeps programs out of the directory that do not know this format. Call it before writing state that needs it.
    pub(crate) fn raise_format(&self, format: u32) -> Result<(), StoreError> {
        Ok(self.dir.as_ref().map_or(Ok(()), |dir| dir.raise_format(format))?)
    }

    /// The directory of the vector index, and whether this store may write there.
    pub(crate) fn vectors_dir(&self) -> Option<(PathBuf, bool)> {
        match &self.dir {
            Some(dir) => Some((dir.path().join(VECTORS), self.source != Source::StoppedNode)),
            None => self.read_only_dir.as_ref().map(|dir| (dir.join(VECTORS), false)),
        }
    }

    pub(crate) const fn is_in_memory(&self) -> bool {
        self.dir.is_none() && self.read_only_dir.is_none()
    }

    /// The directory that this store has locked.
    pub(crate) fn locked_dir(&self) -> Option<&Path> {
        self.dir.as_ref().map(DataDir::path)
    }

    pub(crate) const fn memory_shares(&self) -> usize {
        self.memory_shares
    }

    pub(crate) fn index(&self) -> &dyn Index {
        &*self.index
    }

    /// The log, once the chain has been made.
    pub(crate) fn log(&self) -> Option<&dyn BlockLog> {
        self.log.get().map(AsRef::as_ref)
    }

    /// Length of the log file in bytes; 0 where there is none.
    pub(crate) fn log_len(&self) -> u64 {
        self.dir.as_ref().and_then(|_| self.log()).map_or(0, BlockLog::end)
    }

    /// The state at the tip.
    pub(crate) fn state(&self) -> Result<State<'_>, StoreError> {
        Ok(State { index: &*self.index, blocks: self.log().ok_or(StoreError::NoLog)? })
    }

    /// The log, made with these parameters if there is none.
    pub(crate) fn create_log(&self, params: &[u8]) -> Result<&dyn BlockLog, StoreError> {
        let log: Box<dyn BlockLog> = match &self.dir {
            Some(dir) => Box::new(FileLog::create(dir.path(), params)?),
            None => Box::new(MemoryLog::new(params.to_vec())),
        };
        Ok(self.log.get_or_init(|| log).as_ref())
    }

    /// Leaves log and index in good order.
    pub(crate) fn close(&self, tip_hash: BlockHash) -> Result<(), StoreError> {
        self.index.flush()?;
        Ok(self.log().ok_or(StoreError::NoLog)?.close(tip_hash)?)
    }

    /// Appends a block to the log and then writes its effects, its place and the new tip to the index, as one batch.
    /// When this returns, the block is durable.
    pub(crate) fn append(
        &self,
        block: &Block,
        bytes: &[u8],
        tip: Tip,
        effects: Vec<IndexOp>,
    ) -> Result<(), StoreError> {
        // Backpressure, at the last point where a block can be refused without a trace.
        if self.is_flush_overdue.load(Ordering::Relaxed) {
            self.index.flush()?;
            self.is_flush_overdue.store(false, Ordering::Relaxed);
        }

        let offset = self.log_with_room()?.append(tip.height, bytes)?;
        self.write_effects(block, tip, offset, effects)
    }

    /// The log, with a new segment if the last one is full. A cluster's waits until every member could read that.
    fn log_with_room(&self) -> Result<&dyn BlockLog, StoreError> {
        let log = self.log().ok_or(StoreError::NoLog)?;
        let may_split =
            !self.is_replicated() || self.dir.as_ref().is_some_and(|dir| dir.format() >= SEGMENTS_FORMAT);
        if let Some(files) = log.files().filter(|files| may_split && files.is_segment_full()) {
            self.raise_format(SEGMENTS_FORMAT)?;
            files.start_segment()?;
        }
        Ok(log)
    }

    /// Makes the log of a chain, with its genesis block, durable. A log that has been made before is left.
    pub(crate) fn begin_log(
        &self,
        params: &ChainParams,
        stamp: &ProposerSignature,
    ) -> Result<(), StoreError> {
        let log = match self.log() {
            Some(log) => log,
            None => self.create_log(&params.to_bytes())?,
        };
        let genesis = params.genesis(stamp.clone()).to_bytes();
        match log.tip() {
            None => log.append(Height::GENESIS, &genesis).map(|_| ())?,
            Some(_) if log.read(log.start())?.payload == genesis => {}
            Some(_) => return Err(StoreError::OtherBlock { height: Height::GENESIS }),
        }
        Ok(())
    }

    /// As [`append`](Self::append), but durable only after the next [`sync`](Self::sync). After a crash the log may
    /// hold blocks that the index does not know: then the same block must come again.
    pub(crate) fn append_replicated(
        &self,
        block: &Block,
        bytes: &[u8],
        tip: Tip,
        effects: Vec<IndexOp>,
    ) -> Result<(), StoreError> {
        let log = self.log().ok_or(StoreError::NoLog)?;
        let height = tip.height;
        let offset = if log.tip() < Some(height) {
            self.log_with_room()?.append_unsynced(height, bytes)?
        } else {
            let below = height.previous().ok_or(StoreError::Misplaced { height })?;
            let offset = self.end_of(below)?;
            if log.read(offset)?.payload != bytes {
                return Err(StoreError::OtherBlock { height });
            }
            offset
        };
        self.write_effects(block, tip, offset, effects)
    }

    /// Makes everything durable that was written so far.
    pub(crate) fn sync(&self) -> Result<(), StoreError> {
        if let Some(log) = self.log() {
            log.sync()?;
        }
        Ok(self.index.flush()?)
    }

    /// Writes to the index alone.
    pub(crate) fn write(&self, ops: Vec<IndexOp>) -> Result<(), StoreError> {
        match self.index.write(ops) {
            // The buffer has the changes, and the next commit needs the room. A node cannot refuse entries, and stops.
            Err(IndexError::NoSpace(_)) if !self.is_led() => {
                self.is_flush_overdue.store(true, Ordering::Relaxed);
                Ok(())
            }
            written => Ok(written?),
        }
    }

    /// Removes all entries of a space, many at a time.
    pub(crate) fn clear_space(&self, space: Keyspace) -> Result<(), StoreError> {
        let mut from = Vec::new();
        loop {
            let mut ops = Vec::new();
            self.index.scan(space, &[], Some(&from), &mut |key, _| {
                ops.push(IndexOp::delete(space, key.to_vec()));
                if ops.len() < 4_096 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            let Some(last) = ops.last() else { return Ok(()) };
            from.clone_from(&last.key);
            self.index.write(ops)?;
        }
    }

    /// Where in the log the block after the one at a height starts.
    pub(crate) fn end_of(&self, height: Height) -> Result<u64, StoreError> {
        let log = self.log().ok_or(StoreError::NoLog)?;
        Ok(self.frame(log, height)?.ok_or(StoreError::Misplaced { height })?.end)
    }

    /// Brings the index from the block below to `tip`, whose block lies at `offset` of the log.
    pub(crate) fn write_effects(
        &self,
        block: &Block,
        tip: Tip,
        offset: u64,
        mut effects: Vec<IndexOp>,
    ) -> Result<(), StoreError> {
        let mut row = blocks::Row::of(block, tip.hash, offset);
        let mut last = self.last_delta.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(below) = tip.height.previous() {
            let known = if last.0 == below {
                last.1
            } else {
                blocks::row(self.index(), below)?.and_then(|row| row.last_delta)
            };
            row = row.above(below, known);
        }
        *last = (tip.height, row.last_delta);
        drop(last);
        effects.push(blocks::put(tip.height, row));
        effects.extend(tip::put(tip, offset));
        self.write(effects)
    }

    /// The block at a height, if there is one.
    pub(crate) fn block(&self, height: Height) -> Result<Option<Block>, StoreError> {
        let Some(log) = self.log() else { return Ok(None) };
        self.frame(log, height)?.as_ref().map(blocks::decode).transpose()
    }

    /// The header of a block that must exist. Its changesets are not decoded.
    pub(crate) fn header(&self, height: Height) -> Result<BlockHeader, StoreError> {
        let frame = self.log().map(|log| self.frame(log, height)).transpose()?.flatten();
        blocks::decode_header(&frame.ok_or(StoreError::Misplaced { height })?)
    }

    pub(crate) fn frame(&self, log: &dyn BlockLog, height: Height) -> Result<Option<Frame>, StoreError> {
        let frame = self.indexed_frame(log, height);
        // Afterwards, since the block may be pruned meanwhile. Genesis never is.
        match height != Height::GENESIS && height < self.first_height() {
            true => Err(self.missing(height).into()),
            false => frame,
        }
    }

    fn indexed_frame(&self, log: &dyn BlockLog, height: Height) -> Result<Option<Frame>, StoreError> {
        let Some(offset) = blocks::get(&*self.index, height)? else { return Ok(None) };
        let frame = log.read(offset)?;
        match frame.height == height {
            true => Ok(Some(frame)),
            false => Err(StoreError::Misplaced { height }),
        }
    }

    /// All blocks of the log in order, each with its offset. With a base, the first is that of the base.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = Result<(u64, Block), StoreError>> {
        self.blocks_from(
            self.base().map_or_else(|| self.log().map_or(0, BlockLog::start), |base| base.block.offset),
        )
    }

    /// As [`blocks`](Self::blocks), from an offset on, where a block must start.
    pub(crate) fn blocks_from(&self, offset: u64) -> impl Iterator<Item = Result<(u64, Block), StoreError>> {
        let scan = self.log().map(|log| Scan::new(log, offset));
        scan.into_iter().flatten().map(|frame| {
            let frame = frame?;
            Ok((frame.offset, blocks::decode(&frame)?))
        })
    }

    /// Whether the index has ever known a block.
    pub(crate) fn has_indexed_tip(&self) -> Result<bool, StoreError> {
        Ok(tip::is_known(&*self.index)?)
    }

    /// The last block that the index knows, and the offset of the one after it. `None` where the index is empty,
    /// has another layout or is not an index of this log.
    pub(crate) fn indexed(&self) -> Result<Option<(Block, u64)>, StoreError> {
        let Some(log) = self.log() else { return Ok(None) };
        let Some(tip) = tip::get(&*self.index)? else { return Ok(None) };
        // The log has been checked when it was opened: an offset that cannot be read is not one of its own.
        let Ok(frame) = log.read(tip.offset) else {
            log.damaged().inspect(|damaged| damaged.forget(tip.offset));
            return Ok(None);
        };
        let block = blocks::decode(&frame)?;
        Ok((block.hash() == tip.hash && frame.height >= self.first_height()).then_some((block, frame.end)))
    }
}

impl Default for TensorStore {
    fn default() -> Self {
        Self::new()
    }
}

/// The head at the index's height, and the log offset of the next block.
pub(crate) fn indexed_head(store: &TensorStore) -> Result<Option<(Head, u64)>, ChainError> {
    let Some((block, next)) = store.indexed()? else { return Ok(None) };
    Ok(Some((head_at(store, &block)?, next)))
}

/// The head of a block that the index has reached, without its tree and its recent deltas and additions.
pub(crate) fn head_at(store: &TensorStore, block: &Block) -> Result<Head, ChainError> {
    let tip = Tip::of(block);
    let deltas = RecentDeltas::after(block.header.delta.dim(), tip.height, true);
    let additions = RecentAdditions::unread(tip.height);
    let codebook = active_codebook::stored_codebook(store.state()?)?
        .as_ref()
        .map(ActiveCodebook::of)
        .transpose()?
        .map(Arc::new);
    let contract = stored_contract(store.state()?)?;
    Ok(Head { tip, horizon: store.horizon(), deltas, additions, codebook, contract, tree: None })
}
