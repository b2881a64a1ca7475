//! Coded centroids, which stay fixed while the points choose among them.

use rayon::prelude::*;

use super::hartigan::ClusterSize;
use super::points::CodedPoints;
use super::sum::Sum;
use crate::coding::canonical::{Codes, Encoder};
use crate::simd::with_integers;

pub(super) struct Centroids {
    pub(super) codes: Codes,
    pub(super) sizes: Vec<ClusterSize>,
}

impl Centroids {
    pub(super) fn zeroed(len: usize, dim: usize) -> Self {
        Self { codes: Codes::zeroed(len, dim), sizes: vec![ClusterSize::default(); len] }
    }

    pub(super) const fn len(&self) -> usize {
        self.sizes.len()
    }

    pub(super) fn ids(&self) -> Vec<u32> {
        (0..self.len() as u32).collect()
    }

    /// The greatest length of a centroid.
    pub(super) fn longest(&self) -> f64 {
        let squares = (0..self.len() as u32).map(|id| self.codes.terms(id).square);
        f64::from(squares.fold(0.0, f32::max)).sqrt()
    }

    pub(super) fn slot(&mut self, id: usize) -> Slot<'_> {
        let stride = self.codes.stride;
        Slot { words: &mut self.codes.words[id * stride..][..stride], size: &mut self.sizes[id] }
    }

    pub(super) fn slots(&mut self) -> impl IndexedParallelIterator<Item = Slot<'_>> {
        let vectors = self.codes.words.par_chunks_exact_mut(self.codes.stride);
        vectors.zip(&mut self.sizes).map(|(words, size)| Slot { words, size })
    }
}

/// The room for one centroid.
pub(super) struct Slot<'a> {
    words: &'a mut [i32],
    size: &'a mut ClusterSize,
}

/// Lets a centroid go on in the direction of its last step, which saves rounds.
pub(super) struct Momentum<'a> {
    /// The previous mean, which is replaced by the new one.
    pub(super) previous: &'a mut [f32],
    /// The share of the step by which the centroid overshoots the mean.
    pub(super) overshoot: f32,
}

impl Slot<'_> {
    /// Codes the centroid of a sum of at least one point.
    pub(super) fn set(
        self,
        points: &CodedPoints<'_>,
        encoder: &mut Encoder,
        sum: &Sum,
        momentum: Option<Momentum<'_>>,
    ) {
        *self.size = ClusterSize::new(sum.count(), sum.mass());
        with_integers!(points.level, |simd| {
            sum.write_centroid(points, encoder.values());
            if let Some(Momentum { previous, overshoot }) = momentum {
                for (value, previous) in encoder.values().iter_mut().zip(previous) {
                    let step = *value - *previous;
                    *previous = *value;
                    *value += overshoot * step;
                }
            }
            encoder.encode(simd, self.words);
        });
    }
}
