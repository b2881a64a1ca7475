//! One call of k-means: chooses the rows that take part, prepares them for the level, and trains or labels them.

use std::ops::Range;

use rayon::prelude::*;

use super::sparse::SparsePoints;
use super::{
    DensePoints, FloatPoints, KMeans, KMeansFitOptions, KMeansInit, KMeansPrediction, KMeansRows, copy_rows,
    fit, for_metric, nearest, random_rows, simd,
};
use crate::exact::nearest::quick_squared_distance;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::types::{Cancellation, Codebook, DenseView, KernelError, Metric, SearchRows};

/// Rows that a prediction prepares at a time, which bounds its copies.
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
        Ok(Self { level, cancellation, rows, metric, centroids })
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
        let common = kept.first().map_or(1.0, |&row| weight(row));
        let differ = kept.iter().any(|&row| weight(row).to_bits() != common.to_bits());
        let weights: Option<Vec<f32>> = differ.then(|| kept.iter().map(|&row| weight(row)).collect());
        let options = KMeansFitOptions { weights: weights.as_deref(), ..*options };
        let mut trained = train(&self, &kept, &options)?;
        if !differ {
            trained.inertia *= f64::from(common);
        }
        if kept.len() < all.len() && !trained.codebook.is_empty() {
            trained.inertia += all.filter(|&row| is_zero[row]).map(|row| f64::from(weight(row))).sum::<f64>();
            let centroids = trained.codebook.centroids().to_vec();
            trained.assignments = Self { centroids, ..self }.labels(&trained.codebook)?;
        }
        Ok(trained)
    }

    /// The rows that have a weight and a direction, if their centroids are within the limit.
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
        Ok(Some(self.train(&sample, &seeding)?.codebook).filter(|book| book.len() == options.k))
    }

    /// Clusters the rows `kept` on the CPU.
    pub(crate) fn train(
        &self,
        kept: &[usize],
        options: &KMeansFitOptions<'_>,
    ) -> Result<KMeans, KernelError> {
        self.with_points(kept, options.weights, |points| {
            fit(points, self.rows.dim(), options, &self.centroids)
        })
    }

    /// The nearest of the job's centroids, which come from `book`.
    pub(crate) fn labels(&self, book: &Codebook) -> Result<Vec<u32>, KernelError> {
        let mut labels = Vec::with_capacity(self.rows.rows());
        for batch in self.batches() {
            labels.extend(match (self.rows, self.metric, Level::open(self.level)) {
                // These rows need no preparation, so they are read only once.
                (KMeansRows::Dense(SearchRows::F32(rows)), Metric::L2, Some(level)) => nearest::labels(
                    level,
                    Metric::L2,
                    book.view(),
                    rows.slice(batch.start, batch.len()),
                    self.cancellation,
                ),
                _ => self.with_points(&Vec::from_iter(batch.clone()), None, |points| {
                    Ok(points.assign(&self.centroids))
                })?,
            });
            self.cancellation.check()?;
            self.cancellation.advance(batch.len() as u64);
        }
        self.zero_rows().for_each(|row| labels[row] = 0);
        Ok(labels)
    }

    /// The rows without a direction. They tie with all unit vectors, and the rounding of those must not decide.
    fn zero_rows(&self) -> impl Iterator<Item = usize> {
        let is_zero = (self.metric == Metric::Cosine).then(|| self.rows.without_direction(self.metric));
        is_zero.into_iter().flatten().enumerate().filter_map(|(row, is_zero)| is_zero.then_some(row))
    }

    pub(crate) fn predict(&self) -> Result<KMeansPrediction, KernelError> {
        let mut found = KMeansPrediction { assignments: Vec::new(), squared_distances: Vec::new() };
        for batch in self.batches().map(Vec::from_iter) {
            self.with_points(&batch, None, |points| {
                let assignments = points.assign(&self.centroids);
                self.cancellation.check()?;
                found.squared_distances.extend(points.deviations(&self.centroids, &assignments));
                found.assignments.extend(assignments);
                Ok(())
            })?;
            self.cancellation.advance(batch.len() as u64);
        }
        for row in self.zero_rows() {
            (found.assignments[row], found.squared_distances[row]) = (0, 1.0);
        }
        Ok(found)
    }

    pub(crate) fn transform(&self, out: &mut [f64]) -> Result<(), KernelError> {
        let dim = self.rows.dim();
        let k = self.centroids.len() / dim;
        for (batch, out) in self.batches().map(Vec::from_iter).zip(out.chunks_mut(BATCH * k)) {
            let mut fill = |square: &(dyn Fn(usize, usize) -> f64 + Sync)| {
                out.par_chunks_mut(k).enumerate().filter(|_| !self.cancellation.is_cancelled()).for_each(
                    |(row, out)| {
                        out.iter_mut().enumerate().for_each(|(id, out)| *out = square(row, id).sqrt());
                    },
                );
            };
            match self.rows {
                KMeansRows::Sparse(rows) => {
                    let points = SparsePoints::new(rows, &batch, self.metric, None, self.cancellation);
                    fill(&points.squared_distances(&self.centroids));
                }
                KMeansRows::Dense(rows) => {
                    let values = copy_rows(rows, &batch)?;
                    let points = DensePoints::new(rows.view_of(&values), self.metric)?;
                    fill(&|row, id| {
                        quick_squared_distance(points.row(row), &self.centroids[id * dim..][..dim])
                    });
                }
            }
            self.cancellation.check()?;
            self.cancellation.advance(batch.len() as u64);
        }
        Ok(())
    }

    fn batches(&self) -> impl Iterator<Item = Range<usize>> {
        let rows = self.rows.rows();
        (0..rows).step_by(BATCH).map(move |first| first..rows.min(first + BATCH))
    }

    /// Calls `work` with the rows `kept`, which ascend, prepared for the engine.
    fn with_points<T>(
        &self,
        kept: &[usize],
        weights: Option<&[f32]>,
        work: impl FnOnce(&FloatPoints<'_>) -> Result<T, KernelError>,
    ) -> Result<T, KernelError> {
        match self.rows {
            KMeansRows::Sparse(rows) => {
                work(&SparsePoints::new(rows, kept, self.metric, weights, self.cancellation))
            }
            KMeansRows::Dense(rows) => with_view(rows, kept, |view| {
                let points = DensePoints::new(view, self.metric)?.weighted(weights).covering(&self.centroids);
                work(&*simd::points(self.level, points, self.cancellation))
            }),
        }
    }
}

/// Calls `work` with the rows `kept`, which ascend, as f32.
pub(crate) fn with_view<T, E: From<KernelError>>(
    rows: SearchRows<'_>,
    kept: &[usize],
    work: impl FnOnce(DenseView<'_>) -> Result<T, E>,
) -> Result<T, E> {
    match (rows, kept) {
        (SearchRows::F32(view), &[first, .., last]) if last - first + 1 == kept.len() => {
            work(view.slice(first, kept.len()))
        }
        _ => work(rows.view_of(&copy_rows(rows, kept)?)),
    }
}
