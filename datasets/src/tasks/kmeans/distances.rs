//! How far each row is from its centroid.

use tensor_kernels::{KMeans, KMeansRows, KernelError, Kernels, Metric, SearchRows, SparseBatch, Threads};

use super::Clustering;
use crate::workers::Workers;

/// Values that one task reads.
const TASK_VALUES: usize = 1 << 17;

impl Clustering {
    /// For each of the rows that were clustered, the Euclidean distance from its centroid, or 1 − their cosine.
    pub fn distances(&self, kernels: &Kernels, rows: KMeansRows<'_>) -> Result<Vec<f64>, KernelError> {
        let trained = &self.kmeans;
        Ok(match (rows, trained.codebook.metric()) {
            (KMeansRows::Dense(rows), _) => {
                of_dense_rows(rows, trained, Threads::from_count(kernels.threads()))
            }
            (KMeansRows::Sparse(rows), Metric::Cosine) => of_sparse_rows_by_cosine(rows, trained),
            _ => {
                let found = kernels.kmeans_predict(&trained.codebook, rows)?.value;
                found.squared_distances.into_iter().map(f64::sqrt).collect()
            }
        })
    }
}

fn of_dense_rows(rows: SearchRows<'_>, trained: &KMeans, threads: Threads) -> Vec<f64> {
    let centroids = trained.codebook.view();
    let squared_norms = squared_norms(trained);

    let distance = |row: usize, values: &mut [f32]| {
        rows.write_row(row, values);
        let cluster = trained.assignments[row];
        let centroid = centroids.row(cluster as usize);
        let pairs = values.iter().zip(centroid).map(|(&x, &c)| (f64::from(x), f64::from(c)));
        if trained.codebook.metric() == Metric::Cosine {
            cosine_distance(pairs, squared_norms[cluster as usize])
        } else {
            pairs.map(|(x, c)| (x - c) * (x - c)).sum::<f64>().sqrt()
        }
    };

    let mut distances = vec![0.0; trained.assignments.len()];
    let task_rows = TASK_VALUES.div_ceil(rows.dim());
    let workers = Workers::new(threads, distances.len() / task_rows);
    workers.map(distances.chunks_mut(task_rows).enumerate(), |(task, distances)| {
        let mut values = vec![0.0; rows.dim()];
        for (row, out) in (task * task_rows..).zip(distances) {
            *out = distance(row, &mut values);
        }
    });
    distances
}

fn of_sparse_rows_by_cosine(rows: &SparseBatch<'_>, trained: &KMeans) -> Vec<f64> {
    let centroids = trained.codebook.view();
    let squared_norms = squared_norms(trained);

    let distance = |(row, &cluster): (usize, &u32)| {
        let (columns, values) = rows.row(row);
        let centroid = centroids.row(cluster as usize);
        let pairs =
            values.iter().zip(columns).map(|(&x, &column)| (x.into(), centroid[column as usize].into()));
        cosine_distance(pairs, squared_norms[cluster as usize])
    };
    trained.assignments.iter().enumerate().map(distance).collect()
}

fn squared_norms(trained: &KMeans) -> Vec<f64> {
    let squared_norm = |centroid: &[f32]| centroid.iter().map(|&c| f64::from(c) * f64::from(c)).sum();
    trained.codebook.view().iter().map(squared_norm).collect()
}

/// 1 − cosine, from the row's values, each with the centroid's value in that column.
fn cosine_distance(pairs: impl Iterator<Item = (f64, f64)>, centroid_square: f64) -> f64 {
    let mut dot = 0.0;
    let mut row_square = 0.0;
    for (x, c) in pairs {
        dot += x * c;
        row_square += x * x;
    }

    let norms = (row_square * centroid_square).sqrt();
    if norms == 0.0 { 1.0 } else { (1.0 - dot / norms).max(0.0) }
}
