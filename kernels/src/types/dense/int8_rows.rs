//! Dense rows as int8 with one scale per row.

use crate::platform::aligned::AlignedBuf;
use crate::types::{ByteView, KernelError};

/// How a row is mapped to bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Int8Mode {
    /// `x ≈ code · scale`, scale = max|x| / 127, codes in −127..=127.
    Symmetric,
    /// `x ≈ offset + (code + 128) · scale`, offset = min x, scale = (max x − min x) / 255.
    MinMax,
}

/// The scale and offset of one row.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Int8Scale {
    /// The value of one code step; 0 for a row whose range is 0.
    pub scale: f32,
    /// The value of the least code in [`Int8Mode::MinMax`]; 0 in [`Int8Mode::Symmetric`].
    pub offset: f32,
}

/// `rows × dim` int8 codes and the scale of each row.
///
/// Every component comes back within max|x| / 254 (symmetric) or (max x − min x) / 510 (min–max) of
/// its row, plus one unit in the last place of the row's greatest magnitude: half a step, the rounding
/// of the scale to f32 (at most 2⁻²⁴ of half a step, or 2⁻¹⁵⁰ where the scale is denormal) and the
/// rounding of the value to f32 (half a unit). The relative error of a small component is not bounded.
#[derive(Debug, Clone, PartialEq)]
pub struct Int8Rows {
    mode: Int8Mode,
    dim: usize,
    codes: AlignedBuf<i8>,
    scales: Vec<Int8Scale>,
}

impl Int8Rows {
    /// Zero rows with zero scales: an output buffer for
    /// [`Kernels::int8_quantize_into`](crate::Kernels::int8_quantize_into).
    ///
    /// # Errors
    /// More than `u32::MAX` rows or components, or more codes than memory can address.
    pub fn zeroed(mode: Int8Mode, rows: usize, dim: usize) -> Result<Self, KernelError> {
        let limit = u32::MAX as usize;
        for (what, got) in [("rows", rows), ("dimension", dim)] {
            if got > limit {
                return Err(KernelError::TooLarge { what, got, limit });
            }
        }

        let limit = isize::MAX.unsigned_abs();
        match rows.checked_mul(dim) {
            Some(codes) if codes <= limit => Ok(Self::zeroed_like(mode, rows, dim)),
            _ => Err(KernelError::TooLarge { what: "rows × dimension", got: rows, limit: limit / dim }),
        }
    }

    /// The same for the shape of rows that exist.
    pub(crate) fn zeroed_like(mode: Int8Mode, rows: usize, dim: usize) -> Self {
        let codes = AlignedBuf::zeroed(rows * dim);
        Self { mode, dim, codes, scales: vec![Int8Scale { scale: 0.0, offset: 0.0 }; rows] }
    }

    /// Rows from their parts.
    ///
    /// # Errors
    /// Codes that do not fill `scales.len()` rows of `dim`; a scale or offset that is not finite; a negative
    /// scale, and in [`Int8Mode::Symmetric`] an offset that is not 0 or a code −128, as not canonical.
    pub fn new(
        mode: Int8Mode,
        dim: usize,
        codes: &[i8],
        scales: Vec<Int8Scale>,
    ) -> Result<Self, KernelError> {
        if Some(codes.len()) != scales.len().checked_mul(dim) {
            let expected = scales.len().saturating_mul(dim);
            return Err(KernelError::LengthMismatch { what: "codes", got: codes.len(), expected });
        }
        check_scales(mode, &scales)?;
        if mode == Int8Mode::Symmetric && codes.contains(&i8::MIN) {
            return Err(KernelError::NotCanonical { what: "a symmetric code is -128" });
        }

        let mut rows = Self { mode, dim, codes: AlignedBuf::zeroed(codes.len()), scales };
        rows.codes.copy_from_slice(codes);
        Ok(rows)
    }

    /// The rows that the codes stand for, as an input of kernels.
    ///
    /// # Errors
    /// A shape that [`ByteView::new`] refuses.
    pub fn view(&self) -> Result<ByteView<'_>, KernelError> {
        ByteView::quantized(self.mode, self.dim, &self.codes, &self.scales)
    }

    /// Codes and scales, for a kernel to fill.
    pub(crate) fn parts_mut(&mut self) -> (&mut [i8], &mut [Int8Scale]) {
        (&mut self.codes, &mut self.scales)
    }

    /// How rows are mapped to bytes.
    #[must_use]
    pub const fn mode(&self) -> Int8Mode {
        self.mode
    }

    /// Number of rows.
    #[must_use]
    pub const fn rows(&self) -> usize {
        self.scales.len()
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(&self) -> usize {
        self.dim
    }

    /// Codes of all rows, row-major.
    #[must_use]
    pub fn codes(&self) -> &[i8] {
        &self.codes
    }

    /// Scale and offset of each row.
    #[must_use]
    pub fn scales(&self) -> &[Int8Scale] {
        &self.scales
    }
}

/// Refuses scales that quantising in this mode cannot have given.
pub(in crate::types) fn check_scales(mode: Int8Mode, scales: &[Int8Scale]) -> Result<(), KernelError> {
    let is_finite = |row: &Int8Scale| row.scale.is_finite() & row.offset.is_finite();
    let allows_offsets = mode == Int8Mode::MinMax;
    // Without a branch, so that the loop is vectorised: a search of borrowed rows checks them at every call.
    let is_valid = |row| is_finite(row) & (row.scale >= 0.0) & (allows_offsets | (row.offset == 0.0));
    if scales.iter().fold(true, |all, row| all & is_valid(row)) {
        return Ok(());
    }

    if let Some(position) = scales.iter().position(|row| !is_finite(row)) {
        return Err(KernelError::NonFinite { position });
    }
    if scales.iter().any(|row| row.scale < 0.0) {
        return Err(KernelError::NotCanonical { what: "a scale is negative" });
    }
    Err(KernelError::NotCanonical { what: "a symmetric row has an offset" })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn memory_that_nobody_has_is_an_error() {
        for (rows, dim) in [(usize::MAX, 2), (2, usize::MAX), (u32::MAX as usize, u32::MAX as usize)] {
            assert_matches!(Int8Rows::zeroed(Int8Mode::MinMax, rows, dim), Err(KernelError::TooLarge { .. }));
        }
        assert_eq!(Int8Rows::zeroed(Int8Mode::MinMax, 3, 0).unwrap().dim(), 0);
    }
}
