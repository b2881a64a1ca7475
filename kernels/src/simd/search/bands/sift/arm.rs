//! The forms of Arm: widening products with sums that wrap at 16 bits, and `sdot` where there is one.

#![expect(unsafe_code, reason = "NEON's intrinsics")]

use std::arch::aarch64::{
    int8x16_t, int16x8_t, int32x4_t, vaddq_s16, vaddvq_u32, vandq_s32, vandq_u32, vcleq_s32, vdupq_n_s8,
    vdupq_n_s32, vget_low_s8, vmlaq_n_s32, vmull_high_s8, vmull_s8, vpaddlq_s16, vpaddq_s16, vshrq_n_s32,
    vsubq_s8, vsubq_s32,
};

use bytemuck::cast;

use super::super::projection::CLIP;
use super::{Form, Pass, Probe, Sieve, Sift};
use crate::platform::isa::Level;
use crate::platform::tokens_arm::Dot;
use crate::simd::tile::dot::Instruction;

pub(super) fn sift(level: Level, sieve: &mut Sieve, pass: Pass<'_>) -> usize {
    // A processor with `usdot` has `sdot` too.
    match Dot::try_new().filter(|_| !matches!(level, Level::Neon(_))) {
        Some(dot) => dot.vectorize(Sift::<_, 2, 8> { form: dot, sieve, pass }),
        None => pulp::NullaryFnOnce::call(Sift::<_, 2, 8> { form: Wrapping, sieve, pass }),
    }
}

/// The signed codes of four rows, and a quad of a query in every word.
#[inline(always)]
fn operands(rows: int32x4_t, quad: i32) -> (int8x16_t, int8x16_t) {
    // SAFETY: every 64-bit Arm target that this file is compiled for has NEON. It touches registers only.
    unsafe { (vsubq_s8(cast(rows), vdupq_n_s8(CLIP)), cast(vdupq_n_s32(quad))) }
}

/// [`Form::near`] for sums of 32 bits.
#[inline(always)]
fn near(sums: int32x4_t, terms: int32x4_t, probe: &Probe) -> u32 {
    // SAFETY: as in `operands`.
    unsafe {
        // The tails in the high halves of the terms do not reach the low half of v.
        let squares = vmlaq_n_s32(terms, vshrq_n_s32::<16>(terms), probe.factors >> 16);
        let v = vsubq_s32(squares, vsubq_s32(sums, vdupq_n_s32(probe.term)));
        let within = vcleq_s32(vandq_s32(v, vdupq_n_s32(0xFFFF)), vdupq_n_s32(probe.limit));
        vaddvq_u32(vandq_u32(within, cast([1u32, 2, 4, 8])))
    }
}

/// Each half of a word sums two of its four products.
#[derive(Clone, Copy)]
struct Wrapping;

impl Form for Wrapping {
    type Vector = int32x4_t;

    #[inline(always)]
    fn add(self, sums: int32x4_t, rows: int32x4_t, quad: i32) -> int32x4_t {
        let (rows, quad) = operands(rows, quad);
        // SAFETY: as in `operands`.
        unsafe {
            let pairs = vpaddq_s16(vmull_s8(vget_low_s8(rows), vget_low_s8(quad)), vmull_high_s8(rows, quad));
            cast(vaddq_s16(cast(sums), pairs))
        }
    }

    #[inline(always)]
    fn near(self, sums: int32x4_t, terms: int32x4_t, probe: &Probe) -> u32 {
        // SAFETY: as in `operands`.
        near(unsafe { vpaddlq_s16(cast::<_, int16x8_t>(sums)) }, terms, probe)
    }
}

impl Form for Dot {
    type Vector = int32x4_t;

    #[inline(always)]
    fn add(self, sums: int32x4_t, rows: int32x4_t, quad: i32) -> int32x4_t {
        let (rows, quad) = operands(rows, quad);
        self.dot4::<0>(sums, cast(rows), quad)
    }

    #[inline(always)]
    fn near(self, sums: int32x4_t, terms: int32x4_t, probe: &Probe) -> u32 {
        near(sums, terms, probe)
    }
}
