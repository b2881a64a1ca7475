//! Takes queries through the blocks of prepared rows: their nearest lists first, which set their floors.

use std::ops::Range;

use rayon::prelude::*;

use super::codes::{BLOCK, Codes};
use super::worker::{Visit, Worker};
use crate::platform::isa::Level;
use crate::simd::search::scan::merge;
use crate::simd::search::shortlist::Shortlist;
use crate::simd::search::{CorpusView, Query, Search};
use crate::types::{Neighbor, RowMask, SearchRows, SearchSpec, SearchStats, Watch};

/// The most queries that share a pass over the blocks. Their probes and values stay in the second-level cache.
pub(super) const TASK_QUERIES: usize = 2 * BLOCK;
/// With fewer queries for each thread, the threads divide the blocks instead.
const QUERIES_PER_THREAD: usize = 16;
/// Lists that are visited before the others.
pub(crate) const FIRST_LISTS: usize = 3;

/// A result for each query that has been answered.
pub(crate) type Answered = Vec<Option<Vec<Neighbor>>>;

/// The rows of each k-means list. A row's *position* is its place in `rows`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Members {
    /// The first position of each list, and then the number of rows.
    pub(crate) starts: Vec<u32>,
    pub(crate) rows: Vec<u32>,
}

impl Members {
    pub(crate) fn positions(&self, list: u32) -> Range<usize> {
        self.starts[list as usize] as usize..self.starts[list as usize + 1] as usize
    }

    pub(crate) fn of(&self, list: u32) -> &[u32] {
        &self.rows[self.positions(list)]
    }

    /// Whether the lists hold each of so many rows once.
    pub(crate) fn are_all_of(&self, rows: usize) -> bool {
        let mut seen = RowMask::none(rows);
        let ends = (self.starts.first(), self.starts.last().map(|&end| end as usize), self.rows.len());
        ends == (Some(&0), Some(rows), rows)
            && self.starts.is_sorted()
            && self.rows.iter().all(|&row| !seen.allows(row as usize) && seen.allow(row as usize).is_ok())
    }
}

/// Checks the parts of mapped files before they are used. A query that meets a damaged one is given up.
pub(crate) trait Guard: Sync {
    fn is_sound_block(&self, codes: &Codes, block: usize) -> bool;
    fn is_sound_row(&self, row: usize) -> bool;
}

/// A search in prepared rows.
#[derive(Clone, Copy)]
pub(crate) struct Scan<'a> {
    pub(crate) level: Level,
    pub(crate) rows: SearchRows<'a>,
    pub(crate) members: &'a Members,
    pub(crate) codes: &'a Codes,
    pub(crate) guard: Option<&'a dyn Guard>,
    /// Whether rows outside a query's lists are searched too.
    pub(crate) is_exhaustive: bool,
}

impl Scan<'_> {
    /// The result for each query, given its lists, nearest first; `None` for one that another search answers faster.
    pub(crate) fn run(
        self,
        (queries, lists): (SearchRows<'_>, &[Vec<u32>]),
        spec: SearchSpec<'_>,
        watch: &Watch,
    ) -> (Answered, SearchStats) {
        let corpus = CorpusView { rows: self.rows, coded: None };
        // The mask is applied to the rows that the bands leave, so the search need not list its rows.
        let mut search = Search::new(self.level, corpus, queries, SearchSpec { only: None, ..spec }, watch);
        search.spec.only = spec.only;
        let threads = rayon::current_num_threads();
        let shares = if queries.rows() < threads * QUERIES_PER_THREAD { threads } else { 1 };
        let tasks = queries.rows().div_ceil(TASK_QUERIES).next_multiple_of(threads / shares);
        let size = queries.rows().div_ceil(tasks.max(1)).max(1);
        // Queries with the same nearest list leave the same panels at the same band.
        let mut order: Vec<usize> = (0..queries.rows()).collect();
        order.sort_by_key(|&query| lists[query].first());
        let task = |picked: &[usize]| {
            if watch.is_cancelled() {
                return Vec::new();
            }
            let values = queries.gather(picked.iter().copied());
            let values = picked.iter().zip(values.chunks_exact(queries.dim()));
            let asked: Vec<_> =
                values.map(|(&at, values)| Query { values, limit: search.limit(at) }).collect();
            let lists: Vec<&[u32]> = picked.iter().map(|&query| &lists[query][..]).collect();
            self.finish(&search, &asked, self.shortlists(&search, &asked, &lists, shares))
        };
        let found: Vec<_> = order.par_chunks(size).with_max_len(1).map(task).collect();
        let mut answers = vec![None; queries.rows()];
        order.iter().zip(found.into_iter().flatten()).for_each(|(&query, found)| answers[query] = found);
        (answers, search.counts.into_stats())
    }

    /// Scans for one batch of queries, with the blocks divided into so many `shares`.
    pub(super) fn shortlists(
        self,
        search: &Search<'_>,
        queries: &[Query<'_>],
        lists: &[&[u32]],
        shares: usize,
    ) -> Vec<Option<Shortlist>> {
        let (placed, mut worker) = Worker::start(self, search, queries);
        let first = self.visits(lists.iter().map(|lists| &lists[..FIRST_LISTS.min(lists.len())]));
        first.chunk_by(|a, b| a.block == b.block).for_each(|visits| worker.visit(&placed, visits));

        let later = self.visits(lists.iter().map(|lists| lists.get(FIRST_LISTS..).unwrap_or_default()));
        let later: Vec<&[Visit]> = later.chunk_by(|a, b| a.block == b.block).collect();
        let units = if self.is_exhaustive { self.members.rows.len().div_ceil(BLOCK) } else { later.len() };
        let mut workers: Vec<_> = (1..shares.min(units / 8)).map(|_| worker.fork()).collect();
        workers.push(worker);
        let shares = workers.len();
        workers.par_iter_mut().enumerate().for_each(|(share, worker)| {
            let own = units * share / shares..units * (share + 1) / shares;
            match self.is_exhaustive {
                true => own.for_each(|block| worker.visit_by_the_rest(&placed, block, &first)),
                false => later[own].iter().for_each(|visits| worker.visit(&placed, visits)),
            }
        });
        workers.into_iter().map(Worker::into_lists).fold(Vec::new(), merge)
    }

    pub(super) fn finish(
        self,
        search: &Search<'_>,
        queries: &[Query<'_>],
        lists: Vec<Option<Shortlist>>,
    ) -> Answered {
        let nearest = |(query, list): (&Query<'_>, Option<Shortlist>)| {
            search.nearest(query.values, self.checked(list.filter(|_| !search.watch.is_cancelled())?)?)
        };
        queries.par_iter().zip(lists).map(nearest).collect()
    }

    /// The visits of each query to its lists, by block. An exhaustive search visits whole blocks.
    fn visits<'l>(self, lists: impl Iterator<Item = &'l [u32]>) -> Vec<Visit> {
        let mut visits = Vec::new();
        for (query, lists) in (0..).zip(lists) {
            for positions in
                lists.iter().map(|&list| self.members.positions(list)).filter(|at| !at.is_empty())
            {
                let within = if self.is_exhaustive { 0..self.members.rows.len() } else { positions.clone() };
                let blocks = positions.start / BLOCK..positions.end.div_ceil(BLOCK);
                visits.extend(blocks.map(|block| Visit::new(block, query, &within)));
            }
        }
        visits.sort_unstable_by_key(|visit| u64::from(visit.block) << 32 | u64::from(visit.query));
        visits.dedup();
        visits
    }

    /// The list, if its rows may be read.
    pub(super) fn checked(self, mut list: Shortlist) -> Option<Shortlist> {
        let Some(guard) = self.guard else { return Some(list) };
        list.compact();
        let is_sound = list.rows().all(|row| guard.is_sound_row(row as usize));
        is_sound.then_some(list)
    }
}
