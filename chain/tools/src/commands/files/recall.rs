//! `--recall` and `--seed` on data files, and their part of the summary.

use clap::Args;
use serde::Serialize;
use tensor_datasets::tasks::RecallReport;
use tensor_kernels::RecallTarget;

use crate::exit::{Exit, Failure};

/// The flags of `pairs` and `dedupe`. Those of `search` also describe an index.
#[derive(Debug, Args)]
pub(super) struct RecallArgs {
    /// Find only about this share of the pairs, such as 0.99, which is faster for many dense rows.
    #[arg(long, value_name = "SHARE", allow_hyphen_values = true)]
    pub(super) recall: Option<f64>,
    /// Seed of the random choices of --recall [default: 0].
    #[arg(long, value_name = "N", requires = "recall")]
    pub(super) seed: Option<u64>,
}

impl RecallArgs {
    pub(super) fn target(&self) -> Result<Option<RecallTarget>, Failure> {
        let Some(recall) = self.recall else { return Ok(None) };
        let target = RecallTarget::new(recall).map_err(|error| Failure::new(Exit::Usage, error))?;
        Ok(Some(target.seed(self.seed.unwrap_or_default())))
    }
}

/// The fields that `--recall` adds to a summary in JSON.
#[derive(Serialize)]
struct Fields {
    recall: f64,
    exact: bool,
    exact_reason: Option<String>,
}

/// Serialises a report as [`Fields`].
pub(super) fn serialize<S: serde::Serializer>(
    report: &Option<RecallReport>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let fields = report.map(|report| {
        let exact_reason = report.exact_reason();
        Fields { recall: report.recall(), exact: exact_reason.is_some(), exact_reason }
    });
    fields.serialize(serializer)
}
