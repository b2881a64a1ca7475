//! Dot products of one vector of int8 values with four scattered rows of bytes or nibbles: in AVX2, and as plain loops
//! for every other level.
//!
//! Callers inline them into [`compiled_for`](crate::platform::isa::compiled_for). No sum saturates, so both versions
//! are exact.

#![cfg_attr(not(target_arch = "x86_64"), expect(unused_variables, reason = "only x86-64 has two versions"))]

#[cfg(target_arch = "x86_64")]
use std::arch::x86_64::__m256i;

#[cfg(target_arch = "x86_64")]
use bytemuck::cast;

use crate::platform::isa::Level;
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
    level: Option<Level>,
    query: &[ByteBlock],
    matrix: &[NibbleBlock],
    rows: [u32; 4],
    upcoming: [u32; 4],
) -> [i32; 4] {
    let len = query.len();
    let row = |at: usize| &matrix[rows[at] as usize * len..][..len];
    let rows = [row(0), row(1), row(2), row(3)];
    let prefetch = |row: u32, offset: usize| prefetch(matrix, row as usize * 32 * len + offset);

    #[cfg(target_arch = "x86_64")]
    if let Some(simd) = level.map(Level::avx2) {
        let avx2 = simd.avx2;
        let zero = simd.avx._mm256_setzero_si256();
        let mask = simd.avx._mm256_set1_epi8(15);
        let ones = simd.avx._mm256_set1_epi16(1);
        let mut sums = [zero; 4];
        let add = {
            #[inline(always)]
            |sum: __m256i, nibbles: NibbleBlock, query: ByteBlock| {
                let nibbles: __m256i = cast(nibbles);
                let [low, high]: [__m256i; 2] = cast(query);
                let shifted = avx2._mm256_srli_epi16::<4>(nibbles);
                let low = avx2._mm256_maddubs_epi16(avx2._mm256_and_si256(nibbles, mask), low);
                let high = avx2._mm256_maddubs_epi16(avx2._mm256_and_si256(shifted, mask), high);
                avx2._mm256_add_epi16(sum, avx2._mm256_add_epi16(low, high))
            }
        };

        // Two blocks are a cache line, and their sums are at most 8 × 15 × 90.
        for (line, query) in (0..len / 2).zip(query.as_chunks::<2>().0) {
            for ((sum, row), next) in sums.iter_mut().zip(rows).zip(upcoming) {
                prefetch(next, 64 * line);
                let [first, second] = row.as_chunks::<2>().0[line];
                let halves = add(add(zero, first, query[0]), second, query[1]);
                *sum = avx2._mm256_add_epi32(*sum, avx2._mm256_madd_epi16(halves, ones));
            }
        }
        if len % 2 == 1 {
            for ((sum, row), next) in sums.iter_mut().zip(rows).zip(upcoming) {
                prefetch(next, 32 * (len - 1));
                let halves = add(zero, row[len - 1], query[len - 1]);
                *sum = avx2._mm256_add_epi32(*sum, avx2._mm256_madd_epi16(halves, ones));
            }
        }
        return sum_each(simd, sums);
    }

    let mut sums = [0; 4];
    for ((sum, row), next) in sums.iter_mut().zip(rows).zip(upcoming) {
        for (block, (nibbles, query)) in row.iter().zip(query).enumerate() {
            prefetch(next, 32 * block);
            for ((&nibbles, &low), &high) in nibbles.iter().zip(&query[..32]).zip(&query[32..]) {
                let low_product = i16::from(nibbles & 15) * i16::from(low);
                let high_product = i16::from(nibbles >> 4) * i16::from(high);
                *sum += i32::from(low_product + high_product);
            }
        }
    }
    sums
}

/// The product of each row with the query, to whose components [`MAX_BYTE`] is added.
#[inline(always)]
pub(crate) fn biased_dots(level: Option<Level>, query: &[ByteBlock], rows: [&[ByteBlock]; 4]) -> [i32; 4] {
    let len = query.len();
    let rows = [&rows[0][..len], &rows[1][..len], &rows[2][..len], &rows[3][..len]];

    #[cfg(target_arch = "x86_64")]
    if let Some(simd) = level.map(Level::avx2) {
        let avx2 = simd.avx2;
        let mut sums = [simd.avx._mm256_setzero_si256(); 4];
        let bias = simd.avx._mm256_set1_epi8(MAX_BYTE);
        let ones = simd.avx._mm256_set1_epi16(1);
        for (block, &query) in query.iter().enumerate() {
            let [low, high]: [__m256i; 2] = cast(query);
            let query = [avx2._mm256_add_epi8(low, bias), avx2._mm256_add_epi8(high, bias)];
            for (sum, row) in sums.iter_mut().zip(rows) {
                for (query, bytes) in query.into_iter().zip(cast::<_, [__m256i; 2]>(row[block])) {
                    let pairs = avx2._mm256_maddubs_epi16(query, bytes);
                    *sum = avx2._mm256_add_epi32(*sum, avx2._mm256_madd_epi16(pairs, ones));
                }
            }
        }
        return sum_each(simd, sums);
    }

    let mut sums = [0; 4];
    for (sum, row) in sums.iter_mut().zip(rows) {
        for (&byte, &query) in row.as_flattened().iter().zip(query.as_flattened()) {
            *sum += i32::from(i16::from(byte) * (i16::from(query) + i16::from(MAX_BYTE)));
        }
    }
    sums
}

/// The sum of the lanes of each vector.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn sum_each(simd: pulp::x86::V3, [a, b, c, d]: [__m256i; 4]) -> [i32; 4] {
    let avx2 = simd.avx2;
    let halves = avx2._mm256_hadd_epi32(avx2._mm256_hadd_epi32(a, b), avx2._mm256_hadd_epi32(c, d));
    let [low, high] = cast(halves);
    cast(simd.sse2._mm_add_epi32(low, high))
}

#[cfg(test)]
mod tests {
    use std::array::from_fn;

    use super::*;
    use crate::platform::isa::compiled_for;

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
                patterns.map(|row| (0..64 * len).map(|at| (row(at) - 90) * pattern(at)).sum::<i32>()),
            ];
            let query = bytes(pattern);
            let nibbles = patterns.map(nibbles).concat();
            let bytes = patterns.map(bytes);
            let bytes = bytes.each_ref().map(Vec::as_slice);
            for level in Level::all().map(Some).chain([None]) {
                let both = || {
                    [
                        nibble_dots(level, &query, &nibbles, [0, 1, 2, 3], [9; 4]),
                        biased_dots(level, &query, bytes),
                    ]
                };
                assert_eq!(compiled_for(level, both), expected, "{len} blocks, {level:?}");
            }
        }
    }
}
