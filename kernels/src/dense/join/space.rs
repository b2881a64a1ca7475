//! Turns every metric into one test on centred rows: a pair is within the threshold if a·b ≥ need(a) + need(b).
//!
//! Let x be a row, or its unit vector for a cosine, m the centre, a = x − m and t the threshold. A dot product is
//! a·b + m·a + m·b + m·m, so need(a) = t/2 − m·a − m·m/2. A squared distance is ‖a‖² + ‖b‖² − 2a·b, so
//! need(a) = ‖a‖²/2 − t²/4. Centring keeps a common mean from using up the precision of the codes.

use pulp::Simd;

use crate::coding::sample::{Sample, median};
use crate::coding::selection::RowSelection;
use crate::coding::{principal, wide};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::types::{Cancellation, DensePairs, Metric, SearchRows, Threshold};

/// The most rows, and the most components, from which the centre is taken.
const SAMPLE_ROWS: usize = 255;
const SAMPLE_VALUES: usize = 1 << 20;
/// The same for the principal directions.
const DIRECTION_ROWS: usize = 4_096;
const DIRECTION_VALUES: usize = 1 << 22;
/// Within those limits, samples take one row in this many.
const ROWS_PER_DRAW: usize = 16;
/// Rough directions filter almost as well as converged ones.
const ITERATIONS: usize = 5;
/// In units of the space.
const MAX_COMPONENT: f64 = 1e13;

/// What both sides of a join share.
pub(super) struct JoinSpace<'a> {
    pub(super) level: Level,
    pub(super) metric: Metric,
    pub(super) threshold: Threshold,
    pub(super) is_by_magnitude: bool,
    pub(super) cancellation: &'a Cancellation,
    /// A typical length of centred rows. The filter measures in this unit to stay within the range of f32.
    pub(super) unit: f64,
    centre: AlignedBuf<f64>,
    centre_square: f64,
    gamma: f64,
}

impl<'a> JoinSpace<'a> {
    /// Centres on the median of each column of a sample of the right rows, which outliers do not move.
    pub(super) fn new(
        level: Level,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        cancellation: &'a Cancellation,
    ) -> Self {
        let rows = pairs.right;
        let dim = rows.dim();
        let stride = wide::padded(dim);
        let mut space = Self {
            level,
            metric,
            threshold,
            is_by_magnitude: pairs.is_by_magnitude,
            cancellation,
            unit: 1.0,
            centre: wide::vector(dim),
            centre_square: 0.0,
            gamma: wide::gamma(dim),
        };

        // The medians of all rows would take a small join longer than its products.
        let count = (rows.rows() / ROWS_PER_DRAW).clamp(15, SAMPLE_ROWS).min((SAMPLE_VALUES / stride).max(1));
        let vectors = space.sample(rows, count.min(rows.rows()));

        for (column, centre) in space.centre[..dim].iter_mut().enumerate() {
            *centre = median(vectors[column..].iter().step_by(stride).copied().collect());
        }
        space.centre_square = space.centre.iter().map(|m| m * m).sum();

        let square = |x: &[f64]| x.iter().zip(space.centre.iter()).map(|(x, m)| (x - m) * (x - m)).sum();
        let typical = median(vectors.chunks_exact(stride).map(square).collect()).sqrt();
        Self { unit: if typical > 1e-50 { typical } else { 1.0 }, ..space }
    }

    /// The leading principal directions of centred rows. The sample grows with the number of rows that they will `serve`.
    pub(super) fn directions(&self, rows: SearchRows<'_>, count: usize, serve: usize) -> AlignedBuf<f64> {
        let most = DIRECTION_ROWS.min(DIRECTION_VALUES / wide::padded(rows.dim()));
        let sample = self.sample(rows, (serve / ROWS_PER_DRAW).min(rows.rows()).max(2 * count).min(most));
        principal::directions(self.level, &sample, rows.dim(), count, ITERATIONS, self.cancellation)
    }

    /// Some centred rows, one padded vector after the other.
    fn sample(&self, rows: SearchRows<'_>, count: usize) -> AlignedBuf<f64> {
        let level = self.level;
        let selection = RowSelection::all(rows.rows());
        let as_units = self.metric == Metric::Cosine;
        let (mut vectors, _) = level.dispatch(Sample { level, rows, selection, count, as_units });
        for vector in vectors.chunks_exact_mut(self.centre.len()) {
            for (x, centre) in vector.iter_mut().zip(self.centre.iter()) {
                *x -= centre;
            }
        }
        vectors
    }

    /// Centres a row in a padded vector. For a distance it also clamps components such as fill values, which would
    /// leave the filter's range. That brings no two rows farther apart, so it loses no pair.
    #[inline(always)]
    pub(super) fn centre<S: Simd>(&self, simd: S, vector: &mut [f64]) {
        if self.metric == Metric::Cosine {
            wide::normalise(simd, vector);
        }
        wide::add_multiple(simd, vector, -1.0, &self.centre);

        if self.metric == Metric::L2 {
            let most = MAX_COMPONENT * self.unit;
            for x in vector {
                *x = x.clamp(-most, most);
            }
        }
    }

    /// c(a) = m·a + m·m/2, so that a dot product is a·b + c(a) + c(b).
    #[inline(always)]
    pub(super) fn offset<S: Simd>(&self, simd: S, vector: &[f64]) -> f64 {
        wide::dot(simd, vector, &self.centre) + self.centre_square / 2.0
    }

    /// A lower bound on need(a), given ‖a‖².
    ///
    /// The sums are off by at most γ/2 of ‖a‖² + ‖m‖². Normalising and centring move a pair's product by at most γ
    /// times the mean of ‖x‖² ≤ 2(‖a‖² + ‖m‖²) over its rows. A distance does not depend on m.
    #[inline(always)]
    pub(super) fn need<S: Simd>(&self, simd: S, vector: &[f64], square: f64) -> f64 {
        let t = self.threshold.clamped();
        let (need, magnitude) = if self.metric == Metric::L2 {
            let radius = t.max(0.0);
            (square / 2.0 - radius * radius / 4.0, radius * radius)
        } else {
            (t / 2.0 - self.offset(simd, vector), t.abs() + self.centre_square)
        };
        need - 4.0 * self.gamma * (square + magnitude)
    }
}
