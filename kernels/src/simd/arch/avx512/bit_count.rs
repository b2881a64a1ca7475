//! Counts bits with `vpopcntq`, or as AVX2 does where that is missing.

#![expect(unsafe_code, reason = "pulp has no methods for VPOPCNTDQ, and masked loads exist only on pointers")]

use std::arch::x86_64::{__m512i, _mm512_maskz_loadu_epi8, _mm512_popcnt_epi64};

use pulp::x86::V4;

use super::Avx512;
use crate::platform::tokens::IceLake;
use crate::simd::IntegerSimd;
use crate::simd::arch::avx2::Avx2;
use crate::simd::arch::portable::Portable;
use crate::simd::bit_count::{BitCounter, four_rows};

/// Shorter rows are counted faster word by word.
const MIN_BYTES: usize = 32;

impl BitCounter for Avx512<false> {
    #[inline(always)]
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        self.0.vectorize(work)
    }

    #[inline(always)]
    fn count_four<const XOR: bool>(self, rows: &[u8], query: &[u8]) -> [u32; 4] {
        Avx2::new(*self.0).count_four::<XOR>(rows, query)
    }
}

/// Proof of AVX-512 with VPOPCNTDQ.
#[derive(Clone, Copy)]
pub(crate) struct Popcount(Avx512<false>);

impl Popcount {
    pub(crate) const fn new(base: V4, _: IceLake) -> Self {
        Self(Avx512::new(base))
    }

    /// Fewer than 64 bytes, followed by zeros.
    #[inline(always)]
    fn load_partial(self, bytes: &[u8]) -> __m512i {
        // SAFETY: `self` proves AVX-512, and the mask selects only bytes inside the slice.
        unsafe { _mm512_maskz_loadu_epi8((1 << (bytes.len() % 64)) - 1, bytes.as_ptr().cast()) }
    }

    #[inline(always)]
    fn add_count<const XOR: bool>(self, sum: __m512i, row: __m512i, query: __m512i) -> __m512i {
        let bits = if XOR { self.0.xor(row, query) } else { row };
        // SAFETY: `self` proves VPOPCNTDQ.
        self.0.add(sum, unsafe { _mm512_popcnt_epi64(bits) })
    }
}

#[inline]
#[target_feature(enable = "avx512bw,avx512cd,avx512dq,avx512vl,bmi1,bmi2,lzcnt,popcnt,avx512vpopcntdq")]
fn compiled_with_popcount<T>(work: impl FnOnce() -> T) -> T {
    work()
}

impl BitCounter for Popcount {
    #[inline(always)]
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        // SAFETY: `self` proves these features.
        unsafe { compiled_with_popcount(work) }
    }

    #[inline(always)]
    fn count_four<const XOR: bool>(self, rows: &[u8], query: &[u8]) -> [u32; 4] {
        if query.len() < MIN_BYTES {
            return Portable.count_four::<XOR>(rows, query);
        }

        let simd = self.0;
        let rows = four_rows(rows, query.len());
        let (lines, rest) = query.as_chunks::<64>();
        let mut sums = [simd.zero(); 4];
        for (at, line) in lines.iter().enumerate() {
            for (sum, row) in sums.iter_mut().zip(&rows) {
                *sum = self.add_count::<XOR>(
                    *sum,
                    simd.load(&row.as_chunks::<64>().0[at], 0),
                    simd.load(line, 0),
                );
            }
        }
        if !rest.is_empty() {
            for (sum, row) in sums.iter_mut().zip(&rows) {
                let own = self.load_partial(row.as_chunks::<64>().1);
                *sum = self.add_count::<XOR>(*sum, own, self.load_partial(rest));
            }
        }
        bytemuck::cast(simd.sum_each(sums))
    }
}
