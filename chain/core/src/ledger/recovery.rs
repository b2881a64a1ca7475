//! Opening and recovery: reads the parameters from the log, and restores the head from the index if that matches the
//! log, or else by replaying every block.

use tensor_kernels::KernelError;

use crate::apply::head::{Head, Rules};
use crate::apply::{Window, replay};
use crate::config::ChainConfig;
use crate::error::ChainError;
use crate::ledger::base;
use crate::ledger::store::{TensorStore, indexed_head};
use crate::model::block::{Block, ProposerSignature, Tip};
use crate::model::block_check;
use crate::model::genesis::{ChainParams, MAX_EMBEDDING_DIM};
use crate::primitives::encoding::{Decode, Encode};
use crate::primitives::ids::{ChainId, Height};
use crate::storage::error::StoreError;

/// The parameters of the chain in the store. Where there is no chain, one is made: the log with the configured
/// parameters, then the genesis block.
pub(crate) fn open_params(store: &TensorStore, config: &ChainConfig) -> Result<ChainParams, ChainError> {
    let log = match store.log() {
        Some(log) => log,
        None if store.is_replicated() => return Err(ChainError::NotInitialized),
        None => store.create_log(&new_params(config)?.to_bytes())?,
    };
    let params = ChainParams::from_bytes(log.params()).map_err(StoreError::Params)?;
    if log.tip().is_none() {
        if store.is_replicated() {
            return Err(ChainError::NotInitialized);
        }
        let stamp = ProposerSignature::sign(store.identity()?, params.chain_id, config.clock.now_ms(), &[]);
        log.append(Height::GENESIS, &params.genesis(stamp).to_bytes()).map_err(StoreError::from)?;
    }
    Ok(params)
}

impl ChainConfig {
    /// What the genesis block of a new chain would commit to. The id is random unless it is configured.
    ///
    /// # Errors
    /// The dimension is too large, a threshold is out of range, or there are no random numbers.
    pub fn new_params(&self) -> Result<ChainParams, ChainError> {
        new_params(self)
    }
}

pub(crate) fn new_params(config: &ChainConfig) -> Result<ChainParams, ChainError> {
    let chain_id = config.chain_id.map_or_else(ChainId::random, Ok)?;
    let (embedding_dim, limit) = (config.embedding_dim, MAX_EMBEDDING_DIM as usize);
    match embedding_dim.get() as usize {
        got if got > limit => Err(KernelError::TooLarge { what: "embedding dimension", got, limit }.into()),
        _ => Ok(ChainParams { chain_id, embedding_dim, thresholds: config.thresholds()? }),
    }
}

/// Loads the head of a chain whose log has a genesis block, and brings the index up to date. On a cluster node the Raft
/// log does that instead, because the index also holds state that is in no block.
pub(crate) fn open_head(store: &TensorStore, rules: &Rules) -> Result<Head, ChainError> {
    if store.is_led() {
        return open_replicated_head(store, rules);
    }
    match resume(store, rules) {
        Ok(Some(head)) => return Ok(head),
        Ok(None) => tracing::info!("no index matches the block log: building one"),
        Err(error) if blames_index(&error) => tracing::warn!("{error}: rebuilding the index"),
        Err(error) => return Err(error),
    }
    rebuild(store, rules)
}

/// Loads the head at the index's height. If the index does not match the log, the chain restarts from genesis or its
/// base, and a snapshot or the replicated log replays the blocks that are already stored.
fn open_replicated_head(store: &TensorStore, rules: &Rules) -> Result<Head, ChainError> {
    match head_with_tree(store) {
        Ok(Some((head, _))) => return Ok(head),
        Ok(None) if !store.has_indexed_tip()? && store.base().is_none() => {
            tracing::info!("the block log has no index yet")
        }
        Ok(None) => {
            tracing::warn!("the index does not match the block log: discarding it");
            store.index().clear()?;
        }
        Err(error) if blames_index(&error) => {
            tracing::warn!("{error}: discarding the index");
            store.index().clear()?;
        }
        Err(error) => return Err(error),
    }
    first_head(store, rules)
}

/// Starts an empty index at the base, or else at genesis.
fn first_head(store: &TensorStore, rules: &Rules) -> Result<Head, ChainError> {
    if let Some(base) = store.base() {
        return base::load(store, &base);
    }
    let (offset, genesis) = store.blocks().next().ok_or(StoreError::NoLog)??;
    check_genesis(rules, &genesis)?;
    let head = Head::genesis(&genesis);
    store.write_effects(&genesis, head.tip, offset, Vec::new())?;
    Ok(head)
}

/// Resumes from the index's height. `None` if there is no index that matches the log.
fn resume(store: &TensorStore, rules: &Rules) -> Result<Option<Head>, ChainError> {
    let Some((mut head, next)) = head_with_tree(store)? else { return Ok(None) };
    catch_up(store, rules, &mut head, store.blocks_from(next))?;
    Ok(Some(head))
}

/// As [`indexed_head`], with the state tree made up where a crash left it behind: no write is to wait for that.
fn head_with_tree(store: &TensorStore) -> Result<Option<(Head, u64)>, ChainError> {
    let Some((mut head, next)) = indexed_head(store)? else { return Ok(None) };
    store.save_tree(&mut head)?;
    Ok(Some((head, next)))
}

/// Applies the whole log to an empty index.
fn rebuild(store: &TensorStore, rules: &Rules) -> Result<Head, ChainError> {
    store.index().clear()?;
    let mut head = first_head(store, rules)?;
    catch_up(store, rules, &mut head, store.blocks_from(store.end_of(store.first_height())?))?;
    Ok(head)
}

fn check_genesis(rules: &Rules, genesis: &Block) -> Result<(), ChainError> {
    block_check::check(genesis, None, &rules.params)
        .and_then(|()| replay::check_genesis(rules, genesis))
        .map_err(|fault| ChainError::ValidationFailed { height: Height::GENESIS, fault })
}

/// Applies blocks of the log in order. Their bytes have checksums, so signatures are left to `verify`; that
/// each follows from the one before is seen by applying it.
fn catch_up(
    store: &TensorStore,
    rules: &Rules,
    head: &mut Head,
    blocks: impl Iterator<Item = Result<(u64, Block), StoreError>>,
) -> Result<(), ChainError> {
    for block in blocks {
        let (offset, block) = block?;
        let height = block.header.height;
        block_check::check_place(&block, Some(&head.tip), &rules.params)
            .map_err(|fault| ChainError::ValidationFailed { height, fault })?;
        store.recall_for(head, Window::Replay, &block.changesets)?;
        let tree = store.take_tree(head)?;
        let applied =
            replay::replay(rules, head, tree, store.state()?, &block).map_err(|error| error.at(height))?;
        let tip = Tip::of(&block);
        store.write_effects(&block, tip, offset, applied.ops)?;
        head.advance(&block, tip, applied.tree);
    }
    Ok(())
}

/// Whether an error says that the index, and not the log, is damaged.
fn blames_index(error: &ChainError) -> bool {
    let ChainError::StorageError(error) = error else { return false };
    match &**error {
        StoreError::Index(error) => error.needs_rebuild(),
        StoreError::Misplaced { .. } | StoreError::State { .. } | StoreError::Value { .. } => true,
        _ => false,
    }
}
