//! The exact products of listed rows with a panel. Four columns of a row are broadcast against the panel's lanes.
//!
//! A [`Multiplier`] gives large batches to the AMX tiles, if there are any. Otherwise a [`Product`] cuts the list into
//! groups of rows whose sums fit the registers, and runs the level's [`Kernel`] on each.

use bytemuck::cast_slice;

use super::layout::{CodedRows, PANEL, Panels};
use super::{SEGMENT, Segment};
use crate::platform::isa::Level;
use crate::platform::prefetch::{prefetch, prefetch_lines};
use crate::simd::tile::{self, ByteRows, SIDE};

#[cfg(target_arch = "aarch64")]
mod arm;
#[cfg(target_arch = "x86_64")]
pub(super) mod x86;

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
    dots: [Dots; BATCH],
    tiles: Option<Box<Tiles>>,
}

/// The operands of AMX.
struct Tiles {
    rows: ByteRows,
    dots: tile::Aligned,
    _configuration: tile::Prepared,
}

impl<'a> Multiplier<'a> {
    pub(crate) fn new(level: Level, panels: &'a Panels) -> Self {
        let tiles = panels.tiles.as_ref().map(|tiles| {
            let rows = ByteRows::zeroed(BATCH, tiles.dim());
            let dots = tile::Aligned::default();
            Box::new(Tiles { rows, dots, _configuration: tile::prepare(level) })
        });
        Self { level, panels, ahead: 0, dots: [Dots::default(); BATCH], tiles }
    }

    /// For one pass over panels that are not in a cache.
    pub(crate) fn streaming(level: Level, panels: &'a Panels) -> Self {
        Self { ahead: STREAMING_AHEAD, ..Self::new(level, panels) }
    }

    /// The products of at most [`BATCH`] listed rows with a panel. `continues` says that the last call had the same
    /// rows and the panel before this one.
    pub(crate) fn times(&mut self, rows: &CodedRows, list: &[u32], panel: usize, continues: bool) -> &[Dots] {
        self.times_segments(&rows.segments, list, &[], panel, continues)
    }

    /// The same for the bare codes of rows. Meanwhile it prefetches one of the ascending `upcoming` rows for each
    /// listed one.
    pub(crate) fn times_segments(
        &mut self,
        segments: &[Segment],
        list: &[u32],
        upcoming: &[u32],
        panel: usize,
        continues: bool,
    ) -> &[Dots] {
        let stride = self.panels.dim.div_ceil(SEGMENT);
        let dots = &mut self.dots[..list.len()];
        let product = Product {
            segments,
            stride,
            list,
            upcoming,
            panel: self.panels.panel(panel),
            ahead: self.ahead,
            is_half: self.panels.len - panel * PANEL <= PANEL / 2,
        };

        if let Some(tiles) = &mut self.tiles
            && let Some(pairs) = &self.panels.tiles
            && list.len() >= MIN_TILE_ROWS
        {
            if !continues {
                for (at, &row) in list.iter().enumerate() {
                    let row = &segments[row as usize * stride..][..stride];
                    let start = (!self.level.lacks_vnni()).then_some(row[stride - 1].start);
                    tiles.rows.set_lines(at, row.iter().map(|segment| segment.quads), start);
                    product.prefetch(at);
                }
            }

            // A tile holds two panels, so the call for an even panel has computed the next one too.
            if !continues || panel.is_multiple_of(2) {
                tiles.rows.block(0).times(self.level, pairs.panel(panel / 2), &mut tiles.dots.0);
            }
            for (out, both) in dots.iter_mut().zip(&tiles.dots.0) {
                *out = cast_slice(both)[panel % 2];
            }
        } else {
            product.multiply(self.level, dots);
        }
        dots
    }
}

impl CodedRows {
    /// Starts loading a row.
    #[inline(always)]
    pub(crate) fn prefetch(&self, row: usize) {
        prefetch_lines::<i32>(cast_slice(&self.segments[row * self.stride..][..self.stride]));
    }
}

/// The inner loop of one level.
pub(super) trait Kernel: Copy {
    /// Whether the sums of eight rows fit the registers. Those of four always do.
    const HOLDS_EIGHT: bool;

    fn times<const R: usize>(self, rows: [&[Segment]; R], product: &Product<'_>, out: &mut [Dots; R]);
}

/// The operands of a [`Kernel`].
#[derive(Default)]
pub(crate) struct Product<'a> {
    pub(crate) segments: &'a [Segment],
    pub(crate) stride: usize,
    pub(crate) list: &'a [u32],
    pub(crate) upcoming: &'a [u32],
    pub(crate) panel: &'a [[i32; PANEL]],
    pub(crate) ahead: usize,
    /// Whether only the first eight lanes are needed.
    #[cfg_attr(not(target_arch = "x86_64"), expect(dead_code, reason = "only AVX2 gains from it"))]
    pub(crate) is_half: bool,
}

impl Product<'_> {
    /// Writes the products of each listed row.
    pub(crate) fn multiply(&self, level: Level, out: &mut [Dots]) {
        #[cfg(target_arch = "x86_64")]
        x86::multiply(level, self, out);
        #[cfg(target_arch = "aarch64")]
        arm::multiply(level, self, out);
    }

    /// Starts loading one of the upcoming rows, if there are enough.
    #[inline(always)]
    fn prefetch(&self, at: usize) {
        if let Some(&row) = self.upcoming.get(at) {
            let bytes = self.stride * size_of::<Segment>();
            for line in 0..=bytes / 64 {
                prefetch(self.segments, row as usize * bytes + 64 * line);
            }
        }
    }

    #[inline(always)]
    pub(super) fn run<K: Kernel>(&self, kernel: K, out: &mut [Dots]) {
        let mut first = 0;
        while first < self.list.len() {
            first += match self.list.len() - first {
                8.. if K::HOLDS_EIGHT => self.rows::<K, 8>(kernel, first, out),
                1 => self.rows::<K, 1>(kernel, first, out),
                2 => self.rows::<K, 2>(kernel, first, out),
                // No single row is left over, since it has more loads than products.
                3 | 5 | 6 => self.rows::<K, 3>(kernel, first, out),
                _ => self.rows::<K, 4>(kernel, first, out),
            };
        }
    }

    /// Multiplies `R` rows of the list from `first` on, and returns `R`.
    #[inline(always)]
    fn rows<K: Kernel, const R: usize>(&self, kernel: K, first: usize, out: &mut [Dots]) -> usize {
        let mut rows: [&[Segment]; R] = [&[]; R];
        for (row, &number) in rows.iter_mut().zip(&self.list[first..][..R]) {
            *row = &self.segments[number as usize * self.stride..][..self.stride];
        }

        let upcoming = self.upcoming.get(first..first + R).unwrap_or_default();
        let mut ahead = self.ahead;
        match upcoming.first().zip(upcoming.last()) {
            // The kernel prefetches a panel's worth of bytes as it goes, which a burst before it would hold up.
            Some((&next, &last)) if last - next < PANEL as u32 - 2 => {
                let next_row = self.segments[next as usize * self.stride..].as_ptr();
                ahead = next_row.addr().wrapping_sub(self.panel.as_ptr().addr());
            }
            _ => {
                for at in first..first + upcoming.len() {
                    self.prefetch(at);
                }
            }
        }

        kernel.times(rows, &Product { ahead, ..*self }, &mut out[first..].as_chunks_mut().0[0]);
        R
    }
}
