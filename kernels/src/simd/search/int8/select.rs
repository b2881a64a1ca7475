//! Keeps the candidates of sixteen queries at once, without a heap.
//!
//! The rows that pass for any query are dealt to a few times `k` groups, each of which remembers its greatest lower bound
//! in every lane. At least `k` rows reach the k-th greatest of these maxima, so it is a cutoff, and bisection finds it in
//! all lanes together. For a large `k` or a single query, selecting among the kept pairs is faster.
//!
//! Bounds and cutoffs are those of K, which [`terms`](super::terms) defines.

use super::terms::{HEAD, MARGIN, OFFSET, OWN_ERROR, QueryTerms, SCALE};
use crate::simd::coding::{BATCH, Dots, PANEL};
use crate::simd::f32x8::{Cpu, EightRows, I32x8, append, bits};
use crate::simd::search::rerank::{Candidates, Pair, Ranking, Sorter};
use crate::simd::search::shortlist::{crowded_len, cutoff_of, nth_greatest};
use crate::simd::search::{QueryRow, Search};

/// One value for each query.
type Lanes = [[f32; 8]; 2];

/// Rows that wait until the cutoffs have been raised by all of them.
const WAITING_ROWS: usize = 96;
/// The greatest `k` for which there are groups.
const MAX_GROUPED_K: usize = 127;

/// Up to [`BATCH`] rows, and where their codes and terms are.
#[derive(Clone, Copy)]
pub(super) struct RowBatch<'a> {
    pub(super) rows: &'a [u32],
    pub(super) slots: &'a [u32],
    pub(super) terms: &'a [f32],
    pub(super) stride: usize,
}

/// A row that has passed for some query.
#[derive(Clone, Copy)]
struct Hit {
    row: u32,
    lower: Lanes,
    upper: Lanes,
}

#[derive(Clone, Copy)]
struct Entry {
    pair: Pair,
    lower: f32,
    upper: f32,
}

/// What one thread knows of a panel of queries.
pub(super) struct Selector<'a> {
    search: &'a Search<'a>,
    queries: &'a [QueryRow<'a>],
    terms: &'a QueryTerms,
    /// For a search within lists: the list of each row, and for each list a bit for each query that skips it.
    skipped: Option<(&'a [u32], &'a [u16])>,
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
        search: &'a Search<'a>,
        queries: &'a [QueryRow<'a>],
        terms: &'a QueryTerms,
        skipped: Option<(&'a [u32], &'a [u16])>,
    ) -> Self {
        let mut cutoffs = [f32::NAN; PANEL];
        for (lane, query) in queries.iter().enumerate() {
            cutoffs[lane] = terms.least_upper(lane, cutoff_of(search.spec.metric, query.limit));
        }
        let rows = search.selection().len().min(WAITING_ROWS + BATCH);
        let (maxima, hits) = (Vec::with_capacity(rows), Vec::with_capacity(rows));
        // Limits are mostly close to the final cutoffs.
        let allowance = 4
            * search.spec.goal.k.unwrap_or(0)
            * queries.iter().filter(|query| query.limit.is_some()).count();
        let entries = Vec::with_capacity(allowance.min(1 << 16));
        let groups =
            search.spec.goal.k.filter(|&k| k <= MAX_GROUPED_K && queries.len() > 1).map_or(1, |k| 4 * k + 24);
        let rankings = vec![Ranking::default(); queries.len()];
        Self {
            search,
            queries,
            terms,
            skipped,
            cutoffs,
            maxima,
            groups,
            next_group: 0,
            hits,
            entries,
            allowance,
            rankings,
        }
    }

    /// A bit for each of eight rows that passes for one query. It has the arithmetic of [`add`](Self::add), with rows in the lanes.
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
        let (scale, margin) =
            (cpu.load_pair(&self.terms.scale).halves, cpu.load_pair(&self.terms.margin).halves);
        let (cutoffs, mut passed) = (cpu.load_pair(&self.cutoffs).halves, 0_u32);
        for ((&slot, dots), out) in batch.slots.iter().zip(dots).zip(&mut *uppers) {
            let (row, head) = batch.terms[slot as usize * batch.stride..][..batch.stride].split_at(HEAD);
            let mut upper = [cpu.splat(row[OFFSET]); 2];
            for (&coordinate, queries) in head.iter().zip(&self.terms.heads) {
                let (coordinate, queries) = (cpu.splat(coordinate), cpu.load_pair(queries).halves);
                upper = [queries[0].mul_add(coordinate, upper[0]), queries[1].mul_add(coordinate, upper[1])];
            }
            for (half, dots) in dots.as_chunks().0.iter().enumerate() {
                let rest = margin[half].mul_add(cpu.splat(row[MARGIN]), upper[half]);
                // A pair without a bound is NaN, and passes as infinity.
                upper[half] = (cpu.convert(dots) * cpu.splat(row[SCALE]))
                    .mul_add(scale[half], rest)
                    .min(cpu.splat(f32::INFINITY));
                out[half] = upper[half].to_array();
            }
            passed = 2 * passed + u32::from((cutoffs[0].le(upper[0]) | cutoffs[1].le(upper[1])).signs() != 0);
        }
        for bit in bits(passed) {
            let at = dots.len() - 1 - bit;
            self.add_hit(
                cpu,
                batch.rows[at],
                &batch.terms[batch.slots[at] as usize * batch.stride..][..HEAD],
                &uppers[at],
            );
        }
        if self.hits.len() >= if self.groups > 1 { WAITING_ROWS } else { BATCH } {
            let is_raised = self.allowance == 0;
            self.flush();
            if is_raised
                && self.entries.len() > self.queries.len() * crowded_len(self.search.spec.goal.k).max(2_048)
            {
                self.settle();
            }
        }
    }

    #[inline(always)]
    fn add_hit(&mut self, cpu: Cpu, row: u32, terms: &[f32], uppers: &Lanes) {
        let (margin, cutoffs) =
            (cpu.load_pair(&self.terms.margin).halves, cpu.load_pair(&self.cutoffs).halves);
        if self.next_group == self.maxima.len() {
            self.maxima.push([[f32::NEG_INFINITY; 8]; 2]);
        }
        let (mut hit, maxima) =
            (Hit { row, lower: *uppers, upper: *uppers }, &mut self.maxima[self.next_group]);
        for half in 0..2 {
            let mut upper = cpu.load(&uppers[half]);
            if let Some((lists, skipped)) = self.skipped {
                let skips = cpu.splat_word((skipped[lists[row as usize] as usize] >> (8 * half)).into());
                // All bits make a NaN, which neither passes nor raises a maximum.
                upper = upper
                    | cpu.splat(1.0).le((skips & cpu.load_words(&[1, 2, 4, 8, 16, 32, 64, 128])).to_f32());
            }
            let error = margin[half].mul_add(cpu.splat(terms[MARGIN]), cpu.splat(terms[OWN_ERROR]));
            let lower = error.mul_add(cpu.splat(-2.0), upper);
            maxima[half] = lower.max(cpu.load(&maxima[half])).to_array();
            (hit.lower[half], hit.upper[half]) = (lower.to_array(), upper.to_array());
            self.allowance =
                self.allowance.saturating_sub(cutoffs[half].at_most(upper).count_ones() as usize);
        }
        self.hits.push(hit);
        self.next_group = if self.next_group + 1 < self.groups { self.next_group + 1 } else { 0 };
    }

    /// Raises the cutoffs if that is due, and makes entries of the hits that reach them.
    fn flush(&mut self) {
        let cpu = Cpu::of(self.search.level);
        cpu.run(
            #[inline(always)]
            || {
                let due = self.search.spec.goal.k.filter(|_| self.allowance == 0);
                if let Some(k) = due.filter(|_| self.groups > 1) {
                    self.raise_cutoffs(self.reached_by_maxima(cpu, k));
                }
                let (cutoffs, mut places) = (cpu.load_pair(&self.cutoffs).halves, [0; BATCH * PANEL]);
                for hits in self.hits.chunks(BATCH) {
                    let mut len = 0;
                    for (at, hit) in hits.iter().enumerate() {
                        len =
                            append(&mut places, len, PANEL * at, cutoffs[0].at_most(cpu.load(&hit.upper[0])));
                        len = append(
                            &mut places,
                            len,
                            PANEL * at + 8,
                            cutoffs[1].at_most(cpu.load(&hit.upper[1])),
                        );
                    }
                    self.entries.extend(places[..len].iter().map(|&place| {
                        let (Hit { row, lower, upper }, lane) =
                            (&hits[place as usize / PANEL], place as usize % PANEL);
                        let pair = Pair { row: *row, query: lane as u32 };
                        Entry { pair, lower: lower.as_flattened()[lane], upper: upper.as_flattened()[lane] }
                    }));
                }
                self.hits.clear();
                if let Some(k) = due {
                    if self.groups == 1 {
                        self.raise_cutoffs(self.reached_by_entries(k));
                    }
                    self.allowance = self.entries.len().max(k * self.queries.len()) * 3 / 4;
                }
            },
        );
    }

    #[inline(always)]
    fn raise_cutoffs(&mut self, reached: [f32; PANEL]) {
        for (lane, cutoff) in self.cutoffs[..self.queries.len()].iter_mut().enumerate() {
            *cutoff = cutoff.max(self.terms.beaten_by(lane, reached[lane]));
        }
        let (entries, mut kept) = (&mut self.entries[..], 0);
        for at in 0..entries.len() {
            let entry = entries[at];
            entries[kept] = entry;
            kept += usize::from(entry.upper >= self.cutoffs[entry.pair.query as usize % PANEL]);
        }
        self.entries.truncate(kept);
    }

    /// In each lane the k-th greatest lower bound of the entries, or −∞.
    fn reached_by_entries(&self, k: usize) -> [f32; PANEL] {
        let mut lowers: [Vec<f32>; PANEL] = Default::default();
        lowers[..self.queries.len()].iter_mut().for_each(|lowers| lowers.reserve(2 * k));
        for entry in self.entries.iter().filter(|entry| !entry.lower.is_nan()) {
            lowers[entry.pair.query as usize % PANEL].push(entry.lower);
        }
        lowers.map(
            |lowers| if lowers.len() < k { f32::NEG_INFINITY } else { nth_greatest(lowers.into_iter(), k) },
        )
    }

    /// In each lane a value that at least `k` of the maxima reach, and hardly more; −∞ if that is below the cutoff. The
    /// bisection is on the bits of the numbers, so that no outlier slows it.
    #[inline(always)]
    fn reached_by_maxima(&self, cpu: Cpu, k: usize) -> [f32; PANEL] {
        let mut reached = [f32::NEG_INFINITY; PANEL];
        for (half, out) in
            reached.as_chunks_mut().0.iter_mut().enumerate().take(self.queries.len().div_ceil(8))
        {
            let (mut low, mut high, mut found) = (cpu.splat(f32::INFINITY), cpu.load(out), cpu.load(out));
            for maxima in &self.maxima {
                (low, high) = (cpu.load(&maxima[half]).min(low), cpu.load(&maxima[half]).max(high));
            }
            let cutoffs = cpu.load_pair(&self.cutoffs).halves[half];
            let (mut low, mut open) = (cutoffs.max(low), cutoffs.at_most(high));
            while open != 0 {
                let middle = ordered(cpu, low.to_bits()).shift_right::<1>()
                    + ordered(cpu, high.to_bits()).shift_right::<1>();
                let (middle, mut count) = (ordered(cpu, middle).reinterpret(), cpu.splat_word(0));
                for maxima in &self.maxima {
                    count = count + middle.le(cpu.load(&maxima[half])).to_bits();
                }
                let count = count.to_f32().abs();
                let suffices = cpu.splat(k as f32).le(count);
                let is_tight = suffices & count.le(cpu.splat((k + k / 64) as f32));
                open &= low.at_most(middle) & !(is_tight | middle.le(low) | high.le(middle)).signs();
                (low, high) = (suffices.select(middle, low), suffices.select(high, middle));
                found = suffices.select(middle, found);
            }
            *out = found.to_array();
        }
        reached
    }

    /// Scores the entries now, since the codes cannot tell them apart.
    fn settle(&mut self) {
        let (mut candidates, mut sorter) = (Candidates::with_capacity(self.len()), Sorter::new(self.search));
        self.hand_over(0, &mut candidates);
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
    fn hand_over(&mut self, first: usize, candidates: &mut Candidates) {
        self.allowance = 0;
        self.flush();
        let Candidates { likely, doubtful } = candidates;
        let (mut sure, mut unsure) = (likely.len(), doubtful.len());
        likely.resize(sure + self.entries.len(), Pair::default());
        doubtful.resize(unsure + self.entries.len(), Default::default());
        for Entry { pair: Pair { row, query }, lower, upper } in std::mem::take(&mut self.entries) {
            let (lane, pair) = (query as usize % PANEL, Pair { row, query: query + first as u32 });
            (likely[sure], doubtful[unsure]) = (pair, (pair, self.terms.key(lane, upper).1));
            let is_likely = lower >= self.cutoffs[lane];
            (sure, unsure) = (sure + usize::from(is_likely), unsure + usize::from(!is_likely));
        }
        likely.truncate(sure);
        doubtful.truncate(unsure);
    }

    /// At most so many pairs are left.
    pub(super) const fn len(&self) -> usize {
        self.entries.len() + self.hits.len() * self.queries.len()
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
        self.hand_over(rankings.len(), candidates);
        rankings.append(&mut self.rankings);
    }
}

/// Maps the bits of f32 to integers that sort as the numbers do, and back.
#[inline(always)]
fn ordered(cpu: Cpu, bits: I32x8) -> I32x8 {
    bits ^ (bits.shift_right::<31>() & cpu.splat_word(i32::MAX))
}
