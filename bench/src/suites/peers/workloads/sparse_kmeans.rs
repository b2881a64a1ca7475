//! k-means on sparse rows. An answer is the label of each row, since the dense centroids are far larger.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use tensor_kernels::{KMeansFitOptions, Kernels, SparseBatch};

use super::sparse_scores::write_csr;
use super::{Verdict, Workload, position};
use crate::error::BenchError;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange::{self, integer};
use crate::suites::peers::oracle::dot;

const ROUNDS: usize = 10;
/// The least mean size of a cluster; k is lowered to reach it.
const LEAST_CLUSTER: usize = 8;

pub struct SparseKMeansWork {
    work: Work,
    rows: SparseBatch<'static>,
    k: usize,
}

impl SparseKMeansWork {
    /// `input` describes the rows.
    pub fn new(id: &str, input: &str, rows: SparseBatch<'static>, k: usize) -> Self {
        let k = k.min(rows.rows() / LEAST_CLUSTER).max(1);
        let variant = format!("{input}, l2, k = {k}, seeding and {ROUNDS} rounds");
        Self { work: Work::new(id, variant, (rows.rows() as f64, "rows")), rows, k }
    }

    /// The squared distances of the rows from their clusters' means: Σ |row|² − Σ |a cluster's sum|² / its size.
    fn inertia(&self, labels: &[usize]) -> f64 {
        let mut sizes = vec![0.0; self.k];
        let mut sums = BTreeMap::new();
        for (row, &label) in labels.iter().enumerate() {
            sizes[label] += 1.0;
            let (columns, values) = self.rows.row(row);
            for (&column, &value) in columns.iter().zip(values) {
                *sums.entry((label, column)).or_insert(0.0) += f64::from(value);
            }
        }

        let explained: f64 = sums.into_iter().map(|((label, _), sum)| sum * sum / sizes[label]).sum();
        dot(self.rows.values(), self.rows.values()) - explained
    }
}

impl Workload for SparseKMeansWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some("everyday/sparse-kmeans")
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        write_csr(folder, &self.rows)?;
        exchange::write(folder, "k", &[integer(self.k)], None)?;
        exchange::write(folder, "rounds", &[integer(ROUNDS)], None)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let mut options = KMeansFitOptions::new(self.k);
        options.max_iterations = ROUNDS;

        let train = move || kernels.kmeans_fit((&self.rows).into(), &options);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), train, |trained| {
            trained.iter().flat_map(|run| &run.value.assignments).map(|&label| f64::from(label)).collect()
        }))))
    }

    /// Labels are wrong if dealing the rows out in turn gives less inertia.
    fn check(&self, answer: &[f64]) -> Verdict {
        let labels: Option<Vec<usize>> = answer.iter().copied().map(position).collect();
        let Some(labels) = labels else { return Verdict::WRONG };
        if labels.len() != self.rows.rows() || labels.iter().any(|&label| label >= self.k) {
            return Verdict::WRONG;
        }

        let inertia = self.inertia(&labels);
        let round_robin: Vec<usize> = (0..labels.len()).map(|row| row % self.k).collect();
        if inertia > self.inertia(&round_robin) {
            return Verdict::WRONG;
        }
        Verdict { exact: false, inertia: Some(inertia), ..Verdict::of(0.0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn good_labels_get_their_inertia_and_others_are_wrong() {
        let rows = SparseBatch::new(2, vec![0, 1, 2, 3], vec![0, 0, 1], vec![1.0, 3.0, 9.0]).unwrap();
        let work = SparseKMeansWork { k: 2, ..SparseKMeansWork::new("case", "rows", rows, 2) };

        assert_eq!(work.check(&[0.0, 0.0, 1.0]).inertia, Some(2.0));
        for wrong in [&[0.0, 0.0, 0.0][..], &[0.0, 0.0, 2.0], &[0.0, 0.0, -1.0], &[0.0, 0.0]] {
            assert_eq!(work.check(wrong), Verdict::WRONG, "{wrong:?}");
        }
    }
}
