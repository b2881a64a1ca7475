//! int8 quantisation and dequantisation with SIMD.
//!
//! A row is quantised in three stages:
//! 1. Its [`Extremes`] give its scale. They are found while the row before it is being coded.
//! 2. [`F32Quantizer`] rounds a block of values in f32, and checks that none is near a tie.
//! 3. A block that fails this check, and the tail of the row, are rounded in f64 like the reference.
//!
//! Short rows skip the second stage.

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::rounding::{AHEAD, ROUNDER};
use crate::simd::stream::StagingBuffer;
use crate::types::{DenseView, Int8Mode, Int8Rows, Int8Scale, Mapping, scale_of};

/// Rows of one task. Fixed, so the work is cut the same for every number of threads.
const ROWS_PER_TASK: usize = 64;
/// Independent dependency chains in [`Extremes`], which hide the latency of a comparison.
const CHAINS: usize = 4;
/// Values that f32 arithmetic decides together, or leaves to f64 together.
const BLOCK: usize = 256;
/// The most columns for [`quantize_short`].
const MAX_SHORT_COLUMNS: usize = 32;

/// The codes of each row, into `out` of the same shape.
pub(crate) fn quantize(level: Level, rows: DenseView<'_>, out: &mut Int8Rows) {
    let mode = out.mode();
    let dim = rows.dim().max(1);
    let (codes, scales) = out.parts_mut();
    let staging = || StagingBuffer::new(rows.rows() * rows.dim(), dim);
    let tasks = codes.par_chunks_mut(ROWS_PER_TASK * dim).zip(scales.par_chunks_mut(ROWS_PER_TASK));
    tasks.enumerate().for_each_init(staging, |staging, (task, (codes, scales))| {
        level.dispatch(QuantizeRows { rows, first: task * ROWS_PER_TASK, mode, codes, scales, staging });
    });
}

/// The values of all codes, row-major, into `out` of the same length.
pub(crate) fn dequantize(level: Level, rows: &Int8Rows, out: &mut [f32]) {
    let dim = rows.dim().max(1);
    let staging = || StagingBuffer::new(rows.codes().len(), dim);
    let codes = rows.codes().par_chunks(ROWS_PER_TASK * dim).zip(rows.scales().par_chunks(ROWS_PER_TASK));
    let tasks = out.par_chunks_mut(ROWS_PER_TASK * dim).zip(codes);
    tasks.for_each_init(staging, |staging, (out, (codes, scales))| {
        level.dispatch(DequantizeRows { mode: rows.mode(), dim, codes, scales, out, staging });
    });
}

/// Quantises the rows of one task.
struct QuantizeRows<'a> {
    rows: DenseView<'a>,
    first: usize,
    mode: Int8Mode,
    codes: &'a mut [i8],
    scales: &'a mut [Int8Scale],
    staging: &'a mut StagingBuffer<i8>,
}

impl WithSimd for QuantizeRows<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { rows, first, mode, codes, scales, staging } = self;
        let dim = rows.dim().max(1);
        let group_rows = staging.rows();
        if dim <= MAX_SHORT_COLUMNS {
            return quantize_short(simd, mode, rows.slice(first, scales.len()), codes, scales);
        }

        let end = first + scales.len();
        let mut next = Extremes::<S>::new(simd);
        next.include(simd, rows.row(first));

        let groups = codes.chunks_mut(group_rows * dim).zip(scales.chunks_mut(group_rows));
        for (first, (codes, scales)) in (first..).step_by(group_rows).zip(groups) {
            let scratch = staging.scratch(codes).chunks_exact_mut(dim);
            for ((row, codes), scale) in (first..).zip(scratch).zip(scales) {
                *scale = next.scale(simd, mode);
                next = Extremes::new(simd);
                let next_row = if row + 1 < end { rows.row(row + 1) } else { &[] };
                quantize_row(simd, mode, *scale, rows.row(row), codes, next_row, &mut next);
            }
            staging.flush(codes);
        }
    }
}

/// Finds all scales first. A short row would otherwise spend most of its time waiting for the divisions of its own.
#[inline(always)]
fn quantize_short<S: Simd>(
    simd: S,
    mode: Int8Mode,
    rows: DenseView<'_>,
    codes: &mut [i8],
    scales: &mut [Int8Scale],
) {
    for (row, scale) in rows.iter().zip(&mut *scales) {
        let mut extremes = Extremes::new(simd);
        extremes.include(simd, row);
        *scale = extremes.scale(simd, mode);
    }

    for ((row, codes), &scale) in rows.iter().zip(codes.chunks_exact_mut(rows.dim())).zip(&*scales) {
        prefetch(row, ROWS_PER_TASK * size_of_val(row));
        quantize_exactly(Mapping::new(mode, scale), row, codes);
    }
}

/// The codes of `row`. Meanwhile the extremes of the next row are looked for, so that memory is never idle.
#[inline(always)]
fn quantize_row<S: Simd>(
    simd: S,
    mode: Int8Mode,
    scale: Int8Scale,
    row: &[f32],
    codes: &mut [i8],
    next_row: &[f32],
    next: &mut Extremes<S>,
) {
    let mapping = Mapping::new(mode, scale);
    let quantizer = F32Quantizer::new(mode, scale);
    let (blocks, tail) = row.as_chunks::<BLOCK>();
    let (out, out_tail) = codes.as_chunks_mut::<BLOCK>();
    let (next_blocks, next_tail) = next_row.as_chunks::<BLOCK>();

    for (at, (block, out)) in blocks.iter().zip(out).enumerate() {
        if let Some(next_block) = next_blocks.get(at) {
            next.include(simd, next_block);
        }
        let sure = match quantizer {
            Some(quantizer) => quantizer.quantize(simd, block, out),
            None => false,
        };
        if !sure {
            quantize_exactly(mapping, block, out);
        }
    }

    next.include(simd, next_tail);
    quantize_exactly(mapping, tail, out_tail);
}

/// Codes by the reference's f64 arithmetic.
#[inline(always)]
fn quantize_exactly(mapping: Mapping, values: &[f32], codes: &mut [i8]) {
    for (code, &x) in codes.iter_mut().zip(values) {
        *code = mapping.code_by_bits(mapping.position(x));
    }
}

/// Codes by f32 arithmetic, where it is sure of them.
///
/// The position that counts is P = (x − offset) / scale in f64; here it is p in f32. With u = 2⁻²⁴ the
/// difference, the rounded inverse and the product carry one factor 1 + δ, |δ| ≤ u, each, and the product
/// 2⁻¹⁵⁰ where it underflows; P itself is within 3 · 2⁻⁵³ of its real value, relatively. Positions lie below 256 in
/// magnitude, and none is infinite in f32, so |p − P| < 256 · 3.1u + 2⁻¹⁵⁰ < 2⁻¹⁴. Let r be the integer nearest to p: p
/// − r is exact, and where |p − r| < ½ − 2⁻¹⁴, P too is nearer to r than to any other integer.
#[derive(Clone, Copy)]
struct F32Quantizer {
    offset: f32,
    inverse: f32,
    /// [`ROUNDER`] and the code of position 0.
    rounder: f32,
}

impl F32Quantizer {
    /// `None` where the inverse of the scale is no normal f32, or a difference from the offset may be none.
    fn new(mode: Int8Mode, scale: Int8Scale) -> Option<Self> {
        let rounder = match mode {
            Int8Mode::Symmetric => ROUNDER,
            Int8Mode::MinMax => ROUNDER - 128.0,
        };
        let inverse = (1.0 / f64::from(scale.scale)) as f32;
        let is_sound = inverse.is_normal() && (256.0 * scale.scale).is_finite();
        if !is_sound {
            return None;
        }
        Some(Self { offset: scale.offset, inverse, rounder })
    }

    /// Writes the codes of a block; false where they are not all sure.
    #[inline(always)]
    fn quantize<S: Simd>(self, simd: S, block: &[f32; BLOCK], codes: &mut [i8; BLOCK]) -> bool {
        const MAX_SURE_REMAINDER: f32 = 0.5 - 1.0 / 16_384.0;
        let offset = simd.splat_f32s(self.offset);
        let inverse = simd.splat_f32s(self.inverse);
        let rounder = simd.splat_f32s(self.rounder);

        let mut rounded = [0.0; BLOCK];
        let mut farthest = simd.splat_f32s(0.0);
        for (rounded, &x) in S::as_mut_simd_f32s(&mut rounded).0.iter_mut().zip(S::as_simd_f32s(block).0) {
            let position = simd.mul_f32s(simd.sub_f32s(x, offset), inverse);
            *rounded = simd.add_f32s(position, rounder);
            let remainder = simd.sub_f32s(position, simd.sub_f32s(*rounded, rounder));
            farthest = simd.max_f32s(farthest, simd.abs_f32s(remainder));
        }

        // The rounder has left each code in the low byte.
        for (code, rounded) in codes.iter_mut().zip(rounded) {
            *code = rounded.to_bits() as i8;
        }
        simd.reduce_max_f32s(farthest) < MAX_SURE_REMAINDER
    }
}

/// Dequantises the rows of one task.
struct DequantizeRows<'a> {
    mode: Int8Mode,
    dim: usize,
    codes: &'a [i8],
    scales: &'a [Int8Scale],
    out: &'a mut [f32],
    staging: &'a mut StagingBuffer<f32>,
}

impl WithSimd for DequantizeRows<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, _: S) {
        let Self { mode, dim, codes, scales, out, staging } = self;
        let group_rows = staging.rows();
        let groups = codes.chunks(group_rows * dim).zip(scales.chunks(group_rows));
        for (out, (codes, scales)) in out.chunks_mut(group_rows * dim).zip(groups) {
            let scratch = staging.scratch(out).chunks_exact_mut(dim);
            for ((out, codes), &scale) in scratch.zip(codes.chunks_exact(dim)).zip(scales) {
                dequantize_row(Mapping::new(mode, scale), codes, out);
            }
            staging.flush(out);
        }
    }
}

#[inline(always)]
fn dequantize_row(mapping: Mapping, codes: &[i8], out: &mut [f32]) {
    match mapping.fused() {
        Some(fused) => {
            for (value, &code) in out.iter_mut().zip(codes) {
                *value = fused.value(code);
            }
        }
        None => {
            for (value, &code) in out.iter_mut().zip(codes) {
                *value = mapping.value(code);
            }
        }
    }
}

/// The least and the greatest value of a row so far, in lanes; none at first.
struct Extremes<S: Simd> {
    least: [S::f32s; CHAINS],
    greatest: [S::f32s; CHAINS],
}

impl<S: Simd> Extremes<S> {
    #[inline(always)]
    fn new(simd: S) -> Self {
        let least = simd.splat_f32s(f32::INFINITY);
        let greatest = simd.splat_f32s(f32::NEG_INFINITY);
        Self { least: [least; CHAINS], greatest: [greatest; CHAINS] }
    }

    #[inline(always)]
    fn include(&mut self, simd: S, values: &[f32]) {
        let (lanes, tail) = S::as_simd_f32s(values);
        let (groups, rest) = lanes.as_chunks::<CHAINS>();
        for group in groups {
            for ((least, greatest), x) in self.least.iter_mut().zip(&mut self.greatest).zip(group) {
                prefetch(x, AHEAD);
                *least = simd.min_f32s(*least, *x);
                *greatest = simd.max_f32s(*greatest, *x);
            }
        }
        for &x in rest {
            self.add(simd, x);
        }
        for &x in tail {
            self.add(simd, simd.splat_f32s(x));
        }
    }

    #[inline(always)]
    fn add(&mut self, simd: S, x: S::f32s) {
        self.least[0] = simd.min_f32s(self.least[0], x);
        self.greatest[0] = simd.max_f32s(self.greatest[0], x);
    }

    /// The scale that fits. Zeros become +0, so the order of comparisons cannot be seen.
    #[inline(always)]
    fn scale(&self, simd: S, mode: Int8Mode) -> Int8Scale {
        let mut least = self.least[0];
        let mut greatest = self.greatest[0];
        for chain in 1..CHAINS {
            least = simd.min_f32s(least, self.least[chain]);
            greatest = simd.max_f32s(greatest, self.greatest[chain]);
        }

        let least = simd.reduce_min_f32s(least) + 0.0;
        let greatest = simd.reduce_max_f32s(greatest) + 0.0;
        scale_of(mode, least, greatest)
    }
}

#[cfg(test)]
mod tests;
