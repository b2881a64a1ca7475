//! Rows from `ndarray` matrices (feature `ndarray`).

use ndarray::ArrayView2;

use crate::types::{DenseRows, DenseView, KernelError};

/// Borrows a matrix in standard (row-major, contiguous) layout.
impl<'a> TryFrom<ArrayView2<'a, f32>> for DenseView<'a> {
    type Error = KernelError;

    fn try_from(array: ArrayView2<'a, f32>) -> Result<Self, KernelError> {
        let values = array.to_slice().ok_or(KernelError::NotRowMajor)?;
        Self::new(values, array.nrows(), array.ncols())
    }
}

/// Copies a matrix of any layout. f64 values are rounded as by [`DenseRows::from_f64`].
impl<T: Copy + Into<f64>> TryFrom<ArrayView2<'_, T>> for DenseRows {
    type Error = KernelError;

    fn try_from(array: ArrayView2<'_, T>) -> Result<Self, KernelError> {
        Self::rounded(array.iter().map(|&value| value.into()), array.nrows(), array.ncols())
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn a_standard_layout_is_borrowed_and_any_other_can_be_copied() {
        let matrix = array![[1.0f32, 2.0, 3.0], [4.0, 5.0, 6.0]];
        assert_eq!(DenseView::try_from(matrix.view()).unwrap().row(1).as_ptr(), &raw const matrix[[1, 0]]);
        assert_eq!(DenseView::try_from(matrix.t()).unwrap_err(), KernelError::NotRowMajor);
        assert_eq!(DenseRows::try_from(matrix.t()).unwrap().view().row(2), [3.0, 6.0]);
        assert_eq!(DenseRows::try_from(array![[0.1f64]].view()).unwrap().view().row(0), [0.1f32]);
    }
}
