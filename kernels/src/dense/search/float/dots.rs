//! f32 dot products: one query along the dimension, or a bundle of queries side by side.
//!
//! Both are only filters. Their rounding error depends on the *depth*: the largest number of additions that any one
//! product passes through.

use pulp::Simd;

use crate::platform::prefetch::prefetch;

/// Queries of a bundle. Their components lie side by side, so one component of a row is multiplied with all of them.
pub(crate) const BUNDLE: usize = 32;
/// Dimensions that a bundle sums before it adds to the total: bounds the depth, and a bundle's slice stays in L1.
const CHUNK: usize = 128;

/// Components of a row that are widened at a time: whole vectors on every level.
const PART: usize = 16;
/// The prefetch distance in bytes. A block's streams are too short for the hardware to get ahead of them.
const AHEAD: usize = 2_048;

/// Prefetching speeds up a Zen 5, but slows down rows of f32 on a Zen 3, which has only AVX2.
const fn should_prefetch<S: Simd, T>() -> bool {
    const AVX2_LANES: usize = 8;

    S::F32_LANES != AVX2_LANES || size_of::<T>() < size_of::<f32>()
}

/// The depth of every sum in this file, for rows of `dim` components on `lanes` lanes.
pub(crate) fn depth(dim: usize, lanes: usize) -> usize {
    let bundle = dim.min(CHUNK) + dim.div_ceil(CHUNK);
    // One term of each vector and of the tail, log₂(lanes) ≤ 4 to add the lanes, and two to spare. A tail that
    // is summed by itself has fewer terms than a bundle's chunk.
    let row = dim / lanes + 1 + 2 + 4;
    bundle.max(row)
}

/// Σ xᵢ² of `R` rows, and their dot products with a query of their length, in one pass. `widen` gives the value of an
/// element, and must be `#[inline(always)]`.
#[inline(always)]
pub(crate) fn squares_and_dots<S: Simd, T: Copy, const R: usize>(
    simd: S,
    rows: [&[T]; R],
    widen: impl Fn(T) -> f32,
    query: &[f32],
) -> [(f32, f32); R] {
    let (parts, tail) = query.as_chunks::<PART>();
    let mut squares = [simd.splat_f32s(0.0); R];
    let mut dots = [simd.splat_f32s(0.0); R];
    let mut elements: [&[[T; PART]]; R] = [&[]; R];
    for r in 0..R {
        elements[r] = &rows[r].as_chunks().0[..parts.len()];
    }

    for k in 0..parts.len() {
        for r in 0..R {
            if should_prefetch::<S, T>() {
                prefetch(&elements[r][k], AHEAD);
            }
            let mut values = [0.0; PART];
            for i in 0..PART {
                values[i] = widen(elements[r][k][i]);
            }
            for (&x, &q) in S::as_simd_f32s(&values).0.iter().zip(S::as_simd_f32s(&parts[k]).0) {
                squares[r] = simd.mul_add_f32s(x, x, squares[r]);
                dots[r] = simd.mul_add_f32s(x, q, dots[r]);
            }
        }
    }

    let mut both = [(0.0, 0.0); R];
    for r in 0..R {
        let mut square = 0.0;
        let mut dot = 0.0;
        for (&element, &q) in rows[r][parts.len() * PART..].iter().zip(tail) {
            let x = widen(element);
            square = x.mul_add(x, square);
            dot = x.mul_add(q, dot);
        }
        both[r] = (square + simd.reduce_sum_f32s(squares[r]), dot + simd.reduce_sum_f32s(dots[r]));
    }
    both
}

/// Dot products of one query with `R` rows of its length.
#[inline(always)]
pub(crate) fn dots_of_rows<S: Simd, const R: usize>(simd: S, rows: [&[f32]; R], query: &[f32]) -> [f32; R] {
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
pub(crate) fn dots_of_bundle<S: Simd, const V: usize, const R: usize>(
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
