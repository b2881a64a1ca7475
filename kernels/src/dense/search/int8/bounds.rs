//! Turns integer products into upper bounds of K, which [`terms`](super::terms) defines: for sixteen queries of a row, or
//! for eight rows of a query. Both have the same arithmetic. A pair without a bound is NaN, and passes as infinity.

#![expect(clippy::needless_range_loop, reason = "indices of registers")]

use super::terms::{HEAD, MARGIN, OFFSET, QueryTerms, SCALE};
use crate::coding::heads::MAX_DIRECTIONS;
use crate::coding::{BATCH, Dots, PANEL};
use crate::simd::f32x8::{Cpu, EightRows, F32x8};
use crate::simd::{F32x16, FloatSimd, Mask16};

/// Rows whose bounds are in registers at once.
const ROWS_AT_ONCE: usize = 4;
/// The most terms of a row.
const MAX_TERMS: usize = HEAD + MAX_DIRECTIONS;

/// Up to [`BATCH`] rows. Their terms are copied here once for all panels.
#[repr(C, align(64))]
pub(super) struct RowBatch {
    /// What [`bound`](Self::bound) has written last.
    pub(super) uppers: [[f32; PANEL]; BATCH],
    pub(super) terms: [[f32; MAX_TERMS]; BATCH],
    pub(super) rows: [u32; BATCH],
    len: usize,
    /// Terms of each row.
    stride: usize,
}

impl RowBatch {
    pub(super) const fn new(stride: usize) -> Self {
        Self {
            uppers: [[0.0; PANEL]; BATCH],
            terms: [[0.0; MAX_TERMS]; BATCH],
            rows: [0; BATCH],
            len: 0,
            stride,
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) const fn clear(&mut self) {
        self.len = 0;
    }

    /// Adds rows, which have these `slots` among the terms.
    #[inline(always)]
    pub(super) fn extend(&mut self, rows: &[u32], slots: &[u32], terms: &[f32]) {
        let Self { len, stride, .. } = *self;
        for (out, &slot) in self.terms[len..].iter_mut().zip(slots) {
            let terms = &terms[slot as usize * stride..];
            match terms.first_chunk() {
                // A fixed length is copied without a call. What belongs to the next row is not read again.
                Some(terms) => *out = *terms,
                None => out.iter_mut().zip(terms).for_each(|(out, &term)| *out = term),
            }
        }
        self.rows[len..][..rows.len()].copy_from_slice(rows);
        self.len += rows.len();
    }

    /// Writes the upper bounds, and returns a bit for each row that reaches the cutoff of some query.
    #[inline(always)]
    pub(super) fn bound<S: FloatSimd>(
        &mut self,
        simd: S,
        queries: &QueryTerms,
        cutoffs: S::Floats,
        dots: &[Dots; BATCH],
    ) -> u32 {
        self.bound_by(
            simd,
            queries,
            dots,
            #[inline(always)]
            |_, upper| cutoffs.le(upper).any(),
        )
    }

    /// The same with any test of a row's position and bounds. The closure must be `#[inline(always)]`.
    #[inline(always)]
    pub(super) fn bound_by<S: FloatSimd>(
        &mut self,
        simd: S,
        queries: &QueryTerms,
        dots: &[Dots; BATCH],
        passes: impl Fn(usize, S::Floats) -> bool,
    ) -> u32 {
        let heads = &queries.heads[..self.stride - HEAD];
        let scale = simd.load(&queries.scale);
        let margin = simd.load(&queries.margin);

        let mut passed = 0_u32;
        for part in (0..self.len.min(BATCH).div_ceil(ROWS_AT_ONCE)).rev() {
            let first = part * ROWS_AT_ONCE % BATCH;
            let rows = &self.terms[first..][..ROWS_AT_ONCE];
            let mut uppers = [simd.zero(); ROWS_AT_ONCE];
            for r in 0..ROWS_AT_ONCE {
                uppers[r] = simd.splat(rows[r][OFFSET]);
            }
            for (direction, coordinates) in heads.iter().enumerate() {
                for r in 0..ROWS_AT_ONCE {
                    uppers[r] =
                        simd.load(coordinates).mul_add(simd.splat(rows[r][HEAD + direction]), uppers[r]);
                }
            }

            for r in (0..ROWS_AT_ONCE).rev() {
                let rest = margin.mul_add(simd.splat(rows[r][MARGIN]), uppers[r]);
                let scaled = simd.convert(&dots[first + r]) * simd.splat(rows[r][SCALE]);
                let upper = scaled.mul_add(scale, rest).min(simd.splat(f32::INFINITY));
                self.uppers[first + r] = upper.to_array();
                passed = 2 * passed + u32::from(passes(first + r, upper));
            }
        }
        passed & ((1_u64 << self.len) - 1) as u32
    }
}

/// The terms of eight rows, one row in each lane.
pub(super) struct LaneTerms {
    cpu: Cpu,
    /// Quads of terms that are in use.
    len: usize,
    quads: [[F32x8; 4]; MAX_TERMS / 4],
}

impl LaneTerms {
    #[inline(always)]
    pub(super) fn new(cpu: Cpu, rows: &EightRows<'_>, stride: usize) -> Self {
        let len = stride.div_ceil(4);
        let mut quads = [[cpu.zero(); 4]; MAX_TERMS / 4];
        for quad in 0..MAX_TERMS / 4 {
            if quad < len {
                quads[quad] = cpu.columns(rows, quad);
            }
        }
        Self { cpu, len, quads }
    }

    /// The bounds of these rows for the query in one lane.
    #[inline(always)]
    pub(super) fn upper_bounds(&self, queries: &QueryTerms, lane: usize, dots: &[i32; 8]) -> F32x8 {
        let cpu = self.cpu;
        let rows = &self.quads[0];
        let mut upper = rows[OFFSET];
        for (quad, heads) in (1..).zip(queries.heads.as_chunks::<4>().0) {
            if quad < self.len {
                for at in 0..4 {
                    upper = cpu.splat(heads[at][lane]).mul_add(self.quads[quad][at], upper);
                }
            }
        }

        let rest = cpu.splat(queries.margin[lane]).mul_add(rows[MARGIN], upper);
        let scaled = cpu.convert(dots) * rows[SCALE];
        scaled.mul_add(cpu.splat(queries.scale[lane]), rest).min(cpu.splat(f32::INFINITY))
    }
}
