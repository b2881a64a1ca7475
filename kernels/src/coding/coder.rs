//! Quantises a centred and scaled vector, and bounds the resulting error in a distance.

use bytemuck::{Pod, Zeroable};

use super::frame::{FAR, Frame, Rounding};
use super::layout::PANEL;
use super::quantizer::{LEAST, Quantized, Quantizer, Segment};
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;

/// What the bound needs to know of a vector y with the codes q.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Terms {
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
/// frame's relative [`Rounding`], which exceeds the error of a sum of squares by more than 16u. So r(‖y‖² + ‖a‖²)
/// covers both squares and the additions that they pass through here. Each residual is raised by r times itself and r
/// times its vector's norm. That covers the rounding of the vector, and those of ŷ·â and of the error terms here.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C, align(64))]
pub(crate) struct PanelTerms {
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
pub(crate) struct Coder<'a> {
    cpu: Cpu,
    frame: &'a Frame,
    quantizer: Quantizer,
}

impl<'a> Coder<'a> {
    pub(crate) fn new(level: Level, frame: &'a Frame) -> Self {
        Self { cpu: Cpu::of(level), frame, quantizer: Quantizer::new(level, frame.dim()) }
    }

    pub(super) fn encode(&mut self, x: &[f32], out: &mut [Segment]) -> Terms {
        self.cpu.run(
            #[inline(always)]
            || {
                self.shift(x);
                let Quantized { step, square, squared_error } = self.quantizer.quantize(x, out);

                let relative = self.frame.rounding().relative;
                let length = square.sqrt();
                let residual = squared_error.sqrt() * (1.0 + relative) + length * relative + LEAST;
                let square = if self.frame.is_euclidean { square * (1.0 - relative) } else { 0.0 };
                Terms { step, square, norm: length + residual, residual }
            },
        )
    }

    #[inline(always)]
    fn shift(&mut self, x: &[f32]) {
        let cpu = self.cpu;
        let centre = &self.frame.centre;
        let values = self.quantizer.values().as_chunks_mut().0;
        let scale = cpu.splat(self.frame.scale);
        let (x, tail) = x.as_chunks();

        for ((y, x), centre) in values.iter_mut().zip(x).zip(centre) {
            *y = cpu.load(x).mul_sub(scale, cpu.load(centre)).to_array();
        }
        if !tail.is_empty() {
            values[x.len()] = cpu.load_partial(tail).mul_sub(scale, cpu.load(&centre[x.len()])).to_array();
        }
    }
}
