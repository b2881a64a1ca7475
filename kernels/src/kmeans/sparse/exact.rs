//! The nearest centroid of a row that f32 leaves open: a filter in f64, then exact arithmetic.
//!
//! # Error bound
//! Products of f32 are exact in f64, and neither overflow nor underflow. A key ‖c‖² − 2 x·c of n such terms is therefore
//! within n · 2⁻⁵³ of the sum of their magnitudes, which is at most ‖x‖² + 2‖c‖². The filter allows twice that. If all
//! values are integers and that sum is below 2⁵³, the key has no error, which settles the many ties of counts.

use std::cmp::Ordering;

use super::SparseCentroid;
use super::index::InvertedIndex;
use super::vector::{Vector, squared_norm};
use crate::exact::Dyadic;

/// Three such squared norms stay below 2⁵³.
const MAX_INTEGER_SQUARED_NORM: f64 = (1u64 << 51) as f64;
/// Independent minima, which the compiler holds in vectors.
const LANES: usize = 8;

pub(super) struct ExactSearch<'a> {
    centroids: &'a [SparseCentroid],
    squared_norms: Vec<f64>,
    /// The most entries of a centroid.
    longest: usize,
    are_small_integers: bool,
}

impl<'a> ExactSearch<'a> {
    pub(super) fn new(centroids: &'a [SparseCentroid]) -> Self {
        Self {
            centroids,
            squared_norms: centroids.iter().map(SparseCentroid::squared_norm).collect(),
            longest: centroids.iter().map(|centroid| centroid.vector().len()).max().unwrap_or(0),
            are_small_integers: centroids.iter().all(|c| has_small_integers(c.vector(), c.squared_norm())),
        }
    }

    /// Ties go to the lowest centroid. `index` holds all of them, and `keys` is scratch.
    #[inline(always)]
    pub(super) fn nearest(&self, index: &InvertedIndex, row: Vector<'_>, keys: &mut Vec<f64>) -> u32 {
        keys.clone_from(&self.squared_norms);
        index.wide_keys(row, keys);
        let least = least(keys);
        let leader = keys.iter().position(|&key| key <= least).unwrap_or(0);

        let row_square = squared_norm(row.values.iter().copied());
        if self.are_small_integers && has_small_integers(row, row_square) {
            return leader as u32;
        }

        let gamma = (row.len() + self.longest + 2) as f64 * f64::EPSILON;
        let error = |centroid_square: f64| gamma * (row_square + 2.0 * centroid_square);
        let limit = least + error(self.squared_norms[leader]);
        let is_open = keys.iter().zip(&self.squared_norms).map(|(key, &square)| key - error(square) <= limit);
        // Counting is vectorised, and usually finds only the leader.
        if is_open.clone().map(usize::from).sum::<usize>() == 1 {
            return leader as u32;
        }

        let open = is_open.enumerate().filter_map(|(id, is_open)| is_open.then_some(id));
        open.min_by(|&a, &b| compare(row, &self.centroids[a], &self.centroids[b])).unwrap_or(leader) as u32
    }
}

fn has_small_integers(vector: Vector<'_>, squared_norm: f64) -> bool {
    let is_integer = |&value: &f32| (value as i32 as f32).to_bits() == value.to_bits();
    squared_norm < MAX_INTEGER_SQUARED_NORM && vector.values.iter().all(is_integer)
}

#[inline(always)]
fn least(keys: &[f64]) -> f64 {
    let lesser = |least: f64, key: &f64| if least < *key { least } else { *key };
    let (blocks, rest) = keys.as_chunks::<LANES>();
    let mut lanes = [f64::INFINITY; LANES];
    for block in blocks {
        for (lane, key) in lanes.iter_mut().zip(block) {
            *lane = lesser(*lane, key);
        }
    }
    lanes.iter().chain(rest).fold(f64::INFINITY, lesser)
}

/// Orders two centroids by their keys as real numbers.
fn compare(row: Vector<'_>, a: &SparseCentroid, b: &SparseCentroid) -> Ordering {
    let values =
        row.entries().map(|(column, x)| (x, a.vector().value_at(column), b.vector().value_at(column)));
    let mut differing = values.filter(|(_, a, b)| a.to_bits() != b.to_bits()).peekable();
    if differing.peek().is_none() {
        return a.exact_squared_norm().cmp(b.exact_squared_norm());
    }

    let products = Dyadic::dot(differing.flat_map(|(x, a, b)| [(x, a), (-x, b)]));
    (a.exact_squared_norm().clone() - products.clone() - products).cmp(b.exact_squared_norm())
}
