//! The recall that a job reached over all its calls of a kernel, or the reason why it was exact.

use std::fmt;

use tensor_kernels::searching::ExactReason;
use tensor_kernels::{Metric, SearchRows, WithRecall};

use super::metric::RowMetric;
use super::rows::RowsView;

/// The greatest recall below 1 that three decimals can show.
const NEARLY_ALL: f64 = 0.999;

/// Why a call with a recall target was exact.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub enum WhyExact {
    Kernel(ExactReason),
    SetMetric,
    SparseRows,
    UnlimitedNeighbors,
    /// The approximate kernels see only rounded values.
    GivenValues,
    /// The exact join refuses such tables.
    DifferentColumns,
}

/// The rows and the metric as the approximate kernels take them.
pub(super) fn approximable(
    rows: RowsView<'_>,
    metric: RowMetric,
) -> Result<(SearchRows<'_>, Metric), WhyExact> {
    let metric = metric.dense().ok_or(WhyExact::SetMetric)?;
    let rows = rows.dense().ok_or(WhyExact::SparseRows)?;
    Ok((rows, metric))
}

impl fmt::Display for WhyExact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // The kernel sees one block, or one part of a crowded table, at a time.
            Self::Kernel(ExactReason::SmallTable) => {
                f.write_str("few distinct rows had to be compared at once")
            }
            Self::Kernel(reason) => write!(f, "{reason}"),
            Self::SetMetric => f.write_str("the metric is neither cosine nor l2"),
            Self::SparseRows => f.write_str("the rows are sparse or texts"),
            Self::UnlimitedNeighbors => f.write_str("the search has no k"),
            Self::GivenValues => f.write_str("the distances need more digits than float32 has"),
            Self::DifferentColumns => f.write_str("the tables differ in their columns"),
        }
    }
}

/// What came of a recall target, in one call of a kernel or in several.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub enum RecallReport {
    Approximate {
        recall: f64,
    },
    /// `rows` is the size of the call that had this reason.
    Exact {
        reason: WhyExact,
        rows: usize,
    },
}

impl Default for RecallReport {
    /// The report of a job with nothing to compare.
    fn default() -> Self {
        Self::Exact { reason: WhyExact::Kernel(ExactReason::SmallTable), rows: 0 }
    }
}

impl RecallReport {
    pub(super) const fn of_kernel<T>(result: &WithRecall<T>, rows: usize) -> Self {
        match result.exact {
            Some(reason) => Self::Exact { reason: WhyExact::Kernel(reason), rows },
            None => Self::Approximate { recall: result.recall },
        }
    }

    /// Adds another call of the same job: a block, or a half of a crowded table.
    ///
    /// The lowest recall counts, since it holds however the pairs are spread over the calls. If all are exact, the
    /// largest gives the reason.
    pub const fn merge(&mut self, other: Self) {
        let other_counts = match (*self, other) {
            (Self::Approximate { recall: lowest }, Self::Approximate { recall }) => recall < lowest,
            (Self::Approximate { .. }, Self::Exact { .. }) => false,
            (Self::Exact { .. }, Self::Approximate { .. }) => true,
            (Self::Exact { rows: most, .. }, Self::Exact { rows, .. }) => rows > most,
        };
        if other_counts {
            *self = other;
        }
    }

    /// 1 if the job was exact.
    #[must_use]
    pub const fn recall(self) -> f64 {
        match self {
            Self::Approximate { recall } => recall,
            Self::Exact { .. } => 1.0,
        }
    }

    /// A clause that follows "because"; `None` if the job was approximate.
    #[must_use]
    pub fn exact_reason(self) -> Option<String> {
        match self {
            Self::Approximate { .. } => None,
            Self::Exact { reason, .. } => Some(reason.to_string()),
        }
    }

    /// An entry for the [`facts`](super::report::page::facts) of a page.
    #[must_use]
    pub fn fact(self) -> (&'static str, String) {
        match self {
            Self::Approximate { recall } => ("Estimated recall", three_decimals(recall)),
            Self::Exact { .. } => ("Recall", "1 (exact)".to_owned()),
        }
    }
}

impl fmt::Display for RecallReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Approximate { recall } => {
                write!(f, "approximate, with an estimated recall of {}", three_decimals(recall))
            }
            Self::Exact { reason, .. } => write!(f, "exact, because {reason}"),
        }
    }
}

/// Never rounds up to 1, which would hide that something was missed.
fn three_decimals(recall: f64) -> String {
    let shown = if recall < 1.0 { recall.min(NEARLY_ALL) } else { recall };
    format!("{shown:.3}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_has_its_lowest_recall_or_the_reason_of_its_largest_call() {
        let exact = |reason, rows| RecallReport::Exact { reason: WhyExact::Kernel(reason), rows };
        let mut job = RecallReport::default();
        job.merge(exact(ExactReason::NoGain, 90_000));
        job.merge(exact(ExactReason::SmallTable, 300));
        assert_eq!(job, exact(ExactReason::NoGain, 90_000));

        for recall in [0.99, 0.96, 0.98] {
            job.merge(RecallReport::Approximate { recall });
        }
        job.merge(exact(ExactReason::NoGain, 100_000));
        assert_eq!(job, RecallReport::Approximate { recall: 0.96 });
    }

    #[test]
    fn only_a_full_recall_is_shown_as_one() {
        assert_eq!([0.95, 0.999_9, 1.0].map(three_decimals), ["0.950", "0.999", "1.000"]);
    }
}
