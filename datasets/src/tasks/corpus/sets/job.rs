//! What the passes of one search share, and how they run tasks and report progress.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use rayon::prelude::*;
use tensor_kernels::{Control, Threshold};

use super::copies::Copies;
use super::disk::StoredSets;
use super::error::{BudgetWarning, SetError};
use super::jaccard::Jaccard;
use super::limits::Limits;
use crate::tasks::precedence::Precedence;
use crate::text::conditions::Passages;

/// The share that each pass takes of the progress that the passes before it have left.
pub(super) mod share {
    pub const ARRANGING: f64 = 0.1;
    pub const COPIES: f64 = 0.02;
    pub const PREFIXES: f64 = 0.3;
    pub const LINKS: f64 = 0.3;
    pub const CANDIDATES: f64 = 0.2;
    pub const SURVEY: f64 = 0.2;
    /// Each of its steps.
    pub const COUNTS: f64 = 0.15;
    pub const ORDERED: f64 = 0.96;
    pub const RESULT: f64 = 1.0;
}

pub(super) struct Job<'a> {
    pub sets: StoredSets,
    pub jaccard: Jaccard,
    pub passages: Passages,
    pub copies: Copies,
    /// The sets are in its order.
    pub precedence: Precedence<'a>,
    pub limits: Limits,
    pub control: &'a Control,
    pub warn: &'a (dyn Fn(BudgetWarning) + Sync),
    /// Postings counted and pairs compared, so that tests can check growth without a clock.
    #[cfg(test)]
    pub steps: AtomicUsize,
}

impl<'a> Job<'a> {
    pub(super) fn new(
        sets: StoredSets,
        threshold: Threshold,
        shingle_words: NonZeroUsize,
        limits: Limits,
        control: &'a Control,
        warn: &'a (dyn Fn(BudgetWarning) + Sync),
    ) -> Self {
        Self {
            copies: Copies::new(sets.rows),
            sets,
            precedence: Precedence::default(),
            jaccard: Jaccard::new(threshold),
            passages: Passages::new(shingle_words),
            limits,
            control,
            warn,
            #[cfg(test)]
            steps: AtomicUsize::new(0),
        }
    }

    /// Whether a row belongs to an older corpus, and so is never dropped.
    pub(super) const fn is_older(&self, row: u32) -> bool {
        (row as usize) < self.precedence.older_rows
    }

    /// The rows that are not older.
    pub(super) const fn own_rows(&self) -> u32 {
        self.sets.rows - self.precedence.older_rows as u32
    }

    #[cfg(test)]
    pub(super) fn count_steps(&self, steps: usize) {
        self.steps.fetch_add(steps, Ordering::Relaxed);
    }

    pub(super) fn check_cancelled(&self) -> Result<(), SetError> {
        if self.control.is_cancelled() { Err(SetError::Cancelled) } else { Ok(()) }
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
    pub(super) fn begin_pass(&self, share: f64, total: u64) {
        self.control.part(share).begin(total);
    }

    pub(super) fn advance(&self, units: usize) {
        self.control.advance(units as u64);
    }
}
