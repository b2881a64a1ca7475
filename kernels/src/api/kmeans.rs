//! k-means with all its options, and the use of its centroids on other rows.

use std::ops::Range;
use std::time::Instant;

use rayon::prelude::*;

use super::{Kernels, same_dim, same_len};
use crate::accelerator::{Accelerator, Task};
use crate::backend::Engine;
use crate::exact::nearest::quick_squared_distance;
use crate::kmeans::draws::Draws;
use crate::kmeans::{
    DensePoints, FloatPoints, KMeans, KMeansFitOptions, KMeansInit, KMeansPrediction, KMeansRows,
    SparsePoints, copy_rows, fit, for_metric, random_rows, require_memory,
};
use crate::run::{Fallback, Run};
use crate::types::{Cancellation, Codebook, DenseView, KernelError, Metric, SearchRows};

/// Rows that [`Kernels::kmeans_predict`] prepares at a time, which bounds its copies.
const BATCH: usize = 1 << 16;
/// The most values of the centroids of sparse rows: 2 GiB. A small sparse matrix can have any dimension.
const MAX_CENTROID_VALUES: usize = 1 << 29;
/// Rows of the sample of [`KMeansInit::Sampled`] for each centroid.
const SAMPLE_PER_CENTROID: usize = 16;

impl Kernels {
    /// [`kmeans`](Self::kmeans) with weights, restarts, a tolerance and a choice of first centroids, on f32, f16 or
    /// sparse rows. With the options that the two share, it returns the same bytes.
    ///
    /// Agreement: exact. Sparse rows are clustered like their dense form, except that distances round differently; that
    /// affects the inertia, and near ties between runs, at the tolerance, and for the row that refills an empty
    /// cluster. Cost: O(rows · k · dim) an iteration, or O((nnz + dim) · k) for sparse rows. Progress counts towards
    /// `max_iterations`, so it jumps when a run converges.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, KMeansFitOptions, Kernels};
    /// let kernels = Kernels::detect()?;
    /// let mut options = KMeansFitOptions::new(2);
    /// options.runs = 5;
    /// options.weights = Some(&[3.0, 1.0, 1.0]);
    /// let book = kernels.kmeans_fit(DenseView::new(&[0.0, 4.0, 50.0], 3, 1)?.into(), &options)?.value.codebook;
    /// let found = kernels.kmeans_predict(&book, DenseView::new(&[3.0], 1, 1)?.into())?.value;
    /// assert_eq!(book.centroid(found.assignments[0] as usize), Some(&[1.0][..]));
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// [`Metric::Dot`]; an option outside its documented range; given centroids of another shape;
    /// [`KernelError::OutOfMemory`].
    pub fn kmeans_fit(
        &self,
        rows: KMeansRows<'_>,
        options: &KMeansFitOptions<'_>,
    ) -> Result<Run<KMeans>, KernelError> {
        options.check(rows.rows())?;
        // The list of the rows that take part, their weights, and the keys by which a sample is drawn.
        require_memory("k-means", rows.rows().saturating_mul(32))?;
        if matches!(options.init, KMeansInit::Sampled) && options.k > 0 {
            return self.kmeans_from_samples(rows, options);
        }
        let KMeansFitOptions { k, max_iterations, metric, .. } = *options;
        self.watched(|cancellation| {
            let job = || Job::new(&self.engine, cancellation, rows, metric, options.init.centroids());
            let on_cpu = || self.run(|_| job()?.fit(options, Job::train));
            let KMeansRows::Dense(dense) = rows else { return on_cpu() };
            let on_device = |accelerator: &dyn Accelerator| {
                let train = |_: &Job<'_>, kept: &[usize], options: &KMeansFitOptions<'_>| {
                    with_view(dense, kept, |view| train_on(accelerator, cancellation, view, options))
                };
                Stopped::split(job().map_err(Stopped::from).and_then(|job| job.fit(options, train)))
            };
            self.run_task(
                &Task::KMeans { rows: rows.rows(), dim: rows.dim(), k, max_iterations },
                on_device,
                on_cpu,
            )
        })?
        .transpose()
    }

    /// The best of the runs from [`KMeansInit::Sampled`].
    fn kmeans_from_samples(
        &self,
        rows: KMeansRows<'_>,
        options: &KMeansFitOptions<'_>,
    ) -> Result<Run<KMeans>, KernelError> {
        let (start, mut seeds) = (Instant::now(), Draws::new(options.seed));
        let run = |seed| {
            let options = KMeansFitOptions { seed, runs: 1, ..*options };
            let job = |cancellation| Job::new(&self.engine, cancellation, rows, options.metric, None);
            let first = self.run_watched(|_, _| job(&self.cancellation)?.seed_on_sample(&options))?.value?;
            let init = first.as_ref().map_or(KMeansInit::PlusPlus, |book| KMeansInit::Given(book.view()));
            self.kmeans_fit(rows, &KMeansFitOptions { init, ..options })
        };
        let mut best = run(options.seed)?;
        for _ in 1..options.runs {
            let other = run(seeds.bits())?;
            if other.value.inertia < best.value.inertia {
                best = other;
            }
        }
        best.info.elapsed = start.elapsed();
        Ok(best)
    }

    /// The nearest centroid of each row. For the rows that trained the codebook, these are its assignments.
    ///
    /// Agreement: exact. Shape: `rows × dim`, `k × dim` → one centroid and distance a row. Cost: one iteration.
    ///
    /// # Errors
    /// Dimensions that differ; a codebook that is empty, by [`Metric::Dot`], or by cosine with a zero centroid.
    pub fn kmeans_predict(
        &self,
        book: &Codebook,
        rows: KMeansRows<'_>,
    ) -> Result<Run<KMeansPrediction>, KernelError> {
        self.run_watched(|engine, cancellation| {
            cancellation.begin(rows.rows() as u64);
            Job::new(engine, cancellation, rows, book.metric(), Some(book.view()))?.predict()
        })?
        .transpose()
    }

    /// The assignments of [`kmeans_predict`](Self::kmeans_predict) without their distances, which is faster.
    ///
    /// Agreement: exact. Shape: `rows × dim`, `k × dim` → one centroid a row. Cost: O(rows · k · dim).
    ///
    /// ```
    /// use tensor_kernels::{Codebook, DenseView, Kernels, Metric};
    /// let book = Codebook::new(Metric::L2, 2, 1, vec![0.0, 10.0])?;
    /// let rows = DenseView::new(&[9.0, 1.0, 5.0], 3, 1)?;
    /// assert_eq!(Kernels::detect()?.kmeans_labels(&book, rows.into())?.value, [1, 0, 0]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// As [`kmeans_predict`](Self::kmeans_predict).
    pub fn kmeans_labels(&self, book: &Codebook, rows: KMeansRows<'_>) -> Result<Run<Vec<u32>>, KernelError> {
        self.run_watched(|engine, cancellation| {
            cancellation.begin(rows.rows() as u64);
            Job::new(engine, cancellation, rows, book.metric(), Some(book.view()))?.labels(book)
        })?
        .transpose()
    }

    /// Writes the Euclidean distance of each row from each centroid to `out`, row-major. For a codebook by cosine, both
    /// are normalised first.
    ///
    /// Agreement: exact. Shape: `rows × dim`, `k × dim` → `rows × k`. Cost: O(rows · k · dim) in f64, or O(nnz · k).
    ///
    /// # Errors
    /// As [`kmeans_predict`](Self::kmeans_predict); an `out` of another length.
    pub fn kmeans_transform(
        &self,
        book: &Codebook,
        rows: KMeansRows<'_>,
        out: &mut [f64],
    ) -> Result<Run<()>, KernelError> {
        same_len("out", out.len(), rows.rows().saturating_mul(book.len()))?;
        self.run_watched(|engine, cancellation| {
            cancellation.begin(rows.rows() as u64);
            Job::new(engine, cancellation, rows, book.metric(), Some(book.view()))?.transform(out)
        })?
        .transpose()
    }
}

/// Why training on an accelerator gave no codebook.
pub(super) enum Stopped {
    /// The CPU has to train.
    Device(Fallback),
    /// The call fails wherever it runs.
    Call(KernelError),
}

impl From<KernelError> for Stopped {
    fn from(error: KernelError) -> Self {
        Self::Call(error)
    }
}

impl Stopped {
    /// The call's result, or why the CPU has to compute it.
    pub(super) fn split(trained: Result<KMeans, Self>) -> Result<Result<KMeans, KernelError>, Fallback> {
        match trained {
            Ok(trained) => Ok(Ok(trained)),
            Err(Self::Call(error)) => Ok(Err(error)),
            Err(Self::Device(reason)) => Err(reason),
        }
    }
}

/// Trains on an accelerator. A cancelled call does not start again on the CPU.
pub(super) fn train_on(
    accelerator: &dyn Accelerator,
    cancellation: &Cancellation,
    rows: DenseView<'_>,
    options: &KMeansFitOptions<'_>,
) -> Result<KMeans, Stopped> {
    let _loan = cancellation.lend();
    let trained = accelerator.kmeans(rows, options);
    cancellation.check()?;
    trained.map_err(Stopped::Device)
}

/// Calls `work` with the rows `kept`, which ascend, as f32.
fn with_view<T, E: From<KernelError>>(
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

/// The checked inputs of one call.
struct Job<'a> {
    engine: &'a Engine,
    cancellation: &'a Cancellation,
    rows: KMeansRows<'a>,
    metric: Metric,
    /// The caller's centroids; empty if there are none.
    centroids: Vec<f32>,
}

impl<'a> Job<'a> {
    fn new(
        engine: &'a Engine,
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
        let checked = |centroids: DenseView<'_>| {
            same_dim(rows.dim(), centroids.dim()).and_then(|()| for_metric(centroids, metric))
        };
        let centroids = centroids.map_or(Ok(Vec::new()), checked)?;
        Ok(Self { engine, cancellation, rows, metric, centroids })
    }

    /// Has `train` cluster the rows with a weight and a direction, then assigns the others.
    fn fit<E: From<KernelError>>(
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
    fn seed_on_sample(&self, options: &KMeansFitOptions<'_>) -> Result<Option<Codebook>, KernelError> {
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
    fn train(&self, kept: &[usize], options: &KMeansFitOptions<'_>) -> Result<KMeans, KernelError> {
        self.with_points(kept, options.weights, |points| {
            fit(points, self.rows.dim(), options, &self.centroids)
        })
    }

    /// The nearest of the job's centroids, which come from `book`.
    fn labels(&self, book: &Codebook) -> Result<Vec<u32>, KernelError> {
        let mut labels = Vec::with_capacity(self.rows.rows());
        for batch in self.batches() {
            labels.extend(match (self.rows, self.metric, self.engine) {
                // These rows need no preparation, so they are read only once.
                (KMeansRows::Dense(SearchRows::F32(rows)), Metric::L2, Engine::Simd(_)) => {
                    self.engine.nearest_entries(book, rows.slice(batch.start, batch.len()), self.cancellation)
                }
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

    fn predict(&self) -> Result<KMeansPrediction, KernelError> {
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

    fn transform(&self, out: &mut [f64]) -> Result<(), KernelError> {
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
                work(&*self.engine.kmeans_points(points, self.cancellation))
            }),
        }
    }
}
