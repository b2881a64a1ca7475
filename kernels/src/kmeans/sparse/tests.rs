//! Sparse k-means against the reference on the dense form of the same rows, and against golden digests.

use sha2::{Digest, Sha256};

use super::seeding::{Plan, seed_rows};
use super::*;
use crate::kmeans::draws::Draws;
use crate::kmeans::reference::dense::ScalarPoints;
use crate::kmeans::{CentroidStorage, DensePoints, KMeans, KMeansFitOptions, KMeansInit, TASK, fit};
use crate::types::DenseView;

const DIM: usize = 60;

/// Kinds of values, each of which strains another filter.
#[derive(Debug, Clone, Copy)]
enum Values {
    /// Rows of norm 1, so that all rows without a common column nearly tie.
    Unit,
    /// Small integers, with exact ties and copies.
    Counts,
    /// The same ties without integers, and with both signs.
    Tenths,
    /// A large common column, beside which f32 resolves nothing.
    Offset,
    /// From subnormal numbers to the greatest.
    AnyExponent,
    /// Means round to zeros of both signs.
    Subnormal,
}

impl Values {
    const ALL: [Self; 6] =
        [Self::Unit, Self::Counts, Self::Tenths, Self::Offset, Self::AnyExponent, Self::Subnormal];

    fn draw(self, draws: &mut Draws) -> f32 {
        let sign = if draws.below(2) == 0 { 1.0 } else { -1.0 };
        match self {
            Self::Unit | Self::Offset => 0.1 + draws.unit() as f32,
            Self::Counts => 1.0 + draws.below(2) as f32,
            Self::Tenths => sign * 0.1,
            Self::AnyExponent => sign * f32::from_bits(1 + draws.below(f32::MAX.to_bits().into()) as u32),
            Self::Subnormal => sign * f32::from_bits(1 + draws.below(9) as u32),
        }
    }
}

/// Rows in both forms. Low columns are common, as frequent words are, and a few rows are long.
struct Table {
    dense: Vec<f32>,
    sparse: SparseBatch<'static>,
    weights: Vec<f32>,
}

impl Table {
    fn new(values: Values, rows: usize) -> Self {
        let mut draws = Draws::new(rows as u64);
        let mut dense = vec![0.0; rows * DIM];
        for row in dense.as_chunks_mut::<DIM>().0 {
            let len = if draws.below(100) == 0 { 2 * DIM as u64 } else { 1 + draws.below(6) };
            for _ in 0..len {
                let column = (draws.unit() * draws.unit() * DIM as f64) as usize;
                row[column] = values.draw(&mut draws);
            }
            match values {
                Values::Offset => row[1] = 3000.0,
                Values::Unit => {
                    let norm = vector::squared_norm(row.iter().copied()).sqrt() as f32;
                    for value in row {
                        *value /= norm;
                    }
                }
                _ => {}
            }
        }

        let starts = (0..=rows).map(|row| row * DIM).collect();
        let columns = (0..rows).flat_map(|_| 0..DIM as u32).collect();
        let sparse = SparseBatch::from_unsorted(DIM as u32, starts, columns, dense.clone()).unwrap();
        let weights = (0..rows).map(|_| values.draw(&mut draws).abs()).collect();
        Self { dense, sparse, weights }
    }

    fn points<'a>(&'a self, level: CpuLevel, metric: Metric, weights: Option<&'a [f32]>) -> SparsePoints<'a> {
        let all = Vec::from_iter(0..self.sparse.rows());
        SparsePoints::new(level, &self.sparse, &all, metric, weights, Cancellation::NONE)
    }

    fn reference<'a>(&'a self, metric: Metric, weights: Option<&'a [f32]>) -> ScalarPoints<'a> {
        let points = DensePoints::new(view(&self.dense), metric).unwrap();
        ScalarPoints::new(points.weighted(weights), Cancellation::default())
    }
}

fn view(values: &[f32]) -> DenseView<'_> {
    DenseView::new(values, values.len() / DIM, DIM).unwrap()
}

fn bits(values: &[f32]) -> &[u32] {
    bytemuck::cast_slice(values)
}

#[test]
fn seeds_are_those_of_the_reference_however_the_rows_are_indexed() {
    let plans =
        [Plan { shard_rows: TASK, keeps_indexes: true }, Plan { shard_rows: 2 * TASK, keeps_indexes: false }];
    for values in Values::ALL {
        for (rows, k) in [(1, 1), (45, 45), (TASK + 77, 12)] {
            let table = Table::new(values, rows);
            for weights in [None, Some(&table.weights[..])] {
                let expected = table.reference(Metric::L2, weights).seeds(k, 5).rows;
                for level in CpuLevel::available() {
                    let points = table.points(level, Metric::L2, weights);
                    for plan in plans {
                        assert_eq!(
                            seed_rows(&points, k, 5, plan),
                            expected,
                            "{values:?}, {rows} rows, {level}"
                        );
                    }
                }
            }
        }
    }
}

#[test]
fn every_round_has_the_means_and_labels_of_the_reference() {
    const K: usize = 40;
    for values in [Values::Unit, Values::Tenths, Values::Offset, Values::Subnormal] {
        let table = Table::new(values, 200);
        for (metric, weights) in [(Metric::L2, Some(&table.weights[..])), (Metric::Cosine, None)] {
            let reference = table.reference(metric, weights);
            let points = table.points(CpuLevel::best(), metric, weights);
            let mut dense = reference.gather(&Vec::from_iter(0..K));
            let mut sparse = SparseCentroid::from_dense(&dense, DIM);
            let mut expected = reference.assign(&dense);
            let mut labels = points.assign(&sparse);
            assert_eq!(labels, expected, "{values:?} {metric}");

            let mut dense_rounds = reference.rounds(K);
            let mut sparse_rounds = points.rounds(K);
            for round in 0..6 {
                dense_rounds.run(&dense.clone(), &mut dense, &mut expected, &[]);
                sparse_rounds.run(&sparse.clone(), &mut sparse, &mut labels, &[]);
                let found = SparseCentroid::into_dense(sparse.clone(), DIM);
                assert_eq!(bits(&found), bits(&dense), "{values:?} {metric}, round {round}");
                assert_eq!(labels, expected, "{values:?} {metric}, round {round}");
            }
        }
    }
}

#[test]
fn an_index_gives_the_same_keys_however_many_threads_build_it() {
    let table = Table::new(Values::Counts, 100);
    let points = table.points(CpuLevel::best(), Metric::L2, None);
    let vectors: Vec<_> = (0..100).map(|row| points.row(row)).collect();
    for threads in [1, 2, 7, 2 * DIM] {
        let index = index::InvertedIndex::new(&vectors, DIM, threads, |value| value);
        for &query in &vectors {
            let key =
                |row: &[f32]| query.entries().map(|(column, x)| f64::from(-2.0 * x * row[column])).sum();
            let expected: Vec<f64> = table.dense.chunks(DIM).map(key).collect();
            let mut keys = vec![0.0; vectors.len()];
            index.wide_keys(query, &mut keys);
            assert_eq!(keys, expected, "{threads} threads");
        }
    }
}

#[test]
fn a_given_centroid_keeps_the_signs_of_its_zeros() {
    let given = [-0.0, 2.0, 0.0, 0.0, 2.0, -0.0];
    let centroids = SparseCentroid::from_dense(&given, 3);
    assert!(centroids[0] == centroids[1]);
    assert_eq!(bits(&SparseCentroid::into_dense(centroids, 3)), bits(&given));
}

/// A digest of the results of all kinds of options.
fn digest_of_fits(table: &Table, level: CpuLevel) -> String {
    const K: usize = 27;
    // Copies among the given centroids leave clusters empty.
    let given = table.dense[..K / 3 * DIM].repeat(3);
    let base = KMeansFitOptions { max_iterations: 12, ..KMeansFitOptions::new(K) };
    let cases = [
        base,
        KMeansFitOptions { metric: Metric::Cosine, tolerance: 2.0, ..base },
        KMeansFitOptions { weights: Some(&table.weights), k: 3, tolerance: 1e-4, ..base },
        KMeansFitOptions { init: KMeansInit::Random, runs: 2, ..base },
        KMeansFitOptions { init: KMeansInit::Given(view(&given)), ..base },
    ];

    let mut hasher = Sha256::new();
    for options in cases {
        let points = table.points(level, options.metric, options.weights);
        let KMeans { codebook, assignments, iterations, inertia, converged } =
            fit(&points, DIM, &options, &given).unwrap();
        let result = (bits(codebook.centroids()), assignments, iterations, inertia.to_bits(), converged);
        hasher.update(format!("{result:?}"));
    }
    format!("{:016x}", u64::from_be_bytes(hasher.finalize()[..8].try_into().unwrap()))
}

/// A seed keeps its clusters from release to release, so these never change.
#[test]
fn fits_have_their_golden_digests_on_every_level_and_number_of_threads() {
    let golden = [
        (Values::Unit, 2500, "7ac2fd1eccad08c8"),
        (Values::Counts, 600, "ad99c2e93bfa023c"),
        (Values::Tenths, 300, "0920c4c6c9ba9f57"),
        (Values::Offset, 300, "4c0982fffae6afbf"),
        (Values::AnyExponent, 100, "63baf910f3776d76"),
        (Values::Subnormal, 100, "fbfe3a1d993b146b"),
    ];
    for (level, threads) in CpuLevel::available().into_iter().zip([1, 3].into_iter().cycle()) {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().unwrap();
        for (values, rows, expected) in golden {
            let found = pool.install(|| digest_of_fits(&Table::new(values, rows), level));
            assert_eq!(found, expected, "{values:?}, {level}");
        }
    }
}
