//! f32 dot products: one query along the dimension, or a bundle of queries side by side.
//!
//! Both are filters. What matters of their rounding is the *depth*: the most additions any one product
//! passes through on its way into the sum.

use pulp::Simd;

use crate::simd::rounding::AHEAD;
use crate::simd::stream::prefetch;

/// Queries of a bundle. Their components lie side by side, so one component of a row meets all of them.
pub(super) const BUNDLE: usize = 32;
/// Dimensions that a bundle sums before it adds to the total: bounds the depth, and a bundle's slice stays in L1.
const CHUNK: usize = 128;

/// The depth of every sum in this file, for rows of `dim` components on `lanes` lanes.
pub(super) fn depth(dim: usize, lanes: usize) -> usize {
    let bundle = dim.min(CHUNK) + dim.div_ceil(CHUNK);
    // One term of each vector and of the tail, two steps to join four sums, log₂(lanes) ≤ 4 to add the lanes.
    let row = dim / lanes + 1 + 2 + 4;
    bundle.max(row)
}

/// Σ xᵢ² of a row.
#[inline(always)]
pub(super) fn squared_norm<S: Simd>(simd: S, row: &[f32]) -> f32 {
    let (vectors, tail) = S::as_simd_f32s(row);
    let tail = simd.partial_load_f32s(tail);
    let mut sums = [simd.mul_f32s(tail, tail); 4];
    sums[1..].fill(simd.splat_f32s(0.0));
    // Four sums at once: one alone would wait for each addition before the next.
    let (fours, rest) = vectors.as_chunks::<4>();
    for four in fours {
        for i in 0..4 {
            sums[i] = simd.mul_add_f32s(four[i], four[i], sums[i]);
        }
    }
    for &x in rest {
        sums[0] = simd.mul_add_f32s(x, x, sums[0]);
    }
    let [a, b, c, d] = sums;
    simd.reduce_sum_f32s(simd.add_f32s(simd.add_f32s(a, b), simd.add_f32s(c, d)))
}

/// Σ xᵢ² of a row that comes from memory, and its dot product with a query of its length, in one pass.
#[inline(always)]
pub(super) fn square_and_dot<S: Simd>(simd: S, row: &[f32], query: &[f32]) -> (f32, f32) {
    let ((vectors, tail), (query, query_tail)) = (S::as_simd_f32s(row), S::as_simd_f32s(query));
    let (mut squares, mut dots) = ([simd.splat_f32s(0.0); 2], [simd.splat_f32s(0.0); 2]);
    if !tail.is_empty() {
        let tail = simd.partial_load_f32s(tail);
        squares[0] = simd.mul_f32s(tail, tail);
        dots[0] = simd.mul_f32s(tail, simd.partial_load_f32s(query_tail));
    }
    let ((twos, rest), (query_twos, query_rest)) = (vectors.as_chunks::<2>(), query.as_chunks::<2>());
    for (x, q) in twos.iter().zip(query_twos) {
        prefetch(x, AHEAD);
        if S::F32_LANES == 16 {
            prefetch(&x[1], AHEAD);
        }
        for i in 0..2 {
            squares[i] = simd.mul_add_f32s(x[i], x[i], squares[i]);
            dots[i] = simd.mul_add_f32s(x[i], q[i], dots[i]);
        }
    }
    for (&x, &q) in rest.iter().zip(query_rest) {
        squares[0] = simd.mul_add_f32s(x, x, squares[0]);
        dots[0] = simd.mul_add_f32s(x, q, dots[0]);
    }
    (
        simd.reduce_sum_f32s(simd.add_f32s(squares[0], squares[1])),
        simd.reduce_sum_f32s(simd.add_f32s(dots[0], dots[1])),
    )
}

/// Dot products of one query with `R` rows of its length.
#[inline(always)]
pub(super) fn dots_of_rows<S: Simd, const R: usize>(simd: S, rows: [&[f32]; R], query: &[f32]) -> [f32; R] {
    let (query, query_tail) = S::as_simd_f32s(query);
    let query_tail = simd.partial_load_f32s(query_tail);
    let mut sums = [simd.splat_f32s(0.0); R];
    let mut vectors: [&[S::f32s]; R] = [&[]; R];
    // Loops, not closures: lane code inside a closure may be compiled without the level.
    for r in 0..R {
        let (row, tail) = S::as_simd_f32s(rows[r]);
        vectors[r] = &row[..query.len()];
        sums[r] = simd.mul_f32s(query_tail, simd.partial_load_f32s(tail));
    }
    for (k, &q) in query.iter().enumerate() {
        for r in 0..R {
            sums[r] = simd.mul_add_f32s(q, vectors[r][k], sums[r]);
        }
    }
    let mut dots = [0.0; R];
    for r in 0..R {
        dots[r] = simd.reduce_sum_f32s(sums[r]);
    }
    dots
}

/// Dot products of a bundle of queries (`bundle[k]` holds component k of each) with `R` rows.
/// `V` vectors of the level make a bundle.
#[inline(always)]
pub(super) fn dots_of_bundle<S: Simd, const V: usize, const R: usize>(
    simd: S,
    bundle: &[[f32; BUNDLE]],
    rows: [&[f32]; R],
) -> [[f32; BUNDLE]; R] {
    let mut dots = [[0.0; BUNDLE]; R];
    for (chunk, part) in bundle.chunks(CHUNK).enumerate() {
        let start = chunk * CHUNK;
        let rows = rows.map(|row| &row[start..start + part.len()]);
        let mut sums = [[simd.splat_f32s(0.0); V]; R];
        for (k, queries) in part.iter().enumerate() {
            let (queries, _) = S::as_simd_f32s(queries);
            for r in 0..R {
                let component = simd.splat_f32s(rows[r][k]);
                for v in 0..V {
                    sums[r][v] = simd.mul_add_f32s(component, queries[v], sums[r][v]);
                }
            }
        }
        for (dots, sums) in dots.iter_mut().zip(&sums) {
            let (dots, _) = S::as_mut_simd_f32s(dots);
            for (dot, &sum) in dots.iter_mut().zip(sums) {
                *dot = simd.add_f32s(*dot, sum);
            }
        }
    }
    dots
}
