//! Gives the candidates of a join in ascending order, in bounded memory.
//!
//! A *pass* walks all lists for a range of left rows, and keeps their candidates. Most joins need one. The limit on
//! candidates grows with the entries, so that a further pass costs no more than the candidates that make it necessary.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::{CandidatePair, CandidateSink, FilterInput, PrefixFilter};
use crate::sparse::scan::Tasks;
use crate::types::{Cancellation, Decimal, PrefixFilterEstimate};

/// A pass aims at one candidate for each entry, or at this many.
const MIN_PASS_CANDIDATES: usize = if cfg!(test) { 1 } else { 1 << 21 };
/// A pass with this many times its aim is abandoned, unless it has only one task.
const OVERFLOW_FACTOR: f64 = 1.5;
/// A pass is at most this many times as long as the last. After an abandoned one, the aim is divided by it.
const RESIZE_FACTOR: usize = 4;

pub(crate) struct OrderedCandidates {
    filter: PrefixFilter,
    /// The candidates that a pass aims at.
    aim: usize,
    /// The fraction of all tasks that the next pass takes.
    pass_share: f64,
    /// The tasks of the latest pass, and the candidates of each.
    pass: Range<usize>,
    candidates: Vec<Mutex<Vec<CandidatePair>>>,
    /// Tasks that were reported as progress.
    reported: AtomicUsize,
}

impl OrderedCandidates {
    pub(crate) fn new(
        input: &FilterInput<'_>,
        at_least: Decimal,
        estimate: PrefixFilterEstimate,
        cancellation: &Cancellation,
    ) -> Self {
        let filter = input.build(input.cutoff(at_least), cancellation);
        let entries: usize =
            filter.left.iter().chain([&filter.right]).map(|lists| lists.rows.entries.len()).sum();
        let aim = entries.max(MIN_PASS_CANDIDATES);

        let mut pass_share = (aim as f64 / estimate.candidates as f64).min(1.0);
        if filter.left.is_none() {
            // The first rows of a table have the most partners.
            pass_share = 1.0 - (1.0 - pass_share).sqrt();
        }
        Self { filter, aim, pass_share, pass: 0..0, candidates: Vec::new(), reported: AtomicUsize::new(0) }
    }

    /// As [`Tasks::run_until`], where `decide` gets the rows of a task and their ascending candidates. Each task can be
    /// asked for once.
    pub(crate) fn map<B: Default, T: Clone + Send>(
        &mut self,
        tasks: &Tasks,
        some: &mut Range<usize>,
        enough: usize,
        cancellation: &Cancellation,
        decide: impl Fn(&mut B, Range<usize>, &[CandidatePair]) -> Vec<T> + Sync,
    ) -> Vec<T> {
        let mut results = Vec::new();
        while some.start < some.end && results.len() < enough {
            if cancellation.is_cancelled() {
                some.start = some.end;
                break;
            }
            if !self.pass.contains(&some.start) {
                self.try_pass(tasks, some.start, cancellation);
                continue;
            }

            let mut ready = some.start..some.end.min(self.pass.end);
            results.extend(Tasks::run_until(&mut ready, enough - results.len(), |buffers, task| {
                if cancellation.is_cancelled() {
                    return Vec::new();
                }
                let mut pairs = std::mem::take(&mut *self.of_task(task));
                pairs.sort_unstable_by_key(|pair| u64::from(pair.left) << 32 | u64::from(pair.right));
                decide(buffers, tasks.rows(task), &pairs)
            }));
            some.start = ready.start;
        }
        results
    }

    fn of_task(&self, task: usize) -> MutexGuard<'_, Vec<CandidatePair>> {
        self.candidates[task - self.pass.start].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a pass from this task on, and sizes the next one. An abandoned pass is left without tasks.
    fn try_pass(&mut self, tasks: &Tasks, first: usize, cancellation: &Cancellation) {
        let len = ((self.pass_share * tasks.count() as f64).round() as usize).clamp(1, tasks.count() - first);
        self.pass = first..first + len;
        self.candidates.clear();
        self.candidates.resize_with(len, Mutex::default);

        let limit = if len == 1 { usize::MAX } else { (OVERFLOW_FACTOR * self.aim as f64) as usize };
        let sink = PassSink { ordered: self, tasks, count: AtomicUsize::new(0), limit, cancellation };
        self.filter.walk(tasks.rows(first).start..tasks.rows(first + len - 1).end, &sink);
        let count = sink.count.into_inner();

        let next_len = if count > limit {
            let shorter = self.tasks_within(self.aim / RESIZE_FACTOR);
            self.pass = 0..0;
            shorter
        } else {
            (len * self.aim / count.max(1)).min(RESIZE_FACTOR * len)
        };
        self.pass_share = next_len as f64 / tasks.count() as f64;
    }

    /// How many of the pass's first tasks have at most this many candidates together.
    fn tasks_within(&self, most: usize) -> usize {
        let mut count = 0;
        let fits = |&task: &usize| {
            count += self.of_task(task).len();
            count <= most
        };
        self.pass.clone().take_while(fits).count()
    }
}

struct PassSink<'a> {
    ordered: &'a OrderedCandidates,
    tasks: &'a Tasks,
    count: AtomicUsize,
    limit: usize,
    cancellation: &'a Cancellation,
}

impl CandidateSink for PassSink<'_> {
    fn take(&self, pairs: &[CandidatePair]) {
        self.count.fetch_add(pairs.len(), Relaxed);
        for of_row in pairs.chunk_by(|a, b| a.left == b.left) {
            self.ordered.of_task(self.tasks.of_row(of_row[0].left)).extend(of_row.iter().copied());
        }
    }

    fn progress(&self, fraction: f64) {
        if self.is_closed() {
            return;
        }
        let done = self.tasks.after_fraction(self.ordered.pass.clone(), fraction);
        for task in self.ordered.reported.fetch_max(done, Relaxed)..done {
            self.tasks.finish(task, self.cancellation);
        }
    }

    fn is_closed(&self) -> bool {
        self.count.load(Relaxed) > self.limit || self.cancellation.is_cancelled()
    }
}
