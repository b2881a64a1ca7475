//! Joins of dense rows on the device: the oracle's pairs and scores, in any memory, and also if the device fails halfway.

use std::ops::ControlFlow;
use std::sync::Arc;

use proptest::prelude::*;
use tensor_kernels::gpu::Options;
use tensor_kernels::{
    ByteView, Control, DensePairs, Fallback, HalfKind, KernelError, Kernels, Metric, ThresholdsBuilder,
};

use crate::rows::{bytes, floats, view};
use crate::search::{METRICS, values};
use crate::{by_gpu, kernels, open, options, shared};

fn check(gpu: &Kernels, oracle: &Kernels, pairs: DensePairs<'_>, metric: Metric, threshold: &str) -> usize {
    let join = |kernels: &Kernels| kernels.dense_join(pairs, metric, threshold.parse().unwrap()).unwrap();
    let found = by_gpu(join(gpu));
    assert_eq!(found, join(oracle).value, "{metric}, {threshold}");
    found.len()
}

#[test]
fn rows_of_every_type_and_width() {
    let Some(gpu) = shared() else { return };
    let (gpu, oracle) = (kernels(gpu), Kernels::scalar().unwrap());
    for (rows, dim) in [(9, 1), (65, 5), (130, 67), (20, 16_384)] {
        let (data, codes) = (values(rows, dim, 1), bytes(rows / 2, dim, 2));
        let (dense, signed) = (view(&data, dim), ByteView::new(&codes, rows / 2, dim).unwrap());
        let half = oracle.half_narrow(dense, HalfKind::Bf16).unwrap().value;
        let between =
            [DensePairs::between(half.view(), dense), DensePairs::between(dense, signed)].map(Result::unwrap);
        for metric in METRICS {
            assert!(check(&gpu, &oracle, DensePairs::of(dense), metric, "0.00123") > 0, "{metric}, {dim}");
            for (pairs, threshold) in between.into_iter().zip(["0.999", "-0.1"]) {
                check(&gpu, &oracle, pairs, metric, threshold);
            }
        }
    }
}

#[test]
fn thresholds_that_cut_through_many_pairs() {
    let Some(gpu) = shared() else { return };
    let (gpu, oracle) = (kernels(gpu), Kernels::scalar().unwrap());
    let data: Vec<f32> = floats(400 * 40, 3).iter().map(|x| x + 3.0).collect();
    for (metric, threshold) in [(Metric::Dot, "360"), (Metric::Cosine, "0.965"), (Metric::L2, "5.1")] {
        let found = check(&gpu, &oracle, DensePairs::of(view(&data, 40)), metric, threshold);
        assert!((10_000..70_000).contains(&found), "{metric}: {found}");
    }
}

#[test]
fn conflicts_at_a_high_threshold_take_the_join_with_both_signs() {
    let Some(gpu) = shared() else { return };
    let rows = 2_100;
    let dim = 64;
    let mut data = floats(rows * dim, 5);
    for row in (1..rows).step_by(10) {
        let sign = if row % 20 == 1 { -1.0 } else { 1.0 };
        for at in row * dim..(row + 1) * dim {
            data[at] += sign * data[at - dim];
        }
    }

    let [orthogonal, structural] = ["0.65", "1.0001"].map(|text| text.parse().unwrap());
    let thresholds = ThresholdsBuilder { orthogonal, structural, ..Default::default() }.build().unwrap();
    let [mut found, mut expected] = [(); 2].map(|()| vec![0; rows * (rows - 1) / 2]);
    by_gpu(kernels(gpu).conflict_rules_into(view(&data, dim), None, &thresholds, &mut found).unwrap());
    Kernels::scalar()
        .unwrap()
        .conflict_rules_into(view(&data, dim), None, &thresholds, &mut expected)
        .unwrap();
    assert!(found == expected && [4, 7, 9].iter().all(|rule| found.contains(rule)));
}

#[test]
fn rows_that_exceed_the_memory_go_in_pieces() {
    let Some(gpu) = open(Options { memory_bytes: 4 << 20, ..options() }) else { return };
    // 10 MB in float16.
    let (gpu, data) = (Arc::new(gpu), floats(20_000 * 250, 4));
    let pairs = DensePairs::between(view(&data[19_970 * 250..], 250), view(&data, 250)).unwrap();
    assert!(
        check(&kernels(Arc::clone(&gpu)), &Kernels::detect().unwrap(), pairs, Metric::Cosine, "0.2") > 30
    );
    assert_eq!(gpu.kept_bytes(), 0);
}

#[test]
fn a_stream_can_be_stopped_or_cancelled_and_outlives_the_device() {
    // Small batches, so several chunks.
    let Some(gpu) = open(Options { work: Some(1), ..options() }) else { return };
    let (gpu, data, threshold) = (Arc::new(gpu), values(300, 9, 5), "0.8".parse().unwrap());
    let (kernels, pairs) = (kernels(Arc::clone(&gpu)), DensePairs::of(view(&data, 9)));
    let join = |kernels: &Kernels, after_chunk: &dyn Fn() -> ControlFlow<()>| {
        let mut chunks = Vec::new();
        let run = kernels.dense_join_into(pairs, Metric::Cosine, threshold, &mut |chunk| {
            chunks.push(chunk.to_vec());
            after_chunk()
        });
        (run, chunks)
    };
    let (run, chunks) = join(&kernels, &|| ControlFlow::Break(()));
    assert_eq!((by_gpu(run.unwrap()), chunks.len()), (ControlFlow::Break(()), 1));

    let control = Control::new();
    let (run, chunks) = join(&kernels.with_control(&control), &|| {
        control.cancel();
        ControlFlow::Continue(())
    });
    assert_eq!((run.err(), chunks.len()), (Some(KernelError::Cancelled), 1));

    let (run, chunks) = join(&kernels, &|| {
        gpu.destroy();
        ControlFlow::Continue(())
    });
    assert_eq!(run.unwrap().info.fallback, Some(Fallback::Lost));
    assert_eq!(
        chunks.concat(),
        Kernels::scalar().unwrap().dense_join(pairs, Metric::Cosine, threshold).unwrap().value
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// Small integers give many scores that equal a threshold.
    #[test]
    fn pairs_on_the_threshold(
        codes in prop::collection::vec(-2i8..=2, 50 * 5),
        scales in prop::collection::vec(prop_oneof![150 => Just(1.0f32), 5 => Just(1e-30), 1 => Just(1e30), 5 => Just(0.5)], 50),
        metric in prop::sample::select(&METRICS[..]),
        threshold in prop::sample::select(&["-1", "0", "1e-30", "0.5", "1", "3", "1e30"][..]),
    ) {
        if let Some(gpu) = shared() {
            let data: Vec<f32> = codes.iter().enumerate().map(|(at, &code)| f32::from(code) * scales[at / 5]).collect();
            check(&kernels(gpu), &Kernels::scalar().unwrap(), DensePairs::of(view(&data, 5)), metric, threshold);
        }
    }
}
