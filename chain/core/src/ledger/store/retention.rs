//! Which part of its history a store holds.
//!
//! The *horizon* is the lowest height that can be queried. The *first height* is that of the base: the lowest that
//! these files have. They are equal except on a node that has yet to prune its files, or to fetch older blocks.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::TensorStore;
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::error::{MissingHistory, StoreError};
use crate::storage::log::{Base, FileLog, MemoryLog};
use crate::storage::tables::blocks;

impl TensorStore {
    /// A store in memory that has a base and no blocks.
    pub(crate) fn over_base(base: Arc<Base>) -> Self {
        let store = Self::new();
        store.log.get_or_init(|| Box::new(MemoryLog::over(base)));
        store
    }

    pub(crate) fn base(&self) -> Option<Arc<Base>> {
        self.log()?.base()
    }

    /// The log, if this store may change its files.
    pub(crate) fn files(&self) -> Result<&FileLog, StoreError> {
        self.log().and_then(|log| log.files()).ok_or(StoreError::NoLog)
    }

    pub(crate) fn first_height(&self) -> Height {
        self.base().map_or(Height::GENESIS, |base| base.height())
    }

    pub(crate) fn horizon(&self) -> Height {
        // The backup of a node that was still fetching has nobody to fetch from.
        let is_alone = !self.is_replicated() && !self.is_in_memory();
        self.base()
            .map_or(Height::GENESIS, |base| if is_alone { base.height() } else { base.horizon })
            .max(Height(self.horizon.load(Ordering::Acquire)))
    }

    pub(crate) fn raise_horizon(&self, horizon: Height) {
        self.horizon.fetch_max(horizon.0, Ordering::Release);
    }

    /// Why a height below the horizon or the first height cannot be read.
    pub(super) fn missing(&self, height: Height) -> MissingHistory {
        match self.horizon() {
            horizon if height < horizon => MissingHistory::Pruned { horizon },
            _ => MissingHistory::Fetching { first: self.first_height() },
        }
    }

    /// Refuses a height that is too low to be read.
    pub(crate) fn require(&self, height: Height) -> Result<(), StoreError> {
        if height < self.horizon() || height < self.first_height() {
            Err(self.missing(height).into())
        } else {
            Ok(())
        }
    }

    /// The height from which to read on: genesis stands for all the history that there is.
    pub(crate) fn start_at(&self, from: Height) -> Result<Height, StoreError> {
        let from = if from == Height::GENESIS { self.horizon() } else { from };
        self.require(from).map(|()| from)
    }

    /// Runs a read of the history from a height on. It is repeated if the base changes meanwhile: rows and blocks that
    /// it relied on may have gone.
    pub(crate) fn read_from<T, E: From<StoreError>>(
        &self,
        height: Height,
        mut read: impl FnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        loop {
            let first = self.first_height();
            self.require(height)?;
            let result = read();
            if self.first_height() == first {
                return result;
            }
        }
    }

    /// The hash of a block up to the tip, even of a pruned one.
    pub(crate) fn hash(&self, height: Height) -> Result<BlockHash, StoreError> {
        let indexed = || match blocks::row(self.index(), height)?.and_then(|row| row.hash) {
            Some(hash) => Ok(hash),
            None => Ok(self.header(height)?.hash()),
        };
        indexed().or_else(|error: StoreError| {
            Ok(self.base().filter(|base| height <= base.height()).ok_or(error)?.hash(height)?)
        })
    }
}
