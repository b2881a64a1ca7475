//! The f32 scan, which reads the rows directly when there are too few queries to justify quantising them. [`bounds`]
//! defines its keys and proves their error bound.
//!
//! The corpus is cut into blocks that stay in L2 while a group of queries passes. Bundles of queries meet a row one
//! component at a time; a few queries are taken one by one along the row. Rows of bytes first pass [`byte_filter`].
//! Rows with an offset, or in tiny or huge units, are moved to a [`placement`] as their block is read.

pub(super) mod bounds;
mod byte_filter;
mod byte_sums;
pub(super) mod dots;
mod placement;
pub(crate) mod portable;

use std::convert::identity;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use pulp::Simd;

use self::bounds::RowTerms;
use self::byte_filter::ByteFilter;
use self::dots::BUNDLE;
use self::placement::{Placement, RowSample};
use super::shortlist::{self, Shortlist};
use super::{DenseSearch, QueryRow, answer_apart};
use crate::coding::fetch;
use crate::coding::selection::{RowSelection, spread};
use crate::convert::half::{widen_bf16, widen_f16};
use crate::platform::pool::map_tasks;
use crate::types::{HalfKind, Metric, Neighbor, SearchRows};

/// Queries that share one pass over the corpus: a multiple of [`BUNDLE`], few enough for their bundles to
/// stay in cache.
const GROUP: usize = 8 * BUNDLE;
/// Bytes of a row block, a fraction of any L2.
const BLOCK_BYTES: usize = 128 << 10;
/// The most rows of a block: shortlists are cut back only between blocks.
const BLOCK_ROWS: usize = 2_048;
/// A block has a multiple of this many rows, which is whole tiles at every level.
const BLOCK_STEP: usize = 24;
/// Parts of a block that are read side by side: memory serves four streams a quarter faster than one.
const STREAMS: usize = 4;
/// Rows that are scored against one query at a time.
const ROWS_AT_ONCE: usize = 8;
/// Rows that a query keeps before any are ranked. Ranking ties is slow, and most end when nearer rows turn up.
const WAITING_ROWS: usize = 8_192;

/// How many of the queries go one by one, which for a few is cheaper than a bundle that is padded with zeros. Each of
/// them pays for adding up the lanes, however short the rows are.
pub(crate) fn unbundled(queries: usize, dim: usize) -> usize {
    let rest = queries % BUNDLE;
    let fewest_bundled = (4 + dim / 16).min(BUNDLE / 2 - 2);
    if rest < fewest_bundled { rest } else { 0 }
}

impl DenseSearch<'_> {
    pub(crate) fn by_floats(&self, queries: SearchRows<'_>) -> Vec<Vec<Neighbor>> {
        self.in_batches(queries, BUNDLE..=GROUP, &|queries, shares| {
            self.skipping_zeros(queries, |queries| self.scan_floats(queries, shares))
        })
    }

    /// Answers any number of queries, with the rows divided among this many threads.
    pub(super) fn scan_floats(&self, queries: &[QueryRow<'_>], shares: usize) -> Vec<Vec<Neighbor>> {
        let sample = RowSample::draw(self, queries.len());
        let scan_group = |queries: &[QueryRow<'_>]| {
            let Some(placement) = sample.as_ref().and_then(|sample| sample.placement(queries)) else {
                return QueryGroup::new(self, queries, None).search(queries, shares);
            };
            let mut buffer = Vec::new();
            let placed = placement.queries(queries, &mut buffer);
            QueryGroup::new(self, &placed, Some(&placement)).search(queries, shares)
        };

        let scan = |queries: &[QueryRow<'_>]| queries.chunks(GROUP).flat_map(scan_group).collect();
        let row_length = sample.as_ref().and_then(RowSample::typical_length);
        answer_apart(queries, |query| self.is_remote(query, row_length), scan, scan)
    }
}

/// Queries that share one pass over the corpus.
struct QueryGroup<'a> {
    search: &'a DenseSearch<'a>,
    /// They have been placed, if there is a placement.
    queries: &'a [QueryRow<'a>],
    placement: Option<&'a Placement>,
    /// The metric of the keys.
    metric: Metric,
    /// For each query its norm and its first cutoff; padded with zeros to whole bundles.
    norms: Vec<f32>,
    cutoffs: Vec<f32>,
    /// How many of the queries are in bundles; the others go one by one.
    in_bundles: usize,
    /// One bundle after the other, `dim` long each.
    bundles: Vec<[f32; BUNDLE]>,
}

/// What one worker knows after some blocks.
struct ScanState {
    shortlists: Vec<Shortlist>,
    /// The cutoff of each shortlist, padded to whole bundles.
    cutoffs: Vec<f32>,
    /// Terms of the current block's rows.
    terms: Vec<RowTerms>,
    /// Their dot products with the last query, if that is in no bundle.
    last_dots: Vec<f32>,
}

impl<'a> QueryGroup<'a> {
    fn new(
        search: &'a DenseSearch<'a>,
        queries: &'a [QueryRow<'a>],
        placement: Option<&'a Placement>,
    ) -> Self {
        let metric = placement.map_or(search.spec.metric, Placement::metric);
        let mut norms: Vec<f32> = queries.iter().map(|query| bounds::query_norm(query.square)).collect();
        let cutoff = |query: &QueryRow<'_>| match query.limit {
            Some(limit) => bounds::least_key(metric, limit, query.square),
            None => f32::NEG_INFINITY,
        };
        let mut cutoffs: Vec<f32> = queries.iter().map(cutoff).collect();
        let padded = queries.len().next_multiple_of(BUNDLE);
        norms.resize(padded, 0.0);
        cutoffs.resize(padded, f32::INFINITY);

        let in_bundles = queries.len() - unbundled(queries.len(), search.rows.dim());
        let bundles = queries[..in_bundles].chunks(BUNDLE).flat_map(|bundle| {
            let component = |query: &[f32], k: usize| query.get(k).copied().unwrap_or(0.0);
            (0..search.rows.dim()).map(move |k| {
                std::array::from_fn(|lane| bundle.get(lane).map_or(0.0, |query| component(query.values, k)))
            })
        });
        Self { search, queries, placement, metric, norms, cutoffs, in_bundles, bundles: bundles.collect() }
    }

    /// The `originals` are the queries as the caller gave them.
    fn search(&self, originals: &[QueryRow<'_>], shares: usize) -> Vec<Vec<Neighbor>> {
        let &DenseSearch { level, rows: corpus, cancellation, .. } = self.search;
        let selection = self.search.selection();
        let filter = if self.placement.is_none() { ByteFilter::new(self.search, originals) } else { None };
        let row_bytes = if filter.is_some() { corpus.row_bytes() } else { size_of::<f32>() * corpus.dim() };
        let block = (BLOCK_BYTES / row_bytes).clamp(1, BLOCK_ROWS).next_multiple_of(BLOCK_STEP);
        let order = Vec::from_iter(spread(selection.len().div_ceil(block)));
        let next = AtomicUsize::new(0);

        let scan = |_| {
            let mut state = self.start();
            let mut scratch = Vec::new();
            let mut placed = Vec::new();
            let mut passed = Vec::new();
            while let Some(index) = order.get(next.fetch_add(1, Relaxed)) {
                if cancellation.is_cancelled() {
                    break;
                }
                let mut rows = selection.part(index * block..(index + 1) * block);
                cancellation.advance((self.queries.len() * rows.len()) as u64);
                if let Some(filter) = &filter {
                    rows = filter.apply(rows, &state.cutoffs, &mut passed);
                }
                if rows.len() == 0 {
                    continue;
                }

                let values = match self.placement {
                    Some(placement) => {
                        placement.rows(&fetch::rows(level, corpus, rows.iter(), &mut scratch), &mut placed)
                    }
                    None if self.queries.len() > 1 => fetch::rows(level, corpus, rows.iter(), &mut scratch),
                    None => Vec::new(),
                };
                level.dispatch(ScanBlock { group: self, rows, values: &values, state: &mut state });
                for (query, list) in originals.iter().zip(&mut state.shortlists) {
                    self.search.settle_if_crowded(query, list);
                }
            }
            state.shortlists
        };

        let lists = shortlist::merge(map_tasks(shares, 0..shares.min(order.len()), scan));
        self.search.nearest_among(originals, lists.into_iter().map(Shortlist::into_rows))
    }

    fn start(&self) -> ScanState {
        let shortlist =
            |cutoff: &f32| Shortlist::new(self.search.spec.goal.k, *cutoff).with_room_for(WAITING_ROWS);
        let shortlists = self.cutoffs[..self.queries.len()].iter().map(shortlist).collect();
        ScanState { shortlists, cutoffs: self.cutoffs.clone(), terms: Vec::new(), last_dots: Vec::new() }
    }
}

/// Offers the rows of one block to every query.
struct ScanBlock<'a> {
    group: &'a QueryGroup<'a>,
    rows: RowSelection<'a>,
    /// Empty for a single query without a placement, which takes the rows straight from the corpus.
    values: &'a [&'a [f32]],
    state: &'a mut ScanState,
}

impl pulp::WithSimd for ScanBlock<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(mut self, simd: S) {
        let QueryGroup { search, queries, in_bundles, .. } = *self.group;
        // The pass that fetches the rows from memory has time to spare for one query.
        let last = queries[in_bundles..].last();
        if !self.first_pass(simd, last) {
            search.met_non_finite.store(true, Relaxed);
            return;
        }

        if last.is_some() {
            for at in 0..self.rows.len() {
                self.compare(queries.len() - 1, at, self.state.last_dots[at]);
            }
        }
        for query in in_bundles..queries.len() - 1 {
            self.one(simd, query);
        }

        // The registers hold the sums of R rows by one bundle of V vectors, with a few to spare.
        match S::F32_LANES {
            16 => self.bundles::<S, 2, 12>(simd),
            8 => self.bundles::<S, 4, 2>(simd),
            _ => self.bundles::<S, 8, 3>(simd),
        }
    }
}

impl ScanBlock<'_> {
    /// Writes the terms of the rows and their dot products with a query. Returns whether all rows are finite.
    #[inline(always)]
    fn first_pass<S: Simd>(&mut self, simd: S, query: Option<&QueryRow<'_>>) -> bool {
        let DenseSearch { level, rows: corpus, .. } = *self.group.search;
        let metric = self.group.metric;
        let drift = self.group.placement.map(Placement::drift);
        let epsilon = bounds::epsilon(corpus.dim(), dots::depth(corpus.dim(), S::F32_LANES));
        let selection = self.rows;
        // An f16 that is not finite may be widened to a number, but to none below 2¹⁶. Placed, it may be any.
        let suspect = match corpus {
            SearchRows::Half(_) if drift.is_some() => 0.0,
            SearchRows::Half(_) => (1u32 << 31) as f32,
            _ => f32::INFINITY,
        };

        let ScanState { terms, last_dots, .. } = &mut *self.state;
        terms.resize(selection.len(), RowTerms::default());
        last_dots.resize(selection.len(), 0.0);
        let mut buffers = [(); STREAMS].map(|()| corpus.scratch());
        let apart = selection.len().div_ceil(STREAMS);

        // Plain loops: lane code inside a closure may be compiled without the level.
        for first in 0..apart {
            let positions: [usize; STREAMS] =
                std::array::from_fn(|stream| (first + stream * apart).min(selection.len() - 1));
            let sums = if let (SearchRows::Half(half), [], Some(query)) = (corpus, self.values, query) {
                let rows = positions.map(|at| bytemuck::cast_slice(corpus.stored(selection.row(at))));
                match half.kind() {
                    HalfKind::F16 => dots::squares_and_dots(simd, rows, widen_f16, query.values),
                    HalfKind::Bf16 => dots::squares_and_dots(simd, rows, widen_bf16, query.values),
                }
            } else {
                let mut rows = [&[][..]; STREAMS];
                for ((row, at), scratch) in rows.iter_mut().zip(positions).zip(&mut buffers) {
                    *row = match self.values.get(at) {
                        Some(row) => row,
                        None => fetch::row(level, corpus, selection.row(at), scratch),
                    };
                }
                dots::squares_and_dots(simd, rows, identity, query.map_or(rows[0], |query| query.values))
            };

            for (at, (square, dot)) in positions.into_iter().zip(sums) {
                if !shortlist::below(square, suspect) && !corpus.is_finite(selection.row(at)) {
                    return false;
                }
                let row = match self.values.get(at) {
                    Some(row) => row,
                    None if bounds::is_short(square) => {
                        fetch::row(level, corpus, selection.row(at), &mut buffers[0])
                    }
                    None => &[][..],
                };
                terms[at] = bounds::row_terms(metric, epsilon, square, row);
                if let Some(drift) = drift {
                    terms[at] = terms[at].with_drift(drift, square);
                }
                last_dots[at] = dot;
            }
        }
        true
    }

    /// Offers the row at a position to one query, unless it is below the cutoff.
    #[inline(always)]
    fn compare(&mut self, query: usize, position: usize, dot: f32) {
        let terms = self.state.terms[position];
        let (_, upper) = terms.bounds(dot, self.group.norms[query]);
        if !shortlist::below(upper, self.state.cutoffs[query]) {
            self.offer(query, position, dot);
        }
    }

    /// Offers the row at a position to the shortlist of one query.
    #[inline(always)] // without the level, the fused operations of the bounds would be calls
    fn offer(&mut self, query: usize, position: usize, dot: f32) {
        let row = self.rows.row(position);
        let terms = self.state.terms[position];
        let dot = if terms.ignore_dot() { 0.0 } else { dot };
        let shortlist = &mut self.state.shortlists[query];
        #[expect(clippy::cast_possible_truncation, reason = "views have at most u32::MAX rows")]
        shortlist.offer(row as u32, terms.bounds(dot, self.group.norms[query]));
        self.state.cutoffs[query] = shortlist.cutoff();
    }

    /// The `R` rows from `start` on; past the block's end its last row again.
    #[inline(always)]
    fn tile<const R: usize>(&self, start: usize) -> [&[f32]; R] {
        std::array::from_fn(|r| self.values[(start + r).min(self.rows.len() - 1)])
    }

    /// One query along the rows.
    #[inline(always)]
    fn one<S: Simd>(&mut self, simd: S, query: usize) {
        for start in (0..self.rows.len()).step_by(ROWS_AT_ONCE) {
            let dots: [f32; ROWS_AT_ONCE] =
                dots::dots_of_rows(simd, self.tile(start), self.group.queries[query].values);
            for (row, dot) in (start..self.rows.len()).zip(dots) {
                self.compare(query, row, dot);
            }
        }
    }

    /// Every bundle against `R` rows at a time.
    #[inline(always)]
    fn bundles<S: Simd, const V: usize, const R: usize>(&mut self, simd: S) {
        let group = self.group;
        for (index, bundle) in group.bundles.chunks(group.search.rows.dim().max(1)).enumerate() {
            let queries = index * BUNDLE..((index + 1) * BUNDLE).min(group.queries.len());
            let (norms, _) = group.norms[queries.start..].as_chunks::<BUNDLE>();
            for start in (0..self.rows.len()).step_by(R) {
                let tile: [&[f32]; R] = self.tile(start);
                let dots = dots::dots_of_bundle::<S, V, R>(simd, bundle, tile);
                for (row, dots) in (start..self.rows.len()).zip(&dots) {
                    let terms = self.state.terms[row];
                    let (cutoffs, _) = self.state.cutoffs[queries.start..].as_chunks::<BUNDLE>();
                    // Bit i: query i cannot leave the row out.
                    let mut open = 0u32;
                    for lane in 0..BUNDLE {
                        let (_, upper) = terms.bounds(dots[lane], norms[0][lane]);
                        open |= u32::from(!shortlist::below(upper, cutoffs[0][lane])) << lane;
                    }

                    while open != 0 {
                        let lane = open.trailing_zeros() as usize;
                        open &= open - 1;
                        if queries.start + lane < queries.end {
                            self.offer(queries.start + lane, row, dots[lane]);
                        }
                    }
                }
            }
        }
    }
}
