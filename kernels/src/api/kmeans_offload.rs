//! Lets the accelerator compare rows with all centroids, for labels and for the local method of k-means.

use std::sync::{Mutex, PoisonError};

use super::Kernels;
use super::dispatch::Offer;
use crate::accelerator::{Accelerator, Request};
use crate::kmeans::offload::{Offload, Search, Shape};
use crate::planner::corpus::Corpus;
use crate::run::{Fallback, Run, RunInfo};
use crate::types::{Cancellation, DenseView, Metric, SearchSpec};

struct KMeansOffload<'a> {
    kernels: &'a Kernels,
    cancellation: Cancellation,
    /// What ran the latest comparison.
    latest: Mutex<Option<RunInfo>>,
}

impl Kernels {
    /// Runs `work` on the pool. The result names the side that made its last comparison.
    pub(super) fn run_offloading<T: Send>(
        &self,
        cancellation: &Cancellation,
        work: impl FnOnce(&dyn Offload) -> T + Send,
    ) -> Run<T> {
        let offload = KMeansOffload {
            kernels: self,
            cancellation: cancellation.without_progress(),
            latest: Mutex::default(),
        };
        let Run { value, info } = self.run(|_| work(&offload));
        let latest = offload.latest.into_inner().unwrap_or_else(PoisonError::into_inner);
        Run { value, info: RunInfo { elapsed: info.elapsed, ..latest.unwrap_or(info) } }
    }
}

impl Offload for KMeansOffload<'_> {
    fn run(&self, shape: Shape, on_device: &dyn Fn(Search<'_>) -> Result<(), Fallback>, on_cpu: &dyn Fn()) {
        let on_device = |accelerator: &dyn Accelerator| {
            on_device(&|centroids: DenseView<'_>, rows: DenseView<'_>, count| {
                let spec = SearchSpec::new(Metric::L2, Some(count), None);
                let found = accelerator.search(
                    &Corpus::unpacked(centroids),
                    rows.into(),
                    spec,
                    &self.cancellation,
                )?;
                let is_whole = found.iter().all(|list| list.len() == count.min(centroids.rows()));
                if is_whole || self.cancellation.is_cancelled() { Ok(found) } else { Err(Fallback::Mismatch) }
            })
        };
        let request =
            Request::KMeans { rows: shape.rows, dim: shape.dim, k: shape.centroids, max_iterations: 1 };
        let run = self.kernels.run_offer(Offer::of(&request), on_device, || self.kernels.run_here(on_cpu));
        *self.latest.lock().unwrap_or_else(PoisonError::into_inner) = Some(run.info);
    }
}
