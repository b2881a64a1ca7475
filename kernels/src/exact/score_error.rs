//! How far a returned score of dense rows can be from the exact one.

use crate::types::Metric;

/// The error of the scores of one query. Where two differ by more than their errors, they are in exact order.
///
/// # Error bound
/// Let u = 2⁻⁵³. A sum of n terms in ascending order is off by at most (n − 1)u of the sum of their magnitudes
/// (Jeannerod and Rump 2013). Products of two f32 are exact, and nothing overflows or underflows. To first order:
///
/// * A dot product is off by (n − 1)u · Σ|qᵢxᵢ|, at most (n − 1)u · ‖q‖₁ · max|xᵢ|.
/// * A squared difference has three roundings, so a squared distance is off by (n + 2)u of itself, and its rounded root
///   by (n + 4)u/2.
/// * A cosine gets (n − 1)u from the dot product by Cauchy–Schwarz, half as much from each norm, and 4u from its own
///   operations: (2n + 2)u.
///
/// The bounds take n + 16 for n, which leaves room for a rounded threshold and for the arithmetic of their users, and a
/// factor 1 + 2⁻¹⁶ for higher orders, as n < 2³². They hold for clamped scores too: such a score is that of a nearer
/// row, so the exact value lies between its own rounded score and the nearer row's exact one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScoreError {
    absolute: f64,
    relative: f64,
}

impl ScoreError {
    /// `greatest` gives the greatest magnitude of any component of the rows.
    pub(crate) fn new(metric: Metric, query: &[f32], greatest: impl FnOnce() -> f32) -> Self {
        let of_sum = (query.len() + 16) as f64 * f64::EPSILON / 2.0 * (1.0 + 1.0 / 65_536.0);
        match metric {
            Metric::Dot => {
                Self { absolute: of_sum * f64::from(greatest()) * magnitudes(query), relative: 0.0 }
            }
            Metric::L2 => Self { absolute: 0.0, relative: of_sum / 2.0 },
            Metric::Cosine => Self { absolute: 2.0 * of_sum, relative: 0.0 },
        }
    }

    #[inline]
    pub(crate) fn of(self, score: f64) -> f64 {
        self.absolute + self.relative * score.abs()
    }

    /// Whether the exact values behind two scores may be equal, or in the other order.
    #[inline]
    pub(crate) fn are_close(self, a: f64, b: f64) -> bool {
        (a - b).abs() <= self.of(a) + self.of(b)
    }
}

/// ‖values‖₁, eight sums side by side.
fn magnitudes(values: &[f32]) -> f64 {
    let mut sums = [0.0; 8];
    for values in values.chunks(8) {
        for (sum, value) in sums.iter_mut().zip(values) {
            *sum += f64::from(value.abs());
        }
    }
    sums.iter().sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exact::Refiner;
    use crate::types::{DenseView, Goal};

    const U: f64 = f64::EPSILON / 2.0;
    const SMALL: usize = 1_000;

    /// Query and row are a 1 and then `SMALL` copies of these values, whose terms all round the same way. `exact` is
    /// the exact score minus 1, from their sums of qx, q² and x².
    fn check(metric: Metric, first_of_query: f32, (q, x): (f64, f64), exact: fn([f64; 3]) -> f64) {
        let vector = |first: f32, rest: f64| [vec![first], vec![rest as f32; SMALL]].concat();
        let query = vector(first_of_query, q);
        let row = vector(1.0, x);
        let refiner = Refiner::new(metric, DenseView::new(&row, 1, row.len()).unwrap().into(), &query);
        let score = refiner.nearest(vec![refiner.candidate(0, &mut [])], Goal::NEAREST)[0].score;
        let q = f64::from(query[1]);
        let x = f64::from(row[1]);
        let error = (score - 1.0 - exact([q * x, q * q, x * x].map(|term| term * SMALL as f64))).abs();
        let bound = ScoreError::new(metric, &query, || 1.0).of(score);
        assert!(bound / 2.0 < error && error <= bound, "{metric}: {error:e} against {bound:e}");
    }

    #[test]
    fn each_bound_holds_and_is_nearly_reached() {
        let root = |units: f64| (units * U).sqrt();
        check(Metric::Dot, 1.0, (root(0.99), root(0.99)), |[dot, ..]| dot);
        check(Metric::L2, 0.0, (0.0, root(0.99)), |[.., square]| square / 2.0);
        // Each square gains 0.99u, and each product loses 0.9u.
        check(Metric::Cosine, 1.0, (root(47.01), root(1.01)), |[dot, q, x]| dot - (q + x) / 2.0);
    }
}
