//! The compression function of FIPS 180-4, section 6.2.2, on vectors with one message in each lane.

use std::arch::x86_64::{__m128i, __m256i, __m512i};

use bytemuck::{Pod, cast};
use pulp::x86::{V3, V4};

use super::message::Block;

/// Section 5.3.3: the fractions of the square roots of the first eight primes.
pub(super) const INITIAL_STATE: [u32; 8] =
    [0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19];

/// Section 4.2.2: the fractions of the cube roots of the first 64 primes.
const ROUND_CONSTANTS: [[u32; 16]; 4] = {
    let mut constants = [[0; 16]; 4];
    let mut count = 0;
    let mut number = 2;
    while count < 64 {
        if is_prime(number) {
            constants[count / 16][count % 16] = cube_root_fraction(number);
            count += 1;
        }
        number += 1;
    }
    constants
};

/// For a number of at least 2.
const fn is_prime(number: u128) -> bool {
    let mut divisor = 2;
    while !number.is_multiple_of(divisor) {
        divisor += 1;
    }
    divisor == number
}

/// The first 32 bits of the fraction of a cube root: the low bits of the root of `number` · 2⁹⁶, found bit by bit.
const fn cube_root_fraction(number: u128) -> u32 {
    let mut root = 0_u128;
    let mut bit = 1 << 35;
    while bit > 0 {
        if (root + bit).pow(3) <= number << 96 {
            root += bit;
        }
        bit /= 2;
    }
    root as u32
}

/// Arithmetic on 32-bit words. The compiler fuses it into rotations and ternary logic where the level has them.
pub(super) trait Words: Copy {
    type Vector: Pod;

    fn splat(self, word: u32) -> Self::Vector;
    fn add(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    fn xor(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    fn and(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    fn shift_right(self, a: Self::Vector, bits: u32) -> Self::Vector;
    fn rotate_right(self, a: Self::Vector, bits: u32) -> Self::Vector;
}

/// A level with `N` words in a vector.
pub(super) trait Lanes<const N: usize>: Words {
    /// The sixteen big-endian words of the blocks, with a block in each lane.
    fn transpose(self, blocks: &[&Block; N]) -> [Self::Vector; 16];
    /// Runs an `#[inline(always)]` closure, compiled for the level.
    fn compiled(self, work: impl FnOnce());
}

/// Adds a block to the state in each lane.
pub(super) fn compress<L: Lanes<N>, const N: usize>(
    simd: L,
    states: &mut [[u32; N]; 8],
    blocks: &[&Block; N],
) {
    simd.compiled(
        #[inline(always)]
        || *states = cast(rounds(simd, cast(*states), simd.transpose(blocks))),
    );
}

#[inline(always)]
fn rounds<W: Words>(f: W, state: [W::Vector; 8], mut schedule: [W::Vector; 16]) -> [W::Vector; 8] {
    let mut working = state;
    // Sixteen rounds are spelled out, so that every index is a constant and the working variables stay in registers.
    macro_rules! sixteen {
        ($constants:expr, $extends:literal) => {
            sixteen!($constants, $extends, 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15)
        };
        ($constants:expr, $extends:literal, $($at:literal)*) => {{$(
            if $extends {
                schedule[$at] = next_word(f, &schedule, $at);
            }
            working = round(f, working, f.add(schedule[$at], f.splat($constants[$at])));
        )*}};
    }

    sixteen!(ROUND_CONSTANTS[0], false);
    for constants in &ROUND_CONSTANTS[1..] {
        sixteen!(constants, true);
    }

    for (word, before) in working.iter_mut().zip(state) {
        *word = f.add(*word, before);
    }
    working
}

/// The word of the schedule that replaces the one at `at`.
#[inline(always)]
fn next_word<W: Words>(f: W, schedule: &[W::Vector; 16], at: usize) -> W::Vector {
    let x = schedule[(at + 1) % 16];
    let y = schedule[(at + 14) % 16];
    let sigma0 = f.xor(f.xor(f.rotate_right(x, 7), f.rotate_right(x, 18)), f.shift_right(x, 3));
    let sigma1 = f.xor(f.xor(f.rotate_right(y, 17), f.rotate_right(y, 19)), f.shift_right(y, 10));
    f.add(f.add(schedule[at], schedule[(at + 9) % 16]), f.add(sigma0, sigma1))
}

#[inline(always)]
fn round<W: Words>(s: W, [a, b, c, d, e, f, g, h]: [W::Vector; 8], word: W::Vector) -> [W::Vector; 8] {
    let sum0 = s.xor(s.xor(s.rotate_right(a, 2), s.rotate_right(a, 13)), s.rotate_right(a, 22));
    let sum1 = s.xor(s.xor(s.rotate_right(e, 6), s.rotate_right(e, 11)), s.rotate_right(e, 25));
    let choice = s.xor(g, s.and(e, s.xor(f, g)));
    let majority = s.xor(b, s.and(s.xor(a, b), s.xor(b, c)));
    let first = s.add(s.add(s.add(h, word), choice), sum1);
    [s.add(first, s.add(sum0, majority)), a, b, c, s.add(d, first), e, f, g]
}

/// Methods of [`Words`] that are one expression each.
macro_rules! methods {
    (|$simd:pat_param, $a:ident, $b:ident| $($name:ident($second:ty): $result:expr,)*) => {
        #[inline(always)]
        fn splat(self, word: u32) -> Self::Vector {
            cast([word; size_of::<<Self as Words>::Vector>() / 4])
        }

        $(#[inline(always)]
        fn $name(self, $a: Self::Vector, $b: $second) -> Self::Vector {
            let $simd = self;
            $result
        })*
    };
}

impl Words for V3 {
    type Vector = __m256i;

    methods! { |simd, a, b|
        add(__m256i): simd.avx2._mm256_add_epi32(a, b),
        xor(__m256i): simd.avx2._mm256_xor_si256(a, b),
        and(__m256i): simd.avx2._mm256_and_si256(a, b),
        shift_right(u32): simd.avx2._mm256_srlv_epi32(a, simd.splat(b)),
        rotate_right(u32): simd.xor(simd.shift_right(a, b), simd.avx2._mm256_sllv_epi32(a, simd.splat(32 - b))),
    }
}

impl Words for V4 {
    type Vector = __m512i;

    methods! { |simd, a, b|
        add(__m512i): simd.avx512f._mm512_add_epi32(a, b),
        xor(__m512i): simd.avx512f._mm512_xor_si512(a, b),
        and(__m512i): simd.avx512f._mm512_and_si512(a, b),
        shift_right(u32): simd.avx512f._mm512_srlv_epi32(a, simd.splat(b)),
        rotate_right(u32): simd.avx512f._mm512_rorv_epi32(a, simd.splat(b)),
    }
}

impl Lanes<8> for V3 {
    #[inline(always)]
    fn transpose(self, blocks: &[&Block; 8]) -> [__m256i; 16] {
        let f = self.avx2;
        let big_endian = cast([[3_u8, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12]; 2]);
        let mut words = [self.splat(0); 16];
        for (quarter, words) in words.as_chunks_mut::<4>().0.iter_mut().enumerate() {
            // Four words of two blocks in each vector. What remains is a transposition of 4 × 4 in each half.
            let mut rows = [self.splat(0); 4];
            for (lane, row) in rows.iter_mut().enumerate() {
                let low: __m128i = cast(blocks[lane].as_chunks::<16>().0[quarter]);
                let high: __m128i = cast(blocks[lane + 4].as_chunks::<16>().0[quarter]);
                *row = f._mm256_shuffle_epi8(self.avx._mm256_set_m128i(high, low), big_endian);
            }

            let a = f._mm256_unpacklo_epi32(rows[0], rows[1]);
            let b = f._mm256_unpackhi_epi32(rows[0], rows[1]);
            let c = f._mm256_unpacklo_epi32(rows[2], rows[3]);
            let d = f._mm256_unpackhi_epi32(rows[2], rows[3]);
            *words = [
                f._mm256_unpacklo_epi64(a, c),
                f._mm256_unpackhi_epi64(a, c),
                f._mm256_unpacklo_epi64(b, d),
                f._mm256_unpackhi_epi64(b, d),
            ];
        }
        words
    }

    #[inline(always)]
    fn compiled(self, work: impl FnOnce()) {
        self.vectorize(work);
    }
}

impl Lanes<16> for V4 {
    #[inline(always)]
    fn transpose(self, blocks: &[&Block; 16]) -> [__m512i; 16] {
        let halves = blocks.as_chunks::<8>().0;
        let low = V3::transpose(*self, &halves[0]);
        let high = V3::transpose(*self, &halves[1]);
        let mut words = [self.splat(0); 16];
        for at in 0..16 {
            let low = self.avx512f._mm512_castsi256_si512(low[at]);
            words[at] = self.avx512f._mm512_inserti64x4::<1>(low, high[at]);
        }
        words
    }

    #[inline(always)]
    fn compiled(self, work: impl FnOnce()) {
        self.vectorize(work);
    }
}
