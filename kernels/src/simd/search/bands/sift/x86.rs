//! The forms of x86-64: `pmaddubsw` with sums that wrap at 16 bits, and `vpdpbusd` where there is VNNI.

use std::arch::x86_64::{__m256i, __m512i};

use pulp::NullaryFnOnce;
use pulp::x86::{V3, V4};

use super::{Form, Pass, Probe, Sieve, Sift};
use crate::platform::isa::Level;
use crate::simd::tile::madd::Madd;
use crate::simd::tile::vnni::Dpbusd;

/// Pairs of 16 bits that subtract both halves of a word, and only its low one.
const MINUS_BOTH: i32 = -1;
const MINUS_LOW: i32 = 0xFFFF;

pub(super) fn sift(level: Level, sieve: &mut Sieve, pass: Pass<'_>) -> usize {
    // Eight sums are in flight in either width.
    match level {
        Level::Avx2(simd) => simd.vectorize(Sift::<_, 2, 4> { form: Wrapping(simd), sieve, pass }),
        Level::Avx512(simd) => simd.vectorize(Sift::<_, 4, 2> { form: Wrapping(simd), sieve, pass }),
        Level::AvxVnni(simd, vnni) => fused::<_, _, 2, 4>(simd, vnni, sieve, pass),
        Level::CascadeLake(simd, vnni) => fused::<_, _, 4, 2>(simd, vnni, sieve, pass),
        Level::Avx512Vnni(simd, token) => fused::<_, _, 4, 2>(simd, token.vnni(), sieve, pass),
        Level::Amx(simd, amx) => fused::<_, _, 4, 2>(simd, amx.ice_lake().vnni(), sieve, pass),
    }
}

fn fused<S: Compare, D: Dpbusd<Words = S::Words>, const Q: usize, const V: usize>(
    simd: S,
    vnni: D,
    sieve: &mut Sieve,
    pass: Pass<'_>,
) -> usize {
    struct Into<'a, T>(T, &'a mut usize);

    impl<T: NullaryFnOnce<Output = usize>> NullaryFnOnce for Into<'_, T> {
        type Output = ();

        #[inline(always)]
        fn call(self) {
            *self.1 = self.0.call();
        }
    }

    let mut left = 0;
    vnni.run(Into(Sift::<_, Q, V> { form: Fused(simd, vnni), sieve, pass }, &mut left));
    left
}

trait Compare: Madd {
    fn splat(self, word: i32) -> Self::Words;

    /// By bits, the words whose low half is at most `limit`.
    fn at_most(self, words: Self::Words, limit: i32) -> u32;

    /// [`Form::near`], where `minus` says which halves of the sums count.
    #[inline(always)]
    fn near(self, (sums, minus): (Self::Words, i32), terms: Self::Words, probe: &Probe) -> u32 {
        let squares = self.dot2(self.splat(probe.term), terms, probe.factors);
        self.at_most(self.dot2(squares, sums, minus), probe.limit)
    }
}

impl Compare for V3 {
    #[inline(always)]
    fn splat(self, word: i32) -> __m256i {
        self.avx._mm256_set1_epi32(word)
    }

    #[inline(always)]
    fn at_most(self, words: __m256i, limit: i32) -> u32 {
        let low = self.avx2._mm256_and_si256(words, self.splat(0xFFFF));
        let above = self.avx2._mm256_cmpgt_epi32(low, self.splat(limit));
        self.avx._mm256_movemask_ps(bytemuck::cast(above)).cast_unsigned() ^ 0xFF
    }
}

impl Compare for V4 {
    #[inline(always)]
    fn splat(self, word: i32) -> __m512i {
        self.avx512f._mm512_set1_epi32(word)
    }

    #[inline(always)]
    fn at_most(self, words: __m512i, limit: i32) -> u32 {
        let low = self.avx512f._mm512_and_si512(words, self.splat(0xFFFF));
        self.avx512f._mm512_cmple_epi32_mask(low, self.splat(limit)).into()
    }
}

/// Each half of a word sums two of its four products.
#[derive(Clone, Copy)]
struct Wrapping<S>(S);

impl<S: Compare> Form for Wrapping<S> {
    type Vector = S::Words;

    #[inline(always)]
    fn add(self, sums: S::Words, rows: S::Words, quad: i32) -> S::Words {
        self.0.add_pairs(sums, self.0.pairs(rows, quad))
    }

    #[inline(always)]
    fn near(self, sums: S::Words, terms: S::Words, probe: &Probe) -> u32 {
        self.0.near((sums, MINUS_BOTH), terms, probe)
    }
}

/// A word is one sum.
#[derive(Clone, Copy)]
struct Fused<S, D>(S, D);

impl<S: Compare, D: Dpbusd<Words = S::Words>> Form for Fused<S, D> {
    type Vector = S::Words;

    #[inline(always)]
    fn add(self, sums: S::Words, rows: S::Words, quad: i32) -> S::Words {
        self.1.dot4(sums, rows, self.1.splat(quad))
    }

    #[inline(always)]
    fn near(self, sums: S::Words, terms: S::Words, probe: &Probe) -> u32 {
        self.0.near((sums, MINUS_LOW), terms, probe)
    }
}

#[cfg(test)]
pub(super) use models::MODELS;

/// The forms of AVX-512 in plain loops, so that they are tested on any machine.
#[cfg(test)]
mod models {
    use super::*;
    use crate::simd::tile::madd::Emulated;
    use crate::simd::tile::vnni::Model;

    type Sifter = fn(&mut Sieve, Pass<'_>) -> usize;

    pub(in super::super) const MODELS: [(&str, Sifter); 2] = [
        ("model of AVX-512", |sieve, pass| Sift::<_, 4, 2> { form: Wrapping(Emulated), sieve, pass }.call()),
        ("model of VNNI", |sieve, pass| fused::<_, _, 4, 2>(Emulated, Model::<16>, sieve, pass)),
    ];

    impl Compare for Emulated {
        fn splat(self, word: i32) -> [i32; 16] {
            [word; 16]
        }

        fn at_most(self, words: [i32; 16], limit: i32) -> u32 {
            (0..16).map(|lane| u32::from(words[lane] & 0xFFFF <= limit) << lane).sum()
        }
    }
}
