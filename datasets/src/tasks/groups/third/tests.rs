//! The rule of a third against its definition.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_kernels::{DenseView, SparseMetric};

use super::*;
use crate::tasks::testing::{Silent, kernels};

/// Points on a line with whole coordinates are a pair within this distance.
const REACH: u32 = 40;

fn found_groups(points: &[u32]) -> Vec<usize> {
    let values = Vec::from_iter(points.iter().map(|&point| point as f32));
    let rows = RowsView::Dense(DenseView::new(&values, values.len(), 1).unwrap());
    let options = PairOptions::new(SparseMetric::L2.into(), REACH.to_string().parse().unwrap());
    let blocks = [Block::whole(points.len(), 0).unwrap()];
    let found = groups(&kernels(), &Silent, rows, &blocks, &options).unwrap().duplicates;
    assert_eq!(found.pairs(), close_pairs(points).len() as u64);

    let mut lowest = Vec::from_iter(0..points.len());
    found.removed().for_each(|(row, group)| lowest[row] = group);
    lowest
}

/// Best first, and then by rows.
fn close_pairs(points: &[u32]) -> Vec<(usize, usize)> {
    let distance = |&(a, b): &(usize, usize)| points[a].abs_diff(points[b]);
    let all = (0..points.len()).flat_map(|a| (a + 1..points.len()).map(move |b| (a, b)));
    let mut pairs = Vec::from_iter(all.filter(|pair| distance(pair) <= REACH));
    pairs.sort_by_key(distance);
    pairs
}

/// The groups if each pair in turn unites two whose points `may_unite`.
fn unite(points: &[u32], pairs: &[(usize, usize)], may_unite: impl Fn(&[u32], &[u32]) -> bool) -> Vec<usize> {
    let mut lowest = Vec::from_iter(0..points.len());
    for &(a, b) in pairs {
        let [a, b] = [lowest[a], lowest[b]];
        if a != b && may_unite(&members(points, &lowest, a), &members(points, &lowest, b)) {
            lowest.iter_mut().filter(|group| **group == a.max(b)).for_each(|group| *group = a.min(b));
        }
    }
    lowest
}

fn members(points: &[u32], lowest: &[usize], group: usize) -> Vec<u32> {
    points.iter().zip(lowest).filter(|&(_, &own)| own == group).map(|(&point, _)| point).collect()
}

fn groups_by_definition(points: &[u32]) -> Vec<usize> {
    let mut pairs = close_pairs(points);
    let components = unite(points, &pairs, |_, _| true);
    let is_whole = Vec::from_iter((0..points.len()).map(|component| {
        let mut distinct = members(points, &components, component);
        distinct.sort_unstable();
        distinct.dedup();
        10 * close_pairs(&distinct).len() >= 9 * distinct.len() * distinct.len().saturating_sub(1) / 2
    }));

    // A copy is not compared by itself.
    let is_original = |row: usize| !points[..row].contains(&points[row]);
    pairs.retain(|&(a, b)| points[a] == points[b] || (is_original(a) && is_original(b)));
    let divided = unite(points, &pairs, |first, second| {
        let close = first.iter().flat_map(|a| second.iter().filter(|b| a.abs_diff(**b) <= REACH));
        3 * close.count() >= first.len() * second.len()
    });
    components
        .into_iter()
        .zip(divided)
        .map(|(whole, part)| if is_whole[whole] { whole } else { part })
        .collect()
}

#[test]
fn a_stray_pair_does_not_unite_two_groups() {
    assert_eq!(found_groups(&[0, 1, 2, 42, 43, 44]), [0, 0, 0, 3, 3, 3]);
    assert_eq!(found_groups(&[0, 1, 2, 41, 42, 43]), [0; 6]);
}

#[test]
fn the_groups_are_those_of_the_definition() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for crowd in [0, 0, 0, 30, 60, 90] {
        for spread in [300, 1_000, 3_000] {
            // A crowd at the start ends the storing of pairs, so that the other rows are joined again.
            let mut points = Vec::from_iter((0..crowd).map(|_| random.next_u32() % (REACH + 5)));
            points.extend((0..80).map(|_| 2 * REACH + random.next_u32() % spread));
            assert_eq!(found_groups(&points), groups_by_definition(&points), "{points:?}");
        }
    }
}

#[test]
fn a_crowd_is_recognised_from_its_first_pairs_and_a_chain_is_not() {
    let mut crowd = Components::new(100).unwrap();
    let mut chain = Components::new(100).unwrap();
    for row in 1..100 {
        crowd.link(0, row);
        chain.link(row - 1, row);
    }
    assert!(crowd.are_mostly_crowds() && !chain.are_mostly_crowds());
}
