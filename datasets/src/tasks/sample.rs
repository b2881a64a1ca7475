//! The task of sampling: distinct rows that cover a table, one from each cluster of k-means.

use std::io;

use tensor_kernels::{KMeansFitOptions, KMeansRows, Kernels, LocalKMeansOptions, Metric, RunInfo, Threads};

use super::frontend::Frontend;
use super::kmeans::{DEFAULT_KMEANS_TOLERANCE, kmeans, kmeans_as_given, prefers_local_kmeans};
use super::metric::RowMetric;
use super::rows::RowsView;
use crate::memory::check_memory;

/// As in a call of k-means that names no limit.
const MAX_ROUNDS: usize = 300;

/// Which rows a [`sample`] takes.
#[derive(Debug, Clone, Copy)]
pub struct SampleOptions {
    /// From 1 to the number of rows.
    pub size: usize,
    /// The distance or the cosine.
    pub metric: Metric,
    pub seed: u64,
}

/// A row of a sample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SampledRow {
    pub row: u32,
    /// The rows that it stands for, itself included.
    pub cluster_size: u32,
    /// The one of those that is farthest from their centroid.
    pub farthest: u32,
}

/// The result of [`sample`].
#[derive(Debug)]
pub struct Sample {
    /// Ascending. If the table has too few distinct rows, these are all of them.
    pub rows: Vec<SampledRow>,
    pub info: RunInfo,
}

/// Takes the row of each cluster that is nearest to its centroid, ties by the lower row. Where k-means leaves a
/// cluster empty, a row that is far from its centroid takes that place.
pub fn sample<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    rows: RowsView<'_>,
    options: SampleOptions,
) -> Result<Sample, F::Error> {
    let clustered: KMeansRows<'_> = match (rows.dense(), rows) {
        (Some(rows), _) => rows.into(),
        (None, RowsView::Sparse(rows)) => rows.into(),
        (None, _) => return Err(frontend.unsuitable_metric(RowMetric::Vectors(options.metric.into()))),
    };
    let mut fit = KMeansFitOptions::new(options.size);
    fit.metric = options.metric;
    fit.seed = options.seed;
    fit.max_iterations = MAX_ROUNDS;
    fit.tolerance = DEFAULT_KMEANS_TOLERANCE;
    let local = prefers_local_kmeans(rows.rows(), rows.dim(), options.size, MAX_ROUNDS)
        .then(LocalKMeansOptions::default);

    let (clustering, distances) = match kmeans_as_given(kernels, rows, None, &fit, local)? {
        Some(given) => (given.clustering, given.distances),
        None => {
            let clustering = kmeans(kernels, clustered, &fit, local)?;
            // Rows of zeros have no cluster by the cosine.
            let has_clusters = !clustering.kmeans.codebook.is_empty();
            let distances = if has_clusters { clustering.distances(kernels, clustered)? } else { Vec::new() };
            (clustering, distances)
        }
    };

    let threads = Threads::from_count(kernels.threads());
    let clusters =
        Clusters { rows, assignments: &clustering.kmeans.assignments, distances: &distances, threads };
    let rows = clusters.choose(options.size).map_err(|error| frontend.too_large(error))?;
    Ok(Sample { rows, info: clustering.info })
}

struct Clusters<'a> {
    rows: RowsView<'a>,
    assignments: &'a [u32],
    /// Empty if there are no clusters.
    distances: &'a [f64],
    threads: Threads,
}

impl Clusters<'_> {
    fn choose(&self, size: usize) -> io::Result<Vec<SampledRow>> {
        let mut chosen = self.nearest_rows(size, &[]);
        // Equal rows share a cluster, unless a run ends while it moves one to an empty cluster.
        let mut distinct = Vec::from_iter(chosen.iter().map(|sampled| sampled.row));
        self.rows.set_copies_aside(&mut distinct, 1, self.threads)?;
        if distinct.len() == size {
            return Ok(chosen);
        }

        let mut added = self.other_distinct_rows(&distinct)?;
        let distance = |row: u32| self.distances.get(row as usize).copied().unwrap_or(0.0);
        added.sort_by(|&a, &b| distance(b).total_cmp(&distance(a)));
        added.truncate(size - distinct.len());
        added.sort_unstable();

        chosen = self.nearest_rows(size, &added);
        chosen.retain(|sampled| distinct.binary_search(&sampled.row).is_ok());
        chosen.extend(added.into_iter().map(|row| SampledRow { row, cluster_size: 1, farthest: row }));
        chosen.sort_unstable_by_key(|sampled| sampled.row);
        Ok(chosen)
    }

    /// The ascending rows that stand for the clusters, without the ascending `excluded` rows.
    fn nearest_rows(&self, clusters: usize, excluded: &[u32]) -> Vec<SampledRow> {
        let mut chosen = vec![None; clusters];
        for (row, (&distance, &cluster)) in (0..).zip(self.distances.iter().zip(self.assignments)) {
            if excluded.binary_search(&row).is_ok() {
                continue;
            }
            let sampled =
                chosen[cluster as usize].get_or_insert(SampledRow { row, cluster_size: 0, farthest: row });
            sampled.cluster_size += 1;
            if distance < self.distances[sampled.row as usize] {
                sampled.row = row;
            }
            if distance > self.distances[sampled.farthest as usize] {
                sampled.farthest = row;
            }
        }

        let mut chosen = Vec::from_iter(chosen.into_iter().flatten());
        chosen.sort_unstable_by_key(|sampled| sampled.row);
        chosen
    }

    /// The first of each set of equal rows that has none of the ascending `chosen` ones.
    fn other_distinct_rows(&self, chosen: &[u32]) -> io::Result<Vec<u32>> {
        check_memory(4 * self.rows.rows() as u64)?;
        let mut distinct = Vec::from_iter(0..self.rows.rows() as u32);
        let copies = self.rows.set_copies_aside(&mut distinct, 1, self.threads)?;
        let first_equal =
            |&row: &u32| copies.binary_search_by_key(&row, |&(copy, _)| copy).map_or(row, |at| copies[at].1);

        let taken = foldhash::HashSet::from_iter(chosen.iter().map(first_equal));
        distinct.retain(|row| !taken.contains(row));
        Ok(distinct)
    }
}
