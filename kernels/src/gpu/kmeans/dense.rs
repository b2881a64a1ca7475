//! k-means on f32 rows. The rows stay on the device, which lists the centroids that can be nearest to each in every
//! iteration ([`crate::gpu::nearest`]). The CPU decides among them, and computes the first centroids and the means.

use std::sync::OnceLock;

use rayon::prelude::*;

use crate::exact::nearest::nearest;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::nearest::{NearestFilter, NearestInput, NearestPart, Shortlist};
use crate::gpu::quantize::on_cpu;
use crate::gpu::rows::secret::Secret;
use crate::kmeans::simd::{Means, SimdPoints};
use crate::kmeans::{
    Clusters, DensePoints, KMeans, KMeansFitOptions, Move, Points, Rounds, Seeds, fit, for_metric, relabel,
};
use crate::platform::isa::{Level, compiled_for};
use crate::types::{Cancellation, Codebook, DenseView, KernelError, Metric};

/// Clusters the rows: the same answer as on the CPU. The inner error is the call's own: invalid input, or cancellation.
pub(in crate::gpu) fn kmeans(
    gpu: &Gpu,
    level: Level,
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
    let mut scratch = Vec::new();
    let source = NearestInput::Dense(points.view().block(&mut scratch));
    // Spherical k-means, too, assigns by distance: its rows and centroids are normalised.
    let filter = NearestFilter::new(gpu, level, Metric::L2, source);
    let k = options.k.min(points.rows()).max(given.len() / dim);
    let ranges = filter.parts(points.rows(), k).take_while(|_| !cancellation.is_cancelled());
    let parts = ranges.map(|range| filter.part(source, range)).collect::<Result<_, _>>()?;

    let rows = DevicePoints {
        level,
        cpu: SimdPoints::new(level, points, cancellation),
        filter,
        parts,
        fault: OnceLock::new(),
    };
    let trained = fit(&rows, dim, options, &given);
    match rows.fault.into_inner() {
        Some(fault) => Err(fault),
        None => Ok(trained),
    }
}

struct DevicePoints<'a> {
    level: Level,
    cpu: SimdPoints<'a>,
    filter: NearestFilter<'a>,
    parts: Vec<NearestPart>,
    /// The first fault. After it all rows go to centroid 0, which soon ends the training.
    fault: OnceLock<Fault>,
}

impl DevicePoints<'_> {
    /// The nearest centroid of each row; `None` once the call is cancelled.
    fn nearest(&self, centroids: &[f32]) -> Result<Option<Vec<u32>>, Fault> {
        let mut scratch = Vec::new();
        let rows = self.cpu.points().view().block(&mut scratch);
        let book = Codebook::new(Metric::L2, centroids.len() / rows.dim(), rows.dim(), centroids.to_vec());
        // Centroids are finite.
        let book = book.map_err(|error| Fault::Refused(error.to_string()))?;
        let entries = self.filter.entries(NearestInput::Dense(book.view()))?;
        let decide = |(row, list): (usize, &Shortlist)| match list.ids() {
            None => None,
            Some(&[only]) => Some(only),
            Some(ids) => Some(compiled_for(
                Some(self.level),
                #[inline(always)]
                || nearest(rows.row(row), centroids, ids.iter().copied()),
            )),
        };

        let mut found = Vec::with_capacity(rows.rows());
        for part in &self.parts {
            if self.cancellation().is_cancelled() {
                break;
            }
            let lists = self.filter.shortlists(part, &entries)?;
            let numbers = (found.len()..rows.rows()).into_par_iter();
            let mut ids: Vec<Option<u32>> = numbers.zip(&lists).map(decide).collect();

            // Rows without a list go to the CPU part by part, which bounds their copy.
            let unlisted: Vec<usize> =
                (0..ids.len()).filter(|&at| ids[at].is_none()).map(|at| found.len() + at).collect();
            for (row, entry) in unlisted.iter().zip(on_cpu(self.level, &book, rows, &unlisted)) {
                ids[row - found.len()] = entry.map(|entry| entry.row);
            }
            found.extend(ids.into_iter().flatten());
        }
        if self.cancellation().is_cancelled() {
            return Ok(None);
        }

        // The checksums do not cover which centroids the device listed.
        let sample = Secret::sample(rows.rows());
        let expected = on_cpu(self.level, &book, rows, &sample).into_iter().flatten().map(|entry| entry.row);
        if sample.iter().map(|&row| found[row]).eq(expected) {
            Ok(Some(found))
        } else {
            Err(Fault::Mismatch("a nearest centroid"))
        }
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
        Box::new(DeviceRounds { points: self, means: Means::new(&self.cpu, k) })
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
