//! Runs queries in batches whose size adapts, so that memory does not grow with the number of results.
//!
//! A threshold search can return any number of rows per query. Each query of a batch is therefore capped at its share
//! of a fixed budget. A query that reaches the cap may be incomplete, and runs again in a smaller batch with a larger
//! share. A batch of one query has no cap.

use std::ops::Range;

/// The most neighbours that a batch of several queries returns: 16 MiB.
const BUDGET: usize = 1 << 20;
/// Queries in a batch that are enough to amortise a pass over the corpus.
pub(super) const MAX_BATCH: usize = 1_024;
/// A batch shrinks by this factor, and doubles only if its lists are this many times shorter than the cap.
const MARGIN: usize = 4;

/// The shape of a search that runs in batches.
#[derive(Debug, Clone, Copy)]
pub struct Batches {
    queries: usize,
    corpus_rows: usize,
    k: Option<usize>,
    /// The most queries of a batch with a `k`. Whoever raises it has checked that their results fit in memory.
    pub(super) max_size: usize,
}

impl Batches {
    /// `k` is the most neighbours that the caller wants for a query; `None` means all within the threshold.
    #[must_use]
    pub const fn new(queries: usize, corpus_rows: usize, k: Option<usize>) -> Self {
        Self { queries, corpus_rows, k, max_size: MAX_BATCH }
    }

    /// Calls `search(queries, k)` batch by batch, and `visit(query, neighbours)` once for each query, in order.
    pub fn for_each_query<T, E>(
        self,
        mut search: impl FnMut(Range<usize>, Option<usize>) -> Result<Vec<Vec<T>>, E>,
        mut visit: impl FnMut(usize, Vec<T>) -> Result<(), E>,
    ) -> Result<(), E> {
        let Self { queries, corpus_rows, k, max_size } = self;
        let longest_possible = k.unwrap_or(corpus_rows).min(corpus_rows).max(1);
        let budget = if max_size > MAX_BATCH { BUDGET.max(max_size * longest_possible) } else { BUDGET };
        let largest = k.map_or(MAX_BATCH, |_| (budget / longest_possible).clamp(1, max_size));

        let mut next = 0;
        let mut size = largest;
        while next < queries {
            let batch = next..queries.min(next + size);
            // A short batch gets no larger share, because the planner expects as many results as the cap allows.
            let share = budget / size;
            let cap = (batch.len() > 1 && share < longest_possible).then_some(share);
            let lists = search(batch, cap.or(k))?;
            let longest = lists.iter().map(Vec::len).max().unwrap_or(0);
            for list in lists.into_iter().take_while(|list| Some(list.len()) != cap) {
                visit(next, list)?;
                next += 1;
            }

            if Some(longest) == cap {
                size = (size / MARGIN).min(queries - next).max(1);
            } else if longest * MARGIN <= share {
                size = (size * 2).min(largest);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The `k` of each call, in a threshold search whose queries have this many neighbours among a million rows.
    fn caps(neighbors: &[usize]) -> Vec<Option<usize>> {
        let mut caps = Vec::new();
        let mut visited = Vec::new();
        let search = |batch: Range<usize>, cap: Option<usize>| {
            caps.push(cap);
            Ok(neighbors[batch].iter().map(|&count| vec![(); count.min(cap.unwrap_or(count))]).collect())
        };
        let outcome: Result<(), ()> =
            Batches::new(neighbors.len(), 1_000_000, None).for_each_query(search, |_, list| {
                visited.push(list.len());
                Ok(())
            });
        assert!(outcome.is_ok());
        assert_eq!(visited, neighbors);
        caps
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
