//! The pairs of dense rows that a join compares.

use crate::types::{KernelError, Metric, SearchRows};

/// All pairs of one matrix, each once, or all pairs of a row of one matrix and a row of another.
#[derive(Debug, Clone, Copy)]
pub struct DensePairs<'a> {
    pub(crate) left: SearchRows<'a>,
    pub(crate) right: SearchRows<'a>,
    /// Whether `right` is `left`, so that only pairs i < j count.
    pub(crate) triangle: bool,
    /// Whether the threshold is for the magnitude of a cosine, so that opposite rows pair too.
    pub(crate) is_by_magnitude: bool,
}

impl<'a> DensePairs<'a> {
    /// The pairs (i, j) with i < j of one matrix.
    #[must_use]
    pub fn of(rows: impl Into<SearchRows<'a>>) -> Self {
        let rows = rows.into();
        Self { left: rows, right: rows, triangle: true, is_by_magnitude: false }
    }

    /// The same for a join by the magnitude of the cosine, with a threshold above 0.
    pub(crate) const fn by_magnitude(rows: SearchRows<'a>) -> Self {
        Self { left: rows, right: rows, triangle: true, is_by_magnitude: true }
    }

    /// The pairs of row i of `left` and row j of `right`. The two may have different element types.
    ///
    /// # Errors
    /// Dimensions that differ (a matrix without rows fits any dimension).
    pub fn between(
        left: impl Into<SearchRows<'a>>,
        right: impl Into<SearchRows<'a>>,
    ) -> Result<Self, KernelError> {
        let (left, right) = (left.into(), right.into());
        if left.rows() > 0 && right.rows() > 0 && left.dim() != right.dim() {
            return Err(KernelError::DimensionMismatch { got: right.dim(), expected: left.dim() });
        }
        Ok(Self { left, right, triangle: false, is_by_magnitude: false })
    }

    /// Whether the threshold is for the magnitude of a cosine. Only the conflict kernels ask for such a join.
    #[must_use]
    pub const fn is_by_magnitude(&self) -> bool {
        self.is_by_magnitude
    }

    /// Number of pairs.
    #[must_use]
    pub const fn count(&self) -> u64 {
        let left = self.left.rows() as u64;
        let right = self.right.rows() as u64;
        if self.triangle { left * left.saturating_sub(1) / 2 } else { left * right }
    }

    /// The number of pairs whose left row is below this one.
    pub(crate) const fn before(&self, left: usize) -> u64 {
        let left = left as u64;
        let all = left * self.right.rows() as u64;
        if self.triangle { all - left * (left + 1) / 2 } else { all }
    }

    /// The rows of both sides, or of one if they are the same.
    pub(crate) const fn distinct_rows(&self) -> usize {
        self.left.rows() + if self.triangle { 0 } else { self.right.rows() }
    }

    /// The first right row that is paired with a left row.
    pub(crate) const fn first_partner(&self, left: usize) -> usize {
        if self.triangle { left + 1 } else { 0 }
    }

    /// The rows as this metric reads them.
    pub(crate) fn for_metric(self, metric: Metric) -> Self {
        Self { left: self.left.for_metric(metric), right: self.right.for_metric(metric), ..self }
    }
}
