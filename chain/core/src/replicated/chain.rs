//! The chain as a replicated state machine: the interface that the consensus layer calls.

use std::num::NonZeroU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::apply::{APPLIED, applied_op, apply_batch};
use super::checkpoint::{Checkpoint, CheckpointVote};
use super::control::Control;
use super::download::Downloads;
use super::entry::{LogPosition, ReplicatedBatch, ReplicatedEntry, Write};
use super::finality::{Finality, MAX_CHECKPOINTS, VoterSet};
use super::outcome::{EntryOutcome, WriteOutcome};
use super::sessions;
use super::two_phase::Locks;
use crate::chain::TensorChain;
use crate::config::ChainConfig;
use crate::error::{ChainError, TransactionFailure};
use crate::ledger::Ledger;
use crate::ledger::group_commit::BlockWriter;
use crate::ledger::recovery::new_params;
use crate::ledger::store::TensorStore;
use crate::model::block::{Block, ProposerSignature};
use crate::model::changeset::Changeset;
use crate::model::genesis::ChainParams;
use crate::primitives::encoding::{Decode, Encode};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{IndexOp, Keyspace};
use crate::storage::quarantine::Divergence;

/// The key of the record of who takes part, whose bytes are the caller's business.
pub(super) const MEMBERSHIP: &[u8] = b"membership";
/// The key of the record of what is final.
const FINALITY: &[u8] = b"finality";

/// The cluster membership that a log entry establishes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MembershipChange {
    /// The caller's own encoding of the membership; opaque here.
    pub record: Vec<u8>,
    /// The voters whose signatures finalize blocks.
    pub electorate: VoterSet,
}

/// A chain driven by a replicated log. A single caller must apply the entries, one at a time.
#[derive(Debug)]
pub struct ReplicatedChain {
    chain: Arc<TensorChain>,
    config: ChainConfig,
    /// As the index has it.
    finality: Mutex<Finality>,
    /// As the index has it.
    control: Mutex<Control>,
    /// As the index has it.
    locks: Mutex<Locks>,
    pub(super) downloads: Downloads,
}

impl ReplicatedChain {
    /// Opens the chain in a store from [`TensorStore::open_replicated`]. If there is no genesis block yet, applying a
    /// genesis entry creates it.
    ///
    /// # Errors
    /// Same as [`TensorChain::initialize`].
    pub fn open(store: TensorStore, config: ChainConfig) -> Result<Self, ChainError> {
        let chain = Arc::new(TensorChain::with_config(store, config.clone()));
        match chain.initialize() {
            Ok(()) | Err(ChainError::NotInitialized) => {}
            Err(error) => return Err(error),
        }
        let record = chain.store().index().get(Keyspace::Meta, FINALITY)?;
        let finality = record.map(|bytes| Finality::from_bytes(&bytes)).transpose();
        let finality = finality.map_err(StoreError::Finality)?.unwrap_or_default();
        let control = Mutex::new(Control::load(chain.store().index())?);
        let locks = Mutex::new(Locks::load(chain.store().index())?);
        let chain = Self {
            chain,
            config,
            finality: Mutex::new(finality),
            control,
            locks,
            downloads: Downloads::default(),
        };
        chain.enforce_horizon();
        Ok(chain)
    }

    /// The chain, for reads. It rejects direct writes.
    #[must_use]
    pub const fn chain(&self) -> &Arc<TensorChain> {
        &self.chain
    }

    /// Whether the chain has a genesis block.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.chain.running().is_ok()
    }

    /// The log position of the last applied entry.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn applied(&self) -> Result<Option<LogPosition>, ChainError> {
        let record = self.chain.store().index().get(Keyspace::Meta, APPLIED)?;
        let position = record.map(|bytes| LogPosition::from_bytes(&bytes)).transpose();
        Ok(position.map_err(StoreError::Applied)?)
    }

    /// The last block on disk, if it is above the tip. A crash can leave the index behind the block log, and the
    /// replicated log must then hold the entry that made this block.
    ///
    /// # Errors
    /// The block log cannot be read.
    #[doc(hidden)]
    pub fn last_unapplied_block(&self) -> Result<Option<Block>, ChainError> {
        if !self.has_begun() {
            return Ok(None);
        }
        let store = self.chain.store();
        let last = store.blocks_from(store.end_of(self.chain.height())?).last().transpose()?;
        Ok(last.map(|(_, block)| block))
    }

    /// The last applied membership record.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn membership(&self) -> Result<Option<Vec<u8>>, ChainError> {
        Ok(self.chain.store().index().get(Keyspace::Meta, MEMBERSHIP)?)
    }

    /// The highest block that a quorum of the voters has signed.
    #[must_use]
    pub fn finalized(&self) -> Option<Checkpoint> {
        self.lock_finality().finalized()
    }

    /// Marks an entry as applied that matters only to the consensus layer, and records its membership change, if any.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn advance(
        &self,
        position: LogPosition,
        membership: Option<MembershipChange>,
    ) -> Result<(), ChainError> {
        let Some(MembershipChange { record, electorate }) = membership else {
            return Ok(self.chain.store().write(vec![applied_op(position)])?);
        };
        let from = match self.chain.ledger() {
            Ok(ledger) => ledger.tip().height.next().ok_or(TransactionFailure::HeightExhausted)?,
            Err(_) => Height::GENESIS,
        };
        let mut finality = self.finality();
        finality.begin_epoch(position.index, from, electorate);
        let record = IndexOp::put(Keyspace::Meta, MEMBERSHIP.to_vec(), record);
        self.write_finality(finality, vec![applied_op(position), record])
    }

    /// Applies an entry. Rejections of individual writes are part of the outcome, not errors.
    ///
    /// # Errors
    /// The entry could not be applied. The node must stop, because it cannot skip an entry.
    pub fn apply(&self, position: LogPosition, entry: &ReplicatedEntry) -> Result<EntryOutcome, ChainError> {
        match entry {
            ReplicatedEntry::Genesis { params, stamp } => {
                if !self.has_begun() && stamp.is_over(params.chain_id, &[]) {
                    self.begin(params, stamp)?;
                }
                self.advance(position, None)?;
                Ok(EntryOutcome::Begun)
            }
            ReplicatedEntry::Session => {
                let store = self.chain.store();
                let mut ops = sessions::open(store.index(), position.index)?;
                ops.push(applied_op(position));
                store.write(ops)?;
                Ok(EntryOutcome::Session { client: position.index })
            }
            ReplicatedEntry::Vote(vote) => self.count(position, vote).map(|()| EntryOutcome::Vote),
            ReplicatedEntry::Batch(batch) => self.apply_writes(position, batch).map(EntryOutcome::Writes),
        }
    }

    fn apply_writes(
        &self,
        position: LogPosition,
        batch: &ReplicatedBatch,
    ) -> Result<Vec<WriteOutcome>, ChainError> {
        let Ok(ledger) = self.chain.ledger() else {
            self.advance(position, None)?;
            return Ok(vec![WriteOutcome::BadStamp; batch.writes().len()]);
        };
        apply_batch(self, ledger, position, batch)
    }

    /// Counts a vote. Where it makes a block final that this node does not have, this node is put out of use.
    fn count(&self, position: LogPosition, vote: &CheckpointVote) -> Result<(), ChainError> {
        let Ok(ledger) = self.chain.ledger() else { return self.advance(position, None) };
        let mut finality = self.finality();
        if let Some(checkpoint) = finality.count(ledger.rules().params.chain_id, vote) {
            self.compare(checkpoint)?;
            tracing::info!(height = checkpoint.height.0, block = %checkpoint.block_hash, "finalized");
        }
        self.write_finality(finality, vec![applied_op(position)])
    }

    /// Compares what a quorum has signed with what is here.
    ///
    /// # Errors
    /// [`Diverged`](ChainError::Diverged) where another block is here, or none: every voter had applied no more of the
    /// log than this node has now. The store is put out of use before this returns.
    pub(super) fn compare(
        &self,
        Checkpoint { height, block_hash, .. }: Checkpoint,
    ) -> Result<(), ChainError> {
        let here = (self.has_begun() && height <= self.chain.height())
            .then(|| self.chain.store().hash(height))
            .transpose()?;
        if here == Some(block_hash) {
            return Ok(());
        }
        let divergence = Divergence { height, signed: block_hash, here };
        self.chain.store().quarantine(divergence)?;
        Err(divergence.into())
    }

    /// Signs this node's vote for the lowest checkpoint higher than `above` that it has not voted on. `None` if there
    /// is no such checkpoint or the node is not a voter. Checkpoints are the heights divisible by `every`.
    ///
    /// # Errors
    /// The chain cannot be read.
    pub fn next_vote(&self, every: NonZeroU64, above: Height) -> Result<Option<CheckpointVote>, ChainError> {
        let Ok(ledger) = self.chain.ledger() else { return Ok(None) };
        let (tip, store) = (ledger.tip().height.0, self.chain.store());
        let identity = store.identity()?;
        let node = identity.node_id();
        let due = || {
            let finality = self.lock_finality();
            let above = finality.finalized().map_or(above, |finalized| finalized.height.max(above));
            let last = tip / every;
            // Of those that lie further back no votes are kept.
            let first =
                (above.0 / every).saturating_add(1).max(last.saturating_sub(MAX_CHECKPOINTS as u64 - 1));
            (first..=last).map(|n| Height(n * every.get())).find_map(|height| {
                let epoch = finality.epoch_of_voter(height, node)?;
                (!finality.has_voted(node, height)).then_some((height, epoch))
            })
        };
        let Some((height, epoch)) = due() else { return Ok(None) };
        let block_hash = store.hash(height)?;
        let checkpoint = Checkpoint { height, block_hash, epoch };
        Ok(Some(CheckpointVote::sign(identity, ledger.rules().params.chain_id, checkpoint)))
    }

    /// The checkpoint votes and the resulting finality.
    pub(super) fn finality(&self) -> Finality {
        self.lock_finality().clone()
    }

    /// Writes what is final, together with what else an entry changes.
    pub(super) fn write_finality(&self, finality: Finality, mut ops: Vec<IndexOp>) -> Result<(), ChainError> {
        ops.push(IndexOp::put(Keyspace::Meta, FINALITY.to_vec(), finality.to_bytes()));
        self.chain.store().write(ops)?;
        *self.lock_finality() = finality;
        Ok(())
    }

    pub(super) fn control(&self) -> MutexGuard<'_, Control> {
        self.control.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn locks(&self) -> MutexGuard<'_, Locks> {
        self.locks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_finality(&self) -> MutexGuard<'_, Finality> {
        self.finality.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the genesis block durable and opens the chain on it.
    pub(super) fn begin(&self, params: &ChainParams, stamp: &ProposerSignature) -> Result<(), ChainError> {
        self.chain.store().begin_log(params, stamp)?;
        self.chain.initialize()
    }

    /// Builds a genesis entry from the configured parameters, signed by this node.
    ///
    /// # Errors
    /// The parameters are invalid, or the node's identity is unavailable.
    pub fn genesis_entry(&self) -> Result<ReplicatedEntry, ChainError> {
        self.genesis_entry_with(new_params(&self.config)?)
    }

    /// Builds a genesis entry from these parameters, signed by this node.
    ///
    /// # Errors
    /// The node's identity is unavailable.
    pub fn genesis_entry_with(&self, params: ChainParams) -> Result<ReplicatedEntry, ChainError> {
        let identity = self.chain.store().identity()?;
        let stamp = ProposerSignature::sign(identity, params.chain_id, self.config.clock.now_ms(), &[]);
        Ok(ReplicatedEntry::Genesis { params, stamp })
    }

    /// Chooses the queued writes that can share the next batch. Returns their ascending indices, which always include
    /// the first.
    ///
    /// # Errors
    /// The chain has no genesis block, or the kernels fail.
    pub fn choose(&self, waiting: &[&Changeset]) -> Result<Vec<usize>, ChainError> {
        self.chain.ledger()?.choose(waiting)
    }

    /// Signs a batch of writes as this node; `None` if they do not fit in a block. The timestamp is no earlier than
    /// `not_before_ms` or the tip's. A leader passes the timestamp of its previous batch, which may not be applied yet.
    ///
    /// # Errors
    /// The chain has no genesis block, or the node's identity is unavailable.
    pub fn propose(
        &self,
        writes: Vec<Write>,
        not_before_ms: u64,
    ) -> Result<Option<ReplicatedBatch>, ChainError> {
        let ledger = self.chain.ledger()?;
        let now_ms = self.next_timestamp(ledger, not_before_ms);
        let chain_id = ledger.rules().params.chain_id;
        Ok(ReplicatedBatch::sign(self.chain.store().identity()?, chain_id, now_ms, writes))
    }

    pub(super) fn next_timestamp(&self, ledger: &Ledger, not_before_ms: u64) -> u64 {
        self.config.clock.now_ms().max(not_before_ms).max(ledger.tip().timestamp_ms)
    }

    /// Verifies a batch's signature ahead of time and caches the result for [`apply`](Self::apply). Call it while
    /// waiting for the disk.
    pub fn check_early(&self, entry: &ReplicatedEntry) {
        if let (ReplicatedEntry::Batch(batch), Ok(ledger)) = (entry, self.chain.ledger()) {
            batch.is_signed(ledger.rules().params.chain_id);
        }
    }

    /// Makes all applied entries durable.
    ///
    /// # Errors
    /// The sync failed. The node must stop.
    pub fn sync(&self) -> Result<(), ChainError> {
        Ok(self.chain.store().sync()?)
    }

    /// Syncs and closes the chain cleanly. No entries may be applied afterwards.
    ///
    /// # Errors
    /// Storage cannot be written.
    pub fn close(&self) -> Result<(), ChainError> {
        self.sync()?;
        self.chain.ledger().map_or(Ok(()), |ledger| ledger.close())
    }
}
