//! What the passes of one search share, and how they run tasks and report progress.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use rayon::prelude::*;
use tensor_kernels::Threshold;

use super::disk::StoredSets;
use super::jaccard::Jaccard;
use super::limits::Limits;
use super::observer::{SetError, SetObserver};

/// The part of the whole progress that each pass gets.
pub(super) mod share {
    use std::ops::Range;

    pub const PREFIXES: Range<f64> = 0.0..0.4;
    pub const LINKS: Range<f64> = PREFIXES.end..0.65;
    pub const CANDIDATES: Range<f64> = LINKS.end..0.75;
    pub const ORDERED: Range<f64> = CANDIDATES.end..0.99;
    pub const RESULT: Range<f64> = ORDERED.end..1.0;
}

pub(super) struct Job<'a> {
    pub sets: StoredSets,
    pub jaccard: Jaccard,
    pub limits: Limits,
    pub observer: &'a dyn SetObserver,
    /// Postings counted and pairs compared, so that tests can check growth without a clock.
    #[cfg(test)]
    pub steps: AtomicUsize,
}

impl<'a> Job<'a> {
    pub(super) fn new(
        sets: StoredSets,
        threshold: Threshold,
        limits: Limits,
        observer: &'a dyn SetObserver,
    ) -> Self {
        Self {
            sets,
            jaccard: Jaccard::new(threshold),
            limits,
            observer,
            #[cfg(test)]
            steps: AtomicUsize::new(0),
        }
    }

    #[cfg(test)]
    pub(super) fn count_steps(&self, steps: usize) {
        self.steps.fetch_add(steps, Ordering::Relaxed);
    }

    pub(super) fn check_cancelled(&self) -> Result<(), SetError> {
        if self.observer.is_cancelled() { Err(SetError::Cancelled) } else { Ok(()) }
    }

    /// Makes the state of each worker. Buffers that this one thread allocates can be reused by the next pass, whereas
    /// an allocator may keep those of other threads for them.
    pub(super) fn workers<W>(&self, new: impl FnMut() -> W) -> Vec<W> {
        std::iter::repeat_with(new).take(self.limits.workers).collect()
    }

    /// Gives each of `tasks` numbers to the next free worker, until one fails or the search is cancelled.
    pub(super) fn run<W: Send>(
        &self,
        workers: &mut [W],
        tasks: usize,
        work: impl Fn(&mut W, usize) -> Result<(), SetError> + Sync,
    ) -> Result<(), SetError> {
        let next = AtomicUsize::new(0);
        let take_tasks = |worker: &mut W| loop {
            let task = next.fetch_add(1, Ordering::Relaxed);
            if task >= tasks {
                return Ok(());
            }
            self.check_cancelled()?;
            if let Err(error) = work(worker, task) {
                next.store(tasks, Ordering::Relaxed);
                return Err(error);
            }
        };
        workers.par_iter_mut().take(tasks).with_max_len(1).try_for_each(take_tasks)
    }

    /// Starts to count the `total` units of work of a pass.
    pub(super) fn progress(&self, share: Range<f64>, total: u64) -> Progress<'a> {
        Progress { observer: self.observer, share, total, done: Mutex::new(0) }
    }
}

pub(super) struct Progress<'a> {
    observer: &'a dyn SetObserver,
    share: Range<f64>,
    total: u64,
    /// Stays locked during a report, so that reports arrive in order.
    done: Mutex<u64>,
}

impl Progress<'_> {
    pub(super) fn advance(&self, units: usize) {
        let mut done = self.done.lock().unwrap_or_else(PoisonError::into_inner);
        *done += units as u64;

        let Range { start, end } = self.share;
        let fraction = *done as f64 / self.total.max(1) as f64;
        self.observer.progress(end.min(start + fraction * (end - start)));
    }
}
