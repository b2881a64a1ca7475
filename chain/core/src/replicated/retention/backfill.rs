//! Fetches what a node that started from a base lacks: the blocks from the horizon up to that base, and the horizon's
//! own base. Each block must have the hash that the node's base lists for it.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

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
        let (path, mut lower) = (self.fetched_path(height)?, None);
        if let Some(horizon) = &horizon {
            let position = fs::metadata(&path).map_or(0, |file| file.len());
            lower = (position > horizon.base_bytes).then(|| Base::open(&path).ok()).flatten().map(Arc::new);
            if lower.is_none() {
                return Ok(Some(Backfill::Base { height, position }));
            }
        }
        let first = lower.as_ref().map_or(own.genesis_frame().end, |lower| lower.block.offset);
        let record = store.index().get(Keyspace::Meta, FETCHED)?;
        let from = record.and_then(|record| record.try_into().ok()).map_or(0, u64::from_le_bytes).max(first);
        if from < own.block.offset {
            return Ok(Some(Backfill::Blocks { from, to: own.block.offset }));
        }
        if let Some((lower, horizon)) = lower.as_ref().zip(horizon) {
            let is_signed =
                |()| if lower.signed == horizon.signed { Ok(()) } else { Err(lower.corrupt().into()) };
            self.check_base(lower).and_then(is_signed).inspect_err(|_| drop(fs::remove_file(&path)))?;
            base::index_rows(store.index(), lower, false)?;
            fs::File::open(&path)
                .and_then(|file| file.sync_all())
                .map_err(|source| LogError::Fsync { file: path.clone(), source })?;
        }
        store.sync()?;
        let _no_append = ledger.writable_head()?;
        store.files()?.replace_base(lower.map(|_| (path.as_path(), height)))?;
        tracing::info!(horizon = height.0, "has the whole history");
        Ok(None)
    }

    /// Adds what another node has sent for a [`Backfill`]. No bytes of a base mean that what came so far is not one.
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
                let path = self.fetched_path(height)?;
                let append = || OpenOptions::new().append(true).create(true).open(&path)?.write_all(bytes);
                let done = if bytes.is_empty() { fs::remove_file(&path) } else { append() };
                return Ok(done.map_err(|error| LogError::io(&path, error))?);
            }
        };
        let frames = frames_in(bytes, from).ok_or(LogError::NoSuchOffset { offset: from })?;
        let (mut ops, mut hashes) = (Vec::new(), Vec::new().into_iter());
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
            ops.push(blocks::put(height, blocks::Row::of(&block, block.hash(), frame.offset)));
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

    fn fetched_path(&self, height: Height) -> Result<PathBuf, StoreError> {
        Ok(self.chain().store().files()?.dir().join(format!("base.{height}.part")))
    }
}

fn fetched(offset: u64) -> IndexOp {
    IndexOp::put(Keyspace::Meta, FETCHED.to_vec(), offset.to_le_bytes().to_vec())
}
