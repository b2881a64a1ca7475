//! Tile products without VNNI for rows whose codes lie in −64..=64.
//!
//! `pmaddubsw` multiplies unsigned by signed bytes and adds pairs in 16 bits with saturation. Here a pair is at most
//! 2 · 255 · 64 < 2¹⁵, so nothing saturates. Four products take three instructions, where full bytes take four.

use bytemuck::Zeroable;

use super::madd::{Madd, load, store};
use super::{Block, Dots, SIDE};

/// The products of a block with the first `dim` dimensions of one panel.
#[inline(always)]
pub(super) fn times<S: Madd>(simd: S, left: Block<'_>, panel: &[u8], dim: usize, dots: &mut Dots) {
    // Panels start on a cache line, so they can be read as vectors in place.
    let vectors: &[[S::Words; 2]] = bytemuck::cast_slice(&panel[..dim.next_multiple_of(4) * SIDE]);
    // As many rows at a time as leave their sums in registers.
    match S::LANES {
        8 => in_steps::<S, 4>(simd, left, vectors, dots),
        _ => in_steps::<S, 8>(simd, left, vectors, dots),
    }
}

/// `R` rows, a divisor of 32, with two vectors of the panel at a time. Rows after the last are the block's padding.
#[inline(always)]
#[expect(clippy::needless_range_loop, reason = "indices of registers")]
fn in_steps<S: Madd, const R: usize>(simd: S, left: Block<'_>, vectors: &[[S::Words; 2]], dots: &mut Dots) {
    let parts = SIDE / (2 * S::LANES);
    for (first, dots) in (0..left.rows).step_by(R).zip(dots.as_chunks_mut::<R>().0) {
        let rows = left.words::<R>(first, vectors.len() / parts);
        for part in 0..parts {
            let mut sums = [[S::Words::zeroed(); 2]; R];
            for r in 0..R {
                sums[r] = [load::<S>(&left.starts[first + r], 0); 2];
            }
            for (q, quad) in vectors.chunks_exact(parts).enumerate() {
                let panel = quad[part];
                for r in 0..R {
                    for v in 0..2 {
                        sums[r][v] = simd.dot4(sums[r][v], panel[v], rows[r][q]);
                    }
                }
            }
            for r in 0..R {
                for v in 0..2 {
                    store::<S>(&mut dots[r], 2 * part + v, sums[r][v]);
                }
            }
        }
    }
}
