//! The filter of sparse search: finds a small superset of one query's result from the inverted lists.

use std::cmp::Reverse;

use super::accumulator::Accumulator;
use super::bounds::Bounds;
use super::corpus::{Posting, SparseCorpus};
use crate::types::sparse_score::Row;
use crate::types::{SparseMetric, Threshold};

/// Shorter lists are always read: skipping them would widen the bounds and save little.
const MIN_SKIPPED_LIST: usize = 64;

/// Rows that include the `k` ≥ 1 nearest that meet the threshold.
pub(super) fn candidates(
    corpus: &SparseCorpus<'_>,
    accumulator: &mut Accumulator,
    query: Row<'_>,
    metric: SparseMetric,
    k: usize,
    threshold: Option<Threshold>,
) -> Vec<u32> {
    let mut bounds = Bounds::new(corpus, query, metric);
    let mut shortlist = Shortlist::new(k, bounds.floor(threshold));

    let mut lists: Vec<(&[Posting], f32)> =
        query.0.iter().zip(query.1).map(|(&column, &value)| (corpus.list(column), value)).collect();
    // The longest lists are the most worth skipping.
    lists.sort_unstable_by_key(|(list, _)| Reverse(list.len()));
    let (budget, mut skipped) = (bounds.budget(shortlist.floor), 0.0);
    for (list, value) in lists {
        if list.len() >= MIN_SKIPPED_LIST && skipped + bounds.weight(value) <= budget {
            skipped += bounds.weight(value);
        } else if metric == SparseMetric::Jaccard {
            accumulator.add(list.iter().map(|posting| (posting.row, 1.0)));
        } else {
            accumulator
                .add(list.iter().map(|posting| (posting.row, f64::from(value) * f64::from(posting.value))));
        }
    }
    bounds.skip(skipped);
    for (row, sum) in accumulator.sums() {
        shortlist.offer(row, bounds.interval(row, sum));
    }
    shortlist.prune();
    let mut rows: Vec<u32> = shortlist.entries.iter().map(|entry| entry.row).collect();

    // If lists were skipped, no untouched row meets the threshold. Otherwise untouched rows share no column with
    // the query, so their order is known and only the first k can be in the result.
    if skipped == 0.0 {
        let untouched = |row: &u32| !accumulator.is_touched(*row);
        let all = 0..corpus.rows().rows() as u32;
        if metric == SparseMetric::L2 {
            // Their squared distance is ‖q‖² + ‖x‖².
            let by_norm = corpus.by_norm().iter().copied();
            let in_reach = by_norm.take_while(|&row| bounds.interval(row, 0.0).1 >= shortlist.floor);
            rows.extend(in_reach.filter(untouched).take(k));
        } else if metric == SparseMetric::Jaccard && query.0.is_empty() {
            // Empty rows score 1 and the others 0.
            rows.extend(corpus.empty_rows.iter().take(k));
            if shortlist.floor <= 0.0 {
                rows.extend(all.filter(|&row| corpus.norms[row as usize] > 0.0).take(k - rows.len()));
            }
        } else if shortlist.floor <= 0.0 {
            // They all score 0.
            rows.extend(all.filter(untouched).take(k));
        }
    }
    accumulator.clear();
    rows
}

struct Entry {
    row: u32,
    lower: f64,
    upper: f64,
}

/// The rows whose upper bound reaches the floor: the threshold, or the k-th greatest lower bound if that is higher.
struct Shortlist {
    k: usize,
    floor: f64,
    entries: Vec<Entry>,
    /// Pruning at twice the size that the last one left takes amortised constant time for each row.
    prune_at: usize,
}

impl Shortlist {
    fn new(k: usize, floor: f64) -> Self {
        Self { k, floor, entries: Vec::new(), prune_at: k.saturating_mul(2) }
    }

    #[inline]
    fn offer(&mut self, row: u32, (lower, upper): (f64, f64)) {
        if upper >= self.floor {
            self.entries.push(Entry { row, lower, upper });
            if self.entries.len() >= self.prune_at {
                self.prune();
            }
        }
    }

    fn prune(&mut self) {
        if self.entries.len() >= self.k {
            let (_, kth, _) =
                self.entries.select_nth_unstable_by(self.k - 1, |a, b| b.lower.total_cmp(&a.lower));
            self.floor = self.floor.max(kth.lower);
            self.entries.retain(|entry| entry.upper >= self.floor);
            self.prune_at = 2 * self.entries.len();
        }
    }
}
