//! `kmeans-train`: k-means++ and 20 rounds of Lloyd on 100,000 rows; `nearest-centroid`: the nearest of 256 centroids.

use std::io;
use std::path::Path;

use tensor_kernels::{Codebook, DenseView, KMeansOptions, Kernels, Metric};

use super::{Verdict, Workload, position, worse};
use crate::error::BenchError;
use crate::harness::inputs::{Dense, points};
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;
use crate::suites::peers::oracle::{sampled, squared_distance};

const DIM: usize = 128;
const ROUNDS: usize = 20;

/// How many rows of `nearest-centroid` are checked.
const CHECKED: usize = 4_096;

fn rows(quick: bool) -> Result<Dense, BenchError> {
    Ok(points(if quick { 2_000 } else { 100_000 }, DIM)?)
}

/// The most inertia that counts as a clustering, as a multiple of what the oracle reaches. Good libraries need up to
/// 1.3 times as much after a random start; centroids that are any rows of the input need 3.7 times as much.
const MOST_INERTIA: f64 = 1.6;

/// k-means.
pub struct KMeansWork {
    rows: Dense,
    k: usize,
    /// What the oracle reaches.
    reference: f64,
}

impl KMeansWork {
    /// The workload.
    pub fn new(quick: bool) -> Result<Self, BenchError> {
        let (rows, k) = (rows(quick)?, if quick { 16 } else { 256 });
        // Enough rows for every centroid; all of them would take the oracle minutes.
        let some = DenseView::new(&rows.values()[..20 * k * DIM], 20 * k, DIM)?;
        let found = Kernels::scalar()?.kmeans(some, &options(k))?.value;
        let reference = inertia(&rows, found.codebook.centroids());
        Ok(Self { rows, k, reference })
    }
}

fn options(k: usize) -> KMeansOptions {
    KMeansOptions { k, max_iterations: ROUNDS, seed: 1, metric: Metric::L2 }
}

/// The sum of the squared distances of all rows from their nearest centroids.
fn inertia(rows: &Dense, centroids: &[f32]) -> f64 {
    let nearest = rows.values().chunks_exact(DIM).map(|row| {
        centroids.chunks_exact(DIM).map(|c| squared_distance(row, c)).fold(f64::INFINITY, f64::min)
    });
    nearest.sum()
}

impl Workload for KMeansWork {
    fn work(&self) -> Work {
        Work::kmeans("kmeans-train", self.rows.rows(), DIM, self.k, ROUNDS)
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "rows", self.rows.values(), Some(DIM))?;
        exchange::write(folder, "k", &[exchange::integer(self.k)], None)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let (rows, options) = (self.rows.view()?, options(self.k));
        let train = move || kernels.kmeans(rows, &options);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), train, |trained| {
            let centroids = trained.as_ref().map(|run| run.value.codebook.centroids()).unwrap_or_default();
            centroids.iter().map(|&x| f64::from(x)).collect()
        }))))
    }

    /// Seeds differ, so centroids cannot be compared; what counts is the sum of squared distances, which has to be
    /// about as small as the oracle's.
    fn check(&self, answer: &[f64]) -> Verdict {
        let centroids: Vec<f32> = answer.iter().map(|&x| x as f32).collect();
        // A centroid that is no number would only never be the nearest.
        if centroids.len() != self.k * DIM || !centroids.iter().all(|x| x.is_finite()) {
            return Verdict::WRONG;
        }
        let inertia = inertia(&self.rows, &centroids);
        if !inertia.is_finite() || inertia > MOST_INERTIA * self.reference {
            return Verdict::WRONG;
        }
        Verdict { exact: false, inertia: Some(inertia), ..Verdict::of(0.0) }
    }
}

/// The nearest centroid of each row.
pub struct NearestWork {
    pub rows: Dense,
    book: Codebook,
    work: Work,
    /// Whether to make the call of Python's `KMeans.predict`, which finds labels alone, instead of `quantize`.
    as_predict: bool,
}

impl NearestWork {
    /// The workload; the centroids are one round of k-means away from its seeds.
    pub fn new(quick: bool) -> Result<Self, BenchError> {
        let rows = rows(quick)?;
        let k = if quick { 16 } else { 256 };
        let options = KMeansOptions { k, max_iterations: 1, seed: 1, metric: Metric::L2 };
        let book = Kernels::detect()?.kmeans(rows.view()?, &options)?.value.codebook;
        let work = Work::nearest("nearest-centroid", rows.rows(), DIM, book.len());
        Ok(Self { rows, book, work, as_predict: false })
    }

    /// The labels of the caller's rows, which `input` describes. The centroids are trained on an eighth of them.
    pub fn predict(id: &str, input: &str, rows: Dense, k: usize) -> Result<Self, BenchError> {
        let sample = Dense::copy(rows.view()?.iter().step_by(8), rows.dim());
        let book = Kernels::detect()?.kmeans(sample.view()?, &options(k))?.value.codebook;
        let work = Work::new(
            id,
            format!("{input}, nearest of {} centroids", book.len()),
            (rows.rows() as f64, "rows"),
        );
        Ok(Self { rows, book, work, as_predict: true })
    }

    /// The centroids, row by row.
    pub fn centroids(&self) -> &[f32] {
        self.book.centroids()
    }
}

impl Workload for NearestWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some("w6")
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        exchange::write(folder, "rows", self.rows.values(), Some(self.rows.dim()))?;
        exchange::write(folder, "centroids", self.book.centroids(), Some(self.rows.dim()))
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let rows = self.rows.view()?;
        if self.as_predict {
            let label = move || kernels.kmeans_labels(&self.book, rows.into());
            return Ok(Some(Box::new(Resident::new(kernels.level().name(), label, |found| {
                found.iter().flat_map(|run| &run.value).map(|&label| f64::from(label)).collect()
            }))));
        }
        let assign = move || kernels.quantize(&self.book, rows);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), assign, |found| {
            let found = found.as_ref().map(|run| run.value.as_slice()).unwrap_or_default();
            found.iter().flatten().map(|neighbor| f64::from(neighbor.row)).collect()
        }))))
    }

    #[cfg(feature = "peers")]
    fn linked(&self, threads: usize) -> Vec<super::Linked<'_>> {
        crate::suites::peers::linked::nearest(self, threads)
    }

    /// The error of a wrong centroid is how much farther it is, squared, than the nearest.
    fn check(&self, answer: &[f64]) -> Verdict {
        let (count, dim) = (self.rows.rows(), self.rows.dim());
        if answer.len() != count {
            return Verdict::WRONG;
        }
        let mut worst = 0.0f64;
        for row in sampled(count, CHECKED) {
            let values = &self.rows.values()[row * dim..][..dim];
            let to = |centroid: &[f32]| squared_distance(values, centroid);
            let nearest = self.centroids().chunks_exact(dim).map(to).fold(f64::INFINITY, f64::min);
            let Some(chosen) = position(answer[row]).and_then(|at| self.book.centroid(at)) else {
                return Verdict::WRONG;
            };
            worst = worse(worst, to(chosen) - nearest);
        }
        Verdict::of(worst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_answers_pass_and_wrong_ones_do_not() {
        let kernels = Kernels::detect().unwrap();
        let work = NearestWork::new(true).unwrap();
        let mut answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
        assert!(work.check(&answer).exact);
        answer[0] = (answer[0] + 1.0) % 16.0;
        assert!(work.check(&answer).max_error > 0.0);
        answer[0] = 99.0;
        assert!(!work.check(&answer).exact);

        let work = KMeansWork::new(true).unwrap();
        let answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
        let moved = |by: f64| work.check(&answer.iter().map(|x| x + by).collect::<Vec<_>>());
        let inertia = moved(0.0).inertia.unwrap();
        assert!(inertia > 0.0 && moved(0.1).inertia.unwrap() > inertia);
        assert_eq!(moved(5.0), Verdict::WRONG, "far from all rows");
        assert!(work.check(&answer[1..]).inertia.is_none());
    }
}
