//! `dense_join`: the oracle's pairs and scores by every metric.

use tensor_datasets::generate::clustered_dense;
use tensor_kernels::{DensePairs, Kernels, Metric};
use tensor_tests::every_backend;

#[test]
fn every_backend_lists_the_same_pairs() {
    let rows = clustered_dense(100, 33, 5, 0.1, 1).unwrap();
    let (rows, oracle) = (rows.view().unwrap(), Kernels::scalar().unwrap());
    for metric in [Metric::Cosine, Metric::Dot, Metric::L2] {
        // The median score, so that some pairs lie right at the threshold.
        let mut scores = oracle.score_matrix(rows, rows, metric).unwrap().value;
        scores.sort_by(f64::total_cmp);
        let threshold = format!("{:.9}", scores[scores.len() / 2]).parse().unwrap();
        for pairs in [DensePairs::of(rows), DensePairs::between(rows, rows).unwrap()] {
            let expected = oracle.dense_join(pairs, metric, threshold).unwrap().value;
            assert!((2_000..5_100).contains(&expected.len()), "{} pairs", expected.len());
            for kernels in every_backend().unwrap() {
                let found = kernels.dense_join(pairs, metric, threshold).unwrap().value;
                assert_eq!(found, expected, "{kernels:?}, {metric}");
            }
        }
    }
}
