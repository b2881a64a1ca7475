//! The caller-supplied deltas of recent blocks, which open transactions can still conflict with.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::OnceLock;

use tensor_kernels::{DeltaBatch, DeltaVector, KernelError};

use crate::apply::additions::RecentAdditions;
use crate::model::block::Block;
use crate::model::changeset::Changeset;
use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;

/// Number of deltas at which a segment is full.
const SEGMENT_DELTAS: usize = 4_096;

/// Supplied deltas in segments, oldest first. Blocks without any take no space.
#[derive(Debug, Clone, Default)]
pub(crate) struct RecentDeltas {
    segments: VecDeque<Segment>,
    /// No workspace can begin before this height any more.
    oldest: Height,
    /// The additions of the same blocks.
    pub(crate) additions: RecentAdditions,
}

/// Deltas of consecutive blocks, each with the height of its own.
#[derive(Debug, Clone, Default)]
struct Segment {
    deltas: Vec<(Height, DeltaVector)>,
    /// The deltas as a batch, cached when the full segment is first compared, so it is packed and uploaded only once.
    packed: OnceLock<DeltaBatch>,
}

impl RecentDeltas {
    /// Takes note of a block at the tip and forgets what no workspace can begin before any more.
    pub(crate) fn push(&mut self, block: &Block) {
        let height = block.header.height;
        self.forget_for(height);
        self.additions.push(block, self.oldest);
        self.add(height, block.changesets.iter().filter_map(Changeset::supplied_delta).cloned());
    }

    /// The same for a tip that has nothing to note.
    pub(crate) fn forget_for(&mut self, tip: Height) {
        self.oldest = Height(tip.0.saturating_sub(BEGIN_WINDOW));
        self.additions.forget(self.oldest);
        while self.segments.front().is_some_and(|segment| segment.after(self.oldest).is_empty()) {
            self.segments.pop_front();
        }
    }

    fn add(&mut self, height: Height, supplied: impl IntoIterator<Item = DeltaVector>) {
        let mut supplied = supplied.into_iter().map(|delta| (height, delta)).peekable();
        if supplied.peek().is_some() {
            match self.segments.back_mut().filter(|segment| !segment.is_full()) {
                Some(segment) => segment.deltas.extend(supplied),
                None => self.segments.push_back(Segment { deltas: supplied.collect(), ..Segment::default() }),
            }
        }
    }

    /// Deltas of all blocks above `begin`, oldest first.
    pub(crate) fn since(&self, begin: Height) -> impl DoubleEndedIterator<Item = SegmentSlice<'_>> {
        let begin = begin.max(self.oldest);
        let slice = move |segment| SegmentSlice { segment, deltas: Segment::after(segment, begin) };
        self.segments.iter().map(slice).filter(|slice| !slice.deltas.is_empty())
    }
}

/// The deltas, each with its height, then the additions.
impl Encode for RecentDeltas {
    fn encode(&self, writer: &mut Writer) {
        let deltas = || self.since(Height::GENESIS).flat_map(|slice| slice.deltas);
        writer.varint(deltas().count() as u64);
        for (height, delta) in deltas() {
            height.encode(writer);
            delta.encode(writer);
        }
        self.additions.encode(writer);
    }
}

impl Decode for RecentDeltas {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut recent = Self::default();
        for _ in 0..reader.count(2)? {
            recent.add(Height::decode(reader)?, [DeltaVector::decode(reader)?]);
        }
        Ok(Self { additions: RecentAdditions::decode(reader)?, ..recent })
    }
}

impl Segment {
    fn is_full(&self) -> bool {
        self.deltas.len() >= SEGMENT_DELTAS
    }

    /// Those of blocks above a height.
    fn after(&self, height: Height) -> &[(Height, DeltaVector)] {
        &self.deltas[self.deltas.partition_point(|(own, _)| *own <= height)..]
    }
}

/// A whole segment, or a suffix of one.
pub(crate) struct SegmentSlice<'r> {
    segment: &'r Segment,
    pub(crate) deltas: &'r [(Height, DeltaVector)],
}

impl<'r> SegmentSlice<'r> {
    /// The deltas as a batch.
    ///
    /// # Errors
    /// None for the chain's dimension, which every block was validated against.
    pub(crate) fn packed(&self, dim: u32) -> Result<Cow<'r, DeltaBatch>, KernelError> {
        let Segment { deltas, packed } = self.segment;
        let pack = || DeltaBatch::pack(dim, self.deltas.iter().map(|(_, delta)| delta));
        match packed.get() {
            _ if self.deltas.len() < deltas.len() || !self.segment.is_full() => pack().map(Cow::Owned),
            Some(packed) => Ok(Cow::Borrowed(packed)),
            None => {
                let batch = pack()?;
                Ok(Cow::Borrowed(packed.get_or_init(|| batch)))
            }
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

    #[test]
    fn what_no_workspace_can_have_begun_before_is_forgotten() {
        let mut recent = RecentDeltas::default();
        for height in 1..=2_000 {
            // Every second block has a supplied delta.
            recent.push(&block_of(height, (height % 2 == 0).then(|| DeltaVector::zero(4))));
        }
        let heights = |begin| {
            let slices = recent.since(Height(begin));
            slices.flat_map(|slice| slice.deltas).map(|(height, _)| height.0).collect::<Vec<_>>()
        };
        assert_eq!(heights(1_994), [1_996, 1_998, 2_000]);
        assert_eq!(heights(2_000), [0; 0]);
        // The oldest workspace that may commit began at 976 and can conflict with whatever came after.
        assert_eq!(heights(2_000 - BEGIN_WINDOW).first(), Some(&978));
        assert_eq!(heights(0).first(), Some(&978));
    }
    #[test]
    fn full_segments_are_packed_once_and_their_suffixes_every_time() {
        let mut recent = RecentDeltas::default();
        let deltas = |count: usize| vec![DeltaVector::zero(4); count];
        for (height, count) in [(1, 4_000), (2, 200), (3, 5)] {
            recent.push(&block_of(height, deltas(count)));
        }
        let slices = |begin| recent.since(Height(begin)).collect::<Vec<_>>();
        let rows =
            |begin| slices(begin).iter().map(|slice| slice.packed(4).unwrap().rows()).collect::<Vec<_>>();
        assert_eq!((rows(0), rows(1), rows(2), rows(3)), (vec![4_200, 5], vec![200, 5], vec![5], vec![]));
        let is_kept = |slice: &SegmentSlice<'_>| matches!(slice.packed(4), Ok(Cow::Borrowed(_)));
        assert_eq!(slices(0).iter().map(is_kept).collect::<Vec<_>>(), [true, false]);
        assert_eq!(slices(1).iter().map(is_kept).collect::<Vec<_>>(), [false, false]);
    }
}
