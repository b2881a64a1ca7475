//! int8 quantisation on the device: the oracle's codes and scales.

use std::sync::Arc;

use proptest::prelude::*;
use tensor_kernels::gpu::Options;
use tensor_kernels::{DenseView, Fallback, Int8Mode, Int8Rows, Kernels, Selector};

use crate::rows::{awkward, floats, view};
use crate::{by_gpu, kernels, open, options, shared};

fn check(gpu: &Kernels, rows: DenseView<'_>) {
    for mode in [Int8Mode::Symmetric, Int8Mode::MinMax] {
        let expected = Kernels::scalar().unwrap().int8_quantize(rows, mode).value;
        assert_eq!(by_gpu(gpu.int8_quantize(rows, mode)), expected, "{mode:?}");
    }
}

#[test]
fn rows_of_every_shape_and_magnitude() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (rows, dim) in [(1, 1), (300, 3), (2, 1_025), (65, 64)] {
        for (scale, offset) in
            [(1.0, 0.0), (1e-43, 0.0), (1e-38, 1e-38), (f32::MAX, 0.0), (1e-3, -1e3), (0.0, 7.0)]
        {
            let values: Vec<f32> = floats(rows * dim, 1).iter().map(|x| x * scale + offset).collect();
            check(&gpu, view(&values, dim));
        }
    }
    let values = floats(9 * 10, 2);
    check(&gpu, DenseView::with_stride(&values, 9, 7, 10).unwrap());
}

#[test]
fn every_tie_and_its_neighbours() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (least, greatest) in [(-127i16, 127), (0, 255), (-128, 127)] {
        for step in [1.0, 0.1, 3.0, 7e-20] {
            let mut row = vec![f32::from(least) * step; 4];
            for tie in (least..greatest).map(|code| (f32::from(code) + 0.5) * step) {
                // One in each four, so that each is in doubt on its own account.
                row.extend(
                    [tie.next_down(), tie, tie.next_up()]
                        .into_iter()
                        .flat_map(|x| [x, row[0], row[0], row[0]])
                        .collect::<Vec<_>>(),
                );
            }
            row.push(f32::from(greatest) * step);
            check(&gpu, view(&row, row.len()));
        }
    }
}

#[test]
fn rows_in_many_parts_into_a_buffer() {
    let Some(gpu) = open(Options { buffer_bytes: 1_000, ..options() }) else { return };
    let (gpu, values) = (kernels(Arc::new(gpu)), floats(100 * 9, 3));
    let mut out = Int8Rows::zeroed(Int8Mode::MinMax, 100, 9).unwrap();
    by_gpu(gpu.int8_quantize_into(view(&values, 9), &mut out).unwrap());
    assert_eq!(out, Kernels::scalar().unwrap().int8_quantize(view(&values, 9), Int8Mode::MinMax).value);
}

#[test]
fn empty_rows_and_automatic_selection_stay_on_the_cpu() {
    let Some(gpu) = shared() else { return };
    let fallback = |kernels: &Kernels, rows| kernels.int8_quantize(rows, Int8Mode::Symmetric).info.fallback;
    let gpu = kernels(gpu);
    assert_eq!(fallback(&gpu, view(&[], 3)), Some(Fallback::TooFew));
    let automatic = gpu.with_selector(Selector::new("this CPU", None));
    assert_eq!(fallback(&automatic, view(&[1.0; 64], 8)), Some(Fallback::Slower));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]
    #[test]
    fn awkward_values(values in prop::collection::vec(awkward(), 600), dim in 1usize..7) {
        if let Some(gpu) = shared() {
            check(&kernels(gpu), view(&values, dim));
        }
    }
}
