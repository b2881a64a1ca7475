//! Lists the keys of the state at a height, while later blocks are being written.
//!
//! The index has only the latest state. Shortly after the height, that state is corrected by the keys of the few blocks
//! since. Later, each key that was ever written is looked up in the history table.

use std::collections::BTreeSet;

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::ledger::{Ledger, read_limits};
use crate::model::operation::Operation;
use crate::primitives::ids::Height;
use crate::storage::tables::{history, state};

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
        let ledger = self.ledger()?;
        let store = ledger.store();
        let blocks = ledger.tip().height.0.checked_sub(height.0).ok_or(ChainError::BlockNotFound(height))?;
        store.read_from(height, || {
            let is_recent = blocks == 0
                || blocks <= RECENT_BLOCKS
                    && store.log_len().saturating_sub(store.end_of(height)?) <= RECENT_BYTES;
            let listing = Listing { ledger, prefix, height };
            listing.page(after, limit, if is_recent { Listing::by_state } else { Listing::by_history })
        })
    }
}

/// The keys with a prefix at a height.
struct Listing<'l> {
    ledger: &'l Ledger,
    prefix: &'l str,
    height: Height,
}

/// All keys of a listing in one range.
struct Step {
    keys: Vec<String>,
    /// The inclusive end of the range; `None` if it has no end.
    end: Option<String>,
}

type Method<'l> = fn(&Listing<'l>, Option<&str>, usize) -> Result<Step, ChainError>;

impl<'l> Listing<'l> {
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
        let mut keys = state::list(store.index(), self.prefix, after, limit)?;
        let end = keys.last().filter(|_| keys.len() == limit).cloned();
        let is_in_range = |key: &&str| {
            key.starts_with(self.prefix) && Some(*key) > after && end.as_deref().is_none_or(|end| *key <= end)
        };
        // A block reaches the index before it becomes the tip, so the scan may have seen one more.
        let newest = self.ledger.tip().height.0.saturating_add(1);
        let mut changed = BTreeSet::new();
        for below in self.height.0..newest {
            let Some(block) = store.block(Height(below + 1))? else { break };
            changed.extend(block.transactions().map(Operation::key).filter(is_in_range).map(str::to_owned));
        }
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
                let listing = Listing { ledger: chain.ledger().unwrap(), prefix: &prefix, height: Height(height) };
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
        let listing = Listing { ledger: chain.ledger().unwrap(), prefix: "", height };
        assert_eq!(listing.page(None, 9, Listing::by_history).unwrap(), ["a2", "b999", "c"]);
        assert_eq!(chain.list_at("", Some("a2"), 1, height).unwrap(), ["b999"]);
        assert!(matches!(chain.list_at("", None, 1, Height(99)), Err(ChainError::BlockNotFound(_))));
    }
}
