//! Rows from f64 values, which are rounded to f32 once.

use super::dense_view::checked_len;
use crate::platform::aligned::AlignedBuf;
use crate::types::{DenseRows, KernelError, SparseBatch};

impl DenseRows {
    /// Copies `rows × dim` row-major f64 values, each rounded to the nearest f32, ties to even.
    ///
    /// That changes a value by at most 2⁻²⁴ of itself, or by 2⁻¹⁵⁰ if it is below 2⁻¹²⁶. Operations are exact on the
    /// rounded values, so rows that differ only in f64 tie, and a score that near a threshold may change sides.
    ///
    /// ```
    /// let rows = tensor_kernels::DenseRows::from_f64(&[0.1, 1e-60], 1, 2)?;
    /// assert_eq!(rows.view().row(0), [0.1f32, 0.0]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// A value beyond the range of f32, and whatever [`new`](Self::new) refuses.
    pub fn from_f64(values: &[f64], rows: usize, dim: usize) -> Result<Self, KernelError> {
        Self::rounded(values.iter().copied(), rows, dim)
    }

    pub(in crate::types) fn rounded(
        values: impl ExactSizeIterator<Item = f64>,
        rows: usize,
        dim: usize,
    ) -> Result<Self, KernelError> {
        let got = values.len();
        let expected = checked_len(rows, dim, dim)?;
        if got != expected {
            return Err(KernelError::LengthMismatch { what: "data", got, expected });
        }

        let mut rounded = AlignedBuf::zeroed(got);
        for (out, (position, value)) in rounded.iter_mut().zip(values.enumerate()) {
            *out = round(position, value)?;
        }
        Self::new(rounded, rows, dim)
    }
}

impl SparseBatch<'_> {
    /// [`from_unsorted`](Self::from_unsorted) for f64 values, each rounded first as by [`DenseRows::from_f64`]. Those
    /// that round to zero are dropped.
    ///
    /// # Errors
    /// A value beyond the range of f32, and whatever `from_unsorted` refuses.
    pub fn from_f64(
        dim: u32,
        indptr: Vec<usize>,
        indices: Vec<u32>,
        values: &[f64],
    ) -> Result<SparseBatch<'static>, KernelError> {
        let rounded = values.iter().enumerate().map(|(position, &value)| round(position, value));
        let rounded = rounded.collect::<Result<_, _>>()?;
        Self::from_unsorted(dim, indptr, indices, rounded)
    }
}

fn round(position: usize, value: f64) -> Result<f32, KernelError> {
    match value as f32 {
        rounded if rounded.is_finite() => Ok(rounded),
        _ if value.is_finite() => Err(KernelError::BeyondF32 { position, got: value }),
        _ => Err(KernelError::NonFinite { position }),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn values_round_to_the_nearest_f32_and_ties_to_even() {
        let half_step = f64::from(f32::EPSILON) / 2.0;
        let rows = DenseRows::from_f64(&[1.0 + half_step, 1.0 + 3.0 * half_step], 1, 2).unwrap();
        assert_eq!(rows.view().row(0), [1.0, 1.0 + 2.0 * f32::EPSILON]);
        let batch = SparseBatch::from_f64(9, vec![0, 3], vec![7, 4, 2], &[0.1, 1e-60, -2.0]).unwrap();
        assert_eq!(batch.row(0), (&[2, 7][..], &[-2.0, 0.1][..]));
    }

    #[test]
    fn what_f32_cannot_hold_is_refused_with_its_position() {
        let refused = |value| DenseRows::from_f64(&[1.0, value], 2, 1).unwrap_err();
        assert_eq!(refused(-1e39), KernelError::BeyondF32 { position: 1, got: -1e39 });
        assert_eq!(refused(f64::NAN), KernelError::NonFinite { position: 1 });
        assert_matches!(DenseRows::from_f64(&[1.0], 1 << 30, 8), Err(KernelError::LengthMismatch { .. }));
    }
}
