//! Online backup of a chain.

use std::path::Path;

use crate::chain::TensorChain;
use crate::document::COLLECTION_KEY_PREFIX;
use crate::error::ChainError;
use crate::ledger::log_copy::{LogCopy, Source};
use crate::primitives::ids::Height;
use crate::storage::dir::{DOCUMENTS_FORMAT, DataDir, SEGMENTS_FORMAT, format_of_block, holds_chain};
use crate::storage::error::StoreError;
use crate::storage::log::records::first_record;
use crate::storage::log::segments::{fits_one_segment, place_frames};
use crate::storage::log::{CleanMarker, Frame, MARKER_FILE_NAME, Scan};

impl TensorChain {
    /// Copies the chain, as of this call, into a new data directory. Commits can continue meanwhile. The
    /// node's key is not copied: the copy gets a new identity when it is opened.
    ///
    /// An interrupted copy can be repeated. The copy of a node that is still fetching older blocks starts at its base.
    ///
    /// Returns the height of the copy's last block.
    ///
    /// # Errors
    /// The target directory is not empty, the chain fails [`verify`](Self::verify), or an I/O error occurs on either
    /// side.
    pub fn backup(&self, to: impl AsRef<Path>) -> Result<Height, ChainError> {
        self.verify()?;
        let dir = DataDir::open(to).map_err(StoreError::from)?;
        if holds_chain(dir.path()) && !is_unfinished_copy(&dir) {
            // Also what is left of one whose log is gone.
            return Err(ChainError::unfit(dir.path(), "already exists, and holds a chain"));
        }
        self.copy_into(&dir)
    }

    /// Like [`backup`](Self::backup), into a directory that may hold an earlier backup of this chain. Only the blocks
    /// that are new, or damaged there, are verified and added. Then the copy is read back. Nothing is removed from it,
    /// even if this chain has been pruned.
    ///
    /// # Errors
    /// The directory holds other blocks or belongs to a cluster, a new block is invalid, or an I/O error occurs.
    pub fn update_backup(&self, to: impl AsRef<Path>) -> Result<Height, ChainError> {
        let dir = DataDir::open(to).map_err(StoreError::from)?;
        if dir.replicated_path().exists() {
            return Err(ChainError::Replicated);
        }
        self.copy_into(&dir)
    }

    fn copy_into(&self, dir: &DataDir) -> Result<Height, ChainError> {
        let (ledger, copy) = (self.ledger()?, LogCopy::at(dir.path()));
        let _base_stays = ledger.lock_base();
        let (store, tip) = (ledger.store(), ledger.tip().height);
        let end = self.log_end(tip)?;
        // The format comes first, so that no older program finds blocks there that it must not open.
        let has_collections = !self.list(COLLECTION_KEY_PREFIX, None, 1)?.is_empty();
        let mut format = if has_collections { DOCUMENTS_FORMAT } else { SEGMENTS_FORMAT };
        if !holds_chain(dir.path()) && store.base().is_none() && fits_one_segment(end.log_len) {
            format = 1;
            for block in store.blocks() {
                format = format.max(format_of_block(&block?.1));
            }
        }
        dir.raise_format(format).map_err(StoreError::from)?;
        let marked = dir.path().join(MARKER_FILE_NAME).exists();
        marked.then(|| CleanMarker::remove(dir.path())).transpose()?;
        self.copy_log(&copy, end)?;
        // The copy opens from its highest base, which is another one if this chain was restored from before a pruning.
        if copy.last_base() != store.first_height() {
            copy.check(copy.last_base(), end)?;
        }
        end.write(dir.path())?;
        Ok(end.tip)
    }

    /// Where the log ends with the block at a height.
    pub(super) fn log_end(&self, tip: Height) -> Result<CleanMarker, ChainError> {
        let store = self.store();
        let mut log_len = store.end_of(tip)?;
        if store.is_in_memory() {
            let log = store.log().ok_or(StoreError::NoLog)?;
            log_len = place_frames(log.params(), Scan::new(log, 0))
                .nth(tip.0 as usize)
                .ok_or(StoreError::NoLog)??
                .end;
        }
        Ok(CleanMarker { log_len, tip, tip_hash: store.hash(tip)? })
    }

    /// Adds what a folder lacks up to `end`, and reads it back. The base must stay the same meanwhile.
    pub(super) fn copy_log(&self, copy: &LogCopy, end: CleanMarker) -> Result<(), ChainError> {
        let (store, height) = (self.store(), self.store().first_height());
        let (log, held) = (store.log().ok_or(StoreError::NoLog)?, copy.held_on(height));
        let (params, base) = (log.params(), store.base());
        let first = base.as_ref().map_or(first_record(params).len() as u64, |base| base.block.end);
        let frames_from = &|offset| -> Box<dyn Iterator<Item = _>> {
            let is_before =
                move |frame: &Result<Frame, _>| frame.as_ref().is_ok_and(|frame| frame.offset < offset);
            match store.is_in_memory() {
                true => Box::new(place_frames(params, Scan::new(log, 0)).skip_while(is_before)),
                false => Box::new(Scan::new(log, offset)),
            }
        };
        let base = base.filter(|_| held.base != height);
        copy.extend(height, &Source { params, base, from: held.len.max(first), end, frames_from })?;
        copy.check(height, end)
    }
}

/// Whether a directory has neither been completed as a backup nor opened as a chain, both of which leave more files.
fn is_unfinished_copy(dir: &DataDir) -> bool {
    ![dir.path().join(MARKER_FILE_NAME), dir.identity_path(), dir.index_path()]
        .iter()
        .any(|path| path.exists())
}
