//! Saturating sums in 32 bytes.

use std::arch::x86_64::__m256i;

use super::Avx2;
use crate::simd::{ByteSimd, IntegerSimd};

impl<const VNNI: bool> ByteSimd for Avx2<VNNI> {
    #[inline(always)]
    fn add_unless(self, sums: __m256i, term: __m256i, flags: __m256i, bit: usize) -> __m256i {
        // A shuffle gives 0 where the top bit of its index is set.
        let at_top = self.0.avx2._mm256_sllv_epi32(flags, self.splat((bit as u8).into()));
        self.0.avx2._mm256_adds_epu8(sums, self.0.avx2._mm256_shuffle_epi8(term, at_top))
    }

    #[inline(always)]
    fn min_bytes(self, a: __m256i, b: __m256i) -> __m256i {
        self.0.avx2._mm256_min_epu8(a, b)
    }

    #[inline(always)]
    fn max_bytes(self, a: __m256i, b: __m256i) -> __m256i {
        self.0.avx2._mm256_max_epu8(a, b)
    }

    #[inline(always)]
    fn bytes_at_most(self, a: __m256i, b: __m256i) -> u64 {
        let is_least = self.0.avx2._mm256_cmpeq_epi8(self.min_bytes(a, b), a);
        self.0.avx2._mm256_movemask_epi8(is_least).cast_unsigned().into()
    }
}
