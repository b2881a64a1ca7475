//! Codebook lookup with the device's candidates: the oracle's entries and scores.

use std::sync::Arc;

use proptest::prelude::*;
use tensor_kernels::{Codebook, ConsensusCodebook, DeltaBatch, Fallback, Kernels, Metric};

use crate::rows::{awkward, bytes, deltas, floats, view};
use crate::{by_gpu, kernels, open, options, shared};

const METRICS: [Metric; 3] = [Metric::Dot, Metric::Cosine, Metric::L2];

fn check(gpu: &Kernels, entries: &[f32], rows: &[f32], dim: usize) {
    for metric in METRICS {
        let book = Codebook::new(metric, entries.len() / dim, dim, entries.to_vec()).unwrap();
        let ask = |kernels: &Kernels| kernels.quantize(&book, view(rows, dim)).unwrap();
        assert_eq!(by_gpu(ask(gpu)), ask(&Kernels::scalar().unwrap()).value, "{metric:?}, {dim} dimensions");
    }
}

fn check_deltas(gpu: &Kernels, book: &ConsensusCodebook, deltas: &DeltaBatch) {
    for metric in METRICS {
        let ask = |kernels: &Kernels| kernels.quantize_deltas(book, deltas, metric).unwrap();
        assert_eq!(by_gpu(ask(gpu)), ask(&Kernels::scalar().unwrap()).value, "{metric:?}");
    }
}

#[test]
fn f32_rows_of_every_shape_and_length() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (rows, entries, dim) in [(1, 1, 1), (200, 130, 2), (63, 64, 65), (65, 5, 384)] {
        let length = |at: usize| [1.0, 1e-3, 30.0, 0.0, 1.0, 1e25, 1e-25][at / dim % 7];
        let rows: Vec<f32> = (0..).zip(floats(rows * dim, 1)).map(|(at, x)| x * length(at)).collect();
        check(&gpu, &floats(entries * dim, 2), &rows, dim);
    }
}

#[test]
fn equal_entries_go_to_the_lowest_however_many_they_are() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    // Two copies fit a list, and a hundred take a second scan.
    for (distinct, copies) in [(35, 2), (3, 100)] {
        check(&gpu, &floats(distinct * 4, 3).repeat(copies), &floats(70 * 4, 4), 4);
    }
}

#[test]
fn deltas_of_every_shape_and_exponent() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (rows, entries, dim, filled, exponent) in
        [(1, 4, 384, 10, -7), (130, 70, 17, 60, -7), (65, 130, 3, 50, -64), (20, 9, 130, 2, 16)]
    {
        let codes = bytes(entries, dim as usize, 5).into_iter().map(|code| code.max(-127)).collect();
        let book = ConsensusCodebook::new(dim, exponent, codes, 1).unwrap();
        check_deltas(&gpu, &book, &deltas(rows, dim, filled, 6));
    }
}

#[test]
fn most_rows_get_a_short_list_even_far_from_the_origin() {
    let Some(device) = open(options()).map(Arc::new) else { return };
    let gpu = kernels(Arc::clone(&device));
    check(&gpu, &floats(9, 1), &floats(9, 2), 3);
    for (metric, offset) in [(Metric::Dot, 0.0), (Metric::Cosine, 0.0), (Metric::L2, 1_000.0)] {
        let moved = |values: Vec<f32>| values.into_iter().map(|x| x + offset).collect::<Vec<_>>();
        let book = Codebook::new(metric, 100, 32, moved(floats(100 * 32, 7))).unwrap();
        let rows = moved(floats(192 * 32, 8));
        let ask = |kernels: &Kernels| kernels.quantize(&book, view(&rows, 32)).unwrap();
        let before = device.list_counts().candidates;
        assert_eq!(by_gpu(ask(&gpu)), ask(&Kernels::scalar().unwrap()).value);
        let candidates = device.list_counts().candidates - before;
        assert!((192..220).contains(&candidates), "{metric:?}: {candidates}");
    }
}

#[test]
fn shapes_beyond_the_limits_are_for_the_cpu() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (entries, dim, reason) in [(0, 3, Fallback::TooFew), (1, 65_537, Fallback::TooWide)] {
        let book = Codebook::new(Metric::Dot, entries, dim, vec![1.0; entries * dim]).unwrap();
        assert_eq!(gpu.quantize(&book, view(&vec![1.0; dim], dim)).unwrap().info.fallback, Some(reason));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]
    #[test]
    fn awkward_values(values in prop::collection::vec(awkward(), 240), dim in 1usize..5, entries in 1usize..12) {
        if let Some(gpu) = shared() {
            let (entries, rows) = values.split_at(entries * dim);
            check(&kernels(gpu), entries, rows, dim);
        }
    }
}
