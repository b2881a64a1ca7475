//! Tile products without VNNI for rows that cannot be [split](super::split): bytes are widened to 16 bits.
//!
//! Even and odd bytes of each 32-bit word are taken apart, so two multiply-adds of 16-bit pairs make the
//! sum of four products. |pair| ≤ 2 · 255 · 128 fits a signed 32-bit lane. A few rows at a time are taken apart
//! beforehand, a vector at once, so that the inner loop only broadcasts them from memory.

use super::{Block, Dots, SIDE};
use crate::platform::prefetch::prefetch;
use crate::simd::IntegerSimd;

/// Words of a row that are taken apart at a time.
const SEGMENT: usize = 64;

/// The products of a block with one panel. Rows at a time: as many as leave their sums in registers.
#[inline(always)]
pub(super) fn times<S: IntegerSimd>(simd: S, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
    match (S::LANES, left.rows) {
        (8, 1) => in_steps::<S, 1, 4>(simd, left, panel, dots),
        (8, _) => in_steps::<S, 4, 2>(simd, left, panel, dots),
        (_, 1) => in_steps::<S, 1, 2>(simd, left, panel, dots),
        (_, _) => in_steps::<S, 8, 2>(simd, left, panel, dots),
    }
}

/// A segment of `R` rows: their even bytes, then their odd ones, two to a word.
#[repr(align(64))]
struct Widened<const R: usize>([[[i32; SEGMENT]; R]; 2]);

/// `R` rows, a divisor of 32, with `V` vectors of the panel at a time. Rows behind the last are the block's padding.
#[inline(always)]
fn in_steps<S: IntegerSimd, const R: usize, const V: usize>(
    simd: S,
    left: Block<'_>,
    panel: &[u8],
    dots: &mut Dots,
) {
    let quads: &[[i32; SIDE]] = bytemuck::cast_slice(panel);
    let mut widened = Widened([[[0; SEGMENT]; R]; 2]);
    for (first, dots) in (0..left.rows).step_by(R).zip(dots.as_chunks_mut::<R>().0) {
        for (dots, start) in dots.iter_mut().zip(&left.starts[first..]) {
            *dots = [start[0]; SIDE];
        }

        let rows = left.words::<i32, R>(first, quads.len());
        for (segment, quads) in quads.chunks(SEGMENT).enumerate() {
            for (r, row) in rows.iter().enumerate() {
                let words = row[segment * SEGMENT..][..quads.len()].chunks_exact(S::LANES);
                for (number, words) in words.enumerate() {
                    let [even, odd] = simd.widen_signed(simd.load(words, 0));
                    simd.store(&mut widened.0[0][r], number, even);
                    simd.store(&mut widened.0[1][r], number, odd);
                }
            }

            for part in 0..SIDE / (V * S::LANES) {
                add_products::<S, R, V>(simd, &widened, quads, part * V, dots);
            }
        }
    }
}

/// Adds the products of a segment to `V` vectors of each row of `dots`, from vector `first` on.
#[inline(always)]
#[expect(clippy::needless_range_loop, reason = "indices of registers")]
fn add_products<S: IntegerSimd, const R: usize, const V: usize>(
    simd: S,
    rows: &Widened<R>,
    quads: &[[i32; SIDE]],
    first: usize,
    dots: &mut [[i32; SIDE]; R],
) {
    let mut sums = [[simd.zero(); V]; R];
    for r in 0..R {
        for v in 0..V {
            sums[r][v] = simd.load(&dots[r], first + v);
        }
    }

    for (q, quad) in (0..SEGMENT).zip(quads) {
        for line in (first * S::LANES..(first + V) * S::LANES).step_by(16) {
            prefetch(&quad[line], super::AHEAD);
        }
        let mut panel = [[simd.zero(); 2]; V];
        for v in 0..V {
            panel[v] = simd.widen_unsigned(simd.load(quad, first + v));
        }
        for parity in 0..2 {
            for r in 0..R {
                for v in 0..V {
                    sums[r][v] = simd.dot2(sums[r][v], panel[v][parity], simd.splat(rows.0[parity][r][q]));
                }
            }
        }
    }

    for r in 0..R {
        for v in 0..V {
            simd.store(&mut dots[r], first + v, sums[r][v]);
        }
    }
}
