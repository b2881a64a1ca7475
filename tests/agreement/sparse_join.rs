//! `sparse_join`: the oracle's pairs and scores by either method.

use tensor_datasets::generate::bernoulli_sparse;
use tensor_kernels::{Kernels, Pairs, Similarity, SparseJoinMethod, SparseJoinOptions, Threshold};
use tensor_tests::every_backend;

#[test]
fn every_backend_and_method_lists_the_same_pairs() {
    let (left, right) =
        (bernoulli_sparse(150, 24, 0.2, 1).unwrap(), bernoulli_sparse(70, 24, 0.2, 2).unwrap());
    let (oracle, threshold) = (Kernels::scalar().unwrap(), "0.333333".parse::<Threshold>().unwrap());
    for pairs in [Pairs::of(&left), Pairs::between(&left, &right).unwrap()] {
        for similarity in [Similarity::Cosine, Similarity::Jaccard] {
            let options = SparseJoinOptions::new(similarity, threshold);
            let expected = oracle.sparse_join(&pairs, &options).unwrap().value;
            assert!(expected.len() > 100, "{} pairs", expected.len());
            for kernels in every_backend().unwrap() {
                for method in [SparseJoinMethod::Scan, SparseJoinMethod::PrefixFilter] {
                    let found = kernels.sparse_join(&pairs, &options.method(method)).unwrap().value;
                    assert_eq!(found, expected, "{kernels:?}, {similarity}, {method}");
                }
            }
        }
    }
}
