//! The steps of coding for an accelerator, which has layouts and error bounds of its own.

use pulp::{Simd, WithSimd};

use super::heads::{Head, HeadFrame, squared_length};
use super::{Rounder, fetch, wide};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::{Level, compiled_for};
use crate::types::SearchRows;

/// The greatest magnitude of a code.
pub(crate) const MAX_CODE: f64 = 127.0;

/// Holds one vector, which is loaded, then measured or split, and then rounded.
pub(crate) struct RowCoder<'a> {
    level: Level,
    dim: usize,
    pub(crate) vector: AlignedBuf<f64>,
    scratch: Vec<f32>,
    /// The row as it is stored. Those that follow it are prefetched.
    source: &'a [u8],
    rounder: Rounder,
}

/// The size of a vector.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extent {
    pub(crate) length: f64,
    /// The greatest magnitude of a component.
    pub(crate) peak: f64,
}

impl Extent {
    /// The finest step with which the vector fits.
    pub(crate) fn step(self) -> f64 {
        self.peak * MAX_CODE.recip()
    }

    /// The factor that normalises a vector with this tail and that head, or 0 if both are zero.
    pub(crate) fn inverse_length(self, head: &Head) -> f64 {
        let square = self.length * self.length + squared_length(head);
        if square > 0.0 { square.sqrt().recip() } else { 0.0 }
    }
}

impl<'a> RowCoder<'a> {
    pub(crate) fn new(level: Level, dim: usize) -> Self {
        let vector = wide::vector(dim);
        let rounder = Rounder::new(level, dim);
        Self { level, dim, vector, scratch: vec![0.0; dim], source: &[], rounder }
    }

    pub(crate) fn load(&mut self, rows: SearchRows<'a>, row: usize) {
        self.source = rows.stored(row);
        compiled_for(
            Some(self.level),
            #[inline(always)]
            || wide::widen(fetch::row(self.level, rows, row, &mut self.scratch), &mut self.vector),
        );
    }

    /// Loads zeros, for the caller to overwrite.
    pub(crate) fn load_zeros(&mut self) -> &mut [f64] {
        self.vector.fill(0.0);
        &mut self.vector[..self.dim]
    }

    pub(crate) fn values(&self) -> &[f64] {
        &self.vector[..self.dim]
    }

    pub(crate) fn subtract(&mut self, centre: &[f64]) {
        compiled_for(
            Some(self.level),
            #[inline(always)]
            || {
                for (x, centre) in self.vector.iter_mut().zip(centre) {
                    *x -= centre;
                }
            },
        );
    }

    pub(crate) fn measure(&mut self) -> Extent {
        let (_, extent) = self.level.dispatch(Split { frame: None, vector: &mut self.vector });
        extent
    }

    /// Replaces the vector by its tail. Returns the head, and the size of the tail.
    pub(crate) fn split(&mut self, frame: &HeadFrame) -> (Head, Extent) {
        self.level.dispatch(Split { frame: Some(frame), vector: &mut self.vector })
    }

    /// Writes the codes, padded to a multiple of 64, and returns at least ‖vector − step · codes‖. The vector must fit.
    pub(crate) fn round(&mut self, step: f64, codes: &mut [i8]) -> f64 {
        compiled_for(
            Some(self.level),
            #[inline(always)]
            || self.rounder.round(&self.vector[..self.dim], step, self.source, codes).sqrt(),
        )
    }
}

struct Split<'a> {
    frame: Option<&'a HeadFrame>,
    vector: &'a mut [f64],
}

impl WithSimd for Split<'_> {
    type Output = (Head, Extent);

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Self::Output {
        let (head, square) = match self.frame {
            Some(frame) => frame.split(simd, self.vector),
            None => (Head::default(), wide::dot(simd, self.vector, self.vector)),
        };
        // A tail that is only rounding error counts as zero.
        let peak = if square > 0.0 { wide::greatest_magnitude(simd, self.vector) } else { 0.0 };
        (head, Extent { length: square.sqrt(), peak })
    }
}
