//! The rules for exact answers, refusals, progress and cancelling.

use std::assert_matches;
use std::thread;

use tensor_kernels::searching::ExactReason;
use tensor_kernels::{Control, DensePairs, KernelError, Kernels, Metric, RecallTarget};

use super::tables::{Kind, Table};
use super::{kernels, target};

type Call = fn(&Kernels, &Table, RecallTarget) -> Result<(), KernelError>;

const NEIGHBORS: Call = |kernels, table, target| {
    kernels.approximate_neighbors(table.view(), Metric::L2, 10, None, target).map(drop)
};
const QUERIES: Call = |kernels, table, target| {
    let [corpus, queries] = table.split_at(table.view().rows() / 2);
    kernels.approximate_search(corpus, queries, Metric::L2, 10, None, target).map(drop)
};
const PAIRS: Call = |kernels, table, target| {
    kernels.approximate_join(DensePairs::of(table.view()), Metric::L2, "0.1".parse()?, target).map(drop)
};

#[test]
fn a_recall_is_a_share() {
    for recall in [0.0, -0.5, 1.01, f64::NAN] {
        assert_matches!(RecallTarget::new(recall), Err(KernelError::InvalidRecall { .. }), "{recall}");
    }
}

#[test]
fn the_shape_alone_decides_which_calls_are_exact() {
    use ExactReason::{DotProduct, FewColumns, ManyColumns, ManyNeighbors, SmallTable};

    let reasons = |rows, dim, metric, k| {
        let table = Table::from_fn(rows, dim, |_, _| 0.0);
        let target = RecallTarget::new(0.9).unwrap();
        let of_join = target.why_exact_join(DensePairs::of(table.view()), metric, "0.5".parse().unwrap());
        [target.why_exact_neighbors(table.view().into(), metric, k), of_join]
    };
    assert_eq!(reasons(9_999, 9, Metric::L2, 15), [Some(SmallTable); 2]);
    assert_eq!(reasons(10_000, 9, Metric::L2, 15), [None, Some(SmallTable)]);
    assert_eq!(reasons(20_001, 9, Metric::L2, 90), [Some(SmallTable), None]);
    assert_eq!(reasons(20_001, 9, Metric::L2, usize::MAX), [Some(ManyNeighbors), None]);
    assert_eq!(reasons(20_001, 8, Metric::L2, 15), [Some(FewColumns); 2]);
    assert_eq!(reasons(20_001, 9, Metric::Dot, 15), [Some(DotProduct); 2]);
    assert_eq!(reasons(2, 8_193, Metric::Cosine, 1), [Some(ManyColumns); 2]);
}

#[test]
fn a_kilobyte_for_each_row_suffices_and_far_less_is_refused() {
    let table = Kind::Ordinary.table(2_100, 256);
    for call in [NEIGHBORS, QUERIES, PAIRS] {
        assert_eq!(call(&kernels(), &table, target(0.9).memory_limit(2_100_000)), Ok(()));
        let refused = call(&kernels(), &table, target(0.9).memory_limit(500_000));
        assert_matches!(refused, Err(KernelError::OutOfMemory { .. }));
    }
}

#[test]
fn pairs_that_outgrow_the_memory_are_refused() {
    let refused =
        PAIRS(&kernels(), &Kind::NearCopies(200).table(4_000, 20), target(0.99).memory_limit(4_000_000));
    assert_matches!(refused, Err(KernelError::OutOfMemory { what: "the pairs that were found", .. }));
}

/// The call may be over before it is cancelled, except at 0.
#[test]
fn progress_only_rises_and_a_call_can_be_cancelled_at_any_point() {
    let table = Kind::Noise.table(10_000, 20);
    for call in [NEIGHBORS, QUERIES, PAIRS] {
        for fraction in [0.0, 0.01, 0.34, 0.4, 0.8] {
            let control = Control::new();
            if fraction == 0.0 {
                control.cancel();
            }
            let outcome = thread::scope(|scope| {
                let running = scope.spawn(|| call(&kernels().with_control(&control), &table, target(0.99)));
                let mut reached = 0.0;
                while reached < fraction && !running.is_finished() {
                    let now = control.progress().fraction();
                    assert!(now >= reached, "{now} after {reached}");
                    reached = now;
                    thread::yield_now();
                }
                control.cancel();
                running.join().unwrap()
            });
            let has_finished = outcome.is_ok() && fraction > 0.0 && control.progress().fraction() == 1.0;
            assert!(has_finished || outcome == Err(KernelError::Cancelled), "{fraction}: {outcome:?}");
        }
    }
}
