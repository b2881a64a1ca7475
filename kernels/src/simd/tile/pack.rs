//! Packs int8 rows for tile products.

use std::ops::Range;
use std::sync::OnceLock;

use rayon::prelude::*;

use super::{Block, DIM_LIMIT, SIDE};
use crate::platform::aligned::AlignedBuf;

/// Dimensions are padded with zeros to a multiple of this: the depth of one AMX tile, one cache line.
const DEPTH: usize = 64;

/// The side of a product that passes over the panels: rows one after the other, each padded to whole cache
/// lines, in blocks of 32.
#[derive(Debug)]
pub(crate) struct ByteRows {
    rows: usize,
    dim: usize,
    stride: usize,
    codes: AlignedBuf<i8>,
    starts: AlignedBuf<[i32; 16]>,
    /// [`Block::split`] of each block.
    splits: Vec<OnceLock<Option<super::split::Split>>>,
}

impl ByteRows {
    /// Packs `codes.len() / dim` rows of `dim` codes.
    pub(crate) fn pack(codes: &[i8], dim: usize) -> Self {
        let mut packed = Self::zeroed(codes.len() / dim.max(1), dim);
        for (row, codes) in codes.chunks_exact(dim.max(1)).enumerate() {
            packed.set(row, codes);
        }
        packed
    }

    /// `rows` rows of zeros, to be filled by [`set`](Self::set).
    pub(crate) fn zeroed(rows: usize, dim: usize) -> Self {
        assert!(dim < DIM_LIMIT, "a dot product must fit 32 bits");
        let padded = rows.next_multiple_of(SIDE);
        let stride = dim.next_multiple_of(DEPTH);
        Self {
            rows,
            dim,
            stride,
            codes: AlignedBuf::zeroed(padded * stride),
            starts: AlignedBuf::zeroed(padded),
            splits: (0..padded / SIDE).map(|_| OnceLock::new()).collect(),
        }
    }

    /// Writes one row from its padded cache lines. `start` is −128 · Σ codes, if the caller knows it.
    #[inline(always)]
    pub(crate) fn set_lines<'a>(
        &mut self,
        row: usize,
        lines: impl Iterator<Item = &'a [i32; 16]>,
        start: Option<i32>,
    ) {
        let codes = &mut self.codes[row * self.stride..][..self.stride];
        let (out, _) = codes.as_chunks_mut::<DEPTH>();
        for (out, line) in out.iter_mut().zip(lines) {
            *out = bytemuck::cast(*line);
        }

        self.starts[row] = match start {
            Some(start) => [start; 16],
            None => start_of(codes),
        };
        self.splits[row / SIDE].take();
    }

    /// Writes one row.
    pub(crate) fn set(&mut self, row: usize, codes: &[i8]) {
        assert!(row < self.rows && codes.len() == self.dim, "a row of the packed shape");
        self.codes[row * self.stride..][..self.dim].copy_from_slice(codes);
        self.starts[row] = start_of(codes);
        self.splits[row / SIDE].take();
    }

    pub(crate) const fn dim(&self) -> usize {
        self.dim
    }

    /// Blocks of 32 rows, the last one perhaps not full.
    pub(crate) const fn blocks(&self) -> usize {
        self.rows.div_ceil(SIDE)
    }

    pub(crate) fn block(&self, block: usize) -> Block<'_> {
        let first = block * SIDE;
        let (starts, _) = self.starts[first..].as_chunks::<SIDE>();
        Block {
            codes: &self.codes[first * self.stride..][..SIDE * self.stride],
            stride: self.stride,
            starts: &starts[0],
            rows: (self.rows - first).min(SIDE),
            dim: self.dim,
            split: &self.splits[block],
        }
    }
}

/// The corpus of a product: panels of 32 rows, `[panel][dimension / 4][row][dimension % 4]`, each byte
/// `code + 128`, because VNNI and `usdot` multiply unsigned by signed bytes.
#[derive(Debug)]
pub(crate) struct BytePanels {
    rows: usize,
    dim: usize,
    /// Padded dimension.
    depth: usize,
    codes: AlignedBuf<u8>,
}

impl BytePanels {
    /// Packs `rows` rows of `dim` codes, each written by `fill` into a slice of that length. Panels are
    /// packed in parallel; rows of one panel ascend.
    pub(crate) fn pack_with(rows: usize, dim: usize, fill: impl Fn(usize, &mut [i8]) + Sync) -> Self {
        let fill = |panel: Range<usize>, codes: &mut [i8], depth: usize| {
            for (row, codes) in panel.zip(codes.chunks_exact_mut(depth)) {
                fill(row, &mut codes[..dim]);
            }
        };
        Self::pack_panels(rows, dim, fill).0
    }

    /// Packs `rows` rows of `dim` codes, a panel at a time and panels in parallel, and collects what `fill` returns.
    /// `fill` gets the panel's rows, a buffer for their codes and its row stride. It must leave the padding zero.
    pub(crate) fn pack_panels<T: Send>(
        rows: usize,
        dim: usize,
        fill: impl Fn(Range<usize>, &mut [i8], usize) -> T + Sync,
    ) -> (Self, Vec<T>) {
        assert!(dim < DIM_LIMIT, "a dot product must fit 32 bits");
        let depth = dim.next_multiple_of(DEPTH);
        let mut codes = AlignedBuf::<u8>::zeroed(rows.div_ceil(SIDE) * SIDE * depth);

        let panels = codes.par_chunks_exact_mut((SIDE * depth).max(1)).enumerate();
        let results = panels.map_init(
            || AlignedBuf::<i8>::zeroed(SIDE * depth),
            |scratch, (panel, out)| {
                let panel = panel * SIDE..((panel + 1) * SIDE).min(rows);
                let (used, rest) = scratch.split_at_mut(panel.len() * depth);
                rest.fill(0);
                let result = fill(panel, used, depth);
                interleave(scratch, depth, out);
                result
            },
        );
        let results = results.collect();
        (Self { rows, dim, depth, codes }, results)
    }

    /// `rows` rows of zeros.
    pub(crate) fn zeroed(rows: usize, dim: usize) -> Self {
        assert!(dim < DIM_LIMIT, "a dot product must fit 32 bits");
        let depth = dim.next_multiple_of(DEPTH);
        let codes = AlignedBuf::zeroed(rows.div_ceil(SIDE) * SIDE * depth);
        Self { rows, dim, depth, codes }
    }

    /// A panel as `[dimension / 4][half][row]`.
    pub(crate) fn halves_mut(&mut self, panel: usize) -> &mut [[[i32; SIDE / 2]; 2]] {
        let bytes = self.panel_bytes();
        bytemuck::cast_slice_mut(&mut self.codes[panel * bytes..][..bytes])
    }

    pub(crate) const fn dim(&self) -> usize {
        self.dim
    }

    /// Panels of 32 rows, the last one perhaps not full.
    pub(crate) const fn panels(&self) -> usize {
        self.rows.div_ceil(SIDE)
    }

    /// Bytes of one panel.
    pub(crate) const fn panel_bytes(&self) -> usize {
        SIDE * self.depth
    }

    pub(crate) fn panel(&self, panel: usize) -> &[u8] {
        &self.codes[panel * self.panel_bytes()..][..self.panel_bytes()]
    }
}

/// Both sides of the products of rows with themselves, in `digits` layers: layer d of rows 32b… is block, and panel,
/// `digits · b + d`. `fill` writes the codes of up to 32 rows, all their layers, and its results are collected. It
/// gets the rows, a buffer for 32 in each layer and its row stride. What it does not write stays zero.
/// Blocks are packed in parallel.
pub(crate) fn pack_both_sides<T: Send>(
    rows: usize,
    dim: usize,
    digits: usize,
    fill: impl Fn(Range<usize>, &mut [i8], usize) -> T + Sync,
) -> (ByteRows, BytePanels, Vec<T>) {
    let padded = rows.div_ceil(SIDE) * SIDE * digits;
    let mut left = ByteRows::zeroed(padded, dim);
    let mut right = BytePanels::zeroed(padded, dim);

    let depth = left.stride;
    let rows_per_task = (SIDE * digits).max(1);
    let bytes = (rows_per_task * depth).max(1);
    let blocks = left.codes.par_chunks_exact_mut(bytes).zip(left.starts.par_chunks_exact_mut(rows_per_task));
    let blocks = blocks.zip(right.codes.par_chunks_exact_mut(bytes)).enumerate();
    let results = blocks.map(|(block, ((codes, starts), out))| {
        let result = fill(block * SIDE..((block + 1) * SIDE).min(rows), codes, depth);
        for (start, codes) in starts.iter_mut().zip(codes.chunks_exact(depth)) {
            *start = start_of(codes);
        }
        for (codes, out) in codes.chunks_exact(SIDE * depth).zip(out.chunks_exact_mut(SIDE * depth)) {
            interleave(codes, depth, out);
        }
        result
    });
    let results = results.collect();
    (left, right, results)
}

/// From where the sums of a row start, because panels hold `code + 128`.
fn start_of(codes: &[i8]) -> [i32; 16] {
    let sum: i32 = codes.iter().map(|&code| i32::from(code)).sum();
    [-128 * sum; 16]
}

/// Writes 32 rows of `depth` codes into a panel, adding 128 to each.
fn interleave(rows: &[i8], depth: usize, out: &mut [u8]) {
    let rows: &[u32] = bytemuck::cast_slice(rows);
    let out: &mut [u32] = bytemuck::cast_slice_mut(out);
    for (lane, row) in rows.chunks_exact(depth / 4).enumerate() {
        for (quad, &four) in row.iter().enumerate() {
            // Flipping the top bit of a byte adds 128 modulo 256.
            out[quad * SIDE + lane] = four ^ 0x8080_8080;
        }
    }
}
