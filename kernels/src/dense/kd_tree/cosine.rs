//! Joins by cosine over the tree: it finds the close pairs of unit vectors, and each of those is then decided exactly.
//!
//! # The bound
//! Unit vectors with a cosine of at least t are at most √(2 − 2t) apart. Rounding one to f32 moves it by at most 2⁻²⁴,
//! so the radius gets 2⁻²³ more. A further 2⁻¹⁰ of that covers the arithmetic in f64 and underflow, and 2⁻⁵⁰ under the
//! root the rounding of t.

use rayon::prelude::*;

use super::{TASK, point};
use crate::exact::Refiner;
use crate::types::{DensePairs, KernelError, Metric, ScoredPair, SearchRows, Threshold};

const MARGIN: f64 = f32::EPSILON as f64 * (1.0 + 1.0 / 1_024.0);

/// No two [`units`] whose rows reach the threshold are farther apart.
pub(crate) fn radius(threshold: Threshold) -> Result<Threshold, KernelError> {
    let square = 2.0 - 2.0 * threshold.clamped().clamp(-1.0, 1.0) + 4.0 * f64::EPSILON;
    format!("{:e}", square.sqrt() + MARGIN).parse()
}

/// The rows at length 1.
///
/// A row of zeros has the cosine 0. If that reaches the threshold, the radius is above 1, and the row stays in the
/// centre. Otherwise it is put far from all others.
pub(crate) fn units(rows: SearchRows<'_>, threshold: Threshold) -> Vec<f32> {
    let is_positive = threshold.clamped() > 0.0;
    let unit = |row: usize| {
        let values = point(rows, row).map(f64::from);
        let length = values.iter().map(|x| x * x).sum::<f64>().sqrt();
        let of_zeros = if is_positive { 4.0 * (row + 1) as f32 } else { 0.0 };
        values.map(|x| if length > 0.0 { (x / length) as f32 } else { of_zeros }).into_iter().take(rows.dim())
    };
    (0..rows.rows()).flat_map(unit).collect()
}

/// Those of some pairs, in ascending order, that reach the threshold, with their cosines.
pub(crate) fn decide(pairs: DensePairs<'_>, threshold: Threshold, close: &[ScoredPair]) -> Vec<ScoredPair> {
    let task = |close: &[ScoredPair]| {
        let mut found = Vec::new();
        let mut left_scratch = pairs.left.scratch();
        let mut right_scratch = pairs.right.scratch();
        for of_row in close.chunk_by(|a, b| a.left == b.left) {
            let left = of_row[0].left;
            let refiner =
                Refiner::new(Metric::Cosine, pairs.right, pairs.left.row(left as usize, &mut left_scratch));
            let candidates = of_row.iter().map(|pair| refiner.candidate(pair.right, &mut right_scratch));
            found.extend(refiner.pairs_within(left, candidates, threshold));
        }
        found
    };
    close.par_chunks(16 * TASK).flat_map_iter(task).collect()
}
