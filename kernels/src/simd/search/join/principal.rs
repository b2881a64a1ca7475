//! The leading principal directions of a sample, by subspace iteration.
//!
//! # Error bound
//! A direction is kept only if its computed products with itself and those before it are within γ of an orthonormal
//! set's; otherwise it is zero, and selects nothing. With at most 256 directions of at most 8,192 components,
//! ‖PPᵀ − I‖ ≤ 512γ < 10⁻⁹ over those kept. So the computed coordinates of a vector a are within 2 · 10⁻⁹‖a‖ of those in
//! an exactly orthonormal set.

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::space::Space;
use crate::platform::aligned::AlignedBuf;
use crate::simd::search::wide;
use crate::types::SearchRows;

/// The most rows, and the most components, of the sample.
const SAMPLE_ROWS: usize = 4_096;
const SAMPLE_VALUES: usize = 1 << 22;
/// Rough directions filter almost as well as converged ones.
const ITERATIONS: usize = 5;
/// Directions that share one pass over the sample.
const GROUP: usize = 8;

/// `count` padded vectors, roughly by falling variance of the rows along them.
pub(super) fn directions(space: &Space<'_>, rows: SearchRows<'_>, count: usize) -> AlignedBuf<f64> {
    let (dim, stride) = (rows.dim(), wide::padded(rows.dim()));
    let size = (rows.rows() / 16).max(2 * count).min(SAMPLE_ROWS).min(SAMPLE_VALUES / stride);
    let sample = space.sample(rows, size);
    let mut directions = AlignedBuf::<f64>::zeroed(count * stride);
    directions.copy_from_slice(&sample[..count * stride]);
    for _ in 0..ITERATIONS {
        directions.par_chunks_mut(GROUP * stride).filter(|_| !space.watch.is_cancelled()).for_each(|group| {
            space.level.dispatch(Multiply { sample: &sample, stride, group });
        });
        for index in (0..count).take_while(|_| !space.watch.is_cancelled()) {
            let (before, rest) = directions.split_at_mut(index * stride);
            space.level.dispatch(Orthonormalise { before, direction: &mut rest[..stride], dim });
        }
    }
    directions
}

/// Multiplies directions by the sample's scatter matrix.
struct Multiply<'a> {
    sample: &'a [f64],
    stride: usize,
    group: &'a mut [f64],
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
struct Orthonormalise<'a> {
    before: &'a [f64],
    direction: &'a mut [f64],
    dim: usize,
}

impl WithSimd for Orthonormalise<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { before, direction, dim } = self;
        let (others, gamma) = (before.chunks_exact(direction.len()), wide::gamma(dim));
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
