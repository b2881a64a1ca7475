//! Follows the block log of a data directory while other processes write to it.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use crate::error::ChainError;
use crate::model::block::Block;
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::dir::check_readable;
use crate::storage::error::{MissingHistory, StoreError};
use crate::storage::log::{BlockBytes, Damage, Frame, LogError, LogReader};
use crate::storage::tables::blocks;

/// Reports the blocks of a data directory, each once and in order. It takes no lock and writes nothing, so writers
/// never wait for it.
#[derive(Debug)]
pub struct DirWatch {
    dir: PathBuf,
    from: Height,
    last: Option<Position>,
}

/// The last block that was reported or skipped.
#[derive(Debug, Clone, Copy)]
struct Position {
    offset: u64,
    end: u64,
    height: Height,
    hash: BlockHash,
}

impl Position {
    const fn of(frame: &Frame, hash: BlockHash) -> Self {
        Self { offset: frame.offset, end: frame.end, height: frame.height, hash }
    }
}

impl DirWatch {
    /// Starts at the block `from`, or after the latest block.
    ///
    /// # Errors
    /// [`BlockNotFound`](ChainError::BlockNotFound), with the first missing height, if `from` is beyond the next
    /// block. The log is missing or corrupt.
    pub fn new(dir: impl AsRef<Path>, from: Option<Height>) -> Result<Self, ChainError> {
        let dir = dir.as_ref();
        check_readable(dir).map_err(StoreError::from)?;
        let log = LogReader::open_read_only(dir).map_err(StoreError::from)?;
        let horizon = log.base().map_or(Height::GENESIS, |base| base.height());
        if from.is_some_and(|from| from < horizon) {
            return Err(MissingHistory::Pruned { horizon }.into());
        }
        let mut skipped = None;
        for frame in log.frames_near(from.map_or(Height(u64::MAX), |from| from.previous().unwrap_or(from))) {
            let frame = frame.map_err(StoreError::from)?;
            if Some(frame.height) == from {
                break;
            }
            skipped = Some(frame);
        }
        let next = skipped.as_ref().and_then(|frame| frame.height.next()).unwrap_or(horizon);
        if from.is_some_and(|from| from > next) {
            return Err(ChainError::BlockNotFound(next));
        }
        let last = match skipped {
            Some(frame) => Some(Position::of(&frame, blocks::decode(&frame)?.hash())),
            None => None,
        };
        Ok(Self { dir: dir.to_owned(), from: next, last })
    }

    /// Height of the first block that this watch reports.
    #[must_use]
    pub const fn first_height(&self) -> Height {
        self.from
    }

    /// Visits the blocks that were added since the last call, until `visit` breaks. Each is on disk by then.
    ///
    /// # Errors
    /// The log is missing or corrupt, or no longer holds the last block that was reported.
    pub fn poll(&mut self, mut visit: impl FnMut(&Block) -> ControlFlow<()>) -> Result<(), ChainError> {
        let log = LogReader::open_read_only(&self.dir).map_err(StoreError::from)?;
        if self.last.is_some_and(|last| last.end == log.end()) {
            return Ok(());
        }
        log.sync().map_err(StoreError::from)?;
        if let Some(base) =
            log.base().filter(|base| self.last.map_or(self.from, |last| last.height) < base.height())
        {
            // It can go on only if the base's block is the next.
            if self.last.is_none_or(|last| {
                last.end != base.block.offset || base.hash(last.height).ok() != Some(last.hash)
            }) {
                return Err(MissingHistory::Pruned { horizon: base.height() }.into());
            }
            self.last = None;
        }
        let mut frames = self.last.map_or_else(|| log.frames(), |last| log.frames_from(last.offset));
        // Read again, because the directory may have been replaced by a backup or by another chain.
        if let Some(Position { offset, height, hash, .. }) = self.last {
            let block = frames.next().and_then(Result::ok).and_then(|frame| blocks::decode(&frame).ok());
            if block.map(|block| block.hash()) != Some(hash) {
                let (file, reason) = (log.path().to_owned(), Damage::Lost { tip: height });
                let lost = LogError::Corrupt { file, offset, height: Some(height), reason };
                return Err(StoreError::from(lost).into());
            }
        }
        for frame in frames {
            let frame = frame.map_err(StoreError::from)?;
            let block = blocks::decode(&frame)?;
            self.last = Some(Position::of(&frame, block.hash()));
            if visit(&block).is_break() {
                break;
            }
        }
        Ok(())
    }
}
