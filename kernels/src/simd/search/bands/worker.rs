//! One thread's part of a scan: takes its queries through blocks, and measures the rows that the bands leave.
//!
//! # Error bound
//! The distance d̂ of a placed query from a row's fine codes is a sum in f32 of at most 4,096 squares, each difference
//! rounded once. It is off by less than [`RELATIVE`] of itself. The true distance differs from that by at most the errors
//! of the two vectors, which also cover squares that underflow.

use std::ops::Range;

use bytemuck::Zeroable;
use pulp::{Simd, WithSimd};

use super::codes::{BLOCK, Block, Codes, PANELS};
use super::projection::{BAND, Batch, TOGETHER, bands};
use super::scan::Scan;
use super::sift::{Band, GROUP, Open, Pass, Probe, Sieve};
use crate::platform::aligned::AlignedBuf;
use crate::simd::search::shortlist::{Shortlist, enclose};
use crate::simd::search::{Query, Search};
use crate::simd::stream::prefetch_lines;
use crate::simd::tile::SIDE;

const RELATIVE: f64 = 1.0 / 4_096.0;
/// Reading the fine codes of a row costs about as much as this many rows do in the scan of all columns.
const FINE_COST: usize = 16;

/// A query and some rows of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Visit {
    pub(super) block: u32,
    pub(super) query: u32,
    start: u16,
    end: u16,
}

impl Visit {
    pub(super) fn new(block: usize, query: u32, positions: &Range<usize>) -> Self {
        let within = |position: usize| position.saturating_sub(block * BLOCK).min(BLOCK) as u16;
        Self { block: block as u32, query, start: within(positions.start), end: within(positions.end) }
    }

    #[inline(always)]
    fn open(self, panel: usize) -> Open {
        let below = |at: u16| ((1u64 << usize::from(at).saturating_sub(panel * SIDE).min(SIDE)) - 1) as u32;
        Open { query: self.query, rows: below(self.end) & !below(self.start) }
    }
}

/// What a worker knows of one query.
struct Asker {
    /// `None` once the query is given up.
    list: Option<Shortlist>,
    /// Of its placed vector.
    error: f64,
    /// No wanted row is farther, in steps.
    reach: f64,
    /// Rows whose fine codes were read.
    fine: usize,
}

/// A pair that the row at `position` may want, with the bounds of its key.
pub(super) struct Mirrored {
    pub(super) position: u32,
    pub(super) query: u32,
    pub(super) bounds: (f32, f32),
}

/// How many steps away a row can be that reaches the floor of a list. A key is −distance²/2.
#[inline(always)]
pub(super) fn reach_of(list: &Shortlist, codes: &Codes) -> f64 {
    (-2.0 * f64::from(list.floor())).max(0.0).sqrt() / codes.projection.step * (1.0 + 1e-12)
}

pub(super) struct Worker<'a> {
    scan: Scan<'a>,
    search: &'a Search<'a>,
    queries: &'a [Query<'a>],
    askers: Vec<Asker>,
    /// By band and query.
    probes: Vec<Probe>,
    sieve: Box<Sieve>,
    /// Room for the visits to a block, and for the queries and rows that its bands leave.
    visits: Vec<Visit>,
    left: Vec<(u32, u32)>,
    distances: Vec<f32>,
    /// The reach of each row of a block that is visited for both sides, and the greatest of them.
    reaches: &'a [f64],
    widest: f64,
    pub(super) mirrored: Vec<Mirrored>,
}

impl<'a> Worker<'a> {
    /// The placed queries, and a worker that has seen no rows.
    pub(super) fn start(
        scan: Scan<'a>,
        search: &'a Search<'a>,
        queries: &'a [Query<'a>],
    ) -> (AlignedBuf<f32>, Self) {
        let projection = &*scan.codes.projection;
        let probes = vec![Probe::zeroed(); bands(projection.dim()) * queries.len()];
        let mut worker = Self::new((scan, search, queries), Vec::new(), probes);
        let mut placed = AlignedBuf::zeroed(queries.len() * projection.stride());
        scan.level.dispatch(CodeQueries { worker: &mut worker, placed: &mut placed });
        (0..queries.len()).for_each(|query| worker.lower_reach(query));
        (placed, worker)
    }

    /// A worker with the same floors and no rows.
    pub(super) fn fork(&self) -> Self {
        let emptied =
            |asker: &Asker| Asker { list: asker.list.as_ref().map(Shortlist::emptied), fine: 0, ..*asker };
        Self::new(
            (self.scan, self.search, self.queries),
            self.askers.iter().map(emptied).collect(),
            self.probes.clone(),
        )
    }

    fn new(
        (scan, search, queries): (Scan<'a>, &'a Search<'a>, &'a [Query<'a>]),
        askers: Vec<Asker>,
        probes: Vec<Probe>,
    ) -> Self {
        let (sieve, (visits, left, distances, reaches, widest, mirrored)) =
            (Sieve::new(), Default::default());
        Self {
            scan,
            search,
            queries,
            askers,
            probes,
            sieve,
            visits,
            left,
            distances,
            reaches,
            widest,
            mirrored,
        }
    }

    /// Goes on from these lists. A query without one stays given up.
    pub(super) fn resume(&mut self, lists: impl Iterator<Item = Option<Shortlist>>) {
        for (query, list) in lists.enumerate() {
            self.askers[query].list = self.askers[query].list.take().and(list);
            self.lower_reach(query);
        }
    }

    pub(super) fn into_lists(self) -> Vec<Option<Shortlist>> {
        self.askers.into_iter().map(|asker| asker.list).collect()
    }

    /// The products so far, if all of so many rows have been visited. The fine codes of a row count [`FINE_COST`] times.
    pub(super) fn work(&self, rows: usize) -> usize {
        let cost = |asker: &Asker| if asker.list.is_some() { asker.fine * FINE_COST } else { rows };
        self.sieve.products * SIDE * BAND + self.askers.iter().map(cost).sum::<usize>() * self.scan.rows.dim()
    }

    /// Follows the floor of a query's list.
    #[inline(always)]
    fn lower_reach(&mut self, query: usize) {
        let asker = &mut self.askers[query];
        let Some(list) = &asker.list else { return };
        asker.reach = reach_of(list, self.scan.codes);
        for probe in self.probes[query..].iter_mut().step_by(self.queries.len()) {
            probe.set_reach(asker.reach.max(self.widest));
        }
    }

    /// Takes all queries through a block, and keeps in `mirrored` the pairs that are within the `reaches` of its rows.
    pub(super) fn visit_for_both(&mut self, placed: &[f32], block: usize, reaches: &'a [f64]) {
        let before = std::mem::replace(&mut self.widest, reaches.iter().copied().fold(0.0, f64::max));
        self.reaches = reaches;
        for query in 0..self.askers.len() {
            if self.askers[query].reach < before.max(self.widest) {
                self.lower_reach(query);
            }
        }
        self.visit_by_the_rest(placed, block, &[]);
    }

    /// Takes all queries through a block but those that have `visited` it.
    pub(super) fn visit_by_the_rest(&mut self, placed: &[f32], block: usize, visited: &[Visit]) {
        let visited = &visited[visited.partition_point(|visit| (visit.block as usize) < block)..];
        let mut visited = visited.iter().take_while(|visit| visit.block as usize == block).peekable();
        let all = Visit::new(block, 0, &(0..self.scan.members.rows.len()));
        let rest = (0..self.queries.len() as u32)
            .filter(|&query| visited.next_if(|visit| visit.query == query).is_none());
        self.visits.clear();
        self.visits.extend(rest.map(|query| Visit { query, ..all }));
        self.run(placed);
    }

    /// Makes some visits to one block.
    pub(super) fn visit(&mut self, placed: &[f32], visits: &[Visit]) {
        self.visits.clear();
        self.visits.extend_from_slice(visits);
        self.run(placed);
    }

    fn run(&mut self, placed: &[f32]) {
        let (Scan { level, codes, guard, .. }, mut visits) = (self.scan, std::mem::take(&mut self.visits));
        visits.retain(|visit| self.askers[visit.query as usize].list.is_some());
        let index = visits.first().map_or(0, |visit| visit.block as usize);
        if self.search.watch.is_cancelled()
            || !visits.is_empty() && guard.is_some_and(|guard| !guard.is_sound_block(codes, index))
        {
            self.askers.iter_mut().for_each(|asker| asker.list = None);
            visits.clear();
        }
        let block = codes.block(index);
        // A band that few queries use has to come from memory, where it is as large as the fine codes of several rows.
        let few = if visits.len() <= 2 { 1_024 } else { 128 } / codes.projection.stride().max(128) as u32;
        let mut whole = [Open::default(); GROUP];
        for group in visits.chunks(GROUP) {
            let is_whole = group.iter().all(|visit| usize::from(visit.end - visit.start) == BLOCK);
            whole
                .iter_mut()
                .zip(group)
                .for_each(|(open, visit)| *open = Open { query: visit.query, rows: u32::MAX });
            for panel in 0..PANELS {
                match is_whole {
                    true => self.sieve.fill(&whole, group.len()),
                    false => group.iter().for_each(|visit| self.sieve.push(visit.open(panel))),
                }
                // The same band of the next panel, which may be in the next block.
                let skipped = if panel + 1 < PANELS {
                    0
                } else {
                    codes.stored(index).len() - size_of::<[Band; PANELS]>()
                };
                let pass = Pass {
                    bands: block.bands,
                    panel,
                    probes: &self.probes,
                    few,
                    ahead: skipped + size_of::<Band>(),
                };
                for open in self.sieve.sift(level, pass) {
                    self.left.extend(open.lanes().map(|lane| (open.query, (panel * SIDE) as u32 + lane)));
                }
                // Rows are collected so that their codes can be prefetched, but a floor should not lag far behind.
                if self.left.len() >= SIDE || panel + 1 == PANELS && !self.left.is_empty() {
                    level.dispatch(Measure { worker: self, placed, block, first: index * BLOCK });
                }
            }
        }
        visits.iter().for_each(|&visit| self.review(visit));
        self.search.watch.advance((visits.len() * BLOCK) as u64);
        self.visits = visits;
    }

    /// After a visit, shortens a list that has grown long, or gives its query up.
    fn review(&mut self, visit: Visit) {
        let (query, scan) = (visit.query as usize, self.scan);
        let asker = &mut self.askers[query];
        let Some(list) = &mut asker.list else { return };
        list.seen += usize::from(visit.end - visit.start);
        let allowance = 4_096 + scan.members.rows.len() / 64 + list.seen / FINE_COST;
        if scan.is_exhaustive && asker.fine > allowance {
            asker.list = None;
        } else if let Some(list) = asker.list.take_if(|list| list.is_crowded()) {
            let values = self.queries[query].values;
            asker.list = scan.checked(list).and_then(|list| self.search.cut_back(values, list));
            self.lower_reach(query);
        }
    }
}

struct CodeQueries<'a, 'w> {
    worker: &'a mut Worker<'w>,
    placed: &'a mut [f32],
}

impl WithSimd for CodeQueries<'_, '_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Worker { scan, search, queries, ref mut askers, ref mut probes, .. } = *self.worker;
        let projection = &*scan.codes.projection;
        let (mut batch, mut coded) = (Batch::with_room(projection, queries.len()), Vec::new());
        for together in queries.chunks(TOGETHER) {
            batch.placed.clear();
            for query in together {
                batch.place(simd, query.values);
            }
            batch.rotate(simd);
            for (at, query) in together.iter().enumerate() {
                let (index, placed, stride) = (askers.len(), batch.placed[at], projection.stride());
                self.placed[index * stride..][..stride].copy_from_slice(batch.values(at));
                batch.code(simd, at, &mut coded);
                for (band, coded) in coded.iter().enumerate() {
                    probes[band * queries.len() + index] = Probe::new(coded, scan.codes.rounding[band]);
                }
                let is_bounded = placed.error.is_finite() && !placed.lacks_direction;
                let list = is_bounded.then(|| search.shortlist(query.limit));
                askers.push(Asker { list, error: placed.error.into(), reach: f64::INFINITY, fine: 0 });
            }
        }
    }
}

/// Offers the rows that the bands have left to the shortlists, with the bounds of their fine codes.
struct Measure<'a, 'w> {
    worker: &'a mut Worker<'w>,
    placed: &'a [f32],
    block: Block<'a>,
    /// The position of the block's first row.
    first: usize,
}

impl WithSimd for Measure<'_, '_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        const AHEAD: usize = 4;
        let Self { worker, placed, block, first } = self;
        let (Scan { members, codes, .. }, mut left) = (worker.scan, std::mem::take(&mut worker.left));
        let (stride, step) = (codes.projection.stride(), codes.projection.step);
        let members = &members.rows[first..];
        if let Some(mask) = worker.search.spec.only {
            left.retain(|&(_, at)| mask.allows(members[at as usize] as usize));
        }
        let fine_codes = |at: u32| &block.fine_codes[at as usize * stride..][..stride];
        for &(_, at) in left.iter().take(AHEAD) {
            prefetch_lines(fine_codes(at));
        }
        // All sums first: a branch after each would keep them from overlapping.
        worker.distances.clear();
        for (index, &(query, at)) in left.iter().enumerate() {
            if let Some(&(_, next)) = left.get(index + AHEAD) {
                prefetch_lines(fine_codes(next));
            }
            let (values, scale) =
                (&placed[query as usize * stride..][..stride], block.fine[at as usize].scale);
            worker.distances.push(squared_distance(simd, values, scale, fine_codes(at)).sqrt());
        }
        for (index, &(query, at)) in left.iter().enumerate() {
            let (query, fine) = (query as usize, block.fine[at as usize]);
            let asker = &mut worker.askers[query];
            let Some(list) = &mut asker.list else { continue };
            asker.fine += 1;
            let bounds = if fine.scale < 0.0 {
                (-1.0, -1.0)
            } else {
                let distance = f64::from(worker.distances[index]);
                let error = distance * RELATIVE + asker.error + f64::from(fine.error);
                let own_reach = worker.reaches.get(at as usize).copied().unwrap_or(f64::NEG_INFINITY);
                if distance - error > asker.reach.max(own_reach) {
                    continue;
                }
                let [least, most] = [(distance - error).max(0.0) * step, (distance + error) * step];
                let bounds = (enclose(-most * most / 2.0, 0.0).0, enclose(-least * least / 2.0, 0.0).1);
                if distance - error <= own_reach && own_reach >= 0.0 {
                    worker.mirrored.push(Mirrored {
                        position: first as u32 + at,
                        query: query as u32,
                        bounds,
                    });
                }
                bounds
            };
            let floor = list.floor();
            list.offer(members[at as usize], bounds);
            if list.floor() > floor {
                worker.lower_reach(query);
            }
        }
        left.clear();
        worker.left = left;
    }
}

/// Σ (valueᵢ − scale · codeᵢ)², over a multiple of 16 components.
#[inline(always)]
fn squared_distance<S: Simd>(simd: S, values: &[f32], scale: f32, codes: &[i8]) -> f32 {
    #[inline(always)]
    fn add<S: Simd, const N: usize>(
        simd: S,
        (values, minus, codes): (&[f32; N], S::f32s, &[i8; N]),
        sums: &mut [S::f32s; 4],
    ) {
        let mut widened = [0.0; N];
        for (out, &code) in widened.iter_mut().zip(codes) {
            *out = f32::from(code);
        }
        for (v, (&code, &value)) in
            S::as_simd_f32s(&widened).0.iter().zip(S::as_simd_f32s(values).0).enumerate()
        {
            let difference = simd.mul_add_f32s(minus, code, value);
            sums[v % 4] = simd.mul_add_f32s(difference, difference, sums[v % 4]);
        }
    }

    let (mut sums, minus) = ([simd.splat_f32s(0.0); 4], simd.splat_f32s(-scale));
    let ((values, last_values), (codes, last_codes)) =
        (values.as_chunks::<BAND>(), codes.as_chunks::<BAND>());
    for (values, codes) in values.iter().zip(codes) {
        add(simd, (values, minus, codes), &mut sums);
    }
    for (values, codes) in last_values.as_chunks::<16>().0.iter().zip(last_codes.as_chunks().0) {
        add(simd, (values, minus, codes), &mut sums);
    }
    simd.reduce_sum_f32s(simd.add_f32s(simd.add_f32s(sums[0], sums[1]), simd.add_f32s(sums[2], sums[3])))
}
