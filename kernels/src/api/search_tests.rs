//! What the search calls add to a backend: clamped scores, and values that are checked during the scan.

use std::assert_matches;

use half::f16;

use super::Kernels;
use crate::index::{Index, SparseIndex};
use crate::kmeans::draws::Draws;
use crate::planner::corpus::Corpus;
use crate::platform::cpu_level::CpuLevel;
use crate::run::Threads;
use crate::types::{DenseView, FloatSlice, KernelError, Metric, SparseBatch, SparseMetric, Wanted};

fn every_level() -> impl Iterator<Item = Kernels> {
    CpuLevel::available().into_iter().map(|level| Kernels::at_level(level, Threads::from_count(2)).unwrap())
}

fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

#[test]
fn scores_never_improve_with_rank() {
    // Both cosines are 1, and the first rounds to less.
    let rows = [1.0, 1.0, 3.0, 3.0];
    let query = [2.0, 2.0];
    let expected = [0.999_999_999_999_999_8; 2];
    let sparse_rows = SparseBatch::view(2, &[0, 2, 4], &[0, 1, 0, 1], &rows).unwrap();
    let sparse_query = SparseBatch::view(2, &[0, 2], &[0, 1], &query).unwrap();
    let rows = view(&rows, 2);
    let query = view(&query, 2);
    let mut sparse_index = SparseIndex::new(2).unwrap();
    sparse_index.add(&[0, 1], &sparse_rows).unwrap();
    // The two rows lie in different segments.
    let mut index = Index::new(2).unwrap();
    index.add(&[0, 7, 8, 9], view(&[1.0, 1.0, 1.0, 0.0, 1.0, 0.0, 1.0, 0.0], 2)).unwrap();
    index.add(&[1], view(rows.row(1), 2)).unwrap();
    for kernels in every_level() {
        let cosine = Metric::Cosine;
        let two = Some(2);
        let inverted = kernels.sparse_corpus(&sparse_rows).unwrap().value;
        for run in [
            kernels.search(rows, query, cosine, Wanted::Top(2)),
            kernels.search_within(&Corpus::unpacked(rows), query, cosine, "0.99999".parse().unwrap()),
            kernels.search_slice(FloatSlice::F32(&[1.0, 1.0, 3.0, 3.0]), (2, 2), query, cosine, two, None),
            kernels.search_sparse(&inverted, &sparse_query, 0..1, SparseMetric::Cosine, two, None),
        ] {
            assert_eq!(run.unwrap().value[0].iter().map(|near| near.score).collect::<Vec<_>>(), expected);
        }
        for run in [
            index.search(&kernels, query, cosine, Wanted::Top(2)),
            sparse_index.search(&kernels, &sparse_query, SparseMetric::Cosine, two, None),
        ] {
            assert_eq!(run.unwrap().value[0].iter().map(|hit| hit.score).collect::<Vec<_>>(), expected);
        }
    }
}

#[test]
fn an_index_orders_rows_of_two_segments_whose_rounded_scores_disagree() {
    // Row 9 has the dot product 1, which rounds to 0. It joins last, when the list is full.
    let mut index = Index::new(3).unwrap();
    index
        .add(&[0, 1, 2, 3], view(&[0.5, 0.0, 0.0, 0.25, 0.0, 0.0, -1.0, 0.0, 0.0, -2.0, 0.0, 0.0], 3))
        .unwrap();
    index.add(&[9], view(&[1e30, 1.0, -1e30], 3)).unwrap();
    for kernels in every_level() {
        let hits = index.search(&kernels, view(&[1.0; 3], 3), Metric::Dot, Wanted::Top(2)).unwrap().value;
        assert_eq!(hits[0].iter().map(|hit| hit.id).collect::<Vec<_>>(), [9, 0]);
    }
}

#[test]
fn a_slice_gives_the_results_and_errors_of_a_view() {
    let rows = 3_000;
    let dim = 21;
    let mut draws = Draws::new(1);
    let halves: Vec<f16> = (0..rows * dim).map(|_| f16::from_f64(draws.unit() - 0.5)).collect();
    let values: Vec<f32> = halves.iter().map(|&x| x.into()).collect();
    let zeros = vec![0.0; dim];
    for kernels in every_level() {
        for (queries, metric, k) in [
            (&values[..dim], Metric::Cosine, 5),
            (&values[..3 * dim], Metric::L2, 5),
            (&values[..20 * dim], Metric::Dot, 5),
            (&values[..dim], Metric::L2, 0),
            (&zeros[..], Metric::Cosine, 5),
        ] {
            let queries = view(queries, dim);
            let search = |values: FloatSlice<'_>| {
                kernels.search_slice(values, (rows, dim), queries, metric, Some(k), None).map(|run| run.value)
            };
            let expected =
                kernels.search(view(&values, dim), queries, metric, Wanted::Top(k)).map(|run| run.value);
            assert_eq!(
                [search(FloatSlice::F32(&values)), search(FloatSlice::F16(&halves))],
                [expected.clone(), expected]
            );
            for (position, bad) in
                [(0, f32::NAN), (1_000 * dim + 20, f32::INFINITY), (rows * dim - 1, f32::NAN)]
            {
                let mut values = values.clone();
                let mut halves = halves.clone();
                (values[position], halves[position]) = (bad, f16::from_f32(bad));
                for values in [FloatSlice::F32(&values), FloatSlice::F16(&halves)] {
                    assert_eq!(search(values), Err(KernelError::NonFinite { position }));
                }
            }
            assert_matches!(search(FloatSlice::F32(&values[1..])), Err(KernelError::LengthMismatch { .. }));
        }
    }
}

#[test]
fn scores_in_f32_are_those_in_f64_rounded() {
    // The rows are ever closer copies of the first, for which dot products keep ever fewer digits of the distance.
    let mut draws = Draws::new(1);
    let first: Vec<f64> = (0..70).map(|_| draws.unit()).collect();
    let values: Vec<f32> = (0..640 * 70)
        .map(|at| (first[at % 70] + draws.unit() * 0.98_f64.powf((at / 70) as f64)) as f32)
        .collect();
    let rows = view(&values, 70);
    let others = view(&values[333 * 70..], 70);
    for (kernels, metric) in
        every_level().flat_map(|kernels| [(kernels.clone(), Metric::L2), (kernels, Metric::Cosine)])
    {
        for left in [rows, others] {
            let expected =
                kernels.score_matrix(left, rows, metric).unwrap().value.into_iter().map(|score| score as f32);
            assert!(
                expected.eq(kernels.score_matrix_f32(left, rows, metric).unwrap().value),
                "{metric}, {kernels:?}"
            );
        }
    }
}
