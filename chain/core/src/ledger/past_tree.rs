//! The state tree of an earlier height, as far as the proof of one key needs it.
//!
//! Only the tip's tree is kept. For a recent height, the later writes are undone along the proof's path: the tree has
//! an undo log of the latest ones, and the others are read from their blocks. For an older height, all values of that
//! state are hashed again.

use std::collections::BTreeSet;

use crate::error::ChainError;
use crate::ledger::store::TensorStore;
use crate::ledger::{Ledger, past, read_limits};
use crate::primitives::ids::Height;
use crate::storage::state_tree::{PastNode, PastValues};
use crate::storage::tables::history;

/// Maximum keys whose writes are undone. Commits wait while their paths are read.
const MAX_UNDONE_KEYS: usize = if cfg!(test) { 6 } else { 1 << 14 };
/// Maximum bytes of blocks that are read to find those keys.
const MAX_UNDONE_BYTES: u64 = 64 << 20;

/// What one proof leaves for the next one at the same height.
#[derive(Debug, Clone)]
pub(crate) struct PastTree {
    pub(crate) height: Height,
    /// The earlier values of the keys that were written above `height`, up to `undone_to`.
    undone: PastValues,
    undone_to: Height,
    /// One node for each sector, once all values have been hashed.
    sectors: Option<Vec<PastNode>>,
}

impl PastTree {
    pub(crate) fn at(height: Height) -> Self {
        Self { height, undone: PastValues::default(), undone_to: height, sectors: None }
    }

    /// The sorted nodes that prove a key.
    pub(crate) fn nodes(&mut self, ledger: &Ledger, key: &str) -> Result<Vec<PastNode>, ChainError> {
        let mut recent = self.by_undo_log(ledger, key)?;
        if recent.is_none() && self.sectors.is_none() {
            recent = self.by_undoing(ledger, key)?;
        }
        let mut nodes = recent.map_or_else(|| self.by_hashing(ledger.store(), key), Ok)?;
        nodes.sort_unstable();
        Ok(nodes)
    }

    /// `None` if the tree has forgotten some of the writes since.
    fn by_undo_log(&self, ledger: &Ledger, key: &str) -> Result<Option<Vec<PastNode>>, ChainError> {
        let head = ledger.lock_head();
        let Some(tree) = head.tree.as_ref().filter(|_| ledger.lock_failure().is_none()) else {
            return Ok(None);
        };
        let nodes =
            tree.recent_values(self.height).map(|past| tree.past_nodes(ledger.store().index(), key, &past));
        Ok(nodes.transpose()?)
    }

    /// `None` if too much has been written since.
    fn by_undoing(&mut self, ledger: &Ledger, key: &str) -> Result<Option<Vec<PastNode>>, ChainError> {
        let store = ledger.store();
        // The second pass takes what was written during the first, so that little is left to do while commits wait.
        for _ in 0..2 {
            if !self.undo(store, ledger.tip().height)? {
                return Ok(None);
            }
        }
        let mut head = ledger.lock_head();
        // After a failed write, the index may be ahead of the tip.
        if ledger.lock_failure().is_some() || !self.undo(store, head.tip.height)? {
            return Ok(None);
        }
        let tree = store.take_tree(&mut head)?;
        Ok(Some(head.tree.insert(tree).past_nodes(store.index(), key, &self.undone)?))
    }

    /// Adds the keys that were written up to `tip`. Returns false if they are too many.
    fn undo(&mut self, store: &TensorStore, tip: Height) -> Result<bool, ChainError> {
        if tip <= self.undone_to {
            return Ok(true);
        }
        if store.log_len().saturating_sub(store.end_of(Height(self.undone_to.0 + 1))?) > MAX_UNDONE_BYTES {
            return Ok(false);
        }
        let mut keys = BTreeSet::new();
        for block in past::blocks_above(store, self.undone_to, tip) {
            let block = block?;
            let written = block.transactions().map(|operation| operation.key());
            keys.extend(written.filter(|key| !self.undone.contains(key)).map(str::to_owned));
            if self.undone.len() + keys.len() > MAX_UNDONE_KEYS {
                return Ok(false);
            }
        }
        let mut writes = Vec::new();
        for key in keys {
            self.undone.insert(&key, None);
            writes.extend(history::last_at(store.index(), &key, self.height)?.map(|place| (key, place)));
        }
        for row in past::rows(store, writes)? {
            let row = read_limits::check().and(row)?;
            self.undone.insert(&row.key, row.value.as_deref().map(|value| (row.height, value)));
        }
        self.undone_to = tip;
        Ok(true)
    }

    /// The first call reads all values, and each further one those of the key's sector.
    fn by_hashing(&mut self, store: &TensorStore, key: &str) -> Result<Vec<PastNode>, ChainError> {
        let (sector, mut nodes) = (PastNode::sector_of(key), Vec::new());
        for page in past::last_writes(store, self.height) {
            let mut writes = page?.writes;
            writes.retain(|(key, _)| self.sectors.is_none() || PastNode::sector_of(key) == sector);
            for row in past::rows(store, writes)? {
                let row = read_limits::check().and(row)?;
                nodes.extend(row.value.map(|value| PastNode::leaf(&row.key, row.height, &value)));
            }
        }
        nodes.sort_unstable();
        let sectors = self.sectors.get_or_insert_with(|| PastNode::sectors(&nodes));
        nodes.retain(|leaf| leaf.sector() == sector);
        nodes.extend(sectors.iter().filter(|node| node.sector() != sector));
        Ok(nodes)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::chain::TensorChain;

    fn chain_of(keys: usize) -> TensorChain {
        let chain = TensorChain::new(TensorStore::new(), "test");
        chain.initialize().unwrap();
        for key in 0..keys {
            chain.put(key.to_string(), "first").unwrap();
        }
        chain
    }

    #[test]
    fn only_a_state_far_back_is_hashed_again() {
        let chain = chain_of(300);
        for (back, read, is_hashed) in [(3, 0, false), (4, 4, false), (MAX_UNDONE_KEYS + 1, 0, true)] {
            let mut tree = PastTree::at(Height(300 - back as u64));
            tree.nodes(chain.ledger().unwrap(), "0").unwrap();
            assert_eq!((tree.undone.len(), tree.sectors.is_some()), (read, is_hashed));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]
        #[test]
        fn a_proof_of_the_past_is_the_one_that_was_given_then(
            keys in prop_oneof![0_usize..12, Just(400)],
            writes in proptest::collection::vec((0_usize..12, any::<bool>()), 1..14),
        ) {
            let chain = chain_of(keys);
            let height = chain.height();
            let then: Vec<_> = (0..12).map(|key| chain.prove(&key.to_string()).unwrap()).collect();
            for (key, is_put) in writes {
                if is_put { chain.put(key.to_string(), "later") } else { chain.delete(key.to_string()) }.unwrap();
                for (key, proof) in then.iter().enumerate() {
                    prop_assert_eq!(&chain.prove_at(&key.to_string(), height).unwrap(), proof);
                }
            }
        }
    }
}
