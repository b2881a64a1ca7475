//! Comparisons, permutations and f32 arithmetic on eight words.

use std::arch::x86_64::__m256i;

use bytemuck::cast;

use super::Avx2;
use crate::simd::f32x8::POSITIONS;
use crate::simd::{IntegerSimd, LaneSimd};

impl<const VNNI: bool> LaneSimd for Avx2<VNNI> {
    #[inline(always)]
    fn and(self, a: __m256i, b: __m256i) -> __m256i {
        self.0.avx2._mm256_and_si256(a, b)
    }

    #[inline(always)]
    fn min(self, a: __m256i, b: __m256i) -> __m256i {
        self.0.avx2._mm256_min_epi32(a, b)
    }

    #[inline(always)]
    fn max(self, a: __m256i, b: __m256i) -> __m256i {
        self.0.avx2._mm256_max_epi32(a, b)
    }

    #[inline(always)]
    fn greater_bits(self, a: __m256i, b: __m256i) -> u32 {
        self.0.avx._mm256_movemask_ps(cast(self.greater(a, b))).cast_unsigned()
    }

    #[inline(always)]
    fn select(self, mask: __m256i, set: __m256i, clear: __m256i) -> __m256i {
        self.0.avx2._mm256_blendv_epi8(clear, set, mask)
    }

    #[inline(always)]
    fn compress(self, words: __m256i, bits: u32) -> __m256i {
        self.0.avx2._mm256_permutevar8x32_epi32(words, cast(POSITIONS[bits as usize % 256]))
    }

    #[inline(always)]
    fn shift_in(self, before: __m256i, words: __m256i) -> __m256i {
        let middle = self.0.avx2._mm256_permute2x128_si256::<0x21>(before, words);
        self.0.avx2._mm256_alignr_epi8::<12>(words, middle)
    }

    #[inline(always)]
    fn transpose(self, quad: impl Fn(usize) -> [i32; 4]) -> [__m256i; 4] {
        let f = self.0.avx2;
        let mut rows = [self.zero(); 4];
        for (lane, row) in rows.iter_mut().enumerate() {
            *row = self.0.avx._mm256_set_m128i(cast(quad(lane + 4)), cast(quad(lane)));
        }

        // Transpose 4 × 4 words in each half.
        let [a, b, c, d] = rows;
        let low = [f._mm256_unpacklo_epi32(a, b), f._mm256_unpacklo_epi32(c, d)];
        let high = [f._mm256_unpackhi_epi32(a, b), f._mm256_unpackhi_epi32(c, d)];
        [
            f._mm256_unpacklo_epi64(low[0], low[1]),
            f._mm256_unpackhi_epi64(low[0], low[1]),
            f._mm256_unpacklo_epi64(high[0], high[1]),
            f._mm256_unpackhi_epi64(high[0], high[1]),
        ]
    }

    #[inline(always)]
    fn to_f32(self, integers: __m256i) -> __m256i {
        cast(self.0.avx._mm256_cvtepi32_ps(integers))
    }

    #[inline(always)]
    fn add_f32(self, a: __m256i, b: __m256i) -> __m256i {
        cast(self.0.avx._mm256_add_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn sub_f32(self, a: __m256i, b: __m256i) -> __m256i {
        cast(self.0.avx._mm256_sub_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn mul_f32(self, a: __m256i, b: __m256i) -> __m256i {
        cast(self.0.avx._mm256_mul_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn add_product_f32(self, sum: __m256i, a: __m256i, b: __m256i) -> __m256i {
        cast(self.0.fma._mm256_fmadd_ps(cast(a), cast(b), cast(sum)))
    }

    #[inline(always)]
    fn min_f32(self, a: __m256i, b: __m256i) -> __m256i {
        cast(self.0.avx._mm256_min_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn max_f32(self, a: __m256i, b: __m256i) -> __m256i {
        cast(self.0.avx._mm256_max_ps(cast(a), cast(b)))
    }
}
