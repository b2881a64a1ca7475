//! A CPU and an accelerator that compute nothing, and only advance a clock by what they would take.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use crate::accelerator::host::HostCosts;
use crate::accelerator::selector::processors::Cpu;
use crate::accelerator::selector::{Calibration, Clock, Processors, Selector};
use crate::accelerator::{Accelerator, Link, Opened, Request};
use crate::backend::Engine;
use crate::kmeans::{KMeansCodes, KMeansCodesOptions};
use crate::planner::Cache;
use crate::planner::corpus::Corpus;
use crate::platform::cpu_level::CpuLevel;
use crate::run::Fallback;
use crate::types::{
    ByteView, Cancellation, ConflictList, CosineRows, Neighbor, SearchRows, SearchSpec, Thresholds,
};

/// Products of bytes that the CPU makes in a second.
pub(crate) const CPU_RATE: f64 = 1e11;
pub(crate) const OPENING_S: f64 = 0.1;
const LATENCY_S: f64 = 60e-6;
const BANDWIDTH: f64 = 1e10;
/// The host takes 1.5 µs for a join's row of 384 components, less for a row of a corpus, and 7 µs for a query.
const JOIN_COMPONENT_S: f64 = 4e-9;
const COMPONENT_S: f64 = 2e-9;
const QUERY_S: f64 = 7e-6;
const VERIFIED_PAIR_S: f64 = 2e-9;

/// What a call truly costs.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) cpu_products: f64,
    pub(crate) device_products: f64,
    /// Beside the device, before it starts and while it works.
    pub(crate) coding_s: f64,
    pub(crate) host_s: f64,
}

impl Cost {
    /// All pairs of some rows of `planes` bytes for each component.
    pub(crate) fn conflicts(rows: usize, dim: usize, planes: f64) -> Self {
        let products = (rows * rows / 2 * dim) as f64;
        Self {
            cpu_products: products * planes,
            device_products: products * planes * planes,
            coding_s: (rows * dim) as f64 * planes * JOIN_COMPONENT_S,
            host_s: 0.0,
        }
    }

    /// The CPU's filter reads a quarter of the columns.
    pub(crate) fn join(rows: usize, dim: usize) -> Self {
        let products = (rows * rows / 2 * dim) as f64;
        let coding_s = (rows * dim) as f64 * JOIN_COMPONENT_S;
        Self { cpu_products: products / 4.0, device_products: products, coding_s, host_s: 0.0 }
    }

    pub(crate) fn search(rows: usize, queries: usize, dim: usize, is_kept: bool) -> Self {
        let products = (rows * queries * dim) as f64;
        let coding_s = if is_kept { 0.0 } else { (rows * dim) as f64 * COMPONENT_S };
        Self { cpu_products: products, device_products: products, coding_s, host_s: queries as f64 * QUERY_S }
    }

    /// The CPU's bounds save half of the products. A row costs it as much as 200 more centroids.
    pub(crate) fn lloyd(rows: usize, k: usize, dim: usize, rounds: usize) -> Self {
        let coding_s = (rows * dim) as f64 * COMPONENT_S;
        Self {
            cpu_products: (rows * (k + 200) * dim * rounds / 2) as f64,
            device_products: (rows * k * dim * rounds) as f64,
            coding_s,
            host_s: rounds as f64 * coding_s,
        }
    }

    /// Seeding tries six rows for each centroid, which the CPU does at half of its rate.
    fn kmeans_codes(rows: usize, k: usize, dim: usize, rounds: usize) -> Self {
        Self {
            cpu_products: (rows * dim * (rounds * (k + 200) + 12 * k)) as f64,
            device_products: (rows * dim * k * (rounds + 6)) as f64,
            ..Self::lloyd(rows, k, dim, rounds)
        }
    }

    /// The CPU's filter reads 40 % of the columns, in 16 bits.
    pub(crate) fn window(pairs: usize, dim: usize) -> Self {
        let products = (pairs * dim) as f64;
        let host_s = pairs as f64 * (VERIFIED_PAIR_S + 8.0 / BANDWIDTH);
        Self { cpu_products: 0.8 * products, device_products: 4.0 * products, coding_s: 0.0, host_s }
    }

    pub(crate) fn on_cpu(self) -> f64 {
        self.cpu_products / CPU_RATE
    }

    pub(crate) fn on_device(self, rate: f64) -> f64 {
        LATENCY_S + self.coding_s + self.host_s + self.device_products / rate
    }

    fn of(request: &Request<'_>) -> Option<Self> {
        Some(match *request {
            Request::CosineConflicts(rows @ CosineRows::Bytes(_), _) => {
                Self::conflicts(rows.rows(), rows.dim(), 1.0)
            }
            Request::CosineConflicts(rows, _) => Self::conflicts(rows.rows(), rows.dim(), 2.0),
            Request::Search(corpus, queries, _) => {
                Self::search(corpus.rows().rows(), queries.rows(), queries.dim(), true)
            }
            Request::KMeansCodes(codes, dim, options) => Self::kmeans_codes(
                codes.len() / dim as usize,
                options.k,
                dim as usize,
                options.max_iterations,
            ),
            _ => return None,
        })
    }
}

/// Both sides, and their clock.
#[derive(Debug)]
pub(crate) struct Toy {
    /// The device's products of bytes in a second, and what it says of that.
    pub(crate) rate: f64,
    pub(crate) stated_rate: Option<f64>,
    pub(crate) is_there: bool,
    pub(crate) opened: AtomicUsize,
    nanoseconds: Arc<AtomicU64>,
    pool: rayon::ThreadPool,
}

impl Toy {
    /// A device's probes include some latency, so it states too low a rate.
    pub(crate) fn with_rate(rate: f64) -> Self {
        Self {
            rate,
            stated_rate: Some(0.9 * rate),
            is_there: true,
            opened: AtomicUsize::new(0),
            nanoseconds: Arc::default(),
            pool: rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap(),
        }
    }

    pub(crate) fn processors(&self) -> Processors<'_> {
        Processors { accelerator: self, cpu: self, pool: &self.pool }
    }

    pub(crate) fn selector(&self, figures: Option<Calibration>) -> Selector {
        let nanoseconds = Arc::clone(&self.nanoseconds);
        Selector::new("a CPU", figures)
            .with_clock(Clock::new(move || Duration::from_nanos(nanoseconds.load(Relaxed))))
    }

    pub(crate) fn spend(&self, seconds: f64) {
        self.nanoseconds.fetch_add((seconds * 1e9) as u64, Relaxed);
    }

    /// The seconds that `work` spends.
    pub(crate) fn time(&self, work: impl FnOnce()) -> f64 {
        let before = self.nanoseconds.load(Relaxed);
        work();
        (self.nanoseconds.load(Relaxed) - before) as f64 * 1e-9
    }

    fn compute(&self, request: &Request<'_>) {
        self.spend(Cost::of(request).unwrap().on_device(self.rate));
    }
}

impl Cpu for Toy {
    fn level(&self) -> CpuLevel {
        CpuLevel::Avx2
    }

    fn pack<'a>(&self, rows: SearchRows<'a>) -> Corpus<'a> {
        Corpus::new(rows, Cache::new(true))
    }

    fn planned_ns(&self, _: &Request<'_>) -> Option<f64> {
        None
    }

    fn run(&self, request: &Request<'_>) {
        self.spend(20e-6 + Cost::of(request).unwrap().on_cpu());
    }
}

impl Accelerator for Toy {
    fn name(&self) -> String {
        "toy".to_owned()
    }

    fn accepts(&self, request: &Request<'_>) -> Result<(), Fallback> {
        Cost::of(request).map(drop).ok_or(Fallback::NoVersion)
    }

    fn open(&self) -> Result<Opened, Fallback> {
        self.opened.fetch_add(1, Relaxed);
        self.spend(OPENING_S);
        let link = Link { round_trip_s: LATENCY_S, up: BANDWIDTH, down: BANDWIDTH };
        let [adapter, driver, kernels] = ["toy", "1", "2"].map(str::to_owned);
        if self.is_there { Ok(Opened { adapter, driver, kernels, link }) } else { Err(Fallback::Absent) }
    }

    fn products_per_second(&self, _: crate::run::Class) -> Option<f64> {
        self.stated_rate
    }

    /// Loops that are timed alone run in the cache, and so too fast.
    fn host_costs(&self) -> HostCosts {
        HostCosts { coding_s: 0.8 * COMPONENT_S, verifying_s: 0.8 * VERIFIED_PAIR_S, resident_values: 1e9 }
    }

    fn cosine_conflicts(&self, rows: CosineRows<'_>, at: &Thresholds) -> Result<ConflictList, Fallback> {
        self.compute(&Request::CosineConflicts(rows, at));
        Ok(Engine::Scalar.cosine_conflicts(ByteView::new(&[], 0, 1).unwrap().into(), at, Cancellation::NONE))
    }

    fn search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        _: &Cancellation,
    ) -> Result<Vec<Vec<Neighbor>>, Fallback> {
        self.compute(&Request::Search(corpus, queries, spec));
        Ok(Vec::new())
    }

    fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<KMeansCodes, Fallback> {
        self.compute(&Request::KMeansCodes(codes, dim, options));
        Ok(Engine::Scalar.kmeans_codes(&[1], 1, options).unwrap())
    }
}
