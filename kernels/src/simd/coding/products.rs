//! The exact products of listed rows with a panel. Four columns of a row are broadcast against the panel's lanes.

use bytemuck::cast_slice;

use super::coder::Segment;
use super::layout::{CodedRows, PANEL, Panels};
use crate::platform::isa::Level;
use crate::simd::stream::prefetch_lines;
use crate::simd::tile::{self, ByteRows, SIDE};

#[cfg(target_arch = "aarch64")]
mod arm;
#[cfg(target_arch = "x86_64")]
pub(super) mod x86;

/// The most rows of one product.
pub(in crate::simd) const BATCH: usize = SIDE;
/// With fewer rows a tile is too empty to repay copying them.
const MIN_TILE_ROWS: usize = 8;

/// The products of one row with a panel.
pub(super) type Dots = [i32; PANEL];

/// Multiplies batches of rows with panels, on one thread.
pub(in crate::simd) struct Multiplier<'a> {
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
    codes: Vec<i32>,
    dots: tile::Aligned,
    _configuration: tile::Prepared,
}

impl<'a> Multiplier<'a> {
    pub(crate) fn new(level: Level, panels: &'a Panels) -> Self {
        let tiles = panels.tiles.as_ref().map(|tiles| {
            let (rows, dots) = (ByteRows::zeroed(BATCH, tiles.dim()), tile::Aligned::default());
            Box::new(Tiles { rows, codes: Vec::new(), dots, _configuration: tile::prepare(level) })
        });
        Self { level, panels, ahead: 0, dots: [Dots::default(); BATCH], tiles }
    }

    /// For one pass over panels that are not in a cache.
    pub(crate) fn streaming(level: Level, panels: &'a Panels) -> Self {
        Self { ahead: 4096, ..Self::new(level, panels) }
    }

    /// The products of at most [`BATCH`] listed rows with a panel. `continues` says that the last call had the same
    /// rows and the panel before this one.
    pub(crate) fn times(&mut self, rows: &CodedRows, list: &[u32], panel: usize, continues: bool) -> &[Dots] {
        let (segments, stride, dots) = (&rows.segments[..], rows.stride, &mut self.dots[..list.len()]);
        if let (Some(tiles), Some(pairs), MIN_TILE_ROWS..) = (&mut self.tiles, &self.panels.tiles, list.len())
        {
            for (at, &row) in list.iter().enumerate().take_while(|_| !continues) {
                tiles.codes.clear();
                segments[row as usize * stride..][..stride]
                    .iter()
                    .for_each(|part| tiles.codes.extend(part.quads));
                tiles.rows.set(at, &cast_slice(&tiles.codes)[..pairs.dim()]);
            }
            if !continues || panel.is_multiple_of(2) {
                tiles.rows.block(0).times(self.level, pairs.panel(panel / 2), &mut tiles.dots.0);
            }
            dots.iter_mut().zip(&tiles.dots.0).for_each(|(out, both)| *out = cast_slice(both)[panel % 2]);
            return dots;
        }
        let product = Product { segments, stride, list, panel: self.panels.panel(panel), ahead: self.ahead };
        #[cfg(target_arch = "x86_64")]
        x86::multiply(self.level, &product, dots);
        #[cfg(target_arch = "aarch64")]
        arm::multiply(self.level, &product, dots);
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
pub(super) struct Product<'a> {
    pub(super) segments: &'a [Segment],
    pub(super) stride: usize,
    pub(super) list: &'a [u32],
    pub(super) panel: &'a [[i32; PANEL]],
    pub(super) ahead: usize,
}

impl Product<'_> {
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
        kernel.times(rows, self, &mut out[first..].as_chunks_mut().0[0]);
        R
    }
}
