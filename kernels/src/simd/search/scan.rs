//! The int8 scan of a packed corpus: integer products in 32 × 32 blocks, then one comparison for each pair.
//!
//! [`terms`](super::terms) defines the estimate K and proves its error bound. The comparison uses the greatest error of a
//! panel for all its rows, which keeps the error out of the inner loop; a row that passes gets its own. It is
//! K < floor − error with one rounding, and rounding is monotonic, so it never drops a row that the exact one keeps.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};

use pulp::Simd;
use rayon::prelude::*;

use super::coded::CodedPanels;
use super::picks::{Picks, spread};
use super::queries::{self, QueryTerms};
use super::shortlist::{Shortlist, below};
use super::terms::{Lanes, PanelTerms};
use super::{FEW_QUERIES, Search};
use crate::simd::tile::{ByteRows, Dots, SIDE, Sink, products};

/// Bytes of the panels that stay in the L2 cache while all queries pass.
const GROUP_BYTES: usize = 256 << 10;
/// The most panels of a group: shortlists are cut back only between groups.
const GROUP_PANELS: usize = 64;
/// Panels that are visited together: enough for the processor to read ahead, and so few rows that a group is a fair sample.
const RUN_PANELS: usize = 4;
/// The least and the most bytes of such a run. There are more where memory sets the pace.
const RUN_BYTES: [usize; 2] = [12 << 10, 48 << 10];
const RUN_BYTES_FOR_FEW: usize = 128 << 10;
/// Fewer runs than this are no fair sample.
const RUNS_BEFORE_GUESS: usize = 16;

/// For each query the rows that may be wanted, or `None` once the int8 scan has given it up.
pub(super) type Shortlists = Vec<Option<Shortlist>>;

/// A batch of queries and a packed corpus, or a piece of one.
pub(super) struct Scan<'a> {
    search: &'a Search<'a>,
    queries: &'a [&'a [f32]],
    codes: ByteRows,
    /// By block.
    query_terms: Vec<QueryTerms>,
    corpus: &'a CodedPanels,
    picks: Picks<'a>,
    panel_terms: &'a [PanelTerms],
}

impl<'a> Scan<'a> {
    /// The rows of `corpus` are the `picks`.
    pub(super) fn new(
        search: &'a Search<'a>,
        queries: &'a [&'a [f32]],
        corpus: &'a CodedPanels,
        picks: Picks<'a>,
    ) -> Self {
        let (codes, query_terms) = queries::prepare(search, &corpus.frame, queries);
        let panel_terms = corpus.terms(search.level, search.rows, picks, search.spec.metric);
        Self { search, queries, codes, query_terms, corpus, picks, panel_terms }
    }

    /// Adds the rows of the corpus to the shortlists. Floors may be guessed only if these are their first rows.
    pub(super) fn run(&self, mut known: Shortlists, may_guess: bool) -> Shortlists {
        for (query, list) in known.iter_mut().enumerate() {
            list.take_if(|_| !self.query_terms[query / SIDE].is_bounded[query % SIDE]);
        }
        let panel_bytes = self.corpus.panels.panel_bytes().max(1);
        let run_bytes = if self.queries.len() <= FEW_QUERIES {
            RUN_BYTES_FOR_FEW
        } else {
            (RUN_PANELS * panel_bytes).clamp(RUN_BYTES[0], RUN_BYTES[1])
        };
        let run = run_bytes.div_ceil(panel_bytes);
        let order: Vec<usize> =
            spread(self.corpus.panels.panels(), run).filter(|&panel| self.allowed(panel) != 0).collect();
        let (panels, group) = (order.len(), (GROUP_BYTES / panel_bytes).clamp(1, GROUP_PANELS));
        let guess_from = if may_guess { RUNS_BEFORE_GUESS * run * SIDE } else { usize::MAX };
        let next = AtomicUsize::new(0);
        let shared: Vec<_> = known.iter().map(|_| AtomicU32::new(f32::NEG_INFINITY.to_bits())).collect();
        // Each worker takes the next free group. Which one it gets decides how early it can drop rows, not the result.
        let workers = rayon::current_num_threads().min(panels.div_ceil(group));
        let empty = |_| known.iter().map(|list| list.as_ref().map(Shortlist::emptied)).collect();
        let mut shares: Vec<Shortlists> = (1..workers).map(empty).collect();
        shares.push(known);
        let work = |shortlists: Shortlists| {
            let mut sink = Compare { worker: Worker::new(self, shortlists), offsets: Default::default() };
            loop {
                let start = next.fetch_add(group, Relaxed);
                if start >= panels
                    || self.search.watch.is_cancelled()
                    || sink.worker.shortlists.iter().all(Option::is_none)
                {
                    return sink.worker.shortlists;
                }
                let (blocks, visited) =
                    (0..self.query_terms.len(), &order[start..(start + group).min(panels)]);
                sink.worker.exchange(&shared);
                products(
                    self.search.level,
                    &self.codes,
                    blocks,
                    &self.corpus.panels,
                    visited.iter().copied(),
                    &mut sink,
                );
                sink.worker.pass(visited.len() * SIDE, panels * SIDE, guess_from);
                sink.worker.cut_back();
                self.search.watch.advance((self.queries.len() * visited.len() * SIDE) as u64);
            }
        };
        shares.into_par_iter().with_max_len(1).map(work).reduce(Vec::new, merge)
    }

    /// Bit i: row i of the panel exists and may be found.
    fn allowed(&self, panel: usize) -> u32 {
        let there = u32::MAX >> (SIDE - (self.corpus.panels.rows() - panel * SIDE).min(SIDE));
        match (self.picks, self.search.spec.only) {
            // A span starts at a multiple of 32, and a list has only rows that may be found.
            (Picks::Span { first, .. }, Some(mask)) => mask.word(first / SIDE + panel) & there,
            _ => there,
        }
    }
}

/// Joins the shortlists of two workers; an empty vector stands for no worker.
pub(super) fn merge(mut left: Shortlists, right: Shortlists) -> Shortlists {
    if left.is_empty() {
        return right;
    }
    for (left, right) in left.iter_mut().zip(right) {
        match (left.as_mut(), right) {
            (Some(left), Some(right)) => left.merge(right),
            _ => *left = None,
        }
    }
    left
}

/// What one worker knows.
struct Worker<'a> {
    scan: &'a Scan<'a>,
    /// By block, [`QueryTerms::least_estimate`] of the best floor that any worker has; infinite for a query that any
    /// worker has given up.
    floors: Vec<[f32; SIDE]>,
    shortlists: Shortlists,
}

impl<'a> Worker<'a> {
    fn new(scan: &'a Scan<'a>, shortlists: Shortlists) -> Self {
        let floors = vec![[f32::NEG_INFINITY; SIDE]; scan.query_terms.len()];
        let mut worker = Self { scan, floors, shortlists };
        (0..scan.queries.len()).for_each(|query| worker.raise_floor(query));
        worker
    }

    #[inline(always)]
    fn raise_floor(&mut self, query: usize) {
        let (block, lane) = (query / SIDE, query % SIDE);
        let least = match &self.shortlists[query] {
            Some(list) => self.scan.query_terms[block].least_estimate(lane, list.floor()),
            None => f32::INFINITY,
        };
        self.floors[block][lane] = self.floors[block][lane].max(least);
    }

    /// Trades floors with the other workers. A floor that one of them stores meanwhile may be lost; it still has it.
    fn exchange(&mut self, shared: &[AtomicU32]) {
        for (own, shared) in self.floors.as_flattened_mut().iter_mut().zip(shared) {
            let other = f32::from_bits(shared.load(Relaxed));
            if *own > other {
                shared.store(own.to_bits(), Relaxed);
            } else {
                *own = other;
            }
        }
    }

    /// Counts `rows` more of `total` rows. From `guess_from` rows on, raises the floors to what the lists will probably
    /// reach.
    fn pass(&mut self, rows: usize, total: usize, guess_from: usize) {
        let query_terms = &self.scan.query_terms;
        for (query, list) in self.shortlists.iter_mut().enumerate() {
            let Some(list) = list else { continue };
            list.seen += rows;
            if list.seen >= guess_from
                && let Some(guess) = list.guess_floor(rows, total)
            {
                let (block, lane) = (query / SIDE, query % SIDE);
                let least = query_terms[block].least_estimate(lane, guess);
                self.floors[block][lane] = self.floors[block][lane].max(least);
            }
        }
    }

    /// Shortens the lists that have grown long, or gives their queries up.
    fn cut_back(&mut self) {
        let Scan { search, queries, .. } = *self.scan;
        for (index, query) in queries.iter().enumerate() {
            if let Some(list) = self.shortlists[index].take_if(|list| list.is_crowded()) {
                self.shortlists[index] = search.cut_back(query, list);
                self.raise_floor(index);
            }
        }
    }

    /// Offers the rows `open` of a panel, which passed the comparison with a query, given their K.
    #[inline(never)]
    fn offer(&mut self, query: usize, panel: usize, mut open: u32, estimates: &[f32; SIDE]) {
        let Some(list) = &mut self.shortlists[query] else { return };
        let (scan, floor) = (self.scan, list.floor());
        let (terms, lane) = (&scan.query_terms[query / SIDE], query % SIDE);
        let (rows, coded) = (&scan.panel_terms[panel], &scan.corpus.coded[panel]);
        while open != 0 {
            let row = open.trailing_zeros() as usize;
            open &= open - 1;
            let (scale, coded) = (rows.scale.0[row], coded[row]);
            let error = terms.error(lane, scale * coded.rest, scale * coded.length, rows.radius.0[row]);
            list.offer(scan.picks.row(panel * SIDE + row) as u32, terms.bounds(lane, estimates[row], error));
        }
        if list.floor() > floor {
            self.raise_floor(query);
        }
    }
}

/// Compares each block of products with the floors of a worker.
struct Compare<'a> {
    worker: Worker<'a>,
    /// For each query of the block, the offsets of the panel plus the products of the heads.
    offsets: [Lanes; SIDE],
}

/// Writes [`Compare::offsets`] for at least the first `queries` queries.
#[inline(always)]
fn add_heads<S: Simd>(
    simd: S,
    block: &QueryTerms,
    queries: usize,
    panel: &PanelTerms,
    out: &mut [Lanes; SIDE],
) {
    const AT_ONCE: usize = 8;
    for (part, out) in out.as_chunks_mut::<AT_ONCE>().0.iter_mut().enumerate().take(queries.div_ceil(AT_ONCE))
    {
        for v in 0..SIDE / S::F32_LANES {
            let mut sums = [S::as_simd_f32s(&panel.offset.0).0[v]; AT_ONCE];
            for (rows, queries) in panel.heads.iter().zip(&block.heads) {
                let rows = S::as_simd_f32s(&rows.0).0[v];
                let queries = &queries.0.as_chunks::<AT_ONCE>().0[part];
                for i in 0..AT_ONCE {
                    sums[i] = simd.mul_add_f32s(rows, simd.splat_f32s(queries[i]), sums[i]);
                }
            }
            for i in 0..AT_ONCE {
                S::as_mut_simd_f32s(&mut out[i].0).0[v] = sums[i];
            }
        }
    }
}

impl Sink for Compare<'_> {
    #[inline(always)]
    fn take<S: Simd>(&mut self, simd: S, block: usize, panel: usize, dots: &Dots) {
        let scan = self.worker.scan;
        let allowed = scan.allowed(panel);
        let (terms, rows) = (&scan.query_terms[block], &scan.panel_terms[panel]);
        let floors = &self.worker.floors[block];
        let (mut bounds, mut least) = ([0f32; SIDE], [0f32; SIDE]);
        for lane in 0..SIDE {
            bounds[lane] =
                floors[lane] - terms.error(lane, rows.most_rest, rows.most_length, rows.most_radius);
            least[lane] = rows.least_product(bounds[lane], terms.inverse.0[lane]);
        }
        let queries = (scan.queries.len() - block * SIDE).min(SIDE);
        if !rows.heads.is_empty() {
            add_heads(simd, terms, queries, rows, &mut self.offsets);
        }
        for lane in 0..queries {
            let (dots, scale, bound) = (&dots[lane], terms.scale.0[lane], bounds[lane]);
            let offsets = if rows.heads.is_empty() { &rows.offset.0 } else { &self.offsets[lane].0 };
            let mut passed = false;
            if rows.is_even() {
                for &dot in dots {
                    passed |= !below(dot as f32, least[lane]);
                }
            } else {
                for i in 0..SIDE {
                    passed |= !below(estimate(dots[i], rows.scale.0[i], scale, offsets[i]), bound);
                }
            }
            if passed {
                let (mut estimates, mut open) = ([0f32; SIDE], 0u32);
                for i in 0..SIDE {
                    estimates[i] = estimate(dots[i], rows.scale.0[i], scale, offsets[i]);
                    open |= u32::from(!below(estimates[i], bound)) << i;
                }
                if open & allowed != 0 {
                    self.worker.offer(block * SIDE + lane, panel, open & allowed, &estimates);
                }
            }
        }
    }
}

/// K of one pair, from the product of the codes.
#[inline(always)]
fn estimate(dot: i32, row_scale: f32, query_scale: f32, offset: f32) -> f32 {
    (dot as f32 * row_scale).mul_add(query_scale, offset)
}
