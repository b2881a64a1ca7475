//! The codes of prepared rows, in blocks of a fixed size that are the same in memory and in a file.
//!
//! A block holds the first band of its eight panels, then their second, and so on; then a [`Fine`] for each row; then
//! the fine codes, row by row. A search that stops after the first bands reads only the start of each block.

use std::sync::Arc;

use bytemuck::{Pod, Zeroable, cast_slice, cast_slice_mut};
use pulp::{Simd, WithSimd};

use super::projection::{Batch, CLIP, MAX_BANDS, Place, Projection, bands};
use super::sift::Band;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::rounding::{greatest_magnitude, round};
use crate::simd::tile::SIDE;
use crate::types::{Bytes, SearchRows};

/// Panels, and rows, of a block.
pub(super) const PANELS: usize = 8;
pub(crate) const BLOCK: usize = PANELS * SIDE;

/// For each band, the greatest [rounding](super::projection::Coded::rounding) of some rows.
pub(crate) type Rounding = [f32; MAX_BANDS];

/// Rows as codes, in the order of their *positions*.
#[derive(Debug)]
pub(crate) struct Codes {
    pub(crate) projection: Arc<Projection>,
    pub(crate) rounding: Rounding,
    /// Whole blocks, from a cache line on.
    pub(crate) blocks: Bytes,
}

/// A placed row is within `error` of `scale` times its fine codes.
#[derive(Debug, Clone, Copy, Zeroable, Pod)]
#[repr(C)]
pub(super) struct Fine {
    /// Negative for a row that [lacks a direction](super::projection::Placed::lacks_direction).
    pub(super) scale: f32,
    pub(super) error: f32,
}

/// The parts of a block.
#[derive(Clone, Copy)]
pub(super) struct Block<'a> {
    /// By band and panel.
    pub(super) bands: &'a [[Band; PANELS]],
    pub(super) fine: &'a [Fine],
    pub(super) fine_codes: &'a [i8],
}

impl Codes {
    /// The codes of a few `picked` rows.
    pub(super) fn of(
        level: Level,
        projection: &Arc<Projection>,
        (rows, picked): (SearchRows<'_>, &[u32]),
    ) -> Self {
        let mut blocks = AlignedBuf::zeroed(picked.len().div_ceil(BLOCK) * Self::block_bytes(rows.dim()));
        let rounding = Self::encode(level, projection, (rows, picked), &mut blocks);
        Self { projection: projection.clone(), rounding, blocks: Bytes::Memory(blocks) }
    }

    /// Bytes of a block.
    pub(crate) fn block_bytes(dim: usize) -> usize {
        band_bytes(dim) + BLOCK * (size_of::<Fine>() + dim.next_multiple_of(16))
    }

    /// The bytes of one block.
    pub(crate) fn stored(&self, block: usize) -> &[u8] {
        let len = Self::block_bytes(self.projection.dim());
        &self.blocks[block * len..][..len]
    }

    pub(super) fn block(&self, block: usize) -> Block<'_> {
        let (bands, rest) = self.stored(block).split_at(band_bytes(self.projection.dim()));
        let (fine, fine_codes) = rest.split_at(BLOCK * size_of::<Fine>());
        Block { bands: cast_slice(bands), fine: cast_slice(fine), fine_codes: cast_slice(fine_codes) }
    }

    /// Writes the blocks of the `picked` rows to bytes that start on a cache line.
    pub(crate) fn encode(
        level: Level,
        projection: &Projection,
        (rows, picked): (SearchRows<'_>, &[u32]),
        out: &mut [u8],
    ) -> Rounding {
        level.dispatch(Encode { level, projection, rows, picked, out })
    }

    /// The rounding of the rows of both.
    pub(crate) fn join(a: Rounding, b: Rounding) -> Rounding {
        std::array::from_fn(|band| a[band].max(b[band]))
    }
}

fn band_bytes(dim: usize) -> usize {
    bands(dim) * size_of::<[Band; PANELS]>()
}

struct Encode<'a> {
    level: Level,
    projection: &'a Projection,
    rows: SearchRows<'a>,
    picked: &'a [u32],
    out: &'a mut [u8],
}

impl WithSimd for Encode<'_> {
    type Output = Rounding;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Rounding {
        let Self { level, projection, rows, picked, out } = self;
        let (dim, stride) = (projection.dim(), projection.stride());
        let (mut batch, mut coded, mut rounding) = (Batch::new(projection), Vec::new(), Rounding::default());
        for (picked, out) in picked.chunks(BLOCK).zip(out.chunks_exact_mut(Codes::block_bytes(dim))) {
            let (bands, rest) = out.split_at_mut(band_bytes(dim));
            let (fine, fine_codes) = rest.split_at_mut(BLOCK * size_of::<Fine>());
            let (bands, fine) = (cast_slice_mut::<_, [Band; PANELS]>(bands), cast_slice_mut::<_, Fine>(fine));
            for (panel, picked) in picked.chunks(SIDE).enumerate() {
                Place { level, batch: &mut batch, rows, picked }.with_simd(simd);
                batch.rotate(simd);
                for lane in 0..picked.len() {
                    batch.code(simd, lane, &mut coded);
                    for ((band, coded), most) in bands.iter_mut().zip(&coded).zip(&mut rounding) {
                        let mut raised = coded.codes;
                        for code in &mut raised {
                            *code = code.wrapping_add(CLIP);
                        }
                        band[panel].set(lane, bytemuck::cast(raised), coded);
                        *most = most.max(coded.rounding);
                    }
                    let at = panel * SIDE + lane;
                    let codes = cast_slice_mut(&mut fine_codes[at * stride..][..stride]);
                    fine[at] = encode_fine(simd, &batch, lane, codes);
                }
            }
        }
        rounding
    }
}

/// # Error bound
/// Each rest is one fused operation, and the sum of their squares is off by a relative (dim + 32) · 2⁻²⁴ at most. Squares
/// that underflow, and a vector that is too short to be scaled, are less than 10⁻⁹ in length.
#[inline(always)]
fn encode_fine<S: Simd>(simd: S, batch: &Batch<'_>, at: usize, codes: &mut [i8]) -> Fine {
    let (placed, values) = (batch.placed[at], batch.values(at));
    if placed.lacks_direction {
        return Fine { scale: -1.0, error: 0.0 };
    }
    let greatest = greatest_magnitude(simd, values, 0).max(1e-12);
    let scale = greatest / 127.0;
    let rest = round(simd, values, (scale, 127.0 / greatest), codes).rest;
    Fine { scale, error: (rest.sqrt() + placed.error) * 1.001 + 1e-9 }
}
