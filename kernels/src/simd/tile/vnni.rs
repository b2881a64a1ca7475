//! The int8 tile product on `vpdpbusd`: AVX-512 VNNI in 512 bits, AVX-VNNI in 256.

#![expect(unsafe_code, reason = "pulp has no methods for VNNI: its instructions are called here")]

use std::arch::x86_64::{
    __m256i, __m512i, _mm256_dpbusd_avx_epi32, _mm256_dpwssd_avx_epi32, _mm256_set1_epi32,
    _mm512_dpbusd_epi32, _mm512_dpwssd_epi32, _mm512_set1_epi32,
};

use bytemuck::Pod;

use super::{AHEAD, Block, Dots, SIDE};
use crate::platform::prefetch::prefetch;
use crate::platform::tokens::{AvxVnni, Vnni};

/// A level that has `vpdpbusd` and `vpdpwssd`.
pub(crate) trait Dpbusd: Copy {
    type Words: Pod;
    const LANES: usize = size_of::<Self::Words>() / size_of::<i32>();

    /// sum + Σ of four products of unsigned by signed bytes, in each 32-bit lane, modulo 2³².
    fn dot4(self, sum: Self::Words, unsigned: Self::Words, signed: Self::Words) -> Self::Words;
    /// sum + Σ of two products of 16 bits, in each 32-bit lane, modulo 2³².
    fn dot2(self, sum: Self::Words, a: Self::Words, b: Self::Words) -> Self::Words;
    fn splat(self, value: i32) -> Self::Words;
    /// Runs `code` compiled for the level.
    fn run(self, code: impl pulp::NullaryFnOnce<Output = ()>);

    /// The products of a block with one panel.
    fn times(self, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
        let mut first = 0;
        while first < left.rows {
            // The most rows fill the registers with their sums, two vectors of the panel and one broadcast. AVX-512 has
            // 32 registers, AVX has 16.
            let rows = left.rows - first;
            first += if const { Self::LANES == 16 } {
                match rows {
                    12.. => multiply::<Self, 12, 2>(self, left, panel, first, dots),
                    8..12 => multiply::<Self, 8, 2>(self, left, panel, first, dots),
                    4..8 => multiply::<Self, 4, 2>(self, left, panel, first, dots),
                    _ => multiply::<Self, 1, 2>(self, left, panel, first, dots),
                }
            } else {
                match rows {
                    6 | 7 | 10.. => multiply::<Self, 6, 2>(self, left, panel, first, dots),
                    4.. => multiply::<Self, 4, 2>(self, left, panel, first, dots),
                    _ => multiply::<Self, 1, 4>(self, left, panel, first, dots),
                }
            };
        }
    }
}

impl Dpbusd for Vnni {
    type Words = __m512i;

    #[inline(always)]
    fn dot4(self, sum: __m512i, unsigned: __m512i, signed: __m512i) -> __m512i {
        // SAFETY: `self` proves that the processor has AVX-512 F and VNNI.
        unsafe { _mm512_dpbusd_epi32(sum, unsigned, signed) }
    }

    #[inline(always)]
    fn dot2(self, sum: __m512i, a: __m512i, b: __m512i) -> __m512i {
        // SAFETY: as in `dot4`.
        unsafe { _mm512_dpwssd_epi32(sum, a, b) }
    }

    #[inline(always)]
    fn splat(self, value: i32) -> __m512i {
        // SAFETY: as in `dot4`.
        unsafe { _mm512_set1_epi32(value) }
    }

    #[inline(always)]
    fn run(self, code: impl pulp::NullaryFnOnce<Output = ()>) {
        self.vectorize(code);
    }
}

impl Dpbusd for AvxVnni {
    type Words = __m256i;

    #[inline(always)]
    fn dot4(self, sum: __m256i, unsigned: __m256i, signed: __m256i) -> __m256i {
        // SAFETY: `self` proves that the processor has AVX2 and AVX-VNNI.
        unsafe { _mm256_dpbusd_avx_epi32(sum, unsigned, signed) }
    }

    #[inline(always)]
    fn dot2(self, sum: __m256i, a: __m256i, b: __m256i) -> __m256i {
        // SAFETY: as in `dot4`.
        unsafe { _mm256_dpwssd_avx_epi32(sum, a, b) }
    }

    #[inline(always)]
    fn splat(self, value: i32) -> __m256i {
        // SAFETY: as in `dot4`.
        unsafe { _mm256_set1_epi32(value) }
    }

    #[inline(always)]
    fn run(self, code: impl pulp::NullaryFnOnce<Output = ()>) {
        #[target_feature(enable = "avx2,avxvnni")]
        fn compiled(code: impl pulp::NullaryFnOnce<Output = ()>) {
            code.call();
        }
        // SAFETY: as in `dot4`.
        unsafe { compiled(code) }
    }
}

/// The products of `R` rows from row `first` on, with `V` vectors of the panel at a time; returns `R`.
#[inline(always)]
fn multiply<S: Dpbusd, const R: usize, const V: usize>(
    simd: S,
    left: Block<'_>,
    panel: &[u8],
    first: usize,
    dots: &mut Dots,
) -> usize {
    simd.run(RowsProduct::<S, R, V> { simd, left, panel, first, dots });
    R
}

/// The arguments of [`multiply`], for [`Dpbusd::run`].
struct RowsProduct<'a, S, const R: usize, const V: usize> {
    simd: S,
    left: Block<'a>,
    panel: &'a [u8],
    first: usize,
    dots: &'a mut Dots,
}

impl<S: Dpbusd, const R: usize, const V: usize> pulp::NullaryFnOnce for RowsProduct<'_, S, R, V> {
    type Output = ();

    #[inline(always)]
    #[expect(clippy::needless_range_loop, reason = "indices of registers")]
    fn call(self) {
        let Self { simd, left, panel, first, dots } = self;
        let quads: &[[i32; SIDE]] = bytemuck::cast_slice(panel);
        let rows = left.words::<R>(first, quads.len());

        for part in 0..SIDE / (V * S::LANES) {
            let mut sums = [[simd.splat(0); V]; R];
            for r in 0..R {
                sums[r] = [simd.splat(left.starts[first + r][0]); V];
            }

            for (q, quad) in quads.iter().enumerate() {
                let mut vectors = [simd.splat(0); V];
                for v in 0..V {
                    let words = &quad[(part * V + v) * S::LANES..][..S::LANES];
                    vectors[v] = bytemuck::pod_read_unaligned(bytemuck::cast_slice(words));
                }
                if R == 1 {
                    // One row leaves the processor waiting for memory.
                    prefetch(&quad[0], AHEAD);
                    prefetch(&quad[SIDE / 2], AHEAD);
                }
                for r in 0..R {
                    let four = simd.splat(rows[r][q]);
                    for v in 0..V {
                        sums[r][v] = simd.dot4(sums[r][v], vectors[v], four);
                    }
                }
            }

            for (dots, sums) in dots[first..].iter_mut().zip(sums) {
                dots[part * V * S::LANES..][..V * S::LANES].copy_from_slice(bytemuck::cast_slice(&sums));
            }
        }
    }
}

/// VNNI on `N` lanes in plain loops, so that the tiles of both widths are tested on any machine.
#[cfg(test)]
#[derive(Clone, Copy)]
pub(crate) struct Model<const N: usize>;

#[cfg(test)]
impl<const N: usize> Dpbusd for Model<N> {
    type Words = [i32; N];

    fn dot4(self, sum: [i32; N], unsigned: [i32; N], signed: [i32; N]) -> [i32; N] {
        std::array::from_fn(|lane| {
            let bytes = unsigned[lane].to_le_bytes().into_iter().zip(signed[lane].to_le_bytes());
            sum[lane].wrapping_add(bytes.map(|(a, b)| i32::from(a) * i32::from(b.cast_signed())).sum())
        })
    }

    fn dot2(self, sum: [i32; N], a: [i32; N], b: [i32; N]) -> [i32; N] {
        let dot = |a: i32, b: i32| ((a >> 16) * (b >> 16)).wrapping_add((a << 16 >> 16) * (b << 16 >> 16));
        std::array::from_fn(|lane| sum[lane].wrapping_add(dot(a[lane], b[lane])))
    }

    fn splat(self, value: i32) -> [i32; N] {
        [value; N]
    }

    fn run(self, code: impl pulp::NullaryFnOnce<Output = ()>) {
        code.call();
    }
}
