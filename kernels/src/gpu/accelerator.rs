//! A device as an [`Accelerator`]. Each operation checks its shape, passes its known answers once, and runs.

use super::accepts::accepts;
use super::checks::first_use;
use super::device::Gpu;
use super::device::adapters::Adapter;
use super::device::fault::Fault;
use super::device::link;
use super::device::passed::Tile;
use super::host_costs::host_costs;
use super::level::host_level;
use super::{
    check_regions, conflict_matrix, cosine_classes, dense_join, int8, kmeans, quantize, search, sparse_join,
};
use crate::accelerator::host::HostCosts;
use crate::accelerator::{Accelerator, JoinChunks, Opened, Request};
use crate::conflict::check_regions::{Point, Region};
use crate::exact::ConflictInput;
use crate::kmeans::{CodePoints, KMeans, KMeansCodes, KMeansCodesOptions, KMeansFitOptions};
use crate::planner::corpus::Corpus;
use crate::platform::isa::Level;
use crate::run::{Class, Fallback};
use crate::types::{
    Cancellation, Codebook, ConflictList, ConsensusCodebook, CosineRows, Decimal, DeltaBatch, DensePairs,
    DenseView, Int8Mode, Int8Rows, Metric, Neighbor, Pairs, SearchRows, SearchSpec, Similarity, Threshold,
    Thresholds,
};

impl Gpu {
    /// Runs an operation that needs lists of candidates, with the host's level and the device's tile.
    fn with_lists<T>(&self, compute: impl FnOnce((Level, Tile)) -> Result<T, Fault>) -> Result<T, Fallback> {
        let level = level()?;
        self.guarded(|gpu| compute((level, first_use::tile(gpu, level)?)))
    }
}

impl Accelerator for Gpu {
    fn name(&self) -> String {
        self.adapter().to_string()
    }

    fn accepts(&self, request: &Request<'_>) -> Result<(), Fallback> {
        accepts(self.options().least_pairs, request)
    }

    fn open(&self) -> Result<Opened, Fallback> {
        let link = self.guarded(link::measure)?;
        let Adapter { name, driver, .. } = self.adapter();
        let kernels = format!("{:016x}", tensor_shaders::fingerprint());
        Ok(Opened { adapter: name.clone(), driver: driver.clone(), kernels, link })
    }

    fn products_per_second(&self, class: Class) -> Option<f64> {
        // The tile is timed on its first use. Until then the rate of bytes stands in for it.
        let tile = self.first_use().tile.get().filter(|_| class == Class::SearchMany);
        self.fault().is_none().then(|| tile.map_or(self.rate(), |tile| tile.rate))
    }

    fn host_costs(&self) -> HostCosts {
        host_costs(Some(self.memory_bytes()))
    }

    fn conflict_matrices(
        &self,
        inputs: &[ConflictInput<'_>],
        thresholds: &Thresholds,
    ) -> Result<Vec<ConflictList>, Fallback> {
        let jobs = conflict_matrix::for_gpu(self.options().least_pairs, inputs)?;
        let is_verified = inputs.iter().any(ConflictInput::is_verified);
        self.guarded(|gpu| conflict_matrix::conflict_matrices(gpu, &jobs, thresholds, is_verified))
    }

    fn cosine_conflicts(
        &self,
        rows: CosineRows<'_>,
        thresholds: &Thresholds,
    ) -> Result<ConflictList, Fallback> {
        let coded = cosine_classes::for_gpu(self.options().least_pairs, rows)?;
        self.guarded(|gpu| cosine_classes::cosine_conflicts(gpu, coded, rows, thresholds))
    }

    fn search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        cancellation: &Cancellation,
    ) -> Result<Vec<Vec<Neighbor>>, Fallback> {
        search::check_shape(self.options().least_pairs, corpus, queries, spec.goal)?;
        self.with_lists(|sides| search::search(self, sides, corpus, queries, spec, cancellation))
    }

    fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<KMeansCodes, Fallback> {
        // Invalid input is for the CPU to report.
        let points = CodePoints::new(codes, dim, options).map_err(|_| Fallback::NoVersion)?;
        kmeans::check_shape(self.options().least_pairs, points.rows(), options.k)?;
        self.with_lists(|sides| {
            self.first_use().kmeans.pass(|| first_use::kmeans_codes(self, sides))?;
            kmeans::kmeans_codes(self, sides, points, dim, options)
        })
    }

    fn kmeans(
        &self,
        rows: DenseView<'_>,
        options: &KMeansFitOptions<'_>,
        cancellation: &Cancellation,
    ) -> Result<KMeans, Fallback> {
        quantize::check_shape(
            self.options().least_pairs,
            rows.rows(),
            options.k.min(rows.rows()),
            rows.dim(),
        )?;
        let trained =
            self.with_lists(|sides| kmeans::dense::kmeans(self, sides, rows, options, cancellation.clone()))?;
        // Invalid input is for the CPU to report.
        trained.map_err(|_| Fallback::NoVersion)
    }

    fn quantize(
        &self,
        book: &Codebook,
        rows: DenseView<'_>,
        cancellation: &Cancellation,
    ) -> Result<Vec<Option<Neighbor>>, Fallback> {
        self.accepts(&Request::Quantize(book, rows))?;
        self.with_lists(|sides| quantize::quantize(self, sides, book, rows, cancellation))
    }

    fn quantize_deltas(
        &self,
        book: &ConsensusCodebook,
        deltas: &DeltaBatch,
        metric: Metric,
    ) -> Result<Vec<Option<Neighbor>>, Fallback> {
        self.accepts(&Request::QuantizeDeltas(book, deltas))?;
        self.with_lists(|sides| quantize::quantize_deltas(self, sides, book, deltas, metric))
    }

    fn int8_quantize(&self, rows: DenseView<'_>, mode: Int8Mode) -> Result<Int8Rows, Fallback> {
        self.accepts(&Request::Int8Quantize(rows))?;
        self.guarded(|gpu| {
            gpu.first_use().int8.pass(|| first_use::int8(gpu))?;
            int8::quantize(gpu, rows, mode)
        })
    }

    fn sparse_join<'a>(
        &'a self,
        pairs: &Pairs<'a>,
        similarity: Similarity,
        at_least: Decimal,
        skip_empty_rows: bool,
        cancellation: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        sparse_join::check_shape(self.options().least_pairs, pairs, similarity, at_least)?;
        let mut join = self.guarded(|gpu| {
            first_use::pair_lists(gpu, similarity)?;
            sparse_join::DeviceSparseJoin::new(self, pairs, similarity, at_least, skip_empty_rows)
        })?;
        let next_chunk = move || self.guarded(|_| join.next_chunk(cancellation)).transpose();
        Ok(Box::new(std::iter::from_fn(next_chunk)))
    }

    fn dense_join<'a>(
        &'a self,
        pairs: DensePairs<'a>,
        metric: Metric,
        threshold: Threshold,
        cancellation: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        self.accepts(&Request::DenseJoin(pairs))?;
        let mut join = self.with_lists(|sides| {
            dense_join::DeviceDenseJoin::new(
                self,
                sides,
                pairs.for_metric(metric),
                (metric, threshold),
                cancellation,
            )
        })?;
        let next_chunk = move || self.guarded(|_| join.next_chunk()).transpose();
        Ok(Box::new(std::iter::from_fn(next_chunk)))
    }

    fn candidate_entries(&self, checks: &[(Point<'_>, Region<'_>)]) -> Result<Vec<Vec<u32>>, Fallback> {
        let searches = check_regions::for_gpu(checks)?;
        level()?;
        self.guarded(|gpu| {
            first_use::pair_lists(gpu, Similarity::Cosine)?;
            check_regions::candidates(gpu, &searches, checks.len())
        })
    }
}

/// The SIMD level for the host's share of the work. A machine without vector units has none.
fn level() -> Result<Level, Fallback> {
    host_level().ok_or(Fallback::NoVersion)
}
