//! k-means on dense rows, sparse rows and integer codes, and the search for the nearest entry of a codebook.
//!
//! # Stages
//! 1. [`job`] selects the rows that take part. [`dense`] or [`sparse`] prepares them for the metric, and
//!    [`rows`] converts dense ones as they are read.
//! 2. [`mod@fit`] trains once for each run, and keeps the result with the least inertia. Integer codes have a single
//!    run, which starts in [`codes`].
//! 3. [`seeding`] or [`weighted_seeding`] chooses a run's first centroids by greedy k-means++, from the random numbers
//!    of [`draws`].
//! 4. [`lloyd`] moves centroids to their means and rows to their nearest centroids, until the run converges.
//!
//! With trained centroids, [`nearest`] labels rows, and [`predict`] and [`quantize`] also score them. [`residual`] and
//! [`stream`] build residuals and online k-means on that. An accelerator can label rows through [`offload`].
//!
//! [`local`] is another way to train, for large k. It shares none of these stages.
//!
//! # Methods
//! These stages see the rows only through [`Points`], which each backend implements. For dense rows, [`simd::points`]
//! chooses the implementation by the CPU level, and [`nearest::costs`] chooses between filters in f32 and in int8.
//!
//! # Exactness
//! The operations of [`Points`] are defined to the bit: the nearest centroid is that of the real numbers, with ties to
//! the lowest, and every sum has a stated order. [`mod@reference`] has them as plain loops. The fast code skips work
//! only where an error bound proves the same result, so a seed gives the same codebook on every CPU level and number of
//! threads.

mod clusters;
mod codes;
mod dense;
pub(crate) mod draws;
mod fit;
#[cfg(test)]
mod fit_tests;
mod job;
mod lloyd;
pub(crate) mod local;
pub(crate) mod memory;
pub(crate) mod nearest;
mod normalize;
pub(crate) mod offload;
mod options;
pub(crate) mod partitioned;
mod predict;
mod progress;
pub(crate) mod quantize;
pub(crate) mod reference;
pub(crate) mod residual;
mod rows;
#[cfg(test)]
mod rows_tests;
mod scores;
mod seeding;
pub(crate) mod simd;
mod sparse;
pub(crate) mod stream;
#[cfg(test)]
mod tests;
mod weighted_seeding;

pub(crate) use clusters::Clusters;
pub(crate) use codes::{CodePoints, nearest as nearest_code, squared_distance, train_codes};
pub use codes::{KMeansCodes, KMeansCodesOptions};
pub(crate) use dense::DensePoints;
pub(crate) use fit::{CentroidStorage, fit, random_rows};
pub(crate) use job::KMeansJob;
#[cfg(feature = "gpu")]
pub(crate) use lloyd::relabel;
pub(crate) use lloyd::{ExhaustiveRounds, Move, Rounds};
pub(crate) use normalize::for_metric;
pub use options::{KMeans, KMeansFitOptions, KMeansInit, KMeansOptions, KMeansPrediction, KMeansRows};
pub(crate) use rows::PointRows;
pub(crate) use seeding::{
    BLOCK, SeedDistances, Seeds, TASK, Weight, draw_rows, potential, potentials, seed_rows, trials,
};
pub(crate) use weighted_seeding::{draw_by_mass, float_seeds};

use crate::types::Cancellation;

/// Rows of f32 on any backend. They are dense unless `V` says otherwise.
pub(crate) type FloatPoints<'a, V = f32> = dyn Points<Value = V, Deviation = f64> + 'a;

/// Rows to be clustered, as the driver sees them. A list of centroids is row-major and not empty.
pub(crate) trait Points {
    /// An element of a list of centroids: one component, or a whole centroid if the rows are sparse.
    type Value: Clone + PartialEq;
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
        Box::new(ExhaustiveRounds::new(self, k))
    }

    /// The nearest centroid of each row, exactly; ties to the lowest.
    fn assign(&self, centroids: &[Self::Value]) -> Vec<u32>;

    /// Replaces the centroid of each `changed` cluster, which has members, by their mean.
    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [Self::Value]);

    /// Squared distance of each row from its centroid.
    fn deviations(&self, centroids: &[Self::Value], assignments: &[u32]) -> Vec<Self::Deviation>;
}
