//! Online backup of a chain.

use std::io;
use std::path::Path;

use crate::chain::TensorChain;
use crate::document::COLLECTION_KEY_PREFIX;
use crate::error::ChainError;
use crate::ledger::log_copy::LogCopy;
use crate::primitives::ids::Height;
use crate::storage::dir::{DOCUMENTS_FORMAT, DataDir, SEGMENTS_FORMAT, format_of_block, holds_chain};
use crate::storage::error::StoreError;
use crate::storage::log::segments::{fits_one_segment, place_frames};
use crate::storage::log::{CleanMarker, Frame, LogError, MARKER_FILE_NAME, Scan};

impl TensorChain {
    /// Copies the chain, as of this call, into a new data directory. Commits can continue meanwhile. The
    /// node's key is not copied: the copy gets a new identity when it is opened.
    ///
    /// Returns the height of the copy's last block.
    ///
    /// # Errors
    /// The target directory is not empty, the chain fails [`verify`](Self::verify), or an I/O error occurs on either side.
    pub fn backup(&self, to: impl AsRef<Path>) -> Result<Height, ChainError> {
        self.store().start_at(Height::GENESIS)?;
        self.verify()?;
        let dir = DataDir::open(to).map_err(StoreError::from)?;
        if holds_chain(dir.path()) {
            // Also what is left of one whose log is gone.
            let (file, source) = (dir.path().to_owned(), io::ErrorKind::AlreadyExists.into());
            return Err(StoreError::from(LogError::Io { file, source }).into());
        }
        self.copy_into(&dir)
    }

    /// Like [`backup`](Self::backup), into a directory that may hold an earlier backup of this chain. Only the new blocks
    /// are read, verified and added. Nothing is removed from it, even if this chain has been pruned.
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
        let (ledger, copy) = (self.ledger()?, LogCopy::open(dir.path())?);
        let (store, tip) = (ledger.store(), ledger.tip().height);
        let end = self.log_end(tip)?;
        // The format comes first, so that no older program finds blocks there that it must not open.
        let has_collections = !self.list(COLLECTION_KEY_PREFIX, None, 1)?.is_empty();
        let mut format = if has_collections { DOCUMENTS_FORMAT } else { SEGMENTS_FORMAT };
        if copy.held().len == 0 && store.base().is_none() && fits_one_segment(end.log_len) {
            format = 1;
            for block in store.blocks() {
                format = format.max(format_of_block(&block?.1));
            }
        }
        dir.raise_format(format).map_err(StoreError::from)?;
        let marked = dir.path().join(MARKER_FILE_NAME).exists();
        marked.then(|| CleanMarker::remove(dir.path())).transpose()?;
        self.copy_log(&copy, end)?;
        end.write(dir.path())?;
        Ok(end.tip)
    }

    /// Where the log ends with the block at a height.
    pub(super) fn log_end(&self, tip: Height) -> Result<CleanMarker, ChainError> {
        let store = self.store();
        let mut log_len = store.end_of(tip)?;
        if store.is_in_memory() {
            log_len = self.placed_frames()?.nth(tip.0 as usize).ok_or(StoreError::NoLog)??.end;
        }
        Ok(CleanMarker { log_len, tip, tip_hash: store.hash(tip)? })
    }

    /// The frames of a log in memory, with the offsets that they have in files.
    fn placed_frames(&self) -> Result<impl Iterator<Item = Result<Frame, LogError>>, StoreError> {
        let log = self.store().log().ok_or(StoreError::NoLog)?;
        Ok(place_frames(log.params(), Scan::new(log, 0)))
    }

    /// Adds what a folder lacks up to `end`.
    pub(super) fn copy_log(&self, copy: &LogCopy, end: CleanMarker) -> Result<(), ChainError> {
        let store = self.store();
        store.start_at(Height::GENESIS)?;
        let log = store.log().ok_or(StoreError::NoLog)?;
        if store.is_in_memory() {
            let frames = self.placed_frames()?;
            let from = |offset| {
                frames.skip_while(move |frame| frame.as_ref().is_ok_and(|frame| frame.offset < offset))
            };
            return copy.extend(log.params(), None, end, from);
        }
        copy.extend(log.params(), store.base(), end, |offset| Scan::new(log, offset.max(log.start())))
    }
}
