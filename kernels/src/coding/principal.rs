//! PCA: the leading principal directions of a sample, by subspace iteration.
//!
//! # Error bound
//! A direction is kept only if its computed products with itself and those before it are within γ of an orthonormal
//! set's; otherwise it is zero, and selects nothing. With n directions, ‖PPᵀ − I‖ ≤ 2nγ over those kept. For at most
//! 256 of at most 8,192 components that is below 10⁻⁹, and the computed coordinates of a vector a are within 2 ·
//! 10⁻⁹‖a‖ of those in an exactly orthonormal set.

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::wide;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::types::Cancellation;

/// Directions that share one pass over the sample.
const GROUP: usize = 8;

/// `count` padded vectors, roughly by falling variance along them of a sample of at least as many padded vectors.
pub(crate) fn directions(
    level: Level,
    sample: &[f64],
    dim: usize,
    count: usize,
    iterations: usize,
    cancellation: &Cancellation,
) -> AlignedBuf<f64> {
    let stride = wide::padded(dim);
    let mut directions = AlignedBuf::<f64>::zeroed(count * stride);
    directions.copy_from_slice(&sample[..count * stride]);

    for _ in 0..iterations {
        directions.par_chunks_mut(GROUP * stride).for_each(|group| {
            if !cancellation.is_cancelled() {
                level.dispatch(Multiply { sample, stride, group });
            }
        });
        for index in 0..count {
            if cancellation.is_cancelled() {
                break;
            }
            let (before, rest) = directions.split_at_mut(index * stride);
            level.dispatch(Orthonormalise { before, direction: &mut rest[..stride], dim });
        }
    }
    directions
}

/// Multiplies directions by the sample's scatter matrix.
pub(super) struct Multiply<'a> {
    pub(super) sample: &'a [f64],
    pub(super) stride: usize,
    pub(super) group: &'a mut [f64],
}

impl WithSimd for Multiply<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { sample, stride, group } = self;
        let mut products = AlignedBuf::<f64>::zeroed(group.len());
        for vector in sample.chunks_exact(stride) {
            for (direction, product) in group.chunks_exact(stride).zip(products.chunks_exact_mut(stride)) {
                wide::add_multiple(simd, product, wide::dot(simd, vector, direction), vector);
            }
        }
        group.copy_from_slice(&products);
    }
}

/// Makes a direction a unit vector orthogonal to those before it, or else zero.
pub(super) struct Orthonormalise<'a> {
    pub(super) before: &'a [f64],
    pub(super) direction: &'a mut [f64],
    pub(super) dim: usize,
}

impl WithSimd for Orthonormalise<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { before, direction, dim } = self;
        let others = before.chunks_exact(direction.len());
        let gamma = wide::gamma(dim);
        // Gram–Schmidt needs two rounds to reach working precision.
        for _ in 0..2 {
            for other in others.clone() {
                let along = wide::dot(simd, direction, other);
                wide::add_multiple(simd, direction, -along, other);
            }
            wide::normalise(simd, direction);
        }

        let mut is_orthonormal = (wide::dot(simd, direction, direction) - 1.0).abs() <= gamma;
        for other in others {
            is_orthonormal &= wide::dot(simd, direction, other).abs() <= gamma;
        }
        if !is_orthonormal {
            direction.fill(0.0);
        }
    }
}
