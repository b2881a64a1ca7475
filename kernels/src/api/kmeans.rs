//! k-means with all its options, and the use of its centroids on other rows.

use std::time::Instant;

use super::{Kernels, same_len};
use crate::accelerator::{Accelerator, Request};
use crate::kmeans::draws::Draws;
use crate::kmeans::memory::with_whole_need;
use crate::kmeans::{
    KMeans, KMeansFitOptions, KMeansInit, KMeansJob, KMeansPrediction, KMeansRows, PointRows,
};
use crate::run::{Fallback, Run};
use crate::types::{Cancellation, Codebook, DenseView, KernelError};

/// The usual share of seeding on a sample in a run.
const SAMPLE_SEEDING_SHARE: f64 = 0.05;

impl Kernels {
    /// [`kmeans`](Self::kmeans) with weights, restarts, a tolerance and a choice of first centroids, on f32, f16 or
    /// sparse rows. With the options that the two share, it returns the same bytes.
    ///
    /// Agreement: exact. Sparse rows are clustered like their dense form, except that distances round differently; that
    /// affects the inertia, and near ties between runs, at the tolerance, and for the row that refills an empty
    /// cluster. Cost: O(rows · k · dim) an iteration, or O(nnz · k + dim) for sparse rows. Progress counts towards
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
    /// [`Metric::Dot`](crate::Metric::Dot); an option outside its documented range; given centroids of another shape;
    /// [`KernelError::OutOfMemory`].
    pub fn kmeans_fit(
        &self,
        rows: KMeansRows<'_>,
        options: &KMeansFitOptions<'_>,
    ) -> Result<Run<KMeans>, KernelError> {
        options.check(rows.rows())?;
        self.fit_checked(rows, options)
            .map_err(|error| with_whole_need(error, self.engine.level(), rows, options))
    }

    /// [`kmeans_fit`](Self::kmeans_fit) with valid options.
    fn fit_checked(
        &self,
        rows: KMeansRows<'_>,
        options: &KMeansFitOptions<'_>,
    ) -> Result<Run<KMeans>, KernelError> {
        // The list of the rows that take part, their weights, and the keys by which a sample is drawn.
        self.budget().require_address_space("k-means", rows.rows().saturating_mul(32))?;
        if matches!(options.init, KMeansInit::Sampled) && options.k > 0 {
            return self.kmeans_from_samples(rows, options);
        }

        let KMeansFitOptions { k, max_iterations, metric, .. } = *options;
        let run = self.watched(|cancellation| {
            let job =
                || KMeansJob::new(self.engine.level(), cancellation, rows, metric, options.init.centroids());
            let on_cpu = || self.run(|_| job()?.fit(options, KMeansJob::train));
            let KMeansRows::Dense(dense) = rows else { return on_cpu() };
            let on_device = |accelerator: &dyn Accelerator| {
                let train = |_: &KMeansJob<'_>, kept: &[usize], options: &KMeansFitOptions<'_>| {
                    PointRows::listed(None, dense, kept)
                        .with_view(|view| train_on(accelerator, cancellation, view, options))
                };
                Stopped::split(job().map_err(Stopped::from).and_then(|job| job.fit(options, train)))
            };
            let request = Request::KMeans { rows: rows.rows(), dim: rows.dim(), k, max_iterations };
            self.run_accelerated(&request, on_device, on_cpu)
        })?;
        run.transpose()
    }

    /// The best of the runs from [`KMeansInit::Sampled`].
    fn kmeans_from_samples(
        &self,
        rows: KMeansRows<'_>,
        options: &KMeansFitOptions<'_>,
    ) -> Result<Run<KMeans>, KernelError> {
        let start = Instant::now();
        let mut seeds = Draws::new(options.seed);
        let run = |seed, runs_left: usize| {
            let kernels = self.part(1.0 / runs_left as f64);
            let options = KMeansFitOptions { seed, runs: 1, ..*options };
            let seeded = kernels.part(SAMPLE_SEEDING_SHARE).run_watched(|engine, cancellation| {
                let job = KMeansJob::new(engine.level(), cancellation, rows, options.metric, None)?;
                job.seed_on_sample(&options)
            })?;
            let first = seeded.value?;
            let init = match &first {
                Some(book) => KMeansInit::Given(book.view()),
                None => KMeansInit::PlusPlus,
            };
            kernels.kmeans_fit(rows, &KMeansFitOptions { init, ..options })
        };

        let mut best = run(options.seed, options.runs)?;
        for runs_left in (1..options.runs).rev() {
            let other = run(seeds.bits(), runs_left)?;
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
    /// Dimensions that differ; a codebook that is empty, by [`Metric::Dot`](crate::Metric::Dot), or by cosine with a
    /// zero centroid.
    pub fn kmeans_predict(
        &self,
        book: &Codebook,
        rows: KMeansRows<'_>,
    ) -> Result<Run<KMeansPrediction>, KernelError> {
        self.with_centroids(book, rows, |job| job.predict())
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
        self.with_centroids(book, rows, |job| job.labels())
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
        self.with_centroids(book, rows, |job| job.transform(out))
    }

    /// Runs work on rows and trained centroids. Progress counts rows.
    fn with_centroids<T: Send>(
        &self,
        book: &Codebook,
        rows: KMeansRows<'_>,
        work: impl FnOnce(KMeansJob<'_>) -> Result<T, KernelError> + Send,
    ) -> Result<Run<T>, KernelError> {
        let run = self.watched(|cancellation| {
            cancellation.begin(rows.rows() as u64);
            self.run_offloading(cancellation, |offload| {
                let job = KMeansJob::new(
                    self.engine.level(),
                    cancellation,
                    rows,
                    book.metric(),
                    Some(book.view()),
                )?;
                work(job.offering_to(offload))
            })
        })?;
        run.transpose()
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
    let trained = accelerator.kmeans(rows, options, cancellation);
    cancellation.check()?;
    trained.map_err(Stopped::Device)
}
