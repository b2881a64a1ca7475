//! Read queries: blocks, current and past values, and key history.

pub mod codebooks;
mod collections;
pub(crate) mod conflict;
pub(crate) mod contracts;
pub(crate) mod dir_watch;
mod documents;
pub(crate) mod drift;
mod list;
pub(crate) mod nearest;
pub(crate) mod proof;
pub(crate) mod similar;
mod state_similarity;
pub(crate) mod time;

use std::num::NonZeroUsize;

use tensor_kernels::DeltaVector;

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::ledger::{Ledger, read_limits};
use crate::model::block::Block;
use crate::model::operation::Operation;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::tables::{history, state};

/// Maximum blocks returned by one call of [`TensorChain::get_blocks`].
pub const MAX_BLOCKS_PER_CALL: u64 = 1_000;
/// Number of operations after which [`TensorChain::history_page`] starts no further block.
pub const MAX_HISTORY_PER_CALL: usize = 1_000;

impl TensorChain {
    /// The block at a height; `None` above the tip.
    ///
    /// # Errors
    /// The chain is not initialized, the block has been pruned, or storage cannot be read.
    pub fn get_block(&self, height: Height) -> Result<Option<Block>, ChainError> {
        read_limits::check()?;
        let ledger = self.ledger()?;
        if height > ledger.tip().height {
            return Ok(None);
        }
        ledger.store().require(height)?;
        Ok(ledger.store().block(height)?)
    }

    /// The last block.
    ///
    /// # Errors
    /// Same as [`get_block`](Self::get_block).
    pub fn get_tip(&self) -> Result<Option<Block>, ChainError> {
        self.get_block(self.ledger()?.tip().height)
    }

    /// The first block, which is never pruned.
    ///
    /// # Errors
    /// Same as [`get_block`](Self::get_block).
    pub fn get_genesis(&self) -> Result<Option<Block>, ChainError> {
        Ok(self.ledger()?.store().block(Height::GENESIS)?)
    }

    /// The existing blocks in `start..=end`, at most [`MAX_BLOCKS_PER_CALL`]. Empty if `start` is above `end`.
    ///
    /// # Errors
    /// Same as [`get_block`](Self::get_block).
    pub fn get_blocks(&self, start: Height, end: Height) -> Result<Vec<Block>, ChainError> {
        let last =
            end.0.min(self.ledger()?.tip().height.0).min(start.0.saturating_add(MAX_BLOCKS_PER_CALL - 1));
        let blocks = (start.0..=last).map(|height| self.get_block(Height(height)).transpose());
        blocks.flatten().collect()
    }

    /// Iterates over all blocks from genesis, or the horizon, to the current tip. Empty before the chain is
    /// initialized.
    #[must_use]
    pub fn iter(&self) -> ChainIterator<'_> {
        let ledger = self.ledger().ok().map(AsRef::as_ref);
        ChainIterator {
            ledger,
            heights: self.horizon().0..ledger.map_or(0, |ledger| ledger.tip().height.0 + 1),
        }
    }

    /// The current value of a key, if any. A vector written by [`Operation::Embed`] is returned in its canonical
    /// encoding; use [`get_embedding`](Self::get_embedding) to decode it.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn get(&self, key: &str) -> Result<Option<Vec<u8>>, ChainError> {
        let entry = self.ledger()?.store().state()?.get(key)?;
        Ok(entry.map(|entry| entry.value.bytes))
    }

    /// The vector stored under a key, if its last write was a [`Operation::Embed`].
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub fn get_embedding(&self, key: &str) -> Result<Option<DeltaVector>, ChainError> {
        let entry = self.ledger()?.store().state()?.get(key)?;
        let vector = entry
            .filter(|entry| entry.value.is_vector)
            .map(|entry| DeltaVector::from_bytes(&entry.value.bytes));
        let vector = vector.transpose();
        Ok(vector.map_err(|source| StoreError::State { key: key.to_owned(), source })?)
    }

    /// The value of a key as of the block at `height`.
    ///
    /// # Errors
    /// The height is above the tip. Otherwise the same as [`get`](Self::get).
    pub fn get_at(&self, key: &str, height: Height) -> Result<Option<Vec<u8>>, ChainError> {
        Ok(self.ledger()?.value_at(key, height)?.map(|value| value.bytes))
    }

    /// Like [`get_at`](Self::get_at), with the height of the block that wrote the value.
    ///
    /// # Errors
    /// Same as [`get_at`](Self::get_at).
    pub fn get_with_height(
        &self,
        key: &str,
        height: Height,
    ) -> Result<Option<(Height, Vec<u8>)>, ChainError> {
        Ok(self.ledger()?.written_at(key, height)?.map(|(written, value)| (written, value.bytes)))
    }

    /// Lists up to `limit` existing keys that start with `prefix` and sort after `after`, ascending.
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Vec<String>, ChainError> {
        Ok(state::list(self.ledger()?.store().index(), prefix, after, limit)?)
    }

    /// Every operation on a key with its block height, oldest first, from the horizon on. The cost depends on the
    /// length of the key's history, not of the chain.
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub fn history(&self, key: &str) -> Result<Vec<(Height, Operation)>, ChainError> {
        let ledger = self.ledger()?;
        let (store, from) = (ledger.store(), ledger.store().start_at(Height::GENESIS)?);
        let places = store.read_from(from, || {
            history::of_key_from(store.index(), key, from, usize::MAX).map_err(StoreError::from)
        })?;
        let mut changes = Vec::with_capacity(places.len());
        for in_block in places.chunk_by(|a, b| a.height == b.height) {
            let Some(height) = in_block.first().map(|place| place.height) else { continue };
            let operations = ledger.operations(height, in_block)?;
            changes.extend(operations.into_iter().map(|operation| (height, operation)));
        }
        Ok(changes)
    }

    /// One page of a key's history, starting at the block `from`; genesis stands for the horizon. A page holds whole
    /// blocks, and ends once it reaches [`MAX_HISTORY_PER_CALL`] operations or
    /// [`MAX_BLOCK_BYTES`](crate::MAX_BLOCK_BYTES) of values.
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub fn history_page(&self, key: &str, from: Height) -> Result<HistoryPage, ChainError> {
        let page = self.timed_history(key, from, NonZeroUsize::MAX)?;
        let changes = page.changes.into_iter().map(|change| (change.height, change.operation));
        Ok(HistoryPage { changes: changes.collect(), next: page.next })
    }
}

/// One page of a key's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryPage {
    /// Operations with the heights of their blocks, in order.
    pub changes: Vec<(Height, Operation)>,
    /// The height at which the next page starts; `None` on the last page.
    pub next: Option<Height>,
}

/// An iterator over a chain's blocks, up to the tip at the time it was created.
#[derive(Debug, Clone)]
pub struct ChainIterator<'c> {
    ledger: Option<&'c Ledger>,
    heights: std::ops::Range<u64>,
}

impl Iterator for ChainIterator<'_> {
    type Item = Result<Block, ChainError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (ledger, height) = (self.ledger?, Height(self.heights.next()?));
        let block =
            ledger.store().block(height).and_then(|block| block.ok_or(StoreError::Misplaced { height }));
        Some(block.map_err(Into::into))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::store::TensorStore;
    use crate::storage::index::probe::IndexProbe;
    use std::sync::Arc;
    use std::sync::atomic::Ordering;

    /// Index reads of each question about `watched`, which was written twice, in a chain of `length` blocks.
    fn costs(length: u32) -> [u64; 4] {
        let probe = Arc::new(IndexProbe::default());
        let chain = TensorChain::new(TensorStore::in_memory(Box::new(Arc::clone(&probe))), "test");
        chain.initialize().unwrap();
        chain.put("watched", "first").unwrap();
        for n in 0..length {
            chain.put(format!("other{}", n % 10), n.to_le_bytes()).unwrap();
        }
        chain.put("watched", "second").unwrap();
        let cost = |question: &dyn Fn()| {
            let before = probe.reads.load(Ordering::Relaxed);
            question();
            probe.reads.load(Ordering::Relaxed) - before
        };
        [
            cost(&|| assert_eq!(chain.history("watched").unwrap().len(), 2)),
            cost(&|| assert_eq!(chain.get_at("watched", Height(1)).unwrap(), Some(b"first".to_vec()))),
            cost(&|| assert_eq!(chain.get("watched").unwrap(), Some(b"second".to_vec()))),
            cost(&|| assert!(chain.put("watched", "third").is_ok())),
        ]
    }

    #[test]
    fn a_block_is_read_once_for_all_that_it_did_to_a_key() {
        let probe = Arc::new(IndexProbe::default());
        let chain = TensorChain::new(TensorStore::in_memory(Box::new(Arc::clone(&probe))), "test");
        chain.initialize().unwrap();
        for block in 0..2 {
            let workspace = chain.begin().unwrap();
            for n in 0..100_u8 {
                workspace
                    .add_operation(Operation::Put { key: "k".to_owned(), data: vec![block, n] })
                    .unwrap();
            }
            chain.commit(workspace).unwrap();
        }
        let before = probe.reads.load(Ordering::Relaxed);
        let history = chain.history("k").unwrap();
        // The scan and its 200 rows, and where each block is.
        assert_eq!(probe.reads.load(Ordering::Relaxed) - before, 1 + 200 + 2);
        let expected =
            (0..2).flat_map(|block| (0..100).map(move |n| (Height(1 + u64::from(block)), vec![block, n])));
        let found = history.into_iter().map(|(height, put)| (height, put.written().unwrap().into_owned()));
        assert!(found.eq(expected));
    }

    #[test]
    fn a_history_in_parts_is_the_whole_history() {
        let chain = TensorChain::new(TensorStore::new(), "test");
        chain.initialize().unwrap();
        for n in 0..5_u8 {
            chain.put("large", vec![n; 400_000]).unwrap();
            chain.put("other", "").unwrap();
        }
        let (mut parts, mut from) = (Vec::new(), Some(Height::GENESIS));
        while let Some(height) = from {
            let page = chain.history_page("large", height).unwrap();
            parts.push(page.changes.len());
            from = page.next;
        }
        assert_eq!(parts, [3, 2]);
        let all = chain.history("large").unwrap();
        assert_eq!(chain.history_page("large", Height(1)).unwrap().changes, all[..3]);
        assert_eq!(chain.history_page("large", Height(4)).unwrap().changes, all[2..]);
        assert_eq!(chain.history_page("large", Height(99)).unwrap().changes, []);
    }

    #[test]
    fn what_a_question_costs_follows_the_key_and_not_the_chain() {
        assert_eq!(costs(20), costs(2_000));
    }
}
