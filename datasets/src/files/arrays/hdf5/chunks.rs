//! Assembles whole rows from the chunks of a dataset, which are tiles of one shape.
//!
//! A slice is a band: the chunks that begin in the same row. A band that is too large for memory is read in several
//! slices, each of which decodes its chunks again.

use std::ops::Range;

use hdf5_reader::chunk_index::ChunkEntry;
use hdf5_reader::messages::filter_pipeline::FilterDescription;
use hdf5_reader::{Dataset, Hdf5File};

use super::chunk_index::ChunkIndex;
use super::error::unreadable;
use super::filters::Pipeline;
use crate::files::error::Fault;
use crate::files::memory;
use crate::files::rows::dense::not_a_matrix;
use crate::memory::fits_in_memory;

/// The copies of a chunk that can exist while it is decoded: as stored, and before and after a filter.
const CHUNK_COPIES: u64 = 3;
/// A slice takes at most one part in this many of the free memory.
const MEMORY_SHARES: u64 = 4;

/// One of the two axes along which a matrix extends.
#[derive(Clone, Copy)]
struct Axis {
    /// Its position in the dataset's shape.
    position: Option<usize>,
    length: usize,
    chunk_length: usize,
    /// Bytes from one element to the next within a chunk.
    stride: usize,
}

impl Axis {
    /// The part of the axis that a chunk covers.
    fn span(self, chunk: &ChunkEntry) -> Range<usize> {
        let start = self.position.map_or(0, |position| chunk.offsets[position] as usize);
        start..self.length.min(start + self.chunk_length)
    }
}

pub(super) struct Chunks<'a> {
    file: &'a Hdf5File,
    entries: Vec<ChunkEntry>,
    pipeline: Pipeline,
    element_size: usize,
    rows: Axis,
    columns: Axis,
    slice_rows: usize,
    next_row: usize,
}

impl<'a> Chunks<'a> {
    pub(super) fn new(
        file: &'a Hdf5File,
        dataset: &Dataset,
        index: ChunkIndex,
        filters: Vec<FilterDescription>,
    ) -> Result<Self, Fault> {
        let ChunkIndex { chunk_shape, entries } = index;
        let element_size = dataset.raw_element_size().map_err(unreadable)?;
        let bytes_of = |shape: &[u32]| {
            shape.iter().fold(element_size, |bytes, &length| bytes.saturating_mul(length as usize))
        };
        let chunk_bytes = bytes_of(&chunk_shape);
        memory::check(CHUNK_COPIES.saturating_mul(chunk_bytes as u64))?;

        let shape = dataset.shape();
        let mut axes = (0..shape.len()).filter(|&position| shape[position] > 1).map(|position| Axis {
            position: Some(position),
            length: shape[position] as usize,
            chunk_length: chunk_shape[position] as usize,
            stride: bytes_of(&chunk_shape[position + 1..]),
        });
        let absent = Axis { position: None, length: 1, chunk_length: 1, stride: element_size };
        let rows = axes.next().unwrap_or(absent);
        let columns = axes.next().unwrap_or(absent);
        if axes.next().is_some() {
            return Err(not_a_matrix(shape));
        }

        let slice_rows = rows_that_fit(rows.chunk_length.min(rows.length), columns.length * element_size)?;
        let pipeline = Pipeline::new(filters, element_size, chunk_bytes);
        Ok(Self { file, entries, pipeline, element_size, rows, columns, slice_rows, next_row: 0 })
    }

    /// The next rows, with the element `fill` where a chunk is missing.
    pub(super) fn next_slice(&mut self, fill: &[u8]) -> Result<Vec<u8>, Fault> {
        let band_start = self.next_row - self.next_row % self.rows.chunk_length;
        let band_end = self.rows.length.min(band_start + self.rows.chunk_length);
        let end_row = band_end.min(self.next_row + self.slice_rows);
        let mut slice = fill.repeat((end_row - self.next_row) * self.columns.length);

        let first = self.entries.partition_point(|entry| self.rows.span(entry).start < band_start);
        let band = self.entries[first..].iter().take_while(|entry| self.rows.span(entry).start == band_start);
        let skipped_bytes = (self.next_row - band_start) * self.rows.stride;
        for entry in band {
            let chunk = self.pipeline.read_chunk(self.file, entry)?;
            self.copy(&chunk[skipped_bytes..], self.columns.span(entry), &mut slice);
        }

        self.next_row = end_row;
        Ok(slice)
    }

    /// Fills `columns` in each row of a slice from the rows of a chunk.
    fn copy(&self, chunk: &[u8], columns: Range<usize>, slice: &mut [u8]) {
        let size = self.element_size;
        let row_bytes = self.columns.length * size;
        let are_adjacent = self.columns.stride == size;
        if are_adjacent && columns.len() == self.columns.length && self.rows.stride == row_bytes {
            slice.copy_from_slice(&chunk[..slice.len()]);
            return;
        }

        for (row, source) in slice.chunks_exact_mut(row_bytes).zip(chunk.chunks_exact(self.rows.stride)) {
            let target = &mut row[columns.start * size..columns.end * size];
            if are_adjacent {
                target.copy_from_slice(&source[..target.len()]);
                continue;
            }
            for (element, source) in
                target.chunks_exact_mut(size).zip(source.chunks_exact(self.columns.stride))
            {
                element.copy_from_slice(&source[..size]);
            }
        }
    }
}

fn rows_that_fit(band_rows: usize, row_bytes: usize) -> Result<usize, Fault> {
    let mut rows = band_rows;
    while rows > 1 && !fits_in_memory(MEMORY_SHARES.saturating_mul((rows * row_bytes) as u64)) {
        rows = rows.div_ceil(2);
    }
    memory::check((rows * row_bytes) as u64)?;
    Ok(rows)
}
