//! Cuts the left rows into tasks, and reports their progress.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rayon::prelude::*;

use crate::types::Cancellation;

const MIN_ROWS_PER_TASK: usize = 8;
const MAX_ROWS_PER_TASK: usize = 128;
/// Tasks that a batch is cut into where its rows are few: by its size alone, never by the number of threads.
const TASKS: usize = 64;
/// Entries of a batch that is not worth a second thread.
const FEW_ENTRIES: usize = 32_768;

/// Whether a batch is one task, which runs on the caller's thread: waking another would take longer.
pub(crate) fn is_small(left_rows: usize, entries: usize) -> bool {
    left_rows <= MAX_ROWS_PER_TASK && entries <= FEW_ENTRIES
}

/// Ranges of consecutive left rows.
pub(crate) struct Tasks {
    rows: usize,
    step: usize,
    triangle: bool,
}

impl Tasks {
    /// Also restarts the progress.
    pub(crate) fn begin(rows: usize, entries: usize, triangle: bool, cancellation: &Cancellation) -> Self {
        let step = if is_small(rows, entries) {
            MAX_ROWS_PER_TASK
        } else {
            rows.div_ceil(TASKS).clamp(MIN_ROWS_PER_TASK, MAX_ROWS_PER_TASK)
        };
        let tasks = Self { rows, step, triangle };
        cancellation.begin(tasks.work_from(0));
        tasks
    }

    /// Restarts the progress for work that finishes each task this many times.
    pub(crate) fn repeat(&self, times: u64, cancellation: &Cancellation) {
        cancellation.begin(self.work_from(0).saturating_mul(times));
    }

    pub(crate) const fn count(&self) -> usize {
        self.rows.div_ceil(self.step)
    }

    pub(crate) fn rows(&self, task: usize) -> Range<usize> {
        task * self.step..((task + 1) * self.step).min(self.rows)
    }

    pub(crate) const fn of_row(&self, row: u32) -> usize {
        (row / self.step as u32) as usize
    }

    /// The task before which this fraction of the work of some tasks lies.
    pub(crate) fn after_fraction(&self, some: Range<usize>, fraction: f64) -> usize {
        let [from_start, from_end] =
            [some.start, some.end].map(|task| self.work_from(self.rows.min(task * self.step)) as f64);
        let work_left = from_start + fraction * (from_end - from_start);
        let rows_left = if self.triangle { work_left.sqrt() } else { work_left };
        self.rows.saturating_sub(rows_left as usize).div_ceil(self.step).min(some.end)
    }

    /// Counts a task as done, unless it was cancelled.
    pub(crate) fn finish(&self, task: usize, cancellation: &Cancellation) {
        if !cancellation.is_cancelled() {
            let rows = self.rows(task);
            cancellation.advance(self.work_from(rows.start) - self.work_from(rows.end));
        }
    }

    /// Takes all tasks of a range and runs them as one, for work that divides their rows by itself.
    pub(crate) fn together<T>(
        &self,
        tasks: &mut Range<usize>,
        cancellation: &Cancellation,
        run: impl FnOnce(Range<usize>) -> T,
    ) -> T {
        let result = run(tasks.start * self.step..(tasks.end * self.step).min(self.rows));
        for task in tasks {
            self.finish(task, cancellation);
        }
        result
    }

    /// Takes tasks from the start of `some` and runs them on all threads, until they have given `enough` results.
    /// Returns those in order. Each thread has its own buffers `B`.
    pub(crate) fn run_until<B: Default, T: Clone + Send>(
        some: &mut Range<usize>,
        enough: usize,
        run: impl Fn(&mut B, usize) -> Vec<T> + Sync,
    ) -> Vec<T> {
        // A single task stays on the caller's thread.
        if some.len() <= 1 {
            return some.next().map_or_else(Vec::new, |task| run(&mut B::default(), task));
        }

        let next = AtomicUsize::new(some.start);
        let count = AtomicUsize::new(0);
        let work = |_| {
            let mut buffers = B::default();
            let mut done = Vec::new();
            while count.load(Relaxed) < enough {
                let task = next.fetch_add(1, Relaxed);
                if task >= some.end {
                    break;
                }
                let results = run(&mut buffers, task);
                count.fetch_add(results.len(), Relaxed);
                done.push((task, results));
            }
            done
        };
        let mut done: Vec<_> =
            (0..rayon::current_num_threads()).into_par_iter().flat_map_iter(work).collect();

        some.start += done.len();
        done.sort_unstable_by_key(|&(task, _)| task);
        Vec::from_iter(done.into_iter().map(|(_, results)| results)).concat()
    }

    /// Progress counts rows, weighted in a triangle by the partners that they have.
    fn work_from(&self, row: usize) -> u64 {
        let remaining = (self.rows - row) as u64;
        if self.triangle { remaining.pow(2) } else { remaining }
    }
}
