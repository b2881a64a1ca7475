//! A sliding window of deltas that stay prepared for comparisons with new ones.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;

use super::delta_panels::DeltaPanels;
use crate::types::{DeltaBatch, DeltaVector, KernelError};

/// Rows and stored codes at either of which a segment is full. Memory is released a segment at a time.
const SEGMENT_ROWS: usize = 4_096;
const SEGMENT_CODES: usize = 1 << 21;
/// Bytes of a row's number.
const NUMBER_BYTES: usize = 8;
/// Bytes of a sparse row besides its entries: its number, row pointer and exponent.
const SPARSE_ROW_BYTES: usize = NUMBER_BYTES + 8 + 1;
/// Bytes of an index and its code.
const SPARSE_ENTRY_BYTES: usize = 4 + 2;

/// Deltas of one dimension, numbered in the order of their arrival, for
/// [`Kernels::conflict_window`](crate::Kernels::conflict_window).
///
/// A delta is held once, exactly. A dense one, of which a third or more is not zero, takes 2.2 bytes for each dimension
/// and needs no preparation when it is compared. Any other takes 6 bytes for each non-zero component.
#[derive(Debug, Clone)]
pub struct DeltaWindow {
    dim: u32,
    rows: Range<u64>,
    dense: VecDeque<Segment<DeltaPanels>>,
    sparse: VecDeque<Segment<DeltaBatch>>,
}

/// What [`Kernels::conflict_window`](crate::Kernels::conflict_window) found for a list of new deltas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WindowConflicts {
    /// For each new delta, the first row of the window that it conflicts with.
    pub first: Vec<Option<u64>>,
    /// The pairs (earlier, later) of new deltas that conflict with each other, ascending.
    pub within: Vec<(u32, u32)>,
}

/// Rows of one layout.
#[derive(Debug, Clone)]
pub(crate) struct Segment<R> {
    /// The number of each row in the window, ascending.
    pub(crate) numbers: Vec<u64>,
    pub(crate) rows: R,
}

/// A way to store the rows of a segment.
pub(crate) trait Layout {
    fn empty(dim: u32) -> Self;
    fn append(&mut self, delta: &DeltaVector);
    fn is_full(&self) -> bool;
    /// The rows from `first` on. A whole, full segment lends the same batch each time, so a device keeps its copy.
    fn batch(&self, first: usize) -> Cow<'_, DeltaBatch>;
}

impl DeltaWindow {
    /// An empty window for deltas of dimension `dim`.
    #[must_use]
    pub const fn new(dim: u32) -> Self {
        Self { dim, rows: 0..0, dense: VecDeque::new(), sparse: VecDeque::new() }
    }

    /// Dimension of every delta.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.dim
    }

    /// The numbers of the rows that it holds. The next row gets the end of the range.
    #[must_use]
    pub fn rows(&self) -> Range<u64> {
        self.rows.clone()
    }

    /// Appends a delta.
    ///
    /// # Errors
    /// Another dimension.
    pub fn push(&mut self, delta: &DeltaVector) -> Result<(), KernelError> {
        self.check_dim(delta)?;
        if self.is_dense(1, delta.nnz()) {
            append(&mut self.dense, self.rows.end, delta);
        } else {
            append(&mut self.sparse, self.rows.end, delta);
        }
        self.rows.end += 1;
        Ok(())
    }

    /// Drops the rows below `row`. The others keep their numbers.
    pub fn forget_before(&mut self, row: u64) {
        self.rows.start = row.clamp(self.rows.start, self.rows.end);
        while self.dense.pop_front_if(|segment| segment.ends_before(self.rows.start)).is_some() {}
        while self.sparse.pop_front_if(|segment| segment.ends_before(self.rows.start)).is_some() {}
    }

    /// The delta of a row, if the window holds it.
    #[must_use]
    pub fn delta(&self, row: u64) -> Option<DeltaVector> {
        if !self.rows.contains(&row) {
            return None;
        }
        match find(&self.dense, row) {
            Some((panels, position)) => Some(panels.delta(position)),
            None => find(&self.sparse, row).and_then(|(batch, position)| batch.delta(position)),
        }
    }

    /// Bytes of memory that the rows take. A GPU adds a sparse copy of the dense rows that it has compared.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let dense =
            self.dense.iter().map(|segment| segment.rows.bytes() + NUMBER_BYTES * segment.numbers.len());
        let sparse = self.sparse.iter().map(|segment| {
            SPARSE_ENTRY_BYTES * segment.rows.codes().len() + SPARSE_ROW_BYTES * segment.numbers.len()
        });
        dense.chain(sparse).sum()
    }

    pub(crate) fn check_dim(&self, delta: &DeltaVector) -> Result<(), KernelError> {
        let got = delta.dim() as usize;
        let expected = self.dim as usize;
        if got == expected { Ok(()) } else { Err(KernelError::DimensionMismatch { got, expected }) }
    }

    /// Whether rows with this many entries in all take no more memory with their zeros than with indices.
    pub(crate) const fn is_dense(&self, rows: usize, entries: usize) -> bool {
        entries > 0 && 3 * entries as u64 >= rows as u64 * self.dim as u64
    }

    /// The dense segments that have rows from `row` on.
    pub(crate) fn dense_from(&self, row: u64) -> Vec<&Segment<DeltaPanels>> {
        segments_from(&self.dense, row).collect()
    }

    /// The sparse segments that have rows from `row` on.
    pub(crate) fn sparse_from(&self, row: u64) -> Vec<&Segment<DeltaBatch>> {
        segments_from(&self.sparse, row).collect()
    }
}

fn append<R: Layout>(segments: &mut VecDeque<Segment<R>>, number: u64, delta: &DeltaVector) {
    if segments.back().is_none_or(|last| last.rows.is_full()) {
        segments.push_back(Segment { numbers: Vec::new(), rows: R::empty(delta.dim()) });
    }
    if let Some(last) = segments.back_mut() {
        last.numbers.push(number);
        last.rows.append(delta);
    }
}

fn segments_from<R>(segments: &VecDeque<Segment<R>>, row: u64) -> impl Iterator<Item = &Segment<R>> {
    segments.range(segments.partition_point(|segment| segment.ends_before(row))..)
}

fn find<R>(segments: &VecDeque<Segment<R>>, row: u64) -> Option<(&R, usize)> {
    let segment = segments_from(segments, row).next()?;
    let position = segment.numbers.binary_search(&row).ok()?;
    Some((&segment.rows, position))
}

impl<R> Segment<R> {
    fn ends_before(&self, row: u64) -> bool {
        self.numbers.last().is_none_or(|&last| last < row)
    }

    /// The position of its first row whose number is `row` or more.
    pub(crate) fn position_of(&self, row: u64) -> usize {
        self.numbers.partition_point(|&number| number < row)
    }
}

impl Layout for DeltaPanels {
    fn empty(dim: u32) -> Self {
        Self::new(dim)
    }

    fn append(&mut self, delta: &DeltaVector) {
        self.push(delta);
    }

    fn is_full(&self) -> bool {
        // At a power of two, the vectors of panels have no spare capacity.
        let is_large = self.rows() >= SEGMENT_ROWS || self.rows() * self.dim() as usize >= SEGMENT_CODES;
        is_large && self.rows() >= super::delta_panels::LANES && self.rows().is_power_of_two()
    }

    fn batch(&self, first: usize) -> Cow<'_, DeltaBatch> {
        if first == 0 && self.is_full() {
            Cow::Borrowed(self.cached_batch())
        } else {
            Cow::Owned(self.to_batch(first))
        }
    }
}

impl Layout for DeltaBatch {
    fn empty(dim: u32) -> Self {
        Self::empty(dim)
    }

    fn append(&mut self, delta: &DeltaVector) {
        self.push(delta);
    }

    fn is_full(&self) -> bool {
        self.rows() >= SEGMENT_ROWS || self.codes().len() >= SEGMENT_CODES
    }

    fn batch(&self, first: usize) -> Cow<'_, DeltaBatch> {
        if first == 0 && self.is_full() { Cow::Borrowed(self) } else { Cow::Owned(self.suffix(first)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::SparseVec;

    /// `nnz` of 384 components, with values that depend on `seed`.
    fn delta(seed: usize, nnz: usize) -> DeltaVector {
        let value = |at: usize| if (at + seed) % 384 < nnz { ((at * seed) % 17) as f32 - 8.5 } else { 0.0 };
        DeltaVector::from_sparse(&SparseVec::from_dense(&(0..384).map(value).collect::<Vec<_>>()).unwrap())
            .unwrap()
    }

    #[test]
    fn rows_of_both_layouts_come_back_until_they_are_forgotten() {
        let mut window = DeltaWindow::new(384);
        let deltas: Vec<_> = (0..50).map(|row| delta(row, [384, 0, 128, 127, 383][row % 5])).collect();
        deltas.iter().for_each(|delta| window.push(delta).unwrap());
        assert_eq!((window.dense[0].numbers.len(), window.sparse[0].numbers.len()), (30, 20));
        window.forget_before(7);
        window.forget_before(3);
        assert_eq!(window.rows(), 7..50);
        for row in 0..52 {
            assert_eq!(window.delta(row as u64).as_ref(), deltas.get(row).filter(|_| row >= 7), "{row}");
        }
        window.forget_before(u64::MAX);
        assert_eq!((window.rows(), window.bytes()), (50..50, 0));
        let error = KernelError::DimensionMismatch { got: 3, expected: 384 };
        assert_eq!(window.push(&DeltaVector::zero(3)), Err(error));
    }

    #[test]
    fn an_embedding_takes_little_more_than_its_codes_and_whole_segments_are_released() {
        let mut window = DeltaWindow::new(384);
        let delta = delta(1, 384);
        (0..2 * SEGMENT_ROWS).for_each(|_| window.push(&delta).unwrap());
        let bytes = window.bytes();
        assert_eq!(bytes / (2 * SEGMENT_ROWS), 868);
        window.forget_before(SEGMENT_ROWS as u64 - 1);
        assert_eq!(window.bytes(), bytes);
        window.forget_before(SEGMENT_ROWS as u64);
        assert_eq!(window.bytes(), bytes / 2);
    }

    #[test]
    fn only_a_whole_and_full_segment_lends_its_batch() {
        fn check<R: Layout>(delta: &DeltaVector) {
            let mut segments = VecDeque::<Segment<R>>::new();
            (0..SEGMENT_ROWS as u64 + 5).for_each(|number| append(&mut segments, number, delta));
            let batch = |segment: usize, first| {
                let batch = segments[segment].rows.batch(first);
                assert_eq!(batch.delta(batch.rows() - 1).as_ref(), Some(delta));
                (batch.rows(), matches!(batch, Cow::Borrowed(_)))
            };
            assert_eq!([batch(0, 0), batch(0, 4_000), batch(1, 0)], [(4_096, true), (96, false), (5, false)]);
        }
        check::<DeltaPanels>(&delta(1, 200));
        check::<DeltaBatch>(&delta(1, 9));
    }
}
