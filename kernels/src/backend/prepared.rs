//! Rows that are prepared for many searches: sorted into k-means lists, and coded in bands of principal columns.
//!
//! The lists may define an approximate search. The codes never affect an answer, and a level without SIMD has none.

use std::sync::{Arc, OnceLock};

use rayon::prelude::*;

use super::Engine;
use crate::corpus::Corpus;
use crate::kmeans::{Clusters, DensePoints, KMeansFitOptions, KMeansInit, fit, random_rows};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::search::CorpusView;
use crate::simd::search::bands::codes::{BLOCK, Codes, Rounding};
use crate::simd::search::bands::projection::{DIMS, MAX_DIM, Projection};
use crate::simd::search::bands::scan::{Answered, FIRST_LISTS, Guard, Members, Scan};
use crate::simd::search::bands::self_search;
use crate::simd::search::bands::trial::{pays, trial};
use crate::simd::search::coded::CodedPanels;
use crate::simd::search::picks::Picks;
use crate::simd::tile::DIM_LIMIT;
use crate::types::{
    Bytes, Codebook, KernelError, Metric, Neighbor, RowMask, SearchRows, SearchSpec, SearchStats, Watch,
};

/// Fewer rows than this get no codes, and fewer than the second figure are not prepared for exact search.
const MIN_CODED_ROWS: usize = 1_024;
const MIN_EXACT_ROWS: usize = 4_096;
/// For more neighbours than this, scoring them takes longer than finding them.
const MAX_EXACT_K: usize = 128;
/// The most bytes of codes that one call makes for itself from rows that are not packed, which may not fit in memory.
const MAX_PASSING_BYTES: usize = 1 << 30;
/// Rows for each centroid, and rounds of k-means, where lists only order the rows.
const ROUGH_SAMPLE: usize = 16;
const ROUGH_ROUNDS: usize = 3;
/// A search of all rows for each other takes its first floors from one list in this many.
const LISTS_PER_FLOOR: usize = 32;
/// Values of rows that are assigned at a time, and blocks that one task codes.
const ASSIGNED_VALUES: usize = 1 << 21;
const TASK_BLOCKS: usize = 4;

/// The centroids of the lists.
#[derive(Debug)]
pub(crate) struct Centroids {
    pub(crate) book: Codebook,
    packed: OnceLock<CodedPanels>,
}

impl Centroids {
    /// `book` is not empty.
    pub(crate) fn new(book: Codebook) -> Arc<Self> {
        Arc::new(Self { book, packed: OnceLock::new() })
    }

    /// At least one centroid, by k-means from random rows of a sample. `copy` writes each of its `count` rows.
    pub(crate) fn train(
        engine: &Engine,
        (mut copy, count, dim): (impl FnMut(usize, &mut [f32]), usize, usize),
        options: KMeansFitOptions<'_>,
        watch: &Watch,
    ) -> Result<Arc<Self>, KernelError> {
        let (mut sample, mut len) = (AlignedBuf::zeroed(count * dim), 0);
        for at in 0..count {
            let row = &mut sample[len..][..dim];
            copy(at, row);
            if options.metric == Metric::L2 || row.iter().any(|&x| x != 0.0) {
                len += dim;
            }
        }
        if len == 0 {
            return Codebook::new(options.metric, 1, dim, vec![1.0; dim]).map(Self::new);
        }
        let points = DensePoints::in_place(&mut sample[..len], dim, options.metric);
        let options = KMeansFitOptions { init: KMeansInit::Random, ..options };
        Ok(Self::new(fit(&*engine.kmeans_points(points, watch), dim, &options, &[])?.codebook))
    }

    /// About √rows centroids that are good enough to order the rows.
    fn rough(
        engine: &Engine,
        rows: SearchRows<'_>,
        metric: Metric,
        watch: &Watch,
    ) -> Result<Arc<Self>, KernelError> {
        let k = rows.rows().isqrt();
        let (drawn, mut room) = (random_rows(rows.rows(), None, k * ROUGH_SAMPLE, 0), rows.room());
        let copy = |at: usize, out: &mut [f32]| out.copy_from_slice(rows.row(drawn[at], &mut room));
        let options = KMeansFitOptions { metric, max_iterations: ROUGH_ROUNDS, ..KMeansFitOptions::new(k) };
        Self::train(engine, (copy, drawn.len(), rows.dim()), options, watch)
    }

    /// For each query the `count` lists whose centroids are exactly nearest, ties to the lower list.
    pub(crate) fn nearest(&self, engine: &Engine, queries: SearchRows<'_>, count: usize) -> Vec<Vec<u32>> {
        let (rows, spec) = (self.book.view().into(), SearchSpec::new(self.book.metric(), Some(count), None));
        let (found, _) = match engine.simd().filter(|_| self.book.dim() < DIM_LIMIT) {
            Some(level) => {
                let all = Picks::all(self.book.len());
                let coded =
                    get_or_make(&self.packed, || CodedPanels::pack(level, rows, all, None, Watch::NONE));
                let corpus = CorpusView { rows, coded: Some(coded) };
                crate::simd::search::search(level, corpus, queries, spec, Watch::NONE)
            }
            None => engine.scan(&Corpus::unpacked(rows), queries, spec, Watch::NONE),
        };
        found.into_iter().map(|found| found.iter().map(|near| near.row).collect()).collect()
    }

    /// The nearest list of each of these rows.
    pub(crate) fn assign(
        &self,
        engine: &Engine,
        (rows, count): (impl Fn(usize, &mut Vec<f32>), usize),
        watch: &Watch,
    ) -> Result<Vec<u32>, KernelError> {
        let (mut lists, mut values) = (Vec::with_capacity(count), Vec::new());
        let batch = ASSIGNED_VALUES.div_ceil(self.book.dim());
        watch.begin(count as u64);
        for first in (0..count).step_by(batch) {
            watch.check()?;
            values.clear();
            (first..count.min(first + batch)).for_each(|row| rows(row, &mut values));
            let view = SearchRows::from(self.book.view()).view_of(&values);
            lists.extend(engine.nearest_entries(&self.book, view, Watch::NONE));
            watch.advance(view.rows() as u64);
        }
        Ok(lists)
    }
}

/// A projection, and the result of its [`trial`].
#[derive(Debug, Clone)]
pub(crate) struct Fitted {
    pub(crate) projection: Arc<Projection>,
    pub(crate) share: f32,
}

impl Fitted {
    /// `None` for rows that get no codes.
    pub(crate) fn new(level: Level, rows: SearchRows<'_>, metric: Metric, watch: &Watch) -> Option<Self> {
        (rows.rows() >= MIN_CODED_ROWS && rows.dim() <= MAX_DIM).then(|| {
            let projection = Arc::new(Projection::fit(level, rows, metric, watch));
            Self { share: trial(level, rows, &projection, watch), projection }
        })
    }

    /// Writes the blocks of the `picked` rows to bytes that start on a cache line.
    pub(crate) fn encode(
        &self,
        level: Level,
        (rows, picked): (SearchRows<'_>, &[u32]),
        out: &mut [u8],
        watch: &Watch,
    ) -> Rounding {
        let outs = out.par_chunks_mut(TASK_BLOCKS * Codes::block_bytes(rows.dim()));
        let tasks = picked.par_chunks(TASK_BLOCKS * BLOCK).zip(outs).filter(|_| !watch.is_cancelled());
        let encode = |(picked, out): (&[u32], &mut [u8])| {
            watch.advance(picked.len() as u64);
            Codes::encode(level, &self.projection, (rows, picked), out)
        };
        tasks.map(encode).reduce(Rounding::default, Codes::join)
    }
}

/// What has been computed from some rows for one metric.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) centroids: Arc<Centroids>,
    pub(crate) members: Members,
    /// With the result of their trial. `None` once it is known that there will be none.
    pub(crate) codes: OnceLock<Option<(Codes, f32)>>,
}

impl Prepared {
    /// Sorts rows into lists.
    pub(crate) fn new(
        engine: &Engine,
        rows: SearchRows<'_>,
        centroids: Arc<Centroids>,
        watch: &Watch,
    ) -> Result<Self, KernelError> {
        let copy = |row, out: &mut Vec<f32>| match rows {
            SearchRows::F32(rows) => out.extend_from_slice(rows.row(row)),
            _ => out.extend(rows.gather(row..row + 1)),
        };
        let lists = centroids.assign(engine, (copy, rows.rows()), watch)?;
        let (starts, rows) = Clusters::group(&lists, centroids.book.len()).into_parts();
        let members = Members { starts: starts.into_iter().map(|start| start as u32).collect(), rows };
        Ok(Self { centroids, members, codes: OnceLock::new() })
    }

    /// Prepares rows for exact search in batches of so many queries, unless a trial shows that it would not be faster.
    pub(crate) fn for_exact_search(
        engine: &Engine,
        rows: SearchRows<'_>,
        (metric, queries): (Metric, usize),
        like: Option<Fitted>,
        watch: &Watch,
    ) -> Result<Option<Self>, KernelError> {
        let Some(level) = engine.simd().filter(|_| Self::suits(rows, metric)) else { return Ok(None) };
        let fitted = like.or_else(|| Fitted::new(level, rows, metric, watch));
        watch.check()?;
        if !fitted.as_ref().is_some_and(|fitted| pays(level, fitted.share, queries)) {
            return Ok(None);
        }
        let prepared = Self::new(engine, rows, Centroids::rough(engine, rows, metric, watch)?, watch)?;
        prepared.add_codes(engine, rows, fitted, watch)?;
        Ok(prepared.fitted().is_some().then_some(prepared))
    }

    /// Whether exact search in such rows can gain.
    pub(crate) fn suits(rows: SearchRows<'_>, metric: Metric) -> bool {
        metric != Metric::Dot && rows.rows() >= MIN_EXACT_ROWS && DIMS.contains(&rows.dim())
    }

    /// Whether this exact search can gain. A mask that few rows pass leaves less to read than the bands do.
    pub(crate) fn serves(spec: SearchSpec<'_>) -> bool {
        let is_narrow = spec.goal.k.map_or(spec.goal.threshold.is_some(), |k| (1..=MAX_EXACT_K).contains(&k));
        is_narrow && spec.only.is_none_or(|mask| mask.counts().0 >= mask.rows() / 2)
    }

    /// Whether so many queries, in batches, would have taken less time with preparation than without.
    ///
    /// A row's rotation and its list cost as much as 2 · dim + √rows queries, and the directions as much as 300 · dim² pairs.
    /// Where the trial fails, the directions were in vain, so they may take only a twentieth of the time.
    pub(crate) fn is_repaid_by(rows: SearchRows<'_>, queries: usize) -> bool {
        let (count, dim) = (rows.rows(), rows.dim());
        queries >= 8 * dim + 4 * count.isqrt()
            && queries.saturating_mul(count) / 6_000 >= dim.saturating_mul(dim)
    }

    /// Codes the rows, if that is still to do and this level can. `like` is what other rows of the same kind use.
    pub(crate) fn add_codes(
        &self,
        engine: &Engine,
        rows: SearchRows<'_>,
        like: Option<Fitted>,
        watch: &Watch,
    ) -> Result<(), KernelError> {
        let Some(level) = engine.simd().filter(|_| self.codes.get().is_none()) else { return Ok(()) };
        let encode = |fitted: Fitted| {
            let mut blocks = AlignedBuf::try_zeroed(Self::code_bytes(rows))?;
            watch.begin(rows.rows() as u64);
            let rounding = fitted.encode(level, (rows, &self.members.rows), &mut blocks, watch);
            Some((
                Codes { projection: fitted.projection, rounding, blocks: Bytes::Memory(blocks) },
                fitted.share,
            ))
        };
        let like = like.filter(|_| rows.rows() >= MIN_CODED_ROWS);
        let codes =
            like.or_else(|| Fitted::new(level, rows, self.centroids.book.metric(), watch)).and_then(encode);
        watch.check()?;
        self.codes.get_or_init(|| codes);
        Ok(())
    }

    fn code_bytes(rows: SearchRows<'_>) -> usize {
        rows.rows().div_ceil(BLOCK).saturating_mul(Codes::block_bytes(rows.dim()))
    }

    pub(crate) fn fitted(&self) -> Option<Fitted> {
        let (codes, share) = self.codes.get()?.as_ref()?;
        Some(Fitted { projection: codes.projection.clone(), share: *share })
    }

    /// Bytes of the lists and the codes.
    pub(crate) fn bytes(&self) -> usize {
        let codes = self.codes.get().and_then(Option::as_ref).map_or(0, |(codes, _)| codes.blocks.len());
        codes + size_of_val(&self.members.rows[..]) + size_of_val(&self.members.starts[..])
    }

    /// Whether exact search with these codes is faster than a scan of packed rows.
    pub(crate) fn pays(&self, engine: &Engine, queries: usize) -> bool {
        engine.simd().zip(self.fitted()).is_some_and(|(level, fitted)| pays(level, fitted.share, queries))
    }

    /// Searches by the codes: within the `lists` of each query, or else in all rows. Leaves out what they cannot answer.
    pub(crate) fn search(
        &self,
        engine: &Engine,
        (rows, guard): (SearchRows<'_>, Option<&dyn Guard>),
        (queries, lists): (SearchRows<'_>, Option<&[Vec<u32>]>),
        spec: SearchSpec<'_>,
        watch: &Watch,
    ) -> (Answered, SearchStats) {
        let (Some(level), Some(Some((codes, _)))) = (engine.simd(), self.codes.get()) else {
            return (vec![None; queries.rows()], SearchStats::default());
        };
        let scan = Scan { level, rows, members: &self.members, codes, guard, is_exhaustive: lists.is_none() };
        match lists {
            Some(lists) => scan.run((queries, lists), spec, watch),
            None => scan.run((queries, &self.centroids.nearest(engine, queries, FIRST_LISTS)), spec, watch),
        }
    }

    /// Searches for all rows. That needs them in another order, which takes the place of the codes in memory.
    fn search_itself(
        self,
        engine: &Engine,
        rows: SearchRows<'_>,
        spec: SearchSpec<'_>,
        watch: &Watch,
    ) -> Option<(Answered, SearchStats)> {
        let (level, fitted, Self { centroids, mut members, codes }) = (engine.simd()?, self.fitted()?, self);
        let (mut codes, lists) =
            (codes.into_inner()??.0, FIRST_LISTS.max(centroids.book.len() / LISTS_PER_FLOOR));
        let scan = Scan { level, rows, members: &members, codes: &codes, guard: None, is_exhaustive: false };
        let floors = scan.floors(&|rows| centroids.nearest(engine, rows, lists), spec, watch);
        self_search::sort(&mut members.rows, &floors);
        let Bytes::Memory(blocks) = &mut codes.blocks else { return None };
        codes.rounding = fitted.encode(level, (rows, &members.rows), blocks, watch);
        Some(self_search::search(level, (rows, members.rows, &codes), (&floors, spec), watch))
    }

    /// The result of one query within some lists, by a search among their rows.
    pub(crate) fn search_rows_of(
        &self,
        engine: &Engine,
        rows: SearchRows<'_>,
        (query, lists): (SearchRows<'_>, &[u32]),
        spec: SearchSpec<'_>,
    ) -> Vec<Neighbor> {
        let mut mask = RowMask::none(rows.rows());
        let members = lists.iter().flat_map(|&list| self.members.of(list)).map(|&row| row as usize);
        // The rows exist.
        members.filter(|&row| spec.allows(row)).for_each(|row| _ = mask.allow(row));
        let spec = SearchSpec { only: Some(&mask), limits: &[], ..spec };
        engine.scan(&Corpus::unpacked(rows), query, spec, Watch::NONE).0.pop().unwrap_or_default()
    }
}

impl Engine {
    /// The result of a call with so many queries that it prepares the rows for itself; `None` for any other.
    pub(super) fn prepare_and_search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        watch: &Watch,
    ) -> Option<(Vec<Vec<Neighbor>>, SearchStats)> {
        let (rows, queries) = (corpus.rows().for_metric(spec.metric), queries.for_metric(spec.metric));
        let is_worthwhile = corpus.may_be_prepared
            && Prepared::suits(rows, spec.metric)
            && Prepared::is_repaid_by(rows, queries.rows())
            && Prepared::serves(spec)
            && (corpus.is_packed() || Prepared::code_bytes(rows) <= MAX_PASSING_BYTES);
        let prepare = || Prepared::for_exact_search(self, rows, (spec.metric, queries.rows()), None, watch);
        let prepared = is_worthwhile.then(prepare)?.ok()??;
        let is_self_search =
            rows.is_same(queries) && spec.goal.k.is_some() && spec.only.is_none() && spec.limits.is_empty();
        let (answered, mut stats) = match is_self_search {
            true => prepared.search_itself(self, rows, spec, watch)?,
            false => { prepared }.search(self, (rows, None), (queries, None), spec, watch),
        };
        stats.prepared_queries = answered.iter().flatten().count() as u64;
        let rest = |open: SearchRows<'_>, spec: SearchSpec<'_>| {
            let (found, more) = self.scan(corpus, open, spec, watch);
            stats += more;
            watch.check().map(|()| found)
        };
        let answers = complete(answered, queries, spec, rest).unwrap_or_default();
        let SearchStats { pairs, returned, .. } = SearchStats::of(rows.rows(), &answers);
        Some((answers, SearchStats { pairs, returned, ..stats }))
    }
}

/// Fills the missing answers with what `search` returns for their queries.
pub(crate) fn complete(
    answered: Answered,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
    search: impl FnOnce(SearchRows<'_>, SearchSpec<'_>) -> Result<Vec<Vec<Neighbor>>, KernelError>,
) -> Result<Vec<Vec<Neighbor>>, KernelError> {
    let open = || (0..answered.len()).filter(|&query| answered[query].is_none());
    let values = queries.gather(open());
    let limits: Vec<_> = open().filter_map(|query| spec.limits.get(query).copied()).collect();
    let spec = SearchSpec { limits: &limits, ..spec };
    let found = if values.is_empty() { Vec::new() } else { search(queries.view_of(&values).into(), spec)? };
    let mut found = found.into_iter();
    Ok(answered.into_iter().map(|answer| answer.or_else(|| found.next()).unwrap_or_default()).collect())
}

/// Makes the value outside the lock: a pool thread that waits for parts of it may run another search that needs it.
fn get_or_make<T>(slot: &OnceLock<T>, make: impl FnOnce() -> T) -> &T {
    slot.get().unwrap_or_else(|| {
        let made = make();
        slot.get_or_init(|| made)
    })
}
