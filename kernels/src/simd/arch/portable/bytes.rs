//! Saturating sums in 16 bytes.

use bytemuck::cast;
use wide::{i32x4, u8x16};

use super::lanes::FourLanes;
use crate::simd::ByteSimd;

#[inline(always)]
fn bytes(words: i32x4) -> u8x16 {
    cast(words)
}

impl<S: FourLanes> ByteSimd for S {
    #[inline(always)]
    fn add_unless(self, sums: i32x4, term: i32x4, flags: i32x4, bit: usize) -> i32x4 {
        let is_clear = (bytes(flags) & u8x16::splat(0x80 >> bit)).simd_eq(u8x16::splat(0));
        cast(bytes(sums).saturating_add(bytes(term) & is_clear))
    }

    #[inline(always)]
    fn min_bytes(self, a: i32x4, b: i32x4) -> i32x4 {
        cast(bytes(a).min(bytes(b)))
    }

    #[inline(always)]
    fn max_bytes(self, a: i32x4, b: i32x4) -> i32x4 {
        cast(bytes(a).max(bytes(b)))
    }

    #[inline(always)]
    fn bytes_at_most(self, a: i32x4, b: i32x4) -> u64 {
        bytes(self.min_bytes(a, b)).simd_eq(bytes(a)).to_bitmask().into()
    }
}
