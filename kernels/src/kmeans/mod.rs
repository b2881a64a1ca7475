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
mod lloyd;
mod nearest;
mod options;
mod seeding;
mod sparse;
#[cfg(test)]
mod tests;

pub(crate) use codes::{CodePoints, nearest as nearest_code, squared_distance, train_codes};
pub use codes::{KMeansCodes, KMeansCodesOptions};
pub(crate) use dense::{DensePoints, for_metric, on_directions};
pub use dense::{KMeans, KMeansOptions};
pub(crate) use fit::{fit, random_rows};
pub(crate) use lloyd::Clusters;
pub(crate) use nearest::{nearest, quick_squared_distance};
pub use options::{KMeansFitOptions, KMeansInit, KMeansPrediction, KMeansRows};
#[cfg(feature = "gpu")]
pub(crate) use seeding::trials;
pub(crate) use seeding::{BLOCK, TASK, Weight, potential, potentials, seed_rows};
pub(crate) use sparse::SparsePoints;

use crate::types::Watch;

/// Rows of f32, dense or sparse, on any backend.
pub(crate) type FloatPoints<'a> = dyn Points<Value = f32, Weight = f32, Deviation = f64> + 'a;

/// Rows to be clustered, as the driver sees them. A list of centroids is row-major and not empty.
pub(crate) trait Points {
    /// One component of a row or centroid.
    type Value: Copy + PartialEq;
    /// The squared distance that seeding draws by.
    type Weight: Weight;
    /// The squared distance of a row from its own centroid, as reported.
    type Deviation: Copy + PartialOrd + Default;

    /// Number of rows.
    fn rows(&self) -> usize;

    /// Some rows as a list of centroids.
    fn gather(&self, rows: &[usize]) -> Vec<Self::Value>;

    /// The call's cancellation and progress. Once it is cancelled, operations return anything of the right shape.
    fn watch(&self) -> Watch {
        Watch::default()
    }

    /// The rows to begin with, as [`seed_rows`] chooses them by [`distances`](Self::distances).
    fn seeds(&self, k: usize, seed: u64) -> Vec<usize>
    where
        Self: Sized,
    {
        seed_rows(self, k, seed)
    }

    /// Squared distances of all rows from the rows `candidates`, in blocks of [`BLOCK`] rows: row `i` from
    /// `candidates[t]` is `out[(i / BLOCK · candidates.len() + t) · BLOCK + i % BLOCK]`. What lies behind the
    /// last row is left unspecified, and so is by how much a distance is not below `nearest` of its row.
    ///
    /// `sums` gets, for each [`TASK`] of rows and each candidate, their [`potentials`].
    fn distances(
        &self,
        candidates: &[usize],
        nearest: &[Self::Weight],
        out: &mut [Self::Weight],
        sums: &mut [<Self::Weight as Weight>::Sum],
    );

    /// [`distances`](Self::distances) for a caller that keeps only the candidate with the least total of `sums`. One
    /// that provably has a greater total may be given infinite sums and no distances.
    fn distances_of_best(
        &self,
        candidates: &[usize],
        nearest: &[Self::Weight],
        out: &mut [Self::Weight],
        sums: &mut [<Self::Weight as Weight>::Sum],
    ) {
        self.distances(candidates, nearest, out, sums);
    }

    /// The nearest centroid of each row, exactly; ties to the lowest.
    fn assign(&self, centroids: &[Self::Value]) -> Vec<u32>;

    /// The same, given the nearest centroid of each row before the `moved` ones did.
    fn reassign(&self, centroids: &[Self::Value], _moved: &[bool], _old: &[u32]) -> Vec<u32> {
        self.assign(centroids)
    }

    /// Replaces the centroid of each `changed` cluster, which has members, by their mean.
    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [Self::Value]);

    /// Squared distance of each row from its centroid.
    fn deviations(&self, centroids: &[Self::Value], assignments: &[u32]) -> Vec<Self::Deviation>;
}
