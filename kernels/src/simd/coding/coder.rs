//! Rounds a vector to bytes, and bounds what that can change in a distance.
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

use super::frame::{FAR, Frame, Rounding};
use super::layout::PANEL;
use crate::platform::isa::Level;
use crate::simd::f32x8::{Cpu, F32x8};
use crate::simd::stream::prefetch;

/// Columns of a segment.
pub(super) const SEGMENT: usize = 64;
/// The greatest norm of the values of one 16-bit sum, in steps.
const MAX_SUM_NORM: f32 = 178.0;
/// The least step and residual, 2⁻⁵⁰. Their products do not underflow, and exceed whatever did.
const LEAST: f32 = 1.0 / (1u64 << 50) as f32;
/// Prefetch distance, in bytes.
const AHEAD: usize = 4096;

/// The codes of 64 columns.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Segment {
    /// Signed bytes, four to a word.
    pub(super) quads: [i32; SEGMENT / 4],
    /// −128 · Σ codes, from which sums start because panels hold `code + 128`. For sums in 16 bits it has one half for
    /// each sum of this segment. Otherwise it covers all segments up to this one.
    pub(super) start: i32,
}

/// What the bound needs to know of a vector y with the codes q.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(in crate::simd) struct Terms {
    /// s, such that ŷ = s · q approximates y.
    step: f32,
    /// At most ‖y‖², or 0 where the frame is not Euclidean.
    square: f32,
    /// At least ‖y‖ and ‖ŷ‖. It is infinite or NaN if y overflowed.
    pub(crate) norm: f32,
    /// At least ‖y − ŷ‖.
    residual: f32,
}

impl Terms {
    pub(super) const PADDING: Self = Self { step: 0.0, square: FAR, norm: 0.0, residual: 0.0 };
}

/// The [`Terms`] of the vectors of a panel. All but the squares are multiplied by −2.
///
/// # Error bound
/// ‖y − a‖² = ‖y‖² + ‖a‖² − 2 y·a, and |y·a − ŷ·â| = |ŷ·(a − â) + (y − ŷ)·a| ≤ ‖ŷ‖‖a − â‖ + ‖y − ŷ‖‖a‖. Let r be the
/// frame's relative [`Rounding`], which exceeds the error of a sum of squares by more than 16u. So r(‖y‖² + ‖a‖²) covers
/// both squares and the additions that they pass through here. Each residual is raised by r times itself and r times
/// its vector's norm. That covers the rounding of the vector, and those of ŷ·â and of the error terms here.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C, align(64))]
pub(in crate::simd) struct PanelTerms {
    steps: [f32; PANEL],
    squares: [f32; PANEL],
    norms: [f32; PANEL],
    residuals: [f32; PANEL],
}

impl PanelTerms {
    pub(super) fn set(&mut self, lane: usize, terms: Terms) {
        self.steps[lane] = -2.0 * terms.step;
        self.squares[lane] = terms.square;
        self.norms[lane] = -2.0 * terms.norm;
        self.residuals[lane] = -2.0 * terms.residual;
    }

    /// Lower bounds on the squared distances of a row from these vectors, given the products of their codes.
    #[inline(always)] // so that the loop is compiled for the level of the caller
    pub(crate) fn lower(&self, row: &Terms, dots: &[i32; PANEL]) -> [f32; PANEL] {
        let mut bounds = [0.0; PANEL];
        for lane in 0..PANEL {
            let rest = self.residuals[lane].mul_add(row.norm, self.squares[lane] + row.square);
            let rest = self.norms[lane].mul_add(row.residual, rest);
            bounds[lane] = (dots[lane] as f32).mul_add(self.steps[lane] * row.step, rest);
        }
        bounds
    }

    /// The upper bound that belongs to one `lower` bound: twice the error above it.
    #[inline(always)]
    pub(crate) fn upper(&self, rounding: Rounding, row: &Terms, lane: usize, lower: f32) -> f32 {
        let by_codes = -(self.residuals[lane] * row.norm + self.norms[lane] * row.residual);
        // The stored squares are low, so they count three times and not twice.
        lower + (2.0 * by_codes + 3.0 * rounding.relative * (self.squares[lane] + row.square))
    }
}

/// Codes vectors in one frame, on one thread.
pub(in crate::simd) struct Coder<'a> {
    cpu: Cpu,
    frame: &'a Frame,
    pub(super) sums_in_16_bits: bool,
    /// 127, or less for so many columns that a product could leave 32 bits.
    max_code: f32,
    /// The vector in the frame, padded with zeros to whole segments.
    values: Vec<[[f32; 8]; 8]>,
}

impl<'a> Coder<'a> {
    pub(crate) fn new(level: Level, frame: &'a Frame) -> Self {
        Self {
            cpu: Cpu::of(level),
            frame,
            sums_in_16_bits: level.lacks_vnni(),
            max_code: (i32::MAX as usize / frame.dim()).isqrt().min(127) as f32,
            values: vec![[[0.0; 8]; 8]; frame.dim().div_ceil(SEGMENT)],
        }
    }

    pub(super) fn encode(&mut self, x: &[f32], out: &mut [Segment]) -> Terms {
        self.cpu.run(
            #[inline(always)]
            || {
                self.shift(x);
                let (step, square) = self.measure();
                let lost = self.round(x, step, out);
                let (relative, length) = (self.frame.rounding().relative, square.sqrt());
                let residual = lost.sqrt() * (1.0 + relative) + length * relative + LEAST;
                let square = if self.frame.is_euclidean { square * (1.0 - relative) } else { 0.0 };
                Terms { step, square, norm: length + residual, residual }
            },
        )
    }

    #[inline(always)]
    fn shift(&mut self, x: &[f32]) {
        let (cpu, centre, values) = (self.cpu, &self.frame.centre, self.values.as_flattened_mut());
        let (scale, (x, tail)) = (cpu.splat(self.frame.scale), x.as_chunks());
        for ((y, x), centre) in values.iter_mut().zip(x).zip(centre) {
            *y = cpu.load(x).mul_sub(scale, cpu.load(centre)).to_array();
        }
        if !tail.is_empty() {
            values[x.len()] = cpu.load_partial(tail).mul_sub(scale, cpu.load(&centre[x.len()])).to_array();
        }
    }

    /// The step, and ‖y‖².
    #[inline(always)]
    fn measure(&self) -> (f32, f32) {
        let cpu = self.cpu;
        let [mut total, mut peak, mut pair_peak, mut sum_peak] = [cpu.zero(); 4];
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
        (steps.max(cpu.splat(LEAST)).greatest().first(), total.sum())
    }

    /// Writes the codes and returns ‖y − ŷ‖². Meanwhile it prefetches the rows that follow `x`.
    #[inline(always)]
    fn round(&self, x: &[f32], step: f32, out: &mut [Segment]) -> f32 {
        let cpu = self.cpu;
        let (inverse, step) = (cpu.splat(1.0 / step), cpu.splat(step));
        let (mut lost, mut start) = (cpu.zero(), 0i32);
        for (number, (segment, out)) in self.values.iter().zip(out).enumerate() {
            for line in 0..4 {
                prefetch(x, AHEAD.max(size_of_val(x)) + (4 * number + line) * 64);
            }
            let (mut sums, mut squares) = (cpu.zero(), cpu.zero());
            for (half, quads) in segment.as_chunks::<4>().0.iter().zip(out.quads.as_chunks_mut().0) {
                let mut codes = [[0; 8]; 4];
                for (y, codes) in half.iter().zip(&mut codes) {
                    *codes = (cpu.load(y) * inverse).round();
                    let residual = cpu.convert(codes).mul_sub(step, cpu.load(y));
                    (sums, squares) = (sums + cpu.convert(codes), residual.mul_add(residual, squares));
                }
                *quads = cpu.pack(codes);
            }
            lost = lost + squares;
            let [low, _, high, ..] = (by_16_bit_sum(sums) * cpu.splat(-128.0)).round();
            start = start.wrapping_add(low).wrapping_add(high);
            out.start = if self.sums_in_16_bits { (high << 16) | (low & 0xFFFF) } else { start };
        }
        lost.sum()
    }
}

/// Adds up the lanes whose columns share a 16-bit sum. Lanes 0 and 2 then hold the two results.
#[inline(always)]
fn by_16_bit_sum(lanes: F32x8) -> F32x8 {
    let pairs = lanes + lanes.swap_neighbours();
    pairs + pairs.swap_halves()
}
