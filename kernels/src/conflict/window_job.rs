//! New deltas against a window, by way of conflict matrices: for sparse rows, and for all rows on an accelerator.

use crate::exact::ConflictInput;
use crate::types::{
    ConflictList, Decimal, DeltaBatch, DeltaVector, Layout, Segment, Thresholds, ThresholdsBuilder,
    WindowConflicts,
};

/// Most pairs in one call of the conflict matrix, unless a single segment has more. All of them may be listed.
const MOST_LISTED_PAIRS: usize = if cfg!(test) { 4 } else { 1 << 24 };

/// New deltas, each with the first row that concerns it.
#[derive(Clone, Copy)]
pub(crate) struct WindowJob<'a> {
    pub(crate) deltas: &'a [(&'a DeltaVector, u64)],
    /// Whether they are also compared with each other.
    pub(crate) has_within: bool,
    pub(crate) thresholds: &'a Thresholds,
}

impl WindowJob<'_> {
    /// The deltas that some row of the segments concerns, and the lowest such row.
    pub(crate) fn behind<R>(self, segments: &[&Segment<R>]) -> (Vec<usize>, u64) {
        let last = segments.last().and_then(|segment| segment.numbers.last());
        let behind: Vec<_> = (0..self.deltas.len()).filter(|&at| Some(&self.deltas[at].1) <= last).collect();
        let lowest = behind.iter().map(|&at| self.deltas[at].1).min();
        (behind, lowest.unwrap_or(u64::MAX))
    }

    /// Finds the conflicts with conflict matrices: in one call of `compute`, unless there are very many pairs.
    pub(crate) fn by_matrices<R: Layout, E>(
        self,
        mut segments: &[&Segment<R>],
        mut compute: impl FnMut(&[ConflictInput<'_>], &Thresholds) -> Result<Vec<ConflictList>, E>,
    ) -> Result<WindowConflicts, E> {
        let mut found = WindowConflicts { first: vec![None; self.deltas.len()], within: Vec::new() };
        let (mut behind, lowest) = self.behind(segments);
        let thresholds = only_conflicts(self.thresholds);
        let mut own = self.has_within.then(|| self.pack(0..self.deltas.len()));

        while own.is_some() || (!segments.is_empty() && !behind.is_empty()) {
            let (some, later) = segments.split_at(count_at_once(segments, behind.len()));
            segments = later;

            let left = self.pack(behind.iter().copied());
            let own = own.take();
            let right: Vec<_> =
                some.iter().map(|segment| segment.rows.batch(segment.position_of(lowest))).collect();
            let across = right.iter().map(|right| ConflictInput::of_deltas(&left, right));
            let within = own.iter().map(|own| ConflictInput::triangle(own.into(), None));
            let inputs: Vec<_> = across.chain(within).map(ConflictInput::verified).collect();
            let lists = compute(&inputs, &thresholds)?;

            for (segment, list) in some.iter().zip(&lists) {
                let numbers = &segment.numbers[segment.position_of(lowest)..];
                for (delta, row) in conflicts(list) {
                    let at = behind[delta as usize];
                    let row = numbers[row as usize];
                    if row >= self.deltas[at].1 {
                        found.first[at].get_or_insert(row);
                    }
                }
            }
            found.within.extend(lists[some.len()..].iter().flat_map(conflicts));
            behind.retain(|&at| found.first[at].is_none());
        }
        Ok(found)
    }

    fn pack(self, positions: impl Iterator<Item = usize>) -> DeltaBatch {
        let mut batch = DeltaBatch::empty(self.deltas.first().map_or(0, |(delta, _)| delta.dim()));
        for at in positions {
            batch.push(self.deltas[at].0);
        }
        batch
    }
}

/// A conflict matrix lists every pair that is not orthogonal, and text embeddings hardly ever are. Only conflicts
/// matter here, so the orthogonal threshold moves up to them.
fn only_conflicts(thresholds: &Thresholds) -> Thresholds {
    let orthogonal = Decimal::from_ten_thousandths(thresholds.conflict.ten_thousandths() - 1);
    // Without keys, no pair is opposite; that threshold only has to stay in order.
    let opposite = Decimal::from_ten_thousandths(-10_000);
    ThresholdsBuilder { orthogonal, opposite, ..**thresholds }.build().unwrap_or(*thresholds)
}

fn conflicts(list: &ConflictList) -> impl Iterator<Item = (u32, u32)> {
    list.pairs().iter().filter(|pair| pair.class.should_reject()).map(|pair| (pair.left, pair.right))
}

/// How many segments are compared with `rows` rows in one call; at least one, if there is any.
fn count_at_once<R>(segments: &[&Segment<R>], rows: usize) -> usize {
    let mut pairs = 0_usize;
    for (at, segment) in segments.iter().enumerate() {
        pairs = pairs.saturating_add(rows.saturating_mul(segment.numbers.len()));
        if pairs > MOST_LISTED_PAIRS {
            return at.max(1);
        }
    }
    segments.len()
}
