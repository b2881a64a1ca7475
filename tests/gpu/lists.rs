//! The lists of candidates on both tiles, with the rows that are hard for them, and what they cost.

use std::sync::Arc;

use tensor_kernels::gpu::{Gpu, Options};
use tensor_kernels::{DensePairs, Filter, KMeansOptions, Kernels, Metric, Query, RowMask};

use crate::rows::{floats, view};
use crate::search::METRICS;
use crate::{by_gpu, kernels, open, options};

const ROWS: usize = 520;
const DIM: usize = 20;

fn hard_tables() -> Vec<(&'static str, Vec<f32>)> {
    let changed = |change: &dyn Fn(usize, f32) -> f32| {
        Vec::from_iter((0..).zip(floats(ROWS * DIM, 1)).map(|(at, x)| change(at / DIM, x)))
    };
    vec![
        ("ties", changed(&|_, x| (x * 1.5).round())),
        ("a crowd", changed(&|row, x| if row % 2 == 0 { 0.5 } else { x })),
        ("sorted rows", changed(&|row, x| row as f32 / 100.0 + x / 100.0)),
        ("zero rows", changed(&|row, x| if row % 5 == 0 { 0.0 } else { x })),
        ("one long row", changed(&|row, x| if row == 77 { x * 500.0 } else { x })),
        ("one huge row", changed(&|row, x| if row == 77 { x * 1e30 } else { x })),
        ("a common offset", changed(&|_, x| x + 1_000.0)),
    ]
}

/// Compares searches, a join and k-means with the reference.
fn check_hard_tables(gpu: &Kernels) {
    let oracle = Kernels::scalar().unwrap();
    let mask = RowMask::from_fn(ROWS, |row| row % 3 > 0);
    for (name, values) in hard_tables() {
        let rows = view(&values, DIM);
        let corpus = gpu.corpus(rows).value;
        for metric in METRICS {
            let own = Query::new(metric).top(7);
            let expected = oracle.query(&corpus, rows, &own).unwrap().value.nearest;
            assert!(by_gpu(gpu.query(&corpus, rows, &own).unwrap()).nearest == expected, "{name}, {metric}");

            // A score that occurs, so that some pairs are right on the threshold.
            let threshold = format!("{:e}", expected[1][6].score).parse().unwrap();
            let others = view(&values[60 * DIM..100 * DIM], DIM);
            for query in [own.within(threshold).among(Filter::Mask(&mask)), Query::new(metric).top(300)] {
                let ask = |kernels: &Kernels| kernels.query(&corpus, others, &query).unwrap();
                assert!(by_gpu(ask(gpu)).nearest == ask(&oracle).value.nearest, "{name}, {query:?}");
            }

            let join =
                |kernels: &Kernels| kernels.dense_join(DensePairs::of(rows), metric, threshold).unwrap();
            assert!(by_gpu(join(gpu)) == join(&oracle).value, "{name}, {metric}");
        }

        let options = KMeansOptions { k: 20, max_iterations: 2, seed: 1, metric: Metric::L2 };
        let train = |kernels: &Kernels| kernels.kmeans(rows, &options).unwrap();
        assert_eq!(by_gpu(train(gpu)), train(&oracle).value, "{name}");
    }
}

/// A device on which even a small table meets itself in portions.
fn open_with(matrices: bool) -> Option<Arc<Gpu>> {
    open(Options { matrices: Some(matrices), work: Some(1 << 16), ..options() }).map(Arc::new)
}

#[test]
fn hard_rows_on_the_plain_tile() {
    let Some(gpu) = open_with(false) else { return };
    check_hard_tables(&kernels(Arc::clone(&gpu)));
    assert_eq!(gpu.tile().unwrap().0, "plain_scan");
}

#[test]
#[ignore = "needs an adapter with cooperative matrices; .ci/run installs one"]
fn hard_rows_on_the_matrix_units() {
    let Some(gpu) = open_with(true) else { return };
    check_hard_tables(&kernels(Arc::clone(&gpu)));
    if !gpu.tile().unwrap().0.starts_with("matrices") {
        assert!(std::env::var_os("REQUIRE_MATRICES").is_none(), "the adapter has no cooperative matrices");
        tensor_tests::tell(
            "SKIPPED: the adapter has no cooperative matrices, so only the plain tile was tested",
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn the_neighbours_of_every_row_take_each_product_once_and_few_candidates() {
    const MANY: usize = 4_096;
    const K: usize = 15;

    let Some(gpu) = open_with(false) else { return };
    let values = floats(MANY * 16, 1);
    let search = |kernels: &Kernels, count: usize| {
        let rows = view(&values[..count * 16], 16);
        kernels.query(&kernels.corpus(rows).value, rows, &Query::new(Metric::Cosine).top(K)).unwrap()
    };
    // The first use has known answers to find.
    let on_gpu = kernels(Arc::clone(&gpu));
    by_gpu(search(&on_gpu, 100));

    let before = gpu.list_counts();
    let found = by_gpu(search(&on_gpu, MANY));
    let after = gpu.list_counts();
    assert!(found.nearest == search(&Kernels::detect().unwrap(), MANY).value.nearest);

    let products = (after.pairs - before.pairs) as f64 / (MANY * MANY / 2) as f64;
    let candidates = (after.candidates - before.candidates) as f64 / (MANY * K) as f64;
    assert!((1.0..=1.2).contains(&products), "{products}");
    assert!((1.0..=1.15).contains(&candidates), "{candidates}");
    assert!(after.idle_waits - before.idle_waits <= 50, "{before:?}, {after:?}");
}
