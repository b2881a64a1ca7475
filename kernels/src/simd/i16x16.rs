//! Sixteen i16 lanes: in AVX2, and in the 128-bit vectors of any other processor. Both give the same bits.

use bytemuck::Pod;

use super::arch::portable::Portable;
use crate::platform::isa::Level;

/// Proof that these vectors can be used, and their operations.
pub(crate) trait I16x16: Copy {
    /// Casts to and from `[i16; 16]`.
    type Vector: Pod;

    /// Runs code that is compiled for these vectors. The closure must be `#[inline(always)]`.
    fn compiled<T>(self, work: impl FnOnce() -> T) -> T;
    fn splat(self, value: i16) -> Self::Vector;
    fn wrapping_add(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    fn saturating_add(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    /// a · b / 2¹⁵, rounded half up. One factor must be above −2¹⁵.
    fn mul_q15(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    fn and(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    fn max(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    fn shift_left_8(self, a: Self::Vector) -> Self::Vector;
    fn greatest(self, a: Self::Vector) -> i16;
    fn any_above(self, a: Self::Vector, limit: Self::Vector) -> bool;
    /// A bit for each of 32 lanes that is above the limit.
    fn above(self, a: [Self::Vector; 2], limit: Self::Vector) -> u32;

    /// A bit for each vector that has a lane above the limit.
    #[inline(always)]
    fn which_above(self, vectors: [Self::Vector; 8], limit: Self::Vector) -> u8 {
        (0..8).fold(0, |bits, at| bits | u8::from(self.any_above(vectors[at], limit)) << at)
    }
}

/// Work that is compiled for both kinds of vector.
pub(crate) trait WithI16x16: Sized {
    type Output;

    fn with_lanes(self, simd: impl I16x16) -> Self::Output;

    fn run(self, level: Option<Level>) -> Self::Output {
        match level {
            #[cfg(target_arch = "x86_64")]
            Some(level) => self.with_lanes(level.avx2()),
            _ => self.with_lanes(Portable),
        }
    }
}

/// Methods that take two vectors and return one.
macro_rules! binary {
    (|$simd:pat_param, $a:ident, $b:ident| $($name:ident: $result:expr,)*) => {$(
        #[inline(always)]
        fn $name(self, $a: Self::Vector, $b: Self::Vector) -> Self::Vector {
            let $simd = self;
            $result
        }
    )*};
}

pub(super) use binary;
