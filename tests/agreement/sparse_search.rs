//! `search_sparse`: the rows and order of dense search on the same numbers, and of brute force for Jaccard.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use tensor_datasets::generate::zipf_sparse;
use tensor_kernels::{
    DenseView, KernelError, Kernels, Metric, Neighbor, SparseBatch, SparseMetric, SparseVec, Threshold,
    Wanted,
};
use tensor_tests::{every_backend, values};

const METRICS: [Metric; 3] = [Metric::Cosine, Metric::Dot, Metric::L2];

fn sparse(values: &[f32], dim: usize) -> SparseBatch<'static> {
    let rows: Vec<_> = values.chunks(dim).map(|row| SparseVec::from_dense(row).unwrap()).collect();
    SparseBatch::from_rows(dim as u32, &rows).unwrap()
}

fn kernels() -> &'static Kernels {
    every_backend().unwrap().last().unwrap()
}

fn rows_of(found: &[Neighbor]) -> Vec<u32> {
    found.iter().map(|near| near.row).collect()
}

/// The rows and scores found for the first row of `rows`.
fn search_first(rows: &SparseBatch<'_>, metric: SparseMetric, threshold: &str) -> Vec<(u32, f64)> {
    let corpus = kernels().sparse_corpus(rows).unwrap().value;
    let found = kernels().search_sparse(&corpus, rows, 0..1, metric, None, Some(threshold.parse().unwrap()));
    found.unwrap().value[0].iter().map(|near| (near.row, near.score)).collect()
}

/// Searches the rows for the first `queries` of them, by every metric, with and without k and thresholds.
fn check(values: &[f32], dim: usize, queries: usize, k: usize, thresholds: &[&str]) {
    let (rows, oracle) = (sparse(values, dim), &every_backend().unwrap()[0]);
    let dense = DenseView::new(values, rows.rows(), dim).unwrap();
    let asked = DenseView::new(&values[..queries * dim], queries, dim).unwrap();
    let corpus = kernels().sparse_corpus(&rows).unwrap().value;
    for text in thresholds.iter().map(Some).chain([None]) {
        let threshold = text.map(|text| text.parse::<Threshold>().unwrap());
        let wanted = text.map_or(Wanted::Top(rows.rows()), |text| Wanted::Within(text.parse().unwrap()));
        let dense_search =
            |metric: Metric| (metric.into(), oracle.search(dense, asked, metric, wanted).unwrap().value);
        let by_jaccard = (0..queries).map(|query| jaccard(&rows, query, threshold)).collect();
        for (metric, all) in
            METRICS.map(dense_search).into_iter().chain([(SparseMetric::Jaccard, by_jaccard)])
        {
            for k in [Some(k), None] {
                let found =
                    kernels().search_sparse(&corpus, &rows, 0..queries, metric, k, threshold).unwrap().value;
                assert_eq!(found.len(), queries);
                for (query, (found, all)) in found.iter().zip(&all).enumerate() {
                    let expected = &all[..all.len().min(k.unwrap_or(usize::MAX))];
                    assert_eq!(rows_of(found), rows_of(expected), "{metric} {k:?} {text:?} query {query}");
                    for (got, expected) in found.iter().zip(expected) {
                        assert!(
                            (got.score - expected.score).abs() <= 1e-14 * expected.score.abs(),
                            "{metric} {got:?} {expected:?}"
                        );
                    }
                }
            }
        }
    }
}

/// Counts are so small that f64 orders their quotients and short decimals exactly.
fn jaccard(rows: &SparseBatch<'_>, query: usize, threshold: Option<Threshold>) -> Vec<Neighbor> {
    let score = |row: usize| {
        let (a, b) = (rows.row(query).0, rows.row(row).0);
        let shared = a.iter().filter(|column| b.contains(column)).count();
        if a.len() + b.len() == 0 { 1.0 } else { shared as f64 / (a.len() + b.len() - shared) as f64 }
    };
    let mut all: Vec<_> =
        (0..rows.rows()).map(|row| Neighbor { row: row as u32, score: score(row) }).collect();
    all.retain(|near| threshold.is_none_or(|threshold| near.score >= threshold.to_f64()));
    all.sort_by(|a, b| b.score.total_cmp(&a.score));
    all
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn ties_empty_rows_and_negative_values_rank_as_in_dense_search(
        values in prop::collection::vec(prop_oneof![3 => Just(0i8), 1 => -2i8..=2], 40 * 6),
        unit in prop::sample::select(vec![1.0f32, 0.1]),
        k in 0usize..45,
    ) {
        let values: Vec<f32> = values.into_iter().map(|value| f32::from(value) * unit).collect();
        check(&values, 6, 20, k, &["-0.5", "0", "0.5", "1", "2"]);
    }

    #[test]
    fn extreme_values_rank_as_in_dense_search(
        values in values::rows(24, 8), kept in prop::collection::vec(any::<u8>(), 12), k in 1usize..8,
    ) {
        // Two consecutive rows keep the same columns, so that near copies stay near.
        let keep = |(i, &value): (usize, &f32)| if kept[i / 16] >> (i % 8) & 1 == 1 { value } else { 0.0 };
        check(&values.iter().enumerate().map(keep).collect::<Vec<_>>(), 8, 8, k, &["0", "0.7", "1"]);
    }
}

#[test]
fn skipping_the_lists_of_frequent_columns_loses_no_row() {
    let (rows, dim) = (500, 24);
    let batch = zipf_sparse(rows, dim as u32, 1.2, 5, 7).unwrap();
    let mut values = vec![0.0; rows * dim];
    for row in 0..rows {
        let (columns, stored) = batch.row(row);
        for (&column, &value) in columns.iter().zip(stored) {
            values[row * dim + column as usize] = value.abs();
        }
    }
    check(&values, dim, 40, 3, &["0.4", "0.6", "0.9", "1.5", "3"]);
}

#[test]
fn rounding_neither_decides_a_threshold_nor_contradicts_it() {
    let rows = sparse(&[1.0, 0.0, 3.0, 4.0], 2);
    assert_eq!(search_first(&rows, SparseMetric::Cosine, "0.6"), [(0, 1.0), (1, 0.6)]);
    assert_eq!(search_first(&rows, SparseMetric::Cosine, "0.60000000000000000001"), [(0, 1.0)]);
    assert_eq!(search_first(&rows, SparseMetric::Jaccard, "0.50000000000000000001"), [(0, 1.0)]);
    assert_eq!(search_first(&rows, SparseMetric::L2, "1e-300"), [(0, 0.0)]);
    assert_eq!(search_first(&rows, SparseMetric::L2, "-1e-300"), []);
    assert_eq!(search_first(&rows, SparseMetric::L2, "1e300").len(), 2);
    // 4 / (√2 · √8) rounds to below 1.
    let parallel = sparse(&[1.0, 1.0, 2.0, 2.0], 2);
    assert_eq!(search_first(&parallel, SparseMetric::Cosine, "1"), [(0, 1.0), (1, 1.0)]);
    // The dot product is 1, but 2^60 + 1 − 2^60 is 0 in f64.
    let big = 2f32.powi(60);
    let cancelling = sparse(&[1.0, 1.0, 1.0, big, 1.0, -big], 3);
    assert_eq!(search_first(&cancelling, SparseMetric::Dot, "1"), [(0, 3.0), (1, 1.0)]);
}

#[test]
fn the_largest_dimension_allocates_nothing_for_unused_columns() {
    let last = u32::MAX - 1;
    let rows = SparseBatch::new(u32::MAX, vec![0, 1, 2, 4], vec![last, 0, 0, last], vec![3.0, 4.0, 1.0, 3.0])
        .unwrap();
    assert_eq!(search_first(&rows, SparseMetric::L2, "5"), [(0, 0.0), (2, 1.0), (1, 5.0)]);
}

#[test]
fn a_range_selects_queries_and_wrong_shapes_are_refused() {
    let rows = zipf_sparse(100, 50, 1.0, 4, 3).unwrap();
    let corpus = kernels().sparse_corpus(&rows).unwrap().value;
    let search = |kernels: &Kernels, queries: &SparseBatch<'_>, range| {
        kernels.search_sparse(&corpus, queries, range, SparseMetric::L2, Some(3), None).map(|run| run.value)
    };
    let all = search(kernels(), &rows, 0..100).unwrap();
    for kernels in every_backend().unwrap() {
        assert_eq!(search(kernels, &rows, 7..61).unwrap(), all[7..61]);
    }
    assert_eq!(search(kernels(), &rows, 100..100), Ok(Vec::new()));
    assert_eq!(search(kernels(), &rows, 99..101), Err(KernelError::NoSuchRow { row: 100, rows: 100 }));
    let narrow = sparse(&[1.0], 1);
    assert_eq!(
        search(kernels(), &narrow, 0..1),
        Err(KernelError::DimensionMismatch { got: 1, expected: 50 })
    );
    let none = sparse(&[], 9);
    let empty = kernels().sparse_corpus(&none).unwrap().value;
    let found = kernels().search_sparse(&empty, &rows, 0..2, SparseMetric::Dot, Some(1), None).unwrap();
    assert_eq!(found.value, [[], []]);
}
