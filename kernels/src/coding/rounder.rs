//! Rounds an f64 vector to plain bytes with a given step, and bounds what that loses.

use bytemuck::{Zeroable, cast};

use super::quantizer::{Quantizer, SEGMENT, Segment};
use crate::platform::isa::Level;

/// Rounds vectors of one dimension, on one thread.
pub(crate) struct Rounder {
    quantizer: Quantizer,
    segments: Vec<Segment>,
}

impl Rounder {
    pub(crate) fn new(level: Level, dim: usize) -> Self {
        Self {
            quantizer: Quantizer::new(level, dim),
            segments: vec![Segment::zeroed(); dim.div_ceil(SEGMENT)],
        }
    }

    /// Writes whole segments of codes for `values`, which are between −128 and 127 steps. Meanwhile it prefetches the rows
    /// that follow `source`.
    ///
    /// Returns at least ‖values − step · codes‖². Rounding a value to f32 changes its squared residual by less than 10⁻⁵
    /// steps², and the sum of the squares is off by less than 1 %.
    #[inline(always)]
    pub(crate) fn round<T>(&mut self, values: &[f64], step: f64, source: &[T], codes: &mut [i8]) -> f64 {
        let inverse = if step.is_normal() { step.recip() } else { 0.0 };
        for (out, x) in self.quantizer.values().iter_mut().zip(values) {
            *out = (x * inverse) as f32;
        }

        let squared_error = self.quantizer.round(source, 1.0, &mut self.segments);
        for (out, segment) in codes.as_chunks_mut::<SEGMENT>().0.iter_mut().zip(&self.segments) {
            *out = cast(segment.quads);
        }
        (1.01 * f64::from(squared_error) + 1e-5 * values.len() as f64) * step * step
    }
}
