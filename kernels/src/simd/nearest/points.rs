//! Rows as int8, with their quantisation error.

use std::ops::Range;

use pulp::{Simd, WithSimd};

use super::{GREATEST, TINY, U};
use crate::platform::isa::Level;
use crate::simd::rounding::{greatest_magnitude, round};
use crate::simd::stream::prefetch;
use crate::simd::tile::{BytePanels, SIDE};

/// How far ahead rows are asked for: they come from memory.
const AHEAD: usize = 2048;

/// Where values lie: y = σx − μ.
#[derive(Debug, Clone)]
pub(crate) struct Frame {
    /// σ as a product of two powers of two, because one f32 cannot hold every quotient of two.
    factors: [f32; 2],
    /// μ.
    centre: Vec<f32>,
}

impl Frame {
    /// The frame of rows of `dim` components with σ = 2^`exponent`, limited to ±200, and the mean of `rows` as
    /// its centre; without rows the centre is zero.
    pub(crate) fn new<'a>(dim: usize, exponent: i32, rows: impl ExactSizeIterator<Item = &'a [f32]>) -> Self {
        let half = exponent.clamp(-200, 200) / 2;
        let power = |exponent: i32| libm::ldexpf(1.0, exponent);
        let factors = [power(half), power(exponent.clamp(-200, 200) - half)];
        let count = rows.len().max(1) as f64;
        let mut sums = vec![0.0; dim];
        for row in rows {
            for (sum, &x) in sums.iter_mut().zip(row) {
                *sum += f64::from(x);
            }
        }
        let sigma = f64::from(factors[0]) * f64::from(factors[1]);
        let centre = sums.iter().map(|sum| (sum / count * sigma) as f32).collect();
        Self { factors, centre }
    }

    /// σ.
    pub(super) fn sigma(&self) -> f64 {
        self.factors.iter().copied().map(f64::from).product()
    }

    pub(super) fn centre(&self) -> &[f32] {
        &self.centre
    }
}

/// The exponent that takes the greatest of `values` to [1, 2); 0 where all are zero.
pub(crate) fn unit_exponent(values: &[f32]) -> i32 {
    // Magnitudes order as their bits do; integers compare faster.
    let greatest = f32::from_bits(values.iter().fold(0, |greatest, x| greatest.max(x.abs().to_bits())));
    if greatest > 0.0 { -libm::ilogbf(greatest) } else { 0 }
}

/// What the bound needs of each row of a panel.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Terms {
    /// s.
    pub(super) scale: [f32; SIDE],
    /// No less than ‖ŷ‖.
    pub(super) norm: [f32; SIDE],
    /// No more than ‖y‖².
    pub(super) square: [f32; SIDE],
    /// No less than ‖y − ŷ‖; infinite where nothing is known.
    pub(super) residual: [f32; SIDE],
}

impl Terms {
    const EMPTY: Self =
        Self { scale: [0.0; SIDE], norm: [0.0; SIDE], square: [0.0; SIDE], residual: [0.0; SIDE] };
}

/// Rows of one task, as the panels of a product.
#[derive(Debug)]
pub(crate) struct BytePoints {
    panels: BytePanels,
    terms: Vec<Terms>,
}

impl BytePoints {
    /// Room for at most `rows` rows of `dim` components.
    pub(crate) fn with_room(rows: usize, dim: usize) -> Self {
        let panels = BytePanels::zeroed(rows, dim);
        let terms = vec![Terms::EMPTY; panels.panels()];
        Self { panels, terms }
    }

    /// The rows `rows`, rounded.
    pub(crate) fn round<'a>(
        level: Level,
        frame: &Frame,
        rows: Range<usize>,
        row: impl Fn(usize) -> &'a [f32],
    ) -> Self {
        let mut points = Self::with_room(rows.len(), frame.centre.len());
        points.refill(level, frame, rows, row);
        points
    }

    /// Rounds the rows `rows` in place of what was here; the room must suffice.
    pub(crate) fn refill<'a>(
        &mut self,
        level: Level,
        frame: &Frame,
        rows: Range<usize>,
        row: impl Fn(usize) -> &'a [f32],
    ) {
        level.dispatch(Round { frame, rows, row, points: self });
    }

    pub(crate) fn panels(&self) -> &BytePanels {
        &self.panels
    }

    pub(super) fn terms(&self, panel: usize) -> &Terms {
        &self.terms[panel]
    }
}

struct Round<'f, F> {
    frame: &'f Frame,
    rows: Range<usize>,
    row: F,
    points: &'f mut BytePoints,
}

impl<'a, F: Fn(usize) -> &'a [f32]> WithSimd for Round<'_, F> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { frame, rows, row, points } = self;
        let dim = frame.centre.len();
        let mut values = vec![0.0; dim];
        let depth = points.panels.depth();
        // Codes behind the dimension stay zero.
        let mut codes = vec![0; SIDE * depth];
        for (panel, first) in rows.clone().step_by(SIDE).enumerate() {
            let len = (rows.end - first).min(SIDE);
            codes[len * depth..].fill(0);
            let mut sums = Sums::default();
            for lane in 0..len {
                shift(simd, frame.factors, row(first + lane), &frame.centre, &mut values);
                round_row(simd, &values, &mut codes[lane * depth..][..dim], lane, &mut sums);
            }
            points.terms[panel] = sums.terms(dim);
            points.panels.set_panel(panel, &codes);
        }
    }
}

/// `values` = σ·row − μ, each component rounded.
#[inline(always)]
fn shift<S: Simd>(simd: S, factors: [f32; 2], row: &[f32], centre: &[f32], values: &mut [f32]) {
    let ((rows, row_tail), (centres, centre_tail)) = (S::as_simd_f32s(row), S::as_simd_f32s(centre));
    let (values, value_tail) = S::as_mut_simd_f32s(values);
    let factors = [simd.splat_f32s(factors[0]), simd.splat_f32s(factors[1])];
    for ((value, row), &centre) in values.iter_mut().zip(rows).zip(centres) {
        prefetch(row, AHEAD);
        let scaled = simd.mul_f32s(simd.mul_f32s(*row, factors[0]), factors[1]);
        *value = simd.sub_f32s(scaled, centre);
    }
    let scaled = simd.mul_f32s(simd.mul_f32s(simd.partial_load_f32s(row_tail), factors[0]), factors[1]);
    simd.partial_store_f32s(value_tail, simd.sub_f32s(scaled, simd.partial_load_f32s(centre_tail)));
}

/// What is summed over each row of a panel.
#[derive(Default)]
struct Sums {
    scale: [f32; SIDE],
    /// Σ code².
    norm: [f32; SIDE],
    square: [f32; SIDE],
    /// Infinite where nothing is known.
    residual: [f32; SIDE],
}

impl Sums {
    /// What the bound needs of rows of `dim` components.
    ///
    /// A residual r = fma(−s, q, y) is rounded once, and y itself was rounded by u of itself: the norm of
    /// what both hide is below u‖r‖ + 1.1u(N + ‖r‖). The sums of squares are low by no more than γ of
    /// themselves for `dim` + 16 roundings, more than lanes, their sum and each term need, and γ is doubled here. What
    /// underflowed may take more than there is of a tiny sum, but not more than all of it. The last conversion to f32 is off
    /// by at most u.
    #[inline(always)]
    fn terms(&self, dim: usize) -> Terms {
        let slack = 1.0 + 4.0 * U * (dim + 16) as f64;
        let mut terms = Terms { scale: self.scale, ..Terms::EMPTY };
        for lane in 0..SIDE {
            let norm = f64::from(self.norm[lane]).sqrt() * f64::from(self.scale[lane]) * slack;
            let residual = f64::from(self.residual[lane]).sqrt() * slack + 4.0 * U * norm + TINY;
            let square = (f64::from(self.square[lane]) * (2.0 - slack) - TINY).max(0.0);
            terms.norm[lane] = (norm * (1.0 + 4.0 * U)) as f32;
            terms.residual[lane] = (residual * (1.0 + 4.0 * U)) as f32;
            terms.square[lane] = (square * (1.0 - 4.0 * U)) as f32;
        }
        terms
    }
}

/// Rounds `values` to `codes` and notes what row `lane` of the panel needs.
#[inline(always)]
fn round_row<S: Simd>(simd: S, values: &[f32], codes: &mut [i8], lane: usize, sums: &mut Sums) {
    let greatest = greatest_magnitude(simd, values, 0); // they are in the cache
    let scale = greatest / 127.0;
    // Where the quotient would overflow the codes are zeros and the row is its own residual.
    let inverse = if greatest > 1e-30 { 127.0 / greatest } else { 0.0 };
    let rounded = round(simd, values, (scale, inverse), codes);
    // A greatest magnitude may hide a NaN, a sum does not.
    if greatest <= GREATEST && rounded.square.is_finite() {
        sums.scale[lane] = scale;
        sums.norm[lane] = rounded.codes;
        sums.square[lane] = rounded.square;
        sums.residual[lane] = rounded.rest;
    } else {
        codes.fill(0);
        sums.residual[lane] = f32::INFINITY;
    }
}
