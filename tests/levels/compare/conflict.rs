//! Conflict classes, and the ledger's window of deltas.

use tensor_kernels::{
    ByteView, DeltaBatch, DeltaVector, DeltaWindow, DenseView, SparseBatch, Thresholds, ThresholdsBuilder,
    Vectors,
};

use crate::case::{Case, Shape, seeds, to_bytes, to_sparse};

/// Mostly without structural conflicts, which would hide the cosines of such dense rows.
fn thresholds(case: &mut Case) -> Thresholds {
    let structural = case.random.choose(&["1.0001", "1.0001", "0.5"]).parse().unwrap();
    ThresholdsBuilder { structural, ..ThresholdsBuilder::default() }.build().unwrap()
}

/// Without the rows whose values are too large for a delta.
fn to_deltas(rows: DenseView<'_>) -> Vec<DeltaVector> {
    to_sparse(rows).iter().filter_map(|row| DeltaVector::from_sparse(row).ok()).collect()
}

#[test]
fn classes_of_f32_rows_bytes_and_deltas() {
    for mut case in seeds().map(Case::from_seed) {
        let Shape { rows, dim, .. } = case.shape;
        let thresholds = thresholds(&mut case);
        let bytes = to_bytes(case.rows());
        let bytes = ByteView::new(&bytes, rows, dim).unwrap();
        let deltas = DeltaBatch::pack(dim as u32, &to_deltas(case.rows())).unwrap();

        case.compare(|kernels| kernels.cosine_classes(case.rows(), &thresholds).value.to_list());
        case.compare(|kernels| kernels.cosine_conflicts(bytes, &thresholds).value);
        case.compare(|kernels| kernels.cosine_conflicts(&deltas, &thresholds).value);
    }
}

#[test]
fn counts_of_sparse_rows() {
    for mut case in seeds().map(Case::from_seed) {
        let thresholds = thresholds(&mut case);
        let batch = SparseBatch::from_rows(case.shape.dim as u32, &to_sparse(case.rows())).unwrap();

        case.compare(|kernels| {
            kernels.conflict_counts(Vectors::Sparse(&batch), None, &thresholds).unwrap().value
        });
    }
}

#[test]
fn window() {
    for mut case in seeds().map(Case::from_seed) {
        let thresholds = thresholds(&mut case);
        let mut window = DeltaWindow::new(case.shape.dim as u32);
        let earlier = to_deltas(case.rows());
        for delta in &earlier {
            window.push(delta).unwrap();
        }
        let deltas = to_deltas(case.queries());
        let new = Vec::from_iter(deltas.iter().zip((0..earlier.len() as u64).cycle()));

        case.compare(|kernels| kernels.conflict_window(&window, &new, &thresholds).unwrap().value);
    }
}
