//! Queries by block time. Timestamps never decrease along a chain.

use std::num::NonZeroUsize;

use super::MAX_HISTORY_PER_CALL;
use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::ledger::read_limits;
use crate::model::addition::Addition;
use crate::model::block::Block;
use crate::model::import_keys::is_import_record;
use crate::model::operation::{MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::tables::history;

/// One page of a key's history, with the time of each change.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimedHistoryPage {
    /// The changes, oldest first.
    pub changes: Vec<TimedChange>,
    /// The height at which the next page starts; `None` on the last page.
    pub next: Option<Height>,
}

/// An operation, with the height and time of its block.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimedChange {
    /// Height of the block.
    pub height: Height,
    /// Timestamp of the block, in milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// The operation. For an addition it is an `Embed` of the result.
    pub operation: Operation,
    /// The addition, if the operation is one.
    pub addition: Option<Addition>,
}

impl TensorChain {
    /// The height of the last block whose timestamp is at most `unix_ms`; `None` if the chain began later. Reads a
    /// logarithmic number of blocks.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn height_at_time(&self, unix_ms: u64) -> Result<Option<Height>, ChainError> {
        let tip = self.ledger()?.tip();
        if tip.timestamp_ms <= unix_ms {
            return Ok(Some(tip.height));
        }
        // The first block that is later lies in `low..=high`.
        let first = self.horizon().max(self.store().first_height());
        let (mut low, mut high) = (first.0, tip.height.0);
        while low < high {
            let middle = low.midpoint(high);
            match self.stored_block(Height(middle))?.header.timestamp_ms <= unix_ms {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        let found = Height(low).previous();
        found.map_or(Ok(()), |height| self.store().require(height))?;
        Ok(found)
    }

    /// Like [`history_page`](Self::history_page), with timestamps. The page also ends with the block in which it
    /// reaches `limit` operations.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn timed_history(
        &self,
        key: &str,
        from: Height,
        limit: NonZeroUsize,
    ) -> Result<TimedHistoryPage, ChainError> {
        let limit = limit.get().min(MAX_HISTORY_PER_CALL);
        // The last block may have many operations on the key; the one after them says where the next page starts.
        let most = limit + MAX_BLOCK_TRANSACTIONS + 1;
        let store = self.ledger()?.store();
        let (is_whole, from) = (from == Height::GENESIS, store.start_at(from)?);
        let places = store.read_from(from, || {
            history::of_key_from(store.index(), key, from, most).map_err(StoreError::from)
        })?;
        let (mut changes, mut bytes) = (Vec::new(), 0);
        if is_whole && places.is_empty() && is_import_record(key) {
            // Its own block is gone, so it has the time of the horizon.
            if let Some(place) = history::last_at(store.index(), key, from)? {
                let (timestamp_ms, operation) =
                    (store.header(from)?.timestamp_ms, Operation::Delete { key: key.to_owned() });
                changes.push(TimedChange { height: place.height, timestamp_ms, operation, addition: None });
            }
        }
        for in_block in places.chunk_by(|a, b| a.height == b.height) {
            let Some(height) = in_block.first().map(|place| place.height) else { continue };
            if changes.len() >= limit || bytes >= MAX_BLOCK_BYTES {
                return Ok(TimedHistoryPage { changes, next: Some(height) });
            }
            let block = self.stored_block(height)?;
            let timestamp_ms = block.header.timestamp_ms;
            let mut operations = block.operations().zip(0..);
            for place in in_block {
                let found = operations.find(|(_, position)| *position == place.position);
                let ((operation, addition), _) = found.ok_or(StoreError::Misplaced { height })?;
                bytes += operation.written().map_or(0, |value| value.len());
                let (operation, addition) = (operation.clone(), addition.cloned());
                changes.push(TimedChange { height, timestamp_ms, operation, addition });
            }
        }
        Ok(TimedHistoryPage { changes, next: None })
    }

    /// A block that the index is known to have.
    fn stored_block(&self, height: Height) -> Result<Block, ChainError> {
        read_limits::check()?;
        Ok(self.ledger()?.store().block(height)?.ok_or(StoreError::Misplaced { height })?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ChainConfig, Clock};
    use crate::ledger::store::TensorStore;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[derive(Debug)]
    struct SetClock(AtomicU64);

    impl Clock for SetClock {
        fn now_ms(&self) -> u64 {
            self.0.load(Ordering::Relaxed)
        }
    }

    /// Genesis at 100 ms, then one write of `k` at each of these clock readings.
    fn written_at(times: &[u64]) -> TensorChain {
        let clock = Arc::new(SetClock(AtomicU64::new(100)));
        let mut config = ChainConfig::new("test");
        config.clock = Arc::clone(&clock) as _;
        let chain = TensorChain::with_config(TensorStore::new(), config);
        chain.initialize().unwrap();
        for &time in times {
            clock.0.store(time, Ordering::Relaxed);
            chain.put("k", time.to_string()).unwrap();
        }
        chain
    }

    #[test]
    fn a_time_names_the_last_block_at_or_before_it() {
        // The clock steps back once, so the blocks 2 to 4 all have 300.
        let chain = written_at(&[200, 300, 300, 250, 400]);
        let heights = [0, 99, 100, 199, 200, 299, 300, 399, 400, u64::MAX]
            .map(|time| chain.height_at_time(time).unwrap().map(|height| height.0));
        assert_eq!(heights[..2], [None, None]);
        assert_eq!(heights[2..], [0, 0, 1, 1, 4, 4, 5, 5].map(Some));
    }

    #[test]
    fn a_page_has_times_and_ends_between_blocks() {
        let chain = written_at(&[200, 300]);
        let workspace = chain.begin().unwrap();
        for _ in 0..2 {
            workspace.add_operation(Operation::Delete { key: "k".to_owned() }).unwrap();
        }
        chain.commit(workspace).unwrap();
        chain.put("k", "").unwrap();
        let page = |from, limit| {
            let page = chain.timed_history("k", Height(from), NonZeroUsize::new(limit).unwrap()).unwrap();
            let changes = page.changes.iter().map(|change| (change.height.0, change.timestamp_ms));
            (changes.collect::<Vec<_>>(), page.next)
        };
        assert_eq!(page(0, 2), (vec![(1, 200), (2, 300)], Some(Height(3))));
        assert_eq!(page(3, 1), (vec![(3, 300), (3, 300)], Some(Height(4))));
        assert_eq!(page(4, 1), (vec![(4, 300)], None));
    }
}
