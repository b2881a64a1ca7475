//! The exact products of listed rows with a panel. Four columns of a row are broadcast against the panel's lanes.
//!
//! A [`Multiplier`] gives large batches to the AMX tiles, if there are any, and all others to the [`kernel`].

mod kernel;

use std::ops::Range;

use bytemuck::cast_slice;

pub(crate) use self::kernel::Product;
use super::layout::{CodedRows, PANEL, Panels};
use super::{SEGMENT, Segment};
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::prefetch_lines;
use crate::simd::tile::{self, ByteRows, SIDE};

/// The most rows of one product.
pub(crate) const BATCH: usize = SIDE;
/// With fewer rows a tile is too empty to repay copying them.
const MIN_TILE_ROWS: usize = 8;
/// Prefetch distance in panels that are not in a cache, in bytes.
const STREAMING_AHEAD: usize = 4096;

/// The products of one row with a panel.
pub(crate) type Dots = [i32; PANEL];

/// Multiplies batches of rows with panels, on one thread.
pub(crate) struct Multiplier<'a> {
    level: Level,
    panels: &'a Panels,
    /// Prefetch distance in the panels, in bytes.
    ahead: usize,
    dots: PairDots,
    tiles: Option<Tiles>,
}

/// The products of a batch with an even panel, and with an odd one.
#[derive(Default)]
#[repr(align(64))]
struct PairDots([[Dots; BATCH]; 2]);

/// A batch as AMX reads it.
struct Tiles {
    rows: ByteRows,
    _configuration: tile::Prepared,
}

impl Tiles {
    /// Copies the rows to whole cache lines, once for all their panels.
    #[inline(always)]
    fn set_rows(&mut self, level: Level, product: Product<'_>) {
        let Product { segments, stride, list, .. } = product;
        for (at, &row) in list.iter().enumerate() {
            let row = &segments[row as usize * stride..][..stride];
            let start = (!level.sums_in_16_bits()).then_some(row[stride - 1].start);
            self.rows.set_lines(at, row.iter().map(|segment| &segment.quads), start);
            product.prefetch(at);
        }
    }
}

impl<'a> Multiplier<'a> {
    pub(crate) fn new(level: Level, panels: &'a Panels) -> Self {
        let tiles = panels.tiles.as_ref().map(|tiles| Tiles {
            rows: ByteRows::zeroed(BATCH, tiles.dim()),
            _configuration: tile::prepare(level),
        });
        Self { level, panels, ahead: 0, dots: PairDots::default(), tiles }
    }

    /// For one pass over panels that are not in a cache.
    pub(crate) fn streaming(level: Level, panels: &'a Panels) -> Self {
        Self { ahead: STREAMING_AHEAD, ..Self::new(level, panels) }
    }

    /// The products of at most [`BATCH`] listed rows with a panel. The caller asks for all panels of the `run` in order,
    /// with the same rows.
    pub(crate) fn times(
        &mut self,
        rows: &CodedRows,
        list: &[u32],
        panel: usize,
        run: &Range<usize>,
    ) -> &[Dots] {
        &self.times_segments(&rows.segments, list, &[], panel, run)[..list.len()]
    }

    /// The same for the bare codes of rows; products beyond the list mean nothing. With the first panel of the run, it
    /// prefetches one of the ascending `upcoming` rows for each listed one.
    pub(crate) fn times_segments(
        &mut self,
        segments: &[Segment],
        list: &[u32],
        upcoming: &[u32],
        panel: usize,
        run: &Range<usize>,
    ) -> &[Dots; BATCH] {
        let Self { level, panels, ahead, .. } = *self;
        let dots = &mut self.dots.0;
        let is_first = panel == run.start;
        let is_even = panel.is_multiple_of(2);
        let tiles = self.tiles.as_mut().filter(|_| list.len() >= MIN_TILE_ROWS);
        let takes_pairs = tiles.is_some() || level.lanes() == PANEL;
        if takes_pairs && !is_first && !is_even {
            // The call for the panel before has computed this one too.
            return &dots[1];
        }

        let upcoming = if is_first { upcoming } else { &[] };
        let product = Product { segments, stride: panels.dim.div_ceil(SEGMENT), list, upcoming, ahead };
        if let Some((tiles, pairs)) = tiles.zip(panels.tiles.as_ref()) {
            if is_first {
                compiled_for(
                    Some(level),
                    #[inline(always)]
                    || tiles.set_rows(level, product),
                );
            }
            tiles.rows.block(0).times_by_halves(level, pairs.panel(panel / 2), dots);
        } else if takes_pairs && is_even && panel + 1 < run.end {
            let [even, odd] = dots;
            product.with_two_panels(level, [panels.panel(panel), panels.panel(panel + 1)], [even, odd]);
        } else {
            product.with_panel(level, panels.panel(panel), panels.len - panel * PANEL, &mut dots[panel % 2]);
        }
        &dots[panel % 2]
    }
}

impl CodedRows {
    /// Starts loading a row.
    #[inline(always)]
    pub(crate) fn prefetch(&self, row: usize) {
        prefetch_lines::<i32>(cast_slice(&self.segments[row * self.stride..][..self.stride]));
    }
}
