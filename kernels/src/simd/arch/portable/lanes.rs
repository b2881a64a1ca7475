//! Comparisons, permutations and f32 arithmetic on four words.

use bytemuck::cast;
use wide::{f32x4, i32x4};

use super::Portable;
use crate::simd::f32x8::POSITIONS;
use crate::simd::{IntegerSimd, LaneSimd};

/// The levels with 128-bit vectors, which differ only in their products.
pub(crate) trait FourLanes: IntegerSimd<Words = i32x4> {
    /// [`LaneSimd::compress`] through memory, since SSE2 has no variable shuffle.
    #[inline(always)]
    fn compress_four(self, words: i32x4, bits: u32) -> i32x4 {
        let words = words.to_array();
        let positions = &POSITIONS[bits as usize % 16];
        i32x4::from_array(std::array::from_fn(|lane| words[positions[lane] as usize % 4]))
    }
}

impl FourLanes for Portable {}

impl<S: FourLanes> LaneSimd for S {
    #[inline(always)]
    fn and(self, a: i32x4, b: i32x4) -> i32x4 {
        a & b
    }

    #[inline(always)]
    fn min(self, a: i32x4, b: i32x4) -> i32x4 {
        a.min(b)
    }

    #[inline(always)]
    fn max(self, a: i32x4, b: i32x4) -> i32x4 {
        a.max(b)
    }

    #[inline(always)]
    fn greater_bits(self, a: i32x4, b: i32x4) -> u32 {
        self.greater(a, b).to_bitmask()
    }

    #[inline(always)]
    fn select(self, mask: i32x4, set: i32x4, clear: i32x4) -> i32x4 {
        (mask & set) | (!mask & clear)
    }

    #[inline(always)]
    fn compress(self, words: i32x4, bits: u32) -> i32x4 {
        self.compress_four(words, bits)
    }

    #[inline(always)]
    fn shift_in(self, before: i32x4, words: i32x4) -> i32x4 {
        let [.., last] = before.to_array();
        let [a, b, c, _] = words.to_array();
        i32x4::from_array([last, a, b, c])
    }

    #[inline(always)]
    fn transpose(self, quad: impl Fn(usize) -> [i32; 4]) -> [i32x4; 4] {
        i32x4::transpose(cast([quad(0), quad(1), quad(2), quad(3)]))
    }

    #[inline(always)]
    fn to_f32(self, integers: i32x4) -> i32x4 {
        cast(f32x4::from_i32x4(integers))
    }

    #[inline(always)]
    fn add_f32(self, a: i32x4, b: i32x4) -> i32x4 {
        cast(cast::<_, f32x4>(a) + cast::<_, f32x4>(b))
    }

    #[inline(always)]
    fn sub_f32(self, a: i32x4, b: i32x4) -> i32x4 {
        cast(cast::<_, f32x4>(a) - cast::<_, f32x4>(b))
    }

    #[inline(always)]
    fn mul_f32(self, a: i32x4, b: i32x4) -> i32x4 {
        cast(cast::<_, f32x4>(a) * cast::<_, f32x4>(b))
    }

    #[inline(always)]
    fn add_product_f32(self, sum: i32x4, a: i32x4, b: i32x4) -> i32x4 {
        cast(cast::<_, f32x4>(a).mul_add(cast(b), cast(sum)))
    }

    #[inline(always)]
    fn min_f32(self, a: i32x4, b: i32x4) -> i32x4 {
        cast(cast::<_, f32x4>(a).fast_min(cast(b)))
    }

    #[inline(always)]
    fn max_f32(self, a: i32x4, b: i32x4) -> i32x4 {
        cast(cast::<_, f32x4>(a).fast_max(cast(b)))
    }
}
