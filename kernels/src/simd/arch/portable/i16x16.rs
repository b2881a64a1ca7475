//! Sixteen i16 lanes in two registers.

use bytemuck::cast;
use wide::i16x16;

use super::Portable;
use crate::simd::i16x16::{I16x16, binary};

impl I16x16 for Portable {
    type Vector = i16x16;

    binary! { |_, a, b|
        wrapping_add: a + b,
        saturating_add: a.saturating_add(b),
        mul_q15: a.mul_scale_round(b),
        and: a & b,
        max: a.max(b),
    }

    #[inline(always)]
    fn compiled<T>(self, work: impl FnOnce() -> T) -> T {
        work()
    }

    #[inline(always)]
    fn splat(self, value: i16) -> i16x16 {
        cast([value; 16])
    }

    #[inline(always)]
    fn shift_left_8(self, a: i16x16) -> i16x16 {
        a << 8_u32
    }

    #[inline(always)]
    fn greatest(self, a: i16x16) -> i16 {
        a.reduce_max()
    }

    #[inline(always)]
    fn any_above(self, a: i16x16, limit: i16x16) -> bool {
        a.simd_gt(limit).any()
    }

    #[inline(always)]
    fn above(self, [a, b]: [i16x16; 2], limit: i16x16) -> u32 {
        a.simd_gt(limit).to_bitmask() | b.simd_gt(limit).to_bitmask() << 16
    }
}
