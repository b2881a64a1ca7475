//! The inputs, options and results of k-means on f32 rows.

use crate::types::{Codebook, DenseView, HalfView, KernelError, Metric, SearchRows, SparseBatch};

/// Rows to cluster. Views and batches convert with `into()`.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum KMeansRows<'a> {
    /// Dense rows. Those not stored in f32 are widened as they are read, which is exact.
    Dense(SearchRows<'a>),
    /// Sparse rows, which are never expanded. The centroids are dense, and limited to 2²⁹ values in all.
    Sparse(&'a SparseBatch<'a>),
}

impl KMeansRows<'_> {
    /// Number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        match self {
            Self::Dense(rows) => rows.rows(),
            Self::Sparse(rows) => rows.rows(),
        }
    }

    /// Components of each row.
    #[must_use]
    pub const fn dim(&self) -> usize {
        match self {
            Self::Dense(rows) => rows.dim(),
            Self::Sparse(rows) => rows.dim() as usize,
        }
    }

    /// For each row, whether the metric needs a direction and the row has none.
    pub(crate) fn without_direction(&self, metric: Metric) -> Vec<bool> {
        if metric != Metric::Cosine {
            return vec![false; self.rows()];
        }
        let all = 0..self.rows();
        match self {
            Self::Dense(rows) => {
                all.map(|row| (0..rows.dim()).all(|column| rows.value(row, column) == 0.0)).collect()
            }
            Self::Sparse(rows) => all.map(|row| rows.row(row).0.is_empty()).collect(),
        }
    }
}

impl<'a> From<DenseView<'a>> for KMeansRows<'a> {
    fn from(rows: DenseView<'a>) -> Self {
        Self::Dense(rows.into())
    }
}

impl<'a> From<HalfView<'a>> for KMeansRows<'a> {
    fn from(rows: HalfView<'a>) -> Self {
        Self::Dense(rows.into())
    }
}

impl<'a> From<SearchRows<'a>> for KMeansRows<'a> {
    fn from(rows: SearchRows<'a>) -> Self {
        Self::Dense(rows)
    }
}

impl<'a> From<&'a SparseBatch<'_>> for KMeansRows<'a> {
    fn from(rows: &'a SparseBatch<'_>) -> Self {
        Self::Sparse(rows)
    }
}

/// Where the first centroids come from.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub enum KMeansInit<'a> {
    /// Greedy k-means++: rows far from those chosen so far are more likely.
    #[default]
    PlusPlus,
    /// `k` rows drawn without replacement, in proportion to their weights.
    Random,
    /// These `k` centroids. Each keeps its number, even if its cluster ends up empty.
    Given(DenseView<'a>),
    /// Greedy k-means++ among 16 `k` rows, drawn as for `Random`. Its cost does not grow with the number of rows. All
    /// rows take part where there are no more, or where the sample has fewer than `k` distinct ones.
    Sampled,
}

impl<'a> KMeansInit<'a> {
    /// The caller's centroids, if there are any.
    pub(crate) const fn centroids(self) -> Option<DenseView<'a>> {
        match self {
            Self::Given(centroids) => Some(centroids),
            Self::PlusPlus | Self::Random | Self::Sampled => None,
        }
    }
}

/// Options of [`Kernels::kmeans_fit`](crate::Kernels::kmeans_fit). Start from [`new`](Self::new) and set fields.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct KMeansFitOptions<'a> {
    /// Centroids wanted. Unless they are given, fewer are returned where fewer rows are distinct.
    pub k: usize,
    /// `L2` (the default) or `Cosine`, as in [`KMeansOptions::metric`].
    pub metric: Metric,
    /// Maximum number of iterations of each run; 300 by default. With 0 the first centroids are returned.
    pub max_iterations: usize,
    /// Seed of every random draw; 42 by default.
    pub seed: u64,
    /// The first centroids.
    pub init: KMeansInit<'a>,
    /// Runs from different first centroids, at least 1 (the default). The first run with the least inertia is
    /// returned. Given centroids are run once.
    pub runs: usize,
    /// A run also ends once an iteration moves the centroids by Σ ‖Δc‖² ≤ `tolerance` × the mean variance of the
    /// columns, like scikit-learn's `tol`. The variance is weighted, and taken around the centroid of all rows. With
    /// 0, the default, a run continues until no row changes its cluster.
    pub tolerance: f64,
    /// A finite weight ≥ 0 for each row, not all 0. It scales the row's share in means, draws and the inertia. A row
    /// of weight 0 takes no part in training, and is assigned afterwards.
    pub weights: Option<&'a [f32]>,
}

impl KMeansFitOptions<'_> {
    /// The defaults, for `k` centroids.
    #[must_use]
    pub fn new(k: usize) -> Self {
        Self {
            k,
            metric: Metric::L2,
            max_iterations: 300,
            seed: KMeansOptions::default().seed,
            init: KMeansInit::PlusPlus,
            runs: 1,
            tolerance: 0.0,
            weights: None,
        }
    }

    pub(crate) fn check(&self, rows: usize) -> Result<(), KernelError> {
        let invalid = |name, reason| Err(KernelError::InvalidKMeansInput { name, reason });
        if self.runs == 0 {
            return invalid("runs", "must be at least 1".into());
        }
        if !(0.0..f64::INFINITY).contains(&self.tolerance) {
            return invalid("tolerance", format!("must be finite and at least 0, got {}", self.tolerance));
        }
        if let KMeansInit::Given(centroids) = self.init
            && centroids.rows() != self.k
        {
            return invalid("centroids", format!("{} were given, but k is {}", centroids.rows(), self.k));
        }

        let Some(weights) = self.weights else { return Ok(()) };
        if weights.len() != rows {
            return Err(KernelError::LengthMismatch { what: "weights", got: weights.len(), expected: rows });
        }
        if let Some(row) = weights.iter().position(|weight| !(0.0..f32::INFINITY).contains(weight)) {
            return invalid(
                "weights",
                format!("must be finite and at least 0, but row {row} has {}", weights[row]),
            );
        }
        if rows > 0 && weights.iter().all(|&weight| weight == 0.0) {
            return invalid("weights", "all are zero".into());
        }
        Ok(())
    }
}

impl From<&KMeansOptions> for KMeansFitOptions<'_> {
    fn from(&KMeansOptions { k, max_iterations, seed, metric }: &KMeansOptions) -> Self {
        Self { metric, max_iterations, seed, ..Self::new(k) }
    }
}

/// The nearest centroid of each row.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct KMeansPrediction {
    /// As [`KMeans::assignments`](crate::KMeans::assignments).
    pub assignments: Vec<u32>,
    /// ‖x − c‖² of each row and its centroid: the terms of [`KMeans::inertia`](crate::KMeans::inertia).
    pub squared_distances: Vec<f64>,
}

/// Options of k-means. The default, 256 centroids by cosine, suits a codebook of a chain's state embeddings.
///
/// ```
/// use tensor_kernels::{DenseView, KMeansOptions, Kernels, Metric};
/// let rows = [0.0, 1.0, 10.0, 11.0, 0.5, 10.5]; // six rows of one component
/// let options = KMeansOptions { k: 2, metric: Metric::L2, ..KMeansOptions::default() };
/// let run = Kernels::detect()?.kmeans(DenseView::new(&rows, 6, 1)?, &options)?;
/// let id = |row: usize| run.value.assignments[row];
/// assert!(id(0) == id(1) && id(1) == id(4) && id(4) != id(2));
/// assert_eq!(run.value.codebook.centroid(id(2) as usize), Some(&[10.5][..]));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KMeansOptions {
    /// Centroids wanted. Fewer are returned where fewer rows are distinct; 0 gives an empty codebook.
    pub k: usize,
    /// Maximum number of iterations. With 0 the initial centroids are returned.
    pub max_iterations: usize,
    /// Seed of every random draw: the same seed and rows give the same bytes.
    pub seed: u64,
    /// `L2`: plain k-means. `Cosine`: spherical k-means, on rows and centroids of norm 1. A zero row has no direction:
    /// it moves no centroid and is equally near to all.
    pub metric: Metric,
}

impl Default for KMeansOptions {
    fn default() -> Self {
        Self { k: 256, max_iterations: 100, seed: 42, metric: Metric::Cosine }
    }
}

/// A trained codebook with its assignments and statistics.
#[derive(Debug, Clone, PartialEq)]
pub struct KMeans {
    /// The centroids.
    pub codebook: Codebook,
    /// The exact nearest centroid of each row, ties to the lowest; empty if the codebook is empty. For `Cosine`, rows
    /// and centroids are first normalised in f32. [`quantize`](crate::Kernels::quantize) uses the original rows, so it
    /// may pick another centroid when two cosines nearly tie.
    pub assignments: Vec<u32>,
    /// Number of iterations run.
    pub iterations: usize,
    /// Σ ‖x − c‖² over all rows and their centroids, summed in f64 in ascending dimension, then row. For
    /// `Cosine` x is the normalised row, and a row of zeros counts 1.
    pub inertia: f64,
    /// Whether the last iteration changed no assignment, repeated earlier centroids, or met the tolerance.
    pub converged: bool,
}
