//! Builds a base (a snapshot of the state) from a chain, verifies it, and initialises an index from it.

use std::io::Write;
use std::sync::Arc;

use crate::apply::Window;
use crate::apply::additions::RecentAdditions;
use crate::apply::head::Head;
use crate::error::ChainError;
use crate::ledger::past;
use crate::ledger::store::{TensorStore, head_at};
use crate::model::block::{Block, Tip};
use crate::model::block_check::{self, BlockFault};
use crate::model::genesis::ChainParams;
use crate::model::import_keys::is_import_record;
use crate::primitives::encoding::{Decode, Encode, Writer};
use crate::primitives::hash::sha256;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexError, IndexOp, Keyspace};
use crate::storage::log::base::{BaseWriter, Unsigned, order};
use crate::storage::log::{Base, LogError};
use crate::storage::state_tree::{Change, SECTORS, StateTree, value_hash};
use crate::storage::tables::position::OpPosition;
use crate::storage::tables::{blocks, history, state, tip};

/// Leaves that are in memory together, 64 bytes each. A base with more is read several times.
const LEAVES_AT_ONCE: u64 = if cfg!(test) { 16 } else { 1 << 22 };
const KEYS_AT_ONCE: usize = 4_096;

/// Which base to make.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BaseSpec {
    pub(crate) height: Height,
    pub(crate) horizon: Height,
    /// The rule that says which deltas later transactions can still meet.
    pub(crate) window: Window,
}

impl BaseSpec {
    /// The base of a horizon. No transaction can conflict with its deltas, whatever the rule.
    pub(crate) const fn of_horizon(horizon: Height) -> Self {
        Self { height: horizon, horizon, window: Window::ForAll }
    }
}

/// Writes the base of a height, without signatures, while later blocks are written. Also returns the number of writes
/// below that height that it does not have. The store's own base must stay the same meanwhile.
pub(crate) fn write(
    store: &TensorStore,
    spec @ BaseSpec { height, horizon, .. }: BaseSpec,
    out: impl Write,
) -> Result<(Unsigned, u64), ChainError> {
    let log = store.log().ok_or(StoreError::NoLog)?;
    let frame = |height| store.frame(log, height)?.ok_or(StoreError::Misplaced { height });
    let failed =
        |error| LogError::io(&Base::path_in(store.locked_dir().unwrap_or("".as_ref()), height), error);
    let params = ChainParams::from_bytes(log.params()).map_err(StoreError::Params)?;
    let (deltas_after, window) = window(store, params.embedding_dim.get(), spec)?;
    let (block, genesis) = (frame(height)?, frame(Height::GENESIS)?.payload);
    let mut base =
        BaseWriter::new(out, &block, (horizon, deltas_after), log.params(), &genesis).map_err(failed)?;
    let mut left_out = 0;
    for page in past::last_writes(store, height) {
        let page = page?;
        left_out += page.rows;
        for row in past::rows(store, page.writes)? {
            let row = row?;
            if row.value.is_some() || row.height > horizon || is_import_record(&row.key) {
                left_out = left_out.saturating_sub((row.height < height).into());
                base.row(&row).map_err(failed)?;
            }
        }
    }
    base.window(&window).map_err(failed)?;
    let (own, mut next) = (store.base(), Height::GENESIS);
    while next <= height {
        let hashes = match own.as_ref().filter(|own| next <= own.height()) {
            Some(own) => own.hashes_from(next)?,
            None => vec![store.hash(next)?],
        };
        next.0 += hashes.len() as u64;
        hashes.into_iter().try_for_each(|hash| base.hash(hash)).map_err(failed)?;
    }
    Ok((base.finish().map_err(failed)?, left_out))
}

/// The deltas and additions that a later transaction can still meet, and the height above which those are all deltas.
fn window(store: &TensorStore, dim: u32, spec: BaseSpec) -> Result<(Height, Vec<u8>), StoreError> {
    let BaseSpec { height: tip, horizon, window } = spec;
    let oldest = Window::start(tip).max(horizon);
    if oldest < tip {
        store.require(Height(oldest.0 + 1))?;
    }
    let deltas = store.deltas(dim, window.oldest_delta_begin(tip).max(horizon), tip)?;
    let mut additions = store.additions(RecentAdditions::default(), oldest, tip)?;
    if !additions.is_empty() {
        for height in (oldest.0..tip.0).map(|below| Height(below + 1)) {
            additions.note_overwrites(&store.existing_block(height)?);
        }
    }
    let mut bytes = Writer::new();
    deltas.encode(&mut bytes);
    additions.encode(&mut bytes);
    Ok((deltas.complete_after(), bytes.into_bytes()))
}

/// Checks every byte of a base against its digest, its signatures, and its rows against its block's state root. Returns
/// that block, which the caller must know to be its chain's.
pub(crate) fn check(base: &Arc<Base>) -> Result<Block, ChainError> {
    base.check_digest()?;
    let params = ChainParams::from_bytes(&base.params).map_err(StoreError::Params)?;
    let (genesis, block) = (blocks::decode(&base.genesis_frame())?, blocks::decode(&base.block)?);
    let height = base.height();
    let invalid = |fault| ChainError::ValidationFailed { height, fault };
    block_check::check(&genesis, None, &params)
        .and_then(|()| block_check::check_contents(&block, &params))
        .map_err(invalid)?;
    let below = height.previous().ok_or_else(|| base.corrupt())?;
    let hashes = [base.hash(Height::GENESIS)?, base.hash(below)?, base.hash(height)?];
    let is_signed = base.signed.signers().len() == base.signed.signatures.len().max(1);
    if !is_signed
        || block.header.height != height
        || hashes != [genesis.hash(), block.header.prev_hash, block.hash()]
    {
        return Err(base.corrupt().into());
    }
    // A budget of nothing: its pages are not needed again.
    let (expected, actual) = (tree(base, usize::MAX, |_| Ok(()))?.root(), block.header.state_root);
    if expected == actual { Ok(block) } else { Err(invalid(BlockFault::StateRoot { expected, actual })) }
}

/// The state tree of a base. `save` gets its pages.
fn tree(
    base: &Base,
    memory_shares: usize,
    mut save: impl FnMut(Vec<IndexOp>) -> Result<(), IndexError>,
) -> Result<StateTree, ChainError> {
    let mut tree = StateTree::empty_at(base.height()).with_memory_shares(memory_shares);
    let at_once = SECTORS.div_ceil(base.rows.div_ceil(LEAVES_AT_ONCE).max(1) as usize);
    for first in (0..SECTORS).step_by(at_once) {
        let (mut sectors, mut last) = (vec![Vec::new(); at_once.min(SECTORS - first)], String::new());
        for row in base.all_rows() {
            let row = row?;
            if order(row.key.as_bytes()) <= order(last.as_bytes()) && !last.is_empty() {
                return Err(base.corrupt().into());
            }
            let key_hash = sha256(&[row.key.as_bytes()]);
            let sector =
                usize::from(key_hash[0]).checked_sub(first).and_then(|sector| sectors.get_mut(sector));
            if let Some((sector, value)) = sector.zip(row.value) {
                sector.push(Change { key_hash, value_hash: Some(value_hash(row.height, &value)) });
            }
            last = row.key;
        }
        sectors.into_iter().try_for_each(|leaves| save(tree.fill(leaves)?))?;
    }
    Ok(tree)
}

/// Writes the rows of a base into the history table, and with `is_state` into the state table too.
pub(crate) fn index_rows(index: &dyn Index, base: &Base, is_state: bool) -> Result<(), ChainError> {
    // Its block is part of the history, with the deletions and the writes that it replaces itself.
    let mut ops: Vec<IndexOp> = history::of_block(&blocks::decode(&base.block)?).collect();
    for row in base.all_rows() {
        let row = row?;
        ops.push(history::put(&row.key, OpPosition::of_base(&row)));
        ops.extend(is_state.then(|| state::effect_of_base(&row)).flatten());
        if ops.len() >= KEYS_AT_ONCE {
            index.write(std::mem::take(&mut ops))?;
        }
    }
    Ok(index.write(ops)?)
}

/// Brings the store's index to its base, from nothing or from an earlier block. A key that is read meanwhile has its
/// old value or its new one. After a crash the index is one of no block.
pub(crate) fn load(store: &TensorStore, base: &Base) -> Result<Head, ChainError> {
    let (index, block, genesis) = (store.index(), blocks::decode(&base.block)?, base.genesis_frame());
    index.write(vec![tip::remove()])?;
    store.clear_space(Keyspace::Tree)?;
    let mut keys = state::list(index, "", None, KEYS_AT_ONCE)?;
    while let Some(last) = keys.last() {
        let mut deleted = Vec::new();
        for key in &keys {
            deleted.extend(base.get(key)?.and_then(|row| row.value).is_none().then(|| state::delete(key)));
        }
        index.write(deleted)?;
        keys = state::list(index, "", Some(last), KEYS_AT_ONCE)?;
    }
    index_rows(index, base, true)?;
    let (tip, hash) = (Tip::of(&block), base.hash(Height::GENESIS)?);
    let tree = tree(base, store.memory_shares(), |ops| index.write(ops))?;
    let (expected, actual) = (tree.root(), tip.state_root);
    if expected != actual {
        return Err(ChainError::ValidationFailed {
            height: tip.height,
            fault: BlockFault::StateRoot { expected, actual },
        });
    }
    let genesis = blocks::Row { offset: genesis.offset, hash: Some(hash), is_plain: true, last_delta: None };
    store.write_effects(
        &block,
        tip,
        base.block.offset,
        vec![blocks::put(Height::GENESIS, genesis), tip::put_chain(hash)],
    )?;
    let mut head = Head { tree: Some(tree), ..head_at(store, &block)? };
    // At once, so that a base whose window is wrong is refused here.
    store.recall_deltas(&mut head, Height::GENESIS)?;
    store.recall_additions(&mut head, Height::GENESIS)?;
    Ok(head)
}

/// Removes the rows of the index that a pruned chain has no use for, and every trace of removed values from its files.
pub(crate) fn compact_index(index: &dyn Index, base: &Base) -> Result<(), ChainError> {
    let (mut rows, first) = (base.all_rows().peekable(), blocks::key(base.height()));
    index.retain(&mut |space, key| match (space, history::parse(key)) {
        (Keyspace::Blocks, _) => *key >= first[..] || *key == blocks::key(Height::GENESIS),
        (Keyspace::History, Some((key, place))) if place.height < base.height() => {
            while rows
                .next_if(|row| row.as_ref().is_ok_and(|row| order(row.key.as_bytes()) < order(key)))
                .is_some()
            {}
            // After an error everything stays.
            let is_its_row = |row: &_| OpPosition::of_base(row) == place;
            rows.peek().is_some_and(|row| row.as_ref().map_or(true, is_its_row))
        }
        _ => true,
    })?;
    Ok(rows.next().transpose().map(drop)?)
}
