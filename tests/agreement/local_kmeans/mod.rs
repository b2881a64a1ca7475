//! The local method of k-means: its clusters are as good as the default's, and the same on every machine.

mod golden;
mod leading;
mod options;
mod quality;

use tensor_kernels::clustering::LocalKMeans;
use tensor_kernels::{KMeans, KMeansFitOptions, KMeansRows, Kernels, LocalKMeansOptions, Metric};

const DIM: usize = 35;

fn kernels() -> Kernels {
    Kernels::detect().unwrap()
}

fn options(k: usize, metric: Metric) -> KMeansFitOptions<'static> {
    let mut options = KMeansFitOptions::new(k);
    options.metric = metric;
    options
}

fn own_labels() -> LocalKMeansOptions {
    let mut local = LocalKMeansOptions::default();
    local.exact_labels = false;
    local
}

/// The clusters of either method.
fn attempt<'a>(rows: impl Into<KMeansRows<'a>>, options: &KMeansFitOptions<'_>) -> LocalKMeans {
    kernels().kmeans_local(rows.into(), options, LocalKMeansOptions::default()).unwrap().value
}

/// The clusters of the local method itself.
fn fit<'a>(
    kernels: &Kernels,
    rows: impl Into<KMeansRows<'a>>,
    options: &KMeansFitOptions<'_>,
    local: LocalKMeansOptions,
) -> KMeans {
    let found = kernels.kmeans_local(rows.into(), options, local).unwrap().value;
    assert_eq!(found.lloyd, None);
    found.kmeans
}
