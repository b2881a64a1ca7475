//! Labels, types of rows, runs, limits and cancellation.

use std::thread;

use tensor_kernels::clustering::LloydReason;
use tensor_kernels::{ByteView, Control, KMeansInit, KernelError, LocalKMeansOptions, Metric, SearchRows};

use super::{DIM, attempt, fit, kernels, options, own_labels};
use crate::approximate::tables::{Kind, Table, noise};

#[test]
fn either_kind_of_label_comes_with_its_inertia_and_the_same_centroids() {
    let table = Kind::ZeroRows.table(3_000, DIM);
    let rows = table.view();
    let weights = Vec::from_iter((0..3_000).map(|row| (row % 4) as f32));
    for metric in [Metric::L2, Metric::Cosine] {
        let mut options = options(90, metric);
        options.weights = Some(&weights);
        options.max_iterations = 1;
        let exact = fit(&kernels(), rows, &options, LocalKMeansOptions::default());
        let own = fit(&kernels(), rows, &options, own_labels());

        assert_eq!(own.codebook, exact.codebook);
        assert_eq!(exact.assignments, kernels().kmeans_labels(&exact.codebook, rows.into()).unwrap().value);
        assert!(own.inertia > exact.inertia);
        assert!(
            (0..3_000)
                .step_by(4)
                .all(|weightless| own.assignments[weightless] == exact.assignments[weightless])
        );

        let mut distances = vec![0.0; 3_000 * 90];
        kernels().kmeans_transform(&own.codebook, rows.into(), &mut distances).unwrap();
        for found in [own, exact] {
            let term = |row: usize| {
                f64::from(weights[row]) * distances[row * 90 + found.assignments[row] as usize].powi(2)
            };
            let inertia: f64 = (0..3_000).map(term).sum();
            assert!((found.inertia / inertia - 1.0).abs() < 1e-6, "{} for {inertia}", found.inertia);
        }
    }
}

#[test]
fn the_type_and_the_scale_of_the_rows_change_no_cluster() {
    let value = |row, column| (100.0 * noise(row, column)) as i8;
    let bytes = Vec::from_iter((0..500 * DIM).map(|at| value(at / DIM, at % DIM)));
    let bytes = SearchRows::from(ByteView::new(&bytes, 500, DIM).unwrap());
    for metric in [Metric::L2, Metric::Cosine] {
        let expected = attempt(bytes, &options(20, metric));
        let scaled = |exponent| {
            let table =
                Table::from_fn(500, DIM, |row, column| f32::from(value(row, column)) * 2_f32.powi(exponent));
            attempt(table.view(), &options(20, metric))
        };

        assert_eq!(expected.lloyd, None);
        assert_eq!(scaled(0), expected);
        for exponent in [-110, 120] {
            assert_eq!(scaled(exponent).kmeans.assignments, expected.kmeans.assignments);
        }
    }
}

#[test]
fn seeds_runs_and_rounds_take_effect() {
    let table = Kind::Ordinary.table(1_000, DIM);
    let train = |seed, runs, max_iterations| {
        let mut options = options(16, Metric::L2);
        options.seed = seed;
        options.runs = runs;
        options.max_iterations = max_iterations;
        fit(&kernels(), table.view(), &options, own_labels())
    };

    assert_ne!(train(1, 1, 3), train(2, 1, 3));
    assert!(train(1, 20, 3).inertia < train(1, 1, 3).inertia);
    assert_eq!([0, 3, usize::MAX].map(|limit| train(1, 1, limit).iterations), [0, 3, 12]);
}

#[test]
fn unsuited_calls_give_the_default_clusters_and_a_reason() {
    let centroids = Kind::Noise.table(20, DIM);
    let usual = options(20, Metric::Cosine);
    let mut given = usual;
    given.init = KMeansInit::Given(centroids.view());

    let cases = [
        (Kind::Noise.table(50, DIM), given, LloydReason::GivenCentroids),
        (Kind::Noise.table(50, 31), usual, LloydReason::FewColumns),
        (Kind::Noise.table(25, 8_193), usual, LloydReason::ManyColumns),
        (Kind::Noise.table(50, DIM), options(15, Metric::L2), LloydReason::FewCentroids),
        (Kind::Noise.table(0, DIM), usual, LloydReason::FewDistinctRows),
        (Table::from_fn(50, DIM, |row, column| noise(row % 20, column)), usual, LloydReason::FewDistinctRows),
        (Table::from_fn(50, DIM, |_, _| 0.0), usual, LloydReason::FewDistinctRows),
    ];
    for (table, options, reason) in cases {
        let found = attempt(table.view(), &options);
        assert_eq!(found.lloyd, Some(reason));
        assert_eq!(found.kmeans, kernels().kmeans_fit(table.view().into(), &options).unwrap().value);
    }
}

#[test]
fn bad_options_get_the_errors_of_the_default_method() {
    let table = Kind::Noise.table(50, DIM);
    let mut too_few_weights = options(20, Metric::L2);
    too_few_weights.weights = Some(&[1.0]);
    for options in [options(20, Metric::Dot), too_few_weights] {
        let error = kernels().kmeans_local(table.view().into(), &options, own_labels()).unwrap_err();
        assert_eq!(error, kernels().kmeans_fit(table.view().into(), &options).unwrap_err());
    }
}

#[test]
fn progress_only_rises_and_a_call_can_be_cancelled_at_any_point() {
    let table = Kind::Noise.table(10_000, DIM);
    let options = options(500, Metric::L2);
    for fraction in [0.01, 0.1, 0.3, 0.7, 0.8] {
        let control = Control::new();
        let kernels = kernels().with_control(&control);
        let outcome = thread::scope(|scope| {
            let running = scope
                .spawn(|| kernels.kmeans_local(table.view().into(), &options, LocalKMeansOptions::default()));
            let mut reached = 0.0;
            while reached < fraction && !running.is_finished() {
                let now = control.progress().fraction();
                assert!(now >= reached, "{now} after {reached}");
                reached = now;
                thread::yield_now();
            }
            control.cancel();
            running.join().unwrap()
        });
        match outcome {
            Ok(_) => assert!(control.progress().fraction() >= 1.0),
            Err(error) => assert_eq!(error, KernelError::Cancelled),
        }
    }
}
