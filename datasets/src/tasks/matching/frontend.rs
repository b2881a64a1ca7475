//! What a search or a join needs from the program that calls it.

use std::fmt;

use tensor_kernels::{Control, KernelError, RunInfo};

use super::metric::RowMetric;
use super::recall::RecallReport;
use super::search::SearchStages;

/// The commands or the Python module: each words its own errors and shows its own progress.
pub trait Frontend {
    type Error: From<KernelError>;
    /// A display of progress, which ends when it is dropped.
    type Progress: Default;

    /// The error for a metric that does not apply to the kind of rows, such as the cosine of bits.
    fn unsuitable_metric(&self, metric: RowMetric) -> Self::Error;

    /// Called after each call of a kernel.
    fn record_run(&mut self, info: RunInfo);

    /// Called for each search or join that has a recall target.
    fn record_recall(&mut self, _report: RecallReport) {}

    /// May refuse a sparse index. `bytes` is an upper bound, so by default it is attempted.
    fn check_index_memory(&self, _bytes: u64) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Shows the progress of one long call, which reports to `control`.
    fn watch_kernel(&self, _activity: &'static str, _control: &Control) -> Self::Progress {
        Self::Progress::default()
    }

    /// Shows how many of the queries are done. [`count_query`](Self::count_query) advances it.
    fn watch_queries(&self, _queries: usize) -> Self::Progress {
        Self::Progress::default()
    }

    fn count_query(_progress: &Self::Progress) {}

    /// Whether to show methods and stages. Explaining a method can take a trial run on a sample.
    fn shows_details(&self) -> bool {
        false
    }

    fn show_join_method(&self, _method: &dyn fmt::Display) {}

    fn show_search_stages(&self, _stages: &SearchStages) {}
}
