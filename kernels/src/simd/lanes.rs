//! Comparisons, permutations and f32 arithmetic on the words of [`IntegerSimd`], for kernels that select among their
//! results while those are in registers.
//!
//! An f32 lane is held as its bits. Those of non-negative numbers have the order of the numbers, so distances are
//! compared as integers.

use super::IntegerSimd;

/// Every level has these operations, including the portable one, and all give the same bits unless it is
/// stated otherwise.
pub(crate) trait LaneSimd: IntegerSimd {
    fn and(self, a: Self::Words, b: Self::Words) -> Self::Words;
    fn min(self, a: Self::Words, b: Self::Words) -> Self::Words;
    fn max(self, a: Self::Words, b: Self::Words) -> Self::Words;
    /// A bit for each lane in which `a` is greater.
    fn greater_bits(self, a: Self::Words, b: Self::Words) -> u32;
    /// The lanes of `set` where a result of [`greater`](IntegerSimd::greater) is −1, and otherwise those of `clear`.
    fn select(self, mask: Self::Words, set: Self::Words, clear: Self::Words) -> Self::Words;

    /// Moves the lanes whose bits are set to the front, in their order. The lanes after them hold anything.
    fn compress(self, words: Self::Words, bits: u32) -> Self::Words;
    /// The last lane of `before`, followed by all but the last lane of `words`.
    fn shift_in(self, before: Self::Words, words: Self::Words) -> Self::Words;
    /// Vector `i` gets word `i` of `quad(lane)` in each lane. The closure must be `#[inline(always)]`.
    fn transpose(self, quad: impl Fn(usize) -> [i32; 4]) -> [Self::Words; 4];

    /// The nearest f32 of each integer.
    fn to_f32(self, integers: Self::Words) -> Self::Words;
    fn add_f32(self, a: Self::Words, b: Self::Words) -> Self::Words;
    fn sub_f32(self, a: Self::Words, b: Self::Words) -> Self::Words;
    fn mul_f32(self, a: Self::Words, b: Self::Words) -> Self::Words;
    /// `sum + a · b`, for filters only: a level without a fused instruction rounds the product first.
    fn add_product_f32(self, sum: Self::Words, a: Self::Words, b: Self::Words) -> Self::Words;
    /// For these two, no lane may be NaN, and a zero may get either sign.
    fn min_f32(self, a: Self::Words, b: Self::Words) -> Self::Words;
    fn max_f32(self, a: Self::Words, b: Self::Words) -> Self::Words;

    /// The least word.
    #[inline(always)]
    fn least(self, words: Self::Words) -> i32 {
        let mut least = i32::MAX;
        for &word in bytemuck::cast_slice::<_, i32>(&[words]) {
            least = least.min(word);
        }
        least
    }

    #[inline(always)]
    fn splat_f32(self, value: f32) -> Self::Words {
        self.splat(value.to_bits().cast_signed())
    }
}
