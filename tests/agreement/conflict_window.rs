//! `conflict_window`: every backend finds the conflicts that the reference's conflict matrix lists.

use proptest::prelude::*;
use tensor_kernels::conflicts::{MIN_EXPONENT, WindowConflicts};
use tensor_kernels::{
    ConflictList, Decimal, DeltaBatch, DeltaVector, DeltaWindow, KernelError, Kernels, Thresholds,
    ThresholdsBuilder,
};
use tensor_tests::every_backend_and_portable;

const OFF: i32 = 10_001;
const MAX: i16 = DeltaVector::MAX_CODE;

fn thresholds(conflict: i32, structural: i32) -> Thresholds {
    let [orthogonal, conflict, identical, structural] =
        [1, conflict, 10_000, structural].map(Decimal::from_ten_thousandths);
    ThresholdsBuilder { orthogonal, conflict, identical, structural, ..Default::default() }.build().unwrap()
}

/// Under the least exponent, codes of any size are canonical.
fn delta(codes: &[i16]) -> DeltaVector {
    let (indices, kept) =
        (0..).zip(codes).filter(|&(_, &code)| code != 0).map(|(at, &code)| (at, code)).unzip();
    DeltaVector::from_canonical(codes.len() as u32, indices, kept, MIN_EXPONENT).unwrap()
}

/// Seeded codes of any size.
fn noise(seed: usize, dim: usize) -> Vec<i16> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64.wrapping_mul(seed as u64 + 1);
    let mut next = || {
        state = (state ^ state >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9).wrapping_add(1);
        ((state >> 48) as i16).clamp(-MAX, MAX)
    };
    (0..dim).map(|_| next()).collect()
}

fn window_of(rows: &[DeltaVector], dim: u32) -> DeltaWindow {
    let mut window = DeltaWindow::new(dim);
    rows.iter().for_each(|row| window.push(row).unwrap());
    window
}

/// Checks every backend against the conflict matrix, and returns the conflicts.
fn agreed(rows: &[DeltaVector], new: &[(DeltaVector, u64)], thresholds: &Thresholds) -> WindowConflicts {
    let (backends, dim) = (every_backend_and_portable().unwrap(), new[0].0.dim());
    let (old, block) =
        (DeltaBatch::pack(dim, rows).unwrap(), DeltaBatch::pack(dim, new.iter().map(|new| &new.0)).unwrap());
    let rejected = |list: ConflictList| -> Vec<_> {
        list.pairs()
            .iter()
            .filter(|pair| pair.class.should_reject())
            .map(|pair| (pair.left, pair.right))
            .collect()
    };
    let reference = Kernels::scalar().unwrap();
    let across =
        rejected(reference.conflict_cross((&block).into(), (&old).into(), None, thresholds).unwrap().value);
    let first = |(at, (_, start)): (u32, &(_, u64))| {
        across.iter().filter(|pair| pair.0 == at).map(|pair| u64::from(pair.1)).find(|row| row >= start)
    };
    let mut expected = WindowConflicts::default();
    expected.first = (0..).zip(new).map(first).collect();
    expected.within = rejected(reference.conflict_matrix((&block).into(), None, thresholds).unwrap().value);
    let (window, new): (_, Vec<_>) =
        (window_of(rows, dim), new.iter().map(|(delta, start)| (delta, *start)).collect());
    for kernels in backends {
        assert_eq!(
            kernels.conflict_window(&window, &new, thresholds).unwrap().value,
            expected,
            "{kernels:?}"
        );
    }
    expected
}

proptest! {
    #[test]
    fn rows_of_any_density_size_and_start(
        dim in prop::sample::select(&[1_usize, 2, 5, 63, 64, 65, 130, 384][..]),
        shapes in proptest::collection::vec((0..6_usize, 0..5_u32, 0..15_u32, 0..7_usize, any::<bool>()), 2..60),
        starts in proptest::collection::vec(0..50_u64, 1..14),
        conflict in prop::sample::select(&[2, 3_000, 7_000, 9_500, 10_000][..]),
        structural in prop::sample::select(&[OFF, OFF, 3_000, 5_000, 10_000][..]),
    ) {
        // A few directions with more or less noise, so that pairs fall on both sides of every threshold.
        let row = |(row, &(direction, noisy, shrink, gaps, negated)): (usize, &(usize, u32, u32, usize, bool))| {
            let mixed = noise(direction, dim).into_iter().zip(noise(100 + row, dim)).map(|(own, other)| {
                let code = (own / 2 + if noisy == 0 { 0 } else { other / (1 << noisy) }) / (1 << shrink);
                if negated { -code } else { code }
            });
            let is_kept = |at: usize| match gaps { 0..3 => true, 3 => false, _ => at.is_multiple_of(gaps - 2) };
            delta(&mixed.enumerate().map(|(at, code)| if is_kept(at) { code } else { 0 }).collect::<Vec<_>>())
        };
        let mut rows: Vec<_> = shapes.iter().enumerate().map(row).collect();
        let new: Vec<_> = rows.split_off(rows.len().saturating_sub(starts.len())).into_iter().zip(starts).collect();
        agreed(&rows, &new, &thresholds(conflict, structural));
    }
}

/// The rounding of the new delta is far larger than the step between these rows, in whichever direction it falls.
#[test]
fn rows_one_code_apart_on_both_sides_of_the_threshold() {
    for (seed, dim) in (0..12).zip([64, 200, 384].into_iter().cycle()) {
        let (own, other) = (noise(seed, dim), noise(seed + 50, dim));
        let row = |step: i32| {
            let mut codes: Vec<i16> =
                own.iter().zip(&other).map(|(own, other)| own / 4 + other / 16).collect();
            codes[dim - 1] = step as i16;
            delta(&codes)
        };
        let (probe, at) = (delta(&own), Decimal::from_ten_thousandths(9_500));
        let steps: Vec<i32> = (0..=i32::from(MAX)).collect();
        let edge =
            steps[steps.partition_point(|&step| !probe.cosine_magnitude_below(&row(step), at).unwrap())];
        assert!((1..i32::from(MAX) - 20).contains(&edge), "{edge}");
        let rows: Vec<_> = (edge - 20..edge + 20).rev().map(row).collect();
        assert_eq!(agreed(&rows, &[(probe, 0)], &thresholds(9_500, OFF)).first, [Some(20)]);
    }
}

#[test]
fn a_cosine_exactly_at_the_threshold_conflicts_in_either_direction() {
    // 7 / √(49 + 49 + 1 + 1), with the shared column in the last band.
    let spread = |codes: [i16; 4]| delta(&codes.map(|code| [code; 40]).concat());
    let rows = [spread([7, 1, 2, 7]), spread([7, 1, 1, -7]), spread([7, 1, 1, 7])];
    let new = [0, 2, 3].map(|start| (spread([0, 0, 0, 3_000]), start));
    assert_eq!(agreed(&rows, &new, &thresholds(7_000, OFF)).first, [Some(1), Some(2), None]);
    assert_eq!(agreed(&rows, &new, &thresholds(7_001, OFF)).first, [None; 3]);
}

#[test]
fn the_greatest_codes_overflow_no_sum() {
    for dim in [64, 128, 4_097] {
        let rows = [delta(&vec![-MAX; dim]), delta(&vec![MAX; dim])];
        let new = [(rows[1].clone(), 0), (delta(&vec![1; dim]), 1)];
        let found = agreed(&rows, &new, &thresholds(10_000, OFF));
        assert_eq!((found.first, found.within), (vec![Some(0), Some(1)], vec![(0, 1)]));
    }
}

/// Enough pairs for several segments, tasks and threads. The reference would take too long, so the copies are planted.
#[test]
fn planted_copies_in_a_long_window_are_found_from_each_start() {
    let mut rows: Vec<_> = (0..9_000).map(|row| delta(&noise(row, 96))).collect();
    let new: Vec<_> = (0..140).map(|at| delta(&noise(10_000 + at, 96))).collect();
    for (at, delta) in new.iter().enumerate().take(70) {
        (rows[64 * at + 1], rows[64 * at + 4_500]) = (delta.clone(), delta.clone());
    }
    let mut window = window_of(&rows, 96);
    window.forget_before(100);
    let start = |at: usize| [0, 64 * at as u64 + 2, 8_999][at % 3];
    let deltas: Vec<_> = new.iter().enumerate().map(|(at, delta)| (delta, start(at))).collect();
    let first = |at: usize| {
        [1, 4_500]
            .map(|row| 64 * at as u64 + row)
            .into_iter()
            .find(|&row| at < 70 && row >= start(at).max(100))
    };
    for kernels in &every_backend_and_portable().unwrap()[1..] {
        let found = kernels.conflict_window(&window, &deltas, &thresholds(9_500, OFF)).unwrap().value;
        assert_eq!((found.first, found.within), ((0..140).map(first).collect(), vec![]), "{kernels:?}");
    }
}

#[test]
fn another_dimension_is_refused() {
    let found = Kernels::scalar().unwrap().conflict_window(
        &DeltaWindow::new(3),
        &[(&delta(&[1]), 0)],
        &Thresholds::default(),
    );
    assert_eq!(found.unwrap_err(), KernelError::DimensionMismatch { got: 1, expected: 3 });
}
