//! Tile products without VNNI, on bytes that need no widening.
//!
//! `pmaddubsw` multiplies unsigned by signed bytes and adds pairs in 16 bits with saturation. It makes four products in
//! three instructions, where [`narrow`] takes four. A pair of codes with |a + b| ≤ 128 cannot saturate, because
//! 255 · 128 < 2¹⁵, and quantised rows have few others. So each block is [`Split`] once into such pairs and a sparse rest,
//! whose products are added afterwards.

use bytemuck::Zeroable;

use super::madd::{Madd, load, store};
use super::{AHEAD, Block, Dots, SIDE, narrow};
use crate::platform::aligned::AlignedBuf;
use crate::simd::stream::prefetch;

/// If more than one word in this many has a rest, widening is faster.
const WORDS_PER_REST: usize = 5;

/// Bytes of four columns of a panel.
const QUAD_BYTES: usize = 4 * SIDE;

/// A block as the sum of two, neither of which can saturate.
#[derive(Debug)]
pub(super) struct Split {
    /// As [`Block::codes`].
    codes: AlignedBuf<i8>,
    /// By word and then by row, so that an addition rarely waits for the one before.
    rests: Vec<Rest>,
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
        let (whole, kept) = (block.codes.as_chunks::<4>().0, codes.as_chunks::<4>().0);
        let (words, mut rests) = (block.dim.div_ceil(4), Vec::new());
        for word in 0..words {
            for row in 0..block.rows {
                let at = row * block.stride / 4 + word;
                if whole[at] != kept[at] {
                    let rest: [i8; 4] = std::array::from_fn(|i| whole[at][i] - kept[at][i]);
                    rests.push(Rest { row: row as u8, word: word as u16, codes: bytemuck::cast(rest) });
                }
            }
        }
        (rests.len() * WORDS_PER_REST <= block.rows * words).then_some(Self { codes, rests })
    }
}

/// The arguments of [`times`], for a token's `vectorize`. As that is a call, the loops are compiled once for each level and
/// not for each sink. A closure might be compiled without the instruction set.
pub(super) struct Times<'a, S>(
    pub(super) S,
    pub(super) Block<'a>,
    pub(super) &'a [u8],
    pub(super) &'a mut Dots,
);

impl<S: Madd> pulp::NullaryFnOnce for Times<'_, S> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        times(self.0, self.1, self.2, self.3);
    }
}

/// The products of a block with one panel.
#[inline(always)]
pub(super) fn times<S: Madd>(simd: S, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
    // A single row waits for memory either way.
    let split = if left.rows > 1 { left.split.get_or_init(|| Split::of(left)).as_ref() } else { None };
    let Some(Split { codes, rests }) = split else { return narrow::times(simd, left, panel, dots) };
    // Panels start on a cache line, so they can be read as vectors in place.
    let vectors: &[[S::Words; 2]] = bytemuck::cast_slice(&panel[..left.dim.next_multiple_of(4) * SIDE]);
    // As many rows at a time as leave their sums in registers.
    match S::LANES {
        8 => in_steps::<S, 4>(simd, Block { codes, ..left }, vectors, dots),
        _ => in_steps::<S, 8>(simd, Block { codes, ..left }, vectors, dots),
    }
    let words: &[[i32; SIDE]] = bytemuck::cast_slice(panel);
    for rest in rests {
        let (dots, lanes) = (&mut dots[usize::from(rest.row) % SIDE], &words[usize::from(rest.word)]);
        for v in 0..SIDE / S::LANES {
            let sum = simd.dot4(load::<S>(dots, v), load::<S>(lanes, v), rest.codes);
            store::<S>(dots, v, sum);
        }
    }
}

/// `R` rows at a time, a divisor of 32, and then the others: k-means tries about nine rows in each pass.
#[inline(always)]
fn in_steps<S: Madd, const R: usize>(simd: S, left: Block<'_>, vectors: &[[S::Words; 2]], dots: &mut Dots) {
    let (steps, bytes) = (left.rows.div_ceil(R), size_of_val(vectors));
    for (number, first) in (0..left.rows).step_by(R).enumerate() {
        // With few rows memory sets the pace, so every step fetches its share of the next panel.
        let ahead = if (2..=4).contains(&steps) {
            Ahead { start: bytes + number * bytes / steps, pace: QUAD_BYTES / steps }
        } else {
            Ahead { start: AHEAD, pace: QUAD_BYTES }
        };
        match left.rows - first {
            1 => step::<S, 1>(simd, left, first, vectors, ahead, dots),
            2 => step::<S, 2>(simd, left, first, vectors, ahead, dots),
            3 => step::<S, 3>(simd, left, first, vectors, ahead, dots),
            _ => step::<S, R>(simd, left, first, vectors, ahead, dots),
        }
    }
}

/// What a step prefetches: `pace` bytes for each four columns, from `start` bytes after the beginning of the panel.
#[derive(Clone, Copy)]
struct Ahead {
    start: usize,
    pace: usize,
}

/// `R` rows from `first` on, with two vectors of the panel at a time. Rows after the last are the block's padding.
#[inline(always)]
#[expect(clippy::needless_range_loop, reason = "indices of registers")]
fn step<S: Madd, const R: usize>(
    simd: S,
    left: Block<'_>,
    first: usize,
    vectors: &[[S::Words; 2]],
    ahead: Ahead,
    dots: &mut Dots,
) {
    let parts = SIDE / (2 * S::LANES);
    let rows = left.words::<R>(first, vectors.len() / parts);
    for part in 0..parts {
        let mut sums = [[S::Words::zeroed(); 2]; R];
        for r in 0..R {
            sums[r] = [load::<S>(&left.starts[first + r], 0); 2];
        }
        let mut wanted = ahead.start + part * ahead.pace / 2;
        for (q, quad) in vectors.chunks_exact(parts).enumerate() {
            let panel = quad[part];
            prefetch(&vectors[0], wanted);
            if S::LANES == 16 {
                prefetch(&vectors[0], wanted + ahead.pace / 2);
            }
            wanted += ahead.pace;
            for r in 0..R {
                for v in 0..2 {
                    sums[r][v] = simd.dot4(sums[r][v], panel[v], rows[r][q]);
                }
            }
        }
        for r in 0..R {
            for v in 0..2 {
                store::<S>(&mut dots[first + r], 2 * part + v, sums[r][v]);
            }
        }
    }
}
