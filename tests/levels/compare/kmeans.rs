//! k-means and nearest centroids.

use tensor_kernels::{Codebook, KMeansCodesOptions, KMeansFitOptions, KMeansInit, KMeansRows, Metric};

use crate::case::{Case, Shape, seeds, to_bytes};

/// A zero centroid has no cosine.
fn metric(case: &mut Case) -> Metric {
    let is_zero = |row: &[f32]| row.iter().all(|&value| value == 0.0);
    if case.rows().iter().chain(case.queries().iter()).any(is_zero) {
        return Metric::L2;
    }
    case.random.choose(&[Metric::Cosine, Metric::L2])
}

#[test]
fn fitting_f32_rows() {
    for mut case in seeds().map(Case::from_seed) {
        let Shape { rows, queries, .. } = case.shape;
        let weights = Vec::from_iter((0..rows).map(|_| case.random.choose(&[0.5, 1.5, 3.5])));

        let mut options = KMeansFitOptions::new(queries.min(rows.div_ceil(2)));
        options.metric = metric(&mut case);
        options.init = case.random.choose(&[KMeansInit::PlusPlus, KMeansInit::Random]);
        options.weights = case.random.choose(&[None, None, Some(&weights[..])]);
        options.max_iterations = 4;
        options.seed = case.seed;

        case.compare(|kernels| {
            kernels.kmeans_fit(KMeansRows::Dense(case.rows().into()), &options).unwrap().value
        });
    }
}

#[test]
fn fitting_byte_rows() {
    for case in seeds().map(Case::from_seed) {
        let Shape { rows, queries, dim } = case.shape;
        let codes = Vec::from_iter(to_bytes(case.rows()).into_iter().map(|code| code.max(-i8::MAX)));
        let k = queries.min(rows.div_ceil(2));
        let options = KMeansCodesOptions { k, max_iterations: 2, seed: case.seed, exponent: 0, epoch: 1 };

        case.compare(|kernels| kernels.kmeans_codes(&codes, dim as u32, &options).unwrap().value);
    }
}

#[test]
fn nearest_centroids() {
    for mut case in seeds().map(Case::from_seed) {
        let Shape { queries, dim, .. } = case.shape;
        let metric = metric(&mut case);
        let centroids = case.queries().iter().flatten().copied().collect();
        let codebook = Codebook::new(metric, queries, dim, centroids).unwrap();

        case.compare(|kernels| {
            kernels.kmeans_predict(&codebook, KMeansRows::Dense(case.rows().into())).unwrap().value
        });
        case.compare(|kernels| kernels.quantize(&codebook, case.rows()).unwrap().value);
    }
}
