//! The nearest centroid of each row.

use std::io;
use std::path::Path;

use tensor_kernels::{Codebook, KMeansOptions, Kernels};

use super::{Verdict, Workload, position, worse};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::named::kmeans_options;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;
use crate::suites::peers::oracle::{nearest_squared_distance, sampled, squared_distance};

/// How many rows are checked.
const CHECKED: usize = 4_096;

pub struct NearestWork {
    pub rows: Dense,
    book: Codebook,
    work: Work,
    /// Whether to make the call of Python's `KMeans.predict`, which finds labels alone, instead of `quantize`.
    as_predict: bool,
}

impl NearestWork {
    /// `nearest-centroid`. The centroids are one round of k-means away from its seeds.
    pub fn named(work: Work, rows: Dense, k: usize) -> Result<Self, BenchError> {
        let options = KMeansOptions { max_iterations: 1, ..kmeans_options(k) };
        let book = Kernels::detect()?.kmeans(rows.view()?, &options)?.value.codebook;
        Ok(Self { rows, book, work, as_predict: false })
    }

    /// The labels of the caller's rows, which `input` describes. The centroids are trained on an eighth of them.
    pub fn predict(id: &str, input: &str, rows: Dense, k: usize) -> Result<Self, BenchError> {
        let sample = Dense::copy(rows.view()?.iter().step_by(8), rows.dim());
        let book = Kernels::detect()?.kmeans(sample.view()?, &kmeans_options(k))?.value.codebook;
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
        super::linked::nearest(self, threads)
    }

    /// The error of a wrong centroid is how much farther it is, squared, than the nearest.
    fn check(&self, answer: &[f64]) -> Verdict {
        let count = self.rows.rows();
        if answer.len() != count {
            return Verdict::WRONG;
        }
        let mut worst = 0.0f64;
        for row in sampled(count, CHECKED) {
            let values = self.rows.row(row);
            let nearest = nearest_squared_distance(values, self.centroids());
            let Some(chosen) = position(answer[row]).and_then(|at| self.book.centroid(at)) else {
                return Verdict::WRONG;
            };
            worst = worse(worst, squared_distance(values, chosen) - nearest);
        }
        Verdict::of(worst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::peers::cases::named;

    #[test]
    fn our_answers_pass_and_wrong_ones_do_not() {
        let kernels = Kernels::detect().unwrap();
        let work = named::quick("nearest-centroid");
        let mut answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
        assert!(work.check(&answer).exact);
        answer[0] = (answer[0] + 1.0) % 16.0;
        assert!(work.check(&answer).max_error > 0.0);
        answer[0] = 99.0;
        assert!(!work.check(&answer).exact);
    }
}
