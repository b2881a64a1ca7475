//! Tile products at the levels whose dot products take any bytes: VNNI, and those of Arm.

use bytemuck::cast_slice;

use super::{AHEAD, Block, Dots, SIDE};
use crate::platform::prefetch::prefetch;
use crate::simd::IntegerSimd;

/// The products of a block with one panel. The most rows at a time fill the registers with their sums and operands.
#[inline(always)]
pub(super) fn times<S: IntegerSimd>(simd: S, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
    let mut first = 0;
    while first < left.rows {
        let rows = left.rows - first;
        first += if const { S::LANES == 16 } {
            match rows {
                12.. => multiply::<S, 12, 2>(simd, left, panel, first, dots),
                8..12 => multiply::<S, 8, 2>(simd, left, panel, first, dots),
                4..8 => multiply::<S, 4, 2>(simd, left, panel, first, dots),
                _ => multiply::<S, 1, 2>(simd, left, panel, first, dots),
            }
        } else if const { S::LANES == 8 } {
            match rows {
                6 | 7 | 10.. => multiply::<S, 6, 2>(simd, left, panel, first, dots),
                4.. => multiply::<S, 4, 2>(simd, left, panel, first, dots),
                _ => multiply::<S, 1, 4>(simd, left, panel, first, dots),
            }
        } else {
            match rows {
                4.. => multiply::<S, 4, 4>(simd, left, panel, first, dots),
                _ => multiply::<S, 1, 8>(simd, left, panel, first, dots),
            }
        };
    }
}

/// The products of `R` rows from row `first` on, with `V` vectors of the panel at a time; returns `R`.
#[inline(always)]
#[expect(clippy::needless_range_loop, reason = "indices of registers")]
fn multiply<S: IntegerSimd, const R: usize, const V: usize>(
    simd: S,
    left: Block<'_>,
    panel: &[u8],
    first: usize,
    dots: &mut Dots,
) -> usize {
    let steps = cast_slice::<_, [i32; SIDE]>(panel).chunks_exact(S::STEP_WORDS);
    let rows = left.words::<S::Step, R>(first, steps.len());

    for part in 0..SIDE / (V * S::LANES) {
        let mut sums = [[simd.zero(); V]; R];
        for r in 0..R {
            sums[r] = [simd.splat(simd.bias_correction(left.starts[first + r][0])); V];
        }

        for (step, quads) in (0..steps.len()).zip(steps.clone()) {
            if R == 1 {
                // One row leaves the processor waiting for memory.
                for line in quads.as_flattened().as_chunks::<16>().0 {
                    prefetch(line, AHEAD);
                }
            }
            simd.add_step(
                &mut sums,
                rows,
                step,
                #[inline(always)]
                |word, v| simd.load(&quads[word], part * V + v),
            );
        }

        for r in 0..R {
            for v in 0..V {
                simd.store(&mut dots[first + r], part * V + v, sums[r][v]);
            }
        }
    }
    R
}
