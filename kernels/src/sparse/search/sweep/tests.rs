//! The bounds of the sweep, on rows whose roundings all go one way.

use super::super::tests::ranked;
use super::super::{SparseCorpus, SparseSearch};
use super::*;
use crate::platform::isa::Level;
use crate::types::{SparseBatch, SparseMetric};

fn batch(rows: impl IntoIterator<Item = Vec<(u32, f32)>>) -> SparseBatch<'static> {
    let mut indptr = vec![0];
    let mut entries = (Vec::new(), Vec::new());
    for row in rows {
        entries.extend(row);
        indptr.push(entries.0.len());
    }
    SparseBatch::from_unsorted(1 << 20, indptr, entries.0, entries.1).unwrap()
}

fn equal_values(columns: std::ops::Range<u32>, value: f32) -> Vec<(u32, f32)> {
    columns.map(|column| (column, value)).collect()
}

/// Sweeps for each of the first rows of the true ranking: with its rank as k, and with its score as the threshold.
fn check(rows: &SparseBatch<'_>, query: Vec<(u32, f32)>, first: usize) {
    check_by(SparseMetric::Dot, rows, query, first);
}

fn check_by(metric: SparseMetric, rows: &SparseBatch<'_>, query: Vec<(u32, f32)>, first: usize) {
    let slack = if metric == SparseMetric::L2 { 1e-12 } else { -1e-12 };
    let corpus = SparseCorpus::new(rows);
    let queries = batch([query]);
    let goal = |k, threshold| SparseGoal::new(metric, k, threshold);
    let expected = ranked(rows, queries.row(0), goal(Some(first), None));
    for (k, last) in (1..).zip(&expected) {
        let threshold = format!("{:e}", last.score * (1.0 + slack)).parse().ok();
        for goal in [goal(Some(k), None), goal(None, threshold)] {
            let level = Level::all().last().filter(|_| k % 2 == 0);
            let search = SparseSearch {
                level,
                corpus: &corpus,
                queries: &queries,
                goal,
                cancellation: Cancellation::NONE,
            };
            let found = search.sweep(&[0]).unwrap().remove(0).unwrap();
            assert!(found.starts_with(&expected[..k]), "rank {k}, threshold {:?}", goal.threshold);
        }
    }
}

/// Spreads rows over the groups, so that none is looked at for the sake of another.
fn spread(count: usize, row: impl Fn(usize) -> Vec<(u32, f32)>) -> SparseBatch<'static> {
    batch(
        (0..count * GROUP)
            .map(|at| if at % GROUP == at / GROUP % GROUP { row(at / GROUP) } else { Vec::new() }),
    )
}

#[test]
fn postings_that_all_lose_most_of_a_unit_keep_their_row() {
    for scale in [1e-33, 1.0, 1e30] {
        // Even rows have 64 equal terms, and their rivals have one.
        let value = |row: usize| scale * (1.0 - row as f32 / 9e3);
        let row =
            |row| if row % 2 == 0 { equal_values(0..64, value(row)) } else { vec![(64, 64.0 * value(row))] };
        check(&spread(200, row), equal_values(0..65, scale), 200);
    }
}

#[test]
fn bytes_that_are_rounded_either_way_keep_their_row() {
    // The rows of three kinds round differently: each has other columns, with another greatest value.
    for (sign, width) in [(1.0, 1), (1.0, 4), (-1.0, 4)] {
        let row = |row: u32| match row {
            ..3 => equal_values(row * width..(row + 1) * width, sign * (1.0 + row as f32 / 50.0)),
            _ if row.is_multiple_of(35) => {
                equal_values(row % 3 * width..(row % 3 + 1) * width, sign * (1.0 - row as f32 / 2e5))
            }
            _ => vec![(row % (3 * width), 0.01)],
        };
        let rows = batch((0..9_000).map(row));
        check(&rows, equal_values(0..3 * width, sign), 220);
        // With one kind, the bounds by norm and by maxima are both reached.
        check(&rows, equal_values(0..width, sign), 70);
    }
}

#[test]
fn a_byte_that_is_rounded_down_beats_one_that_is_rounded_up() {
    // Three columns are each rounded up by nearly half a step in one row, and down in a better one.
    let steps = [[255.0; 3], [200.51; 3], [200.49, 200.49, 201.49]];
    let row = |row: usize| (0..).zip(*steps.get(row).unwrap_or(&[1.0; 3])).collect();
    check(&batch((0..600).map(row)), equal_values(0..3, 1.0), 3);
}

#[test]
fn columns_that_most_segments_lack_are_added_too() {
    let rows = spread(9 * SEGMENT / GROUP, |row| {
        vec![(row as u32 % 2_000, 1.0 + row as f32), (2_000 + row as u32 % 9, 3.0)]
    });
    check(&rows, (0..2_009).step_by(23).map(|column| (column, 1.0)).collect(), 60);
}

#[test]
fn rows_whose_shortfalls_differ_by_less_than_a_unit_keep_their_order() {
    // Only the column that the query lacks tells the first rows apart. Those after them are too long for 16 bits.
    let row = |row: usize| vec![(0, 1.0), (1, if row < 200 { 0.5 - row as f32 / 9e4 } else { 9.0 })];
    let rows = batch((0..230).map(row).chain((0..4_000).map(|_| vec![(2, 2.0)])));
    check_by(SparseMetric::L2, &rows, vec![(0, 1.0)], 150);
}

#[test]
fn a_few_long_rows_leave_the_others_their_resolution() {
    let row = |row: usize| vec![(0, if row % 1_000 == 7 { 1e9 } else { row as f32 }), (1, 1.0)];
    let rows = batch((0..3_000).map(row));
    check(&rows, vec![(0, 1.0)], 20);
    check_by(SparseMetric::L2, &rows, vec![(0, 2_000.5)], 4);
}

#[test]
fn queries_that_sixteen_bits_cannot_answer_are_left_to_the_scan() {
    let rows = batch(
        (0..3_000).map(|row| vec![(0, 1.0), (1, if row < 20 { 1e9 } else { row as f32 }), (2 + row, 1.0)]),
    );
    // All rows tie; too many outliers leave no resolution; one row matches; none does; the best scores are negative.
    let queries = batch([(0, 1.0), (1, 1.0), (2, 1.0), (9_999, 1.0), (0, -1.0)].map(|entry| vec![entry]));
    let corpus = SparseCorpus::new(&rows);
    let goal = SparseGoal::new(SparseMetric::Dot, Some(25), None);
    let search = SparseSearch {
        level: None,
        corpus: &corpus,
        queries: &queries,
        goal,
        cancellation: Cancellation::NONE,
    };
    assert_eq!(search.sweep(&[0, 1, 2, 3, 4]).unwrap(), vec![None; 5]);
    let found = super::super::search(None, &corpus, &queries, 0..5, goal, Cancellation::NONE).unwrap();
    assert_eq!(found, Vec::from_iter((0..5).map(|query| ranked(&rows, queries.row(query), goal))));
}
