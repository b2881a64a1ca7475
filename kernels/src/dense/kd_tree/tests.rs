//! The tree against the reference backend, on rows with many ties.

use std::assert_matches;
use std::ops::ControlFlow;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::*;
use crate::dense::join::JoinJob;
use crate::platform::isa::Level;
use crate::types::{
    ByteView, Cancellation, Control, DensePairs, DenseView, Filter, Goal, HalfKind, KernelError, Metric,
    Neighbor, Query, RowMask, SearchMethod, SearchOptions, SearchRows, SearchStats, Wanted,
};
use crate::{Corpus, CpuLevel, Kernels, Threads};

/// The smallest join that uses a tree.
const MIN_ROWS: usize = 512;
const MIN_QUERIES: usize = 256;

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
    for (shape, dim) in SHAPES.into_iter().flat_map(|shape| (1..=LOW_DIM).map(move |dim| (shape, dim))) {
        let values = values(shape, 700, dim);
        let rows = DenseView::new(&values, 700, dim).unwrap();
        let [many, few] = [256, 12].map(|n| DenseView::new(&values[..n * dim], n, dim).unwrap());
        let corpus = kernels.corpus(rows).value;
        let search = |kernels: &Kernels, queries, k, radius: Option<&str>| {
            let radius = radius.map(|radius| radius.parse().unwrap());
            let query = Query { k, threshold: radius, ..Query::new(Metric::L2) };
            let answers = kernels.query(&corpus, queries, &query).unwrap().value;
            (answers.nearest, answers.stats.tree_queries)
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
        assert!((1..1_000).contains(&read), "{shape} {dim}: {read}");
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
    let query = [1.001 * u, 0.999 * u, 0.0, 0.0];
    let found = search_tree(rows, view(&query, 4).into(), 1).0.remove(0);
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
    search_tree(rows, queries, 5).1.candidates
}

fn search_tree(rows: SearchRows<'_>, queries: SearchRows<'_>, k: usize) -> (Vec<Vec<Neighbor>>, SearchStats) {
    let cancellation = Cancellation::NONE;
    let tree = &Tree::new(rows, Metric::L2, None, cancellation).unwrap();
    let goal = Goal { k: Some(k), threshold: None };
    TreeSearch { tree, rows, only: None, goal, level: None, threads: 1, cancellation }.run(queries)
}

fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

/// The tree gives the reference's answer at every level.
fn assert_exact<'a>(rows: impl Into<SearchRows<'a>>, queries: DenseView<'_>, query: &Query<'_>, case: &str) {
    let corpus = Corpus::unpacked(rows);
    let expected = Kernels::scalar().unwrap().query(&corpus, queries, query).unwrap().value.nearest;
    for level in CpuLevel::available().into_iter().filter(|&level| level > CpuLevel::Scalar) {
        let kernels = Kernels::at_level(level, Threads::from_count(1)).unwrap();
        let found = kernels.query(&corpus, queries, &query.by(SearchMethod::Tree)).unwrap().value.nearest;
        assert!(found == expected, "{case}, {} columns, {level}: {query:?}", queries.dim());
    }
}

#[test]
fn wide_rows_and_cosines_are_exact_for_every_goal() {
    const ROWS: usize = 500;
    let mask = RowMask::from_fn(ROWS, |row| row % 3 > 0);
    for (shape, dim) in SHAPES.into_iter().zip([16, 7, 5, 9, 2, 8, 12]) {
        let values = values(shape, ROWS, dim);
        let rows = view(&values, dim);
        let queries = view(&values[..7 * dim], dim);
        for (metric, threshold) in [(Metric::L2, "2"), (Metric::Cosine, "0")] {
            let all = Query::new(metric);
            let within = all.within(threshold.parse().unwrap());
            let masked = all.top(16).among(Filter::Mask(&mask));
            for query in [all.top(1), masked, within.top(17), all.top(300), all.top(usize::MAX), within] {
                assert_exact(rows, queries, &query, shape);
            }
        }
    }
}

#[test]
fn leaves_and_nodes_may_be_nearly_empty_or_just_full() {
    let values = values("uniform", 16_385, 7);
    for rows in [1, 63, 64, 65, 1_024, 1_025, 16_384, 16_385] {
        let query = Query::new(Metric::L2).top(70);
        assert_exact(view(&values[..7 * rows], 7), view(&values[..70], 7), &query, &format!("{rows} rows"));
    }
}

#[test]
fn many_batches_on_several_threads_equal_the_f32_scan() {
    let values = values("uniform", 3_000, 8);
    let rows = view(&values, 8);
    let corpus = Corpus::unpacked(rows);
    for metric in [Metric::L2, Metric::Cosine] {
        let query = Query::new(metric).top(16);
        let walked = kernels().query(&corpus, rows, &query.by(SearchMethod::Tree)).unwrap().value;
        let scanned = kernels().query(&corpus, rows, &query.by(SearchMethod::Float)).unwrap().value;
        assert!(walked.nearest == scanned.nearest, "{metric}");
    }
}

/// The rows lie on a sphere around the origin, as nearly as f32 allows, so their rounded sums are in no useful order.
/// The first query puts the centre of the screen far away.
#[test]
fn rounding_overflow_and_underflow_in_f32_lose_no_row() {
    for radius in [1.0, 3e-23, 1e-21, 1e-17, 1e13, f32::MAX.sqrt(), 1e33] {
        for rows in [192, 640] {
            let mut values = values("uniform", rows, MAX_DIM);
            for row in values.chunks_mut(MAX_DIM) {
                let length = row.iter().map(|x| x * x).sum::<f32>().sqrt();
                row.iter_mut().for_each(|x| *x *= radius / length);
            }
            let mut queries = [0.0; 8 * MAX_DIM];
            queries[..MAX_DIM].fill(30.0 * radius);

            let all = Query::new(Metric::L2);
            for query in [all.top(5), all.within(format!("{radius:e}").parse().unwrap())] {
                assert_exact(view(&values, MAX_DIM), view(&queries, MAX_DIM), &query, &format!("{radius:e}"));
            }
        }
    }
}

#[test]
fn a_screen_whose_centre_is_far_away_loses_no_row() {
    let values = values("uniform", 2_000, 8);
    for distance in [1e3, 1e5, 1e9] {
        let queries = [&[distance; 8], &values[..8 * 100]].concat();
        assert_exact(view(&values, 8), view(&queries, 8), &Query::new(Metric::L2).top(10), "a far centre");
    }
}

#[test]
fn rows_of_zeros_rank_between_acute_and_obtuse_ones() {
    let queries = [1.0, 1.0, -1.0, -1.0, 0.0, 0.0];
    let mixed = [values("uniform", 100, 2), vec![0.0; 6]].concat();
    for rows in [&mixed[..], &[0.0; 8]] {
        for k in [2, 5, 102] {
            assert_exact(view(rows, 2), view(&queries, 2), &Query::new(Metric::Cosine).top(k), "zeros");
        }
    }
}

#[test]
fn half_and_byte_rows_are_exact() {
    let values = values("uniform", 300, 6);
    let halves = kernels().half_narrow(view(&values, 6), HalfKind::Bf16).unwrap().value;
    let bytes = Vec::from_iter(values.iter().map(|&x| x as i8 - 10));
    for metric in [Metric::L2, Metric::Cosine] {
        let query = Query::new(metric).top(4);
        assert_exact(halves.view(), view(&values[..60], 6), &query, "bf16");
        assert_exact(ByteView::new(&bytes, 300, 6).unwrap(), view(&values[..60], 6), &query, "int8");
    }
}

#[test]
fn a_search_uses_the_tree_only_if_its_trial_succeeds() {
    let queries = values("uniform", 300, 3);
    let method = |values: &[f32]| {
        let corpus = Corpus::unpacked(view(values, 3));
        let run = kernels().query(&corpus, view(&queries, 3), &Query::new(Metric::Cosine).top(1));
        run.unwrap().value.stats.method.unwrap()
    };
    let mut values = values("uniform", 2_000, 3);
    assert_eq!(method(&values), SearchMethod::Tree);

    // Unit vectors in f32 cannot tell these rows apart.
    values.iter_mut().step_by(3).for_each(|x| *x = 1e8);
    assert_ne!(method(&values), SearchMethod::Tree);
}

fn join_job<'a>(
    pool: &'a rayon::ThreadPool,
    pairs: DensePairs<'a>,
    metric: Metric,
    threshold: &str,
) -> JoinJob<'a> {
    let threshold = threshold.parse().unwrap();
    JoinJob { level: Level::all().last(), pool, pairs, metric, threshold, cancellation: Cancellation::NONE }
}

#[test]
fn a_wide_join_uses_the_tree_only_with_a_tight_threshold() {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
    let values = values("uniform", 20_000, 12);
    let job = |radius| join_job(&pool, DensePairs::of(view(&values, 12)), Metric::L2, radius);
    assert!(job("2").faster_tree().is_some());
    // Without a SIMD level, the scan is slower than any walk.
    assert_eq!(job("30").faster_tree().is_some(), job("30").level.is_none());
}

#[test]
fn wide_joins_equal_the_scan_at_every_level() {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(2).build().unwrap();
    for (shape, dim, metric, threshold) in [
        ("uniform", 16, Metric::L2, "22"),
        ("uniform", 8, Metric::Cosine, "0.95"),
        ("grid", 9, Metric::L2, "1"),
        ("copies", 7, Metric::Cosine, "0.9"),
        ("scales", 8, Metric::L2, "1e-30"),
    ] {
        let values = values(shape, 1_100, dim);
        let rows = view(&values, dim);
        for pairs in
            [DensePairs::of(rows), DensePairs::between(view(&values[..70 * dim], dim), rows).unwrap()]
        {
            let job = join_job(&pool, pairs, metric, threshold);
            let expected = Kernels::scalar().unwrap().dense_join(pairs, metric, job.threshold).unwrap().value;
            assert!(!expected.is_empty(), "{shape}");

            for level in Level::all().map(Some).chain([None]) {
                let tree = Tree::new(pairs.right, metric, None, Cancellation::NONE).unwrap();
                let mut found = Vec::new();
                let flow = JoinJob { level, ..job }.by_tree(tree, &mut |pairs| {
                    found.extend_from_slice(pairs);
                    ControlFlow::Continue(())
                });
                assert!(flow.is_continue() && found == expected, "{shape}, {metric}");
            }
        }
    }
}

#[test]
fn a_search_reports_progress_and_stops_when_it_is_cancelled() {
    let values = values("uniform", 3_000, 5);
    let rows = view(&values, 5).into();
    let control = Control::new();
    let cancellation = &Cancellation::of(&control);
    let tree = &Tree::new(rows, Metric::L2, None, cancellation).unwrap();
    let goal = Goal { k: Some(3), threshold: None };
    let search = TreeSearch { tree, rows, only: None, goal, level: None, threads: 2, cancellation };
    assert!(search.run(rows).1.candidates > 0);
    assert_eq!(control.progress().done, 3_000);

    control.cancel();
    assert_eq!(search.run(rows).1.candidates, 0);
    assert_eq!(Tree::new(rows, Metric::L2, None, cancellation).err(), Some(KernelError::Cancelled));
}

#[test]
fn a_tree_beyond_the_memory_is_refused() {
    assert_matches!(
        Tree::check_memory(usize::MAX / 64, 8, Cancellation::NONE.budget),
        Err(KernelError::OutOfMemory { .. })
    );
}

#[test]
fn a_large_corpus_that_a_tree_serves_is_not_packed() {
    let values = values("uniform", 1 << 16, 8);
    let kernels = kernels();
    let corpus = kernels.corpus(view(&values, 8)).value;
    let run = kernels.query(&corpus, view(&values[..8 * 2_000], 8), &Query::new(Metric::L2).top(3));
    assert_eq!(run.unwrap().value.stats.method, Some(SearchMethod::Tree));
    assert!(corpus.packed_bytes() <= (4 * 8 + 11) << 16);
}
