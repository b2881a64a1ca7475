//! The int8 tile product on AVX-512 VNNI.

#![expect(
    unsafe_code,
    reason = "pulp has the token but no methods for VNNI: its one instruction is called here"
)]

use std::arch::x86_64::{__m512i, _mm512_dpbusd_epi32, _mm512_set1_epi32};

use super::{AHEAD, Block, Dots, SIDE};
use crate::platform::tokens::Vnni;
use crate::simd::stream::prefetch;

impl Vnni {
    /// The products of a block with one panel.
    #[inline(always)]
    pub(super) fn times(self, left: Block<'_>, panel: &[u8], dots: &mut Dots) {
        let mut first = 0;
        while first < left.rows {
            // Twelve rows fill the registers: 24 sums, two vectors of the panel, one broadcast.
            let step = match left.rows - first {
                12.. => self.rows::<12>(left, panel, first, dots),
                8..12 => self.rows::<8>(left, panel, first, dots),
                4..8 => self.rows::<4>(left, panel, first, dots),
                _ => self.rows::<1>(left, panel, first, dots),
            };
            first += step;
        }
    }

    /// The products of `R` rows from row `first` on; returns `R`.
    #[inline(always)]
    fn rows<const R: usize>(self, left: Block<'_>, panel: &[u8], first: usize, dots: &mut Dots) -> usize {
        self.vectorize(Rows::<R> { token: self, left, panel, first, dots });
        R
    }

    /// sum + Σ of four products of unsigned by signed bytes, in each 32-bit lane, modulo 2³².
    #[inline(always)]
    pub(in crate::simd) fn dot4(self, sum: __m512i, unsigned: __m512i, signed: __m512i) -> __m512i {
        // SAFETY: `self` proves that the processor has AVX-512 F and VNNI.
        unsafe { _mm512_dpbusd_epi32(sum, unsigned, signed) }
    }

    #[inline(always)]
    fn splat(self, value: i32) -> __m512i {
        // SAFETY: as in `dot4`.
        unsafe { _mm512_set1_epi32(value) }
    }
}

struct Rows<'a, const R: usize> {
    token: Vnni,
    left: Block<'a>,
    panel: &'a [u8],
    first: usize,
    dots: &'a mut Dots,
}

impl<const R: usize> pulp::NullaryFnOnce for Rows<'_, R> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let Self { token, left, panel, first, dots } = self;
        let quads: &[[__m512i; 2]] = bytemuck::cast_slice(panel);
        let mut sums = [[token.splat(0); 2]; R];
        for (r, sums) in sums.iter_mut().enumerate() {
            *sums = [token.splat(left.starts[first + r][0]); 2];
        }
        let rows = left.words::<R>(first, quads.len());
        for (q, quad) in quads.iter().enumerate() {
            if R == 1 {
                // One row leaves the processor waiting for memory.
                prefetch(&quad[0], AHEAD);
                prefetch(&quad[1], AHEAD);
            }
            for r in 0..R {
                let four = token.splat(rows[r][q]);
                sums[r][0] = token.dot4(sums[r][0], quad[0], four);
                sums[r][1] = token.dot4(sums[r][1], quad[1], four);
            }
        }
        for (dots, sums) in dots[first..SIDE].iter_mut().zip(sums) {
            *dots = bytemuck::cast(sums);
        }
    }
}
