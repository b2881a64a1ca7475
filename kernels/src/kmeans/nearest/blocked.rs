//! The filter for long rows and many centroids. All rows of a task meet one block of panels while that is in the cache.
//!
//! Each row has a *reach*: an upper bound on its squared distance from the nearest centroid. It starts at the distance
//! from a hint, if there is one, and shrinks as nearer centroids are met. A lower bound is only compared with the reach,
//! and the few centroids within it enter the row's [`Shortlist`].

use std::ops::Range;

use super::{PreparedCentroids, UNDECIDED};
use crate::coding::{BATCH, CodedRows, Coder, Dots, MAX_NORM, Multiplier, PANEL, PanelTerms, Panels, Terms};
use crate::simd::f32x8::{Cpu, bits};
use crate::simd::{F32x16, FloatSimd, Mask16, with_floats};
use crate::types::DenseView;

/// The codes of a block, which share the second-level cache with those of the rows.
const BLOCK_BYTES: usize = if cfg!(test) { 1 } else { 1 << 17 };
/// The candidates that a row can hold.
const CAPACITY: usize = 32;
/// The reach of a row that is left to the general search. No bound is within it.
const ABANDONED: f32 = f32::NAN;
/// A row is abandoned only if it has needed f32 for one in this many of the centroids scanned so far.
const SCANNED_PER_REFINED: usize = 4;
/// A row is abandoned only if it has needed f32 for one in this many of all centroids. That takes about as long as its
/// whole scan.
const CENTROIDS_PER_REFINED: usize = 32;

/// Writes the nearest centroid of each row, or [`UNDECIDED`].
pub(super) fn label(
    nearest: &PreparedCentroids<'_>,
    panels: &Panels,
    rows: DenseView<'_>,
    hints: Option<&[u32]>,
    out: &mut [u32],
) {
    let level = nearest.level;
    let mut scan = Scan::new(nearest, panels, rows, hints);
    let mut multiplier = Multiplier::new(level, panels);
    let list = Vec::from_iter(0..out.len() as u32);

    // Panels are multiplied in pairs.
    let block_panels = BLOCK_BYTES.div_ceil(PANEL * rows.dim()).next_multiple_of(2);
    for first in (0..panels.terms.len()).step_by(block_panels) {
        let block = first..panels.terms.len().min(first + block_panels);
        for batch in list.chunks(BATCH) {
            with_floats!(level, |simd| scan.scan_block(simd, &mut multiplier, batch, &block));
        }
    }

    scan.finish(out);
}

/// The centroids that were within a row's reach when they were met.
#[derive(Clone, Default)]
struct Shortlist {
    len: usize,
    /// How many candidates have been compared in f32 to make space.
    refined: usize,
    ids: [u32; CAPACITY],
    lower: [f32; CAPACITY],
}

impl Shortlist {
    #[inline(always)]
    fn push(&mut self, id: u32, lower: f32) {
        self.ids[self.len] = id;
        self.lower[self.len] = lower;
        self.len += 1;
    }

    fn retain_within(&mut self, reach: f32) {
        let mut kept = 0;
        for at in 0..self.len {
            let lower = self.lower[at];
            self.ids[kept] = self.ids[at];
            self.lower[kept] = lower;
            kept += usize::from(lower <= reach);
        }
        self.len = kept;
    }
}

/// What is known of the rows of one task.
pub(super) struct Scan<'a> {
    nearest: &'a PreparedCentroids<'a>,
    panels: &'a Panels,
    /// The centroid at each position of the panels, unless they are in their own order.
    order: Option<&'a [u32]>,
    rows: DenseView<'a>,
    coded: CodedRows,
    reaches: Vec<f32>,
    shortlists: Vec<Shortlist>,
    scratch: Vec<f32>,
}

impl<'a> Scan<'a> {
    pub(super) fn new(
        nearest: &'a PreparedCentroids<'a>,
        panels: &'a Panels,
        rows: DenseView<'a>,
        hints: Option<&[u32]>,
    ) -> Self {
        let mut coder = Coder::new(nearest.level, &nearest.frame);
        let mut coded = CodedRows::zeroed(rows.rows(), rows.dim());
        let mut reaches = vec![ABANDONED; rows.rows()];
        for (row, x) in rows.iter().enumerate() {
            coded.set(&mut coder, row, x);
            if coded.terms[row].norm <= MAX_NORM {
                reaches[row] = hints.map_or(f32::INFINITY, |hints| nearest.interval(x, hints[row])[1]);
            }
        }

        let shortlists = vec![Shortlist::default(); rows.rows()];
        Self { nearest, panels, order: None, rows, coded, reaches, shortlists, scratch: Vec::new() }
    }

    pub(super) fn in_order(self, order: &'a [u32]) -> Self {
        Self { order: Some(order), ..self }
    }

    /// In the units of the frame. A row that is left to the general search has NaN.
    pub(super) fn squared_reaches(&self) -> &[f32] {
        &self.reaches
    }

    /// Writes the nearest centroid of each row, or [`UNDECIDED`].
    pub(super) fn finish(mut self, out: &mut [u32]) {
        for (row, out) in out.iter_mut().enumerate() {
            self.shortlists[row].retain_within(self.reaches[row]);
            *out = self.best_candidate(row);
        }
    }

    /// Compares a batch of rows with the panels of a block.
    #[inline(always)]
    pub(super) fn scan_block(
        &mut self,
        simd: impl FloatSimd,
        multiplier: &mut Multiplier<'_>,
        batch: &[u32],
        block: &Range<usize>,
    ) {
        let row_at = |at: usize| batch[at.min(batch.len() - 1)] as usize;
        let terms: [Terms; BATCH] = std::array::from_fn(|at| self.coded.terms[row_at(at)]);
        let mut reaches: [f32; BATCH] = std::array::from_fn(|at| self.reaches[row_at(at)]);
        if reaches.iter().all(|reach| reach.is_nan()) {
            return;
        }

        for panel in block.clone() {
            let dots = multiplier.times(&self.coded, batch, panel, block);
            for at in bits(rows_in_reach(simd, self.panels.terms[panel], &terms, dots, &reaches)) {
                self.admit(simd, row_at(at), panel, &dots[at]);
                reaches[at] = self.reaches[row_at(at)];
            }
        }
    }

    /// Shortens a row's reach by the centroids of a panel, and lists those that are still within it.
    #[inline(always)]
    fn admit(&mut self, simd: impl FloatSimd, row: usize, panel: usize, dots: &Dots) {
        let lanes = &self.panels.terms[panel];
        let terms = &self.coded.terms[row];
        let lower = lanes.lower(terms, dots);
        let (least, lane) = simd.least(simd.load(&lower));
        let reach = self.reaches[row].min(lanes.upper(self.nearest.frame.rounding(), terms, lane, least));
        self.reaches[row] = reach;

        let shortlist = &mut self.shortlists[row];
        for lane in bits(simd.load(&lower).at_most(simd.splat(reach))) {
            let position = panel * PANEL + lane;
            shortlist.push(self.order.map_or(position as u32, |order| order[position]), lower[lane]);
        }
        if shortlist.len > CAPACITY - PANEL {
            self.make_space(row, (panel + 1) * PANEL);
        }
    }

    /// Leaves space for another panel in a row's shortlist, after `scanned` centroids, or abandons the row.
    #[cold]
    fn make_space(&mut self, row: usize, scanned: usize) {
        let shortlist = &mut self.shortlists[row];
        shortlist.retain_within(self.reaches[row]);
        if shortlist.len <= (CAPACITY - PANEL) / 2 {
            return;
        }

        let least_budget = CAPACITY.max(self.nearest.centroids.rows() / CENTROIDS_PER_REFINED);
        shortlist.refined += shortlist.len;
        if shortlist.refined > least_budget.max(scanned / SCANNED_PER_REFINED) {
            self.reaches[row] = ABANDONED;
            return;
        }

        let best = self.best_candidate(row);
        let [lower, upper] = self.nearest.interval(self.rows.row(row), best);
        self.reaches[row] = self.reaches[row].min(upper);
        self.shortlists[row].len = 0;
        self.shortlists[row].push(best, lower);
    }

    /// The nearest centroid of a row's shortlist, or [`UNDECIDED`] if that is empty. Its bounds then mean nothing.
    fn best_candidate(&mut self, row: usize) -> u32 {
        let cpu = Cpu::of(self.nearest.level);
        let shortlist = &mut self.shortlists[row];
        // Ties go to the first candidate.
        shortlist.ids[..shortlist.len].sort_unstable();
        match &shortlist.ids[..shortlist.len] {
            [] => UNDECIDED,
            &[only] => only,
            several => cpu.run(
                #[inline(always)]
                || self.nearest.refine(cpu, self.rows.row(row), several, &mut self.scratch),
            ),
        }
    }
}

/// A bit for each row that has a centroid of the panel within its reach.
#[inline(always)]
fn rows_in_reach(
    simd: impl FloatSimd,
    lanes: PanelTerms,
    rows: &[Terms],
    dots: &[Dots],
    reaches: &[f32],
) -> u32 {
    let mut masks = [[0; 16]; BATCH / 16];
    for (((mask, row), dots), &reach) in masks.as_flattened_mut().iter_mut().zip(rows).zip(dots).zip(reaches)
    {
        *mask = simd.load(&lanes.lower(row, dots)).at_most(simd.splat(reach));
    }
    !(simd.equal(&masks[0], 0).bits() | simd.equal(&masks[1], 0).bits() << 16)
}
