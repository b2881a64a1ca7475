//! The labels and distances of sparse rows for trained centroids.

use rayon::prelude::*;

use super::{SparseCentroid, SparsePoints};
use crate::kmeans::{CentroidStorage, KMeansPrediction, Points};
use crate::platform::cpu_level::CpuLevel;
use crate::types::{Cancellation, Metric, SparseBatch};

/// Rows that are prepared at a time, which bounds their copies.
const BATCH_ROWS: usize = 1 << 16;

/// Progress counts rows. Once the call is cancelled, the results are incomplete.
pub(crate) struct SparsePredictor<'a> {
    pub(crate) level: CpuLevel,
    pub(crate) rows: &'a SparseBatch<'a>,
    pub(crate) metric: Metric,
    /// Dense, row-major, and prepared for the metric.
    pub(crate) centroids: &'a [f32],
    pub(crate) cancellation: &'a Cancellation,
}

impl SparsePredictor<'_> {
    /// The nearest centroid of each row.
    pub(crate) fn labels(&self) -> Vec<u32> {
        let centroids = SparseCentroid::from_dense(self.centroids, self.dim());
        let mut labels = Vec::with_capacity(self.rows.rows());
        self.for_each_batch(|_, points| labels.extend(points.assign(&centroids)));
        labels
    }

    /// The same with their squared distances.
    pub(crate) fn predict(&self) -> KMeansPrediction {
        let centroids = SparseCentroid::from_dense(self.centroids, self.dim());
        let mut assignments = Vec::with_capacity(self.rows.rows());
        let mut squared_distances = Vec::with_capacity(self.rows.rows());
        self.for_each_batch(|first_row, points| {
            assignments.extend(points.assign(&centroids));
            squared_distances.extend(points.deviations(&centroids, &assignments[first_row..]));
        });
        KMeansPrediction { assignments, squared_distances }
    }

    /// Writes the distance of each row from each centroid, row-major.
    pub(crate) fn transform(&self, out: &mut [f64]) {
        let k = self.centroids.len() / self.dim();
        self.for_each_batch(|first_row, points| {
            let square = points.squared_distances(self.centroids);
            let out = &mut out[first_row * k..][..points.rows() * k];
            out.par_chunks_mut(k).enumerate().for_each(|(row, out)| {
                if self.cancellation.is_cancelled() {
                    return;
                }
                for (id, out) in out.iter_mut().enumerate() {
                    *out = square(row, id).sqrt();
                }
            });
        });
    }

    fn dim(&self) -> usize {
        self.rows.dim() as usize
    }

    /// Calls `work` with each batch and the number of its first row.
    fn for_each_batch(&self, mut work: impl FnMut(usize, &SparsePoints<'_>)) {
        let rows = self.rows.rows();
        for first_row in (0..rows).step_by(BATCH_ROWS) {
            let batch = Vec::from_iter(first_row..rows.min(first_row + BATCH_ROWS));
            let points =
                SparsePoints::new(self.level, self.rows, &batch, self.metric, None, self.cancellation);
            work(first_row, &points);
            if self.cancellation.is_cancelled() {
                return;
            }
            self.cancellation.advance(batch.len() as u64);
        }
    }
}
