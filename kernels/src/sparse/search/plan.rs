//! Chooses the method of each query. The costs are rough nanoseconds on one thread, and no answer depends on them.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use rayon::prelude::*;

use super::bounds::Bounds;
use super::sweep::is_common;
use super::{Goal, SparseCorpus};
use crate::sparse::sets::Planes;
use crate::types::sparse_score::Row;
use crate::types::{SparseBatch, SparseMetric};

/// Putting a value into the inverted lists, or into the index of a sweep.
const INDEX_NS: f64 = 8.0;
/// A posting that the scan reads.
const SCAN_NS: f64 = 4.0;
/// In a sweep: a row, a posting, and a byte of a common column.
const ROW_NS: f64 = 0.06;
const POSTING_NS: f64 = 0.6;
const BYTE_NS: f64 = 0.01;
/// With more values in a query, the bound of a sweep grows too wide.
const MAX_SWEPT_LEN: usize = 1_024;

/// The queries that should visit every row, in bit planes for Jaccard and otherwise in a sweep. The others are scanned.
pub(super) fn exhaustive_queries(
    corpus: &SparseCorpus<'_>,
    queries: &SparseBatch<'_>,
    range: Range<usize>,
    goal: Goal<'_>,
) -> Vec<u32> {
    let allowed = goal.only.map_or(1.0, |mask| mask.count() as f64 / mask.rows() as f64);
    let cost = |query| {
        let query = queries.row(query);
        (scan_ns(corpus, query, goal), exhaustive_ns(corpus, query, goal, allowed).unwrap_or(f64::INFINITY))
    };
    let costs: Vec<_> = range.clone().into_par_iter().with_min_len(1_024).map(cost).collect();
    let all = range.start as u32..range.end as u32;
    let total = |cost: fn(&(f64, f64)) -> f64| costs.iter().map(cost).sum::<f64>();
    let only_scan = total(|c| c.0);
    let no_scan = total(|c| c.1);
    let mixed = total(|c| c.0.min(c.1));
    let [lists, index] = building_ns(corpus, goal.metric);
    if (lists + only_scan).min(index + no_scan) <= lists + index + mixed {
        let scans = lists + only_scan <= index + no_scan;
        corpus.lost_ns.fetch_add((if scans { only_scan } else { no_scan } - mixed) as u64, Relaxed);
        return all.filter(|_| !scans).collect();
    }
    all.zip(costs).filter(|(_, (scan, exhaustive))| exhaustive < scan).map(|(query, _)| query).collect()
}

/// What the inverted lists and the metric's other index still cost. Any search may be the last, so an index is built
/// only once doing without has cost as much (the ski rental rule).
fn building_ns(corpus: &SparseCorpus<'_>, metric: SparseMetric) -> [f64; 2] {
    let lists = INDEX_NS * corpus.rows().nnz() as f64;
    let lost = corpus.lost_ns.load(Relaxed) as f64;
    let index = if metric == SparseMetric::Jaccard { Planes::building_ns(corpus.rows()) } else { lists };
    [(lists, corpus.has_lists()), (index, corpus.has_exhaustive_index(metric))]
        .map(|(ns, is_built)| if is_built { 0.0 } else { (ns - lost).max(0.0) })
}

/// `None` if only the scan can answer. `allowed` is the share of the rows that are in the mask.
fn exhaustive_ns(
    corpus: &SparseCorpus<'_>,
    (columns, _): Row<'_>,
    goal: Goal<'_>,
    allowed: f64,
) -> Option<f64> {
    let rows = corpus.rows().rows();
    match goal.metric {
        SparseMetric::L2 => None,
        SparseMetric::Jaccard => (corpus.has_compact_planes && columns.len() <= Planes::MAX_QUERY_LEN)
            .then(|| Planes::counting_ns(rows, columns.len() as f64)),
        SparseMetric::Cosine | SparseMetric::Dot => {
            let mut postings = 0;
            let mut bytes = 0;
            for count in columns.iter().map(|&column| corpus.vocabulary.count(column)) {
                let is_common = usize::from(is_common(count, rows));
                (postings, bytes) = (postings + (1 - is_common) * count, bytes + is_common * rows);
            }
            // A sweep finds only rows with a positive score.
            let has_floor = goal.k as f64 <= allowed * (postings + bytes).min(rows / 4) as f64
                || goal.threshold.is_some_and(|t| t.to_f64() > 0.0);
            (has_floor && columns.len() <= MAX_SWEPT_LEN)
                .then_some(ROW_NS * rows as f64 + POSTING_NS * postings as f64 + BYTE_NS * bytes as f64)
        }
    }
}

/// The scan skips the longest lists as far as its cutoff allows: that of the threshold, or of the best rows if `k` is
/// small.
fn scan_ns(corpus: &SparseCorpus<'_>, query: Row<'_>, goal: Goal<'_>) -> f64 {
    let lists = query.0.iter().zip(query.1).map(|(&column, &value)| (corpus.vocabulary.count(column), value));
    let postings: usize = if goal.threshold.is_some() {
        let bounds = Bounds::new(corpus, query, goal.metric);
        let mut lists = Vec::from_iter(lists);
        let mut spare = bounds.budget(bounds.cutoff(goal.threshold)) / 4.0;
        lists.sort_unstable_by_key(|list| Reverse(list.0));
        let is_skipped = |list: &&(usize, f32)| {
            spare -= bounds.weight(list.1);
            spare >= 0.0
        };
        lists.iter().skip_while(is_skipped).map(|list| list.0).sum()
    } else {
        lists.map(|list| list.0).sum()
    };
    let share_read = if goal.metric == SparseMetric::Cosine { goal.k.min(8) as f64 / 8.0 } else { 1.0 };
    SCAN_NS * share_read * postings as f64
}
