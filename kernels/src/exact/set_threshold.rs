//! A threshold on the scores of sets, as an f64 that decides exactly.
//!
//! A Hamming distance or Jaccard index is a fraction with terms below 2²⁶, and different such fractions round to
//! different f64. Rounding is monotonic, so only the one fraction that rounds to the same f64 as the threshold is in
//! doubt.

use super::Dyadic;
use crate::types::{BitMetric, Threshold};

/// A metric, with the farthest score that is wanted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SetThreshold {
    metric: BitMetric,
    limit: f64,
}

impl SetThreshold {
    /// Two sets must have fewer elements than this in their union.
    pub(crate) const UNION_LIMIT: usize = 1 << 26;

    pub(crate) fn new(metric: BitMetric, threshold: Option<Threshold>) -> Self {
        let order = |threshold: Threshold, (numerator, denominator): (u64, u64)| {
            threshold.cmp_ratio(&Dyadic::integer(numerator), &Dyadic::integer(denominator))
        };
        let limit = match (metric, threshold) {
            (BitMetric::Hamming, None) => Self::UNION_LIMIT as f64,
            (BitMetric::Hamming, Some(threshold)) => {
                let whole = (threshold.to_f64() as u64).min(Self::UNION_LIMIT as u64);
                whole as f64 - f64::from(order(threshold, (whole, 1)).is_gt())
            }
            (BitMetric::Jaccard, None) => 0.0,
            (BitMetric::Jaccard, Some(threshold)) => {
                let rounded = threshold.to_f64().clamp(0.0, 2.0);
                let falls_short = fraction_of(rounded).is_some_and(|score| order(threshold, score).is_lt());
                if falls_short { rounded.next_up() } else { rounded }
            }
        };
        Self { metric, limit }
    }

    pub(crate) const fn metric(self) -> BitMetric {
        self.metric
    }

    /// The greatest distance or the least Jaccard index that is admitted.
    pub(crate) const fn limit(self) -> f64 {
        self.limit
    }

    pub(crate) fn admits(self, score: f64) -> bool {
        if self.metric == BitMetric::Hamming { score <= self.limit } else { score >= self.limit }
    }
}

/// The fraction p/q with q < 2²⁶ that rounds to `x` ≤ 2, if there is one. It is within 1/(2q²) of `x`, and therefore
/// a convergent of its continued fraction (Legendre).
fn fraction_of(x: f64) -> Option<(u64, u64)> {
    // Exact from 2⁻²⁸ on. No such fraction rounds to a smaller positive number.
    let mut numerator = (x * (1_u128 << 80) as f64) as u128;
    let mut denominator = 1_u128 << 80;

    // The last two convergents.
    let mut p = [0, 1];
    let mut q = [1, 0];
    while let Some(term) = numerator.checked_div(denominator) {
        p = [p[1], term * p[1] + p[0]];
        q = [q[1], term * q[1] + q[0]];
        if q[1] < SetThreshold::UNION_LIMIT as u128 && p[1] as f64 / q[1] as f64 == x {
            return Some((p[1] as u64, q[1] as u64));
        }
        (numerator, denominator) = (denominator, numerator % denominator);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_beyond_f64_decide() {
        let admits = |metric, text: &str, score| SetThreshold::new(metric, text.parse().ok()).admits(score);
        for (p, q) in [(0, 1), (1, 1), (1, 3), (7, 10), (1, 67_108_863), (41_475_558, 67_108_863)] {
            let digits = p * 10_u128.pow(30) / q;
            let score = p as f64 / q as f64;
            assert!(admits(BitMetric::Jaccard, &format!("{digits}e-30"), score), "{p}/{q}");
            assert!(!admits(BitMetric::Jaccard, &format!("{}e-30", digits + 1), score), "{p}/{q}");
        }
        let texts = ["2.99999999999999999999", "3", "1e300"];
        assert_eq!(texts.map(|text| admits(BitMetric::Hamming, text, 3.0)), [false, true, true]);
        assert_eq!(["-1e-30", "0"].map(|text| admits(BitMetric::Hamming, text, 0.0)), [false, true]);
    }
}
