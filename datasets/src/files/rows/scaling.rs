//! Standardises columns in f64, before rounding can merge their values.

/// The mean and the standard deviation of each column of a file.
#[derive(Debug, Clone, PartialEq)]
pub struct Scaling {
    means: Vec<f64>,
    /// 1 for a constant column, as in scikit-learn.
    deviations: Vec<f64>,
}

/// No entry is NaN.
impl Eq for Scaling {}

impl Scaling {
    /// `None` if a column's values are so large that its statistics overflow.
    pub(crate) fn of(values: &[f64], dim: usize) -> Option<Self> {
        let (rows, first) = ((values.len() / dim) as f64, &values[..dim]);
        let mean_of = |term: &dyn Fn(usize, f64) -> f64| -> Vec<f64> {
            let mut sums = vec![0.0; dim];
            for row in values.chunks_exact(dim) {
                sums.iter_mut().zip(row).enumerate().for_each(|(at, (sum, &value))| *sum += term(at, value));
            }
            sums.into_iter().map(|sum| sum / rows).collect()
        };
        // Relative to the first row, so that a constant column has exactly its value as its mean.
        let offsets = mean_of(&|at, value| value - first[at]);
        let means: Vec<f64> = offsets.iter().zip(first).map(|(offset, first)| first + offset).collect();
        let variances = mean_of(&|at, value| (value - means[at]) * (value - means[at]));
        let deviations =
            variances.iter().map(|&variance| if variance > 0.0 { variance.sqrt() } else { 1.0 }).collect();
        variances.iter().all(|variance| variance.is_finite()).then_some(Self { means, deviations })
    }

    pub(crate) const fn dim(&self) -> usize {
        self.means.len()
    }

    pub(crate) fn apply(&self, column: usize, value: f64) -> f64 {
        (value - self.means[column]) / self.deviations[column]
    }

    /// A standardised value of a column in the file's own units.
    #[must_use]
    pub fn restore(&self, column: usize, value: impl Into<f64>) -> f64 {
        value.into() * self.deviations[column] + self.means[column]
    }
}
