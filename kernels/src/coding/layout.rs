//! The memory layouts of the two operands of an int8 product.

use bytemuck::Zeroable;
use rayon::prelude::*;

use super::coder::{Coder, PanelTerms, Terms};
use super::frame::Frame;
use super::quantizer::{SEGMENT, Segment};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::integers::TOP_BITS;
use crate::simd::tile::{BytePanels, DIM_LIMIT};
use crate::types::{Cancellation, DenseView};

/// Vectors of a panel.
pub(crate) const PANEL: usize = 16;
/// Values that one task codes, at least.
const TASK_VALUES: usize = 1 << 16;

/// Rows that are coded in ascending order, and need not be stored as f32.
pub(crate) trait RowSource: Copy + Sync {
    fn count(&self) -> usize;

    /// A row, which is written to `scratch` if it has to be converted.
    fn values<'s>(&'s self, row: usize, scratch: &'s mut Vec<f32>) -> &'s [f32];
}

impl RowSource for DenseView<'_> {
    fn count(&self) -> usize {
        self.rows()
    }

    fn values<'s>(&'s self, row: usize, _: &'s mut Vec<f32>) -> &'s [f32] {
        self.row(row)
    }
}

/// Coded vectors, one after the other.
pub(crate) struct CodedRows {
    /// Segments of each row.
    pub(super) stride: usize,
    pub(super) segments: AlignedBuf<Segment>,
    pub(crate) terms: Vec<Terms>,
}

impl CodedRows {
    pub(crate) const fn bytes_per_row(dim: usize) -> usize {
        dim.div_ceil(SEGMENT) * size_of::<Segment>() + size_of::<Terms>()
    }

    /// Space for rows, to be filled by [`set`](Self::set).
    pub(crate) fn zeroed(rows: usize, dim: usize) -> Self {
        let stride = dim.div_ceil(SEGMENT);
        Self { stride, segments: AlignedBuf::zeroed(rows * stride), terms: vec![Terms::zeroed(); rows] }
    }

    /// Codes all rows, in parallel.
    pub(crate) fn new(
        level: Level,
        frame: &Frame,
        rows: impl RowSource,
        cancellation: &Cancellation,
    ) -> Self {
        let mut coded = Self::zeroed(rows.count(), frame.dim());
        let stride = coded.stride;
        let len = TASK_VALUES.div_ceil(frame.dim());

        let tasks = coded.segments.par_chunks_mut(len * stride).zip(coded.terms.par_chunks_mut(len));
        tasks.enumerate().for_each(|(task, (segments, terms))| {
            if cancellation.is_cancelled() {
                return;
            }
            let mut coder = Coder::new(level, frame);
            let mut scratch = Vec::new();
            for ((row, out), terms) in (task * len..).zip(segments.chunks_exact_mut(stride)).zip(terms) {
                *terms = coder.encode(rows.values(row, &mut scratch), out);
            }
        });
        coded
    }

    pub(crate) fn set(&mut self, coder: &mut Coder<'_>, row: usize, values: &[f32]) {
        self.terms[row] = coder.encode(values, &mut self.segments[row * self.stride..][..self.stride]);
    }
}

/// Coded vectors, sixteen side by side. Lanes beyond the last vector are [far](super::FAR) from every row.
pub(crate) struct Panels {
    pub(super) len: usize,
    pub(super) dim: usize,
    /// Quads of columns in each panel: a multiple of four.
    depth: usize,
    /// `[panel][quad][lane]`, each byte `code + 128`.
    quads: AlignedBuf<[i32; PANEL]>,
    pub(crate) terms: Vec<PanelTerms>,
    /// The same codes for AMX, which multiplies two panels at once.
    pub(super) tiles: Option<BytePanels>,
}

impl Panels {
    /// Space for vectors, to be filled by [`update`](Self::update).
    pub(crate) fn zeroed(len: usize, dim: usize) -> Self {
        let panels = len.div_ceil(PANEL);
        let depth = dim.div_ceil(16) * 4;
        let mut padding = PanelTerms::zeroed();
        for lane in 0..PANEL {
            padding.set(lane, Terms::PADDING);
        }

        let quads = AlignedBuf::zeroed(panels * depth);
        let terms = vec![padding; panels];
        Self { len, dim, depth, quads, terms, tiles: None }
    }

    /// Codes all rows, in parallel.
    pub(crate) fn new(
        level: Level,
        frame: &Frame,
        rows: impl RowSource,
        cancellation: &Cancellation,
    ) -> Self {
        let mut panels = Self::zeroed(rows.count(), frame.dim());
        panels.encode_each(level, frame, |row, coder, scratch, out| {
            if cancellation.is_cancelled() {
                None
            } else {
                Some(coder.encode(rows.values(row, scratch), out))
            }
        });
        panels
    }

    /// Codes the vectors for which `changed` gives values, in parallel.
    pub(crate) fn update<'a>(
        &mut self,
        level: Level,
        frame: &Frame,
        changed: &(dyn Fn(usize) -> Option<&'a [f32]> + Sync),
    ) {
        self.encode_each(level, frame, |vector, coder, _, out| Some(coder.encode(changed(vector)?, out)));
    }

    /// Stores the codes that `encode` writes for each vector, unless it gives no terms.
    fn encode_each(
        &mut self,
        level: Level,
        frame: &Frame,
        encode: impl Fn(usize, &mut Coder<'_>, &mut Vec<f32>, &mut [Segment]) -> Option<Terms> + Sync,
    ) {
        let panels = self.quads.par_chunks_exact_mut(self.depth).zip(&mut self.terms).enumerate();
        panels.with_min_len(TASK_VALUES.div_ceil(4 * PANEL * self.dim)).for_each_init(
            || (Coder::new(level, frame), Vec::new(), vec![Segment::zeroed(); self.dim.div_ceil(SEGMENT)]),
            |(coder, scratch, segments), (panel, (quads, terms))| {
                for lane in 0..PANEL.min(self.len - panel * PANEL) {
                    let Some(coded) = encode(panel * PANEL + lane, coder, scratch, segments) else {
                        continue;
                    };
                    terms.set(lane, coded);
                    set_lane(quads, lane, segments);
                }
            },
        );
        self.tiles = None;
    }

    /// Whether this many vectors are multiplied with full batches of rows by tiles. Unit tests also take tiles at every
    /// level for an odd number of vectors, so that this path runs on machines without AMX.
    pub(crate) fn suit_tiles(level: Level, len: usize, dim: usize) -> bool {
        (level.has_tiles() || cfg!(test) && len % 2 == 1) && len > PANEL && dim < DIM_LIMIT
    }

    /// Copies the codes for the tiles, where those [suit](Self::suit_tiles).
    pub(crate) fn add_tiles(&mut self, level: Level) {
        if !Self::suit_tiles(level, self.len, self.dim) {
            self.tiles = None;
            return;
        }

        let mut tiles = BytePanels::zeroed(self.len, self.dim);
        for (panel, quads) in self.quads.chunks_exact(self.depth).enumerate() {
            for (out, quad) in tiles.halves_mut(panel / 2).iter_mut().zip(quads) {
                out[panel % 2] = *quad;
            }
        }
        self.tiles = Some(tiles);
    }

    /// Writes the codes of one vector, for a caller that keeps its own terms.
    pub(crate) fn set_codes(&mut self, vector: usize, segments: &[Segment]) {
        let quads = &mut self.quads[vector / PANEL * self.depth..][..self.depth];
        set_lane(quads, vector % PANEL, segments);
    }

    #[inline(always)]
    pub(super) fn panel(&self, panel: usize) -> &[[i32; PANEL]] {
        &self.quads[panel * self.depth..][..self.depth]
    }
}

fn set_lane(quads: &mut [[i32; PANEL]], lane: usize, segments: &[Segment]) {
    for (quads, segment) in quads.chunks_mut(SEGMENT / 4).zip(segments) {
        for (out, quad) in quads.iter_mut().zip(&segment.quads) {
            out[lane] = quad ^ TOP_BITS;
        }
    }
}
