//! k-means with each library's own seeding.

use std::io;
use std::path::Path;

use tensor_kernels::{KMeansFitOptions, Kernels, Metric};

use super::{Verdict, Workload};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange::{self, integer};
use crate::suites::peers::knn::metric_code;
use crate::suites::peers::lloyd::inertia;
use crate::suites::peers::oracle::unit_rows;
use crate::suites::peers::setting::{Setting, Typed};

/// When a run has converged: scikit-learn's default.
const TOLERANCE: f64 = 1e-4;
/// The inertia is that of one row in this many.
const STRIDE: usize = 13;
/// Fewer rows are all checked, because a small sample can favour any centroids.
const LEAST_SAMPLED: usize = 2_000;
/// The least mean size of a cluster; k is lowered to reach it.
const LEAST_CLUSTER: usize = 8;
/// The most inertia that counts as a clustering, as a multiple of that of evenly spaced rows as centroids.
const MOST_INERTIA: f64 = 1.6;

pub struct SeededWork {
    work: Work,
    rows: Typed,
    k: usize,
    rounds: Option<usize>,
    metric: Metric,
    checked: Dense,
    most_inertia: f64,
}

impl SeededWork {
    /// `input` describes the rows.
    pub fn new(id: &str, input: &str, setting: &Setting, rows: Typed) -> Self {
        let (count, dim, metric) = (rows.wide.rows(), rows.wide.dim(), setting.metric);
        let k = setting.k.min(count / LEAST_CLUSTER).max(1);
        // By cosine, the centroids have unit length.
        let scaled = |rows: Dense| if metric == Metric::Cosine { unit_rows(&rows) } else { rows };
        let all = || rows.wide.values().chunks_exact(dim);
        let stride = if count < LEAST_SAMPLED { 1 } else { STRIDE };
        let checked = scaled(Dense::copy(all().step_by(stride), dim));
        // None of them is in the sample, where its distance would be 0.
        let spaced = all().skip(1).step_by(STRIDE * (count / STRIDE / k).max(1)).take(k);
        let most_inertia = MOST_INERTIA * inertia(&checked, scaled(Dense::copy(spaced, dim)).values());
        let rounds = setting.rounds;
        let until = rounds
            .map_or_else(|| "to convergence".to_owned(), |rounds| format!("seeding and {rounds} rounds"));
        let work = Work::new(id, format!("{input}, k = {k}, {until}"), (count as f64, "rows"));
        Self { work, rows, k, rounds, metric, checked, most_inertia }
    }
}

impl Workload for SeededWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some(if self.rounds.is_some() { "everyday/kmeans" } else { "everyday/converged" })
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "parameters", &[integer(self.k), metric_code(self.metric)], None)?;
        exchange::write(folder, "rounds", self.rounds.map(integer).as_slice(), None)?;
        exchange::write(folder, "rows", self.rows.wide.values(), Some(self.rows.wide.dim()))
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let (rows, mut options) = (self.rows.view()?, KMeansFitOptions::new(self.k));
        options.metric = self.metric;
        match self.rounds {
            Some(rounds) => options.max_iterations = rounds,
            None => options.tolerance = TOLERANCE,
        }
        let train = move || kernels.kmeans_fit(rows.into(), &options);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), train, |trained| {
            let centroids = trained.as_ref().map(|run| run.value.codebook.centroids()).unwrap_or_default();
            centroids.iter().map(|&x| f64::from(x)).collect()
        }))))
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        let centroids: Vec<f32> = answer.iter().map(|&x| x as f32).collect();
        if centroids.len() != self.k * self.checked.dim() || !centroids.iter().all(|x| x.is_finite()) {
            return Verdict::WRONG;
        }
        let inertia = inertia(&self.checked, &centroids);
        if inertia > self.most_inertia {
            return Verdict::WRONG;
        }
        Verdict { exact: false, inertia: Some(inertia), ..Verdict::of(0.0) }
    }
}
