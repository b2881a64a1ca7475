//! Compares rows by their given values, where rounding to f32 could change a Euclidean distance.
//!
//! The kernels then only filter. They get the rows minus one offset, subtracted in f64, and a threshold that is wider by
//! what rounding those can cost. Each candidate's distance is then computed from the given values.

use std::borrow::Cow;

use tensor_kernels::{AlignedBuf, DenseRows, DenseView, KernelError, SparseMetric, Threshold};

use super::view::RowsView;
use crate::files::{WideView, distance};
use crate::memory::{FreeMemory, fits_in_memory};
use crate::tasks::metric::RowMetric;

/// The offset is the median of so many rows. Unlike a mean, it stays among the rows if a few are far off.
const SAMPLE_ROWS: usize = 255;
/// Rounding to f32 changes a number by at most 2^-24 of it. The rest covers the sums in f64.
const RELATIVE_ERROR: f64 = 1.01 / (1 << 24) as f64;
/// What it can change a row near 0, where f32 has fewer digits.
const ABSOLUTE_ERROR: f64 = 1e-37;
/// No two rows are farther apart.
const MAX_DISTANCE: f64 = 1e100;

impl<'a> RowsView<'a> {
    /// Whether these rows are compared with each other, or with `others`, by their given values.
    #[must_use]
    pub fn needs_given_values(
        self,
        others: Option<RowsView<'_>>,
        metric: RowMetric,
        threshold: Option<Threshold>,
    ) -> bool {
        let others = others.unwrap_or(self);
        if metric != SparseMetric::L2.into() || self.dense().is_none() || others.dense().is_none() {
            return false;
        }
        let sides = [self.wide(), others.wide()];
        // Beside rows that are f32 already, a tiny threshold is meant to find their copies in a text file.
        let is_strict = |threshold: Threshold| match sides {
            [Some(own), Some(others)] => {
                threshold.to_f64() < own.least_rounded_distance() + others.least_rounded_distance()
            }
            _ => false,
        };
        // The kernels refuse tables of different widths.
        self.dim() == others.dim()
            && (sides.into_iter().flatten().any(WideView::is_coarse) || threshold.is_some_and(is_strict))
    }

    /// The rows, if they have given values beside the rounded ones.
    #[must_use]
    pub const fn wide(self) -> Option<WideView<'a>> {
        match self {
            Self::Wide(rows) => Some(rows),
            _ => None,
        }
    }

    /// The values of a dense row, as they were given.
    #[inline]
    pub(crate) fn given(self, row: usize) -> Cow<'a, [f64]> {
        match self {
            Self::Wide(rows) => rows.row(row).into(),
            _ => self.stored(row).1.iter().map(|&value| f64::from(value)).collect(),
        }
    }

    /// The distance between the given values of one of these dense rows and of one of the `others`.
    #[inline]
    pub(crate) fn given_distance(self, row: u32, others: RowsView<'_>, other: u32) -> f64 {
        distance(&self.given(row as usize), &others.given(other as usize))
    }
}

/// A point among the rows of a table.
#[derive(Debug)]
pub(crate) struct Offset(Vec<f64>);

impl Offset {
    pub(crate) fn of(rows: RowsView<'_>) -> Self {
        let sample = (0..rows.rows()).step_by(rows.rows().div_ceil(SAMPLE_ROWS).max(1));
        let sample = Vec::from_iter(sample.map(|row| rows.given(row)));
        let median = |column: usize| {
            let mut values = Vec::from_iter(sample.iter().map(|row| row[column]));
            values.sort_by(f64::total_cmp);
            // Subtracting less than half of the last step of f32 leaves every value in its range.
            values.get(values.len() / 2).copied().filter(|median| median.abs() < 1e30).unwrap_or(0.0)
        };
        Self((0..rows.dim()).map(median).collect())
    }

    /// Rounds the listed `rows` of a table after subtracting the offset.
    pub(crate) fn shift(
        &self,
        table: RowsView<'_>,
        rows: impl ExactSizeIterator<Item = usize>,
    ) -> Result<Shifted, KernelError> {
        let count = rows.len();
        let dim = self.0.len();
        let needed = 4 * (count * dim) as u64;
        if !fits_in_memory(needed) {
            let available = FreeMemory::now().own;
            return Err(KernelError::OverBudget { what: "the rows without their offset", needed, available });
        }

        let mut values = AlignedBuf::zeroed(count * dim);
        for (shifted, row) in values.chunks_exact_mut(dim).zip(rows) {
            for ((shifted, given), offset) in shifted.iter_mut().zip(&*table.given(row)).zip(&self.0) {
                *shifted = (given - offset) as f32;
            }
        }
        Ok(Shifted(DenseRows::new(values, count, dim)?))
    }

    pub(crate) fn shift_all(&self, table: RowsView<'_>) -> Result<Shifted, KernelError> {
        self.shift(table, 0..table.rows())
    }

    /// Shifted rows in the units of their table.
    pub(crate) fn restore(&self, rows: DenseView<'_>) -> Vec<f64> {
        let restored = |(&value, offset): (&f32, &f64)| f64::from(value) + offset;
        rows.iter().flat_map(|row| row.iter().zip(&self.0).map(restored)).collect()
    }
}

/// Rows minus an [`Offset`].
#[derive(Debug)]
pub(crate) struct Shifted(DenseRows);

impl Shifted {
    pub(crate) fn view(&self) -> DenseView<'_> {
        self.0.view()
    }

    /// Bounds by how much rounding changes the distance from a row to any other that is at most `distance` away.
    pub(crate) fn margin_of(&self, row: usize, distance: f64) -> f64 {
        let norm = self.view().row(row).iter().map(|&value| f64::from(value).powi(2)).sum::<f64>().sqrt();
        RELATIVE_ERROR * (2.0 * norm + distance.abs()) + ABSOLUTE_ERROR
    }

    /// The same for all rows.
    pub(crate) fn margin(&self, distance: f64) -> f64 {
        (0..self.view().rows()).map(|row| self.margin_of(row, distance)).fold(0.0, f64::max)
    }

    /// A threshold that the shifted rows meet whenever the given ones meet this one.
    pub(crate) fn widen(&self, threshold: Threshold) -> Result<Threshold, KernelError> {
        let limit = threshold.to_f64();
        as_threshold(limit + self.margin(limit))
    }

    /// A threshold that they meet only if the given ones meet this one.
    pub(crate) fn tighten(&self, threshold: Threshold) -> Result<Threshold, KernelError> {
        let limit = threshold.to_f64();
        as_threshold(limit - self.margin(limit))
    }
}

fn as_threshold(distance: f64) -> Result<Threshold, KernelError> {
    // A threshold is 0 or at least 1e-300.
    let distance = if distance.abs() < 1e-200 { 0.0 } else { distance.clamp(-1.0, MAX_DISTANCE) };
    format!("{distance:e}").parse()
}
