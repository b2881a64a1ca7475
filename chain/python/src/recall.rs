//! Recall targets and their reports, as they pass between Python and Rust.

use pyo3::prelude::*;
use tensor_datasets::tasks::RecallReport;
use tensor_kernels::RecallTarget;

use crate::error::Result;

/// `_recall.Target`.
#[derive(Clone, Copy, FromPyObject)]
pub(crate) struct PyTarget {
    recall: f64,
    seed: u64,
}

impl PyTarget {
    pub(crate) fn checked(self) -> Result<RecallTarget> {
        Ok(RecallTarget::new(self.recall)?.seed(self.seed))
    }
}

/// `_recall.Report`: the recall, and the reason if the call was exact.
#[derive(IntoPyObject)]
pub(crate) struct PyReport(f64, Option<String>);

impl From<RecallReport> for PyReport {
    fn from(report: RecallReport) -> Self {
        Self(report.recall(), report.exact_reason())
    }
}
