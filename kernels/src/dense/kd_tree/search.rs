//! Searches a tree: sorts the queries into batches of nearby ones, and shares those among the threads.

use std::ops::Range;
use std::sync::{Mutex, OnceLock, PoisonError};

use super::distances::Sums;
use super::points::write_point;
use super::rank::Ranker;
use super::tree::{FAN, LEAF, Node, Tree};
use super::walk::Walk;
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::simd::{LaneSimd, with_integers};
use crate::types::helpers::buckets::Buckets;
use crate::types::{Cancellation, Goal, Neighbor, RowMask, SearchRows, SearchStats};

/// The most queries that walk together: as many as a node of leaves has points.
const MAX_BATCH: usize = FAN * LEAF;
/// A batch is shortened to want about this many rows, so that its shortlists stay in the cache.
const BATCH_RESULTS: usize = 1 << 15;
/// Batches for each of several threads, so that they finish at about the same time.
const BATCHES_PER_THREAD: usize = 4;

/// One search or join: what all its stages share.
#[derive(Clone, Copy)]
pub(crate) struct TreeSearch<'a> {
    pub(crate) tree: &'a Tree,
    /// The rows and the mask from which the tree was built. The rows are as its metric reads them.
    pub(crate) rows: SearchRows<'a>,
    pub(crate) only: Option<&'a RowMask>,
    /// Its `k` is not 0.
    pub(crate) goal: Goal,
    pub(crate) level: Option<Level>,
    /// With one thread, no pool is used.
    pub(crate) threads: usize,
    pub(crate) cancellation: &'a Cancellation,
}

/// The scratch space of a thread.
pub(super) struct Worker<'a> {
    pub(super) walk: Walk<'a>,
    pub(super) ranker: Ranker<'a>,
}

impl<'a> TreeSearch<'a> {
    /// For each query the wanted rows, nearest first, ties by the lower row. Progress counts queries.
    pub(crate) fn run(&self, queries: SearchRows<'_>) -> (Vec<Vec<Neighbor>>, SearchStats) {
        self.cancellation.begin(queries.rows() as u64);
        let order = self.in_tree_order(queries, 0..queries.rows());
        if order.len() <= self.batch_len(order.len()) {
            return self.answer(&mut self.worker(), queries, &order);
        }

        // The queries of a batch are scattered, so each thread puts its own lists in their places.
        let answers = vec![OnceLock::new(); queries.rows()];
        let of_batches = self.map_batches(&order, |worker, batch| {
            let (lists, stats) = self.answer(worker, queries, batch);
            for (&query, list) in batch.iter().zip(lists) {
                answers[query as usize].get_or_init(|| list);
            }
            stats
        });

        let mut total = SearchStats::default();
        of_batches.into_iter().for_each(|stats| total += stats);
        (answers.into_iter().map(|list| list.into_inner().unwrap_or_default()).collect(), total)
    }

    /// The lists of a batch. They are empty once the call is cancelled.
    fn answer(
        &self,
        worker: &mut Worker<'_>,
        queries: SearchRows<'_>,
        batch: &[u32],
    ) -> (Vec<Vec<Neighbor>>, SearchStats) {
        let Worker { walk, ranker } = worker;
        let mut lists = vec![Vec::new(); batch.len()];
        if self.cancellation.is_cancelled() || !walk.run(queries, batch, usize::MAX) {
            return (lists, SearchStats::default());
        }

        ranker.stats = SearchStats { candidates: walk.compared, ..SearchStats::default() };
        for (at, &query) in batch.iter().enumerate() {
            if self.cancellation.is_cancelled() {
                break;
            }
            lists[at] = ranker.nearest(queries, query, &walk.outcome(at));
        }
        self.cancellation.advance(batch.len() as u64);
        (lists, ranker.stats)
    }

    pub(super) fn worker(&self) -> Worker<'a> {
        Worker { walk: Walk::new(*self), ranker: Ranker::new(*self) }
    }

    fn batch_len(&self, queries: usize) -> usize {
        let cached = match self.goal {
            Goal { k: Some(k), threshold: None } => BATCH_RESULTS / k,
            _ => MAX_BATCH,
        };
        let share = if self.threads == 1 { queries } else { queries / (BATCHES_PER_THREAD * self.threads) };
        cached.min(share).clamp(1, MAX_BATCH).next_power_of_two()
    }

    /// The result of each batch of these queries, in order.
    pub(super) fn map_batches<R: Send>(
        &self,
        order: &[u32],
        work: impl Fn(&mut Worker<'a>, &[u32]) -> R + Sync,
    ) -> Vec<R> {
        let idle = Mutex::new(Vec::new());
        let idle = || idle.lock().unwrap_or_else(PoisonError::into_inner);
        map_tasks(self.threads, order.chunks(self.batch_len(order.len())), |batch| {
            let mut worker = idle().pop().unwrap_or_else(|| self.worker());
            let result = work(&mut worker, batch);
            idle().push(worker);
            result
        })
    }

    /// Sorts some queries by their nearest leaf. Those of a single batch keep their order.
    pub(super) fn in_tree_order(&self, queries: SearchRows<'_>, range: Range<usize>) -> Vec<u32> {
        let mut order = Vec::from_iter(range.start as u32..range.end as u32);
        if order.len() <= self.batch_len(order.len()) || self.tree.len <= LEAF {
            return order;
        }

        let mut homes = vec![0; order.len()];
        map_tasks(self.threads, homes.chunks_mut(MAX_BATCH).zip(order.chunks(MAX_BATCH)), |(homes, part)| {
            if !self.cancellation.is_cancelled() {
                with_integers!(self.level, |simd| self.find_homes(simd, queries, part, homes));
            }
        });

        let mut buckets = Buckets::of_keys(self.tree.len / LEAF + 1, homes.iter().copied());
        for (query, home) in range.zip(homes) {
            order[buckets.place(home)] = query as u32;
        }
        order
    }

    /// Takes each query from the root, whose number is 0, to its nearest leaf. They descend side by side, so
    /// that their work overlaps.
    #[inline(always)]
    fn find_homes<S: LaneSimd>(&self, simd: S, queries: SearchRows<'_>, part: &[u32], homes: &mut [u32]) {
        let tree = self.tree;
        let mut points = vec![0.0; part.len() * tree.dim];
        for (point, &query) in points.chunks_exact_mut(tree.dim).zip(part) {
            write_point(queries, tree.metric, query as usize, point);
        }

        for height in (1..=tree.root().height).rev() {
            for (home, point) in homes.iter_mut().zip(points.chunks_exact(tree.dim)) {
                let node = Node { height, index: *home as usize };
                let sums = Sums::of_boxes(simd, tree.boxes_of(node), point);
                *home = node.child(sums.nearest(simd, tree.children_of(node))).index as u32;
            }
        }
    }
}
