//! Fetches what a node that started from a base lacks: the blocks from the horizon up to that base, and the horizon's
//! own base. Each block must have the hash that the node's base lists for it.

use std::sync::Arc;

use super::incoming_base::IncomingBase;
use crate::error::ChainError;
use crate::ledger::base;
use crate::model::block_check::check_contents;
use crate::primitives::ids::Height;
use crate::replicated::chain::ReplicatedChain;
use crate::storage::error::StoreError;
use crate::storage::index::{IndexOp, Keyspace};
use crate::storage::log::records::frames_in;
use crate::storage::log::{Base, LogError};
use crate::storage::tables::{blocks, history};

/// The key of the record with the offset of the next block that the log and the index lack.
const FETCHED: &[u8] = b"fetched";

/// What a node needs next from another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum Backfill {
    /// The base of the horizon, from a position on.
    Base { height: Height, position: u64 },
    /// Blocks of the log between two offsets.
    Blocks { from: u64, to: u64 },
}

#[doc(hidden)]
impl ReplicatedChain {
    /// Says what is missing, and switches to the horizon's base once nothing is. A damaged base counts as missing.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub fn next_backfill(&self) -> Result<Option<Backfill>, ChainError> {
        let Ok(ledger) = self.chain().ledger() else { return Ok(None) };
        let (store, horizon) = (ledger.store(), self.horizon().map(|(_, horizon)| horizon));
        let height = horizon.as_ref().map_or(Height::GENESIS, |horizon| horizon.height);
        let is_lacking =
            |own: &Arc<Base>| own.height() > height || own.height() == height && own.is_damaged();
        if store.base().filter(is_lacking).is_none() {
            return Ok(None);
        }
        let _one_at_a_time = ledger.lock_base();
        // Between a base and the rest of its snapshot the horizon is not known yet.
        let is_installed = |own: &Arc<Base>| own.height() <= ledger.tip().height && own.horizon <= height;
        let Some(own) = store.base().filter(is_lacking).filter(is_installed) else { return Ok(None) };
        let dir = store.files()?.dir();
        let (incoming, mut lower) = (horizon.map(|horizon| IncomingBase::new(dir, &horizon)), None);
        if let Some(incoming) = &incoming {
            if let Some(missing) = incoming.missing()? {
                return Ok(Some(missing));
            }
            let base =
                incoming.open().ok_or_else(|| ChainError::unfit(&incoming.path(), "cannot be read back"))?;
            // A node that fell behind for lack of space needs their room. Its own base has replaced them.
            store.files()?.remove_segments_below(base.block.offset)?;
            lower = Some(base);
        }
        let first = lower.as_ref().map_or(own.genesis_frame().end, |lower| lower.block.offset);
        let record = store.index().get(Keyspace::Meta, FETCHED)?;
        let from = record.and_then(|record| record.try_into().ok()).map_or(0, u64::from_le_bytes).max(first);
        if from < own.block.offset {
            return Ok(Some(Backfill::Blocks { from, to: own.block.offset }));
        }
        if let Some((lower, incoming)) = lower.as_ref().zip(incoming.as_ref()) {
            incoming.check(lower)?;
            base::index_rows(store.index(), lower, false)?;
        }
        let path = incoming.map(|incoming| incoming.path());
        store.sync()?;
        let _no_append = ledger.writable_head()?;
        store.files()?.replace_base(path.as_deref().map(|path| (path, height)))?;
        tracing::info!(horizon = height.0, "has the whole history");
        Ok(None)
    }

    /// Adds what another node has sent for a [`Backfill`].
    ///
    /// # Errors
    /// It is not what is missing, or cannot be written.
    pub fn add_backfill(&self, wanted: Backfill, bytes: &[u8]) -> Result<(), ChainError> {
        let ledger = self.chain().ledger()?;
        let _one_at_a_time = ledger.lock_base();
        let (store, Some(own)) = (ledger.store(), ledger.store().base()) else { return Ok(()) };
        let from = match wanted {
            Backfill::Blocks { from, .. } => from,
            Backfill::Base { height, .. } => {
                // If the horizon has risen meanwhile, these bytes are of no use.
                let Some((_, horizon)) = self.horizon().filter(|(_, now)| now.height == height) else {
                    return Ok(());
                };
                return IncomingBase::new(store.files()?.dir(), &horizon).append(bytes);
            }
        };
        let frames = frames_in(bytes, from).ok_or(LogError::NoSuchOffset { offset: from })?;
        let (mut ops, mut hashes, mut last_delta) = (Vec::new(), Vec::new().into_iter(), None);
        for frame in &frames {
            let (height, block) = (frame.height, blocks::decode(frame)?);
            if hashes.len() == 0 && height < own.height() {
                hashes = own.hashes_from(height)?.into_iter();
            }
            if hashes.next() != Some(block.hash())
                || height != block.header.height
                || frame.end > own.block.offset
            {
                return Err(StoreError::OtherBlock { height }.into());
            }
            check_contents(&block, &ledger.rules().params)
                .map_err(|fault| ChainError::ValidationFailed { height, fault })?;
            ops.extend(history::of_block(&block));
            let row = blocks::Row::of(&block, block.hash(), frame.offset)
                .above(height.previous().unwrap_or(height), last_delta);
            last_delta = row.last_delta;
            ops.push(blocks::put(height, row));
        }
        ops.extend(frames.last().map(|last| fetched(last.end)));
        store.files()?.add_older(frames)?;
        Ok(store.write(ops)?)
    }

    /// Before the log jumps ahead: notes that nothing up to its tip has to be fetched, unless that is not so.
    pub(in crate::replicated) fn note_fetched(&self) -> Result<(), ChainError> {
        let (store, tip) = (self.chain().store(), self.chain().height());
        if store.base().is_none_or(|base| base.is_horizon()) {
            store.write(vec![fetched(store.end_of(tip)?)])?;
        }
        Ok(())
    }
}

fn fetched(offset: u64) -> IndexOp {
    IndexOp::put(Keyspace::Meta, FETCHED.to_vec(), offset.to_le_bytes().to_vec())
}
