//! The steps of coding for an accelerator, which has layouts and error bounds of its own.

use pulp::{Simd, WithSimd};

use super::{Rounder, wide};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::{Level, compiled_for};

/// The greatest magnitude of a code.
pub(crate) const MAX_CODE: f64 = 127.0;

/// Holds one vector, which is written, then measured, and then rounded.
pub(crate) struct RowCoder {
    level: Level,
    dim: usize,
    vector: AlignedBuf<f64>,
    rounder: Rounder,
}

/// The size of a vector.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extent {
    pub(crate) length: f64,
    /// The greatest magnitude of a component.
    pub(crate) peak: f64,
}

impl RowCoder {
    pub(crate) fn new(level: Level, dim: usize) -> Self {
        Self { level, dim, vector: wide::vector(dim), rounder: Rounder::new(level, dim) }
    }

    /// Loads zeros, for the caller to overwrite.
    pub(crate) fn load_zeros(&mut self) -> &mut [f64] {
        self.vector.fill(0.0);
        &mut self.vector[..self.dim]
    }

    pub(crate) fn measure(&self) -> Extent {
        self.level.dispatch(Measure(&self.vector))
    }

    /// Writes the codes, padded to a multiple of 64, and returns at least ‖vector − step · codes‖. The vector must fit.
    pub(crate) fn round(&mut self, step: f64, codes: &mut [i8]) -> f64 {
        compiled_for(
            Some(self.level),
            #[inline(always)]
            || self.rounder.round(&self.vector[..self.dim], step, &[0u8; 0], codes).sqrt(),
        )
    }
}

struct Measure<'a>(&'a [f64]);

impl WithSimd for Measure<'_> {
    type Output = Extent;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Extent {
        let Self(vector) = self;
        Extent {
            length: wide::dot(simd, vector, vector).sqrt(),
            peak: wide::greatest_magnitude(simd, vector),
        }
    }
}
