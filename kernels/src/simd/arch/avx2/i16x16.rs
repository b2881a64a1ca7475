//! Sixteen i16 lanes in one register.

use bytemuck::cast;

use crate::simd::i16x16::{I16x16, binary};

impl I16x16 for pulp::x86::V3 {
    type Vector = std::arch::x86_64::__m256i;

    binary! { |simd, a, b|
        wrapping_add: simd.avx2._mm256_add_epi16(a, b),
        saturating_add: simd.avx2._mm256_adds_epi16(a, b),
        mul_q15: simd.avx2._mm256_mulhrs_epi16(a, b),
        and: simd.avx2._mm256_and_si256(a, b),
        max: simd.avx2._mm256_max_epi16(a, b),
    }

    #[inline(always)]
    fn compiled<T>(self, work: impl FnOnce() -> T) -> T {
        self.vectorize(work)
    }

    #[inline(always)]
    fn splat(self, value: i16) -> Self::Vector {
        self.avx._mm256_set1_epi16(value)
    }

    #[inline(always)]
    fn shift_left_8(self, a: Self::Vector) -> Self::Vector {
        self.avx2._mm256_slli_epi16::<8>(a)
    }

    #[inline(always)]
    fn greatest(self, a: Self::Vector) -> i16 {
        let [low, high] = cast::<_, [_; 2]>(a);
        // Flipping the 15 low bits turns the greatest signed number into the least unsigned one.
        let flipped = self.sse2._mm_xor_si128(self.sse2._mm_max_epi16(low, high), cast([i16::MAX; 8]));
        self.sse2._mm_cvtsi128_si32(self.sse4_1._mm_minpos_epu16(flipped)) as i16 ^ i16::MAX
    }

    #[inline(always)]
    fn any_above(self, a: Self::Vector, limit: Self::Vector) -> bool {
        self.avx2._mm256_movemask_epi8(self.avx2._mm256_cmpgt_epi16(a, limit)) != 0
    }

    #[inline(always)]
    fn above(self, [a, b]: [Self::Vector; 2], limit: Self::Vector) -> u32 {
        let f = self.avx2;
        let bytes = f._mm256_packs_epi16(f._mm256_cmpgt_epi16(a, limit), f._mm256_cmpgt_epi16(b, limit));
        // Packing works in each half of a vector by itself.
        f._mm256_movemask_epi8(f._mm256_permute4x64_epi64::<0b11_01_10_00>(bytes)).cast_unsigned()
    }

    #[inline(always)]
    fn which_above(self, mut vectors: [Self::Vector; 8], limit: Self::Vector) -> u8 {
        for vector in &mut vectors {
            *vector = self.avx2._mm256_cmpgt_epi16(*vector, limit);
        }

        // Packing with saturation keeps a lane from becoming zero, until each vector has two bytes in each half.
        for len in [4, 2, 1] {
            for at in 0..len {
                vectors[at] = self.avx2._mm256_packs_epi16(vectors[2 * at], vectors[2 * at + 1]);
            }
        }

        let [low, high] = cast::<_, [_; 2]>(vectors[0]);
        let f = self.sse2;
        let is_zero = f._mm_cmpeq_epi16(f._mm_or_si128(low, high), f._mm_setzero_si128());
        !f._mm_movemask_epi8(f._mm_packs_epi16(is_zero, is_zero)) as u8
    }
}
