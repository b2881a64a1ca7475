//! Tests on a device of what callers cannot see: the length of candidate lists, and damaged resident rows.

use std::assert_matches;

use super::resident::CorpusPart;
use super::*;
use crate::gpu::device::memory::Lease;
use crate::gpu::tests::open;
use crate::platform::isa::Isa;
use crate::types::{DenseView, Metric};

#[test]
fn a_common_mean_and_large_columns_leave_few_candidates() {
    let Some(gpu) = open() else { return };
    let rows = 1_000;
    let dim = 48;
    let level = Level::open(Isa::best()).unwrap();
    let secret = |n: usize| (n as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let noise = |n: usize| (secret((secret(n) ^ secret(n) >> 29) as usize) >> 48) as f32 / 32_768.0 - 1.0;
    let shifted = |n: usize| noise(n) + 100.0;
    let stretched = |n: usize| noise(n) * if n % dim < 2 { 300.0 } else { 1.0 };
    // The unit vectors of stretched rows have tails of very different lengths, and the longest decides what is listed.
    for (value, most) in [(&shifted as &dyn Fn(usize) -> f32, 6), (&stretched, 20)] {
        let data: Vec<f32> = (0..rows * dim).map(value).collect();
        let view = DenseView::new(&data, rows, dim).unwrap();
        let queries = DenseView::new(&data[..8 * dim], 8, dim).unwrap();
        for metric in [Metric::Dot, Metric::Cosine, Metric::L2] {
            let spec = SearchSpec::new(metric, Some(2), None);
            let resident = &ResidentCorpus::of(&gpu, level, &Corpus::unpacked(view), metric).unwrap();
            let scan = DeviceScan::new(&gpu, resident, spec, Limit::Top(2)).unwrap();
            let candidates = scan.candidates(queries.into(), &Vec::from_iter(0..8), || ()).unwrap();
            let listed: usize = candidates
                .iter()
                .map(|listed| listed.as_ref().map_or(rows, |listed| listed.rows.len()))
                .sum();
            assert!(listed <= 8 * most, "{metric:?}: {listed} candidates, over {most} for each of 8 queries");
        }
    }
}

#[test]
fn what_a_device_forgets_of_a_corpus_is_found() {
    let Some(gpu) = open() else { return };
    let data: Vec<f32> = (0..300u16 * 5).map(|n| f32::from(n * 37 % 101) - 50.0).collect();
    let view = DenseView::new(&data, 300, 5).unwrap();
    let queries = DenseView::new(&data[..25], 5, 5).unwrap();
    let level = Level::open(Isa::best()).unwrap();
    let spec = SearchSpec::new(Metric::L2, Some(4), None);
    let offset_of_last = 299 * size_of::<tensor_shaders::tile::Row>() as u64;
    type Buffer = fn(&CorpusPart) -> &Lease;
    let forgotten: [(Buffer, u64, u32); 5] = [
        (|part| &part.infos, offset_of_last, 1),
        (|part| &part.all.words, 4, !(1 << 5)),  // row 37 is there
        (|part| &part.all.words, 4, !(1 << 31)), // and row 63, whose bit is the highest
        // Rows this short are all head, and the heads follow 512 tails of 64 bytes.
        (|part| &part.codes, 512 * 64, 0),
        // The scale of the first row, after five directions of 64 rows.
        (|part| &part.codes, 512 * 64 + 5 * 256, 1),
    ];
    for (buffer, at, word) in forgotten {
        let corpus = Corpus::unpacked(view);
        let ask = || search(&gpu, level, &corpus, queries.into(), spec, Cancellation::NONE);
        ask().unwrap();
        let resident = ResidentCorpus::of(&gpu, level, &corpus, spec.metric).unwrap();
        let buffer = buffer(&resident.parts[0]);
        gpu.checked_queue(|queue| queue.write_buffer(buffer, at, &word.to_ne_bytes())).unwrap();
        assert_matches!(ask(), Err(Fault::Mismatch("the keys of a search")), "byte {at}");
    }
}
