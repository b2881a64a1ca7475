//! Search by a certified shortlist: the device lists the rows that may be wanted, the CPU decides among them.
//!
//! 1. [`coded`] turns rows and queries into integers, and proves that no wanted row is left out. [`heads`] has the
//!    fixed-point part of that format.
//! 2. [`resident`] uploads the corpus, and keeps it on the device.
//! 3. [`scan`] lists the candidates of a batch of queries by one [`limit`], and checks the lists.
//! 4. The CPU ranks the candidates exactly, while the device scans for the next batch.
//!
//! A list that overflows is never cut short: its query is retried with a longer list, and if that overflows too, the CPU
//! searches for it. A corpus that does not fit the device is searched piece by piece, and the nearest rows so far join the
//! candidates of the next piece.

mod coded;
mod heads;
mod limit;
mod resident;
mod scan;

use tensor_shaders::tile::SIDE;

use self::coded::least_key;
use self::limit::Limit;
use self::resident::{ResidentCorpus, STRIP_TILES};
use self::scan::DeviceScan;
use super::device::Gpu;
use super::device::fault::Fault;
use crate::accelerator::host::Phase;
use crate::dense::search::listed::Listed;
use crate::planner::corpus::Corpus;
use crate::planner::{Context, SearchJob};
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::{Cancellation, Goal, Neighbor, SearchRows, SearchSpec};

/// The greatest dimension: products stay within ±2³⁰.
const MAX_DIMENSIONS: usize = 1 << 16;
/// A corpus that is not kept is coded for one search. Meanwhile a CPU answers at least so many queries.
const FEW_QUERIES: usize = 64;
/// The most queries in a batch.
const MAX_QUERIES: usize = 256;
/// Rows from which strips are long: there are enough strips all the same.
const MANY_ROWS: usize = 1 << 16;
/// The capacity of a query's list in its second attempt.
const SECOND_CAPACITY: usize = 8_000;

/// Whether a search is worth a device's time.
pub(super) fn check_shape(
    least_pairs: u64,
    corpus: &Corpus<'_>,
    queries: SearchRows<'_>,
    goal: Goal,
) -> Result<(), Fallback> {
    let rows = corpus.rows();
    if rows.dim() > MAX_DIMENSIONS {
        return Err(Fallback::TooWide);
    }
    if Limit::of(goal, rows.rows()).is_none() {
        return Err(Fallback::NoVersion);
    }

    if goal.k == Some(0) || rows.dim() == 0 {
        return Err(Fallback::TooFew);
    }
    let pairs = (rows.rows() * queries.rows()) as u64;
    let repays_coding = corpus.is_packed() || queries.rows() >= FEW_QUERIES;
    if pairs < least_pairs.max(1) || !repays_coding {
        return Err(Fallback::TooFew);
    }
    Ok(())
}

/// For each query the wanted rows, nearest first: the same answer as on the CPU, unless the call is cancelled.
pub(super) fn search(
    gpu: &Gpu,
    level: Level,
    corpus: &Corpus<'_>,
    queries: SearchRows<'_>,
    spec: SearchSpec<'_>,
    cancellation: &Cancellation,
) -> Result<Vec<Vec<Neighbor>>, Fault> {
    let rows = corpus.rows();
    let metric = spec.metric;
    let limit = Limit::of(spec.goal, rows.rows())
        .ok_or_else(|| Fault::Refused("a search needs a small k or a threshold".to_owned()))?;
    let job = SearchJob::new(Context::of(level), corpus.source(), queries, spec);
    let mut search = DeviceSearch {
        gpu,
        level,
        job,
        limit,
        cancellation,
        nearest: vec![Vec::new(); queries.rows()],
        cpu_queries: Vec::new(),
    };

    cancellation.begin(rows.rows() as u64 * queries.rows() as u64);
    match Phase::Coding.run(|| ResidentCorpus::of(gpu, level, corpus, metric)) {
        Ok(resident) => search.add(&resident)?,
        Err(Fault::OverCap { .. }) if queries.rows() >= FEW_QUERIES => {
            for range in ResidentCorpus::pieces(gpu, rows) {
                if cancellation.is_cancelled() {
                    break;
                }
                let piece = Phase::Coding.run(|| ResidentCorpus::piece(gpu, level, rows, range, metric))?;
                search.add(&piece)?;
            }
        }
        Err(fault) => return Err(fault),
    }
    Ok(search.finish())
}

/// A search in progress.
struct DeviceSearch<'a> {
    gpu: &'a Gpu,
    level: Level,
    job: SearchJob<'a>,
    limit: Limit,
    cancellation: &'a Cancellation,
    /// For each query the wanted ones of the rows so far.
    nearest: Vec<Vec<Neighbor>>,
    /// The queries that are left to the CPU, ascending.
    cpu_queries: Vec<u32>,
}

impl DeviceSearch<'_> {
    /// Searches some more rows.
    fn add(&mut self, rows: &ResidentCorpus) -> Result<(), Fault> {
        let mut scan = DeviceScan::new(self.gpu, rows, self.job.spec, self.limit)?;
        let open =
            (0..self.nearest.len() as u32).filter(|query| self.cpu_queries.binary_search(query).is_err());
        let overflowed = self.attempt(&scan, &open.collect::<Vec<_>>(), rows.rows.len())?;

        scan.capacity = SECOND_CAPACITY;
        let overflowed = self.attempt(&scan, &overflowed, 0)?;
        self.cpu_queries.extend(overflowed);
        self.cpu_queries.sort_unstable();
        Ok(())
    }

    /// Answers these queries, and returns those whose lists overflowed. Each advances the progress by `progress`.
    fn attempt(
        &mut self,
        scan: &DeviceScan<'_>,
        queries: &[u32],
        progress: usize,
    ) -> Result<Vec<u32>, Fault> {
        let mut overflowed = Vec::new();
        let mut waiting = Vec::new();
        for batch in queries.chunks(scan.batch()) {
            if self.cancellation.is_cancelled() {
                break;
            }

            // The CPU ranks one batch while the device scans for the next.
            let mut ranked = Ok(());
            let lists = scan
                .candidates(self.job.queries, batch, || ranked = self.rank(std::mem::take(&mut waiting)))?;
            ranked?;

            for (&query, list) in batch.iter().zip(lists) {
                match list {
                    Some(list) => waiting.push((query as usize, list)),
                    None => overflowed.push(query),
                }
            }
            self.cancellation.advance(batch.len() as u64 * progress as u64);
        }
        self.rank(waiting)?;
        Ok(overflowed)
    }

    /// Decides among the candidates of some queries and their nearest rows so far.
    fn rank(&mut self, lists: Vec<(usize, Listed)>) -> Result<(), Fault> {
        let (queries, mut lists): (Vec<_>, Vec<_>) = lists.into_iter().unzip();
        for (&query, list) in queries.iter().zip(&mut lists) {
            list.rows.splice(..0, self.nearest[query].iter().map(|near| (near.row, f32::INFINITY)));
            list.likely += self.nearest[query].len();
        }

        let values = self.job.queries.gather(queries.iter().copied());
        let found = SearchJob { queries: self.job.queries.view_of(&values).into(), ..self.job }
            .among(self.level, &lists);

        for ((query, list), found) in queries.into_iter().zip(lists).zip(found) {
            // The bounds spare rows from being scored, so those of two rows that were scored are put to the test.
            let is_bounded = |near: &Neighbor| {
                let least = least_key(self.job.spec.metric, near.score);
                list.rows.iter().any(|&(row, upper)| row == near.row && f64::from(upper) >= least)
            };
            if !found.first().into_iter().chain(found.last()).all(is_bounded) {
                return Err(Fault::Mismatch("a key below its row's score"));
            }
            self.nearest[query] = found;
        }
        Ok(())
    }

    /// Searches on the CPU for the queries that are left, and returns all answers.
    fn finish(mut self) -> Vec<Vec<Neighbor>> {
        if !self.cpu_queries.is_empty() {
            let cpu_queries = || self.cpu_queries.iter().map(|&query| query as usize);
            let values = self.job.queries.gather(cpu_queries());
            let context = Context { cancellation: self.cancellation, ..self.job.context };
            let found = SearchJob { context, queries: self.job.queries.view_of(&values).into(), ..self.job }
                .run_unforced();
            for (query, found) in cpu_queries().zip(found.nearest) {
                self.nearest[query] = found;
            }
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

#[cfg(test)]
mod tests;
