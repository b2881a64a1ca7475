//! The tree against the reference backend, on rows with many ties.

use super::join::{MIN_QUERIES, MIN_ROWS};
use std::ops::ControlFlow;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::*;
use crate::types::{
    Control, DensePairs, DenseView, KernelError, Metric, Query, RowMask, SearchMethod, SearchOptions,
    SearchSpec, Wanted,
};
use crate::{CpuLevel, Kernels, Threads};

const SHAPES: [&str; 7] = ["uniform", "copies", "one point", "grid", "line", "offset", "scales"];

fn values(shape: &str, rows: usize, dim: usize) -> Vec<f32> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let side = (1..).find(|side: &usize| side.pow(dim as u32) >= rows).unwrap();
    let value = |at: usize| {
        let row = at / dim;
        let axis = at % dim;
        let unit = rng.next_u32() as f32 / u32::MAX as f32;
        match shape {
            "uniform" => 20.0 * unit,
            "copies" if !row.is_multiple_of(4) => [0.0, -0.0, 1.0][row % 3],
            "copies" => (8.0 * unit).floor(),
            "one point" => f32::MAX,
            "grid" => (row / side.pow(axis as u32) % side) as f32,
            "line" => row as f32 * 0.1,
            "offset" => 1e7 + 300.0 * unit,
            _ => (unit - 0.5) * libm::exp2f((row % 250) as f32 - 140.0),
        }
    };
    (0..rows * dim).map(value).collect()
}

fn kernels() -> Kernels {
    Kernels::at_level(CpuLevel::best(), Threads::from_count(2)).unwrap()
}

#[test]
fn searches_equal_the_scan() {
    let kernels = kernels();
    let oracle = Kernels::scalar().unwrap();
    let portable = Kernels::at_level(CpuLevel::Portable, Threads::from_count(1)).unwrap();
    let mask = RowMask::from_fn(700, |row| row % 3 > 0);
    for (shape, dim) in SHAPES.into_iter().flat_map(|shape| (1..=MAX_DIM).map(move |dim| (shape, dim))) {
        let values = values(shape, 700, dim);
        let rows = DenseView::new(&values, 700, dim).unwrap();
        let [many, few] = [256, 12].map(|n| DenseView::new(&values[..n * dim], n, dim).unwrap());
        let corpus = kernels.corpus(rows).value;
        let search = |kernels: &Kernels, queries, k, radius: Option<&str>| {
            let radius = radius.map(|radius| radius.parse().unwrap());
            let (run, stats) = kernels.search_with_stats(&corpus, queries, Metric::L2, k, radius).unwrap();
            (run.value, stats.tree_queries)
        };
        assert_eq!(search(&kernels, few.slice(0, 1), Some(1), None).1, 0, "few queries do not repay a tree");
        assert_eq!(search(&kernels, many, Some(1), None).1, 256);
        let goals = [(Some(1), None), (Some(7), None), (Some(40), None), (Some(5), Some("1"))];
        for (k, radius) in goals.into_iter().chain(["2", "0", "-1", "1e-200"].map(|r| (None, Some(r)))) {
            let expected = search(&oracle, few, k, radius).0;
            assert_eq!(search(&portable, few, k, radius).0, expected);
            let query = Query {
                k,
                threshold: radius.map(|radius| radius.parse().unwrap()),
                ..Query::new(Metric::L2)
            };
            assert_eq!(
                kernels.query(&corpus, few, &query.by(SearchMethod::Tree)).unwrap().value.nearest,
                expected,
                "{shape} {dim} {k:?} {radius:?}"
            );
        }
        let options = SearchOptions::new(Metric::L2, Wanted::Top(3)).only(&mask);
        let expected = oracle.search_corpus(&corpus, few, &options).unwrap().value;
        assert_eq!(kernels.search_corpus(&corpus, many, &options).unwrap().value[..12], expected);
    }
}

#[test]
fn joins_by_cosine_equal_the_scan() {
    let kernels = kernels();
    let oracle = Kernels::scalar().unwrap();
    let check = |values: &[f32], dim: usize, thresholds: &[&str]| {
        let rows = DenseView::new(values, values.len() / dim, dim).unwrap();
        let others = DenseView::new(&values[..MIN_QUERIES * dim], MIN_QUERIES, dim).unwrap();
        for pairs in [DensePairs::of(rows), DensePairs::between(others, rows).unwrap()] {
            assert!(kernels.dense_join_uses_tree(pairs, Metric::Cosine));
            for threshold in thresholds {
                let join =
                    |kernels: &Kernels| kernels.dense_join(pairs, Metric::Cosine, threshold.parse().unwrap());
                assert!(join(&kernels).unwrap().value == join(&oracle).unwrap().value, "{dim}, {threshold}");
            }
        }
    };
    // The first row of a grid is zero.
    check(&values("grid", MIN_ROWS, 3), 3, &["1", "0.99", "0", "1e-300", "2"]);
    check(&values("scales", MIN_ROWS, 4), 4, &["0.9", "-0.5"]);
    // The first two rows just reach the threshold, and rounding moves their unit vectors apart by 1.4 · 2⁻²⁴.
    let pair = [91.0, 126.0, 94.0, 123.0];
    check(&[&pair[..], &values("uniform", MIN_ROWS, 2)].concat(), 2, &["0.999633907314221"]);
}

#[test]
fn joins_equal_the_scan() {
    let kernels = kernels();
    let oracle = Kernels::scalar().unwrap();
    for (shape, dim) in SHAPES.into_iter().zip([3, 2, 1, 2, 4, 1, 2]) {
        let values = values(shape, MIN_ROWS, dim);
        let [rows, left] =
            [MIN_ROWS, MIN_QUERIES].map(|n| DenseView::new(&values[..n * dim], n, dim).unwrap());
        for pairs in [DensePairs::of(rows), DensePairs::between(left, rows).unwrap()] {
            assert!(kernels.dense_join_uses_tree(pairs, Metric::L2));
            let join = |k: &Kernels| k.dense_join(pairs, Metric::L2, "2".parse().unwrap()).unwrap().value;
            assert!(join(&kernels) == join(&oracle), "{shape}");
        }
    }
}

#[test]
fn a_round_with_too_many_pairs_is_repeated_in_parts() {
    // Among lone points, 2,200 copies give 2.4 million pairs.
    let values: Vec<f32> = (0..7_200).map(|row| row.min(5_000) as f32).collect();
    let pairs = DensePairs::of(DenseView::new(&values, values.len(), 1).unwrap());
    let mut expected = (5_000..7_200).flat_map(|left| (left + 1..7_200).map(move |right| (left, right)));
    let run = kernels().dense_join_into(pairs, Metric::L2, "0.5".parse().unwrap(), &mut |found| {
        assert!(found.iter().all(|pair| Some((pair.left, pair.right)) == expected.next()));
        ControlFlow::Continue(())
    });
    assert!(run.unwrap().value.is_continue() && expected.next().is_none());
}

#[test]
fn a_join_stops_when_it_is_told_to() {
    let values = values("line", 8_000, 2);
    let control = Control::new();
    let pairs = DensePairs::of(DenseView::new(&values, 8_000, 2).unwrap());
    let kernels = kernels().with_control(&control);
    let radius = "2".parse().unwrap();
    let run = kernels.dense_join_into(pairs, Metric::L2, radius, &mut |_| ControlFlow::Break(()));
    assert!(run.unwrap().value.is_break());
    let run = kernels.dense_join_into(pairs, Metric::L2, radius, &mut |_| {
        assert!(!control.is_cancelled() && control.progress().done > 0);
        control.cancel();
        ControlFlow::Continue(())
    });
    assert_eq!(run, Err(KernelError::Cancelled));
}

#[test]
fn no_shape_makes_a_query_read_many_rows() {
    for (shape, dim) in SHAPES.into_iter().flat_map(|shape| [(shape, 2), (shape, 4)]) {
        let values = values(shape, 20_000, dim);
        let [rows, queries] = [20_000, 500].map(|n| DenseView::new(&values[..n * dim], n, dim).unwrap());
        let read = rows_read(rows.into(), queries.into()) / 500;
        assert!((5..600).contains(&read), "{shape} {dim}: {read}");
    }
}

/// Every rounding of the nearer row's sum goes up, to 1 + 8u, and every rounding of the other's goes down, to 1.
#[test]
fn sums_that_round_apart_decide_nothing() {
    let u = f32::EPSILON * f32::EPSILON / 128.0;
    let up = (1.01 * u).sqrt();
    let down = (0.99 * u).sqrt();
    let values = [down, -1.0, down, down, -1.0, up, up, 0.0];
    let rows = DenseView::new(&values, 2, 4).unwrap().into();
    let tree = Tree::new(rows, None, &Cancellation::default()).unwrap();
    let goal = SearchSpec::new(Metric::L2, Some(1), None).goal;
    let found = Walk::new(None, &tree, rows, goal).nearest(&[1.001 * u, 0.999 * u, 0.0, 0.0]);
    assert_eq!(found, [Neighbor { row: 1, score: 1.0 + 2.0 * f64::EPSILON }]);
}

#[test]
fn a_query_beside_a_line_reads_few_rows() {
    let values = values("line", 20_000, 2);
    let beside: Vec<f32> = (0..500).flat_map(|at| [at as f32, 2_000.0]).collect();
    let [rows, queries] = [&values, &beside].map(|v| DenseView::new(v, v.len() / 2, 2).unwrap().into());
    let read = rows_read(rows, queries) / 500;
    assert!((5..3_000).contains(&read), "{read}");
}

fn rows_read(rows: SearchRows<'_>, queries: SearchRows<'_>) -> u64 {
    let tree = Tree::new(rows, None, Cancellation::NONE).unwrap();
    let goal = Goal { k: Some(5), threshold: None };
    tree.search(None, rows, queries, goal, 1, Cancellation::NONE).1.candidates
}
