//! Rows of bits, and pairs of sparse rows.

use tensor_kernels::{
    BitMetric, BitView, Pairs, Similarity, SparseBatch, SparseJoinMethod, SparseJoinOptions, Threshold,
};

use crate::case::{Case, Shape, seeds, to_bytes, to_sparse};
use crate::values::Values;

/// Each component of the case gives eight bits.
fn compare_bit_search(case: &Case) {
    let Shape { rows, queries, dim } = case.shape;
    let to_bits = |rows| Vec::from_iter(to_bytes(rows).into_iter().map(i8::cast_unsigned));
    let row_bits = to_bits(case.rows());
    let query_bits = to_bits(case.queries());
    let rows = BitView::new(&row_bits, rows, dim).unwrap();
    let queries = BitView::new(&query_bits, queries, dim).unwrap();

    for metric in [BitMetric::Hamming, BitMetric::Jaccard] {
        case.compare(|kernels| kernels.search_bits(rows, queries, metric, Some(5), None).unwrap().value);
    }
}

#[test]
fn bit_scan_of_1_to_17_queries() {
    for queries in 1..=17 {
        for dim in [8, 21, 32, 64, 96, 128, 257] {
            let shape = Shape { rows: 70 + queries, queries, dim };
            compare_bit_search(&Case::new(queries as u64, Values::Ordinary, shape));
        }
    }
}

#[test]
fn bit_search_of_random_shapes() {
    for case in seeds().map(Case::from_seed) {
        compare_bit_search(&case);
    }
}

#[test]
fn pairs_above_a_threshold() {
    let threshold = "0.8".parse().unwrap();
    for case in seeds().map(Case::from_seed) {
        let batch = SparseBatch::from_rows(case.shape.dim as u32, &to_sparse(case.rows())).unwrap();
        for similarity in [Similarity::Jaccard, Similarity::Cosine] {
            case.compare(|kernels| {
                kernels.all_pairs(&Pairs::of(&batch), similarity, threshold).unwrap().value
            });
        }
    }
}

/// In the first case, all rows are in each list, which fills more than the widest block.
#[test]
fn pairs_by_the_prefix_filter() {
    let threshold: Threshold = "0.9".parse().unwrap();
    let options =
        SparseJoinOptions::new(Similarity::Cosine, threshold).method(SparseJoinMethod::PrefixFilter);
    let long_lists = Case::new(1, Values::Ordinary, Shape { rows: 600, queries: 1, dim: 10 });
    for case in [long_lists].into_iter().chain(seeds().map(Case::from_seed)) {
        let batch = SparseBatch::from_rows(case.shape.dim as u32, &to_sparse(case.rows())).unwrap();
        case.compare(|kernels| kernels.sparse_join(&Pairs::of(&batch), &options).unwrap().value);
    }
}
