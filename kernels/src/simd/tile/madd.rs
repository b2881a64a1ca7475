//! Multiply-add of 16-bit pairs: the fastest exact product on x86-64 without VNNI, with twice the throughput of f32.

use std::arch::x86_64::{__m256i, __m512i};

use bytemuck::Pod;
use pulp::x86::{V3, V4};

/// A pair of 16-bit ones.
const TWO_ONES: i32 = 0x0001_0001;

/// The vector of this number among some words.
#[inline(always)]
pub(crate) fn load<S: Madd>(words: &[i32], vector: usize) -> S::Words {
    bytemuck::pod_read_unaligned(bytemuck::cast_slice(&words[vector * S::LANES..][..S::LANES]))
}

/// Writes what [`load`] reads.
#[inline(always)]
pub(crate) fn store<S: Madd>(words: &mut [i32], vector: usize, value: S::Words) {
    words[vector * S::LANES..][..S::LANES].copy_from_slice(bytemuck::cast_slice(&[value]));
}

/// A level that multiplies pairs of 16 bits.
pub(crate) trait Madd: Copy + Sync {
    type Words: Pod;
    const LANES: usize = size_of::<Self::Words>() / size_of::<i32>();

    /// The even and the odd bytes, each in 16 bits.
    fn split_unsigned(self, bytes: Self::Words) -> [Self::Words; 2];
    /// The same with their signs.
    fn split_signed(self, bytes: Self::Words) -> [Self::Words; 2];
    /// sum + the dot product of each pair with one pair, modulo 2³².
    fn dot2(self, sum: Self::Words, pairs: Self::Words, pair: i32) -> Self::Words;
    /// sum + the dot product of each four unsigned bytes with four signed ones, modulo 2³². Each pair of products must
    /// fit 16 bits.
    #[inline(always)]
    fn dot4(self, sum: Self::Words, quads: Self::Words, quad: i32) -> Self::Words {
        self.add_halves(sum, self.pairs(quads, quad))
    }

    /// The products of each four unsigned bytes with four signed ones, added in pairs to 16 bits with saturation.
    fn pairs(self, quads: Self::Words, quad: i32) -> Self::Words;

    /// Sums of 16 bits, modulo 2¹⁶.
    fn add_pairs(self, a: Self::Words, b: Self::Words) -> Self::Words;

    /// sum + both halves of each word, modulo 2³².
    #[inline(always)]
    fn add_halves(self, sum: Self::Words, pairs: Self::Words) -> Self::Words {
        self.dot2(sum, pairs, TWO_ONES)
    }
}

impl Madd for V3 {
    type Words = __m256i;

    #[inline(always)]
    fn split_unsigned(self, bytes: __m256i) -> [__m256i; 2] {
        let even = self.avx2._mm256_and_si256(bytes, self.avx._mm256_set1_epi16(0xFF));
        [even, self.avx2._mm256_srli_epi16::<8>(bytes)]
    }

    #[inline(always)]
    fn split_signed(self, bytes: __m256i) -> [__m256i; 2] {
        let raised = self.avx2._mm256_slli_epi16::<8>(bytes);
        [self.avx2._mm256_srai_epi16::<8>(raised), self.avx2._mm256_srai_epi16::<8>(bytes)]
    }

    #[inline(always)]
    fn dot2(self, sum: __m256i, pairs: __m256i, pair: i32) -> __m256i {
        let dots = self.avx2._mm256_madd_epi16(pairs, self.avx._mm256_set1_epi32(pair));
        self.avx2._mm256_add_epi32(sum, dots)
    }

    #[inline(always)]
    fn pairs(self, quads: __m256i, quad: i32) -> __m256i {
        self.avx2._mm256_maddubs_epi16(quads, self.avx._mm256_set1_epi32(quad))
    }

    #[inline(always)]
    fn add_pairs(self, a: __m256i, b: __m256i) -> __m256i {
        self.avx2._mm256_add_epi16(a, b)
    }
}

impl Madd for V4 {
    type Words = __m512i;

    #[inline(always)]
    fn split_unsigned(self, bytes: __m512i) -> [__m512i; 2] {
        let even = self.avx512f._mm512_and_si512(bytes, self.avx512f._mm512_set1_epi16(0xFF));
        [even, self.avx512bw._mm512_srli_epi16::<8>(bytes)]
    }

    #[inline(always)]
    fn split_signed(self, bytes: __m512i) -> [__m512i; 2] {
        let raised = self.avx512bw._mm512_slli_epi16::<8>(bytes);
        [self.avx512bw._mm512_srai_epi16::<8>(raised), self.avx512bw._mm512_srai_epi16::<8>(bytes)]
    }

    #[inline(always)]
    fn dot2(self, sum: __m512i, pairs: __m512i, pair: i32) -> __m512i {
        let dots = self.avx512bw._mm512_madd_epi16(pairs, self.avx512f._mm512_set1_epi32(pair));
        self.avx512f._mm512_add_epi32(sum, dots)
    }

    #[inline(always)]
    fn pairs(self, quads: __m512i, quad: i32) -> __m512i {
        self.avx512bw._mm512_maddubs_epi16(quads, self.avx512f._mm512_set1_epi32(quad))
    }

    #[inline(always)]
    fn add_pairs(self, a: __m512i, b: __m512i) -> __m512i {
        self.avx512bw._mm512_add_epi16(a, b)
    }
}

/// The lanes of AVX-512 in plain loops, so that its shapes are tested on any machine.
#[cfg(test)]
#[derive(Clone, Copy)]
pub(crate) struct Emulated;

#[cfg(test)]
impl Madd for Emulated {
    type Words = [i32; 16];

    fn split_unsigned(self, bytes: [i32; 16]) -> [[i32; 16]; 2] {
        [0, 8].map(|shift| bytes.map(|word| word >> shift & 0x00FF_00FF))
    }

    fn split_signed(self, bytes: [i32; 16]) -> [[i32; 16]; 2] {
        let halves: [i16; 32] = bytemuck::cast(bytes);
        [8, 0].map(|shift| bytemuck::cast(halves.map(|half| half << shift >> 8)))
    }

    fn dot2(self, sum: [i32; 16], pairs: [i32; 16], pair: i32) -> [i32; 16] {
        let dot = |a: i32| (a >> 16) * (pair >> 16) + (a << 16 >> 16) * (pair << 16 >> 16);
        std::array::from_fn(|lane| sum[lane].wrapping_add(dot(pairs[lane])))
    }

    fn pairs(self, quads: [i32; 16], quad: i32) -> [i32; 16] {
        let bytes: [[u8; 2]; 32] = bytemuck::cast(quads);
        let signed: [[i8; 2]; 2] = bytemuck::cast(quad);
        let product = |i: usize, j: usize| i16::from(bytes[i][j]) * i16::from(signed[i % 2][j]);
        let pairs: [i16; 32] = std::array::from_fn(|i| product(i, 0).saturating_add(product(i, 1)));
        bytemuck::cast(pairs)
    }

    fn add_pairs(self, a: [i32; 16], b: [i32; 16]) -> [i32; 16] {
        let [a, b]: [[i16; 32]; 2] = bytemuck::cast([a, b]);
        bytemuck::cast::<[i16; 32], _>(std::array::from_fn(|i| a[i].wrapping_add(b[i])))
    }
}
