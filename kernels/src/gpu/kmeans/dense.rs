//! k-means on f32 rows. The device helps to [assign](super::assign) them, and the CPU computes the first centroids and the means.

use std::sync::OnceLock;

use super::assign::Assigner;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::passed::Tile;
use crate::kmeans::simd::{Means, SimdPoints};
use crate::kmeans::{
    Clusters, DensePoints, KMeans, KMeansFitOptions, Move, Points, Rounds, Seeds, fit, for_metric, relabel,
};
use crate::platform::isa::Level;
use crate::types::{Cancellation, DenseView, KernelError};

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
    let assigner = Assigner::new(gpu, (level, tile), view.into())?;
    let rows = DevicePoints { assigner, cpu: &cpu, fault: OnceLock::new() };
    let trained = fit(&rows, dim, options, &given);
    match rows.fault.into_inner() {
        Some(fault) => Err(fault),
        None => Ok(trained),
    }
}

struct DevicePoints<'a> {
    assigner: Assigner<'a>,
    cpu: &'a SimdPoints<'a>,
    /// The first fault. After it all rows go to centroid 0, which soon ends the training.
    fault: OnceLock<Fault>,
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
            match self.assigner.nearest(centroids, &self.cancellation()) {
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
