//! The caller-supplied deltas of recent blocks, which open transactions can still conflict with.

use std::collections::VecDeque;

use tensor_kernels::{DeltaVector, DeltaWindow, KernelError};

use crate::model::block::Block;
use crate::model::changeset::Changeset;
use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;

/// The supplied deltas of at most [`BEGIN_WINDOW`] blocks that have any.
///
/// A chain that is opened has none of them in memory. `ledger/store/recall.rs` reads them when a transaction needs
/// them.
#[derive(Debug, Clone)]
pub(crate) struct RecentDeltas {
    window: DeltaWindow,
    /// The blocks with deltas, oldest first, each with its first row in the window.
    blocks: VecDeque<(Height, u64)>,
    complete_after: Height,
    expired: Height,
    /// Whether storage may have older deltas that are still within the window.
    has_older: bool,
}

impl RecentDeltas {
    /// No deltas yet, of the blocks above a height. What came before is in storage if `has_older`, and else unknown.
    pub(crate) fn after(dim: u32, height: Height, has_older: bool) -> Self {
        let has_older = has_older && height > Height::GENESIS;
        Self {
            window: DeltaWindow::new(dim),
            blocks: VecDeque::new(),
            complete_after: height,
            expired: Height::GENESIS,
            has_older,
        }
    }

    pub(crate) const fn window(&self) -> &DeltaWindow {
        &self.window
    }

    /// The deltas of all blocks above this height are here.
    pub(crate) const fn complete_after(&self) -> Height {
        self.complete_after
    }

    /// The last block that is known to have been pushed out by later ones.
    pub(crate) const fn expired(&self) -> Height {
        self.expired
    }

    /// Whether storage may have deltas above `begin` that belong here and are missing.
    pub(crate) fn lacks(&self, begin: Height) -> bool {
        self.has_older && begin < self.complete_after
    }

    /// Takes note of the next block.
    pub(crate) fn push(&mut self, block: &Block) {
        for delta in block.changesets.iter().filter_map(Changeset::supplied_delta) {
            let added = self.add(block.header.height, delta);
            debug_assert!(added.is_ok(), "every block is validated against the chain's dimension");
        }
    }

    fn add(&mut self, height: Height, delta: &DeltaVector) -> Result<(), KernelError> {
        let row = self.window.rows().end;
        self.window.push(delta)?;
        if self.blocks.back().is_none_or(|&(last, _)| last < height) {
            self.blocks.push_back((height, row));
        }
        if self.blocks.len() as u64 > BEGIN_WINDOW {
            self.expire(self.blocks[0].0);
        }
        Ok(())
    }

    /// Forgets the blocks up to one that [`BEGIN_WINDOW`] later blocks with deltas have pushed out.
    pub(crate) fn expire(&mut self, height: Height) {
        self.forget_through(height);
        self.expired = height;
    }

    /// Forgets the blocks up to a height for good.
    pub(crate) fn forget_through(&mut self, height: Height) {
        self.window.forget_before(self.first_row_after(height));
        self.blocks.drain(..self.blocks.partition_point(|&(own, _)| own <= height));

        // Otherwise the blocks between the two heights are still to be read from storage.
        if height >= self.complete_after {
            self.complete_after = height;
            self.has_older = false;
        }
    }

    /// The first row of the blocks above a height.
    pub(crate) fn first_row_after(&self, height: Height) -> u64 {
        let first = self.blocks.get(self.blocks.partition_point(|&(own, _)| own <= height));
        first.map_or(self.window.rows().end, |&(_, row)| row)
    }

    /// The delta in a row of the window, with the height of its block.
    pub(crate) fn get(&self, row: u64) -> Option<(Height, DeltaVector)> {
        let block = self.blocks.partition_point(|&(_, first)| first <= row).checked_sub(1)?;
        Some((self.blocks[block].0, self.window.delta(row)?))
    }

    /// Adds the deltas that [`encode`](Encode::encode) wrote, as far as they are above
    /// [`complete_after`](Self::complete_after).
    pub(crate) fn read(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        for _ in 0..reader.count(2)? {
            let height = Height::decode(reader)?;
            let delta = DeltaVector::decode(reader)?;
            if height > self.complete_after {
                self.add(height, &delta)?;
            }
        }
        Ok(())
    }
}

/// The deltas, each with its height.
impl Encode for RecentDeltas {
    fn encode(&self, writer: &mut Writer) {
        let rows = self.window.rows();
        writer.varint(rows.end - rows.start);
        for (height, delta) in rows.filter_map(|row| self.get(row)) {
            height.encode(writer);
            delta.encode(writer);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::model::block::ProposerSignature;
    use crate::model::genesis::ChainParams;
    use crate::model::operation::Operation;
    use crate::primitives::identity::Identity;
    use crate::primitives::ids::ChainId;
    use tensor_kernels::Thresholds;

    pub(crate) fn block_of(height: u64, deltas: impl IntoIterator<Item = DeltaVector>) -> Block {
        let params = ChainParams {
            chain_id: ChainId::default(),
            embedding_dim: 4.try_into().unwrap(),
            thresholds: Thresholds::default(),
        };
        let mut block =
            params.genesis(ProposerSignature::sign(&Identity::from_bytes(&[1; 32]), params.chain_id, 0, &[]));
        block.header.height = Height(height);
        let delete = Operation::Delete { key: "k".to_owned() };
        let changeset = |delta| Changeset::new(None, [].into(), vec![delete.clone()], Some(delta)).unwrap();
        block.changesets = deltas.into_iter().map(changeset).collect();
        block
    }

    fn heights(recent: &RecentDeltas, begin: u64) -> Vec<u64> {
        let rows = recent.first_row_after(Height(begin))..recent.window().rows().end;
        rows.map(|row| recent.get(row).unwrap().0.0).collect()
    }

    #[test]
    fn only_later_blocks_with_deltas_push_a_block_out() {
        let mut recent = RecentDeltas::after(4, Height(5), true);
        let mut block = block_of(0, vec![DeltaVector::zero(4); 2]);
        for height in (10..).step_by(10).take(BEGIN_WINDOW as usize) {
            block.header.height = Height(height);
            recent.push(&block);
        }
        recent.push(&block_of(10_245, []));
        assert_eq!((recent.complete_after(), recent.expired()), (Height(5), Height(0)));
        assert_eq!((recent.lacks(Height(4)), recent.lacks(Height(5))), (true, false));
        assert_eq!(heights(&recent, 10_229), [10_230, 10_230, 10_240, 10_240]);
        assert_eq!(heights(&recent, 10_240), [0; 0]);

        recent.push(&block_of(10_246, [DeltaVector::zero(4)]));
        assert_eq!((recent.complete_after(), recent.expired()), (Height(10), Height(10)));
        assert!(!recent.lacks(Height(0)));
        assert_eq!(heights(&recent, 0)[..3], [20, 20, 30]);

        let mut back = RecentDeltas::after(4, Height(20), false);
        back.read(&mut Reader::new(&recent.to_bytes())).unwrap();
        assert_eq!(heights(&back, 0), heights(&recent, 20));
    }
}
