//! The 128-bit vectors that the compiler's target guarantees: SSE2 on x86-64, and NEON on Arm.

mod bytes;
#[cfg(not(target_arch = "x86_64"))]
pub(in crate::simd) mod f32x8;
mod i16x16;
mod integers;
pub(super) mod lanes;

use crate::simd::bit_count::{BitCounter, count, four_rows};

#[derive(Clone, Copy)]
pub(crate) struct Portable;

impl BitCounter for Portable {
    #[inline(always)]
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        work()
    }

    #[inline(always)]
    fn count_four<const XOR: bool>(self, rows: &[u8], query: &[u8]) -> [u32; 4] {
        let [a, b, c, d] = four_rows(rows, query.len());
        [count::<XOR>(a, query), count::<XOR>(b, query), count::<XOR>(c, query), count::<XOR>(d, query)]
    }
}
