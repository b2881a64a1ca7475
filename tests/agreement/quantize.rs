//! `quantize`: the same entries from every backend, on f32 codebooks and on integer ones.

use proptest::prelude::*;
use tensor_kernels::clustering::residual;
use tensor_kernels::{
    Codebook, CodebookLookup, ConsensusCodebook, DeltaBatch, DeltaVector, DenseView, KernelError, Metric,
    SparseVec, Wanted,
};
use tensor_tests::every_backend_and_portable;

proptest! {
    #[test]
    fn the_same_entries_and_the_nearest_ones(
        (dim, entries, rows) in (1usize..34).prop_flat_map(|dim| {
            let value = prop_oneof![-1f32..1.0, Just(0.5), Just(0.0)];
            (Just(dim), proptest::collection::vec(value.clone(), dim * 9), proptest::collection::vec(value, dim * 5))
        }),
    ) {
        let view = DenseView::new(&rows, 5, dim).unwrap();
        for metric in [Metric::L2, Metric::Cosine] {
            let book = Codebook::new(metric, 9, dim, entries.clone()).unwrap();
            let backends = every_backend_and_portable().unwrap();
            let expected = backends[0].quantize(&book, view).unwrap().value;
            for kernels in &backends[1..] {
                prop_assert_eq!(&kernels.quantize(&book, view).unwrap().value, &expected, "{:?}", kernels);
            }
            for (row, found) in expected.iter().enumerate() {
                let found = found.unwrap();
                if metric == Metric::L2 {
                    let rest = residual(&book, found.row as usize, view.row(row)).unwrap();
                    let length = rest.iter().map(|&x| f64::from(x) * f64::from(x)).sum::<f64>().sqrt();
                    prop_assert!((length - found.score).abs() <= 1e-5);
                }
            }
        }
    }

    #[test]
    fn one_lookup_has_the_entry_and_the_score_of_a_search(
        (dim, values) in (1usize..80, 1usize..80).prop_flat_map(|(dim, rows)| {
            let value = prop_oneof![-1f32..1.0, Just(0.5), Just(0.0)];
            (Just(dim), proptest::collection::vec(value, dim * rows))
        }),
        metric in prop_oneof![Just(Metric::L2), Just(Metric::Cosine), Just(Metric::Dot)],
        bad in prop_oneof![Just(f32::NAN), Just(f32::INFINITY)],
    ) {
        let (vector, entries) = values.split_at(dim);
        let book = Codebook::new(metric, entries.len() / dim, dim, entries.to_vec()).unwrap();
        for kernels in every_backend_and_portable().unwrap().iter() {
            let query = DenseView::new(vector, 1, dim).unwrap();
            let expected = kernels.search(book.view(), query, metric, Wanted::Top(1)).unwrap().value;
            let lookup = CodebookLookup::new(kernels, book.clone());
            prop_assert_eq!(lookup.nearest(vector, metric).unwrap(), expected[0].first().copied());
            let refused = lookup.nearest(&[&vector[1..], &[bad]].concat(), metric);
            prop_assert_eq!(refused, Err(KernelError::NonFinite { position: dim - 1 }));
            prop_assert!(lookup.nearest(&vector[1..], metric).is_err());
        }
    }

    #[test]
    fn the_same_integer_entries(
        (dim, codes, rows) in (1usize..34).prop_flat_map(|dim| (
            Just(dim),
            proptest::collection::vec(-127i8..=127, dim * 9),
            proptest::collection::vec(prop_oneof![Just(0f32), -2f32..2.0, Just(1e-9), Just(3e8)], dim * 5),
        )),
        exponent in -12i8..3,
    ) {
        let book = ConsensusCodebook::new(dim as u32, exponent, codes, 0).unwrap();
        let deltas: Vec<_> = rows
            .chunks(dim)
            .map(|row| DeltaVector::from_sparse(&SparseVec::from_dense(row).unwrap()).unwrap())
            .collect();
        let deltas = DeltaBatch::pack(dim as u32, &deltas).unwrap();
        for metric in [Metric::L2, Metric::Cosine] {
            let backends = every_backend_and_portable().unwrap();
            let expected = backends[0].quantize_deltas(&book, &deltas, metric).unwrap().value;
            for kernels in &backends[1..] {
                prop_assert_eq!(&kernels.quantize_deltas(&book, &deltas, metric).unwrap().value, &expected, "{:?}", kernels);
            }
        }
    }
}
