//! Lists the keys of the state at a height, while later blocks are being written.
//!
//! The index has only the latest state. Shortly after the height, that state is corrected by the keys of the few blocks
//! since. Later, each key that was ever written is looked up in the history table.

use std::collections::BTreeSet;

use crate::chain::TensorChain;
use crate::document::DOCUMENT_KEY_PREFIX;
use crate::error::ChainError;
use crate::ledger::{Ledger, read_limits};
use crate::model::operation::Operation;
use crate::primitives::ids::Height;
use crate::storage::tables::{history, state};
use crate::vectors::Documents;

/// Maximum blocks that are read to correct the latest state.
const RECENT_BLOCKS: u64 = 1_024;
/// Maximum bytes of those blocks.
const RECENT_BYTES: u64 = 8 << 20;
/// Minimum candidates per scan of the history table, so that a small limit does not scan once per deleted key.
const MIN_CANDIDATES: usize = 1_024;

impl TensorChain {
    /// Like [`list`](Self::list), for the state as of the block at `height`. Pages with the same height fit together,
    /// whatever is written between them. Far below the tip, the cost also depends on the keys that were deleted.
    ///
    /// # Errors
    /// The height is above the tip. Otherwise the same as [`get`](Self::get).
    pub fn list_at(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
        height: Height,
    ) -> Result<Vec<String>, ChainError> {
        Listing::new(self.ledger()?, prefix, height).list(after, limit)
    }

    /// Like [`list_at`](Self::list_at), but it may leave out documents. Passing over one costs far less than reading
    /// it.
    #[doc(hidden)]
    pub fn list_skipping_documents(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
        height: Height,
    ) -> Result<Vec<String>, ChainError> {
        let mut listing = Listing::new(self.ledger()?, prefix, height);
        // A listing that has met no document does not pay for reading the collections.
        if after.is_some_and(|after| after.starts_with(DOCUMENT_KEY_PREFIX))
            && is_recent(listing.ledger, height)?
        {
            listing.skipped = self.live_collections(height, &|_| true)?;
            listing.skipped.sort_by(|a, b| a.prefix.cmp(&b.prefix));
        }
        listing.list(after, limit)
    }
}

/// Whether the blocks above a height are few enough to correct the latest state by them.
pub(super) fn is_recent(ledger: &Ledger, height: Height) -> Result<bool, ChainError> {
    let store = ledger.store();
    let blocks = ledger.tip().height.0.checked_sub(height.0).ok_or(ChainError::BlockNotFound(height))?;
    Ok(blocks == 0
        || blocks <= RECENT_BLOCKS && store.log_len().saturating_sub(store.end_of(height)?) <= RECENT_BYTES)
}

/// The keys for which a scan of the state that has just ended may have seen a later write than at `height`.
pub(super) fn changed_since(
    ledger: &Ledger,
    height: Height,
    is_wanted: impl Fn(&&str) -> bool,
) -> Result<BTreeSet<String>, ChainError> {
    // A block reaches the index before it becomes the tip, so the scan may have seen one more.
    let newest = ledger.tip().height.0.saturating_add(1);
    let mut changed = BTreeSet::new();
    for below in height.0..newest {
        let Some(block) = ledger.store().block(Height(below + 1))? else { break };
        changed.extend(block.transactions().map(Operation::key).filter(&is_wanted).map(str::to_owned));
    }
    Ok(changed)
}

/// The keys with a prefix at a height.
struct Listing<'l> {
    ledger: &'l Ledger,
    prefix: &'l str,
    height: Height,
    /// The collections whose documents may be left out, by prefix.
    skipped: Vec<Documents>,
}

/// All keys of a listing in one range.
struct Step {
    keys: Vec<String>,
    /// The inclusive end of the range; `None` if it has no end.
    end: Option<String>,
}

type Method<'l> = fn(&Listing<'l>, Option<&str>, usize) -> Result<Step, ChainError>;

impl<'l> Listing<'l> {
    const fn new(ledger: &'l Ledger, prefix: &'l str, height: Height) -> Self {
        Self { ledger, prefix, height, skipped: Vec::new() }
    }

    fn list(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, ChainError> {
        self.ledger.store().read_from(self.height, || {
            self.page(
                after,
                limit,
                if is_recent(self.ledger, self.height)? { Self::by_state } else { Self::by_history },
            )
        })
    }

    /// Once a collection exists, nothing but documents can be written under its prefix.
    fn is_skipped(&self, key: &[u8], written: Height) -> bool {
        let before =
            &self.skipped[..self.skipped.partition_point(|documents| documents.prefix.as_bytes() <= key)];
        before.last().is_some_and(|documents| {
            key.starts_with(documents.prefix.as_bytes()) && written > documents.created
        })
    }

    fn page(&self, after: Option<&str>, limit: usize, step: Method<'l>) -> Result<Vec<String>, ChainError> {
        let (mut page, mut after) = (Vec::new(), after.map(str::to_owned));
        while page.len() < limit {
            read_limits::check()?;
            let Step { keys, end } = step(self, after.as_deref(), limit)?;
            page.extend(keys);
            after = end;
            if after.is_none() {
                break;
            }
        }
        page.truncate(limit);
        Ok(page)
    }

    fn by_state(&self, after: Option<&str>, limit: usize) -> Result<Step, ChainError> {
        let store = self.ledger.store();
        let mut keys = state::list_where(store.index(), self.prefix, after, limit, |key, place| {
            !self.is_skipped(key, place.height)
        })?;
        let end = keys.last().filter(|_| keys.len() == limit).cloned();
        let is_in_range = |key: &&str| {
            key.starts_with(self.prefix) && Some(*key) > after && end.as_deref().is_none_or(|end| *key <= end)
        };
        let changed = changed_since(self.ledger, self.height, is_in_range)?;
        keys.retain(|key| !changed.contains(key));
        keys.extend(self.existing(changed)?);
        keys.sort();
        Ok(Step { keys, end })
    }

    fn by_history(&self, after: Option<&str>, limit: usize) -> Result<Step, ChainError> {
        let limit = limit.max(MIN_CANDIDATES);
        let written = history::keys(self.ledger.store().index(), self.prefix, after, limit)?;
        let end = written.last().filter(|_| written.len() == limit).cloned();
        Ok(Step { keys: self.existing(written)?, end })
    }

    /// Those of the keys that had a value at the height.
    fn existing(&self, keys: BTreeSet<String>) -> Result<Vec<String>, ChainError> {
        let store = self.ledger.store();
        let mut existing = Vec::new();
        for key in keys {
            read_limits::check()?;
            // In this order: if the key has not been written since, the first lookup saw the state at the height.
            let exists_now = store.state()?.has(&key)?;
            let existed = if history::last_write(store.index(), &key)? <= Some(self.height) {
                exists_now
            } else {
                self.ledger.value_at(&key, self.height)?.is_some()
            };
            existing.extend(existed.then_some(key));
        }
        Ok(existing)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::ledger::store::TensorStore;
    use crate::model::changeset::Changeset;
    use proptest::prelude::*;

    fn new_chain() -> TensorChain {
        let chain = TensorChain::new(TensorStore::new(), "test");
        chain.initialize().unwrap();
        chain
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn both_methods_list_what_the_state_had(
            writes in proptest::collection::vec(("[aé\\x00]{1,3}", any::<bool>()), 1..24),
            prefix in "[aé]{0,1}",
            after in proptest::option::of("[aé\\x00]{0,4}"),
            limit in 0_usize..5,
        ) {
            let (chain, mut expected) = (new_chain(), vec![Vec::new()]);
            for (key, is_put) in writes {
                if is_put { chain.put(key, "") } else { chain.delete(key) }.unwrap();
                expected.push(chain.list(&prefix, after.as_deref(), limit).unwrap());
            }
            for (height, expected) in (0..).zip(expected) {
                let listing = Listing::new(chain.ledger().unwrap(), &prefix, Height(height));
                prop_assert_eq!(&listing.page(after.as_deref(), limit, Listing::by_state).unwrap(), &expected);
                prop_assert_eq!(&listing.page(after.as_deref(), limit, Listing::by_history).unwrap(), &expected);
            }
        }
    }

    #[test]
    fn many_deleted_keys_and_long_histories_are_passed_over() {
        let chain = new_chain();
        let commit = |keys: Vec<String>| {
            let deletions = keys.into_iter().map(|key| Operation::Delete { key }).collect();
            chain.commit_changeset(Changeset::new(None, BTreeSet::new(), deletions, None).unwrap()).unwrap();
        };
        commit((0..1_000).map(|n| format!("a{n}")).collect());
        commit((0..1_000).map(|n| format!("b{n}")).collect());
        commit(vec!["a1".to_owned(); 1_000]);
        for key in ["a2", "b999", "c"] {
            chain.put(key, "").unwrap();
        }
        let height = chain.height();
        chain.delete("b999").unwrap();
        let listing = Listing::new(chain.ledger().unwrap(), "", height);
        assert_eq!(listing.page(None, 9, Listing::by_history).unwrap(), ["a2", "b999", "c"]);
        assert_eq!(chain.list_at("", Some("a2"), 1, height).unwrap(), ["b999"]);
        assert_matches!(chain.list_at("", None, 1, Height(99)), Err(ChainError::BlockNotFound(_)));
    }
}
