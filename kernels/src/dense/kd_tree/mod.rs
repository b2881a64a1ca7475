//! Exact search and joins by distance in up to four dimensions, over a k-d tree (Bentley 1975).
//!
//! [`build`] splits the rows into nested boxes, [`walk`] visits those that a query can reach, and [`join`] lists pairs
//! in order. Joins by [`cosine`] use it on unit vectors. The answers are bit-identical to those of a scan.

mod build;
pub(crate) mod cosine;
pub(crate) mod join;
#[cfg(test)]
mod tests;
mod walk;

use std::ops::Range;

use rayon::prelude::*;

use self::build::TOGETHER;
pub(crate) use self::build::Tree;
use self::walk::Walk;
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::types::{Cancellation, Goal, Neighbor, SearchRows, SearchStats};

/// Beyond this, a query reaches too many boxes.
pub(crate) const MAX_DIM: usize = 4;
/// Queries in one task. A search for no more touches no thread pool.
pub(crate) const TASK: usize = 256;

/// A row, with zeros behind its last component.
type Point = [f32; MAX_DIM];

#[inline]
fn point(rows: SearchRows<'_>, row: usize) -> Point {
    let mut scratch = [0.0; MAX_DIM];
    let values = rows.row(row, &mut scratch[..rows.dim()]);
    std::array::from_fn(|axis| values.get(axis).copied().unwrap_or(0.0))
}

impl Tree {
    /// For each query the wanted ones of its `rows`, nearest first, ties by the lower row. Progress counts queries.
    pub(crate) fn search(
        &self,
        level: Option<Level>,
        rows: SearchRows<'_>,
        queries: SearchRows<'_>,
        goal: Goal,
        threads: usize,
        cancellation: &Cancellation,
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        cancellation.begin(queries.rows() as u64);
        let order = match queries.rows() {
            few @ ..=TASK => (0..few as u64).collect(),
            many => in_tree_order(self, queries, 0..many),
        };

        let mut answers = vec![Vec::new(); queries.rows()];
        let mut stats = SearchStats::default();
        // In rounds, so that few lists wait for their place.
        for round in order.chunks(64 * TASK * threads) {
            let task = |task: &[u64]| {
                let mut walk = Walk::new(level, self, rows, goal);
                let points = points_of(queries, task);
                let points = points.iter().take_while(|_| !cancellation.is_cancelled());
                let lists: Vec<_> = points.map(|query| walk.nearest(query)).collect();
                cancellation.advance(task.len() as u64);
                (lists, walk.stats)
            };

            let found = map_tasks(threads, round.chunks(TASK), task);
            for (task, (lists, counts)) in round.chunks(TASK).zip(found) {
                for (&entry, list) in task.iter().zip(lists) {
                    answers[row_of(entry)] = list;
                }
                stats += counts;
            }
        }
        (answers, stats)
    }
}

/// Sorts some queries by their position in the tree, so that successive walks find their boxes cached. An entry has the
/// position in its high half, and the query in its low half.
fn in_tree_order(tree: &Tree, queries: SearchRows<'_>, range: Range<usize>) -> Vec<u64> {
    let mut order: Vec<u64> = range.map(|query| query as u64).collect();
    order.par_chunks_mut(TOGETHER).with_min_len(TASK).for_each(|entries| {
        let points = std::array::from_fn(|at| point(queries, row_of(entries[at.min(entries.len() - 1)])));
        for (entry, place) in entries.iter_mut().zip(tree.places(&points)) {
            *entry |= u64::from(place) << 32;
        }
    });
    order.par_sort_unstable_by_key(|entry| entry >> 32);
    order
}

/// The query of an entry of [`in_tree_order`].
const fn row_of(entry: u64) -> usize {
    entry as u32 as usize
}

/// In a loop of its own, the reads of scattered queries overlap.
fn points_of(queries: SearchRows<'_>, entries: &[u64]) -> Vec<Point> {
    entries.iter().map(|&entry| point(queries, row_of(entry))).collect()
}
