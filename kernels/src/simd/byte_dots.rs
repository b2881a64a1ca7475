//! Dot products of one vector of int8 values with four scattered rows of bytes or nibbles.
//!
//! No sum saturates, so they are exact at every level. Nibbles need vectors of at most eight lanes, as
//! [`with_narrow_integers!`](super::with_narrow_integers) gives them.

use super::IntegerSimd;
use crate::platform::prefetch::prefetch;

/// The greatest magnitude of a byte. `vpmaddubsw` adds two products of at most 180 × 90, which fits 16 bits.
pub(crate) const MAX_BYTE: i8 = 90;

/// 64 components from −[`MAX_BYTE`] to [`MAX_BYTE`].
pub(crate) type ByteBlock = [i8; 64];
/// 64 components from 0 to 15. Byte j holds component j in its low half, and component 32 + j in its high half.
pub(crate) type NibbleBlock = [u8; 32];

/// The product of the query with four rows of a matrix. Meanwhile it prefetches the `upcoming` ones.
#[inline(always)]
pub(crate) fn nibble_dots(
    simd: impl IntegerSimd,
    query: &[ByteBlock],
    matrix: &[NibbleBlock],
    rows: [u32; 4],
    upcoming: [u32; 4],
) -> [i32; 4] {
    let len = query.len();
    let row = |at: usize| &matrix[rows[at] as usize * len..][..len];
    let rows = [row(0), row(1), row(2), row(3)];
    let prefetch = |row: u32, offset: usize| prefetch(matrix, row as usize * 32 * len + offset);

    // Two blocks are a cache line, and their partial sums are at most 8 × 15 × 90.
    let mut sums = [simd.zero(); 4];
    for (line, query) in (0..len / 2).zip(query.as_chunks::<2>().0) {
        for r in 0..4 {
            prefetch(upcoming[r], 64 * line);
            let [first, second] = &rows[r].as_chunks::<2>().0[line];
            let partial = add_nibbles(simd, simd.start_partial(sums[r]), first, &query[0]);
            sums[r] = simd.finish_partial(sums[r], add_nibbles(simd, partial, second, &query[1]));
        }
    }
    if len % 2 == 1 {
        for r in 0..4 {
            prefetch(upcoming[r], 32 * (len - 1));
            let partial = add_nibbles(simd, simd.start_partial(sums[r]), &rows[r][len - 1], &query[len - 1]);
            sums[r] = simd.finish_partial(sums[r], partial);
        }
    }
    simd.sum_each(sums)
}

#[inline(always)]
fn add_nibbles<S: IntegerSimd>(
    simd: S,
    mut partial: S::Words,
    nibbles: &NibbleBlock,
    query: &ByteBlock,
) -> S::Words {
    const { assert!(S::LANES <= 8, "a block of nibbles fills a vector") };
    for v in 0..S::LINE_VECTORS / 2 {
        let [low, high] = simd.nibbles(simd.load(nibbles, v));
        partial = simd.add_products(partial, low, simd.load(&query[..32], v));
        partial = simd.add_products(partial, high, simd.load(&query[32..], v));
    }
    partial
}

/// The product of the query with each row, given the sum of each row's components.
#[inline(always)]
pub(crate) fn byte_dots<S: IntegerSimd>(
    simd: S,
    query: &[ByteBlock],
    rows: [&[ByteBlock]; 4],
    row_sums: [i32; 4],
) -> [i32; 4] {
    let len = query.len();
    let rows = [&rows[0][..len], &rows[1][..len], &rows[2][..len], &rows[3][..len]];
    let bias = if S::LEFT_IS_UNSIGNED { MAX_BYTE } else { 0 };

    let mut sums = [simd.zero(); 4];
    for block in 0..len {
        for v in 0..S::LINE_VECTORS {
            let left = simd.add_bytes(simd.load(&query[block], v), simd.splat(bytemuck::cast([bias; 4])));
            for r in 0..4 {
                sums[r] = simd.dot4(sums[r], left, simd.load(&rows[r][block], v));
            }
        }
    }

    let mut dots = simd.sum_each(sums);
    for (dot, sum) in dots.iter_mut().zip(row_sums) {
        *dot -= i32::from(bias) * sum;
    }
    dots
}

#[cfg(test)]
mod tests {
    use std::array::from_fn;

    use super::*;
    use crate::platform::isa::Level;
    use crate::simd::with_narrow_integers;

    #[test]
    fn every_level_is_exact_at_the_limits_and_between_them() {
        let patterns: [fn(usize) -> i32; 4] =
            [|_| 180, |_| 0, |at| i32::from((at * at % 181) as u8), |at| i32::from((at % 7) as u8)];
        for (len, pattern) in [1, 2, 3, 13, 1_024].into_iter().flat_map(|len| patterns.map(|p| (len, p))) {
            let bytes = |of: fn(usize) -> i32| -> Vec<ByteBlock> {
                (0..len).map(|block| from_fn(|at| (of(64 * block + at) - 90) as i8)).collect()
            };
            let nibble = |of: fn(usize) -> i32, at: usize| of(at) / 12;
            let nibbles = |of: fn(usize) -> i32| -> Vec<NibbleBlock> {
                let pair = |at: usize| (nibble(of, at) | nibble(of, at + 32) << 4) as u8;
                (0..len).map(|block| from_fn(|at| pair(64 * block + at))).collect()
            };
            let expected = [
                patterns.map(|row| (0..64 * len).map(|at| nibble(row, at) * (pattern(at) - 90)).sum::<i32>()),
                patterns.map(|row| (0..64 * len).map(|at| (row(at) - 90) * (pattern(at) - 90)).sum::<i32>()),
            ];
            let sums = patterns.map(|row| (0..64 * len).map(|at| row(at) - 90).sum());
            let query = bytes(pattern);
            let nibbles = patterns.map(nibbles).concat();
            let bytes = patterns.map(bytes);
            let bytes = bytes.each_ref().map(Vec::as_slice);
            for level in Level::all().map(Some).chain([None]) {
                let found = with_narrow_integers!(level, |simd| {
                    [
                        nibble_dots(simd, &query, &nibbles, [0, 1, 2, 3], [9; 4]),
                        byte_dots(simd, &query, bytes, sums),
                    ]
                });
                assert_eq!(found, expected, "{len} blocks, {level:?}");
            }
        }
    }
}
