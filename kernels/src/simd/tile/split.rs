//! Tile products without VNNI, on bytes that need no widening.
//!
//! `pmaddubsw` multiplies unsigned by signed bytes and adds pairs in 16 bits with saturation. It makes four products in
//! three instructions, where [`widen`] takes four. A pair of codes with |a + b| ≤ 128 cannot saturate, because
//! 255 · 128 < 2¹⁵, and quantised rows have few others. So each block is [`Split`] once into such pairs and a sparse
//! rest, whose products are added afterwards.
//!
//! Likewise two such pairs can be added in 16 bits if their positive codes sum to at most 128, and their negative ones
//! to at least −128. Rows of seven bits nearly always allow that, and eight products then take five instructions.

use super::{AHEAD, Block, Dots, SIDE, widen};
use crate::platform::aligned::AlignedBuf;
use crate::platform::prefetch::prefetch;
use crate::simd::IntegerSimd;

/// If more than one word in this many has a rest, widening is faster.
const WORDS_PER_REST: usize = 5;

/// If more than one word in this many has a rest, adding two words in 16 bits does not pay.
const WORDS_PER_REST_OF_TWO: usize = 16;

/// Bytes of four columns of a panel.
const QUAD_BYTES: usize = 4 * SIDE;

/// A block as the sum of two, neither of which can saturate.
#[derive(Debug)]
pub(super) struct Split {
    /// As [`Block::codes`].
    codes: AlignedBuf<i8>,
    /// By word and then by row, so that an addition rarely waits for the one before.
    rests: Vec<Rest>,
    /// Whether the products of two words may be added in 16 bits.
    adds_two_words: bool,
}

/// Four codes to be added to one word of one row.
#[derive(Debug, Clone, Copy)]
struct Rest {
    row: u8,
    /// Below 2¹⁵, as the dimension is below [`DIM_LIMIT`](super::DIM_LIMIT).
    word: u16,
    codes: i32,
}

impl Split {
    /// `None` if the rest is too dense to pay.
    fn of(block: Block<'_>) -> Option<Self> {
        let mut codes = AlignedBuf::<i8>::zeroed(block.codes.len());
        for (out, &[a, b]) in codes.as_chunks_mut().0.iter_mut().zip(block.codes.as_chunks().0) {
            // This lies between 0 and b.
            let kept = (i16::from(a) + i16::from(b)).clamp(-128, 128) - i16::from(a);
            *out = [a, kept as i8];
        }

        // First try the faster form, in which two words are added in 16 bits.
        let mut by_twos = codes.clone();
        for halves in by_twos.as_chunks_mut::<2>().0.as_chunks_mut::<4>().0 {
            let [a, b, c, d] = *halves;
            *halves = [a, b, addable_part(a, c), addable_part(b, d)];
        }
        if let Some(split) = Self::with_rests(block, by_twos, true) {
            return Some(split);
        }
        Self::with_rests(block, codes, false)
    }

    /// These codes, and what they lack of the block. `None` if the rests are too many, or one could saturate.
    fn with_rests(block: Block<'_>, codes: AlignedBuf<i8>, adds_two_words: bool) -> Option<Self> {
        let whole = block.codes.as_chunks::<4>().0;
        let kept = codes.as_chunks::<4>().0;
        let words = block.dim.div_ceil(4);
        let words_per_rest = if adds_two_words { WORDS_PER_REST_OF_TWO } else { WORDS_PER_REST };
        let max_rests = block.rows * words / words_per_rest;

        let mut rests = Vec::new();
        for word in 0..words {
            for row in 0..block.rows {
                let at = row * block.stride / 4 + word;
                if whole[at] != kept[at] {
                    let rest: [i8; 4] = std::array::from_fn(|i| whole[at][i] - kept[at][i]);
                    let saturates = |&[a, b]: &[i8; 2]| (i16::from(a) + i16::from(b)).abs() > 128;
                    if rests.len() == max_rests || rest.as_chunks().0.iter().any(saturates) {
                        return None;
                    }
                    rests.push(Rest { row: row as u8, word: word as u16, codes: bytemuck::cast(rest) });
                }
            }
        }
        Some(Self { codes, rests, adds_two_words })
    }
}

/// As much of the second pair as may be added to the first in 16 bits.
#[inline(always)]
fn addable_part(first: [i8; 2], second: [i8; 2]) -> [i8; 2] {
    let [a, b] = first.map(i16::from);
    let [c, d] = second.map(i16::from);
    let low = -128 - a.min(0) - b.min(0);
    let high = 128 - a.max(0) - b.max(0);
    let c = c.max(low).min(high);
    let d = d.max(low - c.min(0)).min(high - c.max(0));
    [c as i8, d as i8]
}

/// The products of a block with one panel.
#[inline(always)]
pub(super) fn times<S: IntegerSimd>(simd: S, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
    // A single row waits for memory either way.
    let split = if left.rows > 1 { left.split.get_or_init(|| Split::of(left)).as_ref() } else { None };
    let Some(Split { codes, rests, adds_two_words }) = split else {
        return widen::times(simd, left, panel, dots);
    };

    let columns = left.dim.next_multiple_of(if *adds_two_words { 8 } else { 4 });
    // Panels start on a cache line, so they can be read as vectors in place.
    let vectors: &[[S::Words; 2]] = bytemuck::cast_slice(&panel[..columns * SIDE]);
    // As many rows at a time as leave their sums in registers.
    match (S::LANES, adds_two_words) {
        (8, false) => in_steps::<S, 4, 1>(simd, Block { codes, ..left }, vectors, dots),
        (8, true) => in_steps::<S, 4, 2>(simd, Block { codes, ..left }, vectors, dots),
        (_, false) => in_steps::<S, 8, 1>(simd, Block { codes, ..left }, vectors, dots),
        (_, true) => in_steps::<S, 8, 2>(simd, Block { codes, ..left }, vectors, dots),
    }

    // Add the products of the sparse rest.
    let words: &[[i32; SIDE]] = bytemuck::cast_slice(panel);
    for rest in rests {
        let dots = &mut dots[usize::from(rest.row) % SIDE];
        let lanes = &words[usize::from(rest.word)];
        for v in 0..SIDE / S::LANES {
            let sum = simd.dot4(simd.load(dots, v), simd.load(lanes, v), simd.splat(rest.codes));
            simd.store(dots, v, sum);
        }
    }
}

/// `R` rows at a time, a divisor of 32, and then the others: k-means tries about nine rows in each pass.
#[inline(always)]
fn in_steps<S: IntegerSimd, const R: usize, const W: usize>(
    simd: S,
    left: Block<'_>,
    vectors: &[[S::Words; 2]],
    dots: &mut Dots,
) {
    let steps = left.rows.div_ceil(R);
    let bytes = size_of_val(vectors);
    for (number, first) in (0..left.rows).step_by(R).enumerate() {
        // With few rows memory is the bottleneck, so every step fetches its share of the next panel.
        let ahead = if (2..=4).contains(&steps) {
            Prefetch { start: bytes + number * bytes / steps, stride: QUAD_BYTES / steps }
        } else {
            Prefetch { start: AHEAD, stride: QUAD_BYTES }
        };
        match left.rows - first {
            1 => step::<S, 1, W>(simd, left, first, vectors, ahead, dots),
            2 => step::<S, 2, W>(simd, left, first, vectors, ahead, dots),
            3 => step::<S, 3, W>(simd, left, first, vectors, ahead, dots),
            _ => step::<S, R, W>(simd, left, first, vectors, ahead, dots),
        }
    }
}

/// What a step prefetches: `stride` bytes for each four columns, from `start` bytes after the beginning of the panel.
#[derive(Clone, Copy)]
struct Prefetch {
    start: usize,
    stride: usize,
}

/// `R` rows from `first` on, with two vectors of `W` words of the panel at a time. Rows after the last are the block's
/// padding.
#[inline(always)]
#[expect(clippy::needless_range_loop, reason = "indices of registers")]
fn step<S: IntegerSimd, const R: usize, const W: usize>(
    simd: S,
    left: Block<'_>,
    first: usize,
    vectors: &[[S::Words; 2]],
    ahead: Prefetch,
    dots: &mut Dots,
) {
    let parts = SIDE / (2 * S::LANES);
    let steps = vectors.chunks_exact(W * parts);
    let rows = left.words::<[i32; W], R>(first, steps.len());

    for part in 0..parts {
        let mut sums = [[simd.zero(); 2]; R];
        for r in 0..R {
            sums[r] = [simd.load(&left.starts[first + r], 0); 2];
        }

        let mut prefetch_at = ahead.start + part * ahead.stride / 2;
        for (q, quads) in (0..steps.len()).zip(steps.clone()) {
            let mut panel = [[simd.zero(); 2]; W];
            for w in 0..W {
                panel[w] = quads[w * parts + part];
                prefetch(&vectors[0], prefetch_at);
                if S::LANES == 16 {
                    prefetch(&vectors[0], prefetch_at + ahead.stride / 2);
                }
                prefetch_at += ahead.stride;
            }
            for r in 0..R {
                for v in 0..2 {
                    let mut partial = simd.start_partial(sums[r][v]);
                    for w in 0..W {
                        partial = simd.add_products(partial, panel[w][v], simd.splat(rows[r][q][w]));
                    }
                    sums[r][v] = simd.finish_partial(sums[r][v], partial);
                }
            }
        }

        for r in 0..R {
            for v in 0..2 {
                simd.store(&mut dots[first + r], 2 * part + v, sums[r][v]);
            }
        }
    }
}
