//! An index of narrow rows answers as one of the same values in f32.

use std::assert_matches;

use super::*;
use crate::index::TypedIndex;
use crate::types::RowType;

const ROWS: usize = 4_500;
const NARROW: [RowType; 3] = [RowType::Float16, RowType::Int8, RowType::UInt8];

/// Whole numbers that the type can hold.
fn whole_rows(count: usize, seed: u64, row_type: RowType) -> Vec<f32> {
    let offset = if row_type == RowType::UInt8 { 128.0 } else { 0.0 };
    rows(count, seed).iter().map(|x| (1_000.0 * x).round() + offset).collect()
}

#[test]
fn searches_changes_and_files_give_the_answers_of_f32() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.index");
    let methods = [TrainMethod::Lists, TrainMethod::Graph, TrainMethod::Lists];

    for (row_type, method) in NARROW.into_iter().zip(methods) {
        let values = whole_rows(ROWS, 1, row_type);
        let later = whole_rows(100, 3, row_type);
        let later_ids = Vec::from_iter(4_450..4_550);
        let options = TrainOptions { max_k: 10, ..TrainOptions::new(Metric::L2).by(method) };

        let mut wide = index_of(&values);
        wide.train(best(), &options).unwrap();
        wide.upsert(&later_ids, view(&later)).unwrap();

        let mut narrow = TypedIndex::new(DIM, row_type).unwrap();
        narrow.add(&Vec::from_iter(0..ROWS as u64), view(&values)).unwrap();
        narrow.train(best(), &options).unwrap();
        narrow.upsert(&later_ids, view(&later)).unwrap();
        assert!((0..300).all(|id| wide.remove(3 * id) && narrow.remove(3 * id)));
        wide.refresh(best(), None).unwrap();
        narrow.refresh(best(), None).unwrap();

        narrow.save_prepared(best(), &path).unwrap();
        let reopened = TypedIndex::open(&path).unwrap();
        let widened = Index::open(&path).unwrap();
        let mapped = MappedIndex::open(&path).unwrap();
        assert_eq!([reopened.row_type(), mapped.row_type()], [row_type; 2]);
        assert_eq!((reopened.get(1).as_deref(), widened.get(1)), (wide.get(1), wide.get(1)));
        assert_eq!(mapped.widened_entry(0).unwrap(), Some((1, wide.get(1).unwrap().into())));
        assert_matches!(mapped.entry(0), Err(IndexError::NarrowRows { .. }));

        let queries = Vec::from_iter(whole_rows(20, 2, row_type).iter().map(|x| x + 0.3));
        let queries = view(&queries);
        let top = Query::new(Metric::L2).top(10);
        for query in [top, top.with_recall(0.9), Query::new(Metric::Cosine).top(3)] {
            let expected = wide.query(best(), queries, &query).unwrap().value.nearest;
            for found in [
                narrow.query(&KERNELS[0], queries, &query),
                reopened.query(best(), queries, &query),
                widened.query(best(), queries, &query),
                mapped.query(best(), queries, &query),
            ] {
                assert!(found.unwrap().value.nearest == expected, "{row_type}, {query:?}");
            }
        }
    }
}

#[test]
fn a_value_that_the_type_cannot_hold_is_refused_and_changes_nothing() {
    for (row_type, fit, unfit) in [
        (RowType::Float16, [-65_504.0, 65_504.0], &[65_520.0, -1e9][..]),
        (RowType::Int8, [-128.0, 127.0], &[128.0, -129.0, 0.5]),
        (RowType::UInt8, [0.0, 255.0], &[256.0, -1.0, 254.5]),
    ] {
        let mut index = TypedIndex::new(2, row_type).unwrap();
        index.add(&[1], DenseView::new(&fit, 1, 2).unwrap()).unwrap();

        for &value in unfit {
            let values = [0.0, 0.0, 1.0, value];
            let error = index.upsert(&[1, 2], DenseView::new(&values, 2, 2).unwrap()).unwrap_err();
            let expected = KernelError::NotStorable { row: 1, column: 1, got: value, row_type };
            assert_matches!(&error, IndexError::Input(cause) if *cause == expected);
        }
        assert_eq!((index.len(), index.get(1).as_deref()), (1, Some(&fit[..])));
    }
}
