//! The rows of a join in strips, and the regions in which two strips meet.

use std::borrow::Cow;
use std::ops::Range;

use tensor_shaders::tile::SIDE;

use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::staged::Staged;
use crate::gpu::rows::tile_rows::{TileRows, WORD_BYTES, WeightedSums};

/// Most tiles of a strip.
pub(super) const STRIP_TILES: usize = 64;
/// The pairs of a left tile and a right one, which are one workgroup's.
pub(super) const TILE_PAIRS: usize = SIDE * SIDE;

/// Some consecutive rows in the device's layout.
pub(in crate::gpu) struct TileStrip {
    pub(super) first: usize,
    pub(super) rows: TileRows,
    sums: WeightedSums,
    pub(super) words: Staged,
    pub(super) infos: Staged,
}

/// Uploads `rows` rows of `words` words each, which `pack` lays out strip by strip.
pub(in crate::gpu) fn strips(
    gpu: &Gpu,
    rows: usize,
    words: usize,
    pack: impl Fn(Range<usize>) -> TileRows,
) -> Result<Vec<TileStrip>, Fault> {
    // As many tiles on each side as one submission may have products for.
    let fits = |&tiles: &usize| tiles <= gpu.max_tiles(tiles * SIDE, WORD_BYTES * words);
    let by_memory = gpu.transient_bytes() / (SIDE * WORD_BYTES * words);
    let most = (1..=STRIP_TILES.min(by_memory)).rev().find(fits).unwrap_or(1) * SIDE;

    let strip = |first: usize| {
        let rows = pack(first..rows.min(first + most));
        let words = Staged::new(gpu, bytemuck::cast_slice(&rows.fours))?;
        let infos = Staged::new(gpu, bytemuck::cast_slice(&rows.infos))?;
        Ok(TileStrip { first, sums: rows.sums(), rows, words, infos })
    };
    (0..rows).step_by(most).map(strip).collect()
}

impl TileStrip {
    /// Bytes of device memory that a submission needs to send this strip; 0 if it is resident.
    pub(super) fn upload_bytes(&self) -> u64 {
        self.words.upload_bytes() + self.infos.upload_bytes()
    }

    pub(super) fn tiles(&self) -> Range<usize> {
        0..self.rows.tiles()
    }

    pub(super) fn sums_of(&self, tiles: &Range<usize>) -> Cow<'_, WeightedSums> {
        if *tiles == self.tiles() {
            Cow::Borrowed(&self.sums)
        } else {
            Cow::Owned(self.rows.sums_of(tiles.clone()))
        }
    }
}

/// Consecutive tiles of one strip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Span {
    /// The strip's index among those of both sides.
    pub(super) strip: usize,
    pub(super) tiles: Range<usize>,
}

impl Span {
    pub(super) fn whole(strips: &[TileStrip], strip: usize) -> Self {
        Self { strip, tiles: strips[strip].tiles() }
    }

    pub(super) fn halves(&self) -> [Self; 2] {
        let Range { start, end } = self.tiles;
        let middle = start.midpoint(end);
        [start..middle, middle..end].map(|tiles| Self { strip: self.strip, tiles })
    }
}

/// The pairs of one dispatch.
#[derive(Debug, Clone)]
pub(super) struct Region {
    /// The left rows of the chunk that it belongs to.
    pub(super) band: Span,
    pub(super) left: Span,
    pub(super) right: Span,
}

impl Region {
    pub(super) fn workgroups(&self) -> usize {
        self.left.tiles.len() * self.right.tiles.len()
    }

    /// Whether a strip meets itself, so that only the pairs i < j count.
    pub(super) const fn is_triangle(&self) -> bool {
        self.left.strip == self.right.strip
    }

    /// Both halves of the longer side. One workgroup's pairs always fit a list, so there are two.
    pub(super) fn halves(&self) -> [Self; 2] {
        if self.left.tiles.len() > self.right.tiles.len() {
            self.left.halves().map(|left| Self { left, ..self.clone() })
        } else {
            self.right.halves().map(|right| Self { right, ..self.clone() })
        }
    }
}
