//! Quantises a vector to int8 with its own step size, and measures the quantisation error.
//!
//! # Sums in 16 bits
//! Before VNNI, x86-64 multiplies bytes with `pmaddubsw`, which adds two products to 16 bits with saturation. Widening
//! each result would take a third instruction. Instead the step of a vector is chosen so that 16 bits suffice for a
//! whole [`Segment`], in which one sum gets the first two columns of every four, and another the last two:
//!
//! * The 32 values of one sum have a norm of at most 178 steps. Rounding adds at most √32 / 2, so their codes have a
//!   norm below 181. By Cauchy–Schwarz the true sum is within 181² < 2¹⁵, and wrapping additions give it exactly.
//! * Two neighbours add up to at most 127 steps, and so their codes to at most 128. The other side is unsigned, and
//!   255 · 128 < 2¹⁵, so nothing saturates.

use bytemuck::{Pod, Zeroable};

use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, F32x8};

/// Columns of a segment.
pub(crate) const SEGMENT: usize = 64;
/// The greatest norm of the values of one 16-bit sum, in steps.
const MAX_SUM_NORM: f32 = 178.0;
/// The least step and residual, 2⁻⁵⁰. Their products do not underflow, and exceed whatever did.
pub(super) const LEAST: f32 = 1.0 / (1u64 << 50) as f32;
/// Prefetch distance, in bytes.
const AHEAD: usize = 4096;

/// The codes of 64 columns.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Segment {
    /// Signed bytes, four to a word.
    pub(crate) quads: [i32; SEGMENT / 4],
    /// −128 · Σ codes, from which sums start because panels hold `code + 128`. For sums in 16 bits it has one half for
    /// each sum of this segment. Otherwise it covers all segments up to this one.
    pub(crate) start: i32,
}

/// What is known of a vector y that is held as ŷ = `step` · codes. The sums are computed in f32.
pub(crate) struct Quantized {
    pub(crate) step: f32,
    /// ‖y‖².
    pub(crate) square: f32,
    /// ‖y − ŷ‖².
    pub(crate) squared_error: f32,
}

/// Rounds vectors of one dimension, on one thread. No code is −128.
pub(crate) struct Quantizer {
    cpu: Cpu,
    sums_in_16_bits: bool,
    /// 127, or less if the dimension is so large that a product could overflow 32 bits.
    max_code: f32,
    values: Vec<[[f32; 8]; 8]>,
}

impl Quantizer {
    pub(crate) fn new(level: Level, dim: usize) -> Self {
        Self {
            cpu: Cpu::of(level),
            sums_in_16_bits: level.sums_in_16_bits(),
            max_code: (i32::MAX as usize / dim).isqrt().min(127) as f32,
            values: vec![[[0.0; 8]; 8]; dim.div_ceil(SEGMENT)],
        }
    }

    /// Where the next vector is to be written. Its padding to whole segments must stay zero.
    #[inline(always)]
    pub(crate) fn values(&mut self) -> &mut [f32] {
        self.values.as_flattened_mut().as_flattened_mut()
    }

    /// Writes the codes of the [`values`](Self::values), which were made from the row `source`.
    #[inline(always)]
    pub(crate) fn quantize<T>(&self, source: &[T], out: &mut [Segment]) -> Quantized {
        let (step, square) = self.measure();
        Quantized { step, square, squared_error: self.round(source, step, out) }
    }

    /// The step, and ‖y‖².
    #[inline(always)]
    fn measure(&self) -> (f32, f32) {
        let cpu = self.cpu;
        let mut total = cpu.zero();
        let mut peak = cpu.zero();
        let mut pair_peak = cpu.zero();
        let mut sum_peak = cpu.zero();
        for segment in &self.values {
            let mut squares = cpu.zero();
            for y in segment {
                let y = cpu.load(y);
                squares = y.mul_add(y, squares);
                peak = peak.max(y.abs());
                pair_peak = pair_peak.max((y + y.swap_neighbours()).abs());
            }
            total = total + squares;
            sum_peak = sum_peak.max(by_16_bit_sum(squares));
        }

        let mut steps = peak * cpu.splat(1.0 / self.max_code);
        if self.sums_in_16_bits {
            steps = steps.max(pair_peak * cpu.splat(1.0 / 127.0));
            steps = steps.max(sum_peak.sqrt() * cpu.splat(1.0 / MAX_SUM_NORM));
        }
        let step = steps.max(cpu.splat(LEAST)).greatest().first();
        (step, total.sum())
    }

    /// Writes the codes and returns ‖y − ŷ‖². Meanwhile it prefetches the rows that follow `x`.
    #[inline(always)]
    pub(crate) fn round<T>(&self, x: &[T], step: f32, out: &mut [Segment]) -> f32 {
        let cpu = self.cpu;
        let inverse = cpu.splat(1.0 / step);
        let step = cpu.splat(step);
        let mut squared_error = cpu.zero();
        let mut start = 0i32;

        for (number, (segment, out)) in self.values.iter().zip(out).enumerate() {
            for line in 0..4 {
                prefetch(x, AHEAD.max(size_of_val(x)) + (4 * number + line) * 64);
            }

            let mut sums = cpu.zero();
            let mut squares = cpu.zero();
            for (half, quads) in segment.as_chunks::<4>().0.iter().zip(out.quads.as_chunks_mut().0) {
                let mut codes = [[0; 8]; 4];
                for (y, codes) in half.iter().zip(&mut codes) {
                    *codes = (cpu.load(y) * inverse).round();
                    let residual = cpu.convert(codes).mul_sub(step, cpu.load(y));
                    sums = sums + cpu.convert(codes);
                    squares = residual.mul_add(residual, squares);
                }
                *quads = cpu.pack(codes);
            }

            squared_error = squared_error + squares;
            let [low, _, high, ..] = (by_16_bit_sum(sums) * cpu.splat(-128.0)).round();
            start = start.wrapping_add(low).wrapping_add(high);
            out.start = if self.sums_in_16_bits { (high << 16) | (low & 0xFFFF) } else { start };
        }
        squared_error.sum()
    }
}

/// Adds up the lanes whose columns share a 16-bit sum. Lanes 0 and 2 then hold the two results.
#[inline(always)]
fn by_16_bit_sum(lanes: F32x8) -> F32x8 {
    let pairs = lanes + lanes.swap_neighbours();
    pairs + pairs.swap_halves()
}
