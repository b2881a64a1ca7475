//! The rows of a segment of a [`BitIndex`](super::BitIndex), with the bit planes that the first search builds.

use std::sync::OnceLock;

use crate::api::Kernels;
use crate::index::segment::SegmentRows;
use crate::sparse::sets::{Planes, SetGoal};
use crate::types::{BitView, KernelError, Neighbor};

pub(super) struct BitSegmentRows {
    bytes: Vec<u8>,
    width: usize,
    planes: OnceLock<Planes>,
}

impl SegmentRows for BitSegmentRows {
    type Row<'a> = &'a [u8];

    fn copy<'a>(width: usize, rows: impl ExactSizeIterator<Item = Self::Row<'a>>) -> Self {
        let mut bytes = Vec::with_capacity(rows.len() * width);
        for row in rows {
            bytes.extend_from_slice(row);
        }
        Self::new(bytes, width)
    }

    fn row(&self, row: usize) -> &[u8] {
        &self.bytes[row * self.width..][..self.width]
    }

    fn shorten<'short, 'long: 'short>(row: Self::Row<'long>) -> Self::Row<'short> {
        row
    }
}

impl BitSegmentRows {
    pub(super) const fn new(bytes: Vec<u8>, width: usize) -> Self {
        Self { bytes, width, planes: OnceLock::new() }
    }

    pub(super) fn plane_bytes(&self) -> usize {
        self.planes.get().map_or(0, Planes::bytes)
    }

    pub(super) fn search(
        &self,
        kernels: &Kernels,
        queries: BitView<'_>,
        goal: SetGoal<'_>,
    ) -> Result<Vec<Vec<Neighbor>>, KernelError> {
        let rows = BitView::new(&self.bytes, self.bytes.len() / self.width, self.width)?;
        kernels.search_kept_bits(rows, &self.planes, queries, goal)
    }
}
