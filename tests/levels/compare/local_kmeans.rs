//! The local method of k-means. Its codes decide the clusters, so each level must multiply them exactly.

use tensor_kernels::{KMeansFitOptions, LocalKMeansOptions, Metric};

use crate::case::{Case, Shape};
use crate::values::Values;

#[test]
fn clusters() {
    for (metric, dim) in [(Metric::L2, 33), (Metric::Cosine, 130)] {
        let case = Case::new(1, Values::Ordinary, Shape { rows: 300, queries: 0, dim });
        let mut options = KMeansFitOptions::new(70);
        options.metric = metric;
        options.max_iterations = 5;
        case.compare(|kernels| {
            let found = kernels
                .kmeans_local(case.rows().into(), &options, LocalKMeansOptions::default())
                .unwrap()
                .value;
            assert_eq!(found.lloyd, None);
            found
        });
    }
}
