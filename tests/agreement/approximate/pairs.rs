//! Pairs against those of the exact join.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use tensor_kernels::searching::ExactReason;
use tensor_kernels::{DensePairs, Metric, ScoredPair, Threshold};

use super::neighbors::nearest;
use super::tables::{Kind, Table, noise};
use super::{kernels, target};

/// Returns why the answer was exact, if it was.
fn assert_recall(
    case: &str,
    pairs: DensePairs<'_>,
    metric: Metric,
    threshold: Threshold,
) -> Option<ExactReason> {
    let truth = kernels().dense_join(pairs, metric, threshold).unwrap().value;
    let answer = kernels().approximate_join(pairs, metric, threshold, target(0.99)).unwrap().value;
    let mut later = truth.iter();
    for pair in &answer.found {
        assert!(later.any(|other| other == pair), "{case}, {metric}: {pair:?} is false or out of order");
    }

    let own_score = f64::from(metric == Metric::Cosine);
    let copies = |pairs: &[ScoredPair]| pairs.iter().filter(|pair| pair.score == own_score).count();
    assert_eq!(copies(&answer.found), copies(&truth), "{case}, {metric}");

    // Copies count once. They have the scores of their first row.
    let distinct =
        |pairs: &[ScoredPair]| BTreeSet::from_iter(pairs.iter().map(|pair| pair.score.to_bits())).len();
    let recall = (distinct(&answer.found) + 1) as f64 / (distinct(&truth) + 1) as f64;
    assert!(answer.recall >= 0.99 && recall >= 0.98, "{case}, {metric}: {recall}");
    assert!(answer.found.len() >= truth.len() * 9 / 10, "{case}, {metric}");
    answer.exact
}

/// A threshold that a fifth of the nearest distinct rows reach. It is the score of one of them.
pub(super) fn close_threshold(table: &Table, metric: Metric) -> Threshold {
    let lists = nearest(table.view(), metric, 3, 1.0).found;
    let mut scores = Vec::from_iter(lists.iter().flatten().map(|near| near.score));
    scores.retain(|&score| score != 0.0 && score != 1.0);
    scores.sort_by(f64::total_cmp);
    let fifths = if metric == Metric::L2 { 1 } else { 4 };
    format!("{:e}", scores[scores.len() * fifths / 5]).parse().unwrap()
}

#[test]
#[ignore = "slow tier"]
fn awkward_tables_reach_the_recall_alone_and_in_two_parts() {
    for kind in Kind::ALL {
        let table = kind.table(3_000, 30);
        let [left, right] = table.split_at(1_111);
        for metric in [Metric::L2, Metric::Cosine] {
            let threshold = close_threshold(&table, metric);
            for pairs in [DensePairs::of(table.view()), DensePairs::between(left, right).unwrap()] {
                assert_eq!(assert_recall(&format!("{kind:?}"), pairs, metric, threshold), None, "{kind:?}");
            }
        }
    }
}

#[test]
fn pairs_that_are_too_rare_for_the_sample_are_found() {
    const ROWS: usize = 10_000;
    let planted = |row, column| noise(row - ROWS, column) + 0.44 * noise(row, column);
    let table =
        Table::from_fn(
            ROWS + 5,
            256,
            |row, column| if row < ROWS { noise(row, column) } else { planted(row, column) },
        );

    let run = kernels().approximate_join(
        DensePairs::of(table.view()),
        Metric::Cosine,
        "0.88".parse().unwrap(),
        target(0.99),
    );
    assert_eq!(Vec::from_iter(run.unwrap().value.found.iter().map(|pair| pair.left)), [0, 1, 2, 3, 4]);
}

#[test]
fn a_crowd_that_is_larger_than_a_leaf_gets_its_pairs() {
    let table =
        Table::from_fn(4_000, 20, |row, column| noise(row, column) * if row % 5 == 0 { 1e-3 } else { 1.0 });
    assert_eq!(
        assert_recall("a crowd", DensePairs::of(table.view()), Metric::L2, "0.1".parse().unwrap()),
        None
    );
}

#[test]
fn a_loose_threshold_gives_the_exact_answer() {
    let table = Kind::Noise.table(700, 10);
    let reason = assert_recall("loose", DensePairs::of(table.view()), Metric::L2, "100".parse().unwrap());
    assert_eq!(reason, Some(ExactReason::ManyPairs));
}

#[test]
fn a_large_crowd_in_a_small_table_gives_the_exact_answer() {
    let table =
        Table::from_fn(25_000, 20, |row, column| noise(row, column) * if row < 4_500 { 1e-3 } else { 1.0 });
    let pairs = DensePairs::of(table.view());
    let stop = &mut |_: &[ScoredPair]| ControlFlow::Break(());
    let run = kernels().approximate_join_into(pairs, Metric::L2, "0.1".parse().unwrap(), target(0.9), stop);
    assert_eq!(run.unwrap().value.exact, Some(ExactReason::ManyPairs));
}

/// In so many columns, all distances of noise are within the error of the codes.
#[test]
#[ignore = "slow tier"]
fn a_bound_that_rules_out_nothing_gives_the_exact_answer() {
    let table = Kind::Noise.table(1_500, 1_536);
    let reason = assert_recall("noise", DensePairs::of(table.view()), Metric::Cosine, "0.1".parse().unwrap());
    assert_eq!(reason, Some(ExactReason::NoGain));
}

#[test]
fn tables_of_hardly_any_points_meet_thresholds_at_and_beyond_the_limits() {
    for distinct in [1, 2, 3] {
        let table = Table::from_fn(30, 9, |row, _| (row % distinct) as f32);
        let [left, right] = table.split_at(1);
        let two_tables =
            [DensePairs::between(left, right).unwrap(), DensePairs::between(right, left).unwrap()];
        for pairs in two_tables.into_iter().chain([DensePairs::of(table.view())]) {
            for metric in [Metric::L2, Metric::Cosine] {
                for threshold in ["-1", "0", "1e-300", "1", "3", "1e300"] {
                    assert_recall(threshold, pairs, metric, threshold.parse().unwrap());
                }
            }
        }
    }
}

#[test]
fn the_pairs_of_copies_are_streamed_until_the_sink_stops() {
    let table = Table::from_fn(100_000, 9, |_, _| 1.0);
    let mut batches = Vec::new();
    let run = kernels().approximate_join_into(
        DensePairs::of(table.view()),
        Metric::L2,
        "0".parse().unwrap(),
        target(0.9),
        &mut |batch| {
            batches.push(batch.len());
            ControlFlow::Break(())
        },
    );
    assert!(run.unwrap().value.found.is_break());
    assert_eq!(batches, [99_999]);
}
