//! The largest allocations of k-means on dense rows, which the command and Python check against a container's limit.

use tensor_kernels::{KMeansFitOptions, KMeansRows, LloydReason, Metric, SearchRows};

/// What the local method holds for each row beside a byte for each value.
const LOCAL_ROW_BYTES: usize = 64;
/// Its list of the nearest others for each centroid, with the rest that does not grow with the columns.
const LOCAL_CENTROID_BYTES: usize = 1_400;
/// Lloyd's method copies shorter rows to f32 if it has to convert them, and keeps byte codes of longer ones.
const MIN_CODED_COLUMNS: usize = 32;
/// For less, the headroom of a memory check would refuse work that fits.
const MIN_CHECKED_BYTES: usize = 128 << 20;

/// What k-means holds beside labels and centroids: mostly the codes or a copy of the rows. It is 0 where the kernel's
/// own check is relied on.
#[must_use]
pub fn kmeans_working_bytes(
    rows: KMeansRows<'_>,
    options: &KMeansFitOptions<'_>,
    wants_local: bool,
) -> usize {
    let KMeansRows::Dense(dense) = rows else { return 0 };
    let is_converted = options.metric == Metric::Cosine || !matches!(dense, SearchRows::F32(_));
    let values = rows.rows() * rows.dim();

    let bytes = if wants_local && LloydReason::of_shape(rows, options).is_none() {
        values + rows.rows() * LOCAL_ROW_BYTES + options.k * LOCAL_CENTROID_BYTES
    } else if is_converted && rows.dim() < MIN_CODED_COLUMNS {
        values * size_of::<f32>()
    } else if is_converted && options.max_iterations > 0 {
        values
    } else {
        0
    };
    if bytes < MIN_CHECKED_BYTES { 0 } else { bytes }
}
