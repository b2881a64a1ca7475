//! The preferred adapter, opened only when the selector expects a gain.

use std::fmt;
use std::sync::OnceLock;

use super::accepts::accepts;
use super::device::adapters::{AdapterKind, adapters, are_drivers_inherited};
use super::device::options::Options;
use super::device::{Gpu, OpenError};
use super::host_costs::host_costs;
use crate::accelerator::host::HostCosts;
use crate::accelerator::{Accelerator, JoinChunks, Opened, Request};
use crate::conflict::check_regions::{Point, Region};
use crate::exact::ConflictInput;
use crate::kmeans::{KMeans, KMeansCodes, KMeansCodesOptions, KMeansFitOptions};
use crate::planner::corpus::Corpus;
use crate::run::{Class, Fallback};
use crate::types::{
    Cancellation, Codebook, ConflictList, ConsensusCodebook, CosineRows, Decimal, DeltaBatch, DensePairs,
    DenseView, Int8Mode, Int8Rows, Metric, Neighbor, Pairs, SearchRows, SearchSpec, Similarity, Threshold,
    Thresholds,
};

/// Name of the environment variable that, set to `1`, lets [`LazyGpu`] open an adapter that computes on the CPU.
pub const ALLOW_SOFTWARE_ENV: &str = "TENSORCHAIN_ALLOW_SOFTWARE_GPU";

/// The first hardware adapter, opened on demand by a [`Selector`](crate::Selector) and absent until then.
pub struct LazyGpu {
    options: Options,
    allow_software: bool,
    on_failure: Option<Box<OnFailure>>,
    gpu: OnceLock<Result<Gpu, OpenError>>,
}

/// Receives a one-line message.
type OnFailure = dyn Fn(&str) + Send + Sync;

impl LazyGpu {
    /// Does not open the device. With `allow_software`, a software adapter is used if there is no other.
    #[must_use]
    pub const fn new(options: Options, allow_software: bool) -> Self {
        Self { options, allow_software, on_failure: None, gpu: OnceLock::new() }
    }

    /// Reports a device that fails its self-test, and so counts as absent. A timeout goes to [`Options::on_fault`].
    #[doc(hidden)]
    #[must_use]
    pub fn on_failed_self_test(self, report: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { on_failure: Some(Box::new(report)), ..self }
    }

    /// The open device, or why it could not be opened; `None` before the first attempt.
    pub fn opened(&self) -> Option<Result<&Gpu, &OpenError>> {
        self.gpu.get().map(Result::as_ref)
    }

    fn find(&self) -> Result<Gpu, OpenError> {
        if are_drivers_inherited() {
            return Err(OpenError::NoAdapter {
                reason: "the process was forked after it had loaded the drivers".to_owned(),
            });
        }

        let adapters = adapters()?;
        let may_be_used = self.allow_software || adapters.iter().any(|one| one.kind != AdapterKind::Software);
        if !may_be_used {
            return Err(OpenError::OnlySoftware { adapters });
        }

        // The most promising comes first.
        let gpu = Gpu::open_or_disable(0, self.options.clone()).inspect_err(|error| {
            if let (OpenError::Failed { .. }, Some(report)) = (error, &self.on_failure) {
                report(&format!("{error}; the CPU computes instead"));
            }
        })?;
        match gpu.fault() {
            Some(fault) => Err(OpenError::Failed { adapter: gpu.adapter().clone(), fault: fault.clone() }),
            None => Ok(gpu),
        }
    }

    fn gpu(&self) -> Result<&Gpu, Fallback> {
        match self.gpu.get() {
            Some(Ok(gpu)) => Ok(gpu),
            Some(Err(_)) | None => Err(Fallback::Absent),
        }
    }
}

impl Accelerator for LazyGpu {
    fn name(&self) -> String {
        match self.gpu.get() {
            None => "not opened: too little work so far".to_owned(),
            Some(Ok(gpu)) => gpu.name(),
            Some(Err(error)) => format!("none: {error}"),
        }
    }

    fn accepts(&self, request: &Request<'_>) -> Result<(), Fallback> {
        accepts(self.options.least_pairs, request)
    }

    fn open(&self) -> Result<Opened, Fallback> {
        // No `get_or_init`: opening uses the pool's threads, which meanwhile may run another request up to here.
        if self.gpu.get().is_none() {
            let gpu = self.find();
            drop(self.gpu.set(gpu));
        }
        self.gpu()?.open()
    }

    fn products_per_second(&self, class: Class) -> Option<f64> {
        self.gpu().ok()?.products_per_second(class)
    }

    fn host_costs(&self) -> HostCosts {
        self.gpu().map_or_else(|_| host_costs(self.options.memory_limit()), Gpu::host_costs)
    }

    fn conflict_matrices(
        &self,
        inputs: &[ConflictInput<'_>],
        thresholds: &Thresholds,
    ) -> Result<Vec<ConflictList>, Fallback> {
        self.gpu()?.conflict_matrices(inputs, thresholds)
    }

    fn cosine_conflicts(
        &self,
        rows: CosineRows<'_>,
        thresholds: &Thresholds,
    ) -> Result<ConflictList, Fallback> {
        self.gpu()?.cosine_conflicts(rows, thresholds)
    }

    fn search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        cancellation: &Cancellation,
    ) -> Result<Vec<Vec<Neighbor>>, Fallback> {
        self.gpu()?.search(corpus, queries, spec, cancellation)
    }

    fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<KMeansCodes, Fallback> {
        self.gpu()?.kmeans_codes(codes, dim, options)
    }

    fn kmeans(
        &self,
        rows: DenseView<'_>,
        options: &KMeansFitOptions<'_>,
        cancellation: &Cancellation,
    ) -> Result<KMeans, Fallback> {
        self.gpu()?.kmeans(rows, options, cancellation)
    }

    fn quantize(
        &self,
        book: &Codebook,
        rows: DenseView<'_>,
        cancellation: &Cancellation,
    ) -> Result<Vec<Option<Neighbor>>, Fallback> {
        self.gpu()?.quantize(book, rows, cancellation)
    }

    fn quantize_deltas(
        &self,
        book: &ConsensusCodebook,
        deltas: &DeltaBatch,
        metric: Metric,
    ) -> Result<Vec<Option<Neighbor>>, Fallback> {
        self.gpu()?.quantize_deltas(book, deltas, metric)
    }

    fn int8_quantize(&self, rows: DenseView<'_>, mode: Int8Mode) -> Result<Int8Rows, Fallback> {
        self.gpu()?.int8_quantize(rows, mode)
    }

    fn sparse_join<'a>(
        &'a self,
        pairs: &Pairs<'a>,
        similarity: Similarity,
        at_least: Decimal,
        skip_empty_rows: bool,
        cancellation: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        self.gpu()?.sparse_join(pairs, similarity, at_least, skip_empty_rows, cancellation)
    }

    fn dense_join<'a>(
        &'a self,
        pairs: DensePairs<'a>,
        metric: Metric,
        threshold: Threshold,
        cancellation: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        self.gpu()?.dense_join(pairs, metric, threshold, cancellation)
    }

    fn candidate_entries(&self, checks: &[(Point<'_>, Region<'_>)]) -> Result<Vec<Vec<u32>>, Fallback> {
        self.gpu()?.candidate_entries(checks)
    }
}

impl fmt::Debug for LazyGpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LazyGpu({})", self.name())
    }
}
