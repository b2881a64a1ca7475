//! Dot products and shared positions of left rows with a block of right rows in the dense dimensions, from the tile and
//! the masks.

use pulp::Simd;

use super::CHUNK;
use super::index::ScanBlock;
use crate::platform::isa::Level;
use crate::simd::with_bit_counter;

/// Right rows whose counts are in registers at once.
const ROWS_IN_REGISTERS: usize = 32;

/// One chunk of dot products over the dense dimensions: Σ weight · column.
#[inline(always)]
pub(super) fn tile<S: Simd>(simd: S, dense: &[(u32, f32)], chunk: &[f32], dots: &mut [f32; CHUNK]) {
    // Eight sums keep two multipliers busy; of the widest vectors a chunk has only four.
    match S::F32_LANES {
        16 => tile_in_registers::<S, 4>(simd, dense, chunk, dots),
        _ => tile_in_registers::<S, 8>(simd, dense, chunk, dots),
    }
}

#[inline(always)]
fn tile_in_registers<S: Simd, const SUMS: usize>(
    simd: S,
    dense: &[(u32, f32)],
    chunk: &[f32],
    dots: &mut [f32; CHUNK],
) {
    let width = CHUNK / S::F32_LANES;
    let (columns, _) = S::as_simd_f32s(chunk);
    let (dots, _) = S::as_mut_simd_f32s(&mut dots[..]);

    for (part, dots) in dots.as_chunks_mut::<SUMS>().0.iter_mut().enumerate() {
        let mut sums = [simd.splat_f32s(0.0); SUMS];
        for &(place, weight) in dense {
            let weight = simd.splat_f32s(weight);
            let column = &columns[place as usize * width + part * SUMS..][..SUMS];
            for (sum, &value) in sums.iter_mut().zip(column) {
                *sum = simd.mul_add_f32s(weight, value, *sum);
            }
        }
        *dots = sums;
    }
}

/// Shared dense positions of several left rows with a block, from chunk `first` on.
///
/// The counts of each row stand `stride` apart.
pub(super) fn count_masks(
    level: Level,
    masks: &[&[u64]],
    block: &ScanBlock,
    first: usize,
    counts: &mut [u32],
) {
    with_bit_counter!(level, |_| count_shared_bits(masks, block, first, counts));
}

#[inline(always)]
fn count_shared_bits(masks: &[&[u64]], block: &ScanBlock, first: usize, counts: &mut [u32]) {
    let words = masks.first().map_or(1, |mask| mask.len());
    let stride = block.stride();

    for (number, chunk) in block.masks.chunks_exact(words * CHUNK).enumerate().skip(first) {
        let (chunk, _) = chunk.as_chunks::<CHUNK>();
        for (row, mask) in masks.iter().enumerate() {
            let counts = &mut counts[row * stride + number * CHUNK..][..CHUNK];
            for (half, counts) in counts.as_chunks_mut::<ROWS_IN_REGISTERS>().0.iter_mut().enumerate() {
                let mut sums = [0u64; ROWS_IN_REGISTERS];
                for (&word, right) in mask.iter().zip(chunk) {
                    let right = &right[half * ROWS_IN_REGISTERS..][..ROWS_IN_REGISTERS];
                    for lane in 0..ROWS_IN_REGISTERS {
                        sums[lane] += u64::from((word & right[lane]).count_ones());
                    }
                }
                for lane in 0..ROWS_IN_REGISTERS {
                    #[expect(clippy::cast_possible_truncation, reason = "at most the dense dimensions")]
                    {
                        counts[lane] = sums[lane] as u32;
                    }
                }
            }
        }
    }
}
