//! The options of `kmeans_fit`, on every level and kind of rows.

use std::assert_matches;

use half::f16;

use super::draws::Draws;
use super::*;
use crate::api::Kernels;
use crate::exact::nearest::squared_distance;
use crate::platform::cpu_level::CpuLevel;
use crate::run::Threads;
use crate::types::{Codebook, Control, DenseView, HalfView, KernelError, Metric, SparseBatch};

const DIM: usize = 6;

fn view(data: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(data, data.len() / dim, dim).unwrap()
}

fn sparse(rows: DenseView<'_>) -> SparseBatch<'static> {
    let indptr = (0..=rows.rows()).map(|row| row * rows.dim()).collect();
    let columns = rows.iter().flat_map(|_| 0..rows.dim() as u32).collect();
    SparseBatch::from_unsorted(rows.dim() as u32, indptr, columns, rows.iter().flatten().copied().collect())
        .unwrap()
}

/// Small integers, most of them zero: many ties, duplicates and zero rows.
fn grid(rows: usize) -> Vec<f32> {
    let mut draws = Draws::new(3);
    (0..rows * DIM).map(|_| [0.0, 0.0, 0.0, 0.0, 1.0, -1.0, 3.0][draws.below(7) as usize]).collect()
}

fn close(a: f64, b: f64) -> bool {
    (a - b).abs() <= 1e-12 * a.max(b)
}

/// The reference's result, after checking that every level, sparse rows and `kmeans_predict` agree with it.
fn fitted(rows: DenseView<'_>, options: &KMeansFitOptions<'_>) -> KMeans {
    let expected = Kernels::scalar().unwrap().kmeans_fit(rows.into(), options).unwrap().value;
    for (isa, threads) in CpuLevel::available().into_iter().skip(1).zip([3, 1].into_iter().cycle()) {
        let kernels = Kernels::at_level(isa, Threads::from_count(threads)).unwrap();
        assert_eq!(kernels.kmeans_fit(rows.into(), options).unwrap().value, expected, "{isa}");
    }
    let kernels = Kernels::detect().unwrap();
    let batch = sparse(rows);
    let found = kernels.kmeans_fit((&batch).into(), options).unwrap().value;
    assert!(close(found.inertia, expected.inertia), "{} {}", found.inertia, expected.inertia);
    assert_eq!(KMeans { inertia: expected.inertia, ..found }, expected, "sparse");
    for rows in [rows.into(), (&batch).into()] {
        let found = kernels.kmeans_predict(&expected.codebook, rows).unwrap().value;
        assert_eq!(found.assignments, expected.assignments);
        assert_eq!(kernels.kmeans_labels(&expected.codebook, rows).unwrap().value, expected.assignments);
        let terms = found.squared_distances.iter().enumerate();
        let inertia = terms.map(|(row, square)| fit::weight_of(options.weights, row) * square).sum();
        assert!(close(inertia, expected.inertia), "{inertia} {}", expected.inertia);
    }
    expected
}

#[test]
fn every_level_and_kind_of_rows_gives_the_same_clusters() {
    let data = grid(70);
    let weights: Vec<f32> = (0..70u8).map(|row| f32::from(row % 4) / 2.0).collect();
    let halves: Vec<f16> = data.iter().copied().map(f16::from_f32).collect();
    let rows = view(&data, DIM);
    let kernels = Kernels::detect().unwrap();
    for metric in [Metric::L2, Metric::Cosine] {
        let plain = KMeansOptions { k: 5, metric, ..KMeansOptions::default() };
        assert_eq!(fitted(rows, &(&plain).into()), kernels.kmeans(rows, &plain).unwrap().value);
        for init in [KMeansInit::PlusPlus, KMeansInit::Random] {
            let options = KMeansFitOptions { init, weights: Some(&weights), ..(&plain).into() };
            let from_halves = kernels.kmeans_fit(HalfView::f16(&halves, 70, DIM).unwrap().into(), &options);
            assert_eq!(fitted(rows, &options), from_halves.unwrap().value);
        }
    }
    // More than one task of rows.
    fitted(view(&grid(200), 1), &KMeansFitOptions::new(3));
}

#[test]
fn a_weight_counts_like_copies_of_the_row() {
    let data = grid(40);
    let weights: Vec<f32> = (0..40u8).map(|row| f32::from(row % 3)).collect();
    let copies: Vec<f32> = data.chunks(DIM).enumerate().flat_map(|(row, x)| x.repeat(row % 3)).collect();
    let options =
        KMeansFitOptions { init: KMeansInit::Given(view(&data[..3 * DIM], DIM)), ..KMeansFitOptions::new(3) };
    let weighted = fitted(view(&data, DIM), &KMeansFitOptions { weights: Some(&weights), ..options });
    let copied = fitted(view(&copies, DIM), &options);
    assert_eq!(weighted.codebook, copied.codebook);
    assert!(close(weighted.inertia, copied.inertia));
}

#[test]
fn first_centroids_follow_the_weights() {
    let kernels = Kernels::scalar().unwrap();
    let weights = [1e-12, 0.0, 1.0, 1e-12, 1.0];
    for (seed, init) in (0..20).zip([KMeansInit::PlusPlus, KMeansInit::Random].into_iter().cycle()) {
        let options = KMeansFitOptions {
            seed,
            init,
            weights: Some(&weights),
            max_iterations: 0,
            ..KMeansFitOptions::new(2)
        };
        let found =
            kernels.kmeans_fit(view(&[90.0, 1e9, 1.0, -70.0, 2.0], 1).into(), &options).unwrap().value;
        assert_matches!(found.codebook.centroids(), [1.0, 2.0] | [2.0, 1.0], "{found:?}");
    }
}

#[test]
fn more_runs_lower_the_inertia_and_a_tolerance_ends_a_run_early() {
    let data = grid(100);
    let kernels = Kernels::detect().unwrap();
    let fit = |runs, tolerance| {
        let options =
            KMeansFitOptions { runs, tolerance, init: KMeansInit::Random, ..KMeansFitOptions::new(6) };
        kernels.kmeans_fit(view(&data, DIM).into(), &options).unwrap().value.inertia
    };
    let inertias = [1, 2, 4, 8].map(|runs| fit(runs, 0.0));
    assert!(inertias.is_sorted_by(|a, b| a >= b) && inertias[3] < inertias[0], "{inertias:?}");

    // The variance is 5, and the first iteration moves the centroids from 0 and 2 to 0 and 4.
    let iterations = |tolerance| {
        let init = KMeansInit::Given(view(&[0.0, 2.0], 1));
        let options = KMeansFitOptions { tolerance, init, ..KMeansFitOptions::new(2) };
        let found = fitted(view(&[0.0, 2.0, 4.0, 6.0], 1), &options);
        assert!(found.converged);
        found.iterations
    };
    assert_eq!([0.0, 0.79, 0.81].map(iterations), [2, 2, 1]);
}

#[test]
fn rows_of_one_direction_converge() {
    let options = KMeansOptions { k: 2, ..KMeansOptions::default() };
    let kernels = Kernels::detect().unwrap();
    let found = kernels.kmeans(view(&[6.2, 12.4, 18.6, 5.8, 11.6, 17.4], 3), &options).unwrap().value;
    assert!(found.converged && found.iterations < 5, "{found:?}");
    let mut draws = Draws::new(1);
    for seed in 0..100 {
        let direction = [draws.unit(), draws.unit(), draws.unit()];
        let lengths = (0..12).map(|_| 1.0 + draws.unit());
        let data: Vec<f32> = lengths.flat_map(|length| direction.map(|x| (x * length) as f32)).collect();
        let found = kernels.kmeans(view(&data, 3), &KMeansOptions { k: 5, seed, ..options }).unwrap().value;
        assert!(found.converged, "{data:?}");
        assert!((0..found.codebook.len() as u32).all(|id| found.assignments.contains(&id)));
    }
}

#[test]
fn given_centroids_keep_their_numbers_however_far_they_are() {
    let given = [f32::MAX, -1e30, 1e20, 2e20];
    let options = KMeansFitOptions { init: KMeansInit::Given(view(&given, 1)), ..KMeansFitOptions::new(4) };
    let rows = view(&[1e-9, 2e-9], 1);
    assert_eq!(fitted(rows, &KMeansFitOptions { max_iterations: 0, ..options }).assignments, [2, 2]);
}

#[test]
fn transform_gives_every_distance_even_beside_a_large_common_column() {
    let data = [1e9, 0.0, 0.0, 0.0, 3.0, 4.0];
    let centroids = vec![1e9, 1.0, 0.0, 0.0, 0.0, 0.0];
    let book = Codebook::new(Metric::L2, 2, 3, centroids.clone()).unwrap();
    let expected = data.chunks(3).flat_map(|x| centroids.chunks(3).map(|c| squared_distance(x, c).sqrt()));
    for rows in [view(&data, 3).into(), (&sparse(view(&data, 3))).into()] {
        let mut out = [0.0; 4];
        Kernels::detect().unwrap().kmeans_transform(&book, rows, &mut out).unwrap();
        assert!(expected.clone().zip(out).all(|(a, b)| close(a, b)), "{out:?}");
    }
}

#[test]
fn invalid_options_are_refused() {
    let kernels = Kernels::scalar().unwrap();
    let rows = view(&[1.0, 2.0], 1);
    let base = KMeansFitOptions::new(1);
    let given = |data, dim| KMeansFitOptions { init: KMeansInit::Given(view(data, dim)), ..base };
    for (options, expected) in [
        (KMeansFitOptions { runs: 0, ..base }, "runs"),
        (KMeansFitOptions { tolerance: f64::NAN, ..base }, "tolerance"),
        (KMeansFitOptions { weights: Some(&[1.0]), ..base }, "length mismatch in weights"),
        (KMeansFitOptions { weights: Some(&[1.0, -1.0]), ..base }, "row 1 has -1"),
        (KMeansFitOptions { weights: Some(&[0.0, 0.0]), ..base }, "all are zero"),
        (KMeansFitOptions { metric: Metric::Dot, ..base }, "not defined"),
        (KMeansFitOptions { metric: Metric::Cosine, ..given(&[0.0], 1) }, "centroid 0 is zero"),
        (given(&[1.0, 2.0], 1), "2 were given"),
        (given(&[1.0, 2.0], 2), "dimension mismatch"),
    ] {
        let error = kernels.kmeans_fit(rows.into(), &options).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let wide = SparseBatch::view(1 << 30, &[0, 1], &[5], &[1.0]).unwrap();
    assert_matches!(kernels.kmeans_fit((&wide).into(), &base), Err(KernelError::TooLarge { .. }));
}

#[test]
fn training_reports_progress_and_can_be_cancelled() {
    let data = grid(100);
    let control = Control::new();
    let kernels = Kernels::detect().unwrap().with_control(&control);
    let endless = KMeansFitOptions { runs: 1 << 40, ..KMeansFitOptions::new(4) };
    std::thread::scope(|scope| {
        let run = scope.spawn(|| kernels.kmeans_fit(view(&data, DIM).into(), &endless));
        while control.progress().done == 0 && !run.is_finished() {
            std::thread::yield_now();
        }
        control.cancel();
        assert_eq!(run.join().unwrap(), Err(KernelError::Cancelled));
    });
}

#[test]
fn seeding_on_a_sample_agrees_and_finds_a_rare_row_when_it_must() {
    let sampled =
        |k| KMeansFitOptions { init: KMeansInit::Sampled, max_iterations: 0, ..KMeansFitOptions::new(k) };
    let on_all = |k| KMeansFitOptions { init: KMeansInit::PlusPlus, ..sampled(k) };
    let data = grid(600);
    let rows = view(&data, DIM);
    let first = fitted(rows, &sampled(8));
    assert_eq!(first.codebook.len(), 8);
    assert_ne!(first, fitted(rows, &on_all(8)));
    assert_eq!(fitted(rows, &sampled(40)), fitted(rows, &on_all(40)), "the sample would be all rows");
    assert!(fitted(rows, &KMeansFitOptions { runs: 6, ..sampled(8) }).inertia <= first.inertia);

    let mut copies = vec![1.0; 5_000 * DIM];
    copies[4_321 * DIM] = 9.0;
    assert_eq!(fitted(view(&copies, DIM), &sampled(2)).codebook.len(), 2);
}
