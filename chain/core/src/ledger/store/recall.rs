//! Reads the deltas and additions of recent blocks from the log and the base, once a transaction needs them.

use super::TensorStore;
use crate::apply::Window;
use crate::apply::additions::RecentAdditions;
use crate::apply::head::Head;
use crate::apply::recent_deltas::RecentDeltas;
use crate::model::block::Block;
use crate::model::changeset::Changeset;
use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::encoding::{Decode, DecodeError, Reader};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::log::Base;
use crate::storage::tables::blocks;

impl TensorStore {
    /// Brings into the head what the validation of these changesets compares them with.
    pub(crate) fn recall_for(
        &self,
        head: &mut Head,
        window: Window,
        batch: &[Changeset],
    ) -> Result<(), StoreError> {
        let oldest = |is_compared: fn(&Changeset) -> bool| {
            let compared = batch.iter().filter(|changeset| is_compared(changeset));
            let compared = compared.filter(|changeset| !window.excludes_by_height(changeset, head));
            compared.filter_map(Changeset::begin_height).min()
        };
        let deltas = oldest(|changeset| changeset.supplied_delta().is_some());
        let additions = oldest(Changeset::has_additions);
        deltas.map_or(Ok(()), |begin| self.recall_deltas(head, begin))?;
        additions.map_or(Ok(()), |begin| self.recall_additions(head, begin))
    }

    /// Brings the deltas of the blocks above `begin` into the head, as far as they are within the window.
    pub(crate) fn recall_deltas(&self, head: &mut Head, begin: Height) -> Result<(), StoreError> {
        if head.deltas.lacks(begin) {
            // All are read again, so reaching twice as far back each time keeps the total linear.
            let (tip, held) = (head.tip.height, head.deltas.complete_after());
            let after = begin.min(Height(held.0.saturating_sub(tip.0 - held.0)).max(head.horizon));
            head.deltas = self.deltas(head.deltas.window().dim(), after, tip)?;
        }
        Ok(())
    }

    /// The same for additions.
    pub(crate) fn recall_additions(&self, head: &mut Head, begin: Height) -> Result<(), StoreError> {
        if !head.additions.lacks(begin) {
            return Ok(());
        }
        let (tip, mut after) = (head.tip.height, Window::start(head.tip.height));
        let mut additions = RecentAdditions::default();
        if let Some(base) = self.base().filter(|base| base.height() > after) {
            let mut none = RecentDeltas::after(head.deltas.window().dim(), base.height(), false);
            (additions, after) = (read_window(&base, &mut none)?, base.height());
        }
        head.additions = self.additions(additions, after, tip)?;
        Ok(())
    }

    /// The deltas of the blocks above `after`, up to `tip`, as far as they are within the window and this store has
    /// them.
    pub(crate) fn deltas(&self, dim: u32, after: Height, tip: Height) -> Result<RecentDeltas, StoreError> {
        let base = self.base().filter(|base| base.height() > after);
        let mut heights = self.delta_blocks(base.as_ref().map_or(after, |base| base.height()), tip)?;
        let mut deltas = RecentDeltas::after(dim, after, true);
        if heights.len() as u64 > BEGIN_WINDOW {
            heights.pop().inspect(|&expired| deltas.expire(expired));
        } else if let Some(base) = base {
            deltas = RecentDeltas::after(dim, after.max(base.deltas_after), after > base.deltas_after);
            read_window(&base, &mut deltas)?;
        }
        for height in heights.into_iter().rev() {
            deltas.push(&self.existing_block(height)?);
        }
        Ok(deltas)
    }

    /// The heights of the last blocks with supplied deltas, descending: at most one more than the window holds.
    fn delta_blocks(&self, after: Height, tip: Height) -> Result<Vec<Height>, StoreError> {
        let (mut heights, mut height) = (Vec::new(), tip);
        while height > after && heights.len() as u64 <= BEGIN_WINDOW {
            let row = blocks::row(self.index(), height)?.ok_or(StoreError::Misplaced { height })?;
            let has_deltas = match row.last_delta {
                Some(last) if last < height => {
                    height = last;
                    continue;
                }
                Some(_) => true,
                None => !row.is_plain && self.existing_block(height)?.has_supplied_delta(),
            };
            heights.extend(has_deltas.then_some(height));
            height.0 -= 1;
        }
        Ok(heights)
    }

    /// Adds the additions of the blocks above `after`, up to `tip`. Blocks that would change nothing are not read.
    pub(crate) fn additions(
        &self,
        mut additions: RecentAdditions,
        after: Height,
        tip: Height,
    ) -> Result<RecentAdditions, StoreError> {
        for height in (after.0..tip.0).map(|below| Height(below + 1)) {
            let is_plain = blocks::row(self.index(), height)?.is_some_and(|row| row.is_plain);
            if !is_plain || !additions.is_empty() {
                additions.push(&self.existing_block(height)?, Window::start(height));
            }
        }
        additions.forget(Window::start(tip));
        Ok(additions)
    }

    pub(crate) fn existing_block(&self, height: Height) -> Result<Block, StoreError> {
        self.block(height)?.ok_or(StoreError::Misplaced { height })
    }
}

/// Adds the deltas of a base to `deltas`, and returns its additions.
fn read_window(base: &Base, deltas: &mut RecentDeltas) -> Result<RecentAdditions, StoreError> {
    let bytes = base.window()?;
    let mut read = |mut reader: Reader<'_>| -> Result<_, DecodeError> {
        deltas.read(&mut reader)?;
        let additions = RecentAdditions::decode(&mut reader)?;
        reader.finish().map(|()| additions)
    };
    Ok(read(Reader::new(&bytes)).map_err(|_| base.corrupt())?)
}

#[cfg(test)]
mod tests {
    use tensor_kernels::DeltaVector;

    use super::*;
    use crate::{ChainConfig, Operation, TensorChain};

    #[test]
    fn deltas_are_read_only_as_far_back_as_a_transaction_began_also_with_the_index_of_a_release() {
        let dir = tempfile::tempdir().unwrap();
        let open = || {
            TensorChain::load_or_create(TensorStore::open(dir.path()).unwrap(), ChainConfig::default())
                .unwrap()
        };
        let commit = |chain: &TensorChain, begin: Option<u64>, has_delta: bool| {
            let delete = Operation::Delete { key: format!("key-{}", chain.height()) };
            let delta = has_delta.then(|| DeltaVector::zero(chain.ledger().unwrap().embedding_dim()));
            let changeset = Changeset::new(begin.map(Height), [].into(), vec![delete], delta).unwrap();
            chain.new_block().changeset(changeset).build().unwrap()
        };
        let held = |chain: &TensorChain| {
            let head = chain.ledger().unwrap().lock_head();
            Vec::from_iter(head.deltas.window().rows().map(|row| head.deltas.get(row).unwrap().0.0))
        };
        let chain = open();
        for height in 1..=12 {
            chain.append_block(&commit(&chain, None, height % 3 == 0)).unwrap();
        }
        chain.close().unwrap();
        for has_old_rows in [false, true] {
            let chain = open();
            for height in (1..=12).map(Height).filter(|_| has_old_rows) {
                let row = blocks::row(chain.store().index(), height).unwrap().unwrap();
                chain
                    .store()
                    .write(vec![blocks::put(height, blocks::Row { last_delta: None, ..row })])
                    .unwrap();
            }
            chain.get("key-1").unwrap();
            commit(&chain, Some(12), true);
            commit(&chain, Some(0), false);
            assert_eq!(held(&chain), [0; 0]);
            commit(&chain, Some(8), true);
            assert_eq!(held(&chain), [9, 12]);
            commit(&chain, Some(0), true);
            assert_eq!(held(&chain), [3, 6, 9, 12]);
            chain.close().unwrap();
        }
    }
}
