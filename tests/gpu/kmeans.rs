//! k-means on codes and on f32 rows with the device's assignments: the oracle's codebooks.

use std::assert_matches;
use std::sync::{Arc, OnceLock};

use proptest::prelude::*;
use tensor_kernels::gpu::Options;
use tensor_kernels::{
    Codebook, Control, Fallback, HalfKind, KMeansCodesOptions, KMeansFitOptions, KMeansInit, KMeansOptions,
    KernelError, Kernels, Metric,
};

use crate::rows::{floats, scattered, view};
use crate::{by_gpu, kernels, open, options, shared};

fn training(k: usize) -> KMeansCodesOptions {
    KMeansCodesOptions { k, max_iterations: 5, seed: 3, exponent: -4, epoch: 1 }
}

fn check(gpu: &Kernels, codes: &[i8], dim: u32, options: &KMeansCodesOptions) {
    let train = |kernels: &Kernels| kernels.kmeans_codes(codes, dim, options).unwrap();
    assert_eq!(by_gpu(train(gpu)), train(&Kernels::scalar().unwrap()).value);
}

/// Codes of all magnitudes, the extreme ones often.
fn codes(count: usize, seed: u32) -> Vec<i8> {
    let mut draw = scattered(seed);
    let code = |drawn: u32| match drawn % 5 {
        0 => 127,
        1 => -127,
        _ => (drawn >> 8).to_le_bytes()[0].cast_signed().max(-127),
    };
    (0..count).map(|_| code(draw())).collect()
}

#[test]
fn seeding_on_a_fast_device_stays_far_below_the_command_buffers_that_metal_allows() {
    // Metal loses the device at 4,096 command buffers of all threads. A pass makes two, and a call has two submissions in
    // flight, so this leaves room for eight calls. A join has that many passes, one for each region.
    const MAX_PASSES: u64 = 4_096 / (2 * 2 * 8);
    let Some(gpu) = open(Options { work: Some(1 << 34), ..options() }) else { return };
    let gpu = Arc::new(gpu);

    let options = KMeansCodesOptions { max_iterations: 1, ..training(700) };
    check(&kernels(Arc::clone(&gpu)), &codes(800 * 8, 1), 8, &options);
    assert!((1..=MAX_PASSES).contains(&gpu.most_passes()), "{} passes", gpu.most_passes());
}

#[test]
fn codes_of_every_shape() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (rows, dim, k) in [
        (1, 1, 1),
        (2, 3, 2),
        (63, 64, 5),
        (64, 65, 64),
        (65, 4, 65),
        (200, 384, 66),
        (300, 31, 130),
        (129, 1_100, 3),
    ] {
        check(&gpu, &codes(rows * dim, 1), dim as u32, &training(k));
    }
}

#[test]
fn the_greatest_distances_fit() {
    let Some(gpu) = shared() else { return };
    let dim = 65_536;
    let mut codes = vec![127i8; 3 * dim];
    codes[dim..2 * dim].fill(-127);
    codes[2 * dim..2 * dim + 9].fill(3);
    check(&kernels(gpu), &codes, dim as u32, &training(2));
}

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn rows_in_many_parts() {
    // A tile a submission, or one a buffer, which is less than a span.
    for options in [Options { work: Some(1), ..options() }, Options { buffer_bytes: 1, ..options() }] {
        let Some(gpu) = open(options) else { return };
        check(&kernels(Arc::new(gpu)), &codes(700 * 10, 4), 10, &training(7));
    }
}

#[test]
fn what_is_wrong_is_for_the_cpu_to_say() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    assert!(gpu.kmeans_codes(&[-128, 1], 1, &training(1)).is_err());
    let run = gpu.kmeans_codes(&[], 3, &training(4)).unwrap();
    assert_eq!(run.info.fallback, Some(Fallback::TooFew));
}

#[test]
fn f32_rows_with_zeros_duplicates_and_an_outlier() {
    let Some(gpu) = shared() else { return };
    let (gpu, oracle) = (kernels(gpu), Kernels::scalar().unwrap());
    for (rows, dim, k, outlier) in [(1, 1, 1, 1.0), (70, 2, 70, 1.0), (200, 33, 66, 1.0), (150, 9, 20, 1e6)] {
        let mut values = floats(rows * dim, 5);
        values[0] *= outlier;
        if rows > 9 {
            values[3 * dim..4 * dim].fill(0.0);
            values.copy_within(4 * dim..6 * dim, 6 * dim);
        }
        for metric in [Metric::L2, Metric::Cosine] {
            let options = KMeansOptions { k, max_iterations: 4, seed: 3, metric };
            let train = |kernels: &Kernels| kernels.kmeans(view(&values, dim), &options).unwrap();
            assert_eq!(by_gpu(train(&gpu)), train(&oracle).value, "{rows} × {dim} by {metric:?}");
        }
    }
}

#[test]
fn f32_and_f16_rows_with_every_option() {
    let Some(gpu) = shared() else { return };
    let (gpu, oracle) = (kernels(gpu), Kernels::scalar().unwrap());
    let (values, given) = (floats(130 * 6, 1), floats(5 * 6, 2));
    let halves = oracle.half_narrow(view(&values, 6), HalfKind::F16).unwrap().value;
    let weights: Vec<f32> = (0..130u8).map(|row| f32::from(row % 4)).collect();
    for init in [KMeansInit::PlusPlus, KMeansInit::Random, KMeansInit::Given(view(&given, 6))] {
        for (rows, metric) in [(view(&values, 6).into(), Metric::L2), (halves.view().into(), Metric::Cosine)]
        {
            let mut options = KMeansFitOptions::new(5);
            (options.init, options.metric, options.weights) = (init, metric, Some(&weights[..]));
            (options.runs, options.tolerance, options.max_iterations) = (2, 1e-3, 4);
            let train = |kernels: &Kernels| kernels.kmeans_fit(rows, &options).unwrap();
            assert_eq!(by_gpu(train(&gpu)), train(&oracle).value, "{init:?} by {metric:?}");
        }
    }
    let by_dot = KMeansOptions { k: 2, metric: Metric::Dot, ..KMeansOptions::default() };
    assert_matches!(gpu.kmeans(view(&values, 6), &by_dot), Err(KernelError::UnsupportedMetric { .. }));
}

#[test]
fn f32_rows_in_many_parts_and_cancelled_between_them() {
    let to_cancel = Arc::new(OnceLock::<Control>::new());
    let armed = Arc::clone(&to_cancel);
    let cancel = move |_: &mut Vec<Vec<u32>>| armed.get().into_iter().for_each(Control::cancel);
    let Some(gpu) = open(Options { work: Some(1), tamper: Some(Arc::new(cancel)), ..options() }) else {
        return;
    };
    let (gpu, values) = (kernels(Arc::new(gpu)), floats(300 * 10, 4));
    let options = KMeansOptions { k: 40, max_iterations: 3, seed: 1, metric: Metric::L2 };
    let train = |kernels: &Kernels| kernels.kmeans(view(&values, 10), &options);
    let expected = train(&Kernels::scalar().unwrap()).unwrap().value;
    assert_eq!(by_gpu(train(&gpu).unwrap()), expected);

    let watched = gpu.with_control(to_cancel.get_or_init(Control::new));
    assert_eq!(train(&watched), Err(KernelError::Cancelled));
    assert_eq!(by_gpu(train(&gpu).unwrap()), expected, "cancelling is no fault");
}

#[test]
fn rows_of_every_type_are_labelled() {
    const DIM: usize = 9;

    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    let oracle = Kernels::scalar().unwrap();
    let values = crate::search::values(150, DIM, 1);
    let halves = oracle.half_narrow(view(&values, DIM), HalfKind::Bf16).unwrap().value;
    for metric in [Metric::L2, Metric::Cosine] {
        let book = Codebook::new(metric, 20, DIM, floats(10 * DIM, 2).repeat(2)).unwrap();
        for rows in [view(&values, DIM).into(), halves.view().into()] {
            let expected = oracle.kmeans_predict(&book, rows).unwrap().value;
            assert_eq!(by_gpu(gpu.kmeans_predict(&book, rows).unwrap()), expected, "{metric}");
            assert_eq!(by_gpu(gpu.kmeans_labels(&book, rows).unwrap()), expected.assignments, "{metric}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn the_local_method_takes_its_full_round_and_its_labels_there() {
    const DIM: usize = 64;

    let Some(gpu) = shared() else { return };
    // Rows with a few values each have near centroids in many directions, which only a full round finds.
    let values =
        Vec::from_iter(floats(6_000 * DIM, 1).into_iter().map(|x| if x.abs() > 0.9 { x } else { 0.0 }));
    let mut options = KMeansFitOptions::new(1_500);
    options.max_iterations = 6;
    let train = |kernels: &Kernels| {
        kernels.kmeans_local(view(&values, DIM).into(), &options, Default::default()).unwrap()
    };

    let gpu = kernels(gpu);
    assert!(by_gpu(train(&gpu)) == train(&Kernels::detect().unwrap()).value);
    assert_eq!(gpu.asked(), [(("kmeans", None), 2)].into());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    #[ignore = "slow tier"]
    fn ties_go_to_the_lowest(codes in prop::collection::vec(-1i8..=1, 2 * 70), k in 1usize..70) {
        if let Some(gpu) = shared() {
            check(&kernels(gpu), &codes, 2, &training(k));
        }
    }
}
