//! The int8 scan: the codes of each row are broadcast against panels of sixteen queries, one in each SIMD lane.
//!
//! [`packed`] codes rows and queries, their [`terms`] turn the integer products into [`bounds`], and [`select`] keeps
//! the pairs that may be wanted. Rows that were not packed are coded a chunk at a time, so their codes never leave the
//! cache.
//!
//! A [`few`] queries are multiplied along the rows instead. For a large `k`, a [`pilot`] scan guesses the cutoffs. A
//! table that is searched for its own rows has a [`symmetric`] scan. Queries for which the codes are known to be too
//! coarse go to the [f32 scan](super::float).

mod bounds;
mod few;
mod packed;
mod pilot;
mod select;
mod symmetric;
mod terms;

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytemuck::Zeroable;

use self::bounds::RowBatch;
use self::few::FewQueries;
pub(crate) use self::few::few_queries;
pub(crate) use self::packed::PackedRows;
use self::packed::TailEncoder;
use self::select::{Selector, SkippedLists};
pub(crate) use self::symmetric::symmetric_bytes;
use self::terms::{Basis, QueryTerms};
use super::rerank::Candidates;
use super::{DenseSearch, QueryRow, answer_apart};
use crate::coding::heads::HeadFrame;
use crate::coding::selection::{RowSelection, spread};
use crate::coding::{BATCH, Multiplier, PANEL, Panels, SEGMENT, Segment, fetch};
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::platform::prefetch::prefetch;
use crate::types::{Metric, Neighbor, SearchRows};

/// Bytes of codes, of rows and of queries each, that stay in the second-level cache while they are multiplied.
const CACHED_BYTES: usize = 128 << 10;
/// Prefetch distance, in bytes.
const AHEAD: usize = 3 << 10;

/// Queries of a batch. Each batch fetches all rows, and codes them unless they are packed.
const PACKED_BATCH: RangeInclusive<usize> = 64..=512;
const UNPACKED_BATCH: RangeInclusive<usize> = 1_024..=4_096;
/// The same where there are too few rows to divide among the threads.
const FEW_ROWS_BATCH: RangeInclusive<usize> = PANEL..=1_024;

/// Restricts each query to the rows of its IVF lists.
#[derive(Clone, Copy)]
pub(crate) struct WithinLists<'a> {
    /// The lists of each query.
    pub(crate) probed: &'a [&'a [u32]],
    pub(crate) list_of_row: &'a [u32],
    pub(crate) lists: usize,
}

impl DenseSearch<'_> {
    pub(crate) fn by_int8(
        &mut self,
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

        if within.is_none() && self.spec.metric == Metric::Cosine && !frame.resolves_cosines() {
            return self.by_floats(queries);
        }

        let basis = self.adopt_basis(frame);
        let scan = Int8Scan { within, ..Int8Scan::new(self, frame, &basis, packed) };

        let has_few_rows = self.selection().len() < 4 * self.threads * scan.cached_rows();
        let sizes = if has_few_rows {
            FEW_ROWS_BATCH
        } else if packed.is_some() {
            PACKED_BATCH
        } else {
            UNPACKED_BATCH
        };
        self.in_batches(queries, sizes, &|queries, shares| match within {
            Some(_) => scan.answer(queries, shares),
            None => answer_apart(
                queries,
                |query| self.is_remote(query, frame.typical_length()),
                |remote| self.scan_floats(remote, shares),
                |others| self.skipping_zeros(others, |queries| scan.answer_with_pilot(queries, shares)),
            ),
        })
    }

    /// The basis of a scan, in whose units this search then has its keys.
    fn adopt_basis(&mut self, frame: &HeadFrame) -> Basis {
        let basis = Basis::new(frame, self.rows.dim(), self.spec.metric);
        self.key_scale = basis.key_scale();
        basis
    }
}

struct Int8Scan<'a> {
    search: &'a DenseSearch<'a>,
    level: Level,
    frame: &'a HeadFrame,
    basis: &'a Basis,
    /// The codes and terms of all rows.
    packed: Option<(&'a [Segment], &'a [f32])>,
    within: Option<WithinLists<'a>>,
}

/// A batch of queries as codes.
struct CodedQueries {
    /// If they are few, the panels are empty.
    few: Option<FewQueries>,
    panels: Panels,
    /// By panel.
    terms: Vec<QueryTerms>,
}

impl<'s> Int8Scan<'s> {
    fn new(
        search: &'s DenseSearch<'s>,
        frame: &'s HeadFrame,
        basis: &'s Basis,
        packed: Option<&'s PackedRows>,
    ) -> Self {
        // Codes with and without VNNI differ, and a level that has packed rows exists on this machine.
        let level = match packed {
            Some(packed) if packed.level.sums_in_16_bits() != search.level.sums_in_16_bits() => packed.level,
            _ => search.level,
        };
        let packed = packed.map(|packed| (&packed.segments[..], packed.terms(search, basis)));
        Self { search, level, frame, basis, packed, within: None }
    }

    /// Segments of a row.
    const fn stride(&self) -> usize {
        self.search.rows.dim().div_ceil(SEGMENT)
    }

    const fn cached_rows(&self) -> usize {
        CACHED_BYTES.div_ceil(self.stride() * SEGMENT).next_multiple_of(BATCH)
    }

    /// The prefetch distance.
    const fn rows_ahead(&self) -> usize {
        4 + AHEAD / (self.stride() * SEGMENT)
    }

    fn code(&self, queries: &[QueryRow<'_>]) -> CodedQueries {
        self.code_as(queries, queries.len() <= few_queries(self.level.cpu_level()))
    }

    /// Codes the queries as [`FewQueries`], or else in panels.
    fn code_as(&self, queries: &[QueryRow<'_>], are_few: bool) -> CodedQueries {
        let rows = self.search.rows;
        let mut encoder = TailEncoder::new(self.level, self.frame, rows);
        let mut segments = vec![Segment::zeroed(); self.stride()];
        let mut few = are_few.then(|| FewQueries::zeroed(queries.len(), self.stride()));
        let mut panels = Panels::zeroed(if are_few { 0 } else { queries.len() }, rows.dim());
        let mut terms = vec![QueryTerms::default(); queries.len().div_ceil(PANEL)];

        for (at, query) in queries.iter().enumerate() {
            let (head, coded) = encoder.encode(rows.view_of(query.values).into(), 0, &mut segments);
            terms[at / PANEL].set(at % PANEL, self.basis, &head, coded);
            match &mut few {
                Some(few) => few.set_codes(at, &segments),
                None => panels.set_codes(at, &segments),
            }
        }
        panels.add_tiles(self.level);
        CodedQueries { few, panels, terms }
    }

    /// The lists that the queries of a panel do not probe, in an approximate search.
    fn skipped_lists(&self, queries: &[QueryRow<'_>]) -> Option<SkippedLists<'_>> {
        let WithinLists { probed, list_of_row, lists } = self.within?;
        let mut by_list = vec![u16::MAX; lists];
        for (lane, query) in queries.iter().enumerate() {
            for &list in probed[query.index] {
                by_list[list as usize] &= !(1 << lane);
            }
        }
        Some(SkippedLists { list_of_row, by_list })
    }

    fn answer(&self, queries: &[QueryRow<'_>], shares: usize) -> Vec<Vec<Neighbor>> {
        let coded = self.code(queries);
        let mut selectors = self.select(queries, &coded, shares);

        let panels = selectors.len().div_ceil(shares);
        let tasks = selectors.chunks_mut(panels).zip(queries.chunks(panels * PANEL));
        let answers = map_tasks(shares, tasks, |(selectors, queries)| {
            let mut candidates = Candidates::default();
            let mut rankings = Vec::with_capacity(queries.len());
            for selector in selectors {
                selector.finish(&mut candidates, &mut rankings);
            }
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
        let is_read_once = queries.len() <= PANEL && self.packed.is_some();
        let len = self.cached_rows() * if is_read_once { 8 } else { 1 };
        let chunks = Vec::from_iter(spread(search.selection().len().div_ceil(len)));

        // Each thread takes the next free chunk. Which one it gets decides how early it can drop rows, not the result.
        let mut threads = map_tasks(shares, 0..shares.min(chunks.len()), |_| {
            let selector =
                |(queries, terms)| Selector::new(search, queries, terms, self.skipped_lists(queries));
            let mut selectors = Vec::from_iter(queries.chunks(PANEL).zip(&coded.terms).map(selector));
            let mut multiplier = Multiplier::new(self.level, &coded.panels);
            let mut chunk = Chunk::default();

            while let Some(&number) = chunks.get(next.fetch_add(1, Relaxed)) {
                if search.cancellation.is_cancelled() {
                    break;
                }
                self.load(search.selection().part(number * len..(number + 1) * len), &mut chunk);
                match &coded.few {
                    None => self.multiply(&chunk, &mut multiplier, &mut selectors),
                    Some(few) => self.multiply_few(&chunk, few, &coded.terms[0], &mut selectors[0]),
                }
                search.cancellation.advance((queries.len() * chunk.rows.len()) as u64);
            }
            selectors
        });

        let mut selectors = threads.pop().unwrap_or_default();
        for others in threads {
            for (selector, other) in selectors.iter_mut().zip(others) {
                selector.merge(other);
            }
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
        let segments = chunk.segments.chunks_exact_mut(self.stride());
        let terms = chunk.terms.chunks_exact_mut(self.basis.stride());

        let mut encoder = TailEncoder::new(self.level, self.frame, rows);
        for (at, (segments, terms)) in segments.zip(terms).enumerate() {
            if let Some(&next) = chunk.rows.get(at + 1)
                && next > chunk.rows[at] + 1
            {
                fetch::prefetch_row(rows, next as usize);
            }
            let (head, coded) = encoder.encode(rows, chunk.rows[at] as usize, segments);
            self.basis.row_terms(&head, coded, terms);
        }
    }

    /// Hands the products of a chunk with each panel of queries to its selector.
    fn multiply(&self, chunk: &Chunk, multiplier: &mut Multiplier<'_>, selectors: &mut [Selector<'_>]) {
        let (segments, terms) = self.packed.unwrap_or((&chunk.segments, &chunk.terms));
        let stride = self.basis.stride();
        let cached_panels = self.cached_rows() / PANEL;
        let ahead = self.rows_ahead();
        let mut batch = RowBatch::new(stride);

        for first in (0..selectors.len()).step_by(cached_panels) {
            let panels = first..selectors.len().min(first + cached_panels);
            for (number, (rows, slots)) in
                chunk.rows.chunks(BATCH).zip(chunk.slots().chunks(BATCH)).enumerate()
            {
                batch.clear();
                batch.extend(rows, slots, terms);
                for &slot in chunk.slots().chunks(BATCH).nth(number + 1).unwrap_or_default() {
                    prefetch(terms, size_of::<f32>() * slot as usize * stride);
                }

                let upcoming = chunk.slots().get(number * BATCH + ahead..).unwrap_or_default();
                for panel in panels.clone() {
                    let dots = multiplier.times_segments(segments, slots, upcoming, panel, &panels);
                    selectors[panel].add(&mut batch, dots);
                }
            }
        }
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
