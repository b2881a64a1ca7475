//! Says which blocks concern which collection, so that no track reads the blocks of the others.
//!
//! New blocks are read once for all collections that have a track. For older ones, the history table has the answer.

use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::Documents;
use crate::document::{COLLECTION_KEY_PREFIX, split_key};
use crate::error::ChainError;
use crate::ledger::{Ledger, past, read_limits};
use crate::primitives::ids::Height;
use crate::storage::tables::history;

/// Beyond this many bytes of new blocks, each track finds its own when it is next used.
const MAX_FOLLOWED_BYTES: u64 = 256 << 20;
/// A rough number of bytes of blocks that take as long to read as one row of the history table.
const BYTES_PER_HISTORY_ROW: u64 = 128;

/// Shared by the tracks of all collections.
#[derive(Debug, Default)]
pub(super) struct Feed(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The last block that was read.
    followed: Height,
    /// By the name of the collection.
    subscriptions: HashMap<String, Subscription>,
    /// The subscribed names that were written to since [`Feed::take_changed`]. `None` if that is not known.
    changed: Option<BTreeSet<String>>,
}

#[derive(Debug)]
struct Subscription {
    since: Height,
    /// All blocks above `since` that wrote the collection's record or one of its keys, ascending.
    heights: Vec<Height>,
}

impl Feed {
    /// The blocks of a range that may concern a collection, ascending. The range ends at or below the tip. `rows` is
    /// the size of the collection's track so far.
    pub(super) fn blocks_of(
        &self,
        ledger: &Ledger,
        documents: &Documents,
        range: RangeInclusive<Height>,
        rows: usize,
    ) -> Result<Vec<Height>, ChainError> {
        let (store, first, last) = (ledger.store(), *range.start(), *range.end());
        let followed = self.follow(ledger).take(documents.collection.name(), &range);
        if let Some(heights) = followed.or_else(|| range.is_empty().then(Vec::new)) {
            return Ok(heights);
        }
        if store.end_of(last)?.saturating_sub(store.end_of(first)?) <= rows as u64 * BYTES_PER_HISTORY_ROW {
            return Ok((first.0..=last.0).map(Height).collect());
        }
        let mut heights = history::heights(store.index(), &documents.prefix, &range)?;
        // If this is the block of a base, the table may lack its deletions.
        heights.insert(first);
        // A pruning may have removed rows during the scan.
        store.header(first)?;
        Ok(heights.into_iter().collect())
    }

    /// The collections with a track that were written to since the last call. `None` if any may have been.
    pub(super) fn take_changed(&self, ledger: &Ledger) -> Option<BTreeSet<String>> {
        self.follow(ledger).changed.replace(BTreeSet::new())
    }

    /// Stops collecting the blocks of a collection that has no track any more.
    pub(super) fn unsubscribe(&self, name: &str) {
        self.lock().subscriptions.remove(name);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the blocks up to the tip.
    fn follow(&self, ledger: &Ledger) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        let (store, tip) = (ledger.store(), ledger.tip().height);
        if state.followed < tip && !state.subscriptions.is_empty() {
            let is_near = |end| store.log_len().saturating_sub(end) <= MAX_FOLLOWED_BYTES;
            // Blocks may be pruned or damaged. That is an error only for a track that needs them.
            if !store.end_of(Height(state.followed.0 + 1)).is_ok_and(is_near)
                || read_limits::unlimited(|| state.read(ledger, tip)).is_err()
            {
                *state = State::default();
            }
        }
        state.followed = tip;
        state
    }
}

impl State {
    fn read(&mut self, ledger: &Ledger, tip: Height) -> Result<(), ChainError> {
        for block in past::blocks_above(ledger.store(), self.followed, tip) {
            let block = block?;
            let keys = block.transactions().map(|operation| operation.key());
            let names = keys.filter_map(|key| {
                key.strip_prefix(COLLECTION_KEY_PREFIX).or_else(|| Some(split_key(key)?.0))
            });
            for name in names.collect::<BTreeSet<_>>() {
                if let Some(subscription) = self.subscriptions.get_mut(name) {
                    subscription.heights.push(block.header.height);
                    self.changed.iter_mut().for_each(|changed| changed.extend([name.to_owned()]));
                }
            }
        }
        Ok(())
    }

    /// Subscribes a collection, and removes its blocks up to the end of a range. `None` unless it has all of the range.
    fn take(&mut self, name: &str, range: &RangeInclusive<Height>) -> Option<Vec<Height>> {
        let new = Subscription { since: self.followed, heights: Vec::new() };
        let Subscription { since, heights } = self.subscriptions.entry(name.to_owned()).or_insert(new);
        let is_complete = *since < *range.start();
        *since = (*since).max(*range.end());
        let taken = heights.drain(..heights.partition_point(|height| height <= range.end()));
        is_complete.then(|| taken.filter(|height| range.contains(height)).collect())
    }
}
