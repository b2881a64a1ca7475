//! Neighbours against those of the exact search.

use tensor_kernels::searching::ExactReason;
use tensor_kernels::{ByteView, Metric, Neighbor, SearchRows, Threshold, WithRecall};

use super::tables::{Kind, Table, noise};
use super::{kernels, target};

pub type Lists = Vec<Vec<Neighbor>>;

/// A recall of 1 calls the exact search.
pub fn nearest<'a>(
    rows: impl Into<SearchRows<'a>>,
    metric: Metric,
    k: usize,
    recall: f64,
) -> WithRecall<Lists> {
    kernels().approximate_neighbors(rows, metric, k, None, target(recall)).unwrap().value
}

fn assert_recall(kind: Kind, table: &Table, metric: Metric, k: usize) {
    let case = format!("{kind:?}, {metric}, k = {k}");
    let truth = nearest(table.view(), metric, k, 1.0).found;
    let answer = nearest(table.view(), metric, k, 0.95);
    for (row, found) in (0..).zip(&answer.found) {
        assert!(found.iter().all(|near| near.row != row), "{case}: row {row} has {found:?}");
    }
    assert_answer(&case, &answer, &truth, k);
}

/// Checks an approximate answer to a target of 0.95.
pub fn assert_answer(case: &str, answer: &WithRecall<Lists>, truth: &Lists, k: usize) {
    assert_eq!(answer.exact, None, "{case}");
    assert_eq!(answer.found.len(), truth.len(), "{case}");

    let mut hits = 0;
    for (row, (found, truth)) in (0..).zip(answer.found.iter().zip(truth)) {
        let mut rows = Vec::from_iter(found.iter().map(|near| near.row));
        rows.sort_unstable();
        rows.dedup();
        assert_eq!(rows.len(), k, "{case}: row {row} has {found:?}");

        // The true neighbours that were found come first, in their order and with their scores.
        let common =
            Vec::from_iter(truth.iter().copied().filter(|near| rows.binary_search(&near.row).is_ok()));
        assert_eq!(found[..common.len()], common, "{case}: row {row}");
        hits += common.len()
            + found[common.len()..].iter().filter(|near| near.score == truth[k - 1].score).count();
    }

    let recall = hits as f64 / (k * truth.len()) as f64;
    assert!(
        answer.recall >= 0.95 && recall >= answer.recall - 0.01,
        "{case}: {recall}, stated {}",
        answer.recall
    );
}

#[test]
fn an_ordinary_table_reaches_the_recall() {
    assert_recall(Kind::Ordinary, &Kind::Ordinary.table(3_000, 50), Metric::L2, 15);
}

#[test]
#[ignore = "slow tier"]
fn awkward_tables_reach_the_recall() {
    for kind in Kind::ALL {
        for metric in [Metric::L2, Metric::Cosine] {
            assert_recall(kind, &kind.table(2_000, 30), metric, 15);
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn other_numbers_of_neighbours_and_long_rows_reach_the_recall() {
    for kind in [Kind::Copies, Kind::NearCopies(17), Kind::Noise] {
        for k in [1, 20, 90] {
            assert_recall(kind, &kind.table(2_000, 21), Metric::L2, k);
        }
        assert_recall(kind, &kind.table(2_000, 1_536), Metric::Cosine, 15);
    }
}

/// With few points, all that can go wrong is putting the other rows back.
#[test]
fn copies_ties_and_zero_rows_have_their_exact_places() {
    for columns in [0, 1, 4] {
        let table = Table::from_fn(150, 9, |row, column| {
            f32::from(column < columns) * (1.7 * noise(row, column)).round()
        });
        for metric in [Metric::L2, Metric::Cosine] {
            for k in [1, 15, 120] {
                for threshold in [None, Some("-1"), Some("0"), Some("0.7"), Some("1"), Some("1.5")] {
                    let threshold: Option<Threshold> = threshold.map(|text| text.parse().unwrap());
                    let [answer, truth] = [0.9, 1.0].map(|recall| {
                        kernels()
                            .approximate_neighbors(table.view(), metric, k, threshold, target(recall))
                            .unwrap()
                            .value
                    });
                    assert_eq!(answer.exact, Some(ExactReason::SmallTable));
                    assert!(
                        answer.found == truth.found,
                        "{columns} columns, {metric}, k = {k}, {threshold:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn a_threshold_only_cuts_the_lists() {
    let table = Kind::Copies.table(3_000, 20);
    let mut expected = nearest(table.view(), Metric::Cosine, 10, 0.9);
    for nearest in &mut expected.found {
        nearest.retain(|near| near.score >= 0.8);
    }
    let cut =
        kernels().approximate_neighbors(table.view(), Metric::Cosine, 10, "0.8".parse().ok(), target(0.9));
    assert!(cut.unwrap().value == expected);
}

#[test]
fn bytes_give_the_answer_of_their_values() {
    let table = Table::from_fn(2_000, 40, |row, column| (127.0 * noise(row, column)).round());
    let bytes = Vec::from_iter(table.view().iter().flatten().map(|&value| value as i8));
    let bytes = ByteView::new(&bytes, 2_000, 40).unwrap();
    for metric in [Metric::L2, Metric::Cosine] {
        assert!(nearest(bytes, metric, 5, 0.8) == nearest(table.view(), metric, 5, 0.8), "{metric}");
    }
}

/// Seen from the other rows, those of a tight cluster in their middle all have the same distance.
#[test]
fn a_recall_that_the_codes_cannot_reach_gives_the_exact_answer() {
    let table =
        Table::from_fn(1_500, 200, |row, column| noise(row, column) * if row % 4 == 0 { 1.0 } else { 1e-9 });
    let answer = nearest(table.view(), Metric::L2, 5, 0.95);
    assert_eq!(answer.exact, Some(ExactReason::NoGain));
    assert!(answer.found == nearest(table.view(), Metric::L2, 5, 1.0).found);
}
