//! Keeps the candidates of sixteen queries at once, without a heap.
//!
//! The rows that pass for any query are dealt to a few times `k` groups, each of which remembers its greatest lower
//! bound in every lane. At least `k` rows reach the k-th greatest of these maxima, so it is a cutoff, and bisection
//! finds it in all lanes together. For a large `k` or a single query, selecting among the kept pairs is faster.
//!
//! Bounds and cutoffs are those of K, which [`terms`](super::terms) defines.

use super::pilot::MIN_K;
use super::terms::{HEAD, MARGIN, OFFSET, OWN_ERROR, QueryTerms, SCALE};
use crate::coding::{BATCH, Dots, PANEL};
use crate::dense::search::rerank::{Candidates, Pair, Ranking, Sorter};
use crate::dense::search::shortlist::{crowded_len, cutoff_of, nth_greatest};
use crate::dense::search::{DenseSearch, QueryRow};
use crate::simd::bit_count::{counted_bits, mask_of};
use crate::simd::f32x8::{Cpu, EightRows, I32x8, bits};

/// One value for each query.
type Lanes = [[f32; 8]; 2];

/// Rows that wait until the cutoffs have been raised by all of them.
const WAITING_ROWS: usize = 256;
/// The greatest `k` for which there are groups, if no query has a limit.
const MAX_GROUPED_K: usize = 127;
/// With several groups for each neighbour, few of the nearest rows share one.
const GROUPS_PER_K: usize = 4;
const EXTRA_GROUPS: usize = 24;
/// Up to this many entries for each query are never scored early.
const MIN_CROWDED_LEN: usize = 2_048;
/// The most entries for which space is reserved at the start.
const MAX_RESERVED_ENTRIES: usize = 1 << 16;

/// Up to [`BATCH`] rows, and where their codes and terms are.
#[derive(Clone, Copy)]
pub(super) struct RowBatch<'a> {
    pub(super) rows: &'a [u32],
    pub(super) slots: &'a [u32],
    pub(super) terms: &'a [f32],
    pub(super) stride: usize,
}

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
    maxima: Vec<Lanes>,
    /// 1 if cutoffs do not come from the maxima.
    groups: usize,
    next_group: usize,
    hits: Vec<Hit>,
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
            cutoffs[lane] = terms.least_upper(lane, cutoff_of(search.spec.metric, query.limit));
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
            maxima: Vec::new(),
            groups,
            next_group: 0,
            hits: Vec::with_capacity(search.selection().len().min(WAITING_ROWS + BATCH)),
            entries: Vec::with_capacity(allowance.min(MAX_RESERVED_ENTRIES)),
            allowance,
            rankings: vec![Ranking::default(); queries.len()],
        }
    }

    /// A bit for each of eight rows that passes for one query. It has the arithmetic of [`Self::bound_batch`], with
    /// rows in the lanes.
    #[inline(always)]
    pub(super) fn passing(
        &self,
        cpu: Cpu,
        lane: usize,
        terms: &EightRows<'_>,
        stride: usize,
        dots: I32x8,
    ) -> u32 {
        let row = cpu.columns(terms, 0);
        let mut upper = row[OFFSET];
        for (quad, queries) in self.terms.heads.as_chunks::<4>().0.iter().enumerate().take((stride - 1) / 4) {
            for (&coordinates, queries) in cpu.columns(terms, 1 + quad).iter().zip(queries) {
                upper = cpu.splat(queries[lane]).mul_add(coordinates, upper);
            }
        }

        let rest = cpu.splat(self.terms.margin[lane]).mul_add(row[MARGIN], upper);
        let upper = (dots.to_f32() * row[SCALE]).mul_add(cpu.splat(self.terms.scale[lane]), rest);
        cpu.splat(self.cutoffs[lane]).at_most(upper.min(cpu.splat(f32::INFINITY)))
    }

    /// Takes the integer products of a batch of rows.
    #[inline(always)]
    pub(super) fn add(&mut self, cpu: Cpu, batch: RowBatch<'_>, dots: &[Dots], uppers: &mut [Lanes; BATCH]) {
        let passed = self.bound_batch(cpu, batch, dots, uppers);
        for at in bits(passed).map(|bit| dots.len() - 1 - bit) {
            self.push_hit(cpu, batch, at, uppers[at]);
        }

        let max_waiting = if self.groups > 1 { WAITING_ROWS } else { BATCH };
        if self.hits.len() >= max_waiting {
            let has_raised = self.flush();
            if has_raised && self.is_crowded() {
                self.settle();
            }
        }
    }

    /// Writes the upper bounds of a batch. Returns a bit for each row that passes for some query; the last row has the
    /// lowest.
    #[inline(always)]
    fn bound_batch(&self, cpu: Cpu, batch: RowBatch<'_>, dots: &[Dots], uppers: &mut [Lanes; BATCH]) -> u32 {
        let scale = cpu.load_pair(&self.terms.scale).halves;
        let margin = cpu.load_pair(&self.terms.margin).halves;
        let cutoffs = cpu.load_pair(&self.cutoffs).halves;

        let mut passed = 0_u32;
        for ((&slot, dots), out) in batch.slots.iter().zip(dots).zip(&mut *uppers) {
            let (row, head) = batch.terms[slot as usize * batch.stride..][..batch.stride].split_at(HEAD);
            let mut upper = [cpu.splat(row[OFFSET]); 2];
            for (&coordinate, queries) in head.iter().zip(&self.terms.heads) {
                let coordinate = cpu.splat(coordinate);
                let queries = cpu.load_pair(queries).halves;
                upper = [queries[0].mul_add(coordinate, upper[0]), queries[1].mul_add(coordinate, upper[1])];
            }

            for (half, dots) in dots.as_chunks().0.iter().enumerate() {
                let rest = margin[half].mul_add(cpu.splat(row[MARGIN]), upper[half]);
                let scaled = cpu.convert(dots) * cpu.splat(row[SCALE]);
                // A pair without a bound is NaN, and passes as infinity.
                upper[half] = scaled.mul_add(scale[half], rest).min(cpu.splat(f32::INFINITY));
                out[half] = upper[half].to_array();
            }

            let reaching = cutoffs[0].le(upper[0]) | cutoffs[1].le(upper[1]);
            passed = 2 * passed + u32::from(reaching.signs() != 0);
        }
        passed
    }

    /// Keeps one row of a batch, for the queries that probe its list.
    #[inline(always)]
    fn push_hit(&mut self, cpu: Cpu, batch: RowBatch<'_>, at: usize, mut upper: Lanes) {
        let row = batch.rows[at];
        if let Some(SkippedLists { list_of_row, by_list }) = &self.skipped {
            let skipping = by_list[list_of_row[row as usize] as usize];
            for (upper, skips) in upper.iter_mut().zip(skipping.to_le_bytes()) {
                let skips = cpu.splat_word(skips.into()) & cpu.load_words(&[1, 2, 4, 8, 16, 32, 64, 128]);
                // All bits make a NaN, which neither passes nor raises a maximum.
                *upper = (cpu.load(upper) | cpu.splat(1.0).le(skips.to_f32())).to_array();
            }
        }

        let terms = &batch.terms[batch.slots[at] as usize * batch.stride..][..HEAD];
        self.hits.push(Hit { row, margin: terms[MARGIN], own_error: terms[OWN_ERROR], upper });
    }

    #[inline(always)]
    fn is_crowded(&self) -> bool {
        let per_query = crowded_len(self.search.spec.goal.k).max(MIN_CROWDED_LEN);
        self.entries.len() > self.queries.len() * per_query
    }

    /// Makes entries of the hits that reach the cutoffs. Returns whether it was time to raise those.
    fn flush(&mut self) -> bool {
        let cpu = Cpu::of(self.search.level);
        let k = self.search.spec.goal.k;
        cpu.run(
            #[inline(always)]
            || {
                let passed = if self.groups > 1 { self.deal_hits(cpu) } else { self.enter_hits(cpu) };
                let is_due = passed >= self.allowance;
                if is_due && let Some(k) = k {
                    let reached = if self.groups > 1 {
                        self.reached_by_maxima(cpu, k)
                    } else {
                        self.reached_by_entries(k, |entry| entry.lower)
                    };
                    self.raise_cutoffs(reached);
                }
                self.enter_hits(cpu);

                let renewed = k.map_or(0, |k| self.entries.len().max(k * self.queries.len()) * 3 / 4);
                self.allowance = if is_due { renewed } else { self.allowance - passed };
                is_due
            },
        )
    }

    /// Raises the maxima of the groups by the hits, and returns how many of their pairs pass.
    #[inline(always)]
    fn deal_hits(&mut self, cpu: Cpu) -> usize {
        let margins = cpu.load_pair(&self.terms.margin).halves;
        let cutoffs = cpu.load_pair(&self.cutoffs).halves;
        let mut group = self.next_group;
        let mut passed = 0;
        let used = self.maxima.len().max(self.groups.min(group + self.hits.len()));
        self.maxima.resize(used, [[f32::NEG_INFINITY; 8]; 2]);

        for &Hit { margin, own_error, ref upper, .. } in &self.hits {
            for (half, maximum) in self.maxima[group].iter_mut().enumerate() {
                let upper = cpu.load(&upper[half]);
                let error = margins[half].mul_add(cpu.splat(margin), cpu.splat(own_error));
                *maximum = error.mul_add(cpu.splat(-2.0), upper).max(cpu.load(maximum)).to_array();
                passed += cutoffs[half].at_most(upper).count_ones() as usize;
            }
            group = if group + 1 < self.groups { group + 1 } else { 0 };
        }
        self.next_group = group;
        passed
    }

    /// Replaces the hits by an entry for each pair that passes, and returns the number of those.
    #[inline(always)]
    fn enter_hits(&mut self, cpu: Cpu) -> usize {
        let cutoffs = cpu.load_pair(&self.cutoffs).halves;
        let margins = &self.terms.margin;
        let before = self.entries.len();

        for hits in self.hits.chunks(64 / PANEL) {
            let mut passed = 0;
            for Hit { upper: [low, high], .. } in hits.iter().rev() {
                let own = cutoffs[0].at_most(cpu.load(low)) | cutoffs[1].at_most(cpu.load(high)) << 8;
                passed = passed << PANEL | u64::from(own);
            }
            self.entries.extend(counted_bits(passed).map(|bit| {
                let hit = &hits[bit / PANEL];
                let lane = bit % PANEL;
                let upper = hit.upper.as_flattened()[lane];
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
        let estimates = self.reached_by_entries(k, Entry::estimate);
        (0..self.queries.len()).map(move |lane| self.terms.key(lane, estimates[lane]).0)
    }

    /// In each lane a value that at least `k` of the maxima reach, and hardly more; −∞ if that is below the cutoff. The
    /// bisection is on the bits of the numbers, so that no outlier slows it.
    #[inline(always)]
    fn reached_by_maxima(&self, cpu: Cpu, k: usize) -> [f32; PANEL] {
        let mut reached = [f32::NEG_INFINITY; PANEL];
        let used_halves = self.queries.len().div_ceil(8);
        for (half, out) in reached.as_chunks_mut().0.iter_mut().enumerate().take(used_halves) {
            let mut low = cpu.splat(f32::INFINITY);
            let mut high = cpu.load(out);
            let mut found = cpu.load(out);
            for maxima in &self.maxima {
                let maxima = cpu.load(&maxima[half]);
                low = maxima.min(low);
                high = maxima.max(high);
            }

            let cutoffs = cpu.load_pair(&self.cutoffs).halves[half];
            let mut low = cutoffs.max(low);
            let mut open = cutoffs.at_most(high);
            while open != 0 {
                let middle = ordered(cpu, low.to_bits()).shift_right::<1>()
                    + ordered(cpu, high.to_bits()).shift_right::<1>();
                let middle = ordered(cpu, middle).reinterpret();

                // A comparison that holds is −1 as an integer.
                let mut count = cpu.splat_word(0);
                for maxima in &self.maxima {
                    count = count + middle.le(cpu.load(&maxima[half])).to_bits();
                }

                let count = count.to_f32().abs();
                let suffices = cpu.splat(k as f32).le(count);
                let is_tight = suffices & count.le(cpu.splat((k + k / 64) as f32));
                open &= low.at_most(middle) & !(is_tight | middle.le(low) | high.le(middle)).signs();
                low = suffices.select(middle, low);
                high = suffices.select(high, middle);
                found = suffices.select(middle, found);
            }
            *out = found.to_array();
        }
        reached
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
            let cutoff = cutoff_of(self.search.spec.metric, sorter.limit(query, ranking));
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

/// Maps the bits of f32 to integers that sort as the numbers do, and back.
#[inline(always)]
fn ordered(cpu: Cpu, bits: I32x8) -> I32x8 {
    bits ^ (bits.shift_right::<31>() & cpu.splat_word(i32::MAX))
}
