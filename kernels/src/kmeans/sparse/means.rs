//! The means of clusters of sparse rows: sums in f64 in ascending row, over only the columns that occur.

use rayon::prelude::*;

use super::{SparseCentroid, SparsePoints, WORD_BITS, push_set_bits, threads_for};
use crate::kmeans::Clusters;
use crate::kmeans::dense::round_mean;
use crate::kmeans::fit::weight_of;
use crate::types::Metric;

/// Replaces the centroid of each `changed` cluster, which has members, by their mean.
pub(super) fn update(
    points: &SparsePoints<'_>,
    clusters: &Clusters,
    changed: &[bool],
    centroids: &mut [SparseCentroid],
) {
    let mut tasks: Vec<_> = centroids.iter_mut().enumerate().filter(|&(id, _)| changed[id]).collect();
    let update = |accumulator: &mut Option<Accumulator>, (id, centroid): (usize, &mut SparseCentroid)| {
        let accumulator = accumulator.get_or_insert_with(|| Accumulator::new(points.dim));
        if let Some(mean) = accumulator.mean(points, clusters.members(id)) {
            *centroid = mean;
        }
    };

    if threads_for(points.entries) == 1 {
        let mut accumulator = None;
        for task in tasks {
            update(&mut accumulator, task);
        }
    } else {
        // Texts often have one very large cluster, which must not start last.
        tasks.sort_unstable_by_key(|&(id, _)| std::cmp::Reverse(clusters.members(id).len()));
        tasks.into_iter().par_bridge().for_each_init(|| None, update);
    }
}

/// A sparse accumulator. It is all zero between two means.
struct Accumulator {
    sums: Vec<f64>,
    /// A bit for each column that has been added to.
    touched: Vec<u64>,
}

impl Accumulator {
    fn new(dim: usize) -> Self {
        Self { sums: vec![0.0; dim], touched: vec![0; dim.div_ceil(WORD_BITS)] }
    }

    /// `None` where directions cancel each other out, so that the centroid stays where it is.
    fn mean(&mut self, points: &SparsePoints<'_>, members: &[u32]) -> Option<SparseCentroid> {
        let mut mass = 0.0;
        for (at, &row) in members.iter().enumerate() {
            let weight = weight_of(points.weights, row as usize);
            mass += weight;
            for (column, x) in points.listed_row(members, at).entries() {
                self.sums[column] += weight * f64::from(x);
                self.touched[column / WORD_BITS] |= 1 << (column % WORD_BITS);
            }
        }

        let columns = self.take_columns();
        let mut sums: Vec<f64> =
            columns.iter().map(|&column| std::mem::take(&mut self.sums[column as usize])).collect();
        if points.metric == Metric::Cosine && sums.iter().all(|&sum| sum == 0.0) {
            return None;
        }

        let mut values = vec![0.0; sums.len()];
        round_mean(points.metric, &mut sums, mass, &mut values);
        Some(SparseCentroid::new(columns, values))
    }

    /// The touched columns in ascending order.
    fn take_columns(&mut self) -> Vec<u32> {
        let mut columns =
            Vec::with_capacity(self.touched.iter().map(|word| word.count_ones() as usize).sum());
        for (at, word) in self.touched.iter_mut().enumerate() {
            push_set_bits(std::mem::take(word), at * WORD_BITS, &mut columns);
        }
        columns
    }
}
