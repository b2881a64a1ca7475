//! Byte codes of points around a centre. They decide answers, so they are the same at every level.
//!
//! A vector y is held as ŷ = step · codes. The step follows the [rule for sums in 16 bits](crate::coding::Quantizer),
//! with the whole row as one segment. So a product is a single loop of two instructions, even without VNNI.
//!
//! # Error bound
//! Coding measures an ε with ‖y − ŷ‖ ≤ ε‖ŷ‖ for all points. Let two points be at most r apart, and let D = ‖â − b̂‖ and
//! S = ‖â‖ + ‖b̂‖. Then D ≤ r + εS and S ≤ 2‖â‖ + D, so D ≤ (r + 2ε‖â‖) / (1 − ε).
//!
//! * Each term of the computed D² has at most eight roundings, so it is off by at most 2⁻²¹ S², and D by 0.71 · 2⁻¹⁰ S.
//!   Adding 2⁻¹⁰ to ε covers that. The rest of it covers the rounding of y and ε to f32, which is below 2⁻¹⁴.
//! * A unit vector in f64 is off by less than 2⁻³⁹, and a vector with the least step by less than 2⁻⁴⁴. Adding 2⁻³⁶ to
//!   r covers both.
//! * Clamping huge values moves no two points apart.

use bytemuck::{Pod, Zeroable, cast, cast_slice, cast_slice_mut};
use rayon::prelude::*;

use super::job::Job;
use super::points::{Points, SUM_LANES, fold_lanes};
use crate::coding::sample;
use crate::platform::aligned::AlignedBuf;
use crate::platform::prefetch::{PrefetchQueue, prefetch_lines};
use crate::simd::arch::portable::Portable;
use crate::simd::{IntegerSimd, with_integers};
use crate::types::KernelError;

/// In longer rows, a typical value would be less than three steps.
pub(super) const MAX_DIM: usize = 8_192;
/// The greatest magnitude of a value, and of the sum of two neighbouring ones, in steps.
const MAX_CODE: f32 = 127.0;
/// The norm of the values of one 16-bit sum, in steps. That of their codes may not exceed √(2¹⁵ − 1).
const SUM_NORM: f32 = 180.0;
/// With these limits, no square overflows or underflows.
const MAX_VALUE: f32 = (1_u64 << 50) as f32;
const LEAST_STEP: f32 = 1.0 / MAX_VALUE;
const RELATIVE_MARGIN: f64 = 1.0 / (1_u64 << 10) as f64;
const ABSOLUTE_MARGIN: f64 = 1.0 / (1_u64 << 36) as f64;

/// Codes cannot rank distances of fewer steps than this.
const RESOLVED_STEPS: f32 = 24.0;
/// Four standard deviations of the square of such a distance, in squared steps.
const MAX_DEVIATION: f32 = 80.0;
/// The most points whose median is the centre.
const CENTRE_SAMPLE: usize = 255;
/// Points that one task codes or copies.
const TASK_POINTS: usize = 512;
/// Prefetch distance, in points.
const AHEAD: usize = 8;

/// The first words of a coded vector.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Terms {
    /// ‖ŷ‖².
    pub(super) square: f32,
    pub(super) step: f32,
    /// The partial sum from which products start, because their other side may hold `code + 128`.
    start: i32,
}

impl Terms {
    pub(super) const WORDS: usize = size_of::<Self>() / size_of::<i32>();
}

/// Coded vectors, each with its [`Terms`] before its bytes. Up to 52 columns, that is one cache line.
pub(super) struct Codes {
    pub(super) dim: usize,
    /// Words of a vector: a multiple of four.
    pub(super) stride: usize,
    pub(super) words: AlignedBuf<i32>,
    /// The ε of the error bound.
    error: f64,
    /// Twice what rounding adds to a squared distance on average, in squared steps: a twelfth for each value of each
    /// point.
    noise: f32,
}

impl Codes {
    pub(super) const fn row_bytes(dim: usize) -> usize {
        (size_of::<Terms>() + dim).next_multiple_of(16)
    }

    fn zeroed(len: usize, dim: usize) -> Self {
        let stride = Self::row_bytes(dim) / size_of::<i32>();
        Self { dim, stride, words: AlignedBuf::zeroed(len * stride), error: 0.0, noise: dim as f32 / 3.0 }
    }

    /// Codes at least one point, around the median of a sample.
    pub(super) fn new(job: &Job<'_>, points: &Points<'_>, ids: &[u32]) -> Result<Self, KernelError> {
        let dim = points.dim();
        let centre = centre_of(points, ids);
        let mut codes = Self::zeroed(ids.len(), dim);
        let stride = codes.stride;

        let code_task = |(ids, words): (&[u32], &mut [i32])| {
            let mut greatest_error = 0.0_f32;
            if job.is_cancelled() {
                return greatest_error;
            }
            let mut scratch = vec![0.0; dim];
            let mut encoder = Encoder::new(dim);
            with_integers!(job.level, |simd| {
                for (at, out) in words.chunks_exact_mut(stride).enumerate() {
                    points.prefetch(ids[(at + 2).min(ids.len() - 1)]);
                    let (values, factor) = points.values(ids[at], &mut scratch);
                    for ((y, &x), centre) in encoder.values().iter_mut().zip(values).zip(&centre) {
                        *y = (f64::from(x) * factor - centre) as f32;
                    }
                    greatest_error = greatest_error.max(encoder.encode(simd, out));
                }
            });
            greatest_error
        };
        let tasks = ids.par_chunks(TASK_POINTS).zip(codes.words.par_chunks_mut(TASK_POINTS * stride));
        let squared_error = tasks.map(code_task).reduce(|| 0.0, f32::max);
        codes.error = f64::from(squared_error).sqrt() + RELATIVE_MARGIN;

        job.check_cancellation()?;
        Ok(codes)
    }

    /// Copies of some vectors.
    pub(super) fn select(&self, ids: &[u32]) -> Self {
        let mut copy = Self { error: self.error, ..Self::zeroed(ids.len(), self.dim) };
        let tasks = ids.par_chunks(TASK_POINTS).zip(copy.words.par_chunks_mut(TASK_POINTS * self.stride));
        tasks.for_each(|(ids, words)| {
            for (at, out) in words.chunks_exact_mut(self.stride).enumerate() {
                self.prefetch(&ids[(at + AHEAD).min(ids.len() - 1)..][..1]);
                out.copy_from_slice(self.vector(ids[at]));
            }
        });
        copy
    }

    #[inline(always)]
    fn vector(&self, id: u32) -> &[i32] {
        &self.words[id as usize * self.stride..][..self.stride]
    }

    #[inline(always)]
    pub(super) fn terms(&self, id: u32) -> Terms {
        cast_slice(&self.vector(id)[..Terms::WORDS])[0]
    }

    #[inline(always)]
    pub(super) fn bytes(&self, id: u32) -> &[i8] {
        &cast_slice(&self.vector(id)[Terms::WORDS..])[..self.dim]
    }

    #[inline(always)]
    pub(super) fn prefetch(&self, ids: &[u32]) {
        for &id in ids {
            prefetch_lines(self.vector(id));
        }
    }

    /// Replaces the lines of a queue by those of some vectors.
    #[inline(always)]
    pub(super) fn enqueue(&self, ids: &[u32], queue: &mut PrefetchQueue) {
        queue.clear();
        queue.add_rows(&self.words, self.stride * size_of::<i32>(), ids);
    }

    /// The squared distance of two vectors, with the bits that [panels](super::panels) give.
    pub(super) fn squared_distance(&self, a: u32, b: u32) -> f32 {
        let add_products = |sums, x: [i32; 4], y: [i32; 4]| {
            let x = Portable.widen_signed(cast(x));
            let y = Portable.widen_signed(cast(y));
            Portable.dot2(Portable.dot2(sums, x[0], y[0]), x[1], y[1])
        };

        // Sixteen bytes at a time, which every processor can. The first word of codes follows the terms.
        let x = self.vector(a).as_chunks::<4>().0;
        let y = self.vector(b).as_chunks::<4>().0;
        let mut sums = add_products(Portable.zero(), [0, 0, 0, x[0][Terms::WORDS]], y[0]);
        for (&x, &y) in x[1..].iter().zip(&y[1..]) {
            sums = add_products(sums, x, y);
        }
        let dot = sums.reduce_add();

        let a = self.terms(a);
        let b = self.terms(b);
        (a.square + b.square) - 2.0 * a.step * b.step * dot as f32
    }

    /// The squared distance below which codes with this step cannot rank points.
    #[inline(always)]
    pub(super) fn resolution(&self, step: f32) -> f32 {
        step * step * (RESOLVED_STEPS * RESOLVED_STEPS + self.noise)
    }

    /// Below their resolution, codes hardly ever overstate a squared distance by more than this.
    pub(super) fn max_excess(&self, step: f32) -> f32 {
        step * step * (MAX_DEVIATION + self.noise)
    }

    /// Every point within `radius` of one with this [`Terms::square`] has codes within the returned squared distance.
    #[inline(always)]
    pub(super) fn squared_reach(&self, square: f32, radius: f64) -> f32 {
        let length = f64::from(square.sqrt());
        let reach = (radius + ABSOLUTE_MARGIN + 2.0 * self.error * length) * (1.0 - self.error).recip();
        ((reach * reach) as f32).min(f32::MAX)
    }
}

/// The median of each column in a sample, which a few far points do not move.
fn centre_of(points: &Points<'_>, ids: &[u32]) -> Vec<f64> {
    let dim = points.dim();
    let count = (ids.len() / 16 + 1).min(CENTRE_SAMPLE);
    let mut scratch = vec![0.0; dim];
    let mut columns = vec![0.0; dim * count];
    for draw in 0..count {
        let (values, factor) = points.values(ids[sample::nth(ids.len(), draw)], &mut scratch);
        for (column, &x) in columns.chunks_exact_mut(count).zip(values) {
            column[draw] = f64::from(x) * factor;
        }
    }
    columns.chunks_exact(count).map(|column| sample::median(column.to_vec())).collect()
}

/// Codes one vector after the other.
pub(super) struct Encoder {
    dim: usize,
    /// Padded with zeros.
    values: Vec<[f32; SUM_LANES]>,
    codes: Vec<[i8; SUM_LANES]>,
}

/// Sums over the codes of a vector, by lane.
#[derive(Default)]
struct CodeSums {
    codes: [f32; SUM_LANES],
    squares: [f32; SUM_LANES],
    squared_errors: [f32; SUM_LANES],
}

impl Encoder {
    pub(super) fn new(dim: usize) -> Self {
        let lines = dim.div_ceil(SUM_LANES);
        Self { dim, values: vec![[0.0; SUM_LANES]; lines], codes: vec![[0; SUM_LANES]; lines] }
    }

    /// Where the next vector is to be written.
    #[inline(always)]
    pub(super) fn values(&mut self) -> &mut [f32] {
        &mut self.values.as_flattened_mut()[..self.dim]
    }

    /// Writes the terms and the codes, and returns the vector's ε².
    #[inline(always)]
    pub(super) fn encode<S: IntegerSimd>(&mut self, simd: S, out: &mut [i32]) -> f32 {
        let mut step = self.finest_step();
        let sums = loop {
            let sums = self.round(step);
            // Rounding may have made the codes longer than the values.
            if by_16_bit_sum(sums.squares).iter().all(|&square| square <= f32::from(i16::MAX)) {
                break sums;
            }
            step *= 1.01;
        };

        let square: f32 = by_16_bit_sum(sums.squares).iter().sum();
        let [low, high] = by_16_bit_sum(sums.codes).map(|sum| -128 * sum as i32);
        let start =
            if S::SUMS_IN_16_BITS { (high << 16) | (low & 0xFFFF) } else { simd.bias_correction(low + high) };
        let terms: [i32; Terms::WORDS] = cast(Terms { square: square * step * step, step, start });
        out[..Terms::WORDS].copy_from_slice(&terms);
        cast_slice_mut(&mut out[Terms::WORDS..])[..self.dim]
            .copy_from_slice(&self.codes.as_flattened()[..self.dim]);

        let squared_error: f32 = by_16_bit_sum(sums.squared_errors).iter().sum();
        if step > LEAST_STEP { squared_error / square } else { 0.0 }
    }

    /// Clamps the values, and finds the least step with which they fit.
    #[inline(always)]
    fn finest_step(&mut self) -> f32 {
        // Magnitudes order as their bits do, and integers need no care for NaN.
        let mut peak = 0;
        for [x, y] in self.values.as_flattened_mut().as_chunks_mut().0 {
            *x = x.clamp(-MAX_VALUE, MAX_VALUE);
            *y = y.clamp(-MAX_VALUE, MAX_VALUE);
            peak = peak.max(x.abs().to_bits()).max(y.abs().to_bits()).max((*x + *y).abs().to_bits());
        }

        let mut squares = [0.0; SUM_LANES];
        for values in &self.values {
            for lane in 0..SUM_LANES {
                squares[lane] += values[lane] * values[lane];
            }
        }
        let [low, high] = by_16_bit_sum(squares);
        (f32::from_bits(peak) / MAX_CODE).max(low.max(high).sqrt() / SUM_NORM).max(LEAST_STEP)
    }

    #[inline(always)]
    fn round(&mut self, step: f32) -> CodeSums {
        /// Adding this leaves the nearest integer in the lowest bits.
        const ROUNDER: f32 = (3 << 22) as f32;

        let inverse = step.recip();
        let mut sums = CodeSums::default();
        for (&values, codes) in self.values.iter().zip(&mut self.codes) {
            for lane in 0..SUM_LANES {
                let steps = values[lane] * inverse;
                let shifted = steps + ROUNDER;
                let code = shifted - ROUNDER;
                codes[lane] = shifted.to_bits() as i8;
                sums.codes[lane] += code;
                sums.squares[lane] += code * code;
                sums.squared_errors[lane] += (steps - code) * (steps - code);
            }
        }
        sums
    }
}

/// Adds up the first two lanes of every four, and the last two.
#[inline(always)]
fn by_16_bit_sum(lanes: [f32; SUM_LANES]) -> [f32; 2] {
    let [a, b, c, d] = fold_lanes(lanes);
    [a + b, c + d]
}
