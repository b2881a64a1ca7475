//! Eight lanes in AVX2, which every level of x86-64 has.

#![expect(unsafe_code, reason = "masked loads exist only on pointers")]

use std::arch::x86_64::{__m256, __m256i, _CMP_LE_OQ, _mm_loadu_ps, _mm_maskload_ps, _mm256_maskload_ps};
use std::ops::{Add, BitAnd, BitOr, Mul, Sub};

use bytemuck::{cast, cast_slice, pod_read_unaligned};
use pulp::x86::V3;

use crate::platform::isa::Level;
use crate::simd::f32x8::EightRows;

/// Proof that this machine can compute with [`F32x8`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cpu(V3);

/// Eight f32 lanes. A comparison returns a mask, whose lanes have all bits set or none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct F32x8(V3, __m256);

/// A mask of the first `count` ≤ 8 lanes.
#[inline(always)]
fn first_lanes(count: usize) -> __m256i {
    static STEP: [i32; 16] = [-1, -1, -1, -1, -1, -1, -1, -1, 0, 0, 0, 0, 0, 0, 0, 0];
    pod_read_unaligned(cast_slice(&STEP[8 - count..][..8]))
}

impl Cpu {
    #[inline(always)]
    pub(crate) fn of(level: Level) -> Self {
        Self(level.avx2())
    }

    /// Runs code that is compiled for these vectors. The closure must be `#[inline(always)]`.
    #[inline(always)]
    pub(crate) fn run<T>(self, work: impl FnOnce() -> T) -> T {
        self.0.vectorize(work)
    }

    #[inline(always)]
    pub(crate) fn splat(self, value: f32) -> F32x8 {
        F32x8(self.0, self.0.avx._mm256_set1_ps(value))
    }

    #[inline(always)]
    pub(crate) fn load(self, values: &[f32; 8]) -> F32x8 {
        F32x8(self.0, cast(*values))
    }

    /// Up to eight values, followed by zeros.
    #[inline(always)]
    pub(crate) fn load_partial(self, values: &[f32]) -> F32x8 {
        // SAFETY: `self` proves AVX, and the mask selects only lanes inside the slice.
        F32x8(self.0, unsafe { _mm256_maskload_ps(values.as_ptr(), first_lanes(values.len().min(8))) })
    }

    /// The products, or squared differences, of eight pairs of rows, summed in f64 in ascending order over the whole
    /// quads of columns. The terms are transposed instead of the rows, so the pairs need not share a row.
    #[inline(always)]
    pub(in crate::simd) fn ordered_sums<const IS_L2: bool>(
        self,
        a: &EightRows<'_>,
        b: &EightRows<'_>,
        next: &EightRows<'_>,
    ) -> [f64; 8] {
        let f = self.0.avx;
        let mut sums = [f._mm256_setzero_pd(); 2];
        for quad in 0..a.dim.min(b.dim) / 4 {
            next.prefetch(quad);
            for (half, sum) in sums.iter_mut().enumerate() {
                let mut terms = [*sum; 4];
                for (lane, term) in terms.iter_mut().enumerate() {
                    let x = a.rows[4 * half + lane].as_ptr();
                    let y = b.rows[4 * half + lane].as_ptr();
                    // SAFETY: every row has `dim` values, so it has this quad.
                    let x = f._mm256_cvtps_pd(unsafe { _mm_loadu_ps(x.add(4 * quad)) });
                    // SAFETY: as above.
                    let y = f._mm256_cvtps_pd(unsafe { _mm_loadu_ps(y.add(4 * quad)) });
                    let difference = f._mm256_sub_pd(x, y);
                    *term =
                        if IS_L2 { f._mm256_mul_pd(difference, difference) } else { f._mm256_mul_pd(x, y) };
                }

                // Transpose 4 × 4 terms, and add the columns in ascending order.
                let even =
                    [f._mm256_unpacklo_pd(terms[0], terms[1]), f._mm256_unpacklo_pd(terms[2], terms[3])];
                let odd =
                    [f._mm256_unpackhi_pd(terms[0], terms[1]), f._mm256_unpackhi_pd(terms[2], terms[3])];
                *sum = f._mm256_add_pd(*sum, f._mm256_permute2f128_pd::<0x20>(even[0], even[1]));
                *sum = f._mm256_add_pd(*sum, f._mm256_permute2f128_pd::<0x20>(odd[0], odd[1]));
                *sum = f._mm256_add_pd(*sum, f._mm256_permute2f128_pd::<0x31>(even[0], even[1]));
                *sum = f._mm256_add_pd(*sum, f._mm256_permute2f128_pd::<0x31>(odd[0], odd[1]));
            }
        }
        cast(sums)
    }

    /// The nearest f32 of each integer.
    #[inline(always)]
    pub(crate) fn convert(self, values: &[i32; 8]) -> F32x8 {
        F32x8(self.0, self.0.avx._mm256_cvtepi32_ps(cast(*values)))
    }

    /// A mask of the values that equal `other`.
    #[inline(always)]
    pub(crate) fn equal(self, values: &[u32; 8], other: u32) -> F32x8 {
        let other = self.0.avx._mm256_set1_epi32(other.cast_signed());
        F32x8(self.0, cast(self.0.avx2._mm256_cmpeq_epi32(cast(*values), other)))
    }

    /// A mask of the lanes whose bits are set.
    #[inline(always)]
    pub(crate) fn mask(self, bits: u8) -> F32x8 {
        let lanes = cast([1, 2, 4, 8, 16, 32, 64, 128]);
        let own = self.0.avx2._mm256_and_si256(self.0.avx._mm256_set1_epi32(bits.into()), lanes);
        F32x8(self.0, cast(self.0.avx2._mm256_cmpeq_epi32(own, lanes)))
    }

    /// 32 integers from −128 to 127 as bytes, four to a word.
    #[inline(always)]
    pub(crate) fn pack(self, values: [[i32; 8]; 4]) -> [i32; 8] {
        let f = self.0.avx2;
        let [a, b, c, d] = cast::<_, [__m256i; 4]>(values);
        let bytes = f._mm256_packs_epi16(f._mm256_packs_epi32(a, b), f._mm256_packs_epi32(c, d));
        cast(f._mm256_permutevar8x32_epi32(bytes, cast([0, 4, 1, 5, 2, 6, 3, 7])))
    }

    /// Four columns of the rows, from column `4 · quad` on. Those beyond the last are zero.
    #[inline(always)]
    pub(crate) fn columns(self, rows: &EightRows<'_>, quad: usize) -> [F32x8; 4] {
        let f = self.0.avx;
        let first = 4 * quad;
        assert!(first < rows.dim);

        // Vector i holds the four values of row i in its low half, and those of row i + 4 in its high half.
        let mut halves = [f._mm256_setzero_ps(); 4];
        if rows.dim - first >= 4 {
            for (lane, out) in halves.iter_mut().enumerate() {
                let low = rows.rows[lane].as_ptr();
                let high = rows.rows[lane + 4].as_ptr();
                // SAFETY: every row has `dim` values, so four follow from `first` on.
                *out =
                    unsafe { f._mm256_set_m128(_mm_loadu_ps(high.add(first)), _mm_loadu_ps(low.add(first))) };
            }
        } else {
            let mask = f._mm256_castsi256_si128(first_lanes(rows.dim - first));
            for (lane, out) in halves.iter_mut().enumerate() {
                let low = rows.rows[lane].as_ptr();
                let high = rows.rows[lane + 4].as_ptr();
                // SAFETY: `self` proves AVX. Every row has `dim` values, and the mask selects those from `first` on.
                *out = unsafe {
                    f._mm256_set_m128(
                        _mm_maskload_ps(high.add(first), mask),
                        _mm_maskload_ps(low.add(first), mask),
                    )
                };
            }
        }

        // Transpose 4 × 4 values in each half.
        let [a, b, c, d] = halves;
        let low = [f._mm256_unpacklo_ps(a, b), f._mm256_unpacklo_ps(c, d)];
        let high = [f._mm256_unpackhi_ps(a, b), f._mm256_unpackhi_ps(c, d)];
        [
            F32x8(self.0, f._mm256_shuffle_ps::<0x44>(low[0], low[1])),
            F32x8(self.0, f._mm256_shuffle_ps::<0xEE>(low[0], low[1])),
            F32x8(self.0, f._mm256_shuffle_ps::<0x44>(high[0], high[1])),
            F32x8(self.0, f._mm256_shuffle_ps::<0xEE>(high[0], high[1])),
        ]
    }
}

impl F32x8 {
    #[inline(always)]
    pub(crate) fn to_array(self) -> [f32; 8] {
        cast(self.1)
    }

    /// From [`to_array`](Self::to_array), the compiler would gather the lanes of a transposed vector one by one.
    #[inline(always)]
    pub(crate) fn to_f64(self) -> [f64; 8] {
        let f = self.0.avx;
        let low = f._mm256_castps256_ps128(self.1);
        let high = f._mm256_extractf128_ps::<1>(self.1);
        cast([f._mm256_cvtps_pd(low), f._mm256_cvtps_pd(high)])
    }

    /// The nearest integers.
    #[inline(always)]
    pub(crate) fn round(self) -> [i32; 8] {
        cast(self.0.avx._mm256_cvtps_epi32(self.1))
    }

    /// `self · factor + addend`, rounded once.
    #[inline(always)]
    pub(crate) fn mul_add(self, factor: Self, addend: Self) -> Self {
        Self(self.0, self.0.fma._mm256_fmadd_ps(self.1, factor.1, addend.1))
    }

    /// `self · factor − subtrahend`, rounded once.
    #[inline(always)]
    pub(crate) fn mul_sub(self, factor: Self, subtrahend: Self) -> Self {
        Self(self.0, self.0.fma._mm256_fmsub_ps(self.1, factor.1, subtrahend.1))
    }

    /// The lesser lanes; those of `other` where `self` is NaN.
    #[inline(always)]
    pub(crate) fn min(self, other: Self) -> Self {
        Self(self.0, self.0.avx._mm256_min_ps(self.1, other.1))
    }

    /// The greater lanes; those of `other` where `self` is NaN.
    #[inline(always)]
    pub(crate) fn max(self, other: Self) -> Self {
        Self(self.0, self.0.avx._mm256_max_ps(self.1, other.1))
    }

    #[inline(always)]
    pub(crate) fn abs(self) -> Self {
        Self(self.0, self.0.avx._mm256_andnot_ps(self.0.avx._mm256_set1_ps(-0.0), self.1))
    }

    #[inline(always)]
    pub(crate) fn sqrt(self) -> Self {
        Self(self.0, self.0.avx._mm256_sqrt_ps(self.1))
    }

    #[inline(always)]
    pub(crate) fn le(self, other: Self) -> Self {
        Self(self.0, self.0.avx._mm256_cmp_ps::<_CMP_LE_OQ>(self.1, other.1))
    }

    /// The lanes of `set` where this mask is set, and otherwise those of `clear`.
    #[inline(always)]
    pub(crate) fn select(self, set: Self, clear: Self) -> Self {
        Self(self.0, self.0.avx._mm256_blendv_ps(clear.1, set.1, self.1))
    }

    /// The sign bit of each lane.
    #[inline(always)]
    pub(crate) fn signs(self) -> u32 {
        self.0.avx._mm256_movemask_ps(self.1).cast_unsigned()
    }

    /// Lane i becomes lane i ^ 1.
    #[inline(always)]
    pub(crate) fn swap_neighbours(self) -> Self {
        Self(self.0, self.0.avx._mm256_permute_ps::<0xB1>(self.1))
    }

    /// Lane i becomes lane i ^ 2.
    #[inline(always)]
    pub(crate) fn swap_pairs(self) -> Self {
        Self(self.0, self.0.avx._mm256_permute_ps::<0x4E>(self.1))
    }

    /// Lane i becomes lane i ^ 4.
    #[inline(always)]
    pub(crate) fn swap_halves(self) -> Self {
        Self(self.0, self.0.avx._mm256_permute2f128_ps::<1>(self.1, self.1))
    }
}

macro_rules! operators {
    ($($operator:ident::$method:ident = $instruction:ident;)*) => {$(
        impl $operator for F32x8 {
            type Output = Self;

            #[inline(always)]
            fn $method(self, other: Self) -> Self {
                Self(self.0, self.0.avx.$instruction(self.1, other.1))
            }
        }
    )*};
}

operators! {
    Add::add = _mm256_add_ps;
    Sub::sub = _mm256_sub_ps;
    Mul::mul = _mm256_mul_ps;
    BitAnd::bitand = _mm256_and_ps;
    BitOr::bitor = _mm256_or_ps;
}
