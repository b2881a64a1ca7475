//! `cosine_classes`: identical classes on every backend, and an oracle that conflict rules on sparse rows confirm.

use proptest::prelude::*;
use tensor_datasets::generate::clustered_dense;
use tensor_kernels::{
    ByteView, ClassMatrix, CosineRows, DeltaBatch, DeltaVector, DenseView, Kernels, SparseBatch, SparseVec,
    Thresholds, ThresholdsBuilder,
};
use tensor_tests::every_backend;

/// Classes on every backend, as matrix and as list; all are equal, the matrix is returned.
fn agreed(rows: CosineRows<'_>, thresholds: &Thresholds) -> ClassMatrix {
    let backends = every_backend().unwrap();
    let expected = backends[0].cosine_classes(rows, thresholds).value;
    for kernels in backends {
        // Not `assert_eq`: nobody reads a list of all pairs.
        assert!(kernels.cosine_classes(rows, thresholds).value == expected, "{kernels:?}: classes");
        assert!(kernels.cosine_conflicts(rows, thresholds).value == expected.to_list(), "{kernels:?}: list");
    }
    expected
}

/// Rows of norm 10 whose cosines with the first axis are 1, 0.7 and 0.1: the last two are thresholds.
const ON_THRESHOLDS: [[f32; 4]; 3] = [[10.0, 0.0, 0.0, 0.0], [7.0, 7.0, 1.0, 1.0], [1.0, 9.0, 3.0, 3.0]];

/// Rows whose pairs often lie exactly on a threshold or one unit beside it, at magnitudes far apart, among them
/// outliers that leave one digit to all other components.
fn rows() -> impl Strategy<Value = (usize, Vec<f32>)> {
    let dim = prop_oneof![Just(1usize), Just(2), Just(31), Just(33), Just(128), 1usize..200];
    let value = prop_oneof![
        8 => prop_oneof![Just(0.0f32), Just(1.0), Just(-1.0), Just(3.0), Just(4.0), Just(7.0), Just(-9.0)],
        4 => -1.0f32..1.0,
        1 => prop_oneof![Just(1e4f32), Just(-1e4), Just(1f32.next_up()), Just(-0.0)],
    ];
    let scale =
        prop_oneof![8 => Just(1.0f32), 1 => Just(1e-30), 1 => Just(1e-44), 1 => Just(1e33), 1 => Just(0.0)];
    (dim, 0usize..70).prop_flat_map(move |(dim, rows)| {
        let row = (proptest::collection::vec(value.clone(), dim), scale.clone(), 0..9usize, any::<bool>());
        proptest::collection::vec(row, rows).prop_map(move |rows| {
            let row = |(mut row, scale, kind, is_beside): (Vec<f32>, f32, usize, bool)| {
                if let (Some(on), Some(start)) = (ON_THRESHOLDS.get(kind), row.first_chunk_mut()) {
                    *start = *on;
                    row[4..].fill(0.0);
                    row[0] = if is_beside { row[0].next_up() } else { row[0] };
                }
                row.into_iter().map(move |x| x * scale)
            };
            (dim, rows.into_iter().flat_map(row).collect())
        })
    })
}

/// The rows as deltas, if all are within their range.
fn deltas(values: &[f32], dim: usize) -> Option<DeltaBatch> {
    let rows: Vec<_> = values.chunks(dim).map(|row| SparseVec::from_dense(row).unwrap()).collect();
    let batch = SparseBatch::from_rows(dim as u32, &rows).unwrap();
    Kernels::scalar().unwrap().delta(&batch).ok().map(|run| run.value)
}

proptest! {
    #[test]
    #[ignore = "slow tier"]
    fn every_backend_finds_the_same_classes((dim, values) in rows()) {
        let view = DenseView::new(&values, values.len() / dim, dim).unwrap();
        let thresholds = Thresholds::default();
        let f32_classes = agreed(view.into(), &thresholds);
        // Values that deltas hold exactly have the same classes as deltas.
        let Some(deltas) = deltas(&values, dim) else { return Ok(()) };
        let delta_classes = agreed((&deltas).into(), &thresholds);
        let exact = deltas.to_sparse();
        let dense: Vec<f32> = (0..exact.rows()).flat_map(|row| {
            let mut dense = vec![0.0; dim];
            let (indices, values) = exact.row(row);
            for (&i, &v) in indices.iter().zip(values) {
                dense[i as usize] = v;
            }
            dense
        }).collect();
        let view = DenseView::new(&dense, exact.rows(), dim).unwrap();
        prop_assert_eq!(&agreed(view.into(), &thresholds), &delta_classes);
        prop_assert_eq!(f32_classes.rows(), delta_classes.rows());
    }

    #[test]
    #[ignore = "slow tier"]
    fn bytes_have_the_classes_of_the_same_f32_rows(
        dim in 1usize..150, codes in proptest::collection::vec(prop_oneof![any::<i8>(), -3i8..4], 0..6_000),
    ) {
        let rows = (codes.len() / dim).min(100);
        let codes = &codes[..rows * dim];
        let values: Vec<f32> = codes.iter().map(|&code| f32::from(code)).collect();
        let thresholds =
            ThresholdsBuilder { orthogonal: "0.05".parse().unwrap(), ..Default::default() }.build().unwrap();
        let of_bytes = agreed(ByteView::new(codes, rows, dim).unwrap().into(), &thresholds);
        let of_values = agreed(DenseView::new(&values, rows, dim).unwrap().into(), &thresholds);
        prop_assert_eq!(of_bytes, of_values);
    }
}

#[test]
fn cosines_exactly_on_a_threshold() {
    // cos = 7 / √100: exactly 0.7, and one code to either side.
    let rows = [[7i8, 1, 1, 7], [0, 0, 0, 1], [7, 1, 2, 7], [7, 1, 0, 7]].concat();
    let classes = agreed(ByteView::new(&rows, 4, 4).unwrap().into(), &Thresholds::default());
    let of = |row| classes.class_of(1, row).unwrap().name();
    assert_eq!([of(0), of(2), of(3)], ["conflicting", "low_conflict", "conflicting"]);
}

#[test]
fn rows_without_components_are_orthogonal() {
    let deltas = DeltaBatch::pack(0, [&DeltaVector::zero(0), &DeltaVector::zero(0)]).unwrap();
    let classes = agreed((&deltas).into(), &Thresholds::default());
    assert_eq!(classes.class_of(0, 1).unwrap().name(), "orthogonal");
}

#[test]
fn rows_with_hardly_an_entry_have_the_same_classes() {
    // Fewer than one component in 512 is used, so that no tiles are made; more rows than one task takes.
    let rows = 600u32;
    let indptr: Vec<usize> = (0..=rows as usize).map(|row| 2 * row).collect();
    let indices: Vec<u32> = (0..rows).flat_map(|row| [row % 7, 4_000 + row % 5]).collect();
    let values: Vec<f32> = (0..rows as u16).flat_map(|row| [f32::from(row % 11) - 5.5, 3.0]).collect();
    let batch = SparseBatch::view(5_000, &indptr, &indices, &values).unwrap();
    let deltas = Kernels::scalar().unwrap().delta(&batch).unwrap().value;
    let classes = agreed((&deltas).into(), &Thresholds::default());
    let of = |row| classes.class_of(0, row).unwrap().name();
    assert_eq!([of(1), of(5), of(35)], ["orthogonal", "low_conflict", "conflicting"]);
}

#[test]
fn nothing_of_a_longer_strip_is_left_behind_the_last_row() {
    // Lists are made in strips of 128 rows; every pair conflicts.
    for rows in [129, 150, 257, 290] {
        let codes = vec![1i8; rows * 2];
        agreed(ByteView::new(&codes, rows, 2).unwrap().into(), &Thresholds::default());
    }
}

#[test]
fn many_rows_and_wide_ones_are_cut_into_parts() {
    // More rows than are decided in one strip; more dimensions than panels fit a cache with.
    for (rows, dim) in [(1_300, 20), (70, 4_097)] {
        let rows = clustered_dense(rows, dim, 9, 0.5, 3).unwrap();
        agreed(rows.view().unwrap().into(), &Thresholds::default());
    }
}
