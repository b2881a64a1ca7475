//! Dense joins and score matrices against brute force, on every level and on one and three threads.

use std::assert_matches;
use std::ops::ControlFlow;

use crate::{
    Control, DensePairs, DenseView, HalfKind, HalfView, Isa, KernelError, Kernels, Metric, Threads, Wanted,
    f16,
};

const METRICS: [Metric; 3] = [Metric::Dot, Metric::Cosine, Metric::L2];

fn every_backend() -> Vec<Kernels> {
    let on = |isa| [1, 3].map(|threads| Kernels::new(isa, Threads::from_count(threads)).unwrap());
    Isa::available().into_iter().flat_map(on).collect()
}

fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

/// Integers from −2 to 2: many pairs lie exactly on a round threshold, and f64 computes them exactly.
fn integers(count: usize) -> Vec<f32> {
    (0..count).map(|at| (((at * at) as f32).sin() * 2.4).round()).collect()
}

fn joined(kernels: &Kernels, pairs: DensePairs<'_>, metric: Metric, threshold: &str) -> Vec<(usize, usize)> {
    let found = kernels.dense_join(pairs, metric, threshold.parse().unwrap()).unwrap().value;
    found.iter().map(|pair| (pair.left as usize, pair.right as usize)).collect()
}

#[test]
fn pairs_equal_brute_force_also_on_the_threshold() {
    let mut values = integers(70 * 4);
    values[8..12].fill(0.0);
    let rows = view(&values, 4);
    let bits: Vec<u16> = values[..35 * 4].iter().map(|&x| f16::from_f32(x).to_bits()).collect();
    let halves = HalfView::from_bits(HalfKind::F16, &bits, 35, 4).unwrap();
    let dot = |i, j| rows.row(i).iter().zip(rows.row(j)).map(|(&a, &b)| f64::from(a * b)).sum::<f64>();
    let backends = every_backend();
    for (metric, t) in [(Metric::Dot, 8.0), (Metric::Cosine, 0.5), (Metric::Cosine, 0.0), (Metric::L2, 2.0)] {
        let margin = |&(i, j): &(usize, usize)| match metric {
            Metric::Dot => dot(i, j) - t,
            Metric::Cosine => dot(i, j) / (dot(i, i) * dot(j, j)).sqrt().max(1.0) - t,
            Metric::L2 => t * t - (dot(i, i) + dot(j, j) - 2.0 * dot(i, j)),
        };
        let all = (0..70).flat_map(|i| (0..70).map(move |j| (i, j))).filter(|pair| margin(pair) >= 0.0);
        let triangle: Vec<_> = all.clone().filter(|(i, j)| i < j).collect();
        let cross: Vec<_> = all.filter(|&(_, j)| j < 35).collect();
        assert!(triangle.iter().any(|pair| margin(pair) == 0.0), "no pair on {metric} {t}");
        for kernels in &backends {
            let join = |pairs| joined(kernels, pairs, metric, &t.to_string());
            assert_eq!(join(DensePairs::of(rows)), triangle, "{kernels:?}, {metric} {t}");
            assert_eq!(join(DensePairs::between(rows, halves).unwrap()), cross, "{kernels:?}, {metric} {t}");
        }
    }
}

#[test]
fn extreme_magnitudes_and_thresholds_agree_with_the_reference() {
    let backends = every_backend();
    for scales in [[1e-42; 3], [1e38; 3], [1e-30, 1e-30, 1e30], [0.0, 0.0, 1.0]] {
        let values: Vec<f32> =
            integers(36).iter().enumerate().map(|(at, x)| x * scales[at / 3 % 3]).collect();
        let pairs = DensePairs::of(view(&values, 3));
        for metric in METRICS {
            for threshold in ["-1e300", "0", "1e-84", "3e-42", "3e-30", "1", "3e38", "1e76", "1e300"] {
                let join = |kernels: &Kernels| kernels.dense_join(pairs, metric, threshold.parse().unwrap());
                let expected = join(&backends[0]).unwrap().value;
                for kernels in backends.iter().skip(2).step_by(2) {
                    assert_eq!(join(kernels).unwrap().value, expected, "{scales:?}, {metric} {threshold}");
                }
            }
        }
    }
}

#[test]
fn a_sink_or_a_control_stops_the_join() {
    let values = integers(200);
    let control = Control::new();
    let kernels = Kernels::detect().unwrap().with_control(&control);
    let pairs = DensePairs::of(view(&values, 1));
    let zero = "0".parse().unwrap();
    let mut batches = 0;
    let stopped = kernels.dense_join_into(pairs, Metric::L2, zero, &mut |_| {
        batches += 1;
        ControlFlow::Break(())
    });
    assert_eq!((stopped.unwrap().value, batches), (ControlFlow::Break(()), 1));
    assert_eq!(control.progress().total, pairs.count());
    let cancelled = kernels.dense_join_into(pairs, Metric::L2, zero, &mut |_| {
        control.cancel();
        ControlFlow::Continue(())
    });
    assert_eq!(cancelled, Err(KernelError::Cancelled));
}

#[test]
fn the_matrix_holds_the_scores_of_a_search() {
    let mut values: Vec<f32> = (0..67 * 5).map(|at| (at as f32).sin()).collect();
    values[..5].fill(0.0);
    let left = view(&values, 5);
    let right = view(&values[..33 * 5], 5);
    let backends = every_backend();
    for metric in METRICS {
        let mut found = backends[0].search(right, left, metric, Wanted::Top(33)).unwrap().value;
        found.iter_mut().for_each(|neighbors| neighbors.sort_by_key(|neighbor| neighbor.row));
        let expected: Vec<f64> = found.iter().flatten().map(|neighbor| neighbor.score).collect();
        for kernels in &backends {
            assert_eq!(kernels.score_matrix(left, right, metric).unwrap().value, expected, "{kernels:?}");
        }
    }
}

#[test]
fn empty_inputs_give_nothing_and_bad_shapes_are_refused() {
    let kernels = Kernels::detect().unwrap();
    let values = vec![1.0; 40_000];
    let none = view(&[], 3);
    let one = view(&values[..2], 2);
    let many = view(&values, 1);
    for (left, right) in [(none, one), (one, none)] {
        assert_eq!(joined(&kernels, DensePairs::between(left, right).unwrap(), Metric::Dot, "0"), []);
        assert!(kernels.score_matrix(left, right, Metric::Dot).unwrap().value.is_empty());
    }
    assert_eq!(joined(&kernels, DensePairs::of(one), Metric::Dot, "0"), []);
    assert_matches!(DensePairs::between(one, many), Err(KernelError::DimensionMismatch { .. }));
    assert_matches!(kernels.score_matrix(many, many, Metric::L2), Err(KernelError::TooLarge { .. }));
}

#[test]
fn a_matrix_with_itself_has_the_scores_that_it_has_with_a_copy() {
    let values: Vec<f32> = (0..331 * 33).map(|at| libm::sinf(at as f32 * at as f32)).collect();
    let copy = values.clone();
    let [rows, copy] = [&values, &copy].map(|values| DenseView::new(values, 331, 33).unwrap());
    for metric in [Metric::Dot, Metric::Cosine, Metric::L2] {
        let expected = Kernels::scalar().unwrap().score_matrix(rows, copy, metric).unwrap().value;
        assert!(
            Kernels::detect().unwrap().score_matrix(rows, rows, metric).unwrap().value == expected,
            "{metric}"
        );
    }
}
