//! The squared distances that are reported: the inertia, `predict` and `transform`.
//!
//! # Error bound
//! A distance is summed in f64 over the row's columns, and the other columns add what is left of ‖c‖². That difference
//! errs by up to dim · 2⁻⁵² ‖c‖². It is used only if the distance exceeds 2⁻²⁰ ‖c‖², or if no column is left; otherwise
//! all columns are summed. So a result is within about dim · 2⁻³² of itself.

use rayon::prelude::*;

use super::vector::{Vector, count_non_zeros, squared_norm};
use super::{SparseCentroid, SparsePoints, threads_for};
use crate::exact::nearest::squared_distance;
use crate::kmeans::Clusters;

/// Below this share of ‖c‖², a distance has lost too many digits.
const MIN_SHARE_OF_NORM: f64 = 1.0 / (1 << 20) as f64;

/// A centroid whose columns can be looked up.
struct DenseCentroid<'a> {
    values: &'a [f32],
    squared_norm: f64,
    non_zeros: usize,
}

impl DenseCentroid<'_> {
    /// ‖x − c‖² from the row's columns alone, if that is precise enough.
    #[inline(always)]
    fn quick_squared_distance(&self, row: Vector<'_>) -> Option<f64> {
        let mut inside = 0.0;
        let mut covered = 0.0;
        let mut shared = 0;
        for (column, x) in row.entries() {
            let c = f64::from(self.values[column]);
            inside += (f64::from(x) - c) * (f64::from(x) - c);
            covered += c * c;
            shared += usize::from(c != 0.0);
        }

        let square = inside + (self.squared_norm - covered);
        (shared == self.non_zeros || square > self.squared_norm * MIN_SHARE_OF_NORM).then_some(square)
    }
}

impl SparsePoints<'_> {
    /// ‖x − c‖² by row and centroid.
    pub(crate) fn squared_distances(&self, centroids: &[f32]) -> impl Fn(usize, usize) -> f64 + Sync {
        let centroids = centroids.par_chunks_exact(self.dim).map(|values| DenseCentroid {
            values,
            squared_norm: squared_norm(values.iter().copied()),
            non_zeros: count_non_zeros(values),
        });
        let centroids: Vec<_> = centroids.collect();

        move |row, id| {
            let row = self.row(row);
            centroids[id].quick_squared_distance(row).unwrap_or_else(|| {
                let mut dense = vec![0.0; self.dim];
                row.scatter(&mut dense);
                squared_distance(&dense, centroids[id].values)
            })
        }
    }
}

/// The squared distance of each row from its own centroid.
pub(super) fn deviations(
    points: &SparsePoints<'_>,
    centroids: &[SparseCentroid],
    labels: &[u32],
) -> Vec<f64> {
    let mut deviations = vec![0.0; labels.len()];
    // Each task expands the centroids into a buffer of its own, which must not outweigh its rows.
    let tasks = threads_for(points.entries).min(points.entries.div_ceil(points.dim).max(centroids.len()));
    let task_rows = labels.len().div_ceil(tasks).max(1);

    deviations.par_chunks_mut(task_rows).enumerate().for_each(|(task, out)| {
        let first_row = task * task_rows;
        let (offsets, mut rows) =
            Clusters::group(&labels[first_row..][..out.len()], centroids.len()).into_parts();
        for row in &mut rows {
            *row += first_row as u32;
        }

        let mut buffer = vec![0.0; points.dim];
        for (id, centroid) in centroids.iter().enumerate().filter(|&(id, _)| offsets[id] < offsets[id + 1]) {
            let sparse = centroid.vector();
            sparse.scatter(&mut buffer);
            let non_zeros = count_non_zeros(sparse.values);
            let dense = DenseCentroid { values: &buffer, squared_norm: centroid.squared_norm(), non_zeros };

            for at in offsets[id]..offsets[id + 1] {
                let row = points.listed_row(&rows, at);
                out[rows[at] as usize - first_row] = dense
                    .quick_squared_distance(row)
                    .unwrap_or_else(|| row.add_squared_distance(sparse, 0.0));
            }

            for &column in sparse.columns {
                buffer[column as usize] = 0.0;
            }
        }
    });
    deviations
}
