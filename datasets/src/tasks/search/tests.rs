//! Blocks, copies and the options change a search only as its definition says.

use proptest::prelude::*;
use tensor_kernels::{Control, SparseBatch, SparseMetric};

use super::*;
use crate::tasks::rows::{Block, blocks};
use crate::tasks::testing::{Silent, kernels};

/// Each query with its neighbours and their scores.
type Results = Vec<(usize, Vec<(u32, f64)>)>;

/// A row for each set of up to eight elements.
fn sparse_rows(sets: &[u8]) -> SparseBatch<'static> {
    let mut indptr = vec![0];
    let mut indices = Vec::new();
    for set in sets {
        indices.extend((0..8).filter(|bit| set >> bit & 1 == 1));
        indptr.push(indices.len());
    }
    let values = vec![1.0; indices.len()];
    SparseBatch::new(8, indptr, indices, values).unwrap()
}

fn jaccard(a: u8, b: u8) -> f64 {
    if a | b == 0 { 1.0 } else { f64::from((a & b).count_ones()) / f64::from((a | b).count_ones()) }
}

fn by_definition(
    corpus: &[u8],
    queries: Option<&[u8]>,
    blocks: &[Block],
    options: &SearchOptions,
) -> Results {
    let mut results = Vec::new();
    for block in blocks {
        for &query in if queries.is_some() { &block.second } else { &block.first } {
            let set = queries.unwrap_or(corpus)[query as usize];
            if options.skip_empty_queries && set == 0 {
                continue;
            }

            let others = block.first.iter().filter(|&&row| queries.is_some() || row != query);
            let mut found = Vec::from_iter(others.map(|&row| (row, jaccard(set, corpus[row as usize]))));
            found.retain(|&(_, score)| score > 0.0 || !options.skip_zero_scores);
            found.sort_by(|a, b| b.1.total_cmp(&a.1));
            found.truncate(options.k.unwrap_or(usize::MAX));
            results.push((query as usize, found));
        }
    }
    results
}

proptest! {
    /// So few distinct rows have many copies, and the larger tables have enough queries to set those aside.
    #[test]
    fn a_search_gives_the_results_of_its_definition(
        table in prop::collection::vec((0_u8..8, "[ab]"), 1..700),
        has_queries: bool,
        has_blocks: bool,
        k in prop::option::weighted(0.9, 1_usize..5),
        [skip_zero_scores, skip_empty_queries, keeps_results]: [bool; 3],
    ) {
        let (corpus, keys): (Vec<u8>, Vec<String>) = table.into_iter().unzip();
        let queries = Vec::from_iter(corpus.iter().rev().map(|set| set << 1));
        let keys = if has_blocks { keys } else { vec![String::new(); keys.len()] };
        let blocks = blocks(&keys, &keys).unwrap();
        let metric = SparseMetric::Jaccard.into();
        let options = SearchOptions { k, skip_zero_scores, skip_empty_queries, keeps_results, ..SearchOptions::new(metric) };

        let corpus_rows = sparse_rows(&corpus);
        let query_rows = sparse_rows(&queries);
        let tables = Tables {
            first: RowsView::Sparse(&corpus_rows),
            second: has_queries.then_some(RowsView::Sparse(&query_rows)),
            blocks: has_blocks.then_some(&blocks),
        };
        let mut results = Results::new();
        search(&kernels(), &Silent, tables, &options, &mut |query, found| {
            results.push((query, found.iter().map(|neighbor| (neighbor.row, neighbor.score)).collect()));
            Ok(())
        })
        .unwrap();
        prop_assert_eq!(results, by_definition(&corpus, has_queries.then_some(&queries), &blocks, &options));
    }
}

#[test]
fn only_the_first_copies_of_a_sparse_row_are_searched() {
    let rows = sparse_rows(&[[7, 7, 1].repeat(200), vec![2]].concat());
    let tables = Tables { first: RowsView::Sparse(&rows), second: None, blocks: None };
    let mut searched = None;
    Task::run_on_blocks(&kernels(), &Silent, tables, false, |task, _, block| {
        let options = SearchOptions { k: Some(2), ..SearchOptions::new(SparseMetric::Cosine.into()) };
        searched = without_surplus_copies(task, block.first, block.first, &options);
        Ok(())
    })
    .unwrap();
    assert_eq!(searched.unwrap(), [0, 1, 2, 5, 600]);
}

#[test]
fn blocks_and_batches_share_one_fraction() {
    let rows = sparse_rows(&Vec::from_iter((0..6_000).map(|row| (row % 251) as u8)));
    let keys = Vec::from_iter((0..6_000).map(|row| ["a", "b"][row % 2]));
    let blocks = blocks(&keys, &[]).unwrap();
    let tables = Tables { first: RowsView::Sparse(&rows), second: None, blocks: Some(&blocks) };
    let options = SearchOptions { k: Some(1), ..SearchOptions::new(SparseMetric::Dot.into()) };

    let control = Control::new();
    let mut fractions = Vec::new();
    search(&kernels().with_control(&control), &Silent, tables, &options, &mut |_, _| {
        fractions.push(control.fraction());
        Ok(())
    })
    .unwrap();

    // Each block has three batches.
    fractions.dedup();
    assert_eq!((fractions.len(), fractions[2], fractions[5]), (6, 0.5, 1.0));
    assert!(fractions.is_sorted() && fractions[0] < 0.25, "{fractions:?}");
}
