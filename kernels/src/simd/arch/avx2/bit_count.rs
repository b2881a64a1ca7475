//! Counts bits by looking up each half byte (Muła, Kurz and Lemire, 2018).

use bytemuck::cast;

use super::Avx2;
use crate::simd::arch::portable::Portable;
use crate::simd::bit_count::{BitCounter, four_rows};

/// The most vectors whose counts can be added up in bytes: 31 · 8 < 256.
const MAX_VECTORS: usize = 31;

impl BitCounter for Avx2<false> {
    #[inline(always)]
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        self.0.vectorize(work)
    }

    #[inline(always)]
    fn count_four<const XOR: bool>(self, rows: &[u8], query: &[u8]) -> [u32; 4] {
        let (vectors, rest) = query.as_chunks::<32>();
        if !rest.is_empty() || vectors.len() > MAX_VECTORS {
            return Portable.count_four::<XOR>(rows, query);
        }

        let avx2 = self.0.avx2;
        let table = cast([[0_u8, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4]; 2]);
        let zero = cast([0_u8; 32]);
        let nibble_mask = cast([15_u8; 32]);
        let mut sums = [zero; 4];
        for (sum, row) in sums.iter_mut().zip(&four_rows(rows, query.len())) {
            for (&bits, &other) in row.as_chunks::<32>().0.iter().zip(vectors) {
                let bits = if XOR { avx2._mm256_xor_si256(cast(bits), cast(other)) } else { cast(bits) };
                for half in [bits, avx2._mm256_srli_epi16::<4>(bits)] {
                    let counts = avx2._mm256_shuffle_epi8(table, avx2._mm256_and_si256(half, nibble_mask));
                    *sum = avx2._mm256_add_epi8(*sum, counts);
                }
            }
            *sum = avx2._mm256_sad_epu8(*sum, zero);
        }

        // Each row has four partial sums. Add them up for all rows at once.
        let packed = avx2._mm256_packus_epi32(
            avx2._mm256_packus_epi32(sums[0], sums[1]),
            avx2._mm256_packus_epi32(sums[2], sums[3]),
        );
        let [low, high] = cast::<_, [_; 2]>(avx2._mm256_madd_epi16(packed, cast([1_i16; 16])));
        cast(self.0.sse2._mm_add_epi32(low, high))
    }
}
