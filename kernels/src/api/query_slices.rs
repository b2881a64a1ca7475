//! Divides a batch of queries, so that the accelerator and the CPU can each answer a slice of it.

use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;

use crate::accelerator::seconds;
use crate::accelerator::selector::{Clock, Side, SliceSize, Slices};
use crate::run::Fallback;
use crate::types::{Cancellation, Neighbor, SearchRows};

/// A device takes no fewer queries for a corpus that it has to code. Its first slice does that, and is not timed.
const CODING_QUERIES: usize = 64;
/// Fewer queries are not answered at the pace of a large batch.
const LEAST_QUERIES: usize = 256;
/// Each slice of the device has this many times as many queries as the one before.
const GROWTH: usize = 4;
/// The CPU takes no slice if dividing the call would add more than this share to its time.
const MAX_CPU_OVERHEAD: f64 = 0.04;

/// For each query its neighbours.
pub(super) type Lists = Vec<Vec<Neighbor>>;

/// The two sides of a search. Queries are given by their numbers.
pub(super) trait Searcher {
    fn search(&self, side: Side, queries: Range<usize>, progress: &Cancellation) -> Result<Lists, Fallback>;

    /// What the CPU's planner expects on one thread.
    fn cpu_ns(&self, queries: Range<usize>) -> f64;

    /// Whether the queries are the corpus. Either side then multiplies each pair once, but only in a call for all of them.
    fn is_own_table(&self) -> bool {
        false
    }
}

pub(super) struct QuerySlices<'a> {
    searcher: &'a dyn Searcher,
    queries: usize,
    cancellation: &'a Cancellation,
    /// The answers to the first queries.
    answers: RefCell<Lists>,
}

impl<'a> QuerySlices<'a> {
    pub(super) fn new(searcher: &'a dyn Searcher, queries: usize, cancellation: &'a Cancellation) -> Self {
        Self { searcher, queries, cancellation, answers: RefCell::default() }
    }

    /// Whether there are enough queries for a slice on each side.
    pub(super) const fn is_divisible(queries: SearchRows<'_>) -> bool {
        queries.rows() >= 2 * (CODING_QUERIES + LEAST_QUERIES)
    }

    /// Answers the remaining queries, and returns all answers.
    pub(super) fn finish(&self, side: Side) -> Result<Lists, Fallback> {
        let first = self.answers.borrow().len();
        let starts_again = || match side {
            Side::Cpu => self.cpu_ns_from(0) <= self.cpu_ns_from(first),
            Side::Device => self.device_queries_from(first) < self.queries - first,
        };
        if first == 0 || starts_again() {
            return self.searcher.search(side, 0..self.queries, self.cancellation);
        }

        let rest = self.searcher.search(side, first..self.queries, self.cancellation)?;
        let mut answers = self.answers.take();
        answers.extend(rest);
        Ok(answers)
    }

    /// The least time in which the CPU answers the queries from this one on.
    fn cpu_ns_from(&self, first: usize) -> f64 {
        self.searcher.cpu_ns(first..self.queries).min(self.searcher.cpu_ns(0..self.queries))
    }

    /// The same for the device, as the number of other queries that would take as long.
    fn device_queries_from(&self, first: usize) -> usize {
        let whole = if self.searcher.is_own_table() { self.queries / 2 } else { self.queries };
        whole.min(self.queries - first)
    }

    /// The next queries, as many as leave the device enough for the rest.
    fn next(&self, wanted: usize) -> Range<usize> {
        let first = self.answers.borrow().len();
        first..(first + wanted).min(self.queries.saturating_sub(CODING_QUERIES)).max(first)
    }

    fn answer(&self, side: Side, slice: Range<usize>, clock: &Clock) -> Result<Duration, Fallback> {
        let progress = self.cancellation.part(slice.len() as f64 / (self.queries - slice.start) as f64);
        let (answers, took) = clock.time(|| self.searcher.search(side, slice.clone(), &progress));
        let answers = answers?;
        if answers.len() != slice.len() {
            return Err(Fallback::Mismatch);
        }
        self.answers.borrow_mut().extend(answers);
        Ok(took)
    }

    /// One slice, which scales the planner's estimate of the rest.
    fn time_cpu(&self, share: f64, clock: &Clock) -> Result<Option<Duration>, Fallback> {
        let first = self.answers.borrow().len();
        let whole_ns = self.cpu_ns_from(first);
        let wanted = ((share * self.queries as f64) as usize).max(LEAST_QUERIES);
        let slice = self.next(wanted.next_multiple_of(CODING_QUERIES));

        let slice_ns = self.searcher.cpu_ns(slice.clone());
        let rest_ns = self.cpu_ns_from(slice.end);
        if slice.is_empty() || slice_ns + rest_ns > (1.0 + MAX_CPU_OVERHEAD) * whole_ns {
            return Ok(None);
        }
        let took = self.answer(Side::Cpu, slice, clock)?;
        Ok(Some(seconds(took.as_secs_f64() * rest_ns / slice_ns)))
    }

    /// Growing slices, of which the last gives the pace.
    fn time_device(&self, time: Duration, clock: &Clock) -> Result<Option<Duration>, Fallback> {
        let mut rest = None;
        let mut wanted = CODING_QUERIES;
        while self.next(wanted).len() == wanted && !self.cancellation.is_cancelled() {
            let slice = self.next(wanted);
            let took = self.answer(Side::Device, slice.clone(), clock)?;
            if wanted >= LEAST_QUERIES {
                rest = Some(seconds(
                    took.as_secs_f64() * self.device_queries_from(slice.end) as f64 / wanted as f64,
                ));
                if took * GROWTH as u32 >= time {
                    break;
                }
            }
            wanted *= GROWTH;
        }
        Ok(rest)
    }
}

impl Slices for QuerySlices<'_> {
    fn cpu_preparation_ns(&self) -> f64 {
        self.searcher.cpu_ns(0..LEAST_QUERIES)
    }

    fn least_device_share(&self) -> f64 {
        (CODING_QUERIES + LEAST_QUERIES) as f64 / self.queries as f64
    }

    fn run(&self, side: Side, size: SliceSize, clock: &Clock) -> Result<Option<Duration>, Fallback> {
        let rest = match side {
            Side::Cpu => self.time_cpu(size.share, clock)?,
            Side::Device => self.time_device(size.time, clock)?,
        };
        Ok(if self.cancellation.is_cancelled() { Some(Duration::ZERO) } else { rest })
    }
}
