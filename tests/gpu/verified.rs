//! Verified calls, on which the ledger's verdicts rest: the oracle's answer, whatever the device returns.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use proptest::prelude::*;
use tensor_kernels::devices::{Request, Work};
use tensor_kernels::gpu::Options;
use tensor_kernels::{ConflictInput, ConflictList, DeltaBatch, Fallback, Kernels, Run, Thresholds};

use crate::rows::{adversarial, deltas};
use crate::{by_gpu, kernels, open, options, shared};

/// The pairs of `left` among themselves, and with `right`.
fn inputs<'a>(left: &'a DeltaBatch, right: &'a DeltaBatch) -> [ConflictInput<'a>; 2] {
    [ConflictInput::all_pairs(left.into(), None), ConflictInput::cross(left.into(), right.into(), None)]
        .map(Result::unwrap)
}

fn ask(kernels: &Kernels, left: &DeltaBatch, right: &DeltaBatch) -> Run<Vec<ConflictList>> {
    kernels.conflict_matrices(&inputs(left, right).map(ConflictInput::verified), &Thresholds::default())
}

fn oracle(left: &DeltaBatch, right: &DeltaBatch) -> Vec<ConflictList> {
    ask(&Kernels::scalar().unwrap(), left, right).value
}

#[test]
fn batches_of_any_shape_agree_in_one_submission_or_in_many() {
    let small = Options { work: Some(1), buffer_bytes: 16 << 10, ..options() };
    for (options, is_one) in [(options(), true), (small, false)] {
        let waits = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&waits);
        let tamper = Arc::new(move |_: &mut Vec<Vec<u32>>| _ = count.fetch_add(1, Relaxed));
        let Some(gpu) = open(Options { tamper: Some(tamper), ..options }) else { return };
        let gpu = kernels(Arc::new(gpu));
        for (left, right, dim, filled) in
            [(70, 300, 33, 60), (140, 5, 130, 3), (34, 0, 16, 100), (30, 37, 8_192, 100)]
        {
            let (left, right) = (deltas(left, dim, filled, 1), deltas(right, dim, filled, 1));
            waits.store(0, Relaxed);
            assert_eq!(by_gpu(ask(&gpu, &left, &right)), oracle(&left, &right), "{dim}");
            assert_eq!(waits.load(Relaxed) == 1, is_one, "{dim}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]
    #[test]
    fn pairs_on_a_threshold_agree(rows in adversarial()) {
        let Some(gpu) = shared() else { return Ok(()) };
        prop_assert_eq!(by_gpu(ask(&kernels(gpu), &rows, &rows)), oracle(&rows, &rows));
    }
}

type Fault = fn(&mut Vec<u32>);

const ROWS: usize = 47;
/// Where the two words of rows 5 and 6 begin, which are opposite, and those of rows 5 and 7, which are not.
const CONFLICT: usize = 2 * (5 * ROWS + 6);
const OTHER: usize = CONFLICT + 2;

/// What a faulty device could make of the sums of all pairs, in place of its own comparisons, tables and lists.
const FAULTS: [(&str, Fault); 8] = [
    ("a conflict looks orthogonal", |sums| sums[CONFLICT..][..2].fill(0)),
    ("a conflict is given to another column", |sums| sums[CONFLICT..][..4].rotate_left(2)),
    ("two rows are exchanged", |sums| sums[10 * ROWS..14 * ROWS].rotate_left(2 * ROWS)),
    ("a shared position too many", |sums| sums[OTHER] += 1),
    ("errors that cancel in a plain sum", |sums| {
        (sums[CONFLICT], sums[OTHER]) = (sums[CONFLICT] - 1, sums[OTHER] + 1)
    }),
    ("errors that cancel modulo 2⁶⁴", |sums| {
        [CONFLICT, OTHER].into_iter().for_each(|at| sums[at + 1] ^= 1 << 31)
    }),
    ("nothing was written", |sums| sums.fill(0)),
    ("the last pair is missing", |sums| sums.truncate(2 * ROWS * ROWS - 2)),
];

#[test]
#[ignore = "slow tier"]
fn every_fault_is_caught_and_loses_no_conflict() {
    let rows = deltas(ROWS, 211, 35, 77);
    let expected = oracle(&rows, &rows);
    assert!(expected[0].pairs().iter().any(|pair| (pair.left, pair.right) == (5, 6)));
    // Each fault needs a device of its own, so they take turns between the triangle and the rectangle.
    for (number, (name, fault)) in FAULTS.into_iter().enumerate() {
        let is_broken = Arc::new(AtomicBool::new(false));
        let switch = Arc::clone(&is_broken);
        let tamper = move |readings: &mut Vec<Vec<u32>>| {
            if switch.load(Relaxed) {
                fault(&mut readings[number % 2]);
            }
        };
        let Some(gpu) = open(Options { tamper: Some(Arc::new(tamper)), ..options() }) else { return };
        let gpu = kernels(Arc::new(gpu));
        assert_eq!(by_gpu(ask(&gpu, &rows, &rows)), expected);
        is_broken.store(true, Relaxed);
        for reason in [Fallback::Mismatch, Fallback::Quarantined] {
            let run = ask(&gpu, &rows, &rows);
            assert_eq!((run.info.fallback, &run.value), (Some(reason), &expected), "{name}");
        }
    }
}

#[test]
fn the_selector_counts_the_sums_that_are_read() {
    let (left, right) = (deltas(100, 64, 20, 1), deltas(500, 64, 20, 2));
    let down = |inputs: &[ConflictInput<'_>]| {
        Work::of(&Request::ConflictMatrices(inputs, &Thresholds::default())).unwrap().down
    };
    let bytes = f64::from(8 * 100 * (100 + 500));
    assert!(down(&inputs(&left, &right)) < bytes / 10.0);
    assert!(down(&inputs(&left, &right).map(ConflictInput::verified)) >= bytes);
}
