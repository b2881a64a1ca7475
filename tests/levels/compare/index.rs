//! Approximate search: an index is trained and searched at each level.

use tensor_kernels::{Index, Metric, Query, TrainMethod, TrainOptions};

use crate::case::{Case, Shape};
use crate::values::Values;

const K: usize = 5;

fn compare_index(method: TrainMethod, metric: Metric, dim: usize) {
    let case = Case::new(1, Values::DecayingColumns, Shape { rows: 1_030, queries: 100, dim });
    let ids = Vec::from_iter(0..case.shape.rows as u64);
    let query = Query::new(metric).top(K).with_recall(0.8);

    let mut options = TrainOptions::new(metric).by(method);
    options.queries = Some(case.queries());
    options.max_k = K;

    case.compare(|kernels| {
        let mut index = Index::new(dim).unwrap();
        index.add(&ids, case.rows()).unwrap();
        index.train(kernels, &options).unwrap();
        assert!(index.remove(7));

        [1, 3, 17, case.shape.queries].map(|count| {
            let found = index.query(kernels, case.first_queries(count), &query).unwrap().value;
            assert!(!found.probing.unwrap().is_exact, "the search must use what was trained");
            (found.nearest, found.probing)
        })
    });
}

#[test]
fn graph_of_one_block() {
    compare_index(TrainMethod::Graph, Metric::L2, 20);
}

#[test]
fn graph_of_three_blocks() {
    compare_index(TrainMethod::Graph, Metric::Cosine, 150);
}

#[test]
fn lists() {
    compare_index(TrainMethod::Lists, Metric::L2, 65);
}
