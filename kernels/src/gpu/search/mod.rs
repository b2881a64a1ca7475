//! Search by a certified shortlist: the device lists the rows that may be wanted, the CPU decides among them.
//!
//! `search/coded.rs` proves that no wanted row is left out. A list that overflows is never cut short: its query is asked
//! again with a longer list, and if that overflows too, the CPU searches for it. A corpus that does not fit the device is
//! searched piece by piece, and the nearest rows so far join the candidates of the next piece.

mod coded;
mod resident;
mod scan;
mod side;

use tensor_shaders::tile::SIDE;

use self::coded::least_key;
use self::resident::{ResidentRows, STRIP_TILES};
use self::scan::DeviceScan;
use super::device::Gpu;
use super::fault::Fault;
use crate::accelerator::host::Phase;
use crate::dense::search::listed::Listed;
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::search::corpus::Corpus;
use crate::search::{Context, Job};
use crate::types::{Cancellation, Neighbor, SearchOptions, SearchRows, Wanted};

/// The greatest dimension: products stay within ±2³⁰.
const MOST_DIMENSIONS: usize = 1 << 16;
/// More wanted rows than these are not few beside what a strip discards.
const MOST_WANTED: usize = 256;
/// A corpus that is not kept is coded for one search. Meanwhile a CPU answers at least so many queries.
const FEW_QUERIES: usize = 64;
/// Queries that are asked together.
const MOST_QUERIES: usize = 256;
/// Rows from which strips are long: there are enough strips all the same.
const MANY_ROWS: usize = 1 << 16;
/// The least capacity of a query's list, and that of its second attempt.
const LEAST_CAPACITY: usize = 512;
const SECOND_CAPACITY: usize = 8_000;
/// Bytes of a row that meet as many of another in one step of `gpu.work()`.
const WORK_BYTES: u64 = 16;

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
        Wanted::Top(k) if k > MOST_WANTED => Err(Fallback::NoVersion),
        // The floor is that of the k-th strip: with fewer of them every row is listed, and they are more than fit.
        Wanted::Top(k) if k > strips_of(rows.rows()) && rows.rows() > capacity(wanted) => {
            Err(Fallback::NoVersion)
        }
        _ if wanted == Wanted::Top(0) || rows.dim() == 0 => Err(Fallback::TooFew),
        _ if ((rows.rows() * queries.rows()) as u64) < least_pairs.max(1) => Err(Fallback::TooFew),
        _ if !corpus.is_packed() && queries.rows() < FEW_QUERIES => Err(Fallback::TooFew),
        _ => Ok(()),
    }
}

/// For each query the wanted rows, nearest first: the answer of every backend, unless the call is cancelled.
pub(super) fn search(
    gpu: &Gpu,
    level: Level,
    corpus: &Corpus<'_>,
    queries: SearchRows<'_>,
    options: &SearchOptions<'_>,
    cancellation: &Cancellation,
) -> Result<Vec<Vec<Neighbor>>, Fault> {
    let rows = corpus.rows();
    let metric = options.metric;
    let job = Job::new(Context::of(level), corpus.source(), queries, options.into());
    let mut search = Search {
        gpu,
        level,
        job,
        options,
        cancellation,
        nearest: vec![Vec::new(); queries.rows()],
        crowded: Vec::new(),
    };
    cancellation.begin(rows.rows() as u64 * queries.rows() as u64);
    match Phase::Coding.run(|| ResidentRows::of(gpu, level, corpus, metric)) {
        Err(Fault::OverCap { .. }) if queries.rows() >= FEW_QUERIES => {
            for range in ResidentRows::pieces(gpu, rows).take_while(|_| !cancellation.is_cancelled()) {
                search.add(&Phase::Coding.run(|| ResidentRows::piece(gpu, level, rows, range, metric))?)?;
            }
        }
        resident => search.add(&*resident?)?,
    }
    Ok(search.finish())
}

/// A search in progress.
struct Search<'a> {
    gpu: &'a Gpu,
    level: Level,
    job: Job<'a>,
    options: &'a SearchOptions<'a>,
    cancellation: &'a Cancellation,
    /// For each query the wanted ones of the rows so far.
    nearest: Vec<Vec<Neighbor>>,
    /// The queries that are left to the CPU, ascending.
    crowded: Vec<u32>,
}

impl Search<'_> {
    /// Searches some more rows.
    fn add(&mut self, rows: &ResidentRows) -> Result<(), Fault> {
        let mut scan = DeviceScan::new(self.gpu, rows, self.options, capacity(self.options.wanted))?;
        let open = (0..self.nearest.len() as u32).filter(|query| self.crowded.binary_search(query).is_err());
        let overflowed = self.attempt(&scan, &open.collect::<Vec<_>>(), rows.rows.len())?;
        scan.capacity = SECOND_CAPACITY;
        let overflowed = self.attempt(&scan, &overflowed, 0)?;
        self.crowded.extend(overflowed);
        self.crowded.sort_unstable();
        Ok(())
    }

    /// Answers these queries, and returns those whose lists overflowed. Each counts so much for the progress.
    fn attempt(
        &mut self,
        scan: &DeviceScan<'_>,
        queries: &[u32],
        progress: usize,
    ) -> Result<Vec<u32>, Fault> {
        let all = self.job.queries;
        let cancellation = self.cancellation;
        let mut overflowed = Vec::new();
        let mut waiting = Vec::new();
        for batch in queries.chunks(scan.batch()).take_while(|_| !cancellation.is_cancelled()) {
            // The CPU ranks one batch while the device scans for the next.
            let mut ranked = Ok(());
            let lists = scan.ask(all, batch, || ranked = self.rank(std::mem::take(&mut waiting)))?;
            ranked?;
            for (&query, list) in batch.iter().zip(lists) {
                match list {
                    Some(list) => waiting.push((query as usize, list)),
                    None => overflowed.push(query),
                }
            }
            cancellation.advance(batch.len() as u64 * progress as u64);
        }
        self.rank(waiting).map(|()| overflowed)
    }

    /// Decides among the candidates of some queries and their nearest rows so far.
    fn rank(&mut self, lists: Vec<(usize, Listed)>) -> Result<(), Fault> {
        let (queries, mut lists): (Vec<_>, Vec<_>) = lists.into_iter().unzip();
        for (&query, list) in queries.iter().zip(&mut lists) {
            list.rows.splice(..0, self.nearest[query].iter().map(|near| (near.row, f32::INFINITY)));
            list.likely += self.nearest[query].len();
        }
        let values = self.job.queries.gather(queries.iter().copied());
        let found =
            Job { queries: self.job.queries.view_of(&values).into(), ..self.job }.among(self.level, &lists);
        for ((query, list), found) in queries.into_iter().zip(lists).zip(found) {
            // The bounds spare rows from being scored, so those of two rows that were scored are put to the test.
            let is_bounded = |near: &Neighbor| {
                let least = least_key(self.options.metric, near.score);
                list.rows.iter().any(|&(row, upper)| row == near.row && f64::from(upper) >= least)
            };
            if !found.first().into_iter().chain(found.last()).all(is_bounded) {
                return Err(Fault::Mismatch("a key below its row's score"));
            }
            self.nearest[query] = found;
        }
        Ok(())
    }

    fn finish(mut self) -> Vec<Vec<Neighbor>> {
        if !self.crowded.is_empty() {
            let crowded = || self.crowded.iter().map(|&query| query as usize);
            let values = self.job.queries.gather(crowded());
            let context = Context { cancellation: self.cancellation, ..self.job.context };
            let found =
                Job { context, queries: self.job.queries.view_of(&values).into(), ..self.job }.run_unforced();
            crowded().zip(found.nearest).for_each(|(query, found)| self.nearest[query] = found);
        }
        self.nearest
    }
}

/// Tiles of a strip of a corpus of so many rows.
const fn strip_tiles(rows: usize) -> usize {
    if rows >= MANY_ROWS { STRIP_TILES } else { 1 }
}

/// Strips that so many rows fill.
const fn strips_of(rows: usize) -> usize {
    rows.div_ceil(strip_tiles(rows) * SIDE)
}

/// Rows that a query's list can hold at first.
fn capacity(wanted: Wanted) -> usize {
    match wanted {
        Wanted::Top(k) => (16 * k).max(LEAST_CAPACITY),
        Wanted::Within(_) => LEAST_CAPACITY,
    }
}

#[cfg(test)]
mod tests;
