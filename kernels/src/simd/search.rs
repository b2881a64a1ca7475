//! Exact search with SIMD: cheap filters with proved error bounds drop most rows, and the rest are ranked exactly.
//!
//! 1. A scan of all rows gives each query a [`shortlist`]. It is either [`scan`], over int8 codes and a few directions
//!    kept in f32 ([`frame`]), or [`float`], over the rows themselves in f32.
//! 2. [`refine`] takes a floor from the most promising rows, reads the others in f64, and drops more.
//! 3. [`score`] computes the scores of the rest, sixteen rows side by side, and `exact::Refiner` orders them.
//!
//! Prepared rows have a first step of their own ([`bands`]). A batch of queries among few rows, or one that wants a good part of them, skips the filters ([`direct`]). Shortlists may differ between instruction sets and thread counts; the result cannot.

pub(crate) mod bands;
mod bounds;
pub(crate) mod coded;
mod direct;
mod dots;
mod fetch;
mod float;
mod frame;
pub(crate) mod join;
pub(crate) mod picks;
pub(crate) mod portable;
mod principal;
mod queries;
mod refine;
mod scan;
mod score;
mod shortlist;
#[cfg(feature = "gpu")]
pub(crate) mod splitter;
mod terms;
mod wide;

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use rayon::prelude::*;

use self::coded::CodedPanels;
use self::picks::Picks;
use self::scan::Scan;
use self::shortlist::Shortlist;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::simd::tile::{DIM_LIMIT, SIDE};
use crate::types::{Metric, Neighbor, RowMask, SearchRows, SearchSpec, SearchStats, Threshold, Watch};

/// From this many queries on, rows that are scanned only once are worth packing: coding a row takes about as long as
/// this many f32 dot products.
const MANY_QUERIES: usize = 80;
/// The same for rows whose codes only have to be gathered.
const GATHERING_QUERIES: usize = 24;
/// Up to this many queries a scan is limited by memory, so reading a quarter of the bytes beats the fastest products.
const FEW_QUERIES: usize = 8;
/// With fewer pairs of a query and a row, or fewer rows, the f32 scan ends before packing and coding the queries would.
const MANY_PAIRS: usize = 1 << 18;
const MANY_ROWS: usize = 512;
/// Bytes of codes that are packed at a time from a corpus that is not kept.
const PIECE_BYTES: usize = 64 << 20;
/// What the shortlists of one batch of queries should take, in all threads together.
const SHORTLIST_BYTES: usize = 32 << 20;

/// A borrowed corpus: its rows, and their int8 panels if it is packed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CorpusView<'a> {
    pub(crate) rows: SearchRows<'a>,
    pub(crate) coded: Option<&'a CodedPanels>,
}

/// For each query the wanted rows of the corpus, nearest first, ties by the lower row; and the row counts of each stage.
/// Cost: queries × rows × dim, at the speed of multiply-adds or of reading the corpus.
pub(crate) fn search(
    level: Level,
    corpus: CorpusView<'_>,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
    watch: &Watch,
) -> (Vec<Vec<Neighbor>>, SearchStats) {
    let queries = queries.for_metric(spec.metric);
    let search = Search::new(level, corpus, queries, spec, watch);
    let mut answers = Vec::with_capacity(queries.rows());
    // The filters compare squared distances, so they would keep every row within a negative radius.
    let is_negative_radius =
        spec.metric == Metric::L2 && spec.goal.threshold.is_some_and(|t| t.to_f64() < 0.0);
    // An empty corpus may have any dimension.
    if spec.goal.k == Some(0) || is_negative_radius || search.picks().len() == 0 {
        answers.resize(queries.rows(), Vec::new());
    } else if direct::pays(&search, queries.rows()) {
        answers = direct::search(&search, queries);
    } else {
        let (batch, mut room) = (search.batch(), Vec::new());
        for first in (0..queries.rows()).step_by(batch).take_while(|_| !search.watch.is_cancelled()) {
            let range = first..(first + batch).min(queries.rows());
            answers.extend(search.answer(&search.queries(queries, range, &mut room)));
        }
    }
    let mut stats = SearchStats::of(corpus.rows.rows(), &answers);
    stats += search.counts.into_stats();
    (answers, stats)
}

/// The same for a few queries in rows whose values nobody has checked; `None` if one is not finite. The f32 scan sees
/// that in its sums, so the rows are read once.
pub(crate) fn search_unchecked(
    level: Level,
    rows: SearchRows<'_>,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
    watch: &Watch,
) -> Option<Vec<Vec<Neighbor>>> {
    let search = Search::new(level, CorpusView { rows, coded: None }, queries, spec, watch);
    let (queries, mut room) = (queries.for_metric(spec.metric), Vec::new());
    let answers = float::search(&search, &search.queries(queries, 0..queries.rows(), &mut room));
    (!search.met_non_finite.into_inner()).then_some(answers)
}

/// The result, given for each query all rows that may be wanted. A query without such a list is searched for here.
#[cfg(feature = "gpu")]
pub(crate) fn among(
    level: Level,
    corpus: CorpusView<'_>,
    queries: SearchRows<'_>,
    options: &crate::types::SearchOptions<'_>,
    candidates: Vec<Option<Vec<u32>>>,
) -> Vec<Vec<Neighbor>> {
    let queries = queries.for_metric(options.metric);
    let search = Search::new(level, corpus, queries, options.into(), Watch::NONE);
    let mut room = Vec::new();
    let queries = search.queries(queries, 0..queries.rows(), &mut room);
    let nearest =
        |(query, rows): (&Query<'_>, Option<Vec<u32>>)| Some(search.nearest_among(query.values, &rows?));
    let answers = queries.par_iter().zip(candidates).map(nearest).collect();
    complete(answers, &queries, |open| search.answer(open))
}

/// One query of a batch.
#[derive(Clone, Copy)]
struct Query<'a> {
    values: &'a [f32],
    /// A score that every wanted row reaches.
    limit: Option<f64>,
}

/// One search call: what all its stages share.
struct Search<'a> {
    level: Level,
    rows: SearchRows<'a>,
    coded: Option<&'a CodedPanels>,
    /// The rows that the mask allows, if the scans visit only those.
    listed: Option<Vec<u32>>,
    /// Its `k`, if any, is below the number of rows.
    spec: SearchSpec<'a>,
    /// Whether every component of the queries is an integer that fits a signed byte.
    has_byte_queries: bool,
    counts: Counts,
    /// Set by the f32 scan, which then skips rows.
    met_non_finite: AtomicBool,
    /// Progress counts pairs of a query and a row.
    watch: Watch,
}

/// The fields of [`SearchStats`] that the stages count.
#[derive(Default)]
struct Counts {
    candidates: AtomicU64,
    scored: AtomicU64,
    exact: AtomicU64,
    f32_queries: AtomicU64,
}

impl Counts {
    fn into_stats(self) -> SearchStats {
        SearchStats {
            candidates: self.candidates.into_inner(),
            scored: self.scored.into_inner(),
            exact: self.exact.into_inner(),
            f32_queries: self.f32_queries.into_inner(),
            ..SearchStats::default()
        }
    }
}

impl<'a> Search<'a> {
    fn new(
        level: Level,
        corpus: CorpusView<'a>,
        queries: SearchRows<'_>,
        mut spec: SearchSpec<'a>,
        watch: &Watch,
    ) -> Self {
        let rows = corpus.rows.for_metric(spec.metric);
        watch.begin(queries.rows() as u64 * rows.rows() as u64);
        spec.goal.k = spec.goal.k.filter(|&k| k < rows.rows());
        let has_byte_queries = queries.are_integers();
        let listed = spec.only.filter(|mask| corpus.coded.is_none() || listing_pays(mask, queries.rows()));
        let (coded, listed) = (corpus.coded, listed.map(RowMask::to_rows));
        let (counts, met_non_finite) = Default::default();
        Self {
            level,
            rows,
            coded,
            listed,
            spec,
            has_byte_queries,
            counts,
            met_non_finite,
            watch: watch.clone(),
        }
    }

    /// The rows that the scans visit.
    #[inline(always)]
    fn picks(&self) -> Picks<'_> {
        self.listed.as_deref().map_or(Picks::all(self.rows.rows()), Picks::Listed)
    }

    fn threshold(&self) -> Option<f64> {
        self.spec.goal.threshold.map(Threshold::clamped)
    }

    /// [`Query::limit`] of one of all queries.
    fn limit(&self, query: usize) -> Option<f64> {
        self.spec.limits.get(query).copied().flatten().or_else(|| self.threshold())
    }

    /// Some of all queries. Those that are not stored as f32 are written to `room`.
    fn queries<'q>(
        &self,
        all: SearchRows<'q>,
        range: Range<usize>,
        room: &'q mut Vec<f32>,
    ) -> Vec<Query<'q>> {
        let values = fetch::rows(self.level, all, range.clone(), room);
        range.zip(values).map(|(query, values)| Query { values, limit: self.limit(query) }).collect()
    }

    /// Queries that share one pass over the corpus: enough to pay for the pass, which costs more if it has to pack.
    fn batch(&self) -> usize {
        let per_query = Shortlist::most_bytes(self.spec.goal.k).saturating_mul(rayon::current_num_threads());
        let batch = (SHORTLIST_BYTES / per_query).clamp(256, 1_024).next_multiple_of(SIDE);
        if self.coded.is_some() { batch } else { 4 * batch }
    }

    /// The result for one batch of queries.
    fn answer(&self, queries: &[Query<'_>]) -> Vec<Vec<Neighbor>> {
        let answers = queries.iter().map(|query| self.answer_zero(query.values)).collect();
        complete(answers, queries, |queries| self.scan(queries, queries.len() > FEW_QUERIES))
    }

    /// The result by the faster of the two scans. A wrong guess of a floor costs a second pass, which only a batch can repay.
    fn scan(&self, queries: &[Query<'_>], may_guess: bool) -> Vec<Vec<Neighbor>> {
        if self.int8_pays(queries.len()) {
            // Codes are padded to blocks of 64, and a row's terms take up to another block.
            let row_bytes = self.rows.dim().next_multiple_of(64) + 64;
            self.by_int8(queries, (PIECE_BYTES / row_bytes).next_multiple_of(SIDE), may_guess)
        } else {
            float::search(self, queries)
        }
    }

    /// The result for a query of zeros, such as padding. By dot product and cosine all rows tie, so no scan could drop
    /// any, and the first `k` are the nearest.
    fn answer_zero(&self, query: &[f32]) -> Option<Vec<Neighbor>> {
        let k = self.spec.goal.k?;
        (self.spec.metric != Metric::L2 && query.iter().all(|&x| x == 0.0)).then(|| {
            let rows = (0..self.rows.rows()).filter(|&row| self.spec.allows(row));
            self.rank(query, &rows.take(k).map(|row| row as u32).collect::<Vec<_>>())
        })
    }

    /// The int8 scan. Queries whose floor it guessed wrongly are scanned again, and those that it gives up go to the f32
    /// scan. Rows that are not packed are packed `piece` at a time, a multiple of 32.
    fn by_int8(&self, queries: &[Query<'_>], piece: usize, may_guess: bool) -> Vec<Vec<Neighbor>> {
        let (picks, values) = (self.picks(), queries.iter().map(|query| query.values).collect::<Vec<_>>());
        let mut known: Vec<_> = queries.iter().map(|query| Some(self.shortlist(query.limit))).collect();
        if let (Some(packed), None) = (self.coded, &self.listed) {
            known = Scan::new(self, &values, packed, picks).run(known, may_guess);
        } else {
            for first in (0..picks.len()).step_by(piece) {
                let picks = picks.part(first..first + piece);
                let packed = match self.coded {
                    Some(all) => all.gather(self.level, self.rows, picks, self.spec.metric),
                    None => {
                        CodedPanels::pack(self.level, self.rows, picks, Some(self.spec.metric), &self.watch)
                    }
                };
                if self.watch.is_cancelled() {
                    return Vec::new();
                }
                known = Scan::new(self, &values, &packed, picks).run(known, may_guess && first == 0);
            }
        }
        let is_wrong: Vec<bool> =
            known.iter_mut().map(|list| list.take_if(|list| !list.confirms_guesses()).is_some()).collect();
        let nearest = |(query, list): (&&[f32], Option<Shortlist>)| {
            self.nearest(query, list.filter(|_| !self.watch.is_cancelled())?)
        };
        let mut answers: Vec<_> = values.par_iter().zip(known).map(nearest).collect();
        let wrong = || (0..queries.len()).filter(|&query| is_wrong[query]);
        let again: Vec<_> = wrong().map(|query| queries[query]).collect();
        if !again.is_empty() {
            wrong().zip(self.scan(&again, false)).for_each(|(query, answer)| answers[query] = Some(answer));
        }
        complete(answers, queries, |open| float::search(self, open))
    }

    /// Whether the int8 scan is expected to be faster than the f32 scan.
    fn int8_pays(&self, queries: usize) -> bool {
        // On x86-64 bytes are multiplied faster than f32 even without VNNI. NEON without `sdot` has only a plain loop.
        let multiplies_bytes = self.level.cpu_level() != CpuLevel::Neon;
        match (self.coded.filter(|_| self.listed.is_none()), self.rows) {
            _ if self.rows.dim() >= DIM_LIMIT => false,
            (Some(_), SearchRows::F32(_)) => multiplies_bytes || queries <= FEW_QUERIES,
            (None, SearchRows::F32(_) | SearchRows::Half(_)) => {
                let rows = self.picks().len();
                let are_many = match self.coded {
                    Some(_) => queries >= GATHERING_QUERIES,
                    None => queries >= MANY_QUERIES && rows >= MANY_ROWS && queries * rows >= MANY_PAIRS,
                };
                multiplies_bytes && are_many
            }
            (Some(_), SearchRows::Half(_)) | (_, SearchRows::Bytes(_)) => true,
        }
    }
}

/// Whether reading only the rows of a mask is faster than scanning every packed panel that has one of them.
///
/// The unit of cost is one int8 product of two rows. Fetching a packed row takes about 8 and an f32 row about 32; a product
/// in f32 takes 3, and gathering the codes of a row 60.
fn listing_pays(mask: &RowMask, queries: usize) -> bool {
    let ((rows, panels), queries) = (mask.counts(), queries.min(1_024));
    rows * (32 + 3 * queries).min(60 + queries) < panels * SIDE * queries.max(8)
}

/// Fills the missing answers with what `search` returns for their queries.
fn complete(
    answers: Vec<Option<Vec<Neighbor>>>,
    queries: &[Query<'_>],
    search: impl FnOnce(&[Query<'_>]) -> Vec<Vec<Neighbor>>,
) -> Vec<Vec<Neighbor>> {
    let open = queries.iter().zip(&answers).filter(|(_, answer)| answer.is_none());
    let open: Vec<_> = open.map(|(&query, _)| query).collect();
    let mut found = if open.is_empty() { Vec::new() } else { search(&open) }.into_iter();
    answers.into_iter().map(|answer| answer.or_else(|| found.next()).unwrap_or_default()).collect()
}

/// Adds to one of the [`Counts`].
fn count(counter: &AtomicU64, rows: usize) {
    counter.fetch_add(rows as u64, Relaxed);
}

#[cfg(test)]
mod tests;
