//! The single-threaded inner loop, which accumulates each panel's bounds band by band.
//!
//! A single query runs breadth first: a *wave* of panels is tested on one band, and the survivors on the next. All
//! addresses are then known early enough to prefetch. A batch unpacks each band once, for the queries that have not yet
//! ruled its panel out.

use super::allowed::{copy_allowed, is_worth_copying};
use super::codes::{BAND_LINES, BLOCK, Band, Lanes, Line, RowTerms};
use super::products::{Unpacked, products_of_one};
use super::scan::{BandScan, MAX_QUERIES};
use crate::coding::Dots;
use crate::dense::search::count;
use crate::dense::search::rerank::Pair;
use crate::dense::search::shortlist::Shortlist;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::compiled_for;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, append, bits};
use crate::simd::{IntegerSimd, with_narrow_integers};
use crate::types::RowMask;

/// The most panels of a wave. The cutoff rises between waves.
const WAVE: usize = MAX_QUERIES;
/// Prefetch distance, in panels.
const AHEAD: usize = 10;
/// Pairs that wait for the f32 filter, so that it can prefetch their rows.
const WAITING_PAIRS: usize = 48;

pub(super) struct BandWorker<'a> {
    scan: &'a BandScan<'a>,
    shortlists: Vec<Shortlist>,
    /// By query: the cutoff of its shortlist, less its shift.
    cutoffs: Vec<f32>,
    /// By panel of a wave, or by query of a batch.
    sums: Vec<Lanes>,
    dots: AlignedBuf<Dots>,
    /// The pairs that have outlasted all bands, with their bounds.
    survivors: Vec<(Pair, f32)>,
    /// The filter, if a batch copies the rows of each list that pass it.
    copied_by: Option<&'a RowMask>,
    copies: Vec<Line>,
    bands_read: usize,
}

impl<'a> BandWorker<'a> {
    pub(super) fn new(scan: &'a BandScan<'a>, shortlists: Vec<Shortlist>) -> Self {
        let cutoffs =
            shortlists.iter().zip(&scan.shifts).map(|(list, &shift)| least_bound(list, shift)).collect();
        let sums = vec![Lanes::default(); WAVE];
        let dots = AlignedBuf::zeroed(shortlists.len());
        let copied_by = match scan.search.spec.only {
            Some(mask) if scan.queries.len() > 1 && is_worth_copying(mask.count(), mask.rows()) => Some(mask),
            _ => None,
        };
        Self {
            scan,
            shortlists,
            cutoffs,
            sums,
            dots,
            survivors: Vec::new(),
            copied_by,
            copies: Vec::new(),
            bands_read: 0,
        }
    }

    /// A worker for other lists.
    pub(super) fn fork(&self) -> Self {
        Self::new(self.scan, self.shortlists.iter().map(Shortlist::fork).collect())
    }

    pub(super) fn finish(mut self) -> Vec<Shortlist> {
        self.filter(0);
        count(&self.scan.search.counts.bands, self.bands_read);
        self.shortlists
    }

    /// The panels of a list; none if they are damaged, or the search is cancelled.
    #[inline(always)]
    fn panels(&self, list: u32) -> std::ops::Range<u32> {
        let banded = &self.scan.banded;
        let panels = banded.members.panels_of(list);
        let mut blocks = panels.start as usize / BLOCK..(panels.end as usize).div_ceil(BLOCK);
        let is_sound =
            banded.guard.is_none_or(|guard| blocks.all(|block| guard.is_sound_block(banded.codes, block)));
        if is_sound && !self.scan.search.cancellation.is_cancelled() { panels } else { 0..0 }
    }

    /// Takes one query through some lists.
    pub(super) fn scan_single(&mut self, query: usize, lists: &[u32]) {
        let mut panels = [0; WAVE];
        let mut products = [0.0; WAVE];
        let mut len = 0;
        for &list in lists {
            for panel in self.panels(list) {
                panels[len] = panel;
                products[len] = self.scan.located[query].products[list as usize];
                len += 1;
                if len == WAVE {
                    self.wave(query, &mut panels, &products);
                    self.filter_best_first();
                    len = 0;
                }
            }
        }
        self.wave(query, &mut panels[..len], &products);
        self.filter_best_first();
    }

    /// Takes one query through the `open` panels. `products` are those of the query with the centroid of each.
    fn wave(&mut self, query: usize, open: &mut [u32], products: &[f32]) {
        with_narrow_integers!(self.scan.search.level, |simd| self.wave_with(simd, query, open, products));
    }

    #[inline(always)]
    fn wave_with(&mut self, simd: impl IntegerSimd, query: usize, mut open: &mut [u32], products: &[f32]) {
        let scan = self.scan;
        let layout = scan.layout;
        let lines = scan.banded.codes.lines();
        let cutoff = self.cutoffs[query];
        let sums = &mut self.sums[..WAVE];
        let mut stays = [false; WAVE];
        for band in 0..layout.bands {
            let (segments, terms) = scan.band(band);
            let segment = &segments[query];
            let terms = terms[query];
            for &panel in open.iter().take(AHEAD) {
                prefetch_band(lines, layout.band(panel, band));
            }

            let panels = open.iter().zip(&mut *sums).zip(&mut stays);
            for (at, ((&panel, sums), stays)) in panels.enumerate() {
                let next = open[(at + AHEAD).min(open.len() - 1)];
                if band == 0 {
                    prefetch(lines, size_of::<Line>() * layout.bases(next));
                    *sums = Lanes::start(&lines[layout.bases(panel)], products[at]);
                }

                let codes = band_at(lines, layout.band(panel, band));
                let next_codes = band_at(lines, layout.band(next, band));
                let dots = products_of_one(simd, codes, segment, next_codes);
                let rows = RowTerms::of(codes);
                *sums = rows.add(terms, &dots, *sums);
                *stays = rows.bounds(terms, *sums).any_reaches(cutoff);
            }

            // In a loop of its own, so that no load above waits for the address of a store.
            let mut kept = 0;
            for at in 0..open.len() {
                open[kept] = open[at];
                sums[kept] = sums[at];
                kept += usize::from(stays[at]);
            }
            self.bands_read += open.len();
            open = &mut open[..kept];
        }

        for &panel in &*open {
            prefetch(&lines[layout.rows(panel)], 0);
        }
        for (at, &panel) in open.iter().enumerate() {
            self.add_survivors(query, lines, panel, self.sums[at]);
        }
    }

    /// Takes the queries whose bits are set through one list.
    pub(super) fn scan_batch(&mut self, list: u32, probing: &[u32; MAX_QUERIES / 32]) {
        let scan = self.scan;
        let level = self.scan.search.level;
        let layout = scan.layout;

        compiled_for(
            Some(level),
            #[inline(always)]
            move || {
                let mut all = [0; MAX_QUERIES];
                let mut count = 0;
                for first in (0..scan.queries.len()).step_by(8) {
                    count = append(&mut all, count, first, probing[first / 32] >> (first % 32) & 0xFF);
                }
                let product = |&query: &u32| scan.located[query as usize].products[list as usize];
                let products = Vec::from_iter(all[..count].iter().map(product));

                let mut lines = scan.banded.codes.lines();
                let mut panels = self.panels(list);
                let mut copies = std::mem::take(&mut self.copies);
                if let Some(mask) = self.copied_by.filter(|_| count > 0) {
                    panels = copy_allowed(layout, lines, panels, mask, &mut copies);
                    lines = &copies;
                }

                let mut open = all;
                let mut stays = [false; MAX_QUERIES];
                let mut unpacked = Unpacked::default();
                for panel in panels {
                    let sums = &mut self.sums[..MAX_QUERIES];
                    let cutoffs = &self.cutoffs[..];
                    let bases = lines[layout.bases(panel)];
                    let mut len = count;
                    open[..count].copy_from_slice(&all[..count]);
                    for (&query, &product) in all.iter().zip(&products) {
                        sums[query as usize % MAX_QUERIES] = Lanes::start(&bases, product);
                    }

                    for band in 0..layout.bands {
                        if len == 0 {
                            break;
                        }
                        let codes = band_at(lines, layout.band(panel, band));
                        let (segments, terms) = scan.band(band);
                        prefetch_band(lines, layout.band(panel + 1, band));
                        unpacked.multiply(level, codes, segments, &open[..len], &mut self.dots);

                        let rows = RowTerms::of(codes);
                        let cutoffs = &cutoffs[..terms.len()];
                        for ((&query, dots), stays) in open[..len].iter().zip(&self.dots[..]).zip(&mut stays)
                        {
                            let query = query as usize % MAX_QUERIES;
                            let terms = terms[query];
                            let cutoff = cutoffs[query];
                            let own = rows.add(terms, dots, sums[query]);
                            *stays = rows.bounds(terms, own).any_reaches(cutoff);
                            sums[query] = own;
                        }
                        self.bands_read += len;
                        len = retain(&mut open, &stays, len);
                    }

                    for &query in &open[..len] {
                        self.add_survivors(query as usize, lines, panel, self.sums[query as usize]);
                    }
                    if self.survivors.len() >= WAITING_PAIRS {
                        self.filter(0);
                    }
                }
                self.copies = copies;
            },
        );
    }

    /// `sums` are those after the last band.
    #[inline(always)]
    fn add_survivors(&mut self, query: usize, lines: &[Line], panel: u32, sums: Lanes) {
        let BandScan { search, layout, .. } = *self.scan;
        let cpu = Cpu::of(search.level);
        let last = layout.bands - 1;
        let rows = RowTerms::of(band_at(lines, layout.band(panel, last)));
        let Lanes(bounds) = rows.bounds(self.scan.band(last).1[query], sums);

        let cutoff = cpu.splat(self.cutoffs[query]);
        let [low, high] = cpu.load_halves(&bounds);
        for lane in bits(cutoff.at_most(low) | cutoff.at_most(high) << 8) {
            let row = lines[layout.rows(panel)][lane].cast_unsigned();
            if (row as usize) < search.rows.rows() && search.spec.allows(row as usize) {
                self.survivors.push((Pair { row, query: query as u32 }, bounds[lane]));
            }
        }
    }

    /// The `k` most promising survivors of one query raise its cutoff, below which most others need not be read.
    fn filter_best_first(&mut self) {
        if let Some(k) = self.scan.search.spec.goal.k
            && self.survivors.len() > k
        {
            let others = self.survivors.len() - k;
            self.survivors.select_nth_unstable_by(others, |a, b| a.1.total_cmp(&b.1));
            self.filter(others);
        }
        self.filter(0);
    }

    /// Takes the survivors from `first` on through the f32 filter.
    fn filter(&mut self, first: usize) {
        let BandScan { search, queries, banded, shifts, .. } = self.scan;
        let open =
            self.survivors.drain(first..).filter(|(pair, bound)| *bound >= self.cutoffs[pair.query as usize]);
        let mut pairs: Vec<Pair> = open.map(|(pair, _)| pair).collect();

        for pair in &pairs {
            prefetch(search.rows.stored(pair.row as usize), 0);
        }
        if let Some(guard) = banded.guard {
            for pair in &pairs {
                guard.request_row(pair.row as usize);
            }
            pairs.retain(|pair| guard.is_sound_row(pair.row as usize));
        }

        search.filter(queries, &pairs, &mut self.shortlists);
        for query in pairs.iter().map(|pair| pair.query as usize) {
            search.settle_if_crowded(&queries[query], &mut self.shortlists[query]);
            self.cutoffs[query] = least_bound(&self.shortlists[query], shifts[query]);
        }
    }
}

/// Keeps those of the first `len` queries that stay, and returns their number.
#[inline(always)]
fn retain(open: &mut [u32; MAX_QUERIES], stays: &[bool; MAX_QUERIES], len: usize) -> usize {
    let mut kept = 0;
    for at in 0..len {
        open[kept % MAX_QUERIES] = open[at];
        kept += usize::from(stays[at]);
    }
    kept
}

/// A row whose bound is below this value is not wanted.
fn least_bound(list: &Shortlist, shift: f32) -> f32 {
    list.cutoff().min(1.0) - shift
}

#[inline(always)]
fn band_at(lines: &[Line], first: usize) -> &Band {
    &lines[first..first + BAND_LINES].as_chunks().0[0]
}

#[inline(always)]
fn prefetch_band(lines: &[Line], first: usize) {
    for line in 0..BAND_LINES {
        prefetch(lines, size_of::<Line>() * (first + line));
    }
}
