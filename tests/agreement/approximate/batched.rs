//! A join in batches gives the answer of a join in memory, whatever the size of the batches.

use std::cell::Cell;

use tensor_kernels::internal::batched::{
    Batch, BatchError, BatchedJoin, Pass, RowBuffer, Store, batched_join, find_copies, run_batch,
    try_batched_approximate_join,
};
use tensor_kernels::searching::ExactReason;
use tensor_kernels::{DensePairs, Metric, ScoredPair, SearchRows, Threshold};

use super::pairs::close_threshold;
use super::tables::{Kind, Table, noise};
use super::{kernels, target};

/// With batches of this size, a store lends its rows instead.
const IN_MEMORY: usize = usize::MAX;

/// Copies each batch out of a table, as if that were elsewhere.
struct Copying<'a> {
    rows: SearchRows<'a>,
    metric: Metric,
    threshold: Threshold,
    batch_rows: usize,
    largest_batch: Cell<usize>,
}

impl<'a> Copying<'a> {
    fn new(table: &'a Table, metric: Metric, threshold: Threshold, batch_rows: usize) -> Self {
        Self { rows: table.view().into(), metric, threshold, batch_rows, largest_batch: Cell::new(0) }
    }

    fn copy(&self, rows: &[u32]) -> RowBuffer<'a> {
        assert!(rows.is_sorted_by(|a, b| a < b));
        let mut buffer = RowBuffer::new(self.rows, rows.len());
        for (out, &row) in buffer.refill(rows.len()).chunks_mut(self.rows.row_bytes()).zip(rows) {
            out.copy_from_slice(RowBuffer::stored(self.rows, row));
        }
        buffer
    }

    /// Compares both joins of these lists with those of their copies. Returns why the approximate one gave up.
    fn assert_same_answers(&self, case: &str, left: &[u32], right: Option<&[u32]>) -> Option<ExactReason> {
        let Self { metric, threshold, .. } = *self;
        let [of_left, of_right] = [left, right.unwrap_or(left)].map(|rows| self.copy(rows));
        let pairs = match right {
            Some(_) => DensePairs::between(of_left.view(), of_right.view()).unwrap(),
            None => DensePairs::of(of_left.view()),
        };
        let renumbered = |pairs: Vec<ScoredPair>| {
            let right = right.unwrap_or(left);
            let renumber = |pair: ScoredPair| {
                (left[pair.left as usize], right[pair.right as usize], pair.score.to_bits())
            };
            Vec::from_iter(pairs.into_iter().map(renumber))
        };
        let bits = |pair: &ScoredPair| (pair.left, pair.right, pair.score.to_bits());

        let kernels = kernels();
        let join = BatchedJoin { store: self, left, right, metric, threshold };
        let mut exact = Vec::new();
        batched_join(&kernels, join, &mut |pairs| exact.extend(pairs.iter().map(bits))).unwrap();
        assert!(
            exact == renumbered(kernels.dense_join(pairs, metric, threshold).unwrap().value),
            "{case}, {metric}"
        );

        let copies = find_copies(&kernels, self).unwrap();
        let mut found = Vec::new();
        let sink = &mut |pairs: &[ScoredPair]| found.extend(pairs.iter().map(bits));
        let got = try_batched_approximate_join(&kernels, join, &copies, target(0.99), sink).unwrap().value;
        let expected = kernels.approximate_join(pairs, metric, threshold, target(0.99)).unwrap().value;
        assert_eq!((got.recall, got.exact), (expected.recall, expected.exact), "{case}, {metric}");
        let expected = if got.exact.is_some() { Vec::new() } else { renumbered(expected.found) };
        assert!(found == expected, "{case}, {metric}");
        got.exact
    }
}

impl Store for Copying<'_> {
    fn shape(&self) -> (usize, usize) {
        (self.rows.rows(), self.rows.dim())
    }

    fn in_memory(&self, _held_bytes: usize) -> Option<SearchRows<'_>> {
        (self.batch_rows == IN_MEMORY).then_some(self.rows)
    }

    fn batch_rows(&self, _held_bytes: usize) -> usize {
        self.batch_rows
    }

    fn run(&self, pass: Pass<'_>) -> Result<(), BatchError> {
        let kernels = kernels();
        let shared = self.copy(pass.shared);
        for (number, rows) in pass.batches.iter().enumerate() {
            self.largest_batch.set(self.largest_batch.get().max(rows.len()));
            let rows = self.copy(rows);
            let batch = Batch {
                shared: shared.view(),
                rows: rows.view(),
                metric: self.metric,
                threshold: self.threshold,
            };
            (pass.collect)(number, run_batch(&kernels, (pass.task)(number), batch)?)?;
        }
        Ok(())
    }
}

/// Joins most rows of a table with each other, and then a third of them with the others.
fn assert_same_for(kind: Kind, rows: u32, batch_rows: usize) {
    let table = kind.table(rows as usize, 30);
    let most = Vec::from_iter((0..rows).filter(|row| row % 11 != 3));
    let (left, right): (Vec<u32>, Vec<u32>) = most.iter().partition(|&row| row % 3 == 1);
    for metric in [Metric::L2, Metric::Cosine] {
        let store = Copying::new(&table, metric, close_threshold(&table, metric), batch_rows);
        let case = format!("{kind:?} in batches of {batch_rows}");
        assert_eq!(store.assert_same_answers(&case, &most, None), None, "{case}");
        assert_eq!(store.assert_same_answers(&case, &left, Some(&right)), None, "{case}");
    }
}

#[test]
fn copies_zeros_and_tight_clusters_get_the_answer_in_memory() {
    for kind in [Kind::Copies, Kind::ZeroRows, Kind::SkewedClusters] {
        assert_same_for(kind, 2_000, 400);
        assert_same_for(kind, 2_000, IN_MEMORY);
    }
}

#[test]
#[ignore = "slow tier"]
fn awkward_tables_get_the_answer_in_memory() {
    for kind in Kind::ALL {
        for batch_rows in [350, 1_200, 5_000, IN_MEMORY] {
            assert_same_for(kind, 4_000, batch_rows);
        }
    }
}

#[test]
fn a_cell_that_exceeds_a_batch_is_divided_in_passes() {
    // A third of the rows lie within a step of the codes.
    let value = |row: usize, column| noise(row, column) * if row.is_multiple_of(3) { 1e-4 } else { 1.0 };
    let table = Table::from_fn(6_000, 12, value);
    let store = Copying::new(&table, Metric::L2, "0.00008".parse().unwrap(), 700);

    assert_eq!(store.assert_same_answers("a tight cell", &Vec::from_iter(0..6_000), None), None);
    assert!(store.largest_batch.get() <= 700);
}

#[test]
fn very_many_pairs_are_left_to_the_exact_join() {
    let table = Kind::Noise.table(1_500, 12);
    let store = Copying::new(&table, Metric::L2, "3".parse().unwrap(), 500);
    let all = Vec::from_iter(0..1_500);
    assert_eq!(store.assert_same_answers("noise", &all, None), Some(ExactReason::ManyPairs));
}
