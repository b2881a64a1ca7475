//! A slice of floats that has not been validated yet.

use half::slice::HalfFloatSliceExt;
use half::{bf16, f16};

use super::dense_view::checked_len;
use crate::types::{DenseView, HalfKind, HalfView, KernelError, SearchRows};

/// Row-major values that may not all be finite, for [`Kernels::search_slice`](crate::Kernels::search_slice).
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum FloatSlice<'a> {
    /// f32 components.
    F32(&'a [f32]),
    /// f16 components.
    F16(&'a [f16]),
    /// bf16 components.
    Bf16(&'a [bf16]),
}

impl<'a> FloatSlice<'a> {
    /// `rows × dim` values, all of them checked.
    pub(crate) fn checked(self, rows: usize, dim: usize) -> Result<SearchRows<'a>, KernelError> {
        match self {
            Self::F32(values) => DenseView::new(values, rows, dim).map(Into::into),
            Self::F16(values) => HalfView::f16(values, rows, dim).map(Into::into),
            Self::Bf16(values) => HalfView::bf16(values, rows, dim).map(Into::into),
        }
    }

    /// The same with only the shape checked. Only code that expects values that are not finite may read the rows.
    pub(crate) fn shaped(self, rows: usize, dim: usize) -> Option<SearchRows<'a>> {
        let len = checked_len(rows, dim, dim).ok()?;
        let half = |kind, bits: &'a [u16]| {
            (bits.len() == len).then(|| HalfView::from_checked(kind, bits, rows, dim).into())
        };
        match self {
            Self::F32(values) => {
                (values.len() == len).then(|| DenseView::from_checked(values, rows, dim).into())
            }
            Self::F16(values) => half(HalfKind::F16, values.reinterpret_cast()),
            Self::Bf16(values) => half(HalfKind::Bf16, values.reinterpret_cast()),
        }
    }
}
