//! k-means on the user's embeddings, with the same first centroids and rounds for every library.

use std::io;
use std::path::Path;

use tensor_kernels::{KMeansFitOptions, KMeansInit, Kernels};

use super::contender::{Contender, Resident};
use super::exchange;
use super::oracle::{sampled, squared_distance};
use super::workloads::{Baseline, Verdict, Workload};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::Case;
use crate::record::work::Work;

const K: usize = 256;
const ROUNDS: usize = 20;
/// A small file gets fewer clusters, so that each has this many rows on average.
const LEAST_ROWS: usize = 40;
/// Rows whose distances are summed for the inertia.
const CHECKED: usize = 8_192;
const TARGET: f64 = 3.0;

/// Lloyd's algorithm from evenly spaced rows.
pub struct LloydWork {
    work: Work,
    rows: Dense,
    first: Dense,
}

impl LloydWork {
    /// `input` describes the rows.
    pub fn new(id: &str, input: &str, rows: Dense) -> Self {
        let (count, dim) = (rows.rows(), rows.dim());
        let k = (count / LEAST_ROWS).clamp(1, K);
        let first = Dense::copy((0..k).map(|at| &rows.values()[at * count / k * dim..][..dim]), dim);
        let variant = format!("{input}, k = {k}, {ROUNDS} rounds");
        Self { work: Work::new(id, variant, (count as f64, "rows")).with("n", count as f64), rows, first }
    }
}

/// The sum of the squared distances of a sample of the rows from their nearest centroids.
pub fn inertia(rows: &Dense, centroids: &[f32]) -> f64 {
    let dim = rows.dim();
    let nearest = |row: usize| {
        let row = &rows.values()[row * dim..][..dim];
        centroids
            .chunks_exact(dim)
            .map(|centroid| squared_distance(row, centroid))
            .fold(f64::INFINITY, f64::min)
    };
    sampled(rows.rows(), CHECKED).map(nearest).sum()
}

impl Workload for LloydWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn baseline(&self, _: &[&Case]) -> Option<Baseline> {
        Some(Baseline { library: "faiss", target: TARGET, target_with_vnni: TARGET })
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "rows", self.rows.values(), Some(self.rows.dim()))?;
        exchange::write(folder, "centroids", self.first.values(), Some(self.rows.dim()))?;
        exchange::write(folder, "rounds", &[exchange::integer(ROUNDS)], None)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let (rows, mut options) = (self.rows.view()?, KMeansFitOptions::new(self.first.rows()));
        (options.init, options.max_iterations) = (KMeansInit::Given(self.first.view()?), ROUNDS);
        let train = move || kernels.kmeans_fit(rows.into(), &options);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), train, |trained| {
            let centroids = trained.as_ref().map(|run| run.value.codebook.centroids()).unwrap_or_default();
            centroids.iter().map(|&x| f64::from(x)).collect()
        }))))
    }

    /// Rounding sends libraries down slightly different paths, so the table compares inertias and not centroids.
    fn check(&self, answer: &[f64]) -> Verdict {
        let centroids: Vec<f32> = answer.iter().map(|&x| x as f32).collect();
        if centroids.len() != self.first.values().len() || !centroids.iter().all(|x| x.is_finite()) {
            return Verdict::WRONG;
        }
        let (inertia, at_first) = (inertia(&self.rows, &centroids), inertia(&self.rows, self.first.values()));
        if inertia > at_first {
            return Verdict::WRONG;
        }
        Verdict { exact: false, inertia: Some(inertia), ..Verdict::of(0.0) }
    }
}
