//! Sixteen f32 lanes in one register.

#![expect(unsafe_code, reason = "masked loads exist only on pointers")]

use std::arch::x86_64::{
    __m512, __m512d, __mmask16, _CMP_LE_OQ, _mm256_maskz_loadu_ps, _mm512_maskz_loadu_ps,
};
use std::ops::{Add, BitAnd, BitOr, Mul, Sub};

use bytemuck::cast;
use pulp::x86::V4;

use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows, F32x8};
use crate::simd::floats::{F32x16, FloatSimd, Mask16};

#[derive(Clone, Copy)]
pub(crate) struct FloatVectors(pub(crate) V4);

#[derive(Clone, Copy)]
pub(crate) struct Floats(V4, __m512);

impl FloatSimd for FloatVectors {
    type Floats = Floats;
    type Mask = __mmask16;

    const SUMS: usize = 8;

    #[inline(always)]
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        self.0.vectorize(work)
    }

    #[inline(always)]
    fn cpu(self) -> Cpu {
        Cpu::of(Level::Avx512(self.0))
    }

    #[inline(always)]
    fn splat(self, value: f32) -> Floats {
        Floats(self.0, self.0.avx512f._mm512_set1_ps(value))
    }

    #[inline(always)]
    fn load(self, values: &[f32; 16]) -> Floats {
        Floats(self.0, cast(*values))
    }

    #[inline(always)]
    fn load_partial(self, values: &[f32]) -> Floats {
        let mask = (1_u32 << values.len().min(16)) - 1;
        // SAFETY: `self` proves AVX-512, and the mask selects only lanes inside the slice.
        Floats(self.0, unsafe { _mm512_maskz_loadu_ps(mask as u16, values.as_ptr()) })
    }

    #[inline(always)]
    fn convert(self, values: &[i32; 16]) -> Floats {
        Floats(self.0, self.0.avx512f._mm512_cvtepi32_ps(cast(*values)))
    }

    #[inline(always)]
    fn join(self, [low, high]: [F32x8; 2]) -> Floats {
        Floats(self.0, cast([low.to_array(), high.to_array()]))
    }

    #[inline(always)]
    fn mask(self, bits: u16) -> __mmask16 {
        bits
    }

    #[inline(always)]
    fn equal(self, values: &[u32; 16], other: u32) -> __mmask16 {
        let other = self.0.avx512f._mm512_set1_epi32(other.cast_signed());
        self.0.avx512f._mm512_cmpeq_epi32_mask(cast(*values), other)
    }

    #[inline(always)]
    fn ordered_sums<const IS_L2: bool>(
        self,
        a: &EightRows<'_>,
        b: &EightRows<'_>,
        next: &EightRows<'_>,
    ) -> [f64; 8] {
        let dim = a.dim.min(b.dim);
        let mut sums = self.0.avx512f._mm512_setzero_pd();
        for line in 0..dim / 16 {
            for row in &next.rows {
                prefetch(*row, 64 * line);
            }
            for half in 0..2 {
                // SAFETY: every row has `dim` values, so it has these eight.
                let terms = unsafe { self.terms::<IS_L2>(a, b, 16 * line + 8 * half, u8::MAX) };
                sums = self.add_in_order(sums, terms);
            }
        }

        // Zeros after the last column change no bit, because no sum is ever −0.
        for first in (dim / 16 * 16..dim).step_by(8) {
            for row in &next.rows {
                prefetch(*row, size_of::<f32>() * first);
            }
            let mask = u8::MAX >> (first + 8).saturating_sub(dim);
            // SAFETY: the mask selects the columns up to `dim`.
            sums = self.add_in_order(sums, unsafe { self.terms::<IS_L2>(a, b, first, mask) });
        }
        cast(sums)
    }
}

impl FloatVectors {
    /// For each pair of rows, the terms of those of the eight columns from `first` on that the mask selects.
    ///
    /// # Safety
    /// The rows must have these columns.
    #[inline(always)]
    unsafe fn terms<const IS_L2: bool>(
        self,
        a: &EightRows<'_>,
        b: &EightRows<'_>,
        first: usize,
        mask: u8,
    ) -> [__m512d; 8] {
        let f = self.0.avx512f;
        let mut terms = [f._mm512_setzero_pd(); 8];
        for (lane, term) in terms.iter_mut().enumerate() {
            // SAFETY: `self` proves AVX-512, and the caller vouches for the columns.
            let x =
                f._mm512_cvtps_pd(unsafe { _mm256_maskz_loadu_ps(mask, a.rows[lane].as_ptr().add(first)) });
            // SAFETY: as above.
            let y =
                f._mm512_cvtps_pd(unsafe { _mm256_maskz_loadu_ps(mask, b.rows[lane].as_ptr().add(first)) });
            let difference = f._mm512_sub_pd(x, y);
            *term = if IS_L2 { f._mm512_mul_pd(difference, difference) } else { f._mm512_mul_pd(x, y) };
        }
        terms
    }

    /// Transposes 8 × 8 terms, and adds the columns in ascending order.
    #[inline(always)]
    fn add_in_order(self, mut sums: __m512d, terms: [__m512d; 8]) -> __m512d {
        const EVEN_QUARTERS: i32 = 0b10_00_10_00;
        const ODD_QUARTERS: i32 = 0b11_01_11_01;

        let f = self.0.avx512f;
        let mut twos = terms;
        for (at, &[a, b]) in terms.as_chunks().0.iter().enumerate() {
            twos[at] = f._mm512_unpacklo_pd(a, b);
            twos[at + 4] = f._mm512_unpackhi_pd(a, b);
        }
        let mut fours = twos;
        for (at, &[a, b]) in twos.as_chunks().0.iter().enumerate() {
            fours[at] = f._mm512_shuffle_f64x2::<EVEN_QUARTERS>(a, b);
            fours[at + 4] = f._mm512_shuffle_f64x2::<ODD_QUARTERS>(a, b);
        }

        for &[a, b] in fours.as_chunks().0 {
            sums = f._mm512_add_pd(sums, f._mm512_shuffle_f64x2::<EVEN_QUARTERS>(a, b));
        }
        for &[a, b] in fours.as_chunks().0 {
            sums = f._mm512_add_pd(sums, f._mm512_shuffle_f64x2::<ODD_QUARTERS>(a, b));
        }
        sums
    }
}

impl F32x16 for Floats {
    type Mask = __mmask16;

    #[inline(always)]
    fn to_array(self) -> [f32; 16] {
        cast(self.1)
    }

    #[inline(always)]
    fn halves(self) -> [F32x8; 2] {
        FloatVectors(self.0).cpu().load_halves(&self.to_array())
    }

    #[inline(always)]
    fn mul_add(self, factor: Self, addend: Self) -> Self {
        Self(self.0, self.0.avx512f._mm512_fmadd_ps(self.1, factor.1, addend.1))
    }

    #[inline(always)]
    fn mul_sub(self, factor: Self, subtrahend: Self) -> Self {
        Self(self.0, self.0.avx512f._mm512_fmsub_ps(self.1, factor.1, subtrahend.1))
    }

    #[inline(always)]
    fn min(self, other: Self) -> Self {
        Self(self.0, self.0.avx512f._mm512_min_ps(self.1, other.1))
    }

    #[inline(always)]
    fn max(self, other: Self) -> Self {
        Self(self.0, self.0.avx512f._mm512_max_ps(self.1, other.1))
    }

    #[inline(always)]
    fn le(self, other: Self) -> __mmask16 {
        self.0.avx512f._mm512_cmp_ps_mask::<_CMP_LE_OQ>(self.1, other.1)
    }

    #[inline(always)]
    fn replace(self, mask: __mmask16, other: Self) -> Self {
        Self(self.0, self.0.avx512f._mm512_mask_blend_ps(mask, self.1, other.1))
    }

    #[inline(always)]
    fn without(self, mask: __mmask16) -> Self {
        self.replace(mask, FloatVectors(self.0).splat(f32::NAN))
    }
}

impl Mask16 for __mmask16 {
    #[inline(always)]
    fn bits(self) -> u32 {
        self.into()
    }

    #[inline(always)]
    fn any(self) -> bool {
        self != 0
    }
}

macro_rules! operators {
    ($($operator:ident::$method:ident = $instruction:ident;)*) => {$(
        impl $operator for Floats {
            type Output = Self;

            #[inline(always)]
            fn $method(self, other: Self) -> Self {
                Self(self.0, cast(self.0.avx512f.$instruction(cast(self.1), cast(other.1))))
            }
        }
    )*};
}

operators! {
    Add::add = _mm512_add_ps;
    Sub::sub = _mm512_sub_ps;
    Mul::mul = _mm512_mul_ps;
    BitAnd::bitand = _mm512_and_si512;
    BitOr::bitor = _mm512_or_si512;
}
