//! The weighted sum of some coded points, which follows them as they come and go.

use super::points::CodedPoints;
use crate::coding::canonical::sum_of_squares;
use crate::platform::isa::compiled_for;
use crate::types::Metric;

/// A sum keeps about 30 bits if it is at least this share of its greatest value so far.
const MIN_REMAINDER: f64 = 1e-6;
/// Prefetch distance, in points.
const AHEAD: usize = 6;

pub(super) struct Sum {
    values: Vec<f64>,
    count: usize,
    /// Of the weights.
    mass: Total,
    /// Of the weighted steps, which are proportional to the lengths of the terms.
    magnitude: Total,
}

/// A sum of positive terms, some of which have been subtracted again.
#[derive(Clone, Copy, Default)]
struct Total {
    now: f64,
    peak: f64,
}

impl Total {
    #[inline(always)]
    fn add(&mut self, term: f64) {
        self.now += term;
        if self.now > self.peak {
            self.peak = self.now;
        }
    }

    fn is_accurate(self) -> bool {
        self.now >= MIN_REMAINDER * self.peak
    }
}

impl Sum {
    pub(super) fn of(points: &CodedPoints<'_>, members: &[u32]) -> Self {
        let mut sum = Self {
            values: vec![0.0; points.dim()],
            count: 0,
            mass: Total::default(),
            magnitude: Total::default(),
        };
        sum.add(points, members);
        sum
    }

    pub(super) const fn count(&self) -> usize {
        self.count
    }

    pub(super) const fn mass(&self) -> f64 {
        self.mass.now
    }

    /// False if points have left that were far longer or heavier than the others. Then the sum must be made again.
    pub(super) fn is_accurate(&self) -> bool {
        self.mass.is_accurate() && self.magnitude.is_accurate()
    }

    pub(super) fn add(&mut self, points: &CodedPoints<'_>, members: &[u32]) {
        self.count += members.len();
        self.accumulate(points, members, 1.0);
    }

    pub(super) fn subtract(&mut self, points: &CodedPoints<'_>, members: &[u32]) {
        self.count -= members.len();
        self.accumulate(points, members, -1.0);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.count += other.count;
        self.mass.add(other.mass.now);
        self.magnitude.add(other.magnitude.now);
        for (sum, value) in self.values.iter_mut().zip(&other.values) {
            *sum += value;
        }
    }

    fn accumulate(&mut self, points: &CodedPoints<'_>, members: &[u32], sign: f64) {
        compiled_for(
            points.level,
            #[inline(always)]
            || {
                for (at, &point) in members.iter().enumerate() {
                    if let Some(&upcoming) = members.get(at + AHEAD) {
                        points.codes.prefetch(&[upcoming]);
                    }

                    let weight = sign * f64::from(points.weight(point));
                    let factor = weight * f64::from(points.codes.terms(point).step);
                    self.mass.add(weight);
                    self.magnitude.add(factor);
                    for (sum, &code) in self.values.iter_mut().zip(points.codes.bytes(point)) {
                        *sum += factor * f64::from(code);
                    }
                }
            },
        );
    }

    /// Writes the centroid of at least one point, minus the centre. For the cosine it is the mean at length 1.
    #[inline(always)]
    pub(super) fn write_centroid(&self, points: &CodedPoints<'_>, out: &mut [f32]) {
        let length = if points.metric == Metric::Cosine { self.length(points) } else { 0.0 };
        if length > 0.0 {
            let inverse = length.recip();
            let shift = self.mass() * inverse - 1.0;
            for ((out, sum), centre) in out.iter_mut().zip(&self.values).zip(&points.centre) {
                *out = (sum * inverse + centre * shift) as f32;
            }
        } else {
            let inverse = self.mass().recip();
            for (out, sum) in out.iter_mut().zip(&self.values) {
                *out = (sum * inverse) as f32;
            }
        }
    }

    /// The length of the sum of the points themselves, with the centre put back.
    #[inline(always)]
    fn length(&self, points: &CodedPoints<'_>) -> f64 {
        sum_of_squares(&self.values, &points.centre, |sum, centre| sum + self.mass() * centre).sqrt()
    }

    /// What merging two clusters adds to the inertia (Ward 1963).
    pub(super) fn merging_cost(&self, other: &Self, points: &CodedPoints<'_>) -> f64 {
        let p = self.mass();
        let q = other.mass();
        compiled_for(
            points.level,
            #[inline(always)]
            || {
                let spread = sum_of_squares(&self.values, &other.values, |x, y| x * q - y * p) / (p * q);
                if points.metric == Metric::L2 {
                    return spread / (p + q);
                }

                // On the sphere, a cluster's inertia is twice its mass minus twice its length.
                let a = self.length(points);
                let b = other.length(points);
                let merged_square = (p + q) * (a * a / p + b * b / q) - spread;
                2.0 * (a + b - merged_square.max(0.0).sqrt())
            },
        )
    }
}
