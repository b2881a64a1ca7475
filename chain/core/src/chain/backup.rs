//! A copy of a chain while it is in use.

use std::io;
use std::path::Path;

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::primitives::ids::Height;
use crate::storage::dir::{DataDir, holds_chain};
use crate::storage::error::StoreError;
use crate::storage::log::{BlockLog, FileLog, LogError, Scan};
use crate::storage::tables::blocks;

impl TensorChain {
    /// Copies the chain, as it is at this moment, into a new data directory: all of it or nothing. Commits go on
    /// meanwhile. The copy has no key: whoever opens it becomes a node of its own.
    ///
    /// Returns the height of the copy's last block.
    ///
    /// # Errors
    /// A directory that holds something already; a log that cannot be read; a failure of either medium.
    pub fn backup(&self, to: impl AsRef<Path>) -> Result<Height, ChainError> {
        self.ledger()?;
        let log = self.store().log().ok_or(StoreError::NoLog)?;
        let dir = DataDir::open(to).map_err(StoreError::from)?;
        if holds_chain(dir.path()) {
            // Also what is left of one whose log is gone.
            let (file, source) = (dir.path().to_owned(), io::ErrorKind::AlreadyExists.into());
            return Err(StoreError::from(LogError::Io { file, source }).into());
        }
        let mut last = log.start();
        let frames =
            Scan::new(log, last).inspect(|frame| last = frame.as_ref().map_or(last, |frame| frame.offset));
        let copy = FileLog::create_with(dir.path(), log.params(), frames).map_err(StoreError::from)?;
        let tip = blocks::decode(&log.read(last).map_err(StoreError::from)?)?;
        copy.close(tip.hash()).map_err(StoreError::from)?;
        Ok(tip.header.height)
    }
}
