//! The task of clustering: k-means by Lloyd's method or by the local one.

mod distances;
mod given;

use tensor_kernels::clustering::LloydReason;
use tensor_kernels::{
    KMeans, KMeansFitOptions, KMeansRows, KernelError, Kernels, LocalKMeansOptions, RunInfo,
};

pub use self::given::{GivenClustering, kmeans_as_given};
use super::task::with_memory_budget;

/// The result of [`kmeans`].
#[derive(Debug)]
pub struct Clustering {
    pub kmeans: KMeans,
    /// Why Lloyd's method ran in place of the local one.
    pub lloyd: Option<LloydReason>,
    pub info: RunInfo,
}

/// Clusters the rows: by the local method if there are options for it, and otherwise by Lloyd's.
pub fn kmeans(
    kernels: &Kernels,
    rows: KMeansRows<'_>,
    options: &KMeansFitOptions<'_>,
    local: Option<LocalKMeansOptions>,
) -> Result<Clustering, KernelError> {
    let kernels = with_memory_budget(kernels);
    match local {
        Some(local) => {
            let run = kernels.kmeans_local(rows, options, local)?;
            Ok(Clustering { kmeans: run.value.kmeans, lloyd: run.value.lloyd, info: run.info })
        }
        None => {
            let run = kernels.kmeans_fit(rows, options)?;
            Ok(Clustering { kmeans: run.value, lloyd: None, info: run.info })
        }
    }
}
