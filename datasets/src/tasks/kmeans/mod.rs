//! The task of clustering: k-means by Lloyd's method or by the local one.

mod distances;
mod given;

use tensor_kernels::clustering::LloydReason;
use tensor_kernels::{
    KMeans, KMeansFitOptions, KMeansRows, KernelError, Kernels, LocalKMeansOptions, RunInfo,
};

pub use self::given::{GivenClustering, kmeans_as_given};
use super::task::with_memory_budget;

/// The tolerance of a call that names none.
pub const DEFAULT_KMEANS_TOLERANCE: f64 = 1e-4;
/// With fewer multiply-adds in a round, Lloyd's method converges within about half a second.
const MIN_LOCAL_ROUND: usize = 1_000_000_000;

/// Whether a call takes the local method if it names no method, no start and no tolerance. Only the shape counts, so the
/// choice is the same on every machine. Rows that do not suit that method still get Lloyd's.
#[must_use]
pub const fn prefers_local_kmeans(rows: usize, dim: usize, k: usize, max_rounds: usize) -> bool {
    max_rounds > 0 && rows.saturating_mul(dim).saturating_mul(k) >= MIN_LOCAL_ROUND
}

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
