//! The options of a search.

use crate::types::{Metric, RowMask, SearchMethod, Threshold, Wanted};

/// How near is measured, which rows are wanted, and among which.
#[derive(Debug, Clone, Copy)]
pub struct SearchOptions<'a> {
    /// How near two vectors are.
    pub metric: Metric,
    /// Which rows are wanted for each query.
    pub wanted: Wanted,
    /// Restricts the search to these rows: one bit for every row of the corpus.
    pub only: Option<&'a RowMask>,
}

impl<'a> SearchOptions<'a> {
    /// A search among all rows.
    #[must_use]
    pub const fn new(metric: Metric, wanted: Wanted) -> Self {
        Self { metric, wanted, only: None }
    }

    /// The same among some rows.
    #[must_use]
    pub const fn only(self, rows: &'a RowMask) -> Self {
        Self { only: Some(rows), ..self }
    }
}

/// Which rows are wanted: the `k` nearest of those within the threshold. With neither, all rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Goal {
    /// At most this many rows.
    pub k: Option<usize>,
    /// Only rows with a dot product or cosine of at least this, or a distance of at most this.
    pub threshold: Option<Threshold>,
}

impl Goal {
    /// The one nearest row.
    pub(crate) const NEAREST: Self = Self { k: Some(1), threshold: None };
}

impl From<Wanted> for Goal {
    fn from(wanted: Wanted) -> Self {
        match wanted {
            Wanted::Top(k) => Self { k: Some(k), threshold: None },
            Wanted::Within(threshold) => Self { k: None, threshold: Some(threshold.into()) },
        }
    }
}

/// A [`Query`](crate::Query) as the CPU and an accelerator receive it: checked, and with its filter as a mask.
#[derive(Debug, Clone, Copy)]
pub struct SearchSpec<'a> {
    /// How near two vectors are.
    pub metric: Metric,
    /// Which rows are wanted for each query.
    pub goal: Goal,
    /// The rows that may be found, if not all.
    pub only: Option<&'a RowMask>,
    /// By query, or empty: a score that a row must reach to be of use to the caller. A search may leave out the others.
    pub(crate) limits: &'a [Option<f64>],
    /// Overrides the planner.
    pub(crate) method: Option<SearchMethod>,
    /// The caller only counts the wanted rows, so a search may return as many others within the threshold, in any order.
    pub(crate) only_counts: bool,
}

impl SearchSpec<'_> {
    /// A search among all rows.
    pub(crate) const fn new(metric: Metric, k: Option<usize>, threshold: Option<Threshold>) -> Self {
        Self {
            metric,
            goal: Goal { k, threshold },
            only: None,
            limits: &[],
            method: None,
            only_counts: false,
        }
    }

    /// Whether the row may be found.
    pub(crate) fn allows(&self, row: usize) -> bool {
        self.only.is_none_or(|mask| mask.allows(row))
    }
}
