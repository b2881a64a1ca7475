//! Runs queries in batches whose size adapts to the number of their results.
//!
//! If the results are streamed, memory must not grow with their number, although a threshold search can return any
//! number of rows per query. Each query of a batch is therefore capped at its share of a fixed budget. A query that
//! reaches the cap may be incomplete, and runs again in a smaller batch with a larger share. A batch of one query has
//! no cap.
//!
//! If the caller keeps all results, the batches are large and have no cap, as long as memory could hold their longest
//! possible lists. After that they are streamed too, so that only the caller's own list can fail to grow.

use std::ops::Range;

use tensor_kernels::{Kernels, Threads};

use super::lists::visit_in_order;
use crate::memory::FreeMemory;

/// The most neighbours that a streamed batch of several queries returns: 16 MiB.
const BUDGET: usize = 1 << 20;
/// Queries in a batch that are enough to amortise a pass over the corpus.
pub(super) const MAX_BATCH: usize = 1_024;
/// A streamed batch shrinks by this factor, and doubles only if its lists are this many times shorter than the cap.
const MARGIN: usize = 4;
/// A capped batch takes at most this share of the progress that is left, since it may have to run again.
const MAX_CAPPED_SHARE: f64 = 0.8;
/// The neighbours that a batch should not exceed if all results are kept: 256 MiB.
const KEPT_BUDGET: usize = 1 << 24;
/// Such a batch grows by this factor, if its results leave room for that. Most thresholds leave few rows.
const KEPT_GROWTH: usize = 8;
/// The memory that must be free for each neighbour that such a batch could find: for the kernel's lists and the caller's.
const KEPT_RESULT_BYTES: u64 = 96;
/// With memory for fewer queries than this, streamed batches are faster.
const MIN_KEPT_BATCH: usize = 256;

/// The shape of a search that runs in batches.
#[derive(Debug, Clone, Copy)]
pub struct Batches {
    queries: usize,
    corpus_rows: usize,
    k: Option<usize>,
    /// Whether the caller keeps all results. By default it streams them.
    pub keeps_results: bool,
    /// The most queries of a streamed batch with a `k`. Whoever raises it has checked that their results fit in memory.
    pub(super) max_size: usize,
    free_memory: fn() -> u64,
}

impl Batches {
    /// `k` is the most neighbours that the caller wants for a query; `None` means all within the threshold.
    #[must_use]
    pub const fn new(queries: usize, corpus_rows: usize, k: Option<usize>) -> Self {
        Self {
            queries,
            corpus_rows,
            k,
            keeps_results: false,
            max_size: MAX_BATCH,
            free_memory: || FreeMemory::now().own,
        }
    }

    /// Whether one call of the kernel answers all queries.
    #[must_use]
    pub fn is_single(self) -> bool {
        self.queries <= self.first_size()
            && if self.keeps_results { self.queries <= self.fitting_size() } else { self.k.is_some() }
    }

    /// Calls `search(kernels, queries, k)` batch by batch, and `visit(query, neighbours)` once for each query, in order.
    /// Each batch gets kernels with its part of the progress.
    pub fn for_each_query<T: Copy + Send, E>(
        mut self,
        kernels: &Kernels,
        mut search: impl FnMut(&Kernels, Range<usize>, Option<usize>) -> Result<Vec<Vec<T>>, E>,
        mut visit: impl FnMut(usize, Vec<T>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut next: usize = 0;
        let mut size = self.first_size();
        loop {
            if self.keeps_results {
                let fitting = self.fitting_size();
                self.keeps_results = fitting >= MIN_KEPT_BATCH.min(self.queries - next);
                size = if self.keeps_results { size.min(fitting) } else { self.first_size() };
            }
            let batch = next..self.queries.min(next.saturating_add(size));
            let cap = self.cap(size).filter(|_| batch.len() > 1);
            let max_share = if cap.is_some() { MAX_CAPPED_SHARE } else { 1.0 };
            let share = batch.len() as f64 / (self.queries - next).max(1) as f64;
            let mut lists = search(&kernels.part(share.min(max_share)), batch, cap.or(self.k))?;

            let longest = lists.iter().map(Vec::len).max().unwrap_or(0);
            let results: usize = lists.iter().map(Vec::len).sum();
            lists.truncate(lists.iter().take_while(|list| Some(list.len()) != cap).count());
            visit_in_order(lists, Threads::from_count(kernels.threads()), |list| {
                next += 1;
                visit(next - 1, list)
            })?;
            if next == self.queries {
                return Ok(());
            }

            if self.keeps_results {
                size *= if results * KEPT_GROWTH <= KEPT_BUDGET { KEPT_GROWTH } else { 1 };
            } else if Some(longest) == cap {
                size = (size / MARGIN).min(self.queries - next).max(1);
            } else if longest * MARGIN <= self.streamed_budget() / size {
                size = (size * 2).min(self.first_size());
            }
        }
    }

    /// The most neighbours that a query can have.
    fn longest_list(self) -> usize {
        self.k.unwrap_or(self.corpus_rows).min(self.corpus_rows).max(1)
    }

    /// How many queries could have their longest lists at present. A small search does not ask the system.
    fn fitting_size(self) -> usize {
        if self.queries <= 1 || self.queries.saturating_mul(self.longest_list()) <= BUDGET {
            return usize::MAX;
        }
        ((self.free_memory)() / KEPT_RESULT_BYTES / self.longest_list() as u64) as usize
    }

    fn streamed_budget(self) -> usize {
        if self.max_size > MAX_BATCH { BUDGET.max(self.max_size * self.longest_list()) } else { BUDGET }
    }

    fn first_size(self) -> usize {
        let streamed = self.k.map(|_| (self.streamed_budget() / self.longest_list()).clamp(1, self.max_size));
        if self.keeps_results {
            (KEPT_BUDGET / self.longest_list()).max(streamed.unwrap_or(1))
        } else {
            streamed.unwrap_or(MAX_BATCH)
        }
    }

    /// The cap on each list in a batch of this size, if it needs one. A last batch that is shorter gets no larger cap,
    /// because the planner expects as many results as the cap allows.
    fn cap(self, size: usize) -> Option<usize> {
        let share = self.streamed_budget() / size;
        (!self.keeps_results && share < self.longest_list()).then_some(share)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The `k` of each call, in a threshold search whose queries have this many neighbours among a million rows.
    fn caps(neighbors: &[usize]) -> Vec<Option<usize>> {
        let mut caps = Vec::new();
        let mut visited = Vec::new();
        let search = |_: &Kernels, batch: Range<usize>, cap: Option<usize>| {
            caps.push(cap);
            Ok(neighbors[batch].iter().map(|&count| vec![(); count.min(cap.unwrap_or(count))]).collect())
        };
        let outcome: Result<(), ()> = Batches::new(neighbors.len(), 1_000_000, None).for_each_query(
            &Kernels::scalar().unwrap(),
            search,
            |_, list| {
                visited.push(list.len());
                Ok(())
            },
        );
        assert!(outcome.is_ok());
        assert_eq!(visited, neighbors);
        caps
    }

    #[test]
    fn batches_of_kept_results_have_no_cap_and_grow_while_they_find_little() {
        let batches =
            Batches { keeps_results: true, free_memory: || u64::MAX, ..Batches::new(2_000, 1_000_000, None) };
        let mut calls = Vec::new();
        let search = |_: &Kernels, batch: Range<usize>, cap| {
            calls.push((batch.len(), cap));
            Ok::<_, ()>(vec![vec![(); if batch.start == 0 { 3 } else { 100_000 }]; batch.len()])
        };
        assert_eq!(batches.for_each_query(&Kernels::scalar().unwrap(), search, |_, _| Ok(())), Ok(()));
        assert_eq!(calls[..3], [(16, None), (128, None), (128, None)]);
    }

    #[test]
    fn kept_results_never_come_in_a_batch_that_memory_cannot_hold() {
        const ROWS: usize = 30_000;
        let batches =
            Batches { keeps_results: true, free_memory: || 200 << 20, ..Batches::new(9_000, ROWS, None) };
        let found = |query| if query < 5_000 { 0 } else { ROWS };

        let search = |_: &Kernels, batch: Range<usize>, cap: Option<usize>| {
            let lists = Vec::from_iter(batch.map(|query| vec![(); found(query).min(cap.unwrap_or(ROWS))]));
            assert!(lists.iter().map(Vec::len).sum::<usize>() <= BUDGET);
            Ok(lists)
        };
        let visit = |query, list: Vec<()>| if list.len() == found(query) { Ok(()) } else { Err(query) };
        assert_eq!(batches.for_each_query(&Kernels::scalar().unwrap(), search, visit), Ok(()));
    }

    #[test]
    fn few_queries_start_with_the_cap_of_a_full_batch() {
        assert_eq!(caps(&[3; 40]), [Some(1_024)]);
        assert_eq!(caps(&[3; MAX_BATCH + 40]), [Some(1_024); 2]);
    }

    #[test]
    fn few_queries_that_reach_the_cap_share_the_whole_budget_next() {
        assert_eq!(caps(&[3, 200_000, 3, 3, 3]), [Some(1_024), Some(BUDGET / 4)]);
        assert_eq!(caps(&[900_000; 2]), [Some(1_024), Some(BUDGET / 2), None, None]);
    }
}
