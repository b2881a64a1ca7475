//! Exact search and joins by distance in up to four dimensions, over a k-d tree (Bentley 1975).
//!
//! [`build`] splits the rows into nested boxes, [`walk`] visits those that a query can reach, and [`join`] lists pairs
//! in order. Joins by [`cosine`] use it on unit vectors. The answers have the bytes of a scan.

mod build;
pub(crate) mod cosine;
pub(crate) mod join;
#[cfg(test)]
mod tests;
mod walk;

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rayon::prelude::*;

use self::build::{TOGETHER, Tree};
use self::walk::Walk;
use crate::platform::isa::Level;
use crate::types::{Metric, Neighbor, SearchRows, SearchSpec, SearchStats, Watch};

/// Beyond this, a query reaches too many boxes.
const MAX_DIM: usize = 4;
/// A scan of fewer rows takes no longer than a walk.
const MIN_ROWS: usize = 512;
/// Building takes about as long as scanning for this many queries.
const MIN_QUERIES: usize = 256;
/// A walk pays while at most one in so many rows is wanted.
const ROWS_PER_NEIGHBOR: usize = 16;
/// Queries in one task.
const TASK: usize = 256;

/// A row, with zeros behind its last component.
type Point = [f32; MAX_DIM];

#[inline]
fn point(rows: SearchRows<'_>, row: usize) -> Point {
    let mut room = [0.0; MAX_DIM];
    let values = rows.row(row, &mut room[..rows.dim()]);
    std::array::from_fn(|axis| values.get(axis).copied().unwrap_or(0.0))
}

/// Whether a tree over these rows answers faster than a scan.
fn suits(rows: SearchRows<'_>, metric: Metric) -> bool {
    metric == Metric::L2 && (1..=MAX_DIM).contains(&rows.dim()) && rows.rows() >= MIN_ROWS
}

/// The tree of a corpus, built once its queries have cost as much as building does.
#[derive(Debug)]
pub(crate) struct KeptTree {
    tree: OnceLock<Tree>,
    queries: AtomicUsize,
}

impl KeptTree {
    pub(crate) const fn new() -> Self {
        Self { tree: OnceLock::new(), queries: AtomicUsize::new(0) }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.tree.get().map_or(0, Tree::bytes)
    }
}

/// A search that a tree answers faster than a scan.
pub(crate) struct TreeSearch<'a> {
    rows: SearchRows<'a>,
    kept: Option<&'a KeptTree>,
    queries: SearchRows<'a>,
    spec: SearchSpec<'a>,
}

impl<'a> TreeSearch<'a> {
    /// `None` if the rows should be scanned.
    pub(crate) fn choose(
        rows: SearchRows<'a>,
        kept: Option<&'a KeptTree>,
        queries: SearchRows<'a>,
        spec: SearchSpec<'a>,
    ) -> Option<Self> {
        let wants_few = match spec.goal.k {
            Some(k) if k <= rows.rows() / ROWS_PER_NEIGHBOR => k > 0,
            _ => spec.goal.threshold.is_some(),
        };
        if !suits(rows, spec.metric) || !wants_few {
            return None;
        }
        // A mask gets a tree of its own rows, so that no walk passes rows that it may not return.
        let kept = kept.filter(|_| spec.only.is_none());
        let earlier = kept.map_or(0, |kept| kept.queries.fetch_add(queries.rows().min(MIN_QUERIES), Relaxed));
        (earlier.saturating_add(queries.rows()) >= MIN_QUERIES).then_some(Self { rows, kept, queries, spec })
    }

    /// For each query the wanted rows, nearest first, ties by the lower row. Progress counts queries.
    pub(crate) fn run(&self, level: Option<Level>, watch: &Watch) -> (Vec<Vec<Neighbor>>, SearchStats) {
        let Self { rows, kept, queries, spec } = *self;
        watch.begin(queries.rows() as u64);
        let own;
        let tree = match kept.and_then(|kept| kept.tree.get()) {
            Some(tree) => tree,
            None => {
                // Not inside `get_or_init`: a thread that waits for its helpers may take up another search of this corpus.
                let Some(tree) = Tree::new(rows, spec.only, watch) else { return Default::default() };
                match kept {
                    Some(kept) => kept.tree.get_or_init(|| tree),
                    None => {
                        own = tree;
                        &own
                    }
                }
            }
        };
        let order = by_place(tree, queries, 0..queries.rows());
        let mut answers = vec![Vec::new(); queries.rows()];
        let mut stats = SearchStats::default();
        // In rounds, so that few lists wait for their place.
        for round in order.chunks(64 * TASK * rayon::current_num_threads()) {
            let task = |task: &[u64]| {
                let mut walk = Walk::new(level, tree, rows, spec.goal);
                let points = points_of(queries, task);
                let points = points.iter().take_while(|_| !watch.is_cancelled());
                let lists: Vec<_> = points.map(|query| walk.nearest(query)).collect();
                watch.advance(task.len() as u64);
                (lists, walk.stats)
            };
            let found: Vec<_> = round.par_chunks(TASK).map(task).collect();
            for (task, (lists, counts)) in round.chunks(TASK).zip(found) {
                task.iter().zip(lists).for_each(|(&entry, list)| answers[row_of(entry)] = list);
                stats += counts;
            }
        }
        stats += SearchStats { tree_queries: answers.len() as u64, ..SearchStats::of(rows.rows(), &answers) };
        (answers, stats)
    }
}

/// Some queries, each below its place in the tree, in ascending order: successive walks then find their boxes cached.
fn by_place(tree: &Tree, queries: SearchRows<'_>, range: Range<usize>) -> Vec<u64> {
    let mut order: Vec<u64> = range.map(|query| query as u64).collect();
    order.par_chunks_mut(TOGETHER).with_min_len(TASK).for_each(|entries| {
        let points = std::array::from_fn(|at| point(queries, row_of(entries[at.min(entries.len() - 1)])));
        entries
            .iter_mut()
            .zip(tree.places(&points))
            .for_each(|(entry, place)| *entry |= u64::from(place) << 32);
    });
    order.par_sort_unstable_by_key(|entry| entry >> 32);
    order
}

/// The query of an entry of [`by_place`].
const fn row_of(entry: u64) -> usize {
    entry as u32 as usize
}

/// In a loop of its own, the reads of scattered queries overlap.
fn points_of(queries: SearchRows<'_>, entries: &[u64]) -> Vec<Point> {
    entries.iter().map(|&entry| point(queries, row_of(entry))).collect()
}
