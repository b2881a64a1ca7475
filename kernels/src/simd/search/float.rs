//! The f32 scan, straight from the rows: for few queries, for instruction sets on which bytes are no faster, and for
//! queries that the int8 scan gives up. [`bounds`] defines its keys and proves their error bound.
//!
//! The corpus is cut into blocks that stay in L2 while a group of queries passes. Bundles of queries meet a row one
//! component at a time; a few queries are taken one by one along the row.

use std::convert::identity;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use pulp::Simd;
use rayon::prelude::*;

use super::bounds::{self, RowTerms};
use super::dots::{self, BUNDLE};
use super::picks::spread;
use super::shortlist::{self, Shortlist};
use super::{Query, Search, count, fetch};
use crate::simd::half::{widen_bf16, widen_f16};
use crate::types::{HalfKind, Neighbor, SearchRows};

/// Queries that share one pass over the corpus: a multiple of [`BUNDLE`], few enough for their bundles to
/// stay in cache.
const GROUP: usize = 8 * BUNDLE;
/// Fewer queries than this are cheaper one by one than as a bundle padded with zeros.
const LEAST_BUNDLE: usize = BUNDLE / 2;
/// Bytes of a row block, a fraction of any L2.
const BLOCK_BYTES: usize = 128 << 10;
/// The most rows of a block: shortlists are cut back only between blocks.
const BLOCK_ROWS: usize = 2_048;
/// Parts of a block that are read side by side: memory serves four streams a quarter faster than one.
const STREAMS: usize = 4;
/// Rows that one query meets at a time.
const ROWS_AT_ONCE: usize = 8;

/// For each query the wanted rows of the corpus, nearest first, ties by the lower row.
pub(super) fn search(search: &Search<'_>, queries: &[Query<'_>]) -> Vec<Vec<Neighbor>> {
    if search.watch.is_cancelled() {
        return Vec::new();
    }
    count(&search.counts.f32_queries, queries.len());
    queries.par_chunks(GROUP).flat_map_iter(|queries| Group::new(search, queries).search()).collect()
}

/// Queries that share one pass over the corpus.
struct Group<'a> {
    search: &'a Search<'a>,
    queries: &'a [Query<'a>],
    /// For each query its norm and its first floor; padded with zeros to whole bundles.
    norms: Vec<f32>,
    floors: Vec<f32>,
    /// How many of the queries are in bundles; the others go one by one.
    in_bundles: usize,
    /// One bundle after the other, `dim` long each.
    bundles: Vec<[f32; BUNDLE]>,
}

/// What one worker knows after some blocks.
struct Progress {
    shortlists: Vec<Shortlist>,
    /// The floor of each shortlist, padded to whole bundles.
    floors: Vec<f32>,
    /// Terms of the current block's rows.
    terms: Vec<RowTerms>,
    /// Their dot products with the last query, if that is in no bundle.
    last_dots: Vec<f32>,
    /// Their values, unless they are stored as f32.
    room: Vec<f32>,
}

impl<'a> Group<'a> {
    fn new(search: &'a Search<'a>, queries: &'a [Query<'a>]) -> Self {
        let square = |query: &Query<'_>| query.values.iter().map(|&x| f64::from(x) * f64::from(x)).sum();
        let squares: Vec<f64> = queries.iter().map(square).collect();
        let mut norms: Vec<f32> = squares.iter().map(|&square| bounds::query_norm(square)).collect();
        let floor = |(query, &square): (&Query<'_>, &f64)| {
            query
                .limit
                .map_or(f32::NEG_INFINITY, |limit| bounds::least_key(search.spec.metric, limit, square))
        };
        let mut floors: Vec<f32> = queries.iter().zip(&squares).map(floor).collect();
        let alone = queries.len() % BUNDLE;
        let in_bundles = if alone < LEAST_BUNDLE { queries.len() - alone } else { queries.len() };
        let padded = queries.len().next_multiple_of(BUNDLE);
        norms.resize(padded, 0.0);
        floors.resize(padded, f32::INFINITY);
        let bundles = queries[..in_bundles].chunks(BUNDLE).flat_map(|bundle| {
            let component = |query: &[f32], k: usize| query.get(k).copied().unwrap_or(0.0);
            (0..search.rows.dim()).map(move |k| {
                std::array::from_fn(|lane| bundle.get(lane).map_or(0.0, |query| component(query.values, k)))
            })
        });
        Self { search, norms, floors, in_bundles, bundles: bundles.collect(), queries }
    }

    fn search(&self) -> Vec<Vec<Neighbor>> {
        let Search { level, rows: corpus, ref watch, .. } = *self.search;
        let picks = self.search.picks();
        let rows = picks.len();
        let block = (BLOCK_BYTES / (4 * corpus.dim().max(1))).clamp(1, BLOCK_ROWS).next_multiple_of(24);
        let order: Vec<usize> = spread(rows.div_ceil(block), 1).collect();
        let progress = (0..order.len())
            .into_par_iter()
            .fold(
                || self.start(),
                |mut progress, index| {
                    if watch.is_cancelled() {
                        return progress;
                    }
                    let index = order[index];
                    let rows = index * block..((index + 1) * block).min(rows);
                    watch.advance((self.queries.len() * rows.len()) as u64);
                    let shared = if self.queries.len() > 1 { rows.clone() } else { 0..0 };
                    let mut room = std::mem::take(&mut progress.room);
                    let values = fetch::rows(level, corpus, picks.part(shared).iter(), &mut room);
                    level.dispatch(ScanBlock { group: self, rows, values: &values, progress: &mut progress });
                    self.cut_back(&mut progress);
                    progress.room = room;
                    progress
                },
            )
            .reduce(|| self.start(), Progress::merge);
        let answers = self.queries.par_iter().zip(progress.shortlists);
        let nearest = |(query, list): (&Query<'_>, Shortlist)| {
            if watch.is_cancelled() {
                Vec::new()
            } else {
                self.search.nearest_among(query.values, &list.into_rows())
            }
        };
        answers.map(nearest).collect()
    }

    /// Keeps memory bounded where f32 cannot tell the rows apart.
    fn cut_back(&self, progress: &mut Progress) {
        for (query, list) in self.queries.iter().zip(&mut progress.shortlists) {
            if list.is_crowded() {
                list.settle(|rows| {
                    self.search.nearest_among(query.values, rows).iter().map(|near| near.row).collect()
                });
            }
        }
    }

    fn start(&self) -> Progress {
        let shortlist = |floor: &f32| Shortlist::new(self.search.spec.goal.k, *floor);
        let shortlists = self.floors[..self.queries.len()].iter().map(shortlist).collect();
        Progress {
            shortlists,
            floors: self.floors.clone(),
            terms: Vec::new(),
            last_dots: Vec::new(),
            room: Vec::new(),
        }
    }
}

impl Progress {
    fn merge(mut self, other: Self) -> Self {
        for (shortlist, others) in self.shortlists.iter_mut().zip(other.shortlists) {
            shortlist.merge(others);
        }
        self
    }
}

/// Offers the rows of one block to every query.
struct ScanBlock<'a> {
    group: &'a Group<'a>,
    /// Positions among the picked rows.
    rows: Range<usize>,
    /// Empty for a single query, which takes the rows straight from the corpus.
    values: &'a [&'a [f32]],
    progress: &'a mut Progress,
}

impl pulp::WithSimd for ScanBlock<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(mut self, simd: S) {
        let Group { search, queries, in_bundles, .. } = *self.group;
        // The pass that fetches the rows from memory has time to spare for one query.
        let last = queries[in_bundles..].last();
        if !self.first_pass(simd, last) {
            return search.met_non_finite.store(true, Relaxed);
        }
        for at in 0..if last.is_some() { self.rows.len() } else { 0 } {
            self.compare(queries.len() - 1, self.rows.start + at, self.progress.last_dots[at]);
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
    fn first_pass<S: Simd>(&mut self, simd: S, query: Option<&Query<'_>>) -> bool {
        let Search { level, rows: corpus, spec, .. } = *self.group.search;
        let epsilon = bounds::epsilon(corpus.dim(), dots::depth(corpus.dim(), S::F32_LANES));
        let picks = self.group.search.picks().part(self.rows.clone());
        // An f16 that is not finite may be widened to a number, but to none below 2¹⁶.
        let suspect = if matches!(corpus, SearchRows::Half(_)) { (1u32 << 31) as f32 } else { f32::INFINITY };
        let Progress { terms, last_dots, .. } = &mut *self.progress;
        terms.resize(picks.len(), RowTerms::default());
        last_dots.resize(picks.len(), 0.0);
        let (mut rooms, apart) = ([(); STREAMS].map(|()| corpus.room()), picks.len().div_ceil(STREAMS));
        // Plain loops: lane code inside a closure may be compiled without the level.
        for first in 0..apart {
            let places: [usize; STREAMS] =
                std::array::from_fn(|stream| (first + stream * apart).min(picks.len() - 1));
            let sums = if let (SearchRows::Half(half), [], Some(query)) = (corpus, self.values, query) {
                let rows = places.map(|at| bytemuck::cast_slice(corpus.stored(picks.row(at))));
                match half.kind() {
                    HalfKind::F16 => dots::squares_and_dots(simd, rows, widen_f16, query.values),
                    HalfKind::Bf16 => dots::squares_and_dots(simd, rows, widen_bf16, query.values),
                }
            } else {
                let mut rows = [&[][..]; STREAMS];
                for ((row, at), room) in rows.iter_mut().zip(places).zip(&mut rooms) {
                    *row = match self.values.get(at) {
                        Some(row) => row,
                        None => fetch::row(level, corpus, picks.row(at), room),
                    };
                }
                dots::squares_and_dots(simd, rows, identity, query.map_or(rows[0], |query| query.values))
            };
            for (at, (square, dot)) in places.into_iter().zip(sums) {
                if !shortlist::below(square, suspect) && !corpus.is_finite(picks.row(at)) {
                    return false;
                }
                // The values only tell a row of zeros from one whose squares underflow.
                let row =
                    if square == 0.0 { fetch::row(level, corpus, picks.row(at), &mut rooms[0]) } else { &[] };
                (terms[at], last_dots[at]) = (bounds::row_terms(spec.metric, epsilon, square, row), dot);
            }
        }
        true
    }

    /// Offers the row at a position to one query, unless it is below the floor.
    #[inline(always)]
    fn compare(&mut self, query: usize, position: usize, dot: f32) {
        let terms = self.progress.terms[position - self.rows.start];
        if !shortlist::below(terms.bounds(dot, self.group.norms[query]).1, self.progress.floors[query]) {
            self.offer(query, position, dot);
        }
    }

    /// Offers the row at a position to the shortlist of one query.
    #[inline(always)] // without the level, the fused operations of the bounds would be calls
    fn offer(&mut self, query: usize, position: usize, dot: f32) {
        let row = self.group.search.picks().row(position);
        if self.group.search.spec.allows(row) {
            let terms = self.progress.terms[position - self.rows.start];
            let shortlist = &mut self.progress.shortlists[query];
            #[expect(clippy::cast_possible_truncation, reason = "views have at most u32::MAX rows")]
            shortlist.offer(row as u32, terms.bounds(dot, self.group.norms[query]));
            self.progress.floors[query] = shortlist.floor();
        }
    }

    /// The `R` rows from `start` on; past the block's end its last row again.
    #[inline(always)]
    fn tile<const R: usize>(&self, start: usize) -> [&[f32]; R] {
        std::array::from_fn(|r| self.values[(start + r).min(self.rows.end - 1) - self.rows.start])
    }

    /// One query along the rows.
    #[inline(always)]
    fn one<S: Simd>(&mut self, simd: S, query: usize) {
        for start in self.rows.clone().step_by(ROWS_AT_ONCE) {
            let dots: [f32; ROWS_AT_ONCE] =
                dots::dots_of_rows(simd, self.tile(start), self.group.queries[query].values);
            for (row, dot) in (start..self.rows.end).zip(dots) {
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
            for start in self.rows.clone().step_by(R) {
                let tile: [&[f32]; R] = self.tile(start);
                let dots = dots::dots_of_bundle::<S, V, R>(simd, bundle, tile);
                for (row, dots) in (start..self.rows.end).zip(&dots) {
                    let terms = self.progress.terms[row - self.rows.start];
                    let (floors, _) = self.progress.floors[queries.start..].as_chunks::<BUNDLE>();
                    // Bit i: query i cannot leave the row out.
                    let mut open = 0u32;
                    for lane in 0..BUNDLE {
                        let (_, upper) = terms.bounds(dots[lane], norms[0][lane]);
                        open |= u32::from(!shortlist::below(upper, floors[0][lane])) << lane;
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
