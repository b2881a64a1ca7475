//! Borrowed int8 rows.

use super::{Int8Rows, Int8Scale, KernelError};

/// A borrowed `rows × dim` matrix of int8 values, row-major.
///
/// A view made from [`Int8Rows`] keeps each row's scale. A search by dot product or distance then sees the values that
/// dequantising gives. In a cosine the scale cancels, so the codes are used as they are.
#[derive(Debug, Clone, Copy)]
pub struct ByteView<'a> {
    codes: &'a [i8],
    rows: usize,
    dim: usize,
    scales: Option<&'a [Int8Scale]>,
    /// Whether a scale of 0 makes a row zero whose codes are not.
    has_erased_rows: bool,
}

impl<'a> ByteView<'a> {
    /// A view of `rows × dim` codes.
    ///
    /// # Errors
    /// `codes.len() != rows * dim`, a dimension of 0 with rows, more than `u32::MAX` rows or components.
    pub fn new(codes: &'a [i8], rows: usize, dim: usize) -> Result<Self, KernelError> {
        let limit = u32::MAX as usize;
        for (what, got) in [("rows", rows), ("dimension", dim)] {
            if got > limit {
                return Err(KernelError::TooLarge { what, got, limit });
            }
        }
        if rows > 0 && dim == 0 {
            return Err(KernelError::ZeroDimension);
        }

        // Both factors are below 2³².
        let expected = rows.saturating_mul(dim);
        if codes.len() != expected {
            return Err(KernelError::LengthMismatch { what: "codes", got: codes.len(), expected });
        }
        Ok(Self::from_checked(codes, rows, dim))
    }

    /// Codes whose length the caller has checked.
    pub(crate) fn from_checked(codes: &'a [i8], rows: usize, dim: usize) -> Self {
        debug_assert_eq!(codes.len(), rows * dim);
        Self { codes, rows, dim, scales: None, has_erased_rows: false }
    }

    /// Number of rows.
    #[must_use]
    pub const fn rows(&self) -> usize {
        self.rows
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(&self) -> usize {
        self.dim
    }

    /// All codes, row-major.
    #[must_use]
    pub const fn codes(&self) -> &'a [i8] {
        self.codes
    }

    /// The codes of row `row`.
    ///
    /// # Panics
    /// If `row >= rows()`.
    #[must_use]
    pub fn row(&self, row: usize) -> &'a [i8] {
        &self.codes[row * self.dim..][..self.dim]
    }

    pub(crate) const fn has_scales(&self) -> bool {
        self.scales.is_some()
    }

    /// The scale of a row, if the view has scales.
    pub(crate) fn scale(&self, row: usize) -> Option<f32> {
        self.scales.map(|scales| scales[row].scale)
    }

    /// Rows with the same directions: without scales, unless a scale of 0 changes a direction.
    pub(crate) const fn directions(self) -> Self {
        if self.has_erased_rows { self } else { Self { scales: None, ..self } }
    }
}

impl<'a> TryFrom<&'a Int8Rows> for ByteView<'a> {
    type Error = KernelError;

    /// The codes and scales of rows under a symmetric scale.
    ///
    /// # Errors
    /// Rows with offsets ([`Int8Mode::MinMax`](super::Int8Mode::MinMax)): their codes point elsewhere than
    /// the values do.
    fn try_from(rows: &'a Int8Rows) -> Result<Self, KernelError> {
        match rows.mode() {
            super::Int8Mode::Symmetric => {
                let view = Self::new(rows.codes(), rows.rows(), rows.dim())?;
                let scales = rows.scales();
                let is_erased =
                    |row: usize| scales[row].scale == 0.0 && view.row(row).iter().any(|&code| code != 0);
                Ok(Self { scales: Some(scales), has_erased_rows: (0..view.rows).any(is_erased), ..view })
            }
            super::Int8Mode::MinMax => Err(KernelError::NotCanonical { what: "codes with an offset" }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Int8Mode;

    #[test]
    fn refuses_wrong_shapes_and_codes_with_an_offset() {
        assert!(matches!(
            ByteView::new(&[1; 5], 2, 3),
            Err(KernelError::LengthMismatch { got: 5, expected: 6, .. })
        ));
        assert!(matches!(ByteView::new(&[], 3, 0), Err(KernelError::ZeroDimension)));
        assert!(matches!(ByteView::new(&[], usize::MAX, 1), Err(KernelError::TooLarge { .. })));
        let limit = u32::MAX as usize;
        assert!(matches!(ByteView::new(&[], limit, limit), Err(KernelError::LengthMismatch { .. })));
        let scales = vec![Int8Scale { scale: 1.0, offset: 2.0 }];
        let rows = Int8Rows::new(Int8Mode::MinMax, 2, &[3, 4], scales).unwrap();
        assert!(matches!(ByteView::try_from(&rows), Err(KernelError::NotCanonical { .. })));
        let scales = vec![Int8Scale { scale: 1.0, offset: 0.0 }];
        let rows = Int8Rows::new(Int8Mode::Symmetric, 2, &[3, 4], scales).unwrap();
        assert_eq!(ByteView::try_from(&rows).unwrap().row(0), [3, 4]);
    }
}
