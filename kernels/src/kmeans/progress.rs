//! The progress of one run of Lloyd's method.
//!
//! A run usually converges long before its limit, and its late iterations are fast. So its fraction grows with the
//! logarithm of its iterations, while its units count them evenly.

use crate::types::Cancellation;

/// The iterations that take about equally long, before most rows have settled.
const EARLY_ITERATIONS: f64 = 5.0;

#[derive(Default)]
pub(crate) struct RunProgress {
    /// The run's part of the call.
    part: Cancellation,
    /// The units of one step. Choosing the first centroids is a step, and so is each iteration.
    step_units: u64,
    max_iterations: usize,
}

impl RunProgress {
    /// Begins the step that chooses `k` centroids.
    pub(super) fn begin(part: Cancellation, k: usize, max_iterations: usize) -> Self {
        let progress = Self { part, step_units: k as u64, max_iterations };
        progress.begin_step(0.0);
        progress
    }

    pub(super) fn begin_iteration(&self, finished_iterations: usize) {
        self.begin_step(finished_iterations as f64 + 1.0);
    }

    /// Counts the iterations that the run did not need.
    pub(super) fn end(self, iterations: usize) {
        let units = self.step_units.saturating_mul((self.max_iterations - iterations) as u64);
        self.part.begin_stage(1.0, units);
        self.part.advance(units);
    }

    fn begin_step(&self, finished_steps: f64) {
        let effort = |steps: f64| (steps / EARLY_ITERATIONS).ln_1p();
        let spent = effort(finished_steps);
        let left = effort(self.max_iterations as f64 + 1.0) - spent;
        self.part.begin_stage((effort(finished_steps + 1.0) - spent) / left, self.step_units);
    }
}
