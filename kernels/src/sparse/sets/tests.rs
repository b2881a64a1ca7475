//! Packed rows at every level against the reference backend.

use std::assert_matches;
use std::ops::ControlFlow;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::BitMetric::{Hamming, Jaccard};
use crate::{BitPairs, BitView, Control, CpuLevel, KernelError, Kernels, Threads};

/// Rows of any density from empty to full. A third are copies of earlier ones, with a few bits flipped or none.
fn bytes(rows: usize, width: usize) -> Vec<u8> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut bytes = Vec::new();
    for row in 0..rows {
        if row % 3 == 2 {
            let source = rng.next_u32() as usize % row * width;
            bytes.extend_from_within(source..source + width);
            (0..row % 4).for_each(|bit| bytes[row * width + rng.next_u32() as usize % width] ^= 1 << bit);
        } else {
            let halvings = rng.next_u32() % 12;
            bytes.extend(
                (0..width).map(|_| (0..halvings).fold(u8::MAX, |byte, _| byte & rng.next_u32() as u8)),
            );
        }
    }
    bytes
}

fn assert_agreement<T: PartialEq>(case: &str, call: impl Fn(&Kernels) -> T) {
    let at = |level, threads| call(&Kernels::at_level(level, Threads::from_count(threads)).unwrap());
    let expected = at(CpuLevel::Scalar, 1);
    for (level, threads) in CpuLevel::available().into_iter().skip(1).zip([3, 1].into_iter().cycle()) {
        assert!(at(level, threads) == expected, "{case} at {level}");
    }
}

#[test]
fn searches_agree_for_every_width_and_number_of_queries() {
    let goals = [
        (Hamming, Some(10), ""),
        (Hamming, None, "3.5"),
        (Hamming, Some(1), "-1"),
        (Jaccard, Some(1), ""),
        (Jaccard, Some(70), ""),
        (Jaccard, Some(300), "0.5"),
        (Jaccard, None, "0"),
    ];
    for width in [1, 7, 8, 16, 21, 32, 33, 48, 64, 96, 128, 992, 1_024] {
        let count = if width <= 32 { 1_601 } else { 303 };
        let bytes = bytes(count, width);
        let rows = BitView::new(&bytes, count, width).unwrap();
        for (metric, k, threshold) in goals {
            assert_agreement(&format!("{width} bytes, {metric}, {k:?}, {threshold}"), |kernels| {
                [(count, 15), (count, 50), (9, 50), (0, 2), (9, 0)].map(|(corpus, queries)| {
                    let corpus = rows.slice(0..corpus);
                    let queries = rows.slice(0..queries);
                    kernels.search_bits(corpus, queries, metric, k, threshold.parse().ok()).unwrap().value
                })
            });
        }
    }
}

#[test]
fn a_corpus_of_several_tasks_and_parts_is_merged() {
    let bytes = bytes(70_000, 64);
    let rows = BitView::new(&bytes, 70_000, 64).unwrap();
    for (metric, queries) in [(Hamming, 3), (Jaccard, 3), (Hamming, 40), (Jaccard, 40)] {
        assert_agreement("many rows", |kernels| {
            kernels.search_bits(rows, rows.slice(0..queries), metric, Some(20), None).unwrap().value
        });
    }
}

#[test]
fn counting_goes_on_for_a_row_that_misses_only_the_first_columns() {
    let queries = [[u64::MAX, 0]; 50];
    let mut rows = [[0, u64::MAX << 2]; 300];
    rows[7] = [u64::MAX << 2, 0];
    let [queries, rows] =
        [&queries[..], &rows].map(|rows| BitView::new(bytemuck::cast_slice(rows), rows.len(), 16).unwrap());
    let found = Kernels::detect().unwrap().search_bits(rows, queries, Hamming, None, "2".parse().ok());
    assert_eq!(found.unwrap().value[0], [crate::Neighbor { row: 7, score: 2.0 }]);
}

#[test]
fn joins_agree() {
    let bytes = bytes(1_300, 13);
    let rows = BitView::new(&bytes, 1_300, 13).unwrap();
    let between = |left| BitPairs::between(rows.slice(0..left), rows).unwrap();
    for pairs in [BitPairs::of(rows), BitPairs::of(rows.slice(0..200)), between(0), between(20), between(60)]
    {
        for (metric, threshold) in
            [(Hamming, "0"), (Hamming, "9"), (Jaccard, "0"), (Jaccard, "0.6"), (Jaccard, "1")]
        {
            assert_agreement(&format!("{metric} within {threshold}"), |kernels| {
                [false, true].map(|skip| {
                    kernels
                        .bit_join(pairs.skip_empty_rows(skip), metric, threshold.parse().unwrap())
                        .unwrap()
                        .value
                })
            });
        }
    }
}

#[test]
fn a_control_stops_a_join() {
    let bytes = bytes(2_000, 8);
    let control = Control::new();
    let mut chunks = 0;
    let pairs = BitPairs::of(BitView::new(&bytes, 2_000, 8).unwrap());
    let kernels = Kernels::detect().unwrap();
    let result =
        kernels.with_control(&control).bit_join_into(pairs, Hamming, "2".parse().unwrap(), &mut |_| {
            chunks += 1;
            control.cancel();
            ControlFlow::Continue(())
        });
    assert_eq!((result, chunks), (Err(KernelError::Cancelled), 1));
}

#[test]
fn wrong_shapes_are_refused() {
    let view = |rows, width| BitView::new(&[0; 6], rows, width);
    assert_matches!(view(2, 2), Err(KernelError::LengthMismatch { got: 6, expected: 4, .. }));
    assert_matches!(view(1, 0), Err(KernelError::ZeroDimension));
    assert_matches!(view(0, 1 << 23), Err(KernelError::TooLarge { .. }));
    let found =
        Kernels::detect().unwrap().search_bits(view(2, 3).unwrap(), view(3, 2).unwrap(), Hamming, None, None);
    assert_eq!(
        found.unwrap_err().to_string(),
        "length mismatch in the bytes of a packed row: got 2, expected 3"
    );
}
