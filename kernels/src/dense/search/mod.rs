//! Exact search with SIMD: a scan with a proved error bound drops most rows, and the others are ranked exactly.
//!
//! The [planner](crate::planner) calls one of these:
//!
//! * [`int8`] scans byte codes, with sixteen queries in the SIMD lanes.
//! * [`float`] scans the rows themselves in f32.
//! * [`bands`](super::bands) reads as few of a row's four-bit PCA codes as it needs.
//! * [`direct`] has no filter, and scores every row.
//!
//! A scan keeps the rows whose upper bound reaches a rising cutoff (see [`shortlist`]), and [`rerank`] puts them in
//! their exact order. The candidates may differ between levels and thread counts; the result is always that of the
//! [reference](super::reference::search).

pub(crate) mod chosen;
mod direct;
pub(crate) mod float;
pub(crate) mod int8;
#[cfg(feature = "gpu")]
pub(crate) mod listed;
pub(super) mod rerank;
pub(super) mod shortlist;

use std::ops::RangeInclusive;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use self::shortlist::enclose;
use crate::coding::selection::RowSelection;
use crate::coding::{PANEL, fetch};
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::types::{Cancellation, Metric, Neighbor, SearchRows, SearchSpec, SearchStats, Threshold};

/// The candidates that one batch of queries should not exceed.
const BATCH_CANDIDATES: usize = 1 << 21;
/// A query is remote if it is this many times longer than a typical row.
const REMOTE_LENGTH: f64 = 4_096.0;

/// One search call: what all its stages share.
pub(crate) struct DenseSearch<'a> {
    pub(super) level: Level,
    pub(super) rows: SearchRows<'a>,
    /// Its `k`, if any, is at least 1 and below the number of rows.
    pub(super) spec: SearchSpec<'a>,
    /// With one thread, no pool is used.
    pub(super) threads: usize,
    /// Progress counts pairs of a query and a row.
    pub(super) cancellation: &'a Cancellation,
    pub(super) counts: Counts,
    /// If rows keep their sums of squares: the bits of each, or 0 until it has been computed.
    pub(crate) squares: &'a [AtomicU64],
    /// The power of two that [keys](shortlist) are multiplied by, so that those of tiny or huge rows fit an f32.
    key_scale: f64,
    /// The rows that the mask allows.
    listed: OnceLock<Vec<u32>>,
    /// Set by the f32 scan, which then skips rows.
    met_non_finite: AtomicBool,
}

/// One query of a batch.
#[derive(Clone, Copy)]
pub(super) struct QueryRow<'a> {
    /// Its position among all queries of the call.
    pub(super) index: usize,
    pub(super) values: &'a [f32],
    /// The sum of squares that a cosine is defined by.
    pub(super) square: f64,
    /// A score that every wanted row reaches.
    pub(super) limit: Option<f64>,
}

/// The work of the stages: fields of [`SearchStats`], and the bands of panels that were read.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) candidates: AtomicU64,
    pub(super) bands: AtomicU64,
    scored: AtomicU64,
    exact: AtomicU64,
}

impl Counts {
    fn add(&self, stats: SearchStats) {
        self.candidates.fetch_add(stats.candidates, Relaxed);
        self.scored.fetch_add(stats.scored, Relaxed);
        self.exact.fetch_add(stats.exact, Relaxed);
    }
}

/// Answers a batch of queries, with the rows divided among this many threads.
type AnswerBatch<'a> = dyn Fn(&[QueryRow<'_>], usize) -> Vec<Vec<Neighbor>> + Sync + 'a;

impl<'a> DenseSearch<'a> {
    /// A search for at least one row.
    pub(crate) fn new(
        level: Level,
        rows: SearchRows<'a>,
        mut spec: SearchSpec<'a>,
        threads: usize,
        cancellation: &'a Cancellation,
    ) -> Self {
        spec.goal.k = spec.goal.k.filter(|&k| k < rows.rows());
        Self {
            level,
            rows: rows.for_metric(spec.metric),
            spec,
            threads,
            cancellation,
            counts: Counts::default(),
            squares: &[],
            key_scale: 1.0,
            listed: OnceLock::new(),
            met_non_finite: AtomicBool::new(false),
        }
    }

    /// The same search without a pool, and with counts of its own.
    fn on_one_thread(&self) -> Self {
        let Self { level, rows, spec, cancellation, squares, key_scale, .. } = *self;
        Self { squares, key_scale, ..Self::new(level, rows, spec, 1, cancellation) }
    }

    pub(crate) fn stats(&self) -> SearchStats {
        SearchStats {
            candidates: self.counts.candidates.load(Relaxed),
            scored: self.counts.scored.load(Relaxed),
            exact: self.counts.exact.load(Relaxed),
            ..SearchStats::default()
        }
    }

    /// Whether the f32 scan has met a value that is not finite. Its answers then mean nothing.
    pub(crate) fn met_non_finite(&self) -> bool {
        self.met_non_finite.load(Relaxed)
    }

    /// The rows that the scans visit.
    #[inline(always)]
    fn selection(&self) -> RowSelection<'_> {
        match self.spec.only {
            Some(mask) => RowSelection::Listed(self.listed.get_or_init(|| mask.to_rows())),
            None => RowSelection::all(self.rows.rows()),
        }
    }

    fn threshold(&self) -> Option<f64> {
        self.spec.goal.threshold.map(Threshold::clamped)
    }

    /// A key that every row reaches whose score reaches `limit`.
    pub(super) fn cutoff_of(&self, limit: Option<f64>) -> f32 {
        let Some(limit) = limit else { return f32::NEG_INFINITY };
        let (lower, _) = match self.spec.metric {
            Metric::Dot => enclose(limit * self.key_scale, 0.0),
            Metric::Cosine => enclose(limit - 1.0, f64::EPSILON),
            Metric::L2 => enclose(-limit * limit / 2.0 * self.key_scale, 0.0),
        };
        lower
    }

    /// Whether a query is so far from rows of this typical length that its distances from them agree in most digits.
    /// Fill values such as 10²⁰ do that. The f32 scan [places](float) such queries apart from the others.
    fn is_remote(&self, query: &QueryRow<'_>, row_length: Option<f64>) -> bool {
        self.spec.metric == Metric::L2
            && row_length.is_some_and(|length| query.square > (REMOTE_LENGTH * length).powi(2))
    }

    /// Answers the queries in batches of these `sizes`. If there are fewer batches than threads, each gets several.
    pub(super) fn in_batches(
        &self,
        queries: SearchRows<'_>,
        sizes: RangeInclusive<usize>,
        answer: &AnswerBatch<'_>,
    ) -> Vec<Vec<Neighbor>> {
        self.in_plain_batches(queries, sizes, &|queries, shares| {
            let values = Vec::from_iter(queries.iter().map(|query| query.values));
            let squared = queries.iter().zip(rerank::squares(self.level, &values));
            let queries = Vec::from_iter(squared.map(|(&query, square)| QueryRow { square, ..query }));
            answer(&queries, shares)
        })
    }

    /// The same without [`QueryRow::square`].
    fn in_plain_batches(
        &self,
        queries: SearchRows<'_>,
        sizes: RangeInclusive<usize>,
        answer: &AnswerBatch<'_>,
    ) -> Vec<Vec<Neighbor>> {
        let total = queries.rows();
        let batches = self.batch_count(total, sizes);
        let size = total.div_ceil(batches).max(1);
        let size = if size > PANEL { size.next_multiple_of(PANEL) } else { size };

        let answers = map_tasks(self.threads, (0..total).step_by(size), |first| {
            if self.cancellation.is_cancelled() {
                return Vec::new();
            }

            let range = first..total.min(first + size);
            let mut scratch = Vec::new();
            let values = fetch::rows(self.level, queries, range.clone(), &mut scratch);
            let query =
                |(index, values)| QueryRow { index, values, square: f64::NAN, limit: self.limit(index) };
            let batch = Vec::from_iter(range.zip(values).map(query));
            answer(&batch, self.threads.div_ceil(batches))
        });
        answers.into_iter().flatten().collect()
    }

    /// Enough batches to bound the candidates of each, and to give all threads the same number where `sizes` allows it.
    fn batch_count(&self, queries: usize, sizes: RangeInclusive<usize>) -> usize {
        let fitting = BATCH_CANDIDATES / shortlist::crowded_len(self.spec.goal.k);
        let max_size = fitting.max(PANEL).min(*sizes.end());
        let busy_threads = self.threads.min(queries / sizes.start());
        let batches = queries.div_ceil(max_size).max(busy_threads).max(1);
        if batches > self.threads { batches.next_multiple_of(self.threads) } else { batches }
    }

    /// [`QueryRow::limit`]: the query's own, or else the threshold.
    fn limit(&self, query: usize) -> Option<f64> {
        match self.spec.limits.get(query) {
            Some(&Some(limit)) => Some(limit),
            _ => self.threshold(),
        }
    }

    /// Leaves to a `scan` of all rows only the queries that need it. For a query of zeros, such as padding, all rows
    /// tie by dot product and cosine, so the first `k` are the nearest.
    pub(super) fn skipping_zeros(
        &self,
        queries: &[QueryRow<'_>],
        scan: impl FnOnce(&[QueryRow<'_>]) -> Vec<Vec<Neighbor>>,
    ) -> Vec<Vec<Neighbor>> {
        let is_zero = |query: &QueryRow<'_>| query.square == 0.0 && self.spec.metric != Metric::L2;
        let Some(k) = self.spec.goal.k else { return scan(queries) };

        let rank_first_rows = |zeros: &[QueryRow<'_>]| {
            let first = Vec::from_iter(self.selection().iter().take(k).map(|row| row as u32));
            zeros.iter().map(|query| self.rank(query.values, &first)).collect()
        };
        answer_apart(queries, is_zero, rank_first_rows, scan)
    }
}

/// Answers the special queries in one way and the others in another. Neither is called without queries.
fn answer_apart(
    queries: &[QueryRow<'_>],
    is_special: impl Fn(&QueryRow<'_>) -> bool,
    answer_special: impl FnOnce(&[QueryRow<'_>]) -> Vec<Vec<Neighbor>>,
    answer_others: impl FnOnce(&[QueryRow<'_>]) -> Vec<Vec<Neighbor>>,
) -> Vec<Vec<Neighbor>> {
    if !queries.iter().any(&is_special) {
        return answer_others(queries);
    }

    let (special, others): (Vec<_>, Vec<_>) = queries.iter().copied().partition(&is_special);
    let mut of_special = answer_special(&special).into_iter();
    let mut of_others = if others.is_empty() { Vec::new() } else { answer_others(&others) }.into_iter();
    let answer = |query| if is_special(query) { of_special.next() } else { of_others.next() };
    queries.iter().map(answer).map(Option::unwrap_or_default).collect()
}

/// Adds to one of the [`Counts`].
pub(super) fn count(counter: &AtomicU64, amount: usize) {
    counter.fetch_add(amount as u64, Relaxed);
}
