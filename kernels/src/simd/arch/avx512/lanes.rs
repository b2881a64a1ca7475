//! Comparisons, permutations and f32 arithmetic on sixteen words.

use std::arch::x86_64::__m512i;

use bytemuck::cast;

use super::Avx512;
use crate::simd::{IntegerSimd, LaneSimd};

impl<const VNNI: bool> LaneSimd for Avx512<VNNI> {
    #[inline(always)]
    fn and(self, a: __m512i, b: __m512i) -> __m512i {
        self.0.avx512f._mm512_and_si512(a, b)
    }

    #[inline(always)]
    fn min(self, a: __m512i, b: __m512i) -> __m512i {
        self.0.avx512f._mm512_min_epi32(a, b)
    }

    #[inline(always)]
    fn max(self, a: __m512i, b: __m512i) -> __m512i {
        self.0.avx512f._mm512_max_epi32(a, b)
    }

    #[inline(always)]
    fn greater_bits(self, a: __m512i, b: __m512i) -> u32 {
        self.0.avx512f._mm512_cmpgt_epi32_mask(a, b).into()
    }

    #[inline(always)]
    fn select(self, mask: __m512i, set: __m512i, clear: __m512i) -> __m512i {
        // The compiler takes these bits from the comparison that made the mask.
        let bits = self.0.avx512f._mm512_cmpgt_epi32_mask(self.zero(), mask);
        self.0.avx512f._mm512_mask_blend_epi32(bits, clear, set)
    }

    #[inline(always)]
    fn compress(self, words: __m512i, bits: u32) -> __m512i {
        // On Zen 4 and 5, the form that fills with zeros waits for its destination.
        self.0.avx512f._mm512_mask_compress_epi32(words, bits as u16, words)
    }

    #[inline(always)]
    fn shift_in(self, before: __m512i, words: __m512i) -> __m512i {
        self.0.avx512f._mm512_alignr_epi32::<15>(words, before)
    }

    #[inline(always)]
    fn transpose(self, quad: impl Fn(usize) -> [i32; 4]) -> [__m512i; 4] {
        let f = self.0.avx512f;
        let mut rows = [self.zero(); 4];
        for (lane, row) in rows.iter_mut().enumerate() {
            *row = f._mm512_castsi128_si512(cast(quad(lane)));
            *row = f._mm512_inserti32x4::<1>(*row, cast(quad(lane + 4)));
            *row = f._mm512_inserti32x4::<2>(*row, cast(quad(lane + 8)));
            *row = f._mm512_inserti32x4::<3>(*row, cast(quad(lane + 12)));
        }

        // Transpose 4 × 4 words in each quarter.
        let [a, b, c, d] = rows;
        let low = [f._mm512_unpacklo_epi32(a, b), f._mm512_unpacklo_epi32(c, d)];
        let high = [f._mm512_unpackhi_epi32(a, b), f._mm512_unpackhi_epi32(c, d)];
        [
            f._mm512_unpacklo_epi64(low[0], low[1]),
            f._mm512_unpackhi_epi64(low[0], low[1]),
            f._mm512_unpacklo_epi64(high[0], high[1]),
            f._mm512_unpackhi_epi64(high[0], high[1]),
        ]
    }

    #[inline(always)]
    fn to_f32(self, integers: __m512i) -> __m512i {
        cast(self.0.avx512f._mm512_cvtepi32_ps(integers))
    }

    #[inline(always)]
    fn add_f32(self, a: __m512i, b: __m512i) -> __m512i {
        cast(self.0.avx512f._mm512_add_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn sub_f32(self, a: __m512i, b: __m512i) -> __m512i {
        cast(self.0.avx512f._mm512_sub_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn mul_f32(self, a: __m512i, b: __m512i) -> __m512i {
        cast(self.0.avx512f._mm512_mul_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn add_product_f32(self, sum: __m512i, a: __m512i, b: __m512i) -> __m512i {
        cast(self.0.avx512f._mm512_fmadd_ps(cast(a), cast(b), cast(sum)))
    }

    #[inline(always)]
    fn min_f32(self, a: __m512i, b: __m512i) -> __m512i {
        cast(self.0.avx512f._mm512_min_ps(cast(a), cast(b)))
    }

    #[inline(always)]
    fn max_f32(self, a: __m512i, b: __m512i) -> __m512i {
        cast(self.0.avx512f._mm512_max_ps(cast(a), cast(b)))
    }
}
