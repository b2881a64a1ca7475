//! Search by a certified shortlist: the device lists the rows that may be wanted, the CPU decides among them.
//!
//! `search/coded.rs` proves that no wanted row is left out. A query with more such rows than there is room for is not
//! cut short: the CPU searches for it.

mod coded;
mod resident;
mod side;

use tensor_shaders::Entry;
use tensor_shaders::search::{CHOOSE, COALESCED, FOUND_HEAD, Job, LIST, Pass, SCAN};
use tensor_shaders::tile::SIDE;
use wgpu::BufferUsages;

use self::coded::CodedQueries;
use self::resident::{Mask, ResidentRows, STRIP_TILES};
use super::device::Gpu;
use super::fault::Fault;
use super::memory::Lease;
use super::submit::Dispatch;
use crate::corpus::Corpus;
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::search::{self, Context};
use crate::types::{DenseView, Neighbor, SearchOptions, SearchRows, Wanted};

/// The greatest dimension: products stay within ±2³⁰.
const MOST_DIMENSIONS: usize = 1 << 16;
/// More wanted rows than these are not few beside what a strip discards.
const MOST_WANTED: usize = 256;
/// More rows than these have more strips than every adapter can bind for all queries.
const MOST_ROWS: usize = 1 << 24;
/// A corpus that is not kept is coded for one search. Meanwhile a CPU answers so many queries.
const FEW_QUERIES: usize = 64;
/// Queries that are asked together.
const MOST_QUERIES: usize = 256;
/// Rows from which strips are long: there are enough strips all the same.
const MANY_ROWS: usize = 1 << 16;
/// Room in a query's list, at least, and for a threshold.
const LEAST_ROOM: usize = 512;
const ROOM_WITHIN: usize = 4_096;
/// Bytes of a row that meet as many of another in one step of `gpu.work()`.
const WORK_BYTES: u64 = 16;
/// `list` reuses nothing that it loads, so memory limits it: one of its products costs about this many of `scan`.
const LIST_COST: u64 = 8;

/// Whether a search is worth a device's time.
pub(super) fn is_for_gpu(
    least_pairs: u64,
    corpus: &Corpus<'_>,
    queries: SearchRows<'_>,
    wanted: Wanted,
) -> Result<(), Fallback> {
    let rows = corpus.rows();
    match wanted {
        _ if rows.dim() > MOST_DIMENSIONS => Err(Fallback::TooWide),
        _ if rows.rows() > MOST_ROWS => Err(Fallback::OutOfMemory),
        Wanted::Top(k) if k > MOST_WANTED => Err(Fallback::NoVersion),
        // The floor is that of the k-th strip: with fewer of them every row is listed, and they are more than fit.
        Wanted::Top(k) if k > strips_of(rows.rows()) && rows.rows() > room(wanted) => {
            Err(Fallback::NoVersion)
        }
        _ if wanted == Wanted::Top(0) || rows.dim() == 0 => Err(Fallback::TooFew),
        _ if ((rows.rows() * queries.rows()) as u64) < least_pairs.max(1) => Err(Fallback::TooFew),
        _ if !corpus.is_packed() && queries.rows() < FEW_QUERIES => Err(Fallback::TooFew),
        _ => Ok(()),
    }
}

/// For each query the wanted rows, nearest first: the answer of every backend.
pub(super) fn search(
    gpu: &Gpu,
    level: Level,
    corpus: &Corpus<'_>,
    queries: SearchRows<'_>,
    options: &SearchOptions<'_>,
) -> Result<Vec<Vec<Neighbor>>, Fault> {
    let work_bytes = usize::try_from(gpu.work().saturating_mul(WORK_BYTES)).unwrap_or(usize::MAX);
    // A part of the corpus and all queries that are asked together are one submission's work.
    let resident = ResidentRows::of(gpu, level, corpus, options.metric, work_bytes / MOST_QUERIES)?;
    let (rows, queries) = (corpus.rows().rows(), queries.for_metric(options.metric));
    let findable = options.only.map_or(rows, |mask| (0..rows).filter(|&row| mask.allows(row)).count());
    let masks = options.only.map(|only| resident.parts.iter().map(|part| part.mask(gpu, only)).collect());
    let masks = masks.transpose()?;
    let request = SearchRequest { gpu, resident: &resident, masks: &masks, options, rows, findable };
    let decide = |(values, candidates): (Vec<f32>, Candidates)| {
        search::Job::new(Context::of(level), corpus.source(), queries.view_of(&values).into(), options.into())
            .complete(level, &candidates)
    };
    let (mut answers, mut previous) = (Vec::with_capacity(queries.rows()), None);
    for first in (0..queries.rows()).step_by(MOST_QUERIES) {
        let values = queries.gather(first..(first + MOST_QUERIES).min(queries.rows()));
        // The CPU decides one batch while the device scans for the next.
        let meanwhile = || answers.extend(previous.take().into_iter().flat_map(decide));
        let candidates = request.ask(queries.view_of(&values), queries.are_integers(), meanwhile)?;
        previous = Some((values, candidates));
    }
    answers.extend(previous.into_iter().flat_map(decide));
    Ok(answers)
}

/// For each query the rows that may be wanted, ascending, or `None` where there are too many.
type Candidates = Vec<Option<Vec<u32>>>;

/// Tiles of a strip of a corpus of so many rows.
const fn strip_tiles(rows: usize) -> usize {
    if rows >= MANY_ROWS { STRIP_TILES } else { 1 }
}

/// Strips that so many rows fill.
const fn strips_of(rows: usize) -> usize {
    rows.div_ceil(strip_tiles(rows) * SIDE)
}

/// Rows that a query's list has room for.
fn room(wanted: Wanted) -> usize {
    match wanted {
        Wanted::Top(k) => (16 * k).max(LEAST_ROOM),
        Wanted::Within(_) => ROOM_WITHIN,
    }
}

/// What is asked of the device for a few queries at a time.
struct SearchRequest<'a> {
    gpu: &'a Gpu,
    resident: &'a ResidentRows,
    /// Which rows of each part may be found, if not all.
    masks: &'a Option<Vec<Mask>>,
    options: &'a SearchOptions<'a>,
    /// Rows of the corpus, and how many of them may be found.
    rows: usize,
    findable: usize,
}

/// One dispatch on one part of the corpus.
struct Step {
    entry: Entry,
    part: usize,
    first_query: usize,
    workgroups: (u32, u32),
    /// At worst, in the unit of `gpu.work()`.
    work: u64,
}

impl SearchRequest<'_> {
    /// The candidates of some queries. `meanwhile` runs while the device works.
    fn ask(
        &self,
        asked: DenseView<'_>,
        is_bytes: bool,
        meanwhile: impl FnOnce(),
    ) -> Result<Candidates, Fault> {
        let Self { gpu, resident, options, .. } = *self;
        let (memory, storage) = (gpu.memory(), BufferUsages::STORAGE);
        let corpus = (&resident.coding, resident.worst);
        let coded = CodedQueries::new(corpus, asked, is_bytes, options.metric, options.wanted);
        let left = coded.side.upload(gpu)?;
        let queries = memory.upload(gpu, bytemuck::cast_slice(&coded.queries), storage)?;
        let strips = memory.lease(gpu, 4 * (coded.queries.len() * self.strips()) as u64, storage)?;
        let found_words = FOUND_HEAD + asked.rows() * (1 + self.room());
        let read = BufferUsages::COPY_SRC | BufferUsages::COPY_DST;
        let found = memory.lease(gpu, 4 * found_words as u64, storage | read)?;

        let steps = self.steps(asked.rows());
        let passes = steps.iter().map(|step| self.pass(&coded, step)).collect::<Result<Vec<_>, _>>()?;
        let pipelines = steps.iter().map(|step| gpu.pipelines().get(gpu, &COALESCED, step.entry));
        let pipelines = pipelines.collect::<Result<Vec<_>, _>>()?;
        let bindings = |(i, step): (usize, &Step)| {
            let (part, allowed) = (&resident.parts[step.part], &self.mask(step.part).words);
            [&*passes[i], &left, &part.codes, &part.infos, allowed, &strips, &queries, &found]
        };
        let bindings: Vec<[&wgpu::Buffer; 8]> = steps.iter().enumerate().map(bindings).collect();
        let cleared = [(&*found, found_words)];
        let dispatch = |(i, &Step { workgroups, work, .. }): (usize, &Step)| {
            let cleared = if i == 0 { &cleared[..] } else { &[] };
            (Dispatch { pipeline: &pipelines[i], bindings: &bindings[i], workgroups, cleared }, work)
        };
        let dispatches: Vec<_> = steps.iter().enumerate().map(dispatch).collect();
        let (readings, checksums) = gpu.submit_steps(&dispatches, &[(&found, 0, found_words)], || {
            meanwhile();
            self.checksums(&coded)
        })?;
        let found = readings.first().filter(|found| found.len() == found_words);
        let found = found.ok_or(Fault::Mismatch("a reading cut short"))?;

        let (head, lists) = found.split_at(FOUND_HEAD);
        if head != checksums {
            return Err(Fault::Mismatch("the keys of a search"));
        }
        let (counts, lists) = lists.split_at(asked.rows());
        let lists = counts.iter().zip(lists.chunks_exact(self.room()));
        lists.map(|(&count, list)| self.checked(list, count as usize)).collect()
    }

    /// Which rows of a part may be found.
    fn mask(&self, part: usize) -> &Mask {
        self.masks.as_ref().map_or(&self.resident.parts[part].all, |masks| &masks[part])
    }

    /// Of all products, and, with those of the first query, of the offsets and the masks.
    fn checksums(&self, coded: &CodedQueries) -> [u32; 2] {
        let products = coded.side.sums().checksums(&self.resident.sums);
        let first = coded.queries.first().map_or([0; 2], |query| query.weights);
        std::array::from_fn(|k| {
            let masks = (0..self.resident.parts.len()).map(|part| self.mask(part).sums[k]);
            let known = masks.fold(self.resident.offsets[k], u32::wrapping_add);
            products[k].wrapping_add(first[k].wrapping_mul(known))
        })
    }

    /// Scans all parts, chooses the floors, and lists part by part.
    fn steps(&self, queries: usize) -> Vec<Step> {
        let parts = 0..self.resident.parts.len();
        let strip_work = (self.strip_tiles() * SIDE * self.resident.words * 4) as u64 / WORK_BYTES;
        let step = |entry, part, workgroups, work| Step { entry, part, first_query: 0, workgroups, work };
        let tiles = queries.div_ceil(SIDE);
        let scan = |part: usize| {
            let work = (tiles * SIDE) as u64 * u64::from(self.strips_of(part)) * strip_work;
            step(SCAN, part, (self.strips_of(part), tiles as u32), work)
        };
        let mut steps: Vec<_> = parts.clone().map(scan).collect();
        if matches!(self.options.wanted, Wanted::Top(_)) {
            steps.push(step(CHOOSE, 0, (queries as u32, 1), (32 * queries * self.strips()) as u64));
        }
        for part in parts {
            // Each strip that is read adds to the query's list, and reading stops once that is full.
            let work = u64::from(self.strips_of(part)).min(self.room() as u64) * strip_work * LIST_COST;
            // No fewer than a part was sized for, which is about 1 / LIST_COST of a batch.
            let least = MOST_QUERIES as u64 / LIST_COST;
            let at_once = (self.gpu.work() / work).clamp(least, MOST_QUERIES as u64) as usize;
            for first_query in (0..queries).step_by(at_once) {
                let count = at_once.min(queries - first_query);
                let list = step(LIST, part, (self.strips_of(part), count as u32), count as u64 * work);
                steps.push(Step { first_query, ..list });
            }
        }
        steps
    }

    /// The uniform of a step. Counts of rows, and of what is fewer than rows, fit 32 bits.
    fn pass(&self, coded: &CodedQueries, step: &Step) -> Result<Lease, Fault> {
        let part = &self.resident.parts[step.part];
        let job = Job {
            words: self.resident.words as u32,
            queries: coded.side.tails.rows() as u32,
            strip_tiles: self.strip_tiles() as u32,
            strips: self.strips() as u32,
            first_strip: (0..step.part).map(|part| self.strips_of(part)).sum(),
            first_row: part.rows.start as u32,
            wanted: self.least() as u32,
            capacity: self.room() as u32,
            shift: coded.shift,
        };
        let pass = Pass {
            job,
            directions: self.resident.coding.directions() as u32,
            left_heads: coded.side.heads_at(),
            right_heads: part.heads_at,
            first_query: step.first_query as u32,
        };
        self.gpu.memory().upload(self.gpu, bytemuck::bytes_of(&pass), BufferUsages::UNIFORM)
    }

    fn strip_tiles(&self) -> usize {
        strip_tiles(self.rows)
    }

    /// Strips of a part: at most 2^27 bytes of codes, 2^12 a tile.
    fn strips_of(&self, part: usize) -> u32 {
        (self.resident.parts[part].tiles / self.strip_tiles()) as u32
    }

    fn strips(&self) -> usize {
        (0..self.resident.parts.len()).map(|part| self.strips_of(part) as usize).sum()
    }

    fn room(&self) -> usize {
        room(self.options.wanted)
    }

    /// Rows that must be found.
    fn least(&self) -> usize {
        match self.options.wanted {
            Wanted::Top(k) => k.min(self.findable),
            Wanted::Within(_) => 0,
        }
    }

    /// The rows of a list that can be right: `None` where it was too short for all `count` of them.
    fn checked(&self, list: &[u32], count: usize) -> Result<Option<Vec<u32>>, Fault> {
        if count < self.least() {
            return Err(Fault::Mismatch("fewer rows than reach the floor"));
        }
        let Some(list) = list.get(..count) else { return Ok(None) };
        // A place that nobody wrote is 0; a row counts from 1.
        let mut found: Vec<u32> = list.iter().map(|row| row.wrapping_sub(1)).collect();
        found.sort_unstable();
        let is_there = found.last().is_none_or(|&row| (row as usize) < self.rows);
        // Whoever decides among them does not look at the mask again.
        let are_allowed = || found.iter().all(|&row| self.options.allows(row as usize));
        if is_there && found.is_sorted_by(|a, b| a < b) && are_allowed() {
            Ok(Some(found))
        } else {
            Err(Fault::Mismatch("a row that is not there, not allowed, or twice"))
        }
    }
}

#[cfg(test)]
mod tests;
