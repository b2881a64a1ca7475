//! Digests of clusters. Seeded results stay, so they must never change.

use tensor_kernels::{KMeans, Kernels, LocalKMeansOptions, Metric};
use tensor_tests::every_backend_and_portable;

use super::{DIM, fit, kernels, options, own_labels};
use crate::approximate::tables::{Kind, Table, noise};
use crate::graph::digest;

fn digest_of(found: &KMeans) -> u64 {
    let centroids = found.codebook.centroids().iter().flat_map(|value| value.to_le_bytes());
    let labels = found.assignments.iter().flat_map(|label| label.to_le_bytes());
    digest(&Vec::from_iter(centroids.chain(labels).chain(found.inertia.to_le_bytes())))
}

fn assert_everywhere(expected: u64, train: impl Fn(&Kernels) -> KMeans) {
    for kernels in every_backend_and_portable().unwrap() {
        assert_eq!(digest_of(&train(kernels)), expected, "{kernels:?}");
    }
}

#[test]
fn a_sampled_tree_with_outliers() {
    let table = Kind::FarRows.table(2_000, DIM);
    assert_everywhere(18_271_807_855_584_197_466, |kernels| {
        fit(kernels, table.view(), &options(40, Metric::L2), LocalKMeansOptions::default())
    });
}

#[test]
fn weights_and_the_cosine() {
    let table = Kind::ZeroRows.table(1_000, 130);
    let weights = Vec::from_iter((0..1_000).map(|row| (noise(row, 200) + 0.9).max(0.0)));
    let mut options = options(70, Metric::Cosine);
    options.weights = Some(&weights);
    assert_everywhere(2_715_605_204_150_727_129, |kernels| {
        fit(kernels, table.view(), &options, own_labels())
    });
}

#[test]
fn a_full_round() {
    // Rows with a few values each, like those of short texts, have near centroids in many directions.
    let value = |row, column| if noise(row, column).abs() > 0.95 { noise(row, column) } else { 0.0 };
    let table = Table::from_fn(4_000, 64, value);
    let mut options = options(1_000, Metric::L2);
    options.max_iterations = 6;
    let train = |kernels: &Kernels| fit(kernels, table.view(), &options, own_labels());

    let mut without = own_labels();
    without.full_round = false;
    assert!(train(&kernels()).inertia < fit(&kernels(), table.view(), &options, without).inertia);
    assert_everywhere(1_899_028_941_475_051_074, train);
}

#[test]
fn a_codebook_with_regions() {
    let table = Kind::Ordinary.table(9_000, 32);
    let mut options = options(4_100, Metric::L2);
    options.max_iterations = 1;
    assert_everywhere(8_344_867_023_237_447_400, |kernels| {
        fit(kernels, table.view(), &options, own_labels())
    });
}
