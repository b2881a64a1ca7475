//! One call of k-means: chooses the rows that take part, prepares them for the level, and trains or labels them.

use std::ops::Range;

use super::offload::{Offload, either};
use super::predict::{Hints, Predictor};
use super::sparse::{SparsePoints, SparsePredictor};
use super::{
    DensePoints, FloatPoints, KMeans, KMeansFitOptions, KMeansInit, KMeansPrediction, KMeansRows, PointRows,
    fit, for_metric, memory, random_rows, simd,
};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::types::{Cancellation, Codebook, DenseView, KernelError, Metric, SearchRows, SparseBatch};

/// Dense rows that a prediction prepares at a time if there is no SIMD level, which bounds its copies.
const BATCH: usize = 1 << 16;
/// The most values of the centroids of sparse rows: 2 GiB. A small sparse matrix can have any dimension.
const MAX_CENTROID_VALUES: usize = 1 << 29;
/// Rows of the sample of [`KMeansInit::Sampled`] for each centroid.
const SAMPLE_PER_CENTROID: usize = 16;

/// The checked inputs of one call.
pub(crate) struct KMeansJob<'a> {
    level: CpuLevel,
    cancellation: &'a Cancellation,
    rows: KMeansRows<'a>,
    metric: Metric,
    /// The caller's centroids; empty if there are none.
    centroids: Vec<f32>,
    offload: Option<&'a dyn Offload>,
}

impl<'a> KMeansJob<'a> {
    pub(crate) fn new(
        level: CpuLevel,
        cancellation: &'a Cancellation,
        rows: KMeansRows<'a>,
        metric: Metric,
        centroids: Option<DenseView<'_>>,
    ) -> Result<Self, KernelError> {
        if metric == Metric::Dot {
            return Err(KernelError::UnsupportedMetric { operation: "kmeans", got: metric });
        }
        if rows.dim() == 0 {
            return Err(KernelError::ZeroDimension);
        }

        let centroids = match centroids {
            Some(given) if given.dim() != rows.dim() => {
                return Err(KernelError::DimensionMismatch { got: rows.dim(), expected: given.dim() });
            }
            Some(given) => for_metric(given, metric)?,
            None => Vec::new(),
        };
        Ok(Self { level, cancellation, rows, metric, centroids, offload: None })
    }

    /// Lets an accelerator label dense rows.
    pub(crate) fn offering_to(self, offload: &'a dyn Offload) -> Self {
        Self { offload: Some(offload), ..self }
    }

    /// Has `train` cluster the rows with a weight and a direction, then assigns the others.
    pub(crate) fn fit<E: From<KernelError>>(
        self,
        options: &KMeansFitOptions<'_>,
        train: impl FnOnce(&Self, &[usize], &KMeansFitOptions<'_>) -> Result<KMeans, E>,
    ) -> Result<KMeans, E> {
        let all = 0..self.rows.rows();
        let weight = |row: usize| options.weights.map_or(1.0, |weights| weights[row]);
        let is_zero = self.rows.without_direction(self.metric);
        let kept = self.training_rows(options, &is_zero)?;

        // Equal weights give the clusters of no weights.
        let common_weight = kept.first().map_or(1.0, |&row| weight(row));
        let weights_differ = kept.iter().any(|&row| weight(row).to_bits() != common_weight.to_bits());
        let weights: Option<Vec<f32>> =
            if weights_differ { Some(kept.iter().map(|&row| weight(row)).collect()) } else { None };

        let options = KMeansFitOptions { weights: weights.as_deref(), ..*options };
        let mut trained = train(&self, &kept, &options)?;
        if !weights_differ {
            trained.inertia *= f64::from(common_weight);
        }

        // Rows that took no part still get a label, and a zero row is at distance 1 from its centroid.
        if kept.len() < all.len() && !trained.codebook.is_empty() {
            trained.inertia += all.filter(|&row| is_zero[row]).map(|row| f64::from(weight(row))).sum::<f64>();
            let centroids = trained.codebook.centroids().to_vec();
            trained.assignments = Self { centroids, ..self }.labels()?;
        }
        Ok(trained)
    }

    /// The rows that have a weight and a direction. Refuses a training on them that exceeds a limit or the budget.
    fn training_rows(
        &self,
        options: &KMeansFitOptions<'_>,
        is_zero: &[bool],
    ) -> Result<Vec<usize>, KernelError> {
        let has_weight = |row: usize| options.weights.is_none_or(|weights| weights[row] > 0.0);
        let mut kept = Vec::with_capacity(self.rows.rows());
        kept.extend((0..self.rows.rows()).filter(|&row| has_weight(row) && !is_zero[row]));

        let got = options.k.min(kept.len()).saturating_mul(self.rows.dim());
        if matches!(self.rows, KMeansRows::Sparse(_)) && got > MAX_CENTROID_VALUES {
            let what = "values in the centroids of sparse rows (k × dimension)";
            return Err(KernelError::TooLarge { what, got, limit: MAX_CENTROID_VALUES });
        }

        let bytes = memory::least_bytes(Level::open(self.level), self.rows, &kept, options);
        self.cancellation.budget.require("k-means", bytes)?;
        Ok(kept)
    }

    /// The `k` first centroids by k-means++ on a sample; `None` if all rows must take part.
    pub(crate) fn seed_on_sample(
        &self,
        options: &KMeansFitOptions<'_>,
    ) -> Result<Option<Codebook>, KernelError> {
        let kept = self.training_rows(options, &self.rows.without_direction(self.metric))?;
        let size = options.k.saturating_mul(SAMPLE_PER_CENTROID);
        if size >= kept.len() {
            return Ok(None);
        }

        let weights: Option<Vec<f32>> =
            options.weights.map(|weights| kept.iter().map(|&row| weights[row]).collect());
        let drawn = random_rows(kept.len(), weights.as_deref(), size, options.seed);
        let mut sample: Vec<usize> = drawn.into_iter().map(|at| kept[at]).collect();
        sample.sort_unstable();

        let seeding = KMeansFitOptions {
            init: KMeansInit::PlusPlus,
            max_iterations: 0,
            tolerance: 0.0,
            weights: None,
            ..*options
        };
        let book = self.train(&sample, &seeding)?.codebook;
        // The sample may have fewer than `k` distinct rows.
        if book.len() == options.k { Ok(Some(book)) } else { Ok(None) }
    }

    /// Clusters the rows `kept` on the CPU.
    pub(crate) fn train(
        &self,
        kept: &[usize],
        options: &KMeansFitOptions<'_>,
    ) -> Result<KMeans, KernelError> {
        let dim = self.rows.dim();
        match self.rows {
            KMeansRows::Dense(rows) => self.with_points(rows, kept, options.weights, |points| {
                fit(points, dim, options, &self.centroids)
            }),
            KMeansRows::Sparse(rows) => {
                let points = SparsePoints::new(
                    self.level,
                    rows,
                    kept,
                    self.metric,
                    options.weights,
                    self.cancellation,
                );
                fit(&points, dim, options, &self.centroids)
            }
        }
    }

    /// The nearest centroid of each row.
    pub(crate) fn labels(&self) -> Result<Vec<u32>, KernelError> {
        let mut labels = match (self.rows, Level::open(self.level)) {
            (KMeansRows::Dense(rows), Some(level)) => {
                let rows = self.predictor(rows);
                either(self.offload, rows.shape(), |search| rows.labels_by(search), || rows.labels(level))
            }
            (KMeansRows::Dense(rows), None) => self.label_batches(rows)?,
            (KMeansRows::Sparse(rows), _) => self.sparse_predictor(rows).labels(),
        };
        self.cancellation.check()?;

        for row in self.zero_rows() {
            labels[row] = 0;
        }
        Ok(labels)
    }

    fn label_batches(&self, rows: SearchRows<'_>) -> Result<Vec<u32>, KernelError> {
        let mut labels = Vec::with_capacity(self.rows.rows());
        for batch in self.batches().map(Vec::from_iter) {
            labels.extend(self.with_points(rows, &batch, None, |points| Ok(points.assign(&self.centroids)))?);
            self.cancellation.check()?;
            self.cancellation.advance(batch.len() as u64);
        }
        Ok(labels)
    }

    fn predictor(&self, rows: SearchRows<'a>) -> Predictor<'_> {
        Predictor {
            rows: PointRows::new(Level::open(self.level), rows).for_metric(self.metric),
            centroids: rows.view_of(&self.centroids),
            cancellation: self.cancellation,
        }
    }

    fn sparse_predictor(&self, rows: &'a SparseBatch<'a>) -> SparsePredictor<'_> {
        let Self { level, metric, cancellation, .. } = *self;
        SparsePredictor { level, rows, metric, centroids: &self.centroids, cancellation }
    }

    /// The rows without a direction. They tie with all unit vectors, and the rounding of those must not decide.
    fn zero_rows(&self) -> impl Iterator<Item = usize> {
        let is_zero =
            if self.metric == Metric::Cosine { self.rows.without_direction(self.metric) } else { Vec::new() };
        is_zero.into_iter().enumerate().filter_map(|(row, is_zero)| is_zero.then_some(row))
    }

    /// The nearest centroid of each row, and their squared distance.
    pub(crate) fn predict(&self) -> Result<KMeansPrediction, KernelError> {
        self.predict_with(None)
    }

    /// The bytes of [`predict`](Self::predict), sooner if most `hints` are right.
    pub(crate) fn predict_from(&self, hints: Hints<'_>) -> Result<KMeansPrediction, KernelError> {
        self.predict_with(Some(hints))
    }

    fn predict_with(&self, hints: Option<Hints<'_>>) -> Result<KMeansPrediction, KernelError> {
        let mut found = match (self.rows, Level::open(self.level)) {
            (KMeansRows::Dense(rows), Some(level)) => {
                let rows = self.predictor(rows);
                either(
                    self.offload,
                    rows.shape(),
                    |search| rows.predict_by(level, search),
                    || rows.predict(level, hints),
                )
            }
            (KMeansRows::Dense(rows), None) => self.predict_batches(rows)?,
            (KMeansRows::Sparse(rows), _) => self.sparse_predictor(rows).predict(),
        };
        self.cancellation.check()?;

        for row in self.zero_rows() {
            found.assignments[row] = 0;
            found.squared_distances[row] = 1.0;
        }
        Ok(found)
    }

    fn predict_batches(&self, rows: SearchRows<'_>) -> Result<KMeansPrediction, KernelError> {
        let mut found = KMeansPrediction { assignments: Vec::new(), squared_distances: Vec::new() };
        for batch in self.batches().map(Vec::from_iter) {
            self.with_points(rows, &batch, None, |points| {
                let assignments = points.assign(&self.centroids);
                self.cancellation.check()?;
                found.squared_distances.extend(points.deviations(&self.centroids, &assignments));
                found.assignments.extend(assignments);
                Ok(())
            })?;
            self.cancellation.advance(batch.len() as u64);
        }
        Ok(found)
    }

    /// Writes the distance of each row from each centroid, row-major.
    pub(crate) fn transform(&self, out: &mut [f64]) -> Result<(), KernelError> {
        match self.rows {
            KMeansRows::Dense(rows) => self.predictor(rows).transform(out),
            KMeansRows::Sparse(rows) => self.sparse_predictor(rows).transform(out),
        }
        self.cancellation.check()
    }

    fn batches(&self) -> impl Iterator<Item = Range<usize>> {
        let rows = self.rows.rows();
        (0..rows).step_by(BATCH).map(move |first| first..rows.min(first + BATCH))
    }

    /// Calls `work` with the rows `kept`, which ascend, prepared for the engine.
    fn with_points<T>(
        &self,
        rows: SearchRows<'_>,
        kept: &[usize],
        weights: Option<&[f32]>,
        work: impl FnOnce(&FloatPoints<'_>) -> Result<T, KernelError>,
    ) -> Result<T, KernelError> {
        let rows = PointRows::listed(Level::open(self.level), rows, kept);
        let points = DensePoints::new(rows, self.metric)?.weighted(weights).covering(&self.centroids);
        work(&*simd::points(self.level, points, self.cancellation))
    }
}
