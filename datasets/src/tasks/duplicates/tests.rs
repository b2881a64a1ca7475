//! The verdicts against their definition, with joiners that count or miss pairs, and within limits.

use std::cmp::Ordering;
use std::io;

use proptest::prelude::*;
use tensor_kernels::{DenseView, RecallTarget, SparseMetric, Threads};

use super::chained_crowds::chain_crowds;
use super::joiner::{Joiner, Link, Pair};
use super::score::score;
use super::*;
use crate::tasks::RecallReport;
use crate::tasks::metric::RowMetric;
use crate::tasks::rows::blocks;
use crate::tasks::testing::{Silent, kernels};

/// Compares all pairs one by one, and counts them.
struct Plain<'a> {
    rows: RowsView<'a>,
    is_pair: &'a dyn Fn(usize, usize) -> bool,
    /// Whether it claims that it may miss pairs.
    approximates: bool,
    comparisons: usize,
}

impl<'a> Plain<'a> {
    fn new(rows: RowsView<'a>, is_pair: &'a dyn Fn(usize, usize) -> bool) -> Self {
        Self { rows, is_pair, approximates: false, comparisons: 0 }
    }

    /// The kept row of each row, if all are one block.
    fn kept_rows(&mut self) -> Vec<usize> {
        let mut found = Duplicates::new(self.rows.rows()).unwrap();
        found.add_block(self, (0..self.rows.rows() as u32).collect()).unwrap();
        kept_rows(&found, self.rows.rows())
    }
}

impl Joiner for Plain<'_> {
    type Error = io::Error;

    fn pairs_among(
        &mut self,
        _share: f64,
        left: &[u32],
        right: Option<&[u32]>,
        pair: &mut Pair<'_>,
    ) -> io::Result<()> {
        for (position, a) in left.iter().map(|&row| row as usize).enumerate() {
            for b in right.unwrap_or(&left[position + 1..]).iter().map(|&row| row as usize) {
                self.comparisons += 1;
                if (self.is_pair)(a, b) {
                    pair(a, b, 1.0);
                }
            }
        }
        Ok(())
    }

    fn links_among(&mut self, rows: &[u32], link: &mut Link<'_>) -> io::Result<()> {
        let mut open = rows.to_vec();
        chain_crowds(self, &mut open, link)?;
        self.pairs_among(1.0, &open, None, &mut |left, right, _| link(left, right))
    }

    fn set_copies_aside(&mut self, rows: &mut Vec<u32>, keep: usize) -> io::Result<Vec<(u32, u32)>> {
        self.rows.set_copies_aside(rows, keep, Threads::from_count(1))
    }

    fn nearest_first(&self, a: f64, b: f64) -> Ordering {
        b.total_cmp(&a)
    }

    fn approximates(&self, _rows: usize) -> bool {
        self.approximates
    }
}

fn dense(values: &[f32], dim: usize) -> RowsView<'_> {
    RowsView::Dense(DenseView::new(values, values.len() / dim, dim).unwrap())
}

fn kept_rows(found: &Duplicates, rows: usize) -> Vec<usize> {
    let mut kept = Vec::from_iter(0..rows);
    found.removed().for_each(|(row, by)| kept[row] = by);
    kept
}

/// By the definition, without setting copies aside: the kept row of each, and the number of pairs.
fn by_definition(is_pair: impl Fn(usize, usize) -> bool, count: usize, chains: bool) -> (Vec<usize>, u64) {
    let mut kept: Vec<usize> = (0..count).collect();
    let pairs: Vec<_> =
        (0..count).flat_map(|b| (0..b).map(move |a| (a, b))).filter(|&(a, b)| is_pair(a, b)).collect();
    for &(a, b) in &pairs {
        let (low, high) = (kept[a].min(kept[b]), kept[a].max(kept[b]));
        if chains {
            kept.iter_mut().filter(|group| **group == high).for_each(|group| *group = low);
        } else if kept[a] == a && kept[b] == b {
            kept[b] = a;
        }
    }
    (kept, if chains { pairs.len() as u64 } else { 0 })
}

#[test]
fn a_group_of_close_rows_takes_linear_work() {
    let values = Vec::from_iter((0..10_000).map(|row| row as f32));
    let mut joiner = Plain::new(dense(&values, 1), &|_, _| true);
    assert_eq!(joiner.kept_rows(), vec![0; values.len()]);
    assert!(joiner.comparisons < 3 * values.len(), "{}", joiner.comparisons);
}

#[test]
fn chains_compare_few_pairs_within_a_crowd() {
    let values = Vec::from_iter((0..9_000).map(|row| row as f32));
    let is_pair = |a, b| a % 3 == b % 3;
    let mut joiner = Plain::new(dense(&values, 1), &is_pair);
    let mut found = Duplicates::new(values.len()).unwrap();
    found.chain_block(&mut joiner, None, (0..9_000).collect()).unwrap();
    assert!(found.removed().eq((3..9_000).map(|row| (row, row % 3))));

    // The rows of different crowds are still compared.
    let between_crowds = 3 * 3_000 * 3_000;
    assert!(joiner.comparisons < between_crowds + 20 * values.len(), "{}", joiner.comparisons);
}

#[test]
fn a_missed_pair_keeps_only_one_of_many_equal_rows() {
    let mut joiner = Plain::new(dense(&[1.0, 2.0, 2.0, 2.0, 2.0], 1), &|a, b| (a, b) != (0, 2));
    assert_eq!(joiner.kept_rows(), [0, 0, 2, 0, 0]);
}

#[test]
fn a_crowd_is_settled_by_its_first_row() {
    let values = Vec::from_iter((0..2_000).map(|row| row as f32));
    let in_crowd = |row: usize| row % 4 == 3;
    let is_pair = |a, b| in_crowd(a) && in_crowd(b);
    let mut joiner = Plain::new(dense(&values, 1), &is_pair);

    let mut found = Duplicates::new(values.len()).unwrap();
    let mut open = Vec::from_iter(0..2_000);
    found.drop_crowds(&mut joiner, &mut open).unwrap();
    assert!(open.iter().map(|&row| row as usize).eq((0..2_000).filter(|&row| !in_crowd(row))));
    assert!(found.removed().eq((7..2_000).step_by(4).map(|row| (row, 3))));
    assert!(joiner.comparisons < 20 * values.len(), "{}", joiner.comparisons);
}

/// Rows of 16 numbers from a hash. Every fifth is a near copy of an earlier one, and every fiftieth an equal one.
fn near_copies(rows: usize) -> Vec<f32> {
    let noise = |row: usize, column: usize| {
        let mix = |bits: u64| (bits ^ bits >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let hash = mix(mix(mix((16 * row + column + 1) as u64)));
        (hash >> 40) as f32 / (1 << 23) as f32 - 1.0
    };
    let value = |row: usize, column| match row % 50 {
        49 => noise(row / 10 * 5, column),
        _ if row % 5 == 4 => noise(row / 10 * 5, column) + 0.3 * noise(row, column),
        _ => noise(row, column),
    };
    (0..16 * rows).map(|at| value(at / 16, at % 16)).collect()
}

fn by_cosine(recall: Option<f64>) -> DuplicateOptions {
    let mut pairs = PairOptions::new(RowMetric::Vectors(SparseMetric::Cosine), "0.95".parse().unwrap());
    pairs.recall = recall.map(|recall| RecallTarget::new(recall).unwrap().even_if_small());
    DuplicateOptions::new(pairs)
}

/// The removed rows, their kept rows and the bits of their scores.
fn verdicts(found: &Duplicates) -> Vec<(usize, usize, u64)> {
    found.removed().map(|(row, kept)| (row, kept, found.score_of_pair(row).to_bits())).collect()
}

#[test]
fn limits_change_no_verdict() {
    let values = near_copies(3_000);
    let rows = dense(&values, 16);
    let tables = Tables { first: rows, second: None, blocks: None };
    let folder = tempfile::tempdir().unwrap();

    for (recall, chains, nearest) in [(Some(0.6), false, true), (Some(0.6), true, false), (None, false, true)]
    {
        let options = DuplicateOptions { chains, nearest, ..by_cosine(recall) };
        let expected = in_blocks(&kernels(), &Silent, tables, Access::Copied(rows), &options).unwrap();
        assert!(expected.duplicates.removed().count() > 300);
        assert_eq!(
            matches!(expected.outcome.recall, Some(RecallReport::Approximate { .. })),
            recall.is_some()
        );

        for (memory, spills) in [(None, false), (Some(600_000), false), (Some(600_000), true)] {
            let limits = Limits { memory, spill: spills.then(|| folder.path().to_owned()), scratch: None };
            let got = duplicates_within(&kernels(), &Silent, rows, None, &options, &limits).unwrap();
            assert!(verdicts(&got.duplicates) == verdicts(&expected.duplicates), "{options:?}, {limits:?}");
            assert!(got.nearest.as_ref().map(verdicts) == expected.nearest.as_ref().map(verdicts));
            assert_eq!(got.outcome.recall, expected.outcome.recall);
        }
    }
}

#[test]
fn chains_are_the_same_without_counting_their_pairs() {
    let mut values = near_copies(3_000);
    // Every sixth row joins a crowd around the first.
    for at in (16..values.len()).filter(|at| (at / 16) % 6 == 0) {
        values[at] = values[at % 16] + values[at] / 50.0;
    }
    let rows = dense(&values, 16);
    let sparse = rows.to_sparse(rows.non_zeros().unwrap()).unwrap();

    for (rows, recall) in [(rows, None), (rows, Some(0.6)), (RowsView::Sparse(&sparse), Some(0.6))] {
        let counting = DuplicateOptions { chains: true, ..by_cosine(recall) };
        let expected = duplicates(&kernels(), &Silent, rows, None, &counting).unwrap();
        assert!(expected.duplicates.pairs() > 100_000);

        let options = DuplicateOptions { count_pairs: false, ..counting };
        let tables = Tables { first: rows, second: None, blocks: None };
        let within = |memory| {
            duplicates_within(
                &kernels(),
                &Silent,
                rows,
                None,
                &options,
                &Limits { memory, ..Limits::default() },
            )
        };
        let copied = in_blocks(&kernels(), &Silent, tables, Access::Copied(rows), &options);
        let copied = copied.unwrap();
        // An approximate join then gets the rows in parts, and may miss other pairs.
        let is_approximate = recall.is_some() && rows.dense().is_some();
        let [removed, of_counting] = [&copied, &expected].map(|found| found.duplicates.removed().count());
        assert!(removed * 10 >= of_counting * 9, "{removed} of {of_counting}");
        let expected = if is_approximate { &copied } else { &expected };

        for got in [&copied, &within(None).unwrap(), &within(Some(350_000)).unwrap()] {
            assert!(verdicts(&got.duplicates) == verdicts(&expected.duplicates), "{recall:?}");
            assert_eq!(got.outcome.recall, expected.outcome.recall);
        }
    }
}

#[test]
fn a_scratch_folder_that_is_gone_is_named() {
    let values = near_copies(3_000);
    let limits = Limits { memory: Some(600_000), spill: Some("no such folder".into()), scratch: None };
    let failed =
        duplicates_within(&kernels(), &Silent, dense(&values, 16), None, &by_cosine(Some(0.9)), &limits);
    assert!(failed.unwrap_err().to_string().starts_with("cannot create a scratch file in no such folder"));
}

proptest! {
    /// By the inner product, some equal rows are a pair and some are not.
    #[test]
    fn copies_and_blocks_change_no_verdict(
        table in prop::collection::vec(([-1_i8..3, 0_i8..2], "[ab]"), 1..40),
        least in 1_u8..4,
        chains: bool,
    ) {
        let values: Vec<f32> = table.iter().flat_map(|(row, _)| row.map(f32::from)).collect();
        let keys: Vec<&String> = table.iter().map(|(_, key)| key).collect();
        let rows = dense(&values, 2);
        let is_close = |a, b| score(rows, a, b, SparseMetric::Dot) >= least.into();

        let mut found = Duplicates::new(table.len()).unwrap();
        let mut joiner = Plain::new(rows, &is_close);
        for block in blocks(&keys, &[]).unwrap() {
            if chains {
                found.chain_block(&mut joiner, Some(rows), block.first).unwrap();
            } else {
                found.add_block(&mut joiner, block.first).unwrap();
            }
        }
        let expected = by_definition(|a, b| keys[a] == keys[b] && is_close(a, b), table.len(), chains);
        prop_assert_eq!((kept_rows(&found, table.len()), found.pairs()), expected);
    }

    /// Points on a line, in overlapping crowds and between them.
    #[test]
    fn crowds_lose_the_rows_of_the_definition(
        places in prop::collection::vec(prop_oneof![0_u16..30, 40_u16..50, 0_u16..2_000], 50..300),
        reach in 1_u16..25,
    ) {
        let values = Vec::from_iter(places.iter().map(|&place| f32::from(place)));
        let is_pair = |a: usize, b: usize| places[a].abs_diff(places[b]) <= reach;
        let kept = Plain { approximates: true, ..Plain::new(dense(&values, 1), &is_pair) }.kept_rows();

        let mut chained = Duplicates::new(places.len()).unwrap();
        let all = (0..places.len() as u32).collect();
        chained.chain_block(&mut Plain::new(dense(&values, 1), &is_pair), None, all).unwrap();
        prop_assert_eq!(kept_rows(&chained, places.len()), by_definition(is_pair, places.len(), true).0);

        let (expected, _) = by_definition(is_pair, places.len(), false);
        for (row, &by) in kept.iter().enumerate() {
            prop_assert_eq!(by == row, expected[row] == row);
            prop_assert!(by <= row && kept[by] == by && is_pair(by, row));
        }
    }
}
