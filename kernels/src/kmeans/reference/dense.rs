//! k-means on f32 rows: one row and one centroid at a time.

use crate::exact::nearest::nearest;
use crate::kmeans::{
    BLOCK, Clusters, DensePoints, Points, SeedDistances, Seeds, TASK, float_seeds, potentials,
};
use crate::types::Cancellation;

/// Rows of f32, with each operation as a plain loop.
///
/// Cost: `rows × k × dim` multiply-adds an iteration, and as many per trial to seed.
pub(crate) struct ScalarPoints<'a> {
    pub(crate) points: DensePoints<'a>,
    cancellation: Cancellation,
}

impl Points for ScalarPoints<'_> {
    type Value = f32;
    type Deviation = f64;

    fn rows(&self) -> usize {
        self.points.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<f32> {
        self.points.view().gather(rows)
    }

    fn cancellation(&self) -> Cancellation {
        self.cancellation.clone()
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        float_seeds(self, self.points.weights(), k, seed)
    }

    fn assign(&self, centroids: &[f32]) -> Vec<u32> {
        let ids = || (0..).take(centroids.len() / self.points.dim());
        let id = |row| {
            if self.cancellation.is_cancelled() {
                0
            } else {
                nearest(&self.points.row(row), centroids, ids())
            }
        };
        (0..self.rows()).map(id).collect()
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [f32]) {
        let mut sums = vec![0.0; self.points.dim()];
        for (id, centroid) in centroids.chunks_exact_mut(self.points.dim()).enumerate() {
            if changed[id] {
                self.points.mean(clusters.members(id), &mut sums, centroid);
            }
        }
    }

    fn deviations(&self, centroids: &[f32], assignments: &[u32]) -> Vec<f64> {
        assignments.iter().enumerate().map(|(row, &id)| self.points.deviation(row, id, centroids)).collect()
    }
}

impl SeedDistances for ScalarPoints<'_> {
    type Weight = f32;

    fn distances(&self, candidates: &[usize], nearest: &[f32], out: &mut [f32], sums: &mut [f64]) {
        for row in 0..self.rows() {
            if self.cancellation.is_cancelled() {
                break;
            }
            for (trial, &candidate) in candidates.iter().enumerate() {
                let slot = (row / BLOCK * candidates.len() + trial) * BLOCK + row % BLOCK;
                out[slot] = self.fused_squared_distance(row, candidate);
            }
        }

        let trials = candidates.len();
        let tasks = nearest.chunks(TASK).zip(out.chunks(TASK * trials)).zip(sums.chunks_exact_mut(trials));
        for ((nearest, distances), sums) in tasks {
            potentials(nearest, distances, sums);
        }
    }
}

impl<'a> ScalarPoints<'a> {
    pub(crate) const fn new(points: DensePoints<'a>, cancellation: Cancellation) -> Self {
        Self { points, cancellation }
    }

    /// D² in f32: one chain of fused multiply-adds of (x − c), in ascending dimension.
    pub(crate) fn fused_squared_distance(&self, row: usize, candidate: usize) -> f32 {
        self.points.row(row).iter().zip(&*self.points.row(candidate)).fold(0.0, |sum, (&x, &c)| {
            let difference = self.points.scaled(x) - self.points.scaled(c);
            difference.mul_add(difference, sum)
        })
    }
}
