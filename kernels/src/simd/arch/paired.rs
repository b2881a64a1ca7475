//! Sixteen f32 lanes as two [`F32x8`], for the levels without AVX-512.

use std::ops::{Add, BitAnd, BitOr, Mul, Sub};

use crate::simd::f32x8::{Cpu, EightRows, F32x8};
use crate::simd::floats::{F32x16, FloatSimd, Mask16};

#[derive(Clone, Copy)]
pub(crate) struct Paired(pub(crate) Cpu);

/// The low and the high lanes of a vector or a mask.
#[derive(Clone, Copy)]
pub(crate) struct Pair(F32x8, F32x8);

impl FloatSimd for Paired {
    type Floats = Pair;
    type Mask = Pair;

    const SUMS: usize = 4;

    #[inline(always)]
    fn run<T>(self, work: impl FnOnce() -> T) -> T {
        self.0.run(work)
    }

    #[inline(always)]
    fn cpu(self) -> Cpu {
        self.0
    }

    #[inline(always)]
    fn splat(self, value: f32) -> Pair {
        Pair(self.0.splat(value), self.0.splat(value))
    }

    #[inline(always)]
    fn load(self, values: &[f32; 16]) -> Pair {
        self.join(self.0.load_halves(values))
    }

    #[inline(always)]
    fn load_partial(self, values: &[f32]) -> Pair {
        let (low, high) = values.split_at(values.len().min(8));
        Pair(self.0.load_partial(low), self.0.load_partial(high))
    }

    #[inline(always)]
    fn convert(self, values: &[i32; 16]) -> Pair {
        let halves = values.as_chunks().0;
        Pair(self.0.convert(&halves[0]), self.0.convert(&halves[1]))
    }

    #[inline(always)]
    fn join(self, [low, high]: [F32x8; 2]) -> Pair {
        Pair(low, high)
    }

    #[inline(always)]
    fn mask(self, bits: u16) -> Pair {
        let [low, high] = bits.to_le_bytes();
        Pair(self.0.mask(low), self.0.mask(high))
    }

    #[inline(always)]
    fn equal(self, values: &[u32; 16], other: u32) -> Pair {
        let halves = values.as_chunks().0;
        Pair(self.0.equal(&halves[0], other), self.0.equal(&halves[1], other))
    }

    #[inline(always)]
    fn ordered_sums<const IS_L2: bool>(
        self,
        a: &EightRows<'_>,
        b: &EightRows<'_>,
        next: &EightRows<'_>,
    ) -> [f64; 8] {
        let mut sums = self.0.ordered_sums::<IS_L2>(a, b, next);
        // The columns after the last whole quad.
        for column in a.dim / 4 * 4..a.dim {
            for ((sum, a), b) in sums.iter_mut().zip(&a.rows).zip(&b.rows) {
                let x = f64::from(a[column]);
                let y = f64::from(b[column]);
                *sum += if IS_L2 { (x - y) * (x - y) } else { x * y };
            }
        }
        sums
    }
}

impl F32x16 for Pair {
    type Mask = Self;

    #[inline(always)]
    fn to_array(self) -> [f32; 16] {
        bytemuck::cast([self.0.to_array(), self.1.to_array()])
    }

    #[inline(always)]
    fn halves(self) -> [F32x8; 2] {
        [self.0, self.1]
    }

    #[inline(always)]
    fn mul_add(self, factor: Self, addend: Self) -> Self {
        Self(self.0.mul_add(factor.0, addend.0), self.1.mul_add(factor.1, addend.1))
    }

    #[inline(always)]
    fn mul_sub(self, factor: Self, subtrahend: Self) -> Self {
        Self(self.0.mul_sub(factor.0, subtrahend.0), self.1.mul_sub(factor.1, subtrahend.1))
    }

    #[inline(always)]
    fn min(self, other: Self) -> Self {
        Self(self.0.min(other.0), self.1.min(other.1))
    }

    #[inline(always)]
    fn max(self, other: Self) -> Self {
        Self(self.0.max(other.0), self.1.max(other.1))
    }

    #[inline(always)]
    fn le(self, other: Self) -> Self {
        Self(self.0.le(other.0), self.1.le(other.1))
    }

    #[inline(always)]
    fn replace(self, mask: Self, other: Self) -> Self {
        Self(mask.0.select(other.0, self.0), mask.1.select(other.1, self.1))
    }

    #[inline(always)]
    fn without(self, mask: Self) -> Self {
        // All bits make a NaN.
        self | mask
    }
}

impl Mask16 for Pair {
    #[inline(always)]
    fn bits(self) -> u32 {
        self.0.signs() | self.1.signs() << 8
    }

    #[inline(always)]
    fn any(self) -> bool {
        (self.0 | self.1).signs() != 0
    }
}

macro_rules! operators {
    ($($operator:ident::$method:ident),*) => {$(
        impl $operator for Pair {
            type Output = Self;

            #[inline(always)]
            fn $method(self, other: Self) -> Self {
                Self(self.0.$method(other.0), self.1.$method(other.1))
            }
        }
    )*};
}

operators!(Add::add, Sub::sub, Mul::mul, BitAnd::bitand, BitOr::bitor);
