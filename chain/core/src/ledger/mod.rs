//! The single writer of a chain: owns the store, the rules and the head, and writes every block.

mod background_worker;
pub(crate) mod base;
pub(crate) mod group_commit;
pub(crate) mod log_copy;
pub(crate) mod past;
pub(crate) mod past_tree;
pub(crate) mod read_limits;
pub(crate) mod recovery;
mod retention;
pub(crate) mod store;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, RwLock};

use tensor_kernels::KernelError;

use crate::apply::batch::{self, BatchLimits};
use crate::apply::head::{Head, Rules};
use crate::apply::{self, Applied, LossySums, Summary, Validated, Window, replay};
use crate::config::Clock;
use crate::error::{ChainError, TransactionFailure};
use crate::ledger::background_worker::BackgroundWorker;
use crate::ledger::group_commit::{BlockWriter, Outcome};
use crate::ledger::store::TensorStore;
use crate::model::block::{Block, BlockHeader, CommitReceipt, ProposerSignature, Tip};
use crate::model::block_check::{self, BlockFault};
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::model::rejection::Rejection;
use crate::model::verdict::{Accepted, Commit, Verdict};
use crate::primitives::encoding::Encode;
use crate::primitives::identity::IdentityError;
use crate::primitives::ids::Height;
use crate::storage::dir::format_of_block;
use crate::storage::error::StoreError;
use crate::storage::log::BlockLog;
use crate::storage::state_tree::{StateProof, StateTree};
use crate::storage::tables::history;
use crate::storage::tables::position::OpPosition;
use crate::storage::tables::state::{Entry, Value};
use crate::storage::tables::value_cache::ValueCache;

/// Minimum changesets in a block for which updating the tree takes longer than waking the background worker.
const BACKGROUND_FROM: usize = 32;

/// A chain with at least its genesis block.
#[derive(Debug)]
pub(crate) struct Ledger {
    store: Arc<TensorStore>,
    rules: Arc<Rules>,
    worker: BackgroundWorker,
    limits: BatchLimits,
    clock: Arc<dyn Clock>,
    /// What the next block is validated against. Held while a block is validated and written.
    head: Mutex<Head>,
    /// Held while waiting for `head`, so that a thread writing block after block cannot starve the waiter.
    next_in_line: Mutex<()>,
    /// Why a block could not be written: no other is then. Changed while `head` is held.
    failure: Mutex<Option<ChainError>>,
    /// What everyone else sees: moves when a block and its effects can be read.
    tip: RwLock<Tip>,
    /// The last measured size of the head's deltas, for readers that must not wait for `head`.
    delta_window_bytes: AtomicU64,
    /// The height of the tip when the chain was opened.
    opened_at: Height,
    values: ValueCache,
    /// Held while a base is made or replaced; taken before `head`.
    base_changes: Mutex<()>,
}

impl Ledger {
    pub(crate) fn new(
        store: Arc<TensorStore>,
        rules: Rules,
        head: Head,
        limits: BatchLimits,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let tip = RwLock::new(head.tip);
        let values = ValueCache::new(store.memory_shares());
        Self {
            store,
            rules: Arc::new(rules),
            worker: BackgroundWorker::default(),
            limits,
            clock,
            opened_at: head.tip.height,
            head: Mutex::new(head),
            next_in_line: Mutex::default(),
            failure: Mutex::default(),
            tip,
            delta_window_bytes: AtomicU64::default(),
            values,
            base_changes: Mutex::default(),
        }
    }

    pub(crate) fn store(&self) -> &TensorStore {
        &self.store
    }

    pub(crate) fn rules(&self) -> &Rules {
        &self.rules
    }

    pub(crate) fn embedding_dim(&self) -> u32 {
        self.rules.params.embedding_dim.get()
    }

    pub(crate) fn tip(&self) -> Tip {
        *self.tip.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The tip as an answer to a commit.
    pub(crate) fn receipt(&self) -> CommitReceipt {
        let Tip { height, hash, .. } = self.tip();
        CommitReceipt { height, hash }
    }

    /// The value a key had when the block at `height` had been written.
    pub(crate) fn value_at(&self, key: &str, height: Height) -> Result<Option<Value>, ChainError> {
        Ok(self.written_at(key, height)?.map(|(_, value)| value))
    }

    /// As [`value_at`](Self::value_at), with the height of the block that wrote the value.
    pub(crate) fn written_at(
        &self,
        key: &str,
        height: Height,
    ) -> Result<Option<(Height, Value)>, ChainError> {
        if height > self.tip().height {
            return Err(ChainError::BlockNotFound(height));
        }
        self.store.read_from(height, || {
            // The present value, if that has not been written since.
            let present = self.store.state()?.get_through(Some(&self.values), key)?;
            if let Some(entry) = present.filter(|entry| entry.place.height <= height) {
                return Ok(Some((entry.place.height, entry.value)));
            }
            let Some(place) = history::last_at(self.store.index(), key, height)? else { return Ok(None) };
            let value = match self.store.base().filter(|base| place.height <= base.height()) {
                Some(base) => base.get(key)?.and_then(Entry::of_base).map(|entry| entry.value),
                None => Value::written_by(&self.operation(place)?),
            };
            Ok(value.map(|value| (place.height, value)))
        })
    }

    /// The header of the tip, and a proof of what the state says of a key. No block is written meanwhile, because
    /// the tree of the tip is the only one there is.
    pub(crate) fn prove(&self, key: &str) -> Result<(BlockHeader, StateProof), ChainError> {
        let mut head = self.lock_head();
        let height = head.tip.height;
        let mut prove = || {
            let tip = self.store.block(height)?.ok_or(StoreError::Misplaced { height })?;
            let present = self.store.state()?.get(key)?.map(|entry| (entry.place.height, entry.value.bytes));
            let tree = self.store.take_tree(&mut head)?;
            Ok((tip.header, head.tree.insert(tree).prove(self.store.index(), key.as_bytes(), present)?))
        };
        // The index may be that of a block that could not be written: then it is not to blame.
        prove().map_err(|error| self.lock_failure().clone().unwrap_or(error))
    }

    /// Writes a block that another node has proposed, after checking everything about it.
    pub(crate) fn append(&self, block: &Block) -> Result<CommitReceipt, ChainError> {
        let mut head = self.writable_head()?;
        let too_old = block.changesets.iter().position(|changeset| head.began_below_horizon(changeset));
        if let Some((position, begin)) =
            too_old.and_then(|position| Some((position, block.changesets[position].begin_height()?)))
        {
            let fault = BlockFault::Rejected {
                position,
                refusal: Rejection::BeginTooOld { begin, tip: head.tip.height }.into(),
            };
            return Err(ChainError::ValidationFailed { height: block.header.height, fault });
        }
        // An invalid block corrupts the in-memory tree. Save it first, so that recovery only has to reload it.
        self.store.save_tree(&mut head)?;
        let Applied { ops, tree, .. } = self.check_and_replay(&mut head, block)?;
        self.write_block(&mut head, Applied { block: block.clone(), bytes: block.to_bytes(), ops, tree })
    }

    /// As [`append`](Self::append) for a block that a replicated log has led to elsewhere: it is durable only after
    /// the next sync, and what the log says besides is the caller's to write.
    pub(crate) fn append_replicated(&self, block: &Block) -> Result<(), ChainError> {
        let mut head = self.writable_head()?;
        let Applied { ops, tree, .. } = self.check_and_replay(&mut head, block)?;
        let tip = Tip::of(block);
        self.store.raise_format(format_of_block(block))?;
        self.store.append_replicated(block, &block.to_bytes(), tip, ops)?;
        self.advance(&mut head, block, tip, tree);
        Ok(())
    }

    /// What a block from elsewhere does, if everything about it is right. Nothing is being written meanwhile.
    fn check_and_replay(&self, head: &mut Head, block: &Block) -> Result<Applied, ChainError> {
        let height = block.header.height;
        block_check::check(block, Some(&head.tip), &self.rules.params)
            .map_err(|fault| ChainError::ValidationFailed { height, fault })?;
        self.store.recall_for(head, Window::Replay, &block.changesets)?;
        let tree = self.store.take_tree(head)?;
        replay::replay(&self.rules, head, tree, self.store.state()?, block).map_err(|error| error.at(height))
    }

    /// The verdicts on a batch on top of the head.
    pub(crate) fn validate(
        &self,
        head: &mut Head,
        window: Window,
        lossy: LossySums,
        batch: Vec<Changeset>,
    ) -> Result<Validated, ChainError> {
        self.store.recall_for(head, window, &batch)?;
        Ok(apply::validate(&self.rules, head, self.store.state()?, window, lossy, batch)?)
    }

    /// The block that a batch would become, without writing it.
    pub(crate) fn propose(&self, batch: Vec<Changeset>) -> Result<Block, ChainError> {
        let mut head = self.writable_head()?;
        let validated = self.validate(&mut head, Window::STANDALONE, LossySums::Refuse, batch)?;
        if let Some((_, refusal)) = validated.first_refusal() {
            return Err(refusal.clone().into());
        }
        let summary = self.summarize(&head, &validated.accepted)?;
        // The head keeps its tree: the block is linked on another, read from the index.
        self.store.save_tree(&mut head)?;
        let tree = self.store.tree(head.tip)?;
        let linked = apply::link(&self.rules, &head, self.store.index(), validated, |_| summary(), tree)?;
        drop(head);
        // Do not return a block that could not be appended.
        let block = linked.block;
        let height = block.header.height;
        block_check::check_contents(&block, &self.rules.params)
            .map_err(|fault| ChainError::ValidationFailed { height, fault })?;
        Ok(block)
    }

    /// How many of the changesets, from the first on, can share the next block.
    pub(crate) fn count_in_order(&self, waiting: &[&Changeset]) -> Result<usize, ChainError> {
        Ok(batch::count_in_order(waiting, self.limits, &self.rules.conflict_detector)?)
    }

    /// Validates a batch and writes a block of the accepted changesets; no block if none is accepted.
    fn write_batch(&self, batch: Vec<Changeset>) -> Result<Vec<Outcome>, ChainError> {
        let mut head = self.writable_head()?;
        let mut validated = self.validate(&mut head, Window::STANDALONE, LossySums::Refuse, batch)?;
        let verdicts = std::mem::take(&mut validated.verdicts);
        let receipt = if validated.accepted.is_empty() {
            self.receipt()
        } else {
            let summary = self.summarize(&head, &validated.accepted)?;
            let tree = self.store.take_tree(&mut head)?;
            let applied =
                apply::link(&self.rules, &head, self.store.index(), validated, |_| summary(), tree)?;
            // Where that fails no verdict counts: those against one of the batch may be for the sake of another.
            self.write_block(&mut head, applied)?
        };
        let answer = |verdict: Verdict| {
            let Accepted { merges, .. } = verdict?;
            Ok(Commit { receipt, merges })
        };
        Ok(verdicts.into_iter().map(answer).collect())
    }

    /// Begins the summary of changesets, with this node's stamp. Time never goes back, whatever the clock does.
    fn summarize(
        &self,
        head: &Head,
        changesets: &[Changeset],
    ) -> Result<impl FnOnce() -> Result<Summary, KernelError> + use<>, IdentityError> {
        let timestamp_ms = self.clock.now_ms().max(head.tip.timestamp_ms);
        let identity = Arc::clone(self.store.shared_identity()?);
        let rules = Arc::clone(&self.rules);
        let own = changesets.to_vec();
        let summary = Arc::new(LazyLock::new(move || {
            Summary::of(
                &rules,
                ProposerSignature::sign(&identity, rules.params.chain_id, timestamp_ms, &own),
                &own,
            )
        }));
        if changesets.len() >= BACKGROUND_FROM {
            self.worker.offer(&summary);
        }
        Ok(move || Result::clone(&summary))
    }

    /// Writes a block to log and index, and shows it. Where that fails, the log may hold the block or not: no other is
    /// written until the chain is opened again. A block that met a full disk is not in the log, so others may follow.
    fn write_block(
        &self,
        head: &mut Head,
        Applied { block, bytes, ops, tree }: Applied,
    ) -> Result<CommitReceipt, ChainError> {
        let tip = Tip::of(&block);
        // Record the failure in advance, in case this call never completes.
        *self.lock_failure() = Some(TransactionFailure::WriterLost.into());
        let raised = self.store.raise_format(format_of_block(&block));
        let written =
            raised.and_then(|()| self.store.append(&block, &bytes, tip, ops)).map_err(ChainError::from);
        *self.lock_failure() = written.as_ref().err().filter(|error| !error.is_disk_full()).cloned();
        written?;
        self.advance(head, &block, tip, tree);
        Ok(CommitReceipt { height: tip.height, hash: tip.hash })
    }

    /// Moves on to a block that has been written: from now on it is the tip for everyone.
    pub(crate) fn advance(&self, head: &mut Head, block: &Block, tip: Tip, tree: StateTree) {
        head.advance(block, tip, tree);
        *self.tip.write().unwrap_or_else(PoisonError::into_inner) = tip;
        if block.has_supplied_delta() {
            self.measure_delta_window(head);
        }
    }

    /// The memory of the recent deltas. While the head is busy, this is the last measurement.
    pub(crate) fn delta_window_bytes(&self) -> u64 {
        if let Ok(head) = self.head.try_lock() {
            self.measure_delta_window(&head);
        }
        self.delta_window_bytes.load(Ordering::Relaxed)
    }

    fn measure_delta_window(&self, head: &Head) {
        self.delta_window_bytes.store(head.deltas.window().bytes() as u64, Ordering::Relaxed);
    }

    /// Leaves the store in good order. Nothing is being written then.
    pub(crate) fn close(&self) -> Result<(), ChainError> {
        let was_only_read = !self.store.is_led() && self.tip().height == self.opened_at;
        match self.save_and_close() {
            Err(error) if was_only_read && error.is_disk_full() => {
                tracing::warn!(%error, "the chain is unchanged, but was not closed cleanly");
                Ok(())
            }
            closed => closed,
        }
    }

    fn save_and_close(&self) -> Result<(), ChainError> {
        let mut head = self.writable_head()?;
        if head.tree.is_some() {
            self.store.save_tree(&mut head)?;
        }
        let tip = self.tip();
        match self.store.log().and_then(BlockLog::tip) == Some(tip.height) {
            true => Ok(self.store.close(tip.hash)?),
            // A cluster node that has not yet replayed all of its stored blocks.
            false => Ok(self.store.sync()?),
        }
    }

    /// The operation at a place that the history index names.
    pub(crate) fn operation(&self, place: OpPosition) -> Result<Operation, ChainError> {
        let misplaced = || StoreError::Misplaced { height: place.height };
        self.operations(place.height, &[place])?.pop().ok_or_else(|| misplaced().into())
    }

    /// The operations at places of one block, ascending. The block is read once.
    pub(crate) fn operations(
        &self,
        height: Height,
        places: &[OpPosition],
    ) -> Result<Vec<Operation>, ChainError> {
        let misplaced = || StoreError::Misplaced { height };
        let block = self.store.block(height)?.ok_or_else(misplaced)?;
        let mut operations = block.transactions().zip(0..);
        let found = places.iter().map(|place| {
            let operation = operations.find(|(_, position)| *position == place.position);
            operation.map(|(operation, _)| operation.clone()).ok_or_else(|| misplaced().into())
        });
        found.collect()
    }

    /// Whatever fails leaves the head as it was, at worst without its tree: a poisoned lock says nothing about it.
    pub(crate) fn lock_head(&self) -> MutexGuard<'_, Head> {
        let _next = self.next_in_line.lock();
        self.head.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The head, unless nothing may be written any more.
    pub(crate) fn writable_head(&self) -> Result<MutexGuard<'_, Head>, ChainError> {
        let head = self.lock_head();
        self.lock_failure().clone().map_or(Ok(head), Err)
    }

    fn lock_failure(&self) -> MutexGuard<'_, Option<ChainError>> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BlockWriter for Ledger {
    fn choose(&self, waiting: &[&Changeset]) -> Result<Vec<usize>, ChainError> {
        Ok(batch::choose(waiting, self.limits, &self.rules.conflict_detector)?)
    }

    fn write(&self, batch: Vec<Changeset>) -> Vec<Outcome> {
        let count = batch.len();
        self.write_batch(batch)
            .unwrap_or_else(|error| (0..count).map(|_| Err(error.clone().into())).collect())
    }
}

#[cfg(test)]
mod tests {
    use crate::chain::TensorChain;
    use crate::config::{AutoMergeConfig, ChainConfig};
    use crate::error::ChainError;
    use crate::ledger::store::TensorStore;
    use crate::primitives::ids::Height;
    use crate::storage::index::probe::IndexProbe;
    use std::assert_matches;
    use std::sync::Arc;
    use std::sync::atomic::Ordering;
    use std::thread;

    #[test]
    fn when_a_batch_cannot_be_written_everyone_in_it_is_told_and_nothing_follows_it() {
        let probe = Arc::new(IndexProbe::default());
        let auto_merge = AutoMergeConfig::default().with_window(60_000).with_max_batch(3);
        let store = TensorStore::in_memory(Box::new(Arc::clone(&probe)));
        let chain = TensorChain::with_config(store, ChainConfig { auto_merge, ..ChainConfig::default() });
        chain.initialize().unwrap();
        let commit_three = || {
            thread::scope(|scope| {
                let chain = &chain;
                let commits = ["a", "b", "c"]
                    .map(|key| scope.spawn(move || chain.put(key, "").map(|receipt| receipt.height)));
                commits.map(|commit| commit.join().unwrap())
            })
        };
        assert!(commit_three().iter().all(|outcome| matches!(outcome, Ok(Height(1)))));

        probe.fail_writes.store(true, Ordering::Relaxed);
        let is_storage = |outcome: &Result<_, _>| matches!(outcome, Err(ChainError::StorageError(_)));
        assert!(commit_three().iter().all(is_storage));
        // The log holds a block that the index does not know: no other may follow it.
        probe.fail_writes.store(false, Ordering::Relaxed);
        assert!(commit_three().iter().all(is_storage));
        assert_eq!(chain.height(), Height(1));
        assert_eq!(chain.get("a").unwrap(), Some(Vec::new()));
    }

    /// Returns once the log has the block above the tip, and the index does not.
    fn await_logged(chain: &TensorChain) {
        while chain.store().log().unwrap().tip() == Some(chain.height()) {
            thread::yield_now();
        }
    }

    #[test]
    fn a_block_that_is_being_written_is_seen_only_by_who_comes_after_it() {
        let probe = Arc::new(IndexProbe::default());
        let chain = &TensorChain::new(TensorStore::in_memory(Box::new(Arc::clone(&probe))), "node1");
        chain.initialize().unwrap();
        thread::scope(|scope| {
            let held = probe.hold_writes.lock().unwrap();
            let put = scope.spawn(|| chain.put("key", "first").unwrap().height);
            await_logged(chain);
            assert_eq!(chain.get("key").unwrap(), None);
            let next = scope.spawn(|| chain.update("key", "second").unwrap().height);
            drop(held);
            assert_eq!(put.join().unwrap().next(), Some(next.join().unwrap()));
        });
        assert_eq!(chain.get("key").unwrap(), Some(b"second".to_vec()));
    }

    #[test]
    fn nothing_is_written_after_a_block_that_failed() {
        let probe = Arc::new(IndexProbe::default());
        let chain = TensorChain::new(TensorStore::in_memory(Box::new(Arc::clone(&probe))), "node1");
        chain.initialize().unwrap();
        chain.put("a", "first").unwrap();
        let held = probe.hold_writes.lock().unwrap();
        probe.fail_writes.store(true, Ordering::Relaxed);
        thread::scope(|scope| {
            let fails = scope.spawn(|| chain.put("a", "second"));
            await_logged(&chain);
            let follows = scope.spawn(|| chain.put("b", ""));
            drop(held);
            for outcome in [fails, follows].map(|commit| commit.join().unwrap()) {
                assert_matches!(outcome, Err(ChainError::StorageError(_)));
            }
        });
        // Nor is a write rejected because of what that block would have changed.
        let outcome = chain.update("absent", "");
        assert_matches!(outcome, Err(ChainError::StorageError(_)));
        assert_eq!(chain.height(), Height(1));
        assert_eq!(chain.get("a").unwrap(), Some(b"first".to_vec()));
        assert_eq!(chain.prove("a").unwrap().header().height, Height(1));
        assert!(chain.close().is_err());
    }
}
