//! Tests that whole runs, and the running means alone, are bit-identical to the scalar reference.

use super::*;
use crate::coding::tests::samples::{KINDS, Kind, sample, view};
use crate::kmeans::draws::Draws;
use crate::kmeans::{KMeansFitOptions, KMeansInit, fit, reference};

/// The rows by distance, at every level of this machine.
pub(super) fn at_every_level<'a>(
    values: &'a [f32],
    dim: usize,
    weights: Option<&'a [f32]>,
) -> impl Iterator<Item = SimdPoints<'a>> {
    let points = move || DensePoints::new(view(values, dim), Metric::L2).unwrap().weighted(weights);
    Level::all().map(move |level| SimdPoints::new(level, points(), Cancellation::default()))
}

/// Positive weights over thirty powers of ten.
pub(super) fn uneven_weights(rows: usize) -> Vec<f32> {
    sample(Kind::Uniform, 1, rows).iter().map(|x| 1e15f32.powf(x.powi(9))).collect()
}

fn bits(values: &[f32]) -> &[u32] {
    bytemuck::cast_slice(values)
}

/// Every kind of rows meets every variant of the options as `first_variant` goes from 0 to 4.
fn check_runs(count: usize, dim: usize, k: usize, first_variant: usize) {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(3).build().unwrap();
    let weights = uneven_weights(count);
    for (variant, kind) in (first_variant..).zip(KINDS) {
        let values = sample(kind, count, dim);
        let options = KMeansFitOptions {
            max_iterations: 8,
            metric: if variant % 5 >= 3 { Metric::Cosine } else { Metric::L2 },
            weights: (variant % 5 % 2 == 1).then_some(&weights),
            init: if variant % 5 == 2 { KMeansInit::Random } else { KMeansInit::PlusPlus },
            ..KMeansFitOptions::new(k)
        };
        let points =
            || DensePoints::new(view(&values, dim), options.metric).unwrap().weighted(options.weights);
        let expected =
            fit(&reference::dense::ScalarPoints::new(points(), Cancellation::default()), dim, &options, &[])
                .unwrap();
        for level in Level::all() {
            let got = pool
                .install(|| {
                    fit(&SimdPoints::new(level, points(), Cancellation::default()), dim, &options, &[])
                })
                .unwrap();
            let is_same =
                got == expected && bits(got.codebook.centroids()) == bits(expected.codebook.centroids());
            assert!(is_same, "{}, {kind:?}, {count} × {dim}, k = {k}, variant {variant}", level.cpu_level());
        }
    }
}

#[test]
fn runs_have_the_bytes_of_the_scalar_loops() {
    check_runs(1_100, 3, 20, 0);
    check_runs(150, 67, 18, 1);
}

#[test]
#[ignore = "slow tier"]
fn runs_of_every_shape_and_variant_have_those_bytes() {
    for (count, dim, k) in
        [(2_100, 1, 9), (700, 2, 150), (1_030, 17, 18), (1_100, 65, 3), (200, 70, 35), (9, 200, 9)]
    {
        (0..5).for_each(|variant| check_runs(count, dim, k, variant));
    }
}

#[test]
fn running_means_are_those_of_fresh_sums() {
    let count = 400;
    let dim = 40;
    let k = 3;
    let uneven = uneven_weights(count);
    for (kind, metric) in KINDS.into_iter().flat_map(|kind| [(kind, Metric::L2), (kind, Metric::Cosine)]) {
        let mut values = sample(kind, count, dim);
        // This row adds its weight to the mass, and nothing to the sums.
        values[..dim].fill(0.0);
        let one_heavy = Vec::from_iter((0..count).map(|row| if row == 0 { 1e14 } else { 0.3 }));
        // This one has the only values of its second column that count, and passes through all clusters too.
        values[dim + 1] = (values[dim + 1] * 1e12).clamp(f32::MIN, f32::MAX);
        // While this one dominates a cluster, all of the error is in the norm.
        let only_there = |row: usize| if row == 2 { 1e11 } else { 0.3 };
        let along_one_axis = Vec::from_iter((0..count).map(only_there));
        values[2 * dim + 1..3 * dim].fill(0.0);
        for (level, weights) in Level::all().last().into_iter().cycle().zip([
            None,
            Some(&uneven),
            Some(&one_heavy),
            Some(&along_one_axis),
        ]) {
            let points =
                DensePoints::new(view(&values, dim), metric).unwrap().weighted(weights.map(Vec::as_slice));
            let rows = SimdPoints::new(level, points, Cancellation::default());
            let mut means = Means::new(&rows, k);
            let mut draws = Draws::new(1);
            let mut labels = Vec::from_iter((0..count).map(|_| draws.below(3) as u32));
            let mut centroids = vec![1.0; k * dim];
            let mut expected = vec![1.0; k * dim];
            for round in 0..30 {
                means.update(&labels, &mut centroids);
                let clusters = Clusters::group(&labels, k);
                for (id, out) in expected.chunks_mut(dim).enumerate() {
                    rows.points.mean(clusters.members(id), &mut vec![0.0; dim], out);
                }
                assert_eq!(bits(&centroids), bits(&expected), "{kind:?}, {metric}, round {round}");
                for row in [round % 3, 3 + draws.below(397) as u32] {
                    let from = labels[row as usize];
                    let to = (labels[row as usize] + 1) % 3;
                    labels[row as usize] = to;
                    means.record(&[Move { row, from, to }]);
                }
            }
        }
    }
}

#[test]
fn roundings_that_all_go_one_way_are_allowed_for() {
    // Beside the first row, the sum loses the last bit of every other one.
    let mut values = [1.0f32.next_up(); 1_000];
    values[0] = 2f32.powi(31);
    for rows in at_every_level(&values, 1, None) {
        let mut means = Means::new(&rows, 2);
        let mut labels = [0; 1_000];
        let mut centroids = [0.0; 2];
        means.update(&labels, &mut centroids);
        labels[0] = 1;
        means.record(&[Move { row: 0, from: 0, to: 1 }]);
        means.update(&labels, &mut centroids);
        assert_eq!(centroids, [values[1], values[0]]);
    }
}

#[test]
fn a_centroid_stays_when_the_directions_of_its_members_come_to_cancel() {
    let values = [[0.6, 0.8], [-0.6, -0.8]].repeat(41).concat();
    for level in Level::all() {
        let rows = SimdPoints::new(
            level,
            DensePoints::new(view(&values, 2), Metric::Cosine).unwrap(),
            Cancellation::default(),
        );
        let mut means = Means::new(&rows, 2);
        let mut labels = [0; 82];
        let mut centroids = [0.0; 4];
        labels[1] = 1;
        means.update(&labels, &mut centroids);
        means.record(&[Move { row: 1, from: 1, to: 0 }]);
        means.update(&[0; 82], &mut centroids);
        assert_eq!(centroids, [0.6, 0.8, -0.6, -0.8]);
    }
}
