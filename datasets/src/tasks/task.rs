//! What all tasks on blocks of rows do alike: they visit the blocks, divide the progress, and record what ran.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use tensor_kernels::internal::working_memory::{self, sparse_index_bytes};
use tensor_kernels::{BackendKind, Control, KernelError, Kernels, RunInfo, SparseBatch, Threads};

use super::frontend::Frontend;
use super::metric::RowMetric;
use super::recall::RecallReport;
use super::rows::{BlockRows, RowsView, Selection, Subset, Tables};
use crate::memory::available_memory;

/// What a row of a block costs beside its pairs, in pairs.
const PAIRS_PER_ROW: f64 = 1_000.0;

/// The same kernels, which check their memory against the limits of the system, of a container and of `ulimit`.
#[must_use]
pub fn with_memory_budget(kernels: &Kernels) -> Kernels {
    working_memory::with_memory_budget(kernels.clone(), available_memory)
}

/// The control of the kernels, or else one that nobody reads.
pub(super) fn control_of(kernels: &Kernels) -> Control {
    kernels.control().cloned().unwrap_or_default()
}

/// The error of work in memory, which may have been cancelled.
pub(super) fn failure<F: Frontend>(frontend: &F, error: io::Error) -> F::Error {
    match error.kind() {
        io::ErrorKind::Interrupted => KernelError::Cancelled.into(),
        _ => frontend.too_large(error),
    }
}

/// How a task was done.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// The last call of a kernel, with the time of all calls. `None` if no kernel was needed.
    pub info: Option<RunInfo>,
    /// The backends of all calls.
    pub backends: BTreeSet<BackendKind>,
    /// Present if the task had a recall target.
    pub recall: Option<RecallReport>,
}

impl Outcome {
    /// The outcome of a task that has two steps.
    pub(super) fn followed_by(mut self, later: Self) -> Self {
        if let Some(info) = later.info {
            self.add_run(info);
        }
        self.backends.extend(later.backends);
        if let Some(report) = later.recall {
            self.recall.get_or_insert_default().merge(report);
        }
        self
    }

    fn add_run(&mut self, info: RunInfo) {
        let earlier = self.info.map_or(Duration::ZERO, |earlier| earlier.elapsed);
        self.info = Some(RunInfo { elapsed: earlier + info.elapsed, ..info });
        self.backends.insert(info.backend);
    }
}

/// A task while it runs.
pub(super) struct Task<'a, F> {
    pub(super) frontend: &'a F,
    /// Never with several blocks, each of which would show its own.
    pub(super) shows_details: bool,
    pub(super) threads: Threads,
    outcome: Outcome,
}

impl<'a, F: Frontend> Task<'a, F> {
    pub(super) fn new(kernels: &Kernels, frontend: &'a F, has_recall_target: bool) -> Self {
        Self {
            frontend,
            shows_details: frontend.shows_details(),
            threads: Threads::from_count(kernels.threads()),
            outcome: Outcome { recall: has_recall_target.then(RecallReport::default), ..Outcome::default() },
        }
    }

    /// Completes the progress.
    pub(super) fn finish(self, kernels: &Kernels) -> Outcome {
        if let Some(control) = kernels.control() {
            control.finish();
        }
        self.outcome
    }

    /// Calls `work` for each block, with kernels whose control is the block's part of the whole.
    pub(super) fn run_on_blocks(
        kernels: &Kernels,
        frontend: &'a F,
        tables: Tables<'_>,
        has_recall_target: bool,
        mut work: impl FnMut(&mut Self, &Kernels, BlockRows<'_>) -> Result<(), F::Error>,
    ) -> Result<Outcome, F::Error> {
        let kernels = with_memory_budget(kernels);
        let mut task = Self::new(&kernels, frontend, has_recall_target);
        task.shows_details &= tables.blocks.is_none_or(|blocks| blocks.len() <= 1);

        let mut work_left: f64 = tables.block_rows().map(expected_work).sum();
        for block in tables.block_rows() {
            let own_work = expected_work(block);
            work(&mut task, &kernels.part(own_work / work_left), block)?;
            work_left -= own_work;
        }
        Ok(task.finish(&kernels))
    }

    /// The rows side by side, as a kernel needs them.
    pub(super) fn subset<'r>(&self, rows: Selection<'r>) -> Result<Subset<'r>, F::Error> {
        Subset::new(rows, self.threads).map_err(|error| self.frontend.too_large(error))
    }

    pub(super) fn record_run(&mut self, info: RunInfo) {
        self.outcome.add_run(info);
    }

    pub(super) fn record_recall(&mut self, report: RecallReport) {
        self.outcome.recall.get_or_insert_default().merge(report);
    }

    /// Rows for a sparse kernel, if there is memory for its work. Dense rows are copied without their zeros.
    pub(super) fn sparse_rows<'r>(
        &self,
        rows: RowsView<'r>,
        metric: RowMetric,
    ) -> Result<Cow<'r, SparseBatch<'r>>, F::Error> {
        let Some(non_zeros) = rows.non_zeros() else { return Err(self.frontend.unsuitable_metric(metric)) };
        self.frontend.check_index_memory(sparse_index_bytes(rows.rows(), non_zeros))?;
        Ok(rows.to_sparse(non_zeros)?)
    }
}

/// In pairs of rows.
fn expected_work(block: BlockRows<'_>) -> f64 {
    let first = block.first.len() as f64;
    match block.second {
        Some(second) => first * second.len() as f64 + PAIRS_PER_ROW * (first + second.len() as f64),
        None => first * first / 2.0 + PAIRS_PER_ROW * first,
    }
}
