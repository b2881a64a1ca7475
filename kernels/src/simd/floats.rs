//! Sixteen f32 lanes: one register with AVX-512, and two [`F32x8`] at every other level. Both give the same bits.

use std::ops::{Add, BitAnd, BitOr, Mul, Sub};

use super::f32x8::{Cpu, EightRows, F32x8};

/// Proof that this machine has such vectors, and the ways to make one.
///
/// [`with_floats!`](super::with_floats) gives the one of a level.
pub(crate) trait FloatSimd: Copy + Send + Sync {
    type Floats: F32x16<Mask = Self::Mask>;
    type Mask: Mask16;

    /// The independent sums that keep the multipliers busy, and still fit the registers.
    const SUMS: usize;

    /// Runs code that is compiled for these vectors. The closure must be `#[inline(always)]`.
    fn run<T>(self, work: impl FnOnce() -> T) -> T;
    /// The proof for eight lanes.
    fn cpu(self) -> Cpu;

    fn splat(self, value: f32) -> Self::Floats;
    fn load(self, values: &[f32; 16]) -> Self::Floats;
    /// Up to sixteen values, followed by zeros.
    fn load_partial(self, values: &[f32]) -> Self::Floats;
    /// The nearest f32 of each integer.
    fn convert(self, values: &[i32; 16]) -> Self::Floats;
    fn join(self, halves: [F32x8; 2]) -> Self::Floats;
    /// The lanes whose bits are set.
    fn mask(self, bits: u16) -> Self::Mask;
    /// The lanes whose values equal `other`.
    fn equal(self, values: &[u32; 16], other: u32) -> Self::Mask;

    /// The products, or squared differences, of eight pairs of rows, summed in f64 in ascending order. Meanwhile it
    /// prefetches the `next` rows.
    fn ordered_sums<const IS_L2: bool>(
        self,
        a: &EightRows<'_>,
        b: &EightRows<'_>,
        next: &EightRows<'_>,
    ) -> [f64; 8];

    #[inline(always)]
    fn zero(self) -> Self::Floats {
        self.splat(0.0)
    }

    /// The least value, and a lane that holds it.
    #[inline(always)]
    fn least(self, values: Self::Floats) -> (f32, usize) {
        let [low, high] = values.halves();
        let least = low.min(high).least().first();
        (least, values.at_most(self.splat(least)).trailing_zeros() as usize % 16)
    }
}

/// The methods that [`F32x8`] has too mean the same here.
pub(crate) trait F32x16:
    Copy
    + Add<Output = Self>
    + Sub<Output = Self>
    + Mul<Output = Self>
    + BitAnd<Output = Self>
    + BitOr<Output = Self>
{
    type Mask: Mask16;

    fn to_array(self) -> [f32; 16];
    fn halves(self) -> [F32x8; 2];
    fn mul_add(self, factor: Self, addend: Self) -> Self;
    fn mul_sub(self, factor: Self, subtrahend: Self) -> Self;
    fn min(self, other: Self) -> Self;
    fn max(self, other: Self) -> Self;
    fn le(self, other: Self) -> Self::Mask;
    /// With the lanes of `other` where the mask is set.
    fn replace(self, mask: Self::Mask, other: Self) -> Self;
    /// With NaN where the mask is set. Such a lane fails every comparison, and `min` and `max` pass over it.
    fn without(self, mask: Self::Mask) -> Self;

    #[inline(always)]
    fn at_most(self, other: Self) -> u32 {
        self.le(other).bits()
    }

    #[inline(always)]
    fn sum(self) -> f32 {
        let [low, high] = self.halves();
        (low + high).sum()
    }
}

/// The result of a comparison of sixteen lanes.
pub(crate) trait Mask16: Copy {
    fn bits(self) -> u32;
    fn any(self) -> bool;
}
