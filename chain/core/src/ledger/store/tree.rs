//! Loading and saving the state tree. Loading reads the saved tree from the index and replays the blocks since.

use super::{Source, TensorStore};
use crate::apply::head::Head;
use crate::model::block::Tip;
use crate::storage::error::StoreError;
use crate::storage::state_tree::StateTree;

impl TensorStore {
    /// The tree of a tip that has been written.
    pub(crate) fn tree(&self, tip: Tip) -> Result<StateTree, StoreError> {
        let mut tree = StateTree::saved_in(self.index())?;
        let missing = tip.height.0.saturating_sub(tree.height().0);
        if missing > 0 {
            tracing::info!(blocks = missing, "bringing the state tree up to date");
            for (_, block) in (0..missing).zip(self.blocks_from(self.end_of(tree.height())?)) {
                let (_, block) = block?;
                tree = tree.apply(self.index(), block.header.height, &block.changesets)?;
            }
        }
        Ok(tree.checked(tip.state_root)?)
    }

    /// Takes the state tree from a head, or loads it if the head has none.
    pub(crate) fn take_tree(&self, head: &mut Head) -> Result<StateTree, StoreError> {
        let tree = head.tree.take().map_or_else(|| self.tree(head.tip), Ok)?;
        Ok(tree.with_memory_shares(self.memory_shares))
    }

    /// Brings the tree in the index up to a head, unless the store is only read.
    pub(crate) fn save_tree(&self, head: &mut Head) -> Result<(), StoreError> {
        if self.source == Source::StoppedNode {
            return Ok(());
        }
        let mut tree = self.take_tree(head)?;
        self.write(tree.save())?;
        head.tree = Some(tree);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::TensorChain;
    use crate::storage::index::{IndexOp, Keyspace};

    fn open(dir: &tempfile::TempDir) -> TensorChain {
        let chain = TensorChain::new(TensorStore::open(dir.path()).unwrap(), "node1");
        chain.initialize().unwrap();
        chain
    }

    fn saved_height(store: &TensorStore) -> u64 {
        StateTree::saved_in(store.index()).unwrap().height().0
    }

    #[test]
    fn a_chain_that_was_not_closed_makes_up_its_tree_from_the_blocks() {
        let dir = tempfile::tempdir().unwrap();
        let mut lags = Vec::new();
        for round in 0..8 {
            let chain = open(&dir);
            assert_eq!(saved_height(chain.store()), chain.height().0);
            for n in 0..4 * round {
                chain.put(format!("key-{n}"), format!("{round}")).unwrap();
            }
            chain.delete(format!("key-{round}")).unwrap();
            lags.push(chain.height().0 - saved_height(chain.store()));
            chain.store().tree(chain.tip()).unwrap();
        }
        assert!((1..16).contains(lags.iter().max().unwrap()), "it lags, and not far: {lags:?}");

        let chain = open(&dir);
        let last = chain.put("last", "").unwrap();
        chain.verify_full().unwrap();
        chain.close().unwrap();
        assert_eq!(saved_height(&TensorStore::open(dir.path()).unwrap()), last.height.0);
    }

    #[test]
    fn a_saved_tree_that_leads_to_another_root_is_built_anew() {
        let dir = tempfile::tempdir().unwrap();
        let chain = open(&dir);
        chain.put("a", "").unwrap();
        chain.put("b", "").unwrap();
        // No key at height 1.
        chain.store().write(vec![IndexOp::put(Keyspace::Tree, Vec::new(), vec![1, 0])]).unwrap();
        drop(chain);
        let chain = open(&dir);
        chain.put("c", "").unwrap();
        chain.verify_full().unwrap();
    }
}
