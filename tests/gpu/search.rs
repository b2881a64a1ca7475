//! Searches on the device: the oracle's neighbours, whatever the shapes and pieces of the corpus.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proptest::prelude::*;
use tensor_kernels::gpu::Options;
use tensor_kernels::{
    ByteView, Control, Decimal, DenseView, Fallback, HalfKind, Int8Mode, KernelError, Kernels, Metric,
    Neighbor, Query, RowMask, SearchOptions, SearchRows, Wanted,
};

use crate::rows::{bytes, floats, scattered, view};
use crate::{by_gpu, kernels, open, options, shared};

pub const METRICS: [Metric; 3] = [Metric::Dot, Metric::Cosine, Metric::L2];
/// Beside the sides of blocks and tiles.
const ROWS: [usize; 8] = [1, 2, 15, 17, 127, 128, 257, 700];
const DIMS: [usize; 8] = [1, 3, 8, 15, 16, 17, 130, 384];

/// Values in −1..1, every fifth row nearly like the one before it, one row of zeros and one far larger than the others.
pub fn values(rows: usize, dim: usize, seed: u32) -> Vec<f32> {
    let mut draw = scattered(seed);
    let mut values: Vec<f32> = Vec::new();
    for row in 0..rows {
        let start = row.saturating_sub(1) * dim;
        let own: Vec<f32> = match row % 50 {
            1 => vec![0.0; dim],
            13 => (0..dim).map(|_| draw() as f32).collect(),
            n if n % 5 == 4 => values[start..start + dim].iter().map(|x| x.next_up()).collect(),
            _ => (0..dim).map(|_| draw() as f32 / 32_768.0 - 1.0).collect(),
        };
        values.extend(own);
    }
    values
}

/// The device's answer, which is the oracle's.
fn check(
    gpu: &Kernels,
    corpus: SearchRows<'_>,
    queries: SearchRows<'_>,
    options: &SearchOptions<'_>,
) -> Vec<Vec<Neighbor>> {
    let ask =
        |kernels: &Kernels| kernels.search_corpus(&kernels.corpus(corpus).value, queries, options).unwrap();
    let found = by_gpu(ask(gpu));
    assert_eq!(found, ask(&Kernels::scalar().unwrap()).value, "{options:?}");
    found
}

fn wanted() -> [Wanted; 5] {
    let within = |ten_thousandths| Wanted::Within(Decimal::from_ten_thousandths(ten_thousandths));
    [Wanted::Top(1), Wanted::Top(10), Wanted::Top(200), within(8_000), within(-5_000)]
}

#[test]
#[ignore = "slow tier"]
fn floats_of_every_shape() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (&rows, &dim) in ROWS.iter().zip(&DIMS).chain(ROWS.iter().rev().zip(&DIMS)) {
        let (data, asked) = (values(rows, dim, 1), values(7, dim, 2));
        let corpus = DenseView::new(&data, rows, dim).unwrap();
        let queries = DenseView::new(&asked, 7, dim).unwrap();
        for metric in METRICS {
            for wanted in wanted() {
                check(&gpu, corpus.into(), queries.into(), &SearchOptions::new(metric, wanted));
            }
        }
    }
}

#[test]
fn rows_with_a_common_mean_or_large_columns() {
    let Some(gpu) = shared() else { return };
    let (gpu, rows, dim) = (kernels(gpu), 200, 40);
    let mut draw = scattered(7);
    for (mean, noise, column) in
        [(100.0, 1.0, 1.0), (3.0, 1.0, 1.0), (0.0, 1.0, 1e3), (1e-20, 1e-22, 1.0), (5.0, 1.0, 1e9)]
    {
        let value = |at: usize| {
            mean + noise * (draw() as f32 / 32_768.0 - 1.0) * if at % dim == 3 { column } else { 1.0 }
        };
        let mut data: Vec<f32> = (0..rows * dim).map(value).collect();
        data[dim..2 * dim].fill(0.0);
        let corpus = DenseView::new(&data, rows, dim).unwrap();
        let queries = DenseView::new(&data[..5 * dim], 5, dim).unwrap();
        // Thresholds that cut through the rows with a mean of 3.
        for (metric, t) in [(Metric::Dot, 3_600_000), (Metric::Cosine, 9_650), (Metric::L2, 51_000)] {
            for wanted in [Wanted::Top(3), Wanted::Within(Decimal::from_ten_thousandths(t))] {
                check(&gpu, corpus.into(), queries.into(), &SearchOptions::new(metric, wanted));
            }
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn bytes_halves_and_masks() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    let (rows, dim) = (300, 70);
    let codes = bytes(rows, dim, 5);
    let signed = ByteView::new(&codes, rows, dim).unwrap();
    let data = values(rows, dim, 6);
    let dense = DenseView::new(&data, rows, dim).unwrap();
    let half = Kernels::scalar().unwrap().half_narrow(dense, HalfKind::Bf16).unwrap().value;
    let mask = RowMask::from_fn(rows, |row| row % 3 == 1);
    for metric in METRICS {
        for wanted in wanted() {
            let options = SearchOptions::new(metric, wanted);
            for options in [options, options.only(&mask)] {
                check(&gpu, signed.into(), signed.into(), &options);
                check(&gpu, signed.into(), dense.into(), &options);
                check(&gpu, half.view().into(), signed.into(), &options);
                check(&gpu, dense.into(), half.view().into(), &options);
            }
        }
    }
    let nothing = RowMask::none(rows);
    let options = SearchOptions::new(Metric::Dot, Wanted::Top(3)).only(&nothing);
    assert!(check(&gpu, signed.into(), signed.into(), &options).iter().all(Vec::is_empty));
}

#[test]
fn uint8_and_codes_with_offsets_are_searched_as_their_values() {
    const COUNT: usize = 70;
    const DIM: usize = 40;

    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    let bits: Vec<u8> = bytes(COUNT, DIM, 5).into_iter().map(i8::cast_unsigned).collect();
    let unsigned = ByteView::unsigned(&bits, COUNT, DIM).unwrap().into();
    let data = values(COUNT, DIM, 6);
    let dense = DenseView::new(&data, COUNT, DIM).unwrap();
    let quantized = Kernels::scalar().unwrap().int8_quantize(dense, Int8Mode::MinMax).value;
    let quantized = quantized.view().unwrap().into();

    for metric in METRICS {
        let options = SearchOptions::new(metric, Wanted::Top(3));
        check(&gpu, unsigned, quantized, &options);
        check(&gpu, quantized, unsigned, &options);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_corpus_in_parts_is_searched_again_and_by_many_queries() {
    // One tile in each submission.
    let Some(gpu) = open(Options { work: Some(1), ..options() }) else { return };
    let gpu = kernels(Arc::new(gpu));
    let (data, asked) = (values(900, 20, 3), values(300, 20, 4));
    let corpus = DenseView::new(&data, 900, 20).unwrap();
    let queries = DenseView::new(&asked, 300, 20).unwrap();
    let oracle = Kernels::scalar().unwrap();
    let packed = gpu.corpus(corpus).value;
    for metric in METRICS.into_iter().chain(METRICS) {
        let options = SearchOptions::new(metric, Wanted::Top(5));
        let expected = oracle.search(corpus, queries, metric, Wanted::Top(5)).unwrap().value;
        assert_eq!(by_gpu(gpu.search_corpus(&packed, queries, &options).unwrap()), expected);
    }
}

#[test]
fn many_short_rows() {
    let Some(gpu) = shared() else { return };
    let (rows, dim) = (66_000, 3);
    let (data, asked) = (values(rows, dim, 8), values(3, dim, 9));
    let corpus = DenseView::new(&data, rows, dim).unwrap();
    let queries = DenseView::new(&asked, 3, dim).unwrap();
    for metric in METRICS {
        let options = SearchOptions::new(metric, Wanted::Top(20));
        check(&kernels(Arc::clone(&gpu)), corpus.into(), queries.into(), &options);
    }
}

#[test]
fn more_rows_than_a_list_has_room_for_are_left_to_the_cpu_query_by_query() {
    let Some(gpu) = shared() else { return };
    // So many rows are the same, which fit the list of a second attempt or not. The second query is far from them.
    for same in [1_000, 9_000] {
        let mut data = vec![1.0f32; same as usize * 4];
        data.extend([0.0, 0.0, 0.0, -9.0, 0.0, 0.0, 0.0, -8.0]);
        let (queries, options) = (
            view(&[1.0, 1.0, 1.0, 1.0, 0.0, 0.0, 0.0, -1.0], 4),
            SearchOptions::new(Metric::Dot, Wanted::Top(2)),
        );
        let found = check(&kernels(Arc::clone(&gpu)), view(&data, 4).into(), queries.into(), &options);
        let rows: Vec<Vec<u32>> =
            found.iter().map(|found| found.iter().map(|near| near.row).collect()).collect();
        assert_eq!(rows, [[0, 1], [same, same + 1]]);
    }
}

#[test]
fn both_scans_take_any_number_of_queries() {
    let Some(gpu) = shared() else { return };
    let (gpu, data, mask) = (kernels(gpu), floats(1_100 * 70, 1), RowMask::from_fn(1_100, |row| row % 3 > 0));
    for (queries, metric) in [1, 4, 5, 16, 17, 129].into_iter().zip(METRICS.into_iter().cycle()) {
        let options = SearchOptions::new(metric, Wanted::Top(3)).only(&mask);
        check(&gpu, view(&data, 70).into(), view(&data[..queries * 70], 70).into(), &options);
    }
}

#[test]
fn a_corpus_that_exceeds_the_memory_is_searched_in_pieces() {
    let Some(gpu) = open(Options { memory_bytes: 1 << 20, ..options() }) else { return };
    // Each row has a copy in another piece, and the mask leaves the first piece empty.
    let (gpu, data, mask) = (
        kernels(Arc::new(gpu)),
        floats(8_000 * 12, 2).repeat(2),
        RowMask::from_fn(16_000, |row| row > 3_000),
    );
    let (corpus, queries) = (view(&data, 12), view(&data[..64 * 12], 12));
    let within = SearchOptions::new(Metric::Cosine, Wanted::Within(Decimal::from_ten_thousandths(8_000)));
    for options in [
        SearchOptions::new(Metric::Dot, Wanted::Top(3)),
        SearchOptions::new(Metric::L2, Wanted::Top(5)).only(&mask),
        within,
    ] {
        check(&gpu, corpus.into(), queries.into(), &options);
    }
    let few = gpu.search_corpus(&gpu.corpus(corpus).value, view(&data[..12], 12), &within).unwrap();
    assert_eq!(few.info.fallback, Some(Fallback::OutOfMemory));
}

#[test]
fn the_neighbours_of_every_row_are_found_unless_the_call_is_cancelled() {
    let (control, readings) = (Control::new(), Arc::new(AtomicUsize::new(1)));
    let (cancel, count) = (control.clone(), Arc::clone(&readings));
    let tamper = move |_: &mut Vec<Vec<u32>>| {
        if count.fetch_add(1, Relaxed) == 0 {
            cancel.cancel();
        }
    };
    let Some(gpu) = open(Options { tamper: Some(Arc::new(tamper)), ..options() }) else { return };
    let (gpu, data) = (kernels(Arc::new(gpu)).with_control(&control), values(1_000, 10, 3));
    let search =
        |kernels: &Kernels| kernels.search(view(&data, 10), view(&data, 10), Metric::Cosine, Wanted::Top(4));
    assert_eq!(by_gpu(search(&gpu).unwrap()), search(&Kernels::scalar().unwrap()).unwrap().value);
    readings.store(0, Relaxed);
    assert_eq!((search(&gpu).err(), readings.load(Relaxed)), (Some(KernelError::Cancelled), 1));
}

#[test]
fn eight_threads_search_a_corpus_that_none_has_searched_before() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    let data = values(700, 30, 12);
    let corpus = DenseView::new(&data, 700, 30).unwrap();
    let options = SearchOptions::new(Metric::Cosine, Wanted::Top(3));
    let expected = Kernels::scalar().unwrap().search(corpus, corpus, Metric::Cosine, Wanted::Top(3));
    let (packed, expected) = (gpu.corpus(corpus).value, expected.unwrap().value);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                assert_eq!(by_gpu(gpu.search_corpus(&packed, corpus, &options).unwrap()), expected);
            });
        }
    });
}

#[test]
#[ignore = "slow tier"]
fn a_corpus_may_be_searched_by_two_devices() {
    let (Some(first), Some(second)) = (shared(), open(options())) else { return };
    let data = values(200, 9, 3);
    let corpus = DenseView::new(&data, 200, 9).unwrap();
    let options = SearchOptions::new(Metric::L2, Wanted::Top(4));
    let expected =
        Kernels::scalar().unwrap().search(corpus, corpus, Metric::L2, Wanted::Top(4)).unwrap().value;
    let (first, second) = (kernels(first), kernels(Arc::new(second)));
    let packed = first.corpus(corpus).value;
    for kernels in [&first, &second, &first] {
        assert_eq!(by_gpu(kernels.search_corpus(&packed, corpus, &options).unwrap()), expected);
    }
}

#[test]
fn a_threshold_of_any_precision_runs_there_with_or_without_k() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    let cpu = Kernels::scalar().unwrap();
    let (data, asked) = (values(700, 8, 1), values(9, 8, 2));
    let corpus = gpu.corpus(DenseView::new(&data, 700, 8).unwrap()).value;
    let queries = DenseView::new(&asked, 9, 8).unwrap();

    for metric in METRICS {
        for threshold in ["0.4", "1.5", "-0.123456789", "1e-300", "1e300", "-1e300"] {
            let within = Query::new(metric).within(threshold.parse().unwrap());
            for query in [within, within.top(5), within.top(20), within.top(1_024)] {
                let found = by_gpu(gpu.query(&corpus, queries, &query).unwrap());
                assert_eq!(
                    found.nearest,
                    cpu.query(&corpus, queries, &query).unwrap().value.nearest,
                    "{query:?}"
                );
            }
        }
    }
}

#[test]
fn what_the_device_is_not_asked() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    let data = values(1_100, 2, 1);
    let corpus = DenseView::new(&data, 1_100, 2).unwrap();
    let reason =
        |wanted| gpu.search(corpus, view(&data[..64 * 2], 2), Metric::Dot, wanted).unwrap().info.fallback;
    assert_eq!(reason(Wanted::Top(1_025)), Some(Fallback::NoVersion));
    assert_eq!(reason(Wanted::Top(1_024)), None);
    assert_eq!(reason(Wanted::Top(0)), Some(Fallback::TooFew));
    assert_eq!(reason(Wanted::Top(1)), None);
    // Rows that are not kept are not worth packing for few queries.
    let few = DenseView::new(&data[..2], 1, 2).unwrap();
    let run = gpu.search(corpus, few, Metric::Dot, Wanted::Top(1)).unwrap();
    assert_eq!(run.info.fallback, Some(Fallback::TooFew));
    let wide = vec![0.0; 65_537];
    let wide = DenseView::new(&wide, 1, 65_537).unwrap();
    let run = gpu.search(wide, wide, Metric::Dot, Wanted::Top(1)).unwrap();
    assert_eq!(run.info.fallback, Some(Fallback::TooWide));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    #[ignore = "slow tier"]
    fn rows_that_are_nearly_as_near_as_each_other(
        codes in prop::collection::vec(-2i8..=2, 40 * 3),
        scales in prop::collection::vec(prop_oneof![8 => Just(1.0f32), 1 => Just(1e-30), 1 => Just(1e30), 1 => Just(0.5)], 40),
        metric in prop::sample::select(&METRICS[..]), k in 1usize..12, t in -20_000i32..20_000,
    ) {
        if let Some(gpu) = shared() {
            let gpu = kernels(gpu);
            let data: Vec<f32> =
                codes.chunks(3).zip(&scales).flat_map(|(row, &s)| row.iter().map(move |&x| f32::from(x) * s)).collect();
            let corpus = DenseView::new(&data, 40, 3).unwrap();
            let queries = DenseView::new(&data[..9 * 3], 9, 3).unwrap();
            for wanted in [Wanted::Top(k), Wanted::Within(Decimal::from_ten_thousandths(t))] {
                check(&gpu, corpus.into(), queries.into(), &SearchOptions::new(metric, wanted));
            }
        }
    }
}
