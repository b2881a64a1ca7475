//! Chooses the method of each query. The costs are rough nanoseconds on one thread, and no answer depends on them.

use std::cmp::Reverse;
use std::sync::atomic::Ordering::Relaxed;

use rayon::prelude::*;

use super::bounds::{Bounds, INITIAL_BUDGET_SHARE};
use super::sweep::is_common;
use super::{SparseCorpus, SparseGoal};
use crate::sparse::sets::Planes;
use crate::types::sparse::sparse_score::Row;
use crate::types::{Decimal, SparseBatch, SparseMetric};

/// Putting a value into the inverted lists, or into the index of a sweep.
const INDEX_NS: f64 = 8.0;
/// A posting that the scan reads.
const SCAN_NS: f64 = 4.0;
/// A row of a sweep.
const ROW_NS: f64 = 0.06;
/// A posting that a sweep reads.
const POSTING_NS: f64 = 0.6;
/// A byte of a common column in a sweep.
const BYTE_NS: f64 = 0.01;

/// With more values in a query, the bound of a sweep grows too wide.
const MAX_SWEPT_LEN: usize = 1_024;
/// At most one row in this many is assumed to have a positive score.
const POSITIVE_ONE_IN: usize = 4;
/// From this `k` on, a scan by cosine is assumed to read all its postings; below, a share in proportion to `k`.
const FULL_SCAN_K: usize = 8;
/// The fewest queries that one task estimates.
const MIN_TASK_QUERIES: usize = 1_024;

/// The nanoseconds of a query, or of building an index, by either method.
struct MethodCosts {
    scan: f64,
    exhaustive: f64,
}

fn query_costs(corpus: &SparseCorpus<'_>, query: Row<'_>, goal: SparseGoal<'_>, allowed: f64) -> MethodCosts {
    MethodCosts {
        scan: scan_ns(corpus, query, goal),
        exhaustive: exhaustive_ns(corpus, query, goal, allowed).unwrap_or(f64::INFINITY),
    }
}

/// The mean time of some queries, each by its faster method, given the least cosine in each one's result.
pub(super) fn mean_ns(
    corpus: &SparseCorpus<'_>,
    queries: &SparseBatch<'_>,
    some: &[u32],
    last_scores: &[f64],
) -> f64 {
    let of_query = |(&query, &score): (&u32, &f64)| {
        let threshold = Decimal::from_ten_thousandths((score.max(0.0) * 1e4) as i32);
        let goal = SparseGoal::new(SparseMetric::Cosine, Some(FULL_SCAN_K), Some(threshold.into()));
        let costs = query_costs(corpus, queries.row(query as usize), goal, 1.0);
        costs.scan.min(costs.exhaustive)
    };
    some.iter().zip(last_scores).map(of_query).sum::<f64>() / some.len() as f64
}

/// For each of some queries, whether it should visit every row, in bit planes for Jaccard and otherwise in a sweep. The
/// others are scanned.
pub(super) fn are_exhaustive(
    corpus: &SparseCorpus<'_>,
    queries: &SparseBatch<'_>,
    some: &[u32],
    goal: SparseGoal<'_>,
) -> Vec<bool> {
    let allowed = goal.only.map_or(1.0, |mask| mask.count() as f64 / mask.rows() as f64);
    let cost = |&query: &u32| query_costs(corpus, queries.row(query as usize), goal, allowed);
    let costs: Vec<_> = some.par_iter().with_min_len(MIN_TASK_QUERIES).map(cost).collect();
    let scan: f64 = costs.iter().map(|cost| cost.scan).sum();
    let exhaustive: f64 = costs.iter().map(|cost| cost.exhaustive).sum();
    let mixed: f64 = costs.iter().map(|cost| cost.scan.min(cost.exhaustive)).sum();

    // Giving each query its faster method needs both indexes.
    let building = building_ns(corpus, goal.metric);
    let scan_total = building.scan + scan;
    let exhaustive_total = building.exhaustive + exhaustive;
    let mixed_total = building.scan + building.exhaustive + mixed;

    if mixed_total < scan_total.min(exhaustive_total) {
        costs.iter().map(|cost| cost.exhaustive < cost.scan).collect()
    } else if scan_total <= exhaustive_total {
        corpus.lost_ns.fetch_add((scan - mixed) as u64, Relaxed);
        vec![false; some.len()]
    } else {
        corpus.lost_ns.fetch_add((exhaustive - mixed) as u64, Relaxed);
        vec![true; some.len()]
    }
}

/// What the inverted lists and the metric's other index still cost. Any search may be the last, so an index is built
/// only once doing without has cost as much (the ski rental rule).
fn building_ns(corpus: &SparseCorpus<'_>, metric: SparseMetric) -> MethodCosts {
    let lists = INDEX_NS * corpus.rows().nnz() as f64;
    let lost = corpus.lost_ns.load(Relaxed) as f64;
    let index = if metric == SparseMetric::Jaccard { Planes::building_ns(corpus.rows()) } else { lists };
    let remaining = |ns: f64, is_built: bool| if is_built { 0.0 } else { (ns - lost).max(0.0) };
    MethodCosts {
        scan: remaining(lists, corpus.has_lists()),
        exhaustive: remaining(index, corpus.has_exhaustive_index(metric)),
    }
}

/// `None` if only the scan can answer. `allowed` is the share of the rows that are in the mask.
fn exhaustive_ns(
    corpus: &SparseCorpus<'_>,
    query: Row<'_>,
    goal: SparseGoal<'_>,
    allowed: f64,
) -> Option<f64> {
    match goal.metric {
        SparseMetric::Jaccard => planes_ns(corpus, query.0),
        _ if corpus.is_opposed_by(query, goal.metric) => None,
        _ => sweep_ns(corpus, query.0, goal, allowed),
    }
}

fn planes_ns(corpus: &SparseCorpus<'_>, columns: &[u32]) -> Option<f64> {
    if !corpus.has_compact_planes || columns.len() > Planes::MAX_QUERY_LEN {
        return None;
    }
    Some(Planes::counting_ns(corpus.rows().rows(), columns.len() as f64))
}

fn sweep_ns(corpus: &SparseCorpus<'_>, columns: &[u32], goal: SparseGoal<'_>, allowed: f64) -> Option<f64> {
    let rows = corpus.rows().rows();
    let mut postings = 0;
    let mut bytes = 0;
    for &column in columns {
        let count = corpus.vocabulary.count(column);
        let is_common = usize::from(is_common(count, rows));
        postings += (1 - is_common) * count;
        bytes += is_common * rows;
    }

    // A sweep finds only rows with a positive score.
    let positive_rows = allowed * (postings + bytes).min(rows / POSITIVE_ONE_IN) as f64;
    let has_floor = goal.k as f64 <= positive_rows || goal.threshold.is_some_and(|t| t.to_f64() > 0.0);
    if !has_floor || columns.len() > MAX_SWEPT_LEN {
        return None;
    }
    Some(ROW_NS * rows as f64 + POSTING_NS * postings as f64 + BYTE_NS * bytes as f64)
}

/// The scan skips the longest lists as far as its cutoff allows: that of the threshold, or of the best rows if `k` is
/// small.
fn scan_ns(corpus: &SparseCorpus<'_>, query: Row<'_>, goal: SparseGoal<'_>) -> f64 {
    let lists = query.0.iter().zip(query.1).map(|(&column, &value)| (corpus.vocabulary.count(column), value));
    let postings: usize = if goal.threshold.is_some() {
        let bounds = Bounds::new(corpus, query, goal.metric);
        let mut lists = Vec::from_iter(lists);
        let mut spare = bounds.budget(bounds.cutoff(goal.threshold)) * INITIAL_BUDGET_SHARE;
        lists.sort_unstable_by_key(|&(len, _)| Reverse(len));

        let mut skipped = 0;
        for &(_, value) in &lists {
            spare -= bounds.weight(value);
            if spare >= 0.0 {
                skipped += 1;
            } else {
                break;
            }
        }
        lists[skipped..].iter().map(|&(len, _)| len).sum()
    } else {
        lists.map(|(len, _)| len).sum()
    };

    let share_read = if goal.metric == SparseMetric::Cosine {
        goal.k.min(FULL_SCAN_K) as f64 / FULL_SCAN_K as f64
    } else {
        1.0
    };
    SCAN_NS * share_read * postings as f64
}
