//! Borrowed rows with one byte for each value: int8, uint8, or codes with a scale for each row.

use std::ops::Range;

use super::int8_mapping::{FusedMapping, Mapping};
use super::int8_rows::check_scales;
use crate::types::{Int8Mode, Int8Rows, Int8Scale, KernelError};

/// A borrowed `rows × dim` matrix of bytes, row-major: int8, [uint8](Self::unsigned) or [quantised](Self::quantized).
///
/// Kernels see the values that dequantising gives. A symmetric scale cancels in the cosine of a search or a join, so
/// there the codes are used as they are.
#[derive(Debug, Clone, Copy)]
pub struct ByteView<'a> {
    codes: &'a [i8],
    rows: usize,
    dim: usize,
    kind: ByteKind,
    /// Empty unless the rows are quantised.
    scales: &'a [Int8Scale],
    /// Whether a symmetric scale of 0 makes a row zero whose codes are not.
    has_erased_rows: bool,
}

/// What the bytes of a view stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ByteKind {
    Signed,
    Unsigned,
    Quantized(Int8Mode),
}

impl<'a> ByteView<'a> {
    /// A view of `rows × dim` int8 values.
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

    /// A view of `rows × dim` uint8 values.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn unsigned(values: &'a [u8], rows: usize, dim: usize) -> Result<Self, KernelError> {
        Self::new(bytemuck::cast_slice(values), rows, dim).map(Self::into_unsigned)
    }

    /// The same bytes as uint8 values.
    pub(in crate::types) const fn into_unsigned(self) -> Self {
        Self { kind: ByteKind::Unsigned, ..self }
    }

    /// A view of the rows that codes stand for, with a scale for each row. [`Int8Rows::view`] gives the same for rows
    /// that own their codes.
    ///
    /// # Errors
    /// As [`new`](Self::new); a scale or offset that is not finite, a negative scale, or an offset in
    /// [`Int8Mode::Symmetric`].
    pub fn quantized(
        mode: Int8Mode,
        dim: usize,
        codes: &'a [i8],
        scales: &'a [Int8Scale],
    ) -> Result<Self, KernelError> {
        let view = Self::new(codes, scales.len(), dim)?;
        check_scales(mode, scales)?;

        let is_erased = |row: usize| scales[row].scale == 0.0 && view.row(row).iter().any(|&code| code != 0);
        let has_erased_rows = mode == Int8Mode::Symmetric && (0..view.rows).any(is_erased);
        Ok(Self { kind: ByteKind::Quantized(mode), scales, has_erased_rows, ..view })
    }

    /// A view of the same kind and width on other rows, which are among those that this one was checked with.
    pub(in crate::types) fn with_rows<'r>(&self, codes: &'r [i8], scales: &'r [Int8Scale]) -> ByteView<'r> {
        let Self { dim, kind, has_erased_rows, .. } = *self;
        ByteView { codes, rows: codes.len() / dim.max(1), dim, kind, scales, has_erased_rows }
    }

    /// Codes whose length the caller has checked.
    pub(crate) fn from_checked(codes: &'a [i8], rows: usize, dim: usize) -> Self {
        debug_assert_eq!(codes.len(), rows * dim);
        Self { codes, rows, dim, kind: ByteKind::Signed, scales: &[], has_erased_rows: false }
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

    /// All codes, row-major. Those of uint8 values are their bits, so 255 is −1.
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

    /// The codes of symmetric rows without their scales, if they have the directions of the rows.
    #[doc(hidden)]
    #[must_use]
    pub fn symmetric_codes(&self) -> Option<Self> {
        let has_directions = self.kind == ByteKind::Quantized(Int8Mode::Symmetric) && !self.has_erased_rows;
        has_directions.then(|| Self::from_checked(self.codes, self.rows, self.dim))
    }

    pub(crate) const fn kind(&self) -> ByteKind {
        self.kind
    }

    pub(in crate::types) fn slice(&self, rows: Range<usize>) -> Self {
        let codes = &self.codes[rows.start * self.dim..rows.end * self.dim];
        self.with_rows(codes, self.scales.get(rows).unwrap_or_default())
    }

    /// The scale of a row, if the rows are quantised.
    #[inline(always)]
    pub(crate) fn scale(&self, row: usize) -> Option<Int8Scale> {
        self.scales.get(row).copied()
    }

    /// The mapping of a quantised row, if f32 computes it exactly.
    #[inline(always)]
    pub(crate) fn fused_mapping(&self, row: usize) -> Option<FusedMapping> {
        let ByteKind::Quantized(mode) = self.kind else { return None };
        Mapping::new(mode, self.scales[row]).fused()
    }

    /// Writes the values of some of a row's codes.
    #[inline(always)]
    pub(crate) fn widen(&self, row: usize, codes: &[i8], out: &mut [f32]) {
        let values = out.iter_mut().zip(codes);
        match self.kind {
            ByteKind::Signed => {
                for (out, &code) in values {
                    *out = code.into();
                }
            }
            ByteKind::Unsigned => {
                for (out, &code) in values {
                    *out = code.cast_unsigned().into();
                }
            }
            ByteKind::Quantized(Int8Mode::Symmetric) => {
                let scale = self.scales[row].scale;
                for (out, &code) in values {
                    *out = (f32::from(code) * scale).clamp(f32::MIN, f32::MAX);
                }
            }
            ByteKind::Quantized(Int8Mode::MinMax) => {
                let mapping = Mapping::new(Int8Mode::MinMax, self.scales[row]);
                for (out, &code) in values {
                    *out = mapping.value(code);
                }
            }
        }
    }

    /// Whether each row is a multiple of its int8 codes.
    pub(crate) const fn is_along_codes(&self) -> bool {
        matches!(self.kind, ByteKind::Signed | ByteKind::Quantized(Int8Mode::Symmetric))
    }

    /// Rows with the same directions: the bare codes, where those have them.
    pub(crate) const fn directions(self) -> Self {
        if self.is_along_codes() && !self.has_erased_rows {
            Self { kind: ByteKind::Signed, scales: &[], ..self }
        } else {
            self
        }
    }
}

impl<'a> TryFrom<&'a Int8Rows> for ByteView<'a> {
    type Error = KernelError;

    /// The codes and scales of rows under a symmetric scale.
    ///
    /// # Errors
    /// Rows with offsets ([`Int8Mode::MinMax`]): their codes point elsewhere than the values do. [`Int8Rows::view`]
    /// takes those too.
    fn try_from(rows: &'a Int8Rows) -> Result<Self, KernelError> {
        match rows.mode() {
            Int8Mode::Symmetric => rows.view(),
            Int8Mode::MinMax => Err(KernelError::NotCanonical { what: "codes with an offset" }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn refuses_wrong_shapes_and_codes_with_an_offset() {
        assert_matches!(
            ByteView::new(&[1; 5], 2, 3),
            Err(KernelError::LengthMismatch { got: 5, expected: 6, .. })
        );
        assert_matches!(ByteView::new(&[], 3, 0), Err(KernelError::ZeroDimension));
        assert_matches!(ByteView::new(&[], usize::MAX, 1), Err(KernelError::TooLarge { .. }));
        let limit = u32::MAX as usize;
        assert_matches!(ByteView::new(&[], limit, limit), Err(KernelError::LengthMismatch { .. }));
        let scales = vec![Int8Scale { scale: 1.0, offset: 2.0 }];
        let rows = Int8Rows::new(Int8Mode::MinMax, 2, &[3, 4], scales).unwrap();
        assert_matches!(ByteView::try_from(&rows), Err(KernelError::NotCanonical { .. }));
        let scales = vec![Int8Scale { scale: 1.0, offset: 0.0 }];
        let rows = Int8Rows::new(Int8Mode::Symmetric, 2, &[3, 4], scales).unwrap();
        assert_eq!(ByteView::try_from(&rows).unwrap().row(0), [3, 4]);
    }
}
