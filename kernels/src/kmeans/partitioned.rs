//! The steps of k-means for a driver whose rows are partitioned over several processes, with the bytes of one process.

use super::KMeansRows;
use super::draws::Draws;
use super::fit::{random_rows, weight_of};
use super::normalize::normalize;
use crate::types::Metric;

/// The seed of each run.
#[must_use]
pub fn run_seeds(seed: u64, runs: usize) -> Vec<u64> {
    let mut draws = Draws::new(seed);
    (0..runs).map(|run| if run == 0 { seed } else { draws.bits() }).collect()
}

/// The sample of [`KMeansInit::Sampled`](super::KMeansInit::Sampled), in ascending order.
///
/// # Panics
/// If `size` exceeds `rows`, or there are fewer weights than rows.
#[must_use]
pub fn sample(rows: usize, weights: Option<&[f32]>, size: usize, seed: u64) -> Vec<usize> {
    let mut drawn = random_rows(rows, weights, size, seed);
    drawn.sort_unstable();
    drawn
}

/// Some of the rows that are clustered.
#[derive(Debug, Clone, Copy)]
pub struct Partition<'a> {
    /// The rows as they are stored.
    pub rows: KMeansRows<'a>,
    /// With `Cosine`, the methods see the normalised rows.
    pub metric: Metric,
}

impl Partition<'_> {
    /// Each row's squared distance from the origin.
    #[must_use]
    pub fn squared_norms(&self) -> Vec<f64> {
        let mut squares = Vec::with_capacity(self.rows.rows());
        self.for_each_row(|_, values| {
            squares.push(values.iter().fold(0.0, |sum, &x| sum + f64::from(x) * f64::from(x)));
        });
        squares
    }

    /// Adds each weighted row to the row of `sums` that its label names, in ascending row.
    ///
    /// # Panics
    /// If a row has no label or weight, or a label has no sum.
    pub fn add_to(&self, sums: &mut [f64], labels: &[u32], weights: Option<&[f32]>) {
        let dim = self.rows.dim();
        self.for_each_row(|row, values| {
            let weight = weight_of(weights, row);
            let sums = &mut sums[labels[row] as usize * dim..][..dim];
            match self.rows {
                KMeansRows::Dense(_) => {
                    for (sum, &x) in sums.iter_mut().zip(values) {
                        *sum += weight * f64::from(x);
                    }
                }
                KMeansRows::Sparse(rows) => {
                    for (&column, &x) in rows.row(row).0.iter().zip(values) {
                        sums[column as usize] += weight * f64::from(x);
                    }
                }
            }
        });
    }

    /// Calls `visit` with each row's number and its values, which for a sparse row are the stored ones.
    fn for_each_row(&self, mut visit: impl FnMut(usize, &[f32])) {
        let mut scratch = match self.rows {
            KMeansRows::Dense(rows) => rows.scratch(),
            KMeansRows::Sparse(_) => Vec::new(),
        };
        let mut wide = Vec::new();
        let mut unit = Vec::new();

        for row in 0..self.rows.rows() {
            let mut values = match self.rows {
                KMeansRows::Dense(rows) => rows.row(row, &mut scratch),
                KMeansRows::Sparse(rows) => rows.row(row).1,
            };
            if self.metric == Metric::Cosine {
                wide.clear();
                wide.extend(values.iter().map(|&x| f64::from(x)));
                values.clone_into(&mut unit);
                normalize(&wide, &mut unit);
                values = &unit;
            }
            visit(row, values);
        }
    }
}
