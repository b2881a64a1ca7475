//! k-means: greedy k-means++ seeding and Lloyd's iteration, on f32 rows and on integer codes.
//!
//! One driver serves every kind of rows on every backend. A backend supplies the operations of [`Points`];
//! whatever it does inside them, it returns the same bytes, so a seed gives the same codebook on every
//! instruction-set level and number of threads.

mod codes;
mod dense;
pub(crate) mod draws;
mod fit;
#[cfg(test)]
mod fit_tests;
mod job;
mod lloyd;
pub(crate) mod nearest;
mod options;
pub(crate) mod quantize;
pub(crate) mod reference;
pub(crate) mod residual;
mod scores;
mod seeding;
pub(crate) mod simd;
mod sparse;
pub(crate) mod stream;
#[cfg(test)]
mod tests;
mod weighted_seeding;

pub(crate) use codes::{CodePoints, nearest as nearest_code, squared_distance, train_codes};
pub use codes::{KMeansCodes, KMeansCodesOptions};
pub(crate) use dense::{DensePoints, copy_rows, for_metric, on_directions, require_memory};
pub use dense::{KMeans, KMeansOptions};
pub(crate) use fit::{fit, random_rows};
pub(crate) use job::{KMeansJob, with_view};
pub(crate) use lloyd::{Clusters, Move, Plain, Rounds};
pub use options::{KMeansFitOptions, KMeansInit, KMeansPrediction, KMeansRows};
pub(crate) use seeding::{
    BLOCK, SeedDistances, Seeds, TASK, Weight, draw_rows, potential, potentials, seed_rows, trials,
};
pub(crate) use weighted_seeding::{draw_by_mass, float_seeds};

use crate::types::Cancellation;

/// Rows of f32, dense or sparse, on any backend.
pub(crate) type FloatPoints<'a> = dyn Points<Value = f32, Deviation = f64> + 'a;

/// Rows to be clustered, as the driver sees them. A list of centroids is row-major and not empty.
pub(crate) trait Points {
    /// One component of a row or centroid.
    type Value: Copy + PartialEq;
    /// The squared distance of a row from its own centroid, as reported.
    type Deviation: Copy + PartialOrd + Default;

    /// Number of rows.
    fn rows(&self) -> usize;

    /// Some rows as a list of centroids.
    fn gather(&self, rows: &[usize]) -> Vec<Self::Value>;

    /// The call's cancellation and progress. Once it is cancelled, operations return anything of the right shape.
    fn cancellation(&self) -> Cancellation {
        Cancellation::default()
    }

    /// The memory that training `k` centroids takes beyond the driver's own, in bytes.
    fn working_bytes(&self, _k: usize) -> usize {
        0
    }

    /// The rows to begin with, as [`seed_rows`] or [`float_seeds`] chooses them.
    fn seeds(&self, k: usize, seed: u64) -> Seeds;

    /// The rounds of one run with `k` centroids. By default each one calls `update` and `assign`.
    fn rounds(&self, k: usize) -> Box<dyn Rounds<Self::Value> + '_> {
        Box::new(Plain::new(self, k))
    }

    /// The nearest centroid of each row, exactly; ties to the lowest.
    fn assign(&self, centroids: &[Self::Value]) -> Vec<u32>;

    /// Replaces the centroid of each `changed` cluster, which has members, by their mean.
    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [Self::Value]);

    /// Squared distance of each row from its centroid.
    fn deviations(&self, centroids: &[Self::Value], assignments: &[u32]) -> Vec<Self::Deviation>;
}
