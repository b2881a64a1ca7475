//! Vectors and matrices in 16-bit fixed point. Their products are exact, twice as fast as those of f32, and read half
//! as many bytes. Everything here has the same bits on every machine.

use bytemuck::{cast_slice, cast_slice_mut};

use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::integers::MAX_LINE_VECTORS;
use crate::simd::rounding::ROUNDER;
use crate::simd::{IntegerSimd, with_narrow_integers};

/// The length of a vector in steps. Its product with a matrix row of up to 2¹⁷ steps fits 32 bits.
const LENGTH: f32 = 16_000.0;
/// Shorter vectors count as 2⁻⁴⁰ long, so that nothing underflows. Nothing is known of those that are longer than 2⁵⁰.
pub(super) const MIN_LENGTH: f32 = 1.0 / (1u64 << 40) as f32;
const MAX_LENGTH: f32 = (1u64 << 50) as f32;
/// Rows of a matrix that lie side by side.
const LANES: usize = 32;
/// Vectors that share one pass over a matrix.
const PASS_VECTORS: usize = 64;
/// Prefetch distance, in bytes.
const AHEAD: usize = 2_048;

/// δ: rounding moves a vector of this many components by at most this share of its length.
pub(super) fn rounding(dim: usize) -> f32 {
    0.51 * (dim as f32).sqrt() / LENGTH
}

/// Σ aᵢbᵢ in f64.
#[inline(always)]
pub(super) fn dot(a: &[f32], b: &[f32]) -> f64 {
    let (a, a_rest) = a.as_chunks::<16>();
    let (b, b_rest) = b.as_chunks::<16>();
    let mut sums = [0.0; 16];
    for (a, b) in a.iter().zip(b) {
        for lane in 0..16 {
            sums[lane] += f64::from(a[lane]) * f64::from(b[lane]);
        }
    }
    let rest: f64 = a_rest.iter().zip(b_rest).map(|(&a, &b)| f64::from(a) * f64::from(b)).sum();
    sums.iter().sum::<f64>() + rest
}

/// A vector as `step` times integers.
pub(super) struct Fixed {
    /// Two components to a word.
    pub(super) pairs: Vec<i32>,
    pub(super) step: f32,
    /// The squared length before rounding. If that is out of range, it is infinite and the integers are zero.
    pub(super) square: f32,
}

impl Fixed {
    #[inline(always)]
    pub(super) fn new(values: &[f32]) -> Self {
        let square = dot(values, values) as f32;
        let mut pairs = vec![0; values.len().div_ceil(2)];
        if square > MAX_LENGTH * MAX_LENGTH {
            return Self { pairs, step: 0.0, square: f32::INFINITY };
        }

        let step = square.sqrt().max(MIN_LENGTH) / LENGTH;
        let inverse = step.recip();
        for (out, x) in cast_slice_mut::<_, i16>(&mut pairs).iter_mut().zip(values) {
            *out = (x * inverse + ROUNDER).to_bits() as i16;
        }
        Self { pairs, step, square }
    }
}

/// Rows of i16, as `[row / 32][column / 2][row % 32][column % 2]`, so that no sum crosses lanes.
#[derive(Debug)]
pub(crate) struct Matrix {
    /// Words of a row.
    pairs: usize,
    pub(crate) words: AlignedBuf<i32>,
}

impl Matrix {
    pub(crate) fn zeroed(rows: usize, dim: usize) -> Self {
        let pairs = dim.div_ceil(2);
        Self { pairs, words: AlignedBuf::zeroed(rows.next_multiple_of(LANES) * pairs) }
    }

    /// With the padding.
    pub(super) fn rows(&self) -> usize {
        self.words.len() / self.pairs
    }

    /// Takes as many of the `pairs` as a row has.
    pub(super) fn set_row(&mut self, row: usize, pairs: &[i32]) {
        let lines = &mut self.words.as_chunks_mut::<LANES>().0[row / LANES * self.pairs..][..self.pairs];
        for (line, &pair) in lines.iter_mut().zip(pairs) {
            line[row % LANES] = pair;
        }
    }

    /// A row times `step`, with a zero after it if its length is odd.
    pub(super) fn row(&self, row: usize, step: f32) -> Vec<f32> {
        let lines = &self.words.as_chunks::<LANES>().0[row / LANES * self.pairs..][..self.pairs];
        let pairs: Vec<i32> = lines.iter().map(|line| line[row % LANES]).collect();
        cast_slice::<_, i16>(&pairs).iter().map(|&x| f32::from(x) * step).collect()
    }

    /// The products of each vector with all [`rows`](Self::rows), times `step`. Each is off by three roundings.
    pub(super) fn times(&self, level: Level, step: f32, vectors: &[&Fixed]) -> Vec<Vec<f32>> {
        let mut products = vec![vec![0.0; self.rows()]; vectors.len()];
        with_narrow_integers!(level, |simd| {
            for (vectors, products) in vectors.chunks(PASS_VECTORS).zip(products.chunks_mut(PASS_VECTORS)) {
                for (at, lines) in cast_slice(&self.words).chunks_exact(self.pairs).enumerate() {
                    for (vectors, products) in vectors.chunks(2).zip(products.chunks_mut(2)) {
                        match *vectors {
                            [a, b] => multiply(simd, lines, step, [a, b], products, at),
                            _ => multiply(simd, lines, step, [vectors[0]], products, at),
                        }
                    }
                }
            }
        });
        products
    }
}

/// Writes the products of `N` vectors with the 32 rows from `32 · at` on.
#[inline(always)]
fn multiply<S: IntegerSimd, const N: usize>(
    simd: S,
    lines: &[[i32; LANES]],
    step: f32,
    vectors: [&Fixed; N],
    products: &mut [Vec<f32>],
    at: usize,
) {
    let pairs = vectors.map(|vector| &vector.pairs[..lines.len()]);
    let mut sums = [[simd.zero(); 2 * MAX_LINE_VECTORS]; N];
    for (column, line) in lines.iter().enumerate() {
        if N == 1 {
            prefetch(line, AHEAD);
            prefetch(line, AHEAD + 64);
        }
        for (sums, pairs) in sums.iter_mut().zip(pairs) {
            for (v, sum) in sums[..LANES / S::LANES].iter_mut().enumerate() {
                *sum = simd.dot2(*sum, simd.load(line, v), simd.splat(pairs[column]));
            }
        }
    }

    for n in 0..N {
        let sums: [i32; LANES] = cast_slice(&sums[n])[0];
        let step = step * vectors[n].step;
        for (out, &sum) in products[n][LANES * at..][..LANES].iter_mut().zip(&sums) {
            *out = sum as f32 * step;
        }
    }
}
