//! Eight lanes outside x86-64: two NEON registers on Arm. The version for AVX2 documents the methods.

use std::array::from_fn;
use std::ops::{Add, BitAnd, BitOr, Mul, Sub};

use bytemuck::cast;
use wide::{f32x4, f32x8, i32x8, u32x8};

use crate::platform::isa::Level;
use crate::simd::f32x8::EightRows;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Cpu;

#[derive(Debug, Clone, Copy)]
pub(crate) struct F32x8(f32x8);

/// The first `N` values, followed by zeros if there are fewer.
#[inline(always)]
fn padded<const N: usize>(values: &[f32]) -> [f32; N] {
    match values.first_chunk() {
        Some(&all) => all,
        None => from_fn(|at| values.get(at).copied().unwrap_or(0.0)),
    }
}

impl Cpu {
    #[inline(always)]
    pub(crate) fn of(_: Level) -> Self {
        Self
    }

    #[inline(always)]
    pub(crate) fn run<T>(self, work: impl FnOnce() -> T) -> T {
        work()
    }

    #[inline(always)]
    pub(crate) fn splat(self, value: f32) -> F32x8 {
        F32x8(f32x8::splat(value))
    }

    #[inline(always)]
    pub(crate) fn load(self, values: &[f32; 8]) -> F32x8 {
        F32x8(cast(*values))
    }

    #[inline(always)]
    pub(crate) fn load_partial(self, values: &[f32]) -> F32x8 {
        self.load(&padded(values))
    }

    #[inline(always)]
    pub(in crate::simd) fn ordered_sums<const IS_L2: bool>(
        self,
        a: &EightRows<'_>,
        b: &EightRows<'_>,
        next: &EightRows<'_>,
    ) -> [f64; 8] {
        let mut sums = [0.0; 8];
        for quad in 0..a.dim / 4 {
            next.prefetch(quad);
            for (x, y) in self.columns(a, quad).into_iter().zip(self.columns(b, quad)) {
                let x = x.to_array().map(f64::from);
                let y = y.to_array().map(f64::from);
                sums = from_fn(|at| {
                    sums[at] + if IS_L2 { (x[at] - y[at]) * (x[at] - y[at]) } else { x[at] * y[at] }
                });
            }
        }
        sums
    }

    #[inline(always)]
    pub(crate) fn convert(self, values: &[i32; 8]) -> F32x8 {
        F32x8(i32x8::from_array(*values).round_float())
    }

    #[inline(always)]
    pub(crate) fn equal(self, values: &[u32; 8], other: u32) -> F32x8 {
        F32x8(cast(u32x8::from_array(*values).simd_eq(u32x8::splat(other))))
    }

    #[inline(always)]
    pub(crate) fn mask(self, bits: u8) -> F32x8 {
        let lanes = u32x8::from_array([1, 2, 4, 8, 16, 32, 64, 128]);
        F32x8(cast((u32x8::splat(bits.into()) & lanes).simd_eq(lanes)))
    }

    #[inline(always)]
    pub(crate) fn pack(self, values: [[i32; 8]; 4]) -> [i32; 8] {
        cast(cast::<_, [i32; 32]>(values).map(|value| value as i8))
    }

    #[inline(always)]
    pub(crate) fn columns(self, rows: &EightRows<'_>, quad: usize) -> [F32x8; 4] {
        let mut quads = [f32x4::ZERO; 8];
        for (out, row) in quads.iter_mut().zip(rows.rows) {
            *out = f32x4::from_array(padded(&row[4 * quad..rows.dim]));
        }
        let [low, high] = cast::<_, [[f32x4; 4]; 2]>(quads);
        let low = f32x4::transpose(low);
        let high = f32x4::transpose(high);
        from_fn(|column| F32x8(cast([low[column], high[column]])))
    }
}

impl F32x8 {
    #[inline(always)]
    pub(crate) fn to_array(self) -> [f32; 8] {
        self.0.to_array()
    }

    #[inline(always)]
    pub(crate) fn to_f64(self) -> [f64; 8] {
        self.to_array().map(f64::from)
    }

    #[inline(always)]
    pub(crate) fn round(self) -> [i32; 8] {
        self.0.fast_round_int().to_array()
    }

    /// `wide` fuses with NEON, the only level outside x86-64. The golden digests of seeding depend on it.
    #[inline(always)]
    pub(crate) fn mul_add(self, factor: Self, addend: Self) -> Self {
        Self(self.0.mul_add(factor.0, addend.0))
    }

    #[inline(always)]
    pub(crate) fn mul_sub(self, factor: Self, subtrahend: Self) -> Self {
        self.mul_add(factor, Self(-subtrahend.0))
    }

    #[inline(always)]
    pub(crate) fn min(self, other: Self) -> Self {
        Self(self.0.min(other.0))
    }

    #[inline(always)]
    pub(crate) fn max(self, other: Self) -> Self {
        Self(self.0.max(other.0))
    }

    #[inline(always)]
    pub(crate) fn abs(self) -> Self {
        Self(self.0.abs())
    }

    #[inline(always)]
    pub(crate) fn sqrt(self) -> Self {
        Self(self.0.sqrt())
    }

    #[inline(always)]
    pub(crate) fn le(self, other: Self) -> Self {
        Self(self.0.simd_le(other.0))
    }

    #[inline(always)]
    pub(crate) fn select(self, set: Self, clear: Self) -> Self {
        Self(self.0.select(set.0, clear.0))
    }

    #[inline(always)]
    pub(crate) fn signs(self) -> u32 {
        // `to_bitmask` is defined only for masks. On Arm it does not read the sign bit.
        cast::<_, i32x8>(self.0).is_negative().to_bitmask()
    }

    #[inline(always)]
    pub(crate) fn swap_neighbours(self) -> Self {
        self.swap(1)
    }

    #[inline(always)]
    pub(crate) fn swap_pairs(self) -> Self {
        self.swap(2)
    }

    #[inline(always)]
    pub(crate) fn swap_halves(self) -> Self {
        self.swap(4)
    }

    #[inline(always)]
    fn swap(self, bit: usize) -> Self {
        Self(f32x8::from_array(from_fn(|lane| self.to_array()[lane ^ bit])))
    }
}

macro_rules! operators {
    ($($operator:ident::$method:ident),*) => {$(
        impl $operator for F32x8 {
            type Output = Self;

            #[inline(always)]
            fn $method(self, other: Self) -> Self {
                Self(self.0.$method(other.0))
            }
        }
    )*};
}

operators!(Add::add, Sub::sub, Mul::mul, BitAnd::bitand, BitOr::bitor);
