//! Classifies one pair from its f32 cosine, and exactly where that is too close to a threshold.

use crate::exact::{Comparison, ExactRows, PairView, PositionCounts, classify};
use crate::sparse::scan::{ScanSide, cosine_error, units};
use crate::types::{ConflictClass, ConflictPair, Decimal, Thresholds};

/// The rows of a comparison, with the norms and lengths that classifying their pairs needs.
pub(super) struct PairClassifier<'a, B: ExactRows> {
    pub(super) job: &'a Comparison<'a, B>,
    pub(super) thresholds: &'a Thresholds,
    left_norms: Vec<B::Norm>,
    /// Empty in a triangle, whose right rows are the left ones.
    right_norms: Vec<B::Norm>,
    pub(super) longest: usize,
    /// Structural threshold in 10⁻⁴ times the length of each right row; empty where that may not fit.
    pub(super) structural: Vec<u32>,
}

/// The longest rows of which 10⁴ · (union of positions) fits 32 bits, twice over.
pub(super) const LONGEST_IN_U32: usize = 100_000;

impl<'a, B: ExactRows> PairClassifier<'a, B> {
    pub(super) fn new(job: &'a Comparison<'a, B>, thresholds: &'a Thresholds) -> Self {
        let norms = |batch: &B| (0..batch.rows()).map(|row| batch.norm(row)).collect();
        let left_norms = norms(job.left);
        let right_norms = if job.triangle { Vec::new() } else { norms(job.right) };

        let lens = |batch: &'a B| batch.indptr().windows(2).map(|row| row[1] - row[0]);
        let longest = lens(job.left).chain(lens(job.right)).max().unwrap_or(0);
        let t = thresholds.structural.ten_thousandths().unsigned_abs();
        #[expect(clippy::cast_possible_truncation, reason = "at most 10⁵")]
        let scaled = |len: usize| len as u32 * t;
        let structural =
            if longest <= LONGEST_IN_U32 { lens(job.right).map(scaled).collect() } else { Vec::new() };
        Self { job, thresholds, left_norms, right_norms, longest, structural }
    }

    fn right_norms(&self) -> &[B::Norm] {
        if self.job.triangle { &self.left_norms } else { &self.right_norms }
    }

    pub(super) fn sides(&self) -> (ScanSide<'a>, Option<ScanSide<'a>>) {
        let side = |batch: &'a B, norms: &[B::Norm]| {
            let roots = norms.iter().map(|&norm| B::root(norm));
            let units = units(batch.indptr(), &batch.scaled_values(), roots);
            ScanSide { indptr: batch.indptr(), indices: batch.indices(), units }
        };
        let left = side(self.job.left, &self.left_norms);
        let right = if self.job.triangle { None } else { Some(side(self.job.right, self.right_norms())) };
        (left, right)
    }

    /// The class of a pair of rows that share `count` ≥ 1 positions.
    pub(super) fn verdict(&self, i: usize, j: usize, dot: f32, count: u32) -> Option<ConflictPair> {
        let job = self.job;
        let pair = BoundedPair {
            classifier: self,
            i,
            j,
            cosine: f64::from(dot),
            error: cosine_error(count as usize),
        };
        let counts = PositionCounts {
            left: job.left.row_len(i),
            right: job.right.row_len(j),
            shared: u64::from(count),
        };
        let (class, rule) = classify(counts, &pair, || job.key_relation(i, j), self.thresholds);
        if class == ConflictClass::Orthogonal {
            return None;
        }
        #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows")]
        Some(ConflictPair { left: i as u32, right: j as u32, class, rule })
    }
}

/// A pair whose cosine is known within a bound. For a threshold within that bound, it is computed exactly.
struct BoundedPair<'a, B: ExactRows> {
    classifier: &'a PairClassifier<'a, B>,
    i: usize,
    j: usize,
    cosine: f64,
    error: f64,
}

impl<B: ExactRows> BoundedPair<'_, B> {
    fn exact(&self) -> impl PairView {
        let Comparison { left, right, .. } = *self.classifier.job;
        let dot = left.dot(self.i, right, self.j);
        let left_norm = self.classifier.left_norms[self.i];
        let right_norm = self.classifier.right_norms()[self.j];
        left.pair((self.i, left_norm), right, (self.j, right_norm), dot)
    }
}

impl<B: ExactRows> PairView for BoundedPair<'_, B> {
    fn cosine_at_least(&self, t: Decimal) -> bool {
        let distance = self.cosine - t.to_f64();
        if distance.abs() > self.error { distance > 0.0 } else { self.exact().cosine_at_least(t) }
    }

    fn cosine_magnitude_below(&self, t: Decimal) -> bool {
        let distance = self.cosine.abs() - t.to_f64();
        if distance.abs() > self.error { distance < 0.0 } else { self.exact().cosine_magnitude_below(t) }
    }

    fn norm_ratio_at_least(&self, t: Decimal) -> bool {
        self.exact().norm_ratio_at_least(t)
    }
}
