//! k-means on f32 rows. The rows stay on the device, which lists the centroids that can be nearest to each in every
//! iteration ([`crate::gpu::lists`]). The CPU decides among them, and computes the first centroids and the means.

use std::sync::{Arc, OnceLock};

use rayon::prelude::*;

use crate::exact::nearest::nearest;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::passed::Tile;
use crate::gpu::lists::{Batch, List, Lister, Queries, Space, Table};
use crate::gpu::rows::secret::Secret;
use crate::kmeans::quantize::quantize;
use crate::kmeans::simd::{Means, SimdPoints};
use crate::kmeans::{
    Clusters, DensePoints, KMeans, KMeansFitOptions, Move, Points, Rounds, Seeds, fit, for_metric, relabel,
};
use crate::platform::isa::{Level, compiled_for};
use crate::types::{Cancellation, Codebook, DenseView, KernelError, Metric, SearchRows};

/// Lists that one task decides, at least.
const TASK_LISTS: usize = 256;

/// Clusters the rows: the same answer as on the CPU. The inner error is the call's own: invalid input, or cancellation.
pub(in crate::gpu) fn kmeans(
    gpu: &Gpu,
    (level, tile): (Level, Tile),
    rows: DenseView<'_>,
    options: &KMeansFitOptions<'_>,
    cancellation: Cancellation,
) -> Result<Result<KMeans, KernelError>, Fault> {
    let given = match options.init.centroids() {
        Some(given) => for_metric(given, options.metric),
        None => Ok(Vec::new()),
    };
    let (points, given) = match (DensePoints::new(rows, options.metric), given) {
        (Ok(points), Ok(given)) => (points.weighted(options.weights).covering(&given), given),
        (Err(error), _) | (_, Err(error)) => return Ok(Err(error)),
    };

    let dim = points.dim();
    let cpu = SimdPoints::new(level, points, cancellation);
    let mut scratch = Vec::new();
    let view = cpu.points().view().block(&mut scratch);
    // Spherical k-means, too, assigns by distance: its rows and centroids are normalised.
    let space = Arc::new(Space::new(level, Metric::L2, view.into()));
    let rows = DevicePoints {
        gpu,
        level,
        tile,
        rows: view,
        queries: Queries::kept(gpu, &space, view.into(), Some(1))?,
        space,
        cpu: &cpu,
        fault: OnceLock::new(),
    };
    let trained = fit(&rows, dim, options, &given);
    match rows.fault.into_inner() {
        Some(fault) => Err(fault),
        None => Ok(trained),
    }
}

struct DevicePoints<'a> {
    gpu: &'a Gpu,
    level: Level,
    tile: Tile,
    rows: DenseView<'a>,
    queries: Queries<'a>,
    space: Arc<Space>,
    cpu: &'a SimdPoints<'a>,
    /// The first fault. After it all rows go to centroid 0, which soon ends the training.
    fault: OnceLock<Fault>,
}

impl DevicePoints<'_> {
    /// The nearest centroid of each row; `None` once the call is cancelled.
    fn nearest(&self, centroids: &[f32]) -> Result<Option<Vec<u32>>, Fault> {
        let dim = self.rows.dim();
        // Centroids are finite.
        let book = Codebook::new(Metric::L2, centroids.len() / dim, dim, centroids.to_vec())
            .map_err(|error| Fault::Refused(error.to_string()))?;
        let cancellation = self.cancellation();
        let table = Table::scattered(self.gpu, Arc::clone(&self.space), book.view().into())?;
        let lister = Lister::new(self.gpu, self.tile, table, Some(1), &cancellation);

        let mut labels = vec![0; self.rows.rows()];
        lister.for_queries(&self.queries, self.space.floor(None), &mut |batch: Batch, _| {
            let lists = batch.lists.par_iter().with_min_len(TASK_LISTS);
            let decided: Vec<_> = lists.map(|list| self.decide(list, centroids)).collect();
            for (list, label) in batch.lists.iter().zip(decided) {
                labels[list.row as usize] = label.ok_or(Fault::Mismatch("an empty list"))?;
            }

            let unlisted = Vec::from_iter(batch.unlisted.iter().map(|&row| row as usize));
            for (&row, label) in unlisted.iter().zip(self.on_cpu(&book, &unlisted)) {
                labels[row] = label;
            }
            Ok(())
        })?;
        if cancellation.is_cancelled() {
            return Ok(None);
        }

        // A list of one centroid is not scored, so only a sample can show that it is the wrong one.
        let sample = Secret::sample(labels.len());
        if sample.iter().map(|&row| labels[row]).eq(self.on_cpu(&book, &sample)) {
            Ok(Some(labels))
        } else {
            Err(Fault::Mismatch("a nearest centroid"))
        }
    }

    fn decide(&self, list: &List, centroids: &[f32]) -> Option<u32> {
        if list.partners().len() <= 1 {
            return list.partners().next();
        }
        Some(compiled_for(
            Some(self.level),
            #[inline(always)]
            || nearest(self.rows.row(list.row as usize), centroids, list.partners()),
        ))
    }

    /// The nearest centroid of some rows, without the device.
    fn on_cpu(&self, book: &Codebook, some: &[usize]) -> Vec<u32> {
        /// Rows that are copied at a time.
        const BATCH_ROWS: usize = 1 << 14;

        let rows = SearchRows::from(self.rows);
        let of_batch = |batch: &[usize]| {
            let values = rows.gather(batch.iter().copied());
            quantize(self.level, book, rows.view_of(&values), Cancellation::NONE)
        };
        some.chunks(BATCH_ROWS).flat_map(of_batch).flatten().map(|entry| entry.row).collect()
    }
}

impl Points for DevicePoints<'_> {
    type Value = f32;
    type Deviation = f64;

    fn rows(&self) -> usize {
        self.cpu.rows()
    }

    fn gather(&self, rows: &[usize]) -> Vec<f32> {
        self.cpu.gather(rows)
    }

    fn cancellation(&self) -> Cancellation {
        self.cpu.cancellation()
    }

    fn working_bytes(&self, k: usize) -> usize {
        self.cpu.working_bytes(k)
    }

    fn seeds(&self, k: usize, seed: u64) -> Seeds {
        self.cpu.seeds(k, seed)
    }

    fn rounds(&self, k: usize) -> Box<dyn Rounds<f32> + '_> {
        Box::new(DeviceRounds { points: self, means: Means::new(self.cpu, k) })
    }

    fn assign(&self, centroids: &[f32]) -> Vec<u32> {
        if self.fault.get().is_none() {
            match self.nearest(centroids) {
                Ok(Some(found)) => return found,
                Ok(None) => {}
                Err(fault) => _ = self.fault.set(fault),
            }
        }
        vec![0; self.rows()]
    }

    fn update(&self, clusters: &Clusters, changed: &[bool], centroids: &mut [f32]) {
        self.cpu.update(clusters, changed, centroids);
    }

    fn deviations(&self, centroids: &[f32], assignments: &[u32]) -> Vec<f64> {
        self.cpu.deviations(centroids, assignments)
    }
}

/// Rounds in which the host reads only the rows that have moved.
struct DeviceRounds<'a> {
    points: &'a DevicePoints<'a>,
    means: Means<'a>,
}

impl Rounds<f32> for DeviceRounds<'_> {
    fn run(&mut self, _: &[f32], centroids: &mut [f32], labels: &mut [u32], refills: &[Move]) -> Vec<Move> {
        self.means.record(refills);
        self.means.update(labels, centroids);

        let moves = relabel(labels, self.points.assign(centroids));
        self.means.record(&moves);
        moves
    }
}
