//! The filter against all products of its coded rows, and those against the cosines.

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::rows::CodedEntry;
use super::*;
use crate::sparse::join::tests::rows;
use crate::sparse::scan::Tasks;
use crate::types::sparse::sparse_score::{cosine_of, magnitude};
use crate::types::{PrefixFilterEstimate, SparseBatch};

struct Collected<'a> {
    cutoffs: &'a [u32],
    pairs: Mutex<Vec<CandidatePair>>,
}

impl CandidateSink for Collected<'_> {
    fn cutoff(&self, left: u32) -> u32 {
        self.cutoffs.get(left as usize).copied().unwrap_or(0)
    }

    fn take(&self, pairs: &[CandidatePair]) {
        self.pairs.lock().unwrap().extend(pairs);
    }

    fn is_closed(&self) -> bool {
        false
    }
}

fn walked(filter: &PrefixFilter, rows: Range<usize>, cutoffs: &[u32]) -> Vec<CandidatePair> {
    let sink = Collected { cutoffs, pairs: Mutex::default() };
    filter.walk(rows, &sink);
    let mut pairs = sink.pairs.into_inner().unwrap();
    pairs.sort_unstable();
    pairs
}

fn one_table<'a>(rows: &'a SparseBatch<'a>) -> FilterInput<'a> {
    FilterInput::of_sides(None, None, rows, Similarity::Cosine)
}

fn levels() -> impl Iterator<Item = Option<Level>> {
    Level::all().map(Some).chain([None])
}

/// All pairs in ascending order, with the dot products of their coded rows.
fn products(input: &FilterInput<'_>) -> Vec<(CandidatePair, u32)> {
    let filter = input.build(1, Cancellation::NONE);
    let mut all = Vec::new();
    for left in 0..input.left_rows() {
        let mut magnitudes = vec![0; filter.rank_count];
        for entry in filter.left().rows.row(left) {
            magnitudes[entry.rank() as usize] = entry.magnitude();
        }
        let product = |entry: &CodedEntry| entry.magnitude() * magnitudes[entry.rank() as usize];
        let first = if input.left.is_none() { left + 1 } else { 0 };
        for right in first..input.right.len() {
            let pair = CandidatePair { left: left as u32, right: right as u32 };
            all.push((pair, filter.right.rows.row(right).iter().map(product).sum()));
        }
    }
    all
}

fn reaching(products: &[(CandidatePair, u32)], cutoff: impl Fn(usize) -> u32) -> Vec<CandidatePair> {
    products.iter().filter(|(pair, dot)| *dot >= cutoff(pair.left as usize)).map(|&(pair, _)| pair).collect()
}

#[test]
fn coded_products_bound_the_cosines_even_if_columns_share_ranks() {
    for batch in [rows(300, 6, 40, 1), rows(40, 400, 2_000, 1)] {
        for max_ranks in [Ranks::MAX_COUNT, 16] {
            let input =
                FilterInput { ranks: Ranks::new(None, batch.indices(), max_ranks), ..one_table(&batch) };
            assert!(input.ranks.count() <= max_ranks);

            let products = products(&input);
            for &(pair, dot) in &products {
                let [left, right] = [pair.left, pair.right].map(|row| row as usize);
                let norms = magnitude(batch.row(left).1) * magnitude(batch.row(right).1);
                let cosine = cosine_of(batch.dot(left, &batch, right), norms);
                assert!(dot >= cutoff_of_cosine(cosine.abs()), "{pair:?} with {max_ranks} ranks");
            }

            let cutoff = cutoff_of_cosine(0.7);
            let filter = input.build(cutoff, Cancellation::NONE);
            assert!(walked(&filter, 0..batch.rows(), &[]) == reaching(&products, |_| cutoff));
        }
    }
}

/// With few columns the lists take several blocks, and with many the columns share planes.
#[test]
fn every_level_lists_each_pair_that_reaches_the_cutoff_once() {
    for batch in [rows(1_500, 8, 12, 1), rows(900, 40, 3_000, 1)] {
        let products = products(&one_table(&batch));
        for cutoff in [0.3, 0.8, 1.0].map(cutoff_of_cosine) {
            let expected = reaching(&products, |_| cutoff);
            assert!(!expected.is_empty());
            for level in levels() {
                let filter = FilterInput { level, ..one_table(&batch) }.build(cutoff, Cancellation::NONE);
                let found = [0..100, 100..batch.rows()].map(|rows| walked(&filter, rows, &[])).concat();
                assert!(found == expected, "{level:?} at {cutoff}");
            }
        }
    }
}

/// A bound is tight for a pair whose product equals the cutoff.
#[test]
fn no_bound_loses_a_pair_that_lies_on_the_cutoff() {
    for batch in [rows(150, 6, 12, 1), rows(20, 1, 2, 1)] {
        let input = one_table(&batch);
        let products = products(&input);
        let cutoffs = BTreeSet::from_iter(products.iter().map(|&(_, dot)| dot));
        for &cutoff in cutoffs.range(cutoff_of_cosine(0.45)..) {
            let filter = input.build(cutoff, Cancellation::NONE);
            assert!(walked(&filter, 0..batch.rows(), &[]) == reaching(&products, |_| cutoff), "at {cutoff}");
        }
    }
}

#[test]
fn each_query_can_have_its_own_cutoff() {
    let batch = rows(1_200, 8, 20, 1);
    let input = |level| FilterInput::of_queries(level, &batch, 500..1_200, &batch);
    let products = products(&input(None));

    let least = cutoff_of_cosine(0.4);
    let own_cutoff = |(query, products): (usize, &[(CandidatePair, u32)])| {
        let mut dots = Vec::from_iter(products.iter().map(|&(_, dot)| dot));
        least.max(*dots.select_nth_unstable(products.len() - 1 - query % 50).1)
    };
    let cutoffs = Vec::from_iter(products.chunks(batch.rows()).enumerate().map(own_cutoff));
    for level in levels() {
        let found = walked(&input(level).build(least, Cancellation::NONE), 0..cutoffs.len(), &cutoffs);
        assert!(found == reaching(&products, |query| cutoffs[query]), "{level:?}");
    }
}

#[test]
fn far_more_candidates_than_expected_come_in_order_and_in_several_passes() {
    let batch = rows(800, 6, 30, 1);
    let input = one_table(&batch);
    let at_least = Decimal::from_ten_thousandths(4_000);
    let control = crate::Control::new();
    let cancellation = Cancellation::of(&control);

    let estimate = PrefixFilterEstimate { postings: 0, candidates: 0, ns: 0.0 };
    let mut ordered = OrderedCandidates::new(&input, at_least, estimate, &cancellation);
    let tasks = Tasks::begin(batch.rows(), batch.nnz(), true, &cancellation);
    let mut next =
        |mut some| ordered.map(&tasks, &mut some, usize::MAX, &cancellation, |(), _, pairs| pairs.to_vec());

    let mut found = next(0..1);
    assert!(control.progress().fraction() < 0.9);
    found.extend(next(1..tasks.count()));
    assert_eq!(control.progress().done, control.progress().total);
    assert!(found == reaching(&products(&input), |_| input.cutoff(at_least)));
}
