//! Keeps the candidates of sixteen queries at once, without a heap.
//!
//! The rows that pass for any query are dealt to a few times `k` groups, each of which remembers its greatest lower
//! bound in every lane. At least `k` rows reach the k-th greatest of these maxima, so it is a cutoff, and bisection
//! finds it in all lanes together. For a large `k` or a single query, selecting among the kept pairs is faster.
//!
//! Rows that still pass for many queries are set aside as [`ties`].
//!
//! Bounds and cutoffs are those of K, which [`terms`](super::terms) defines.

mod ties;

use super::bounds::RowBatch;
use super::pilot::MIN_K;
use super::terms::{MARGIN, OWN_ERROR, QueryTerms};
use crate::coding::{BATCH, Dots, PANEL};
use crate::dense::search::rerank::{Candidates, Pair, Ranking, Sorter};
use crate::dense::search::shortlist::{crowded_len, nth_greatest, ordered};
use crate::dense::search::{DenseSearch, QueryRow};
use crate::simd::bit_count::{counted_bits, mask_of};
use crate::simd::f32x8::{append, bits};
use crate::simd::{F32x16, FloatSimd, Mask16, with_floats};

/// One value for each query.
type Lanes = [f32; PANEL];

/// Rows that wait until the cutoffs have been raised by all of them.
const WAITING_ROWS: usize = 256;
/// Rows whose pairs become entries together.
const ENTERED_ROWS: usize = 2 * BATCH;
/// The greatest `k` for which there are groups, if no query has a limit.
const MAX_GROUPED_K: usize = 127;
/// With several groups for each neighbour, few of the nearest rows share one.
const GROUPS_PER_K: usize = 4;
const EXTRA_GROUPS: usize = 24;
/// Up to this many entries for each query are never scored early.
const MIN_CROWDED_LEN: usize = 2_048;
/// The most entries for which space is reserved at the start.
const MAX_RESERVED_ENTRIES: usize = 1 << 16;

/// The IVF lists that the queries of a panel do not probe.
pub(super) struct SkippedLists<'a> {
    pub(super) list_of_row: &'a [u32],
    /// A bit for each query that skips the list.
    pub(super) by_list: Vec<u16>,
}

/// A row that has passed for some query.
#[derive(Clone, Copy)]
struct Hit {
    row: u32,
    /// Its term [`MARGIN`].
    margin: f32,
    /// Its term [`OWN_ERROR`].
    own_error: f32,
    upper: Lanes,
}

impl Hit {
    /// The lower bounds, given the margins of the queries.
    #[inline(always)]
    fn lower<S: FloatSimd>(&self, simd: S, margins: S::Floats) -> S::Floats {
        let error = margins.mul_add(simd.splat(self.margin), simd.splat(self.own_error));
        error.mul_add(simd.splat(-2.0), simd.load(&self.upper))
    }
}

/// A pair that has passed, with its bounds.
#[derive(Clone, Copy)]
struct Entry {
    pair: Pair,
    lower: f32,
    upper: f32,
}

impl Entry {
    const fn lane(&self) -> usize {
        self.pair.query as usize % PANEL
    }

    fn estimate(&self) -> f32 {
        (self.lower + self.upper) / 2.0
    }
}

/// What one thread knows of a panel of queries.
pub(super) struct Selector<'a> {
    search: &'a DenseSearch<'a>,
    queries: &'a [QueryRow<'a>],
    terms: &'a QueryTerms,
    skipped: Option<SkippedLists<'a>>,
    /// NaN in the lanes without a query, for which nothing passes.
    cutoffs: [f32; PANEL],
    /// The greatest lower bound that `k` rows are known to reach.
    reached: Lanes,
    maxima: Vec<Lanes>,
    /// 1 if cutoffs do not come from the maxima.
    groups: usize,
    next_group: usize,
    hits: Vec<Hit>,
    /// Hits that have raised the maxima, and have been set aside.
    tied: Vec<Hit>,
    entries: Vec<Entry>,
    /// Pairs that may still pass before the cutoffs are raised again.
    allowance: usize,
    /// The candidates that had to be scored early, to bound the memory.
    rankings: Vec<Ranking>,
}

impl<'a> Selector<'a> {
    pub(super) fn new(
        search: &'a DenseSearch<'a>,
        queries: &'a [QueryRow<'a>],
        terms: &'a QueryTerms,
        skipped: Option<SkippedLists<'a>>,
    ) -> Self {
        let mut cutoffs = [f32::NAN; PANEL];
        for (lane, query) in queries.iter().enumerate() {
            cutoffs[lane] = terms.least_upper(lane, search.cutoff_of(query.limit));
        }

        // Limits are mostly close to the final cutoffs.
        let k = search.spec.goal.k;
        let with_limit = queries.iter().filter(|query| query.limit.is_some()).count();
        let allowance = 4 * k.unwrap_or(0) * with_limit;
        let max_grouped_k = if allowance > 0 { MIN_K - 1 } else { MAX_GROUPED_K };
        let groups = match k {
            Some(k) if k <= max_grouped_k && queries.len() > 1 => GROUPS_PER_K * k + EXTRA_GROUPS,
            _ => 1,
        };

        Self {
            search,
            queries,
            terms,
            skipped,
            cutoffs,
            reached: [f32::NEG_INFINITY; PANEL],
            maxima: Vec::new(),
            groups,
            next_group: 0,
            hits: Vec::with_capacity(search.selection().len().min(WAITING_ROWS + BATCH)),
            tied: Vec::new(),
            entries: Vec::with_capacity(allowance.min(MAX_RESERVED_ENTRIES)),
            allowance,
            rankings: vec![Ranking::default(); queries.len()],
        }
    }

    /// The least upper bound with which a row passes for each query.
    pub(super) const fn cutoffs(&self) -> &Lanes {
        &self.cutoffs
    }

    /// Takes the integer products of a batch of rows.
    pub(super) fn add(&mut self, batch: &mut RowBatch, dots: &[Dots; BATCH]) {
        with_floats!(self.search.level, |simd| self.add_hits(simd, batch, dots));

        let max_waiting = if self.queries.len() > 1 { WAITING_ROWS } else { BATCH };
        if self.hits.len() >= max_waiting {
            let has_raised = self.flush();
            if has_raised && self.is_crowded() {
                self.settle();
            }
        }
    }

    /// Keeps the rows that pass for some query that probes their list.
    #[inline(always)]
    fn add_hits(&mut self, simd: impl FloatSimd, batch: &mut RowBatch, dots: &[Dots; BATCH]) {
        for at in bits(batch.bound(simd, self.terms, simd.load(&self.cutoffs), dots)) {
            let row = batch.rows[at];
            let terms = &batch.terms[at];
            let mut upper = simd.load(&batch.uppers[at]);
            if let Some(SkippedLists { list_of_row, by_list }) = &self.skipped {
                upper = upper.without(simd.mask(by_list[list_of_row[row as usize] as usize]));
            }
            self.hits.push(Hit {
                row,
                margin: terms[MARGIN],
                own_error: terms[OWN_ERROR],
                upper: upper.to_array(),
            });
        }
    }

    #[inline(always)]
    fn is_crowded(&self) -> bool {
        let per_query = crowded_len(self.search.spec.goal.k).max(MIN_CROWDED_LEN);
        self.entries.len() > self.queries.len() * per_query
    }

    /// Makes entries of the hits that reach the cutoffs. Returns whether it was time to raise those.
    fn flush(&mut self) -> bool {
        let k = self.search.spec.goal.k;
        let used_groups = self.groups.min(self.next_group + self.hits.len());
        self.maxima.resize(self.maxima.len().max(used_groups), [f32::NEG_INFINITY; PANEL]);

        with_floats!(self.search.level, |simd| {
            let passed = if self.groups > 1 { self.deal_hits(simd) } else { self.enter_hits(simd) };
            let is_due = passed >= self.allowance;
            if is_due && let Some(k) = k {
                let reached = if self.groups > 1 {
                    self.reached_by_maxima(simd, k)
                } else {
                    self.reached_by_entries(k, |entry| entry.lower)
                };
                self.raise_cutoffs(reached);
            }
            if self.are_hits_tied(simd, passed) {
                self.set_hits_aside(simd);
            } else if !self.hits.is_empty() {
                self.enter_hits(simd);
            }

            let renewed = k.map_or(0, |k| self.entries.len().max(k * self.queries.len()) * 3 / 4);
            self.allowance = if is_due { renewed } else { self.allowance - passed };
            is_due
        })
    }

    /// Raises the maxima of the groups by the hits, and returns how many of their pairs pass.
    #[inline(always)]
    fn deal_hits(&mut self, simd: impl FloatSimd) -> usize {
        let margins = simd.load(&self.terms.margin);
        let cutoffs = simd.load(&self.cutoffs);
        let mut group = self.next_group;
        let mut passed = 0;
        let maxima = &mut self.maxima[..];
        let groups = self.groups;

        for hit in &self.hits {
            maxima[group] = hit.lower(simd, margins).max(simd.load(&maxima[group])).to_array();
            passed += cutoffs.at_most(simd.load(&hit.upper)).count_ones() as usize;
            group = if group + 1 < groups { group + 1 } else { 0 };
        }
        self.next_group = group;
        passed
    }

    /// Replaces the hits by an entry for each pair that passes, and returns the number of those.
    #[inline(always)]
    fn enter_hits(&mut self, simd: impl FloatSimd) -> usize {
        let cutoffs = simd.load(&self.cutoffs);
        let margins = &self.terms.margin;
        let before = self.entries.len();

        // All positions are listed first, so that no branch depends on how many pairs of a row pass.
        let mut positions = [0; ENTERED_ROWS * PANEL + 8];
        for hits in self.hits.chunks(ENTERED_ROWS) {
            let mut len = 0;
            for (at, hit) in hits.iter().enumerate() {
                let passed = cutoffs.at_most(simd.load(&hit.upper));
                len = append(&mut positions, len, at * PANEL, passed & 0xFF);
                len = append(&mut positions, len, at * PANEL + 8, passed >> 8);
            }
            self.entries.extend(positions[..len].iter().map(move |&position| {
                let hit = &hits[position as usize / PANEL];
                let lane = position as usize % PANEL;
                let upper = hit.upper[lane];
                let error = margins[lane] * hit.margin + hit.own_error;
                Entry { pair: Pair { row: hit.row, query: lane as u32 }, lower: upper - 2.0 * error, upper }
            }));
        }
        self.hits.clear();
        self.entries.len() - before
    }

    /// Raises each cutoff by a lower bound that `k` rows have reached, and drops the entries below it.
    #[inline(always)]
    fn raise_cutoffs(&mut self, reached: [f32; PANEL]) {
        for (lane, cutoff) in self.cutoffs[..self.queries.len()].iter_mut().enumerate() {
            *cutoff = cutoff.max(self.terms.beaten_by(lane, reached[lane]));
            self.reached[lane] = self.reached[lane].max(reached[lane]);
        }

        let entries = &mut self.entries[..];
        let mut kept = 0;
        for first in (0..entries.len()).step_by(64) {
            let part = &entries[first..entries.len().min(first + 64)];
            for at in counted_bits(mask_of(part, |entry| entry.upper >= self.cutoffs[entry.lane()])) {
                entries[kept] = entries[first + at];
                kept += 1;
            }
        }
        self.entries.truncate(kept);
    }

    /// In each lane the k-th greatest value of the entries, or −∞.
    fn reached_by_entries(&self, k: usize, value: impl Fn(&Entry) -> f32) -> [f32; PANEL] {
        let mut lanes: [Vec<f32>; PANEL] = Default::default();
        let mean = self.entries.len() / self.queries.len();
        for lane in &mut lanes[..self.queries.len()] {
            lane.reserve(2 * mean);
        }

        for entry in self.entries.iter().filter(|entry| !value(entry).is_nan()) {
            lanes[entry.lane()].push(value(entry));
        }
        lanes.map(|lane| if lane.len() < k { f32::NEG_INFINITY } else { nth_greatest(lane.into_iter(), k) })
    }

    /// For each query, about the key of its k-th row, or −∞.
    pub(super) fn estimated_keys(mut self, k: usize) -> impl Iterator<Item = f32> {
        self.flush();
        self.enter_ties();
        let estimates = self.reached_by_entries(k, Entry::estimate);
        (0..self.queries.len()).map(move |lane| self.terms.key(lane, estimates[lane]).0)
    }

    /// In each lane a value that at least `k` of the maxima reach, and hardly more; −∞ if that is below the cutoff. The
    /// bisection is on the bits of the numbers, so that no outlier slows it.
    #[inline(always)]
    fn reached_by_maxima(&self, simd: impl FloatSimd, k: usize) -> [f32; PANEL] {
        let mut reached = simd.splat(f32::NEG_INFINITY);
        let mut low = simd.splat(f32::INFINITY);
        let mut high = reached;
        for maxima in &self.maxima {
            low = simd.load(maxima).min(low);
            high = simd.load(maxima).max(high);
        }

        let cutoffs = simd.load(&self.cutoffs);
        let mut low = cutoffs.max(low);
        let mut open = cutoffs.at_most(high);
        while open != 0 {
            let middle = simd.load(&middle_in_bits(low.to_array(), high.to_array()));
            let counts = count_reaching(simd, &self.maxima, middle);
            let suffices = simd.splat(k as f32).le(counts);
            let is_tight = suffices.bits() & counts.at_most(simd.splat((k + k / 64) as f32));
            open &= low.at_most(middle) & !(is_tight | middle.at_most(low) | high.at_most(middle));
            low = low.replace(suffices, middle);
            high = middle.replace(suffices, high);
            reached = reached.replace(suffices, middle);
        }
        reached.to_array()
    }

    /// Scores the entries now, since the codes cannot tell them apart.
    fn settle(&mut self) {
        let mut candidates = Candidates::default();
        let mut sorter = Sorter::new(self.search);
        self.drain_into(0, &mut candidates);
        self.search.add_candidates(self.queries, candidates, &mut self.rankings);

        for (lane, (query, ranking)) in self.queries.iter().zip(&mut self.rankings).enumerate() {
            if self.search.spec.goal.k.is_some() {
                sorter.order(query, ranking);
            }
            let cutoff = self.search.cutoff_of(sorter.limit(query, ranking));
            self.cutoffs[lane] = self.cutoffs[lane].max(self.terms.least_upper(lane, cutoff));
        }
    }

    /// Moves the entries to the candidates, in which these queries start at `first`.
    fn drain_into(&mut self, first: usize, candidates: &mut Candidates) {
        let large_k = match self.search.spec.goal.k {
            Some(k) if k >= MIN_K && self.groups == 1 => Some(k),
            _ => None,
        };
        if large_k.is_none() {
            // The flush then raises the cutoffs.
            self.allowance = 0;
        }
        self.flush();
        self.enter_ties();

        // Estimates are far closer than their bounds, so a few more than k of the best include nearly all wanted rows.
        let guesses = large_k.map(|k| self.reached_by_entries(k + k / 64 + 2, Entry::estimate));
        for entries in std::mem::take(&mut self.entries).chunks(64) {
            let (likely, close) = match &guesses {
                Some(guesses) => (
                    mask_of(entries, |entry| entry.estimate() >= guesses[entry.lane()]),
                    mask_of(entries, |entry| entry.upper >= guesses[entry.lane()]),
                ),
                None => (mask_of(entries, |entry| entry.lower >= self.cutoffs[entry.lane()]), 0),
            };
            let doubtful = u64::MAX >> (64 - entries.len()) & !(likely | close);

            let pair = |at: usize| Pair { query: (first + entries[at].lane()) as u32, ..entries[at].pair };
            let upper = |at: usize| self.terms.key(entries[at].lane(), entries[at].upper).1;
            candidates.likely.extend(counted_bits(likely).map(pair));
            candidates.close.extend(counted_bits(close & !likely).map(pair));
            candidates.doubtful.extend(counted_bits(doubtful).map(|at| (pair(at), upper(at))));
        }
    }

    /// Takes over what another thread knows of other rows.
    pub(super) fn merge(&mut self, other: Self) {
        self.maxima.extend(other.maxima);
        self.hits.extend(other.hits);
        self.tied.extend(other.tied);
        self.entries.extend(other.entries);
        for (ranking, other) in self.rankings.iter_mut().zip(other.rankings) {
            ranking.found.extend(other.found);
            ranking.greatest = ranking.greatest.max(other.greatest);
        }
    }

    /// Appends a ranking for each query, and the candidates that are still to be added to them.
    pub(super) fn finish(&mut self, candidates: &mut Candidates, rankings: &mut Vec<Ranking>) {
        self.drain_into(rankings.len(), candidates);
        rankings.append(&mut self.rankings);
    }
}

/// In each lane the number that has equally many f32 between itself and either end.
#[inline(always)]
fn middle_in_bits(low: Lanes, high: Lanes) -> Lanes {
    let half = |end: f32| ordered(end.to_bits().cast_signed()) >> 1;
    let mut middle = low;
    for lane in 0..PANEL {
        middle[lane] = f32::from_bits(ordered(half(low[lane]) + half(high[lane])).cast_unsigned());
    }
    middle
}

/// In each lane, how many of the values reach the limit.
#[inline(always)]
fn count_reaching<S: FloatSimd>(simd: S, values: &[Lanes], limit: S::Floats) -> S::Floats {
    let one = simd.splat(1.0);
    // The sums take turns, so that no addition waits for the one before.
    let mut counts = [simd.zero(); 4];
    for values in values {
        let [a, b, c, d] = counts;
        counts = [b, c, d, a + simd.zero().replace(limit.le(simd.load(values)), one)];
    }
    (counts[0] + counts[1]) + (counts[2] + counts[3])
}
