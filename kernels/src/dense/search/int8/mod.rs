//! The int8 scan: the codes of each row are broadcast against panels of sixteen queries, one in each SIMD lane.
//!
//! [`packed`] codes rows and queries, [`terms`] turns their integer products into bounds, and [`select`] keeps the
//! pairs that may be wanted. Rows that were not packed are coded a chunk at a time, so their codes never leave the
//! cache.

mod few;
mod packed;
mod pilot;
mod select;
mod terms;

use std::mem::take;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytemuck::Zeroable;

use self::packed::Encoder;
pub(crate) use self::packed::PackedRows;
use self::select::{RowBatch, Selector};
use self::terms::{Basis, QueryTerms};
use super::rerank::Candidates;
use super::{QueryRow, Search};
use crate::coding::heads::HeadFrame;
use crate::coding::selection::{RowSelection, spread};
use crate::coding::{BATCH, Multiplier, PANEL, Panels, SEGMENT, Segment, fetch};
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::Cpu;
use crate::types::{Neighbor, SearchRows};

/// Bytes of codes, of rows and of queries each, that stay in the second-level cache while they are multiplied.
const CACHED_BYTES: usize = 128 << 10;
/// Up to this many queries are multiplied along the rows, since they would leave most lanes empty.
pub(crate) const FEW_QUERIES: usize = 3;
/// Prefetch distance, in bytes.
const AHEAD: usize = 3 << 10;

/// Restricts each query to the rows of its IVF lists.
#[derive(Clone, Copy)]
pub(crate) struct WithinLists<'a> {
    /// The lists of each query.
    pub(crate) probed: &'a [&'a [u32]],
    pub(crate) list_of_row: &'a [u32],
    pub(crate) lists: usize,
}

impl Search<'_> {
    pub(crate) fn by_int8(
        &self,
        queries: SearchRows<'_>,
        packed: Option<&PackedRows>,
        within: Option<WithinLists<'_>>,
    ) -> Vec<Vec<Neighbor>> {
        let own;
        let frame = if let Some(packed) = packed {
            &packed.frame
        } else {
            own = HeadFrame::find(self.level, self.rows, self.selection());
            &own
        };
        // Codes with and without VNNI differ, and a level that has packed rows exists on this machine.
        let level =
            packed.map(|packed| packed.level).filter(|level| level.lacks_vnni() != self.level.lacks_vnni());
        let level = level.unwrap_or(self.level);
        let basis = &Basis::new(frame, self.rows.dim(), self.spec.metric);
        let packed = packed.map(|packed| (&packed.segments[..], packed.terms(self, basis)));
        let scan = Scan { search: self, level, frame, basis, packed, within };
        // Each batch fetches all rows, and codes them unless they are packed.
        let sizes = match packed {
            _ if self.selection().len() < 4 * self.threads * scan.cached_rows() => PANEL..=1_024,
            Some(_) => 64..=512,
            None => 1_024..=4_096,
        };
        self.in_batches(queries, sizes, &|queries, shares| match within {
            Some(_) => scan.answer(queries, shares),
            None => self.skipping_zeros(queries, |queries| scan.answer_with_pilot(queries, shares)),
        })
    }
}

struct Scan<'a> {
    search: &'a Search<'a>,
    level: Level,
    frame: &'a HeadFrame,
    basis: &'a Basis,
    /// The codes and terms of all rows.
    packed: Option<(&'a [Segment], &'a [f32])>,
    within: Option<WithinLists<'a>>,
}

/// A batch of queries as codes.
struct CodedQueries {
    /// One query after the other, if they are [few](FEW_QUERIES).
    few: Vec<Segment>,
    panels: Panels,
    /// By panel.
    terms: Vec<QueryTerms>,
}

impl Scan<'_> {
    /// Segments of a row.
    const fn stride(&self) -> usize {
        self.search.rows.dim().div_ceil(SEGMENT)
    }

    const fn cached_rows(&self) -> usize {
        CACHED_BYTES.div_ceil(self.stride() * SEGMENT).next_multiple_of(BATCH)
    }

    fn code(&self, queries: &[QueryRow<'_>]) -> CodedQueries {
        let rows = self.search.rows;
        let are_few = queries.len() <= FEW_QUERIES;
        let mut encoder = Encoder::new(self.level, self.frame, rows);
        let mut segments = vec![Segment::zeroed(); self.stride()];
        let mut few = Vec::new();
        let mut panels = Panels::zeroed(if are_few { 0 } else { queries.len() }, rows.dim());
        let mut terms = vec![QueryTerms::default(); queries.len().div_ceil(PANEL)];
        for (at, query) in queries.iter().enumerate() {
            let (head, coded) = encoder.encode(rows.view_of(query.values).into(), 0, &mut segments);
            terms[at / PANEL].set(at % PANEL, self.basis, &head, coded);
            if are_few { few.extend(&segments) } else { panels.set_codes(at, &segments) }
        }
        panels.add_tiles(self.level);
        CodedQueries { few, panels, terms }
    }

    /// By list, a bit for each query of a panel that does not probe it.
    fn skipped_lists(&self, queries: &[QueryRow<'_>]) -> Option<(&[u32], Vec<u16>)> {
        let WithinLists { probed, list_of_row, lists } = self.within?;
        let mut skipped = vec![u16::MAX; lists];
        for (lane, query) in queries.iter().enumerate() {
            probed[query.index].iter().for_each(|&list| skipped[list as usize] &= !(1 << lane));
        }
        Some((list_of_row, skipped))
    }

    fn answer(&self, queries: &[QueryRow<'_>], shares: usize) -> Vec<Vec<Neighbor>> {
        let coded = self.code(queries);
        let mut selectors = self.select(queries, &coded, shares);
        let panels = selectors.len().div_ceil(shares);
        let tasks = selectors.chunks_mut(panels).zip(queries.chunks(panels * PANEL));
        let answers = map_tasks(shares, tasks, |(selectors, queries)| {
            let mut candidates = Candidates::default();
            let mut rankings = Vec::with_capacity(queries.len());
            selectors.iter_mut().for_each(|selector| selector.finish(&mut candidates, &mut rankings));
            self.search.rerank(queries, candidates, rankings)
        });
        answers.into_iter().flatten().collect()
    }

    /// Scans all rows, and returns the selector of each panel.
    fn select<'a>(
        &'a self,
        queries: &'a [QueryRow<'a>],
        coded: &'a CodedQueries,
        shares: usize,
    ) -> Vec<Selector<'a>> {
        let search = self.search;
        let next = AtomicUsize::new(0);
        // With one panel no packed row is read twice, and memory is fastest in long runs.
        let len = self.cached_rows() * if queries.len() <= PANEL && self.packed.is_some() { 8 } else { 1 };
        let chunks = Vec::from_iter(spread(search.selection().len().div_ceil(len)));
        // Each thread takes the next free chunk. Which one it gets decides how early it can drop rows, not the result.
        let mut threads = map_tasks(shares, 0..shares.min(chunks.len()), |_| {
            let selector =
                |(queries, terms)| Selector::new(search, queries, terms, self.skipped_lists(queries));
            let mut selectors = Vec::from_iter(queries.chunks(PANEL).zip(&coded.terms).map(selector));
            let mut multiplier = Multiplier::new(self.level, &coded.panels);
            let mut chunk = Chunk::default();
            while let Some(&number) =
                chunks.get(next.fetch_add(1, Relaxed)).filter(|_| !search.cancellation.is_cancelled())
            {
                self.load(search.selection().part(number * len..(number + 1) * len), &mut chunk);
                match &coded.few[..] {
                    [] => self.multiply(&chunk, &mut multiplier, &mut selectors),
                    few => self.multiply_few(&chunk, few, &mut selectors[0]),
                }
                search.cancellation.advance((queries.len() * chunk.rows.len()) as u64);
            }
            selectors
        });
        let mut selectors = threads.pop().unwrap_or_default();
        for others in threads {
            selectors.iter_mut().zip(others).for_each(|(selector, other)| selector.merge(other));
        }
        selectors
    }

    /// Lists the rows of a chunk, and codes them unless they are packed.
    fn load(&self, selection: RowSelection<'_>, chunk: &mut Chunk) {
        let rows = self.search.rows;
        chunk.rows.clear();
        match selection {
            RowSelection::Span { first, len } => chunk.rows.extend(first as u32..(first + len) as u32),
            RowSelection::Listed(listed) => chunk.rows.extend(listed),
        }
        chunk.slots.clear();
        if self.packed.is_some() {
            return;
        }
        chunk.slots.extend(0..chunk.rows.len() as u32);
        chunk.segments.resize(chunk.rows.len() * self.stride(), Segment::zeroed());
        chunk.terms.resize(chunk.rows.len() * self.basis.stride(), 0.0);
        let outs = chunk
            .segments
            .chunks_exact_mut(self.stride())
            .zip(chunk.terms.chunks_exact_mut(self.basis.stride()));
        let mut encoder = Encoder::new(self.level, self.frame, rows);
        for (at, (segments, terms)) in outs.enumerate() {
            if let Some(&next) = chunk.rows.get(at + 1).filter(|&&next| next > chunk.rows[at] + 1) {
                fetch::prefetch_row(rows, next as usize);
            }
            let (head, coded) = encoder.encode(rows, chunk.rows[at] as usize, segments);
            self.basis.row_terms(&head, coded, terms);
        }
    }

    /// Hands the products of a chunk with each panel of queries to its selector.
    fn multiply(&self, chunk: &Chunk, multiplier: &mut Multiplier<'_>, selectors: &mut [Selector<'_>]) {
        let cpu = Cpu::of(self.level);
        let (segments, terms) = self.packed.unwrap_or((&chunk.segments, &chunk.terms));
        let group = self.cached_rows() / PANEL;
        let ahead = 4 + AHEAD / (self.stride() * SEGMENT);
        let mut uppers = Zeroable::zeroed();
        cpu.run(
            #[inline(always)]
            || {
                for (first_panel, selectors) in (0..).step_by(group).zip(selectors.chunks_mut(group)) {
                    for (number, (rows, slots)) in
                        chunk.rows.chunks(BATCH).zip(chunk.slots().chunks(BATCH)).enumerate()
                    {
                        let batch = RowBatch { rows, slots, terms, stride: self.basis.stride() };
                        let mut upcoming = chunk.slots().get(number * BATCH + ahead..).unwrap_or_default();
                        slots.iter().for_each(|&slot| prefetch(terms, 4 * slot as usize * batch.stride));
                        for (at, selector) in selectors.iter_mut().enumerate() {
                            let dots = multiplier.times_segments(
                                segments,
                                slots,
                                take(&mut upcoming),
                                first_panel + at,
                                at > 0,
                            );
                            selector.add(cpu, batch, dots, &mut uppers);
                        }
                    }
                }
            },
        );
    }
}

/// Rows that are multiplied with all queries before the next ones are.
#[derive(Default)]
struct Chunk {
    rows: Vec<u32>,
    /// These are empty for packed rows.
    slots: Vec<u32>,
    segments: Vec<Segment>,
    terms: Vec<f32>,
}

impl Chunk {
    /// Where the codes and terms of each row are.
    fn slots(&self) -> &[u32] {
        if self.slots.is_empty() { &self.rows } else { &self.slots }
    }
}
