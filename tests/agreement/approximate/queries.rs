//! The neighbours of queries against those of the exact search.

use std::iter::repeat_n;

use tensor_kernels::searching::ExactReason;
use tensor_kernels::{
    ByteView, DenseView, KernelError, Metric, RecallTarget, SearchRows, Threshold, WithRecall,
};

use super::neighbors::{Lists, assert_answer};
use super::tables::{Kind, Table, noise};
use super::{kernels, target};

/// A recall of 1 calls the exact search.
fn nearest<'a>(
    [corpus, queries]: [impl Into<SearchRows<'a>>; 2],
    metric: Metric,
    k: usize,
    recall: f64,
) -> WithRecall<Lists> {
    kernels().approximate_search(corpus, queries, metric, k, None, target(recall)).unwrap().value
}

fn assert_recall(case: &str, tables: [DenseView<'_>; 2], metric: Metric, k: usize) {
    let truth = nearest(tables, metric, k, 1.0).found;
    assert_answer(&format!("{case}, {metric}, k = {k}"), &nearest(tables, metric, k, 0.95), &truth, k);
}

#[test]
fn ordinary_queries_reach_the_recall() {
    assert_recall("ordinary", Kind::Ordinary.table(10_000, 50).split_at(8_000), Metric::L2, 15);
}

#[test]
#[ignore = "slow tier"]
fn awkward_tables_reach_the_recall() {
    for kind in Kind::ALL {
        for metric in [Metric::L2, Metric::Cosine] {
            assert_recall(&format!("{kind:?}"), kind.table(7_000, 30).split_at(5_000), metric, 15);
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn other_numbers_of_neighbours_and_of_queries_reach_the_recall() {
    for kind in [Kind::Copies, Kind::NearCopies(17), Kind::Noise] {
        let table = kind.table(22_000, 21);
        for (rows, k) in [(20_000, 1), (20_000, 100), (2_000, 15)] {
            assert_recall(&format!("{kind:?}, {rows} rows"), table.split_at(rows), Metric::L2, k);
        }
    }
}

/// No neighbourhood leads from one group of near copies to the next, so these queries need several partitions.
#[test]
fn queries_from_another_source_reach_the_recall() {
    let corpus = Kind::NearCopies(17).table(8_000, 30);
    let queries = Table::from_fn(2_000, 30, |row, column| 0.5 + noise(row, column));
    for metric in [Metric::L2, Metric::Cosine] {
        assert_recall("shifted noise", [corpus.view(), queries.view()], metric, 10);
    }
}

#[test]
fn a_query_with_many_copies_gets_its_exact_neighbours() {
    let corpus = Kind::Noise.table(20_000, 40);
    let queries =
        Table::from_fn(3_000, 40, |row, column| noise(if row < 100 { row % 5 } else { row }, 40 + column));
    let [answer, truth] =
        [0.2, 1.0].map(|recall| nearest([corpus.view(), queries.view()], Metric::L2, 15, recall));
    assert!(answer.recall < 0.9, "{}", answer.recall);
    assert!(answer.found[..100] == truth.found[..100]);
}

#[test]
fn the_recall_holds_if_the_hard_queries_are_the_repeated_ones() {
    let table = Kind::Noise.table(26_000, 30);
    let [corpus, queries] = table.split_at(20_000);
    let [answer, truth] = [0.9, 1.0].map(|recall| nearest([corpus, queries], Metric::L2, 1, recall).found);
    let copies = |query: usize| if answer[query] == truth[query] { 1 } else { 7 };
    let chosen = Vec::from_iter((0..queries.rows()).flat_map(|query| repeat_n(query, copies(query))));
    assert!(chosen.len() > 7_000, "{}", chosen.len());

    let repeated = Table::from_fn(chosen.len(), 30, |row, column| queries.row(chosen[row])[column]);
    let answer = nearest([corpus, repeated.view()], Metric::L2, 1, 0.9);
    let hits = chosen.iter().zip(&answer.found).filter(|&(&query, found)| *found == truth[query]).count();
    assert!(
        hits as f64 >= 0.89 * chosen.len() as f64,
        "{hits} of {}, stated {}",
        chosen.len(),
        answer.recall
    );
}

/// With few points, all that can go wrong is putting the other rows back.
#[test]
fn copies_ties_and_zero_rows_have_their_exact_places() {
    for columns in [0, 1, 4] {
        let table = Table::from_fn(250, 15, |row, column| {
            f32::from(column < columns) * (1.7 * noise(row, column)).round()
        });
        let [corpus, queries] = table.split_at(150);
        for metric in [Metric::L2, Metric::Cosine] {
            for k in [1, 15, 120] {
                for threshold in [None, Some("-1"), Some("0"), Some("0.7"), Some("1"), Some("1.5")] {
                    let threshold: Option<Threshold> = threshold.map(|text| text.parse().unwrap());
                    let [answer, truth] = [0.9, 1.0].map(|recall| {
                        kernels()
                            .approximate_search(corpus, queries, metric, k, threshold, target(recall))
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
    let table = Kind::Copies.table(6_000, 20);
    let [corpus, queries] = table.split_at(4_000);
    let mut expected = nearest([corpus, queries], Metric::Cosine, 10, 0.9);
    for nearest in &mut expected.found {
        nearest.retain(|near| near.score >= 0.8);
    }
    let cut =
        kernels().approximate_search(corpus, queries, Metric::Cosine, 10, "0.8".parse().ok(), target(0.9));
    assert!(cut.unwrap().value == expected);
}

#[test]
fn bytes_on_either_side_give_the_answer_of_their_values() {
    let table = Table::from_fn(8_000, 40, |row, column| (127.0 * noise(row, column)).round());
    let floats = table.split_at(6_000);
    let values = floats.map(|side| Vec::from_iter(side.iter().flatten().map(|&value| value as i8)));
    let [corpus, queries] = [0, 1].map(|side| ByteView::new(&values[side], floats[side].rows(), 40).unwrap());

    for metric in [Metric::L2, Metric::Cosine] {
        let expected = nearest(floats, metric, 5, 0.8);
        assert!(
            nearest([SearchRows::from(corpus), floats[1].into()], metric, 5, 0.8) == expected,
            "{metric}"
        );
        assert!(
            nearest([SearchRows::from(floats[0]), queries.into()], metric, 5, 0.8) == expected,
            "{metric}"
        );
    }
}

/// Seen from the queries, the rows of a tight cluster all have the same distance.
#[test]
fn a_recall_that_the_codes_cannot_reach_gives_the_exact_answer() {
    let table = Table::from_fn(4_200, 40, |row, column| {
        let is_in_cluster = row < 3_000 && row % 10 > 0;
        noise(row, column) * if is_in_cluster { 1e-9 } else { 1.0 }
    });
    let [answer, truth] = [0.95, 1.0].map(|recall| nearest(table.split_at(3_000), Metric::L2, 50, recall));
    assert_eq!(answer.exact, Some(ExactReason::NoGain));
    assert!(answer.found == truth.found);
}

#[test]
fn the_shape_alone_decides_which_calls_are_exact() {
    use ExactReason::{DotProduct, FewColumns, FewQueries, ManyNeighbors, SmallTable};

    let zeros = vec![0.0; 500_000 * 15];
    let reason = |rows: usize, queries: usize, dim: usize, metric, k| {
        let [corpus, queries] =
            [rows, queries].map(|len| DenseView::new(&zeros[..len * dim], len, dim).unwrap());
        RecallTarget::new(0.9).unwrap().why_exact_search(corpus.into(), queries.into(), metric, k)
    };
    assert_eq!(reason(50_000, 50_000, 15, Metric::L2, 200), None);
    assert_eq!(reason(500_000, 40_000, 15, Metric::L2, 1), None);
    assert_eq!(reason(15_000, 500_000, 15, Metric::Cosine, 1), None);
    assert_eq!(reason(500_000, 30_000, 15, Metric::L2, 1), Some(FewQueries));
    assert_eq!(reason(500_000, 0, 15, Metric::L2, 1), Some(FewQueries));
    assert_eq!(reason(10_000, 500_000, 15, Metric::L2, 1), Some(SmallTable));
    assert_eq!(reason(50_000, 50_000, 14, Metric::L2, 1), Some(FewColumns));
    assert_eq!(reason(50_000, 50_000, 15, Metric::L2, 201), Some(ManyNeighbors));
    assert_eq!(reason(50_000, 50_000, 15, Metric::Dot, 1), Some(DotProduct));
}

#[test]
fn queries_of_another_width_are_refused() {
    let [corpus, queries] = [20, 21].map(|dim| Kind::Noise.table(2_000, dim));
    let refused =
        kernels().approximate_search(corpus.view(), queries.view(), Metric::L2, 1, None, target(0.9));
    assert_eq!(refused.err(), Some(KernelError::DimensionMismatch { got: 21, expected: 20 }));
}
