//! Saturating sums in 64 bytes.

use std::arch::x86_64::__m512i;

use super::Avx512;
use crate::simd::ByteSimd;

impl<const VNNI: bool> ByteSimd for Avx512<VNNI> {
    #[inline(always)]
    fn add_unless(self, sums: __m512i, term: __m512i, flags: __m512i, bit: usize) -> __m512i {
        let is_clear = self.0.avx512bw._mm512_testn_epi8_mask(flags, self.splat_byte(0x80 >> bit));
        self.0.avx512bw._mm512_mask_adds_epu8(sums, is_clear, sums, term)
    }

    #[inline(always)]
    fn min_bytes(self, a: __m512i, b: __m512i) -> __m512i {
        self.0.avx512bw._mm512_min_epu8(a, b)
    }

    #[inline(always)]
    fn max_bytes(self, a: __m512i, b: __m512i) -> __m512i {
        self.0.avx512bw._mm512_max_epu8(a, b)
    }

    #[inline(always)]
    fn bytes_at_most(self, a: __m512i, b: __m512i) -> u64 {
        self.0.avx512bw._mm512_cmple_epu8_mask(a, b)
    }
}
