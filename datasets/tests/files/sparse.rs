//! Sparse matrices that are not canonical.

use proptest::prelude::*;
use tensor_datasets::files::{Rows, read};
use tensor_kernels::{KernelError, SparseBatch};

use crate::fixture;

#[test]
fn true_stored_twice_is_one() {
    let Rows::Sparse(rows) = read(&fixture("csr_bool.npz")).unwrap() else { panic!("sparse") };
    assert_eq!(rows, SparseBatch::view(2, &[0, 1], &[1], &[1.0]).unwrap());
}

#[test]
fn tidying_reports_positions_in_the_arrays_as_given() {
    let error = |indices: [u32; 3], values: [f32; 3]| {
        SparseBatch::from_unsorted(3, vec![0, 3], indices.into(), values.into()).unwrap_err()
    };
    assert_eq!(error([2, 3, 0], [1.0; 3]), KernelError::IndexOutOfBounds { position: 1, got: 3, dim: 3 });
    assert_eq!(error([2, 1, 0], [1.0, 1.0, f32::NAN]), KernelError::NonFinite { position: 2 });
    assert_eq!(error([2, 1, 1], [1.0, f32::MAX, f32::MAX]), KernelError::NonFinite { position: 1 });
    assert!(SparseBatch::from_unsorted(3, vec![0, 2], vec![0], vec![1.0]).is_err());
}

proptest! {
    #[test]
    fn tidying_equals_adding_into_a_dense_matrix(
        rows in proptest::collection::vec(proptest::collection::vec((0..6_u32, -2..3_i8), 0..12), 0..6),
    ) {
        let (mut indptr, mut dense) = (vec![0], vec![[0.0_f32; 6]; rows.len()]);
        for (row, entries) in rows.iter().enumerate() {
            indptr.push(indptr[row] + entries.len());
            entries.iter().for_each(|&(index, value)| dense[row][index as usize] += f32::from(value));
        }
        let (indices, values) = rows.iter().flatten().map(|&(index, value)| (index, f32::from(value))).unzip();
        let batch = SparseBatch::from_unsorted(6, indptr, indices, values).unwrap();
        prop_assert_eq!(batch.rows(), rows.len());
        for (row, dense) in dense.into_iter().enumerate() {
            let (indices, values): (Vec<u32>, Vec<f32>) = (0..).zip(dense).filter(|&(_, value)| value != 0.0).unzip();
            prop_assert_eq!(batch.row(row), (&*indices, &*values));
        }
    }
}
