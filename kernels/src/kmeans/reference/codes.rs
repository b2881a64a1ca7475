//! k-means on integer codes: one row and one centroid at a time.

use crate::kmeans::{
    BLOCK, Clusters, CodePoints, KMeansCodes, KMeansCodesOptions, Points, SeedDistances, Seeds, TASK,
    nearest_code, potentials, seed_rows, squared_distance, train_codes,
};
use crate::types::KernelError;

/// Clusters the rows of `dim` codes each. Cost: as `kmeans`.
///
/// # Errors
/// As [`CodePoints::new`].
pub(crate) fn kmeans_codes(
    codes: &[i8],
    dim: u32,
    options: &KMeansCodesOptions,
) -> Result<KMeansCodes, KernelError> {
    let points = CodePoints::new(codes, dim, options)?;
    train_codes(&ScalarCodes { points }, dim, options)
}

/// Rows of codes, with each operation as a plain loop.
pub(crate) struct ScalarCodes<'a> {
    pub(crate) points: CodePoints<'a>,
}

impl Points for ScalarCodes<'_> {
    type Value = i8;
    type Deviation = u32;

    fn rows(&self) -> usize {
        self.points.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<i8> {
        rows.iter().flat_map(|&row| self.points.row(row)).copied().collect()
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        seed_rows(self, k, seed).into()
    }

    fn assign(&self, centroids: &[i8]) -> Vec<u32> {
        (0..self.rows()).map(|row| nearest_code(self.points.row(row), centroids)).collect()
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [i8]) {
        let mut sums = vec![0; self.points.dim()];
        for (id, centroid) in centroids.chunks_exact_mut(self.points.dim()).enumerate() {
            if changed[id] {
                self.points.mean(clusters.members(id), &mut sums, centroid);
            }
        }
    }

    fn deviations(&self, centroids: &[i8], assignments: &[u32]) -> Vec<u32> {
        assignments.iter().enumerate().map(|(row, &id)| self.points.deviation(row, id, centroids)).collect()
    }
}

impl SeedDistances for ScalarCodes<'_> {
    type Weight = u32;

    fn distances(&self, candidates: &[usize], nearest: &[u32], out: &mut [u32], sums: &mut [u64]) {
        for row in 0..self.rows() {
            for (trial, &candidate) in candidates.iter().enumerate() {
                let slot = (row / BLOCK * candidates.len() + trial) * BLOCK + row % BLOCK;
                out[slot] = squared_distance(self.points.row(row), self.points.row(candidate));
            }
        }

        let trials = candidates.len();
        let tasks = nearest.chunks(TASK).zip(out.chunks(TASK * trials)).zip(sums.chunks_exact_mut(trials));
        for ((nearest, distances), sums) in tasks {
            potentials(nearest, distances, sums);
        }
    }
}
