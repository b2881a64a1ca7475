//! Answers of search, k-means, codebook lookup, int8 and Jaccard pairs that were spoiled on the way are found: the CPU's answer is given, the
//! reason told, the device out of use.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tensor_kernels::gpu::Options;
use tensor_kernels::{
    BackendKind, Codebook, ConsensusCodebook, Decimal, DensePairs, DenseView, Fallback, Int8Mode,
    KMeansCodesOptions, KMeansOptions, Kernels, Metric, Pairs, Point, RecentEntries, RowMask, Run,
    SearchOptions, Similarity, SparseBatch, SparseJoinOptions, Wanted,
};

use crate::check_regions::{book_and_vectors, regions};
use crate::rows::{deltas, floats, scattered, view};
use crate::sparse_join::related;
use crate::{by_gpu, kernels, open, options};

type Spoil = fn(&mut Vec<Vec<u32>>);

/// Asks a sound device, then one that spoils its readings, each way in turn.
fn check<T: PartialEq + Debug>(spoils: &'static [Spoil], ask: impl Fn(&Kernels) -> Run<T>) {
    let expected = ask(&Kernels::scalar().unwrap()).value;
    for (number, &spoil) in spoils.iter().enumerate() {
        let on = Arc::new(AtomicUsize::new(0));
        let switch = Arc::clone(&on);
        let tamper = move |readings: &mut Vec<Vec<u32>>| {
            if switch.load(Ordering::Relaxed) == 1 {
                spoil(readings);
            }
        };
        let Some(gpu) = open(Options { tamper: Some(Arc::new(tamper)), ..options() }) else { return };
        let gpu = kernels(Arc::new(gpu));
        assert_eq!(by_gpu(ask(&gpu)), expected);
        on.store(1, Ordering::Relaxed);
        for reason in [Fallback::Mismatch, Fallback::Quarantined] {
            let run = ask(&gpu);
            assert_eq!(
                (run.info.backend, run.info.fallback),
                (BackendKind::Simd, Some(reason)),
                "way {number}"
            );
            assert_eq!(run.value, expected, "way {number}");
        }
    }
}

fn check_searches(spoils: &'static [Spoil], options: &SearchOptions<'_>) {
    let mut draw = scattered(1);
    let data: Vec<f32> = (0..300 * 5).map(|_| draw() as f32 / 32_768.0 - 1.0).collect();
    let corpus = DenseView::new(&data, 300, 5).unwrap();
    let queries = DenseView::new(&data[..5 * 5], 5, 5).unwrap();
    check(spoils, |kernels| kernels.search_corpus(&kernels.corpus(corpus).value, queries, options).unwrap());
}

/// The readings of lists of candidates.
const TILES: usize = 0;
const TOTAL: usize = 1;
const HEADS: usize = 2;
const CANDIDATES: usize = 3;

/// Changes the row of a list's first candidate and keeps its checksum, as a device would that computes wrongly.
fn replace_candidate(readings: &mut [Vec<u32>], list: usize, replace: impl Fn(u32) -> u32) {
    let Some(&[start, 1..=u32::MAX, _, checksum]) = readings[HEADS].as_chunks().0.get(list) else { return };
    let row = &mut readings[CANDIDATES][3 * start as usize];
    let change = replace(*row).wrapping_sub(*row);
    *row = row.wrapping_add(change);
    readings[HEADS][4 * list + 3] = checksum.wrapping_add(change.wrapping_mul(0x9e37_79b1));
}

fn replace_candidates(readings: &mut [Vec<u32>], replace: impl Fn(u32) -> u32) {
    for list in 0..readings[HEADS].len() / 4 {
        replace_candidate(readings, list, &replace);
    }
}

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn searches() {
    check_searches(
        &[
            |readings| readings[TILES][0] -= 1,
            |readings| readings[TOTAL][0] = u32::MAX,
            |readings| readings[HEADS][0] ^= 1 << 20,
            |readings| readings[HEADS][1] -= 1,
            |readings| readings[HEADS][2] ^= 1,
            |readings| readings[CANDIDATES][0] ^= 1,
            |readings| readings[CANDIDATES][1] ^= 1,
            |readings| replace_candidate(readings, 2, |_| 300),
            |readings| readings.truncate(2),
            |readings| readings.clear(),
        ],
        &SearchOptions::new(Metric::Dot, Wanted::Top(4)),
    );
}

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn searches_among_some_rows() {
    let even = RowMask::from_fn(300, |row| row % 2 == 0);
    check_searches(
        &[|readings| replace_candidate(readings, 0, |_| 299)],
        &SearchOptions::new(Metric::Dot, Wanted::Top(4)).only(&even),
    );
}

#[test]
fn a_product_that_belongs_to_another_row() {
    const OTHER_ROW: &[Spoil] = &[|readings| replace_candidate(readings, 3, |row| row ^ 1)];
    check_searches(OTHER_ROW, &SearchOptions::new(Metric::L2, Wanted::Top(4)));
    let data = floats(200 * 9, 1);
    check(OTHER_ROW, |kernels| {
        kernels.search(view(&data, 9), view(&data, 9), Metric::Cosine, Wanted::Top(2)).unwrap()
    });
}

#[test]
fn dense_joins() {
    let (data, threshold) = (floats(70 * 9, 1), "0.7".parse().unwrap());
    check(
        // A tile that was left out, and a row before the one that asks.
        &[|readings| readings[TILES][0] -= 1, |readings| replace_candidates(readings, |_| 0)],
        |kernels| kernels.dense_join(DensePairs::of(view(&data, 9)), Metric::Cosine, threshold).unwrap(),
    );
}

/// Words of a round of seeding.
const ROUND: usize = 16 * 8;

fn of_assignments(readings: &mut Vec<Vec<u32>>, spoil: Spoil) {
    if readings.len() == 4 {
        spoil(readings);
    }
}

fn of_rounds(readings: &mut Vec<Vec<u32>>, spoil: Spoil) {
    if readings.len() == 2 && readings[0].len() == 1 {
        spoil(readings);
    }
}

fn of_sample(readings: &mut Vec<Vec<u32>>, spoil: Spoil) {
    if readings.len() == 16 {
        spoil(readings);
    }
}

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn clusters() {
    let mut draw = scattered(2);
    let codes: Vec<i8> = (0..200 * 5).map(|_| draw().to_le_bytes()[1].cast_signed().max(-127)).collect();
    let options = KMeansCodesOptions { k: 9, max_iterations: 3, seed: 1, exponent: 0, epoch: 0 };
    check(
        &[
            |readings| of_assignments(readings, |readings| readings[CANDIDATES][0] ^= 1),
            |readings| of_assignments(readings, |readings| replace_candidates(readings, |id| (id + 1) % 9)),
            // Rounds of seeding: how many are over, then eight words for each of sixteen trials.
            |readings| of_rounds(readings, |readings| readings[0][0] -= 1),
            |readings| of_rounds(readings, |readings| readings[0].clear()),
            |readings| of_rounds(readings, |readings| readings[1].truncate(8)),
            |readings| of_rounds(readings, |readings| readings.truncate(1)),
            |readings| of_rounds(readings, |readings| readings[1][2] = 0),
            |readings| of_rounds(readings, |readings| readings[1][2] = 201),
            |readings| of_rounds(readings, |readings| readings[1][2] ^= 1),
            |readings| of_rounds(readings, |readings| readings[1][6] ^= 1),
            |readings| of_rounds(readings, |readings| readings[1][7] ^= 1 << 31),
            |readings| of_rounds(readings, |readings| readings[1][ROUND + 8 + 7] ^= 1),
            // A round that leaves more than the one before.
            |readings| {
                of_rounds(readings, |readings| readings[1][ROUND..].chunks_mut(8).for_each(|t| t[5] = 9))
            },
            // Sixteen squared distances.
            |readings| of_sample(readings, |readings| readings[3][0] ^= 1),
            |readings| of_sample(readings, |readings| readings[15].clear()),
            |readings| of_sample(readings, |readings| readings.truncate(15)),
        ],
        |kernels| kernels.kmeans_codes(&codes, 5, &options).unwrap(),
    );
}

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn nearest_entries() {
    let (book, values) = (Codebook::new(Metric::L2, 20, 5, floats(20 * 5, 1)).unwrap(), floats(100 * 5, 2));
    check(&[|readings| replace_candidate(readings, 70, |entry| entry ^ 1)], |kernels| {
        kernels.quantize(&book, view(&values, 5)).unwrap()
    });
    let options = KMeansOptions { k: 20, max_iterations: 3, seed: 1, metric: Metric::L2 };
    check(&[|readings| replace_candidates(readings, |entry| entry ^ 1)], |kernels| {
        kernels.kmeans(view(&values, 5), &options).unwrap()
    });
}

#[test]
fn one_wrong_code_among_many_deltas() {
    let codes = floats(20 * 5, 3).iter().map(|x| (x * 127.0) as i8).collect();
    let (book, deltas) = (ConsensusCodebook::new(5, -7, codes, 1).unwrap(), deltas(1_000, 5, 100, 4));
    check(&[|readings| replace_candidate(readings, 777, |entry| entry ^ 1)], |kernels| {
        kernels.quantize_deltas(&book, &deltas, Metric::Cosine).unwrap()
    });
}

#[test]
fn one_wrong_int8_code_among_many_rows() {
    let values = floats(1_000 * 8, 1);
    check(
        // The codes, four to a word; then the bits of the fours in doubt.
        &[|readings| readings[0][1_554] ^= 1 << 8],
        |kernels| kernels.int8_quantize(view(&values, 8), Int8Mode::MinMax),
    );
}

#[test]
fn cosine_joins() {
    let (rows, options) = (
        related(70, 5_000, 9),
        SparseJoinOptions::new(Similarity::Cosine, Decimal::from_ten_thousandths(6_000)),
    );
    check(
        // A count that drops the last pair, and the first pair replaced by one that exists but is far below the
        // threshold. `pairs` spoils the rest of the same layout.
        &[|readings| readings[0][2] -= 1, |readings| readings[0][3..5].copy_from_slice(&[1, 70])],
        |kernels| kernels.sparse_join(&Pairs::of(&rows), &options).unwrap(),
    );
}

#[test]
fn codebook_checks() {
    let (book, vectors) = book_and_vectors();
    let checks: Vec<_> = vectors.iter().map(|vector| (Point::at(vector), regions(&book)[0])).collect();
    check(
        // A checksum, and an entry that does not exist.
        &[|readings| readings[0][0] ^= 1, |readings| readings[0][4] = 71],
        |kernels| kernels.check_regions(&checks, &mut RecentEntries::default()).unwrap(),
    );
}

#[test]
#[ignore = "slow on a software adapter; run it with .ci/full gpu"]
fn pairs() {
    let mut draw = scattered(3);
    let (mut indptr, mut indices) = (vec![0], Vec::new());
    for _ in 0..100 {
        indices.extend((0..8u32).filter(|_| !draw().is_multiple_of(3)));
        indptr.push(indices.len());
    }
    let values = vec![1.0; indices.len()];
    let batch = SparseBatch::new(8, indptr, indices, values).unwrap();
    check(
        // Two checksums, the number of pairs, the pairs.
        &[
            |readings| readings[0][0] ^= 1,
            |readings| readings[0][1] ^= 1 << 31,
            |readings| readings[0][2] = u32::MAX,
            |readings| readings[0][2] += 1,
            |readings| readings[0][3] = 100,
            |readings| readings[0].copy_within(3..5, 5),
            |readings| readings[0].truncate(3),
            |readings| readings.clear(),
        ],
        |kernels| {
            let at_least = Decimal::from_ten_thousandths(6_000);
            kernels.all_pairs(&Pairs::of(&batch), Similarity::Jaccard, at_least).unwrap()
        },
    );
}
