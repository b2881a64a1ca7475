//! Online backup of a chain.

use std::io;
use std::path::Path;

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::primitives::ids::Height;
use crate::storage::dir::{DataDir, format_of_block, holds_chain};
use crate::storage::error::StoreError;
use crate::storage::log::{BlockLog, FileLog, LogError, Scan};
use crate::storage::tables::blocks;

impl TensorChain {
    /// Atomically copies the chain, as of this call, into a new data directory. Commits can continue meanwhile. The
    /// node's key is not copied: the copy gets a new identity when it is opened.
    ///
    /// Returns the height of the copy's last block.
    ///
    /// # Errors
    /// The target directory is not empty, the chain fails [`verify`](Self::verify), or an I/O error occurs on either side.
    pub fn backup(&self, to: impl AsRef<Path>) -> Result<Height, ChainError> {
        // The copy is checked against its checksums when it has been written.
        self.verify()?;
        let log = self.store().log().ok_or(StoreError::NoLog)?;
        let dir = DataDir::open(to).map_err(StoreError::from)?;
        if holds_chain(dir.path()) {
            // Also what is left of one whose log is gone.
            let (file, source) = (dir.path().to_owned(), io::ErrorKind::AlreadyExists.into());
            return Err(StoreError::from(LogError::Io { file, source }).into());
        }
        // The format comes first, so that no older program finds blocks there that it must not open.
        let mut last = log.start();
        for block in self.store().blocks() {
            let (offset, block) = block?;
            dir.raise_format(format_of_block(&block)).map_err(StoreError::from)?;
            last = offset;
        }
        let frames = Scan::new(log, log.start());
        let frames = frames.take_while(|frame| !frame.as_ref().is_ok_and(|frame| frame.offset > last));
        let copy = FileLog::create_with(dir.path(), log.params(), frames).map_err(StoreError::from)?;
        let tip = blocks::decode(&log.read(last).map_err(StoreError::from)?)?;
        copy.close(tip.hash()).map_err(StoreError::from)?;
        Ok(tip.header.height)
    }
}
