//! Self-joins of the user's texts and embeddings by cosine: all pairs above a threshold, or the top ten of each row.
//!
//! An answer is a list of (left, right, score). Every pair in it is scored again in f64, and the list is compared with
//! a reference: brute force for some rows, and our own result for the others. So ours and a peer's must agree
//! everywhere.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use tensor_kernels::{
    DensePairs, KernelError, Kernels, Metric, Pairs, Similarity, SparseBatch, SparseJoinOptions,
    SparseMetric, Threshold,
};

use super::sparse_scores::write_csr;
use super::{Baseline, Verdict, Workload, position, worse};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::Case;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange;
use crate::suites::peers::oracle::{dot, sampled};

const TOP: usize = 10;
/// Rows whose partners are found by brute force.
const CHECKED: usize = 64;

type Scored = (usize, usize, f64);

/// What is joined. Rows have unit length, so that peers need only dot products.
pub enum Task {
    /// The pairs i < j of sparse rows that reach a threshold.
    Sparse(SparseBatch<'static>, Threshold),
    /// The ten best positive scores of each sparse row, its own included.
    Top(SparseBatch<'static>),
    /// The pairs i < j of dense rows that reach a threshold.
    Dense(Dense, Threshold),
}

impl Task {
    fn rows(&self) -> usize {
        match self {
            Self::Sparse(rows, _) | Self::Top(rows) => rows.rows(),
            Self::Dense(rows, _) => rows.rows(),
        }
    }

    const fn threshold(&self) -> Option<f64> {
        match self {
            Self::Sparse(_, threshold) | Self::Dense(_, threshold) => Some(threshold.to_f64()),
            Self::Top(_) => None,
        }
    }

    /// Includes building our indices; peers get theirs beforehand.
    fn run(&self, kernels: &Kernels) -> Result<Vec<Scored>, KernelError> {
        let found = match self {
            Self::Sparse(rows, threshold) => kernels
                .sparse_join(&Pairs::of(rows), &SparseJoinOptions::new(Similarity::Cosine, *threshold))?,
            Self::Dense(rows, threshold) => {
                kernels.dense_join(DensePairs::of(rows.view()?), Metric::Cosine, *threshold)?
            }
            Self::Top(rows) => {
                let corpus = kernels.sparse_corpus(rows)?.value;
                let all = 0..rows.rows();
                let lists =
                    kernels.search_sparse(&corpus, rows, all, SparseMetric::Cosine, Some(TOP), None)?.value;
                let pairs = lists.into_iter().enumerate().flat_map(|(left, list)| {
                    list.into_iter().map(move |near| (left, near.row as usize, near.score))
                });
                return Ok(pairs.filter(|pair| pair.2 > 0.0).collect());
            }
        };
        Ok(found.value.iter().map(|pair| (pair.left as usize, pair.right as usize, pair.score)).collect())
    }

    fn dot(&self, left: usize, right: usize) -> f64 {
        match self {
            Self::Dense(rows, _) => {
                let row = |row: usize| &rows.values()[row * rows.dim()..][..rows.dim()];
                dot(row(left), row(right))
            }
            Self::Sparse(rows, _) | Self::Top(rows) => {
                let (columns, values) = rows.row(left);
                let (other_columns, others) = rows.row(right);
                let product = |(column, &value)| {
                    Some(f64::from(value) * f64::from(others[other_columns.binary_search(column).ok()?]))
                };
                columns.iter().zip(values).filter_map(product).sum()
            }
        }
    }
}

/// A join with its reference.
pub struct JoinWork {
    work: Work,
    task: Task,
    target: f64,
    norms: Vec<f64>,
    reference: BTreeSet<(usize, usize)>,
}

impl JoinWork {
    /// `target` is the ratio to reach. `input` describes the rows.
    pub fn new(id: &str, input: &str, task: Task, target: f64) -> Result<Self, BenchError> {
        let rows = task.rows();
        let wanted =
            task.threshold().map_or_else(|| format!("top {TOP}"), |least| format!("cosine >= {least}"));
        let work = Work::new(id, format!("{input}, {wanted}"), (rows as f64, "rows")).with("n", rows as f64);
        let norms = (0..rows).map(|row| task.dot(row, row).sqrt()).collect();
        let checked: BTreeSet<usize> = sampled(rows, CHECKED).collect();
        let ours = task.run(&Kernels::detect()?)?.into_iter().map(|(left, right, _)| (left, right));
        let reference = ours.filter(|(left, _)| !checked.contains(left)).collect();
        let mut join = Self { work, task, target, norms, reference };
        for left in checked {
            let partners = join.brute_force(left);
            join.reference.extend(partners.into_iter().map(|right| (left, right)));
        }
        Ok(join)
    }

    fn cosine(&self, left: usize, right: usize) -> f64 {
        self.task.dot(left, right) / (self.norms[left] * self.norms[right]).max(f64::MIN_POSITIVE)
    }

    fn brute_force(&self, left: usize) -> Vec<usize> {
        let rows = self.task.rows();
        if let Some(least) = self.task.threshold() {
            return (left + 1..rows).filter(|&right| self.cosine(left, right) >= least).collect();
        }
        let scored = (0..rows).map(|right| (self.cosine(left, right), right));
        let mut scored: Vec<_> = scored.filter(|&(score, _)| score > 0.0).collect();
        scored.sort_by(|a, b| b.0.total_cmp(&a.0));
        scored.into_iter().take(TOP).map(|(_, right)| right).collect()
    }

    /// The scores of a row's pairs in descending order, filled up to ten with zeros.
    fn ranked(&self, pairs: &BTreeSet<(usize, usize)>, row: usize) -> Vec<f64> {
        let mut scores: Vec<f64> =
            pairs.range((row, 0)..(row + 1, 0)).map(|pair| self.cosine(row, pair.1)).collect();
        scores.sort_by(|a, b| b.total_cmp(a));
        scores.resize(TOP, 0.0);
        scores
    }

    /// The least `top_n` with which a peer loses no pair: the most partners that a row has, and the row itself.
    fn top_n(&self) -> usize {
        let mut partners = vec![1; self.task.rows()];
        self.reference.iter().flat_map(|&pair| <[usize; 2]>::from(pair)).for_each(|row| partners[row] += 1);
        self.task.threshold().and(partners.into_iter().max()).unwrap_or(TOP)
    }
}

impl Workload for JoinWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        (!matches!(self.task, Task::Dense(..))).then_some("text")
    }

    fn baseline(&self, _: &[&Case]) -> Option<Baseline> {
        let library = if matches!(self.task, Task::Dense(..)) { "faiss" } else { "sp_matmul_rs" };
        Some(Baseline { library, target: self.target, target_with_vnni: self.target })
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        match &self.task {
            Task::Sparse(rows, _) | Task::Top(rows) => write_csr(folder, rows)?,
            Task::Dense(rows, _) => exchange::write(folder, "rows", rows.values(), Some(rows.dim()))?,
        }
        exchange::write(folder, "top_n", &[exchange::integer(self.top_n())], None)?;
        exchange::write(folder, "threshold", &[self.task.threshold().unwrap_or(0.0) as f32], None)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let join = move || self.task.run(kernels);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), join, |found| {
            let flat = |&(left, right, score): &Scored| [left as f64, right as f64, score];
            found.as_ref().map_or_else(|_| vec![f64::NAN], |found| found.iter().flat_map(flat).collect())
        }))))
    }

    /// The error of a pair that is missing or surplus is its distance from the threshold, or from the score of its
    /// rank.
    fn check(&self, answer: &[f64]) -> Verdict {
        let (triples, []) = answer.as_chunks::<3>() else { return Verdict::WRONG };
        let row = |value| position(value).filter(|&row| row < self.task.rows());
        let mut pairs = BTreeSet::new();
        let mut worst = 0.0;
        for &[left, right, score] in triples {
            let Some((left, right)) = row(left).zip(row(right)).filter(|&pair| pairs.insert(pair)) else {
                return Verdict::WRONG;
            };
            worst = worse(worst, (score - self.cosine(left, right)).abs());
        }
        let errors: Vec<f64> = if let Some(least) = self.task.threshold() {
            let differing = pairs.symmetric_difference(&self.reference);
            differing.map(|&(left, right)| self.cosine(left, right) - least).collect()
        } else {
            let ranks = |row| self.ranked(&pairs, row).into_iter().zip(self.ranked(&self.reference, row));
            (0..self.task.rows()).flat_map(ranks).map(|(got, expected)| got - expected).collect()
        };
        Verdict::of(errors.into_iter().map(f64::abs).fold(worst, worse))
    }
}

#[cfg(test)]
mod tests {
    use tensor_datasets::{Terms, tfidf};

    use super::*;

    #[test]
    fn missing_repeated_and_wrongly_scored_pairs_are_seen() {
        let rows = || {
            tfidf(&[&["acme inc", "acme incs", "globex", "Acme, Inc."]], Terms::Trigrams).unwrap().remove(0)
        };
        let kernels = Kernels::detect().unwrap();
        for (task, pairs) in [(Task::Sparse(rows(), "0.5".parse().unwrap()), 3), (Task::Top(rows()), 10)] {
            let work = JoinWork::new("text", "names", task, 1.0).unwrap();
            let mut answer = work.ours(&kernels).unwrap().unwrap().answer().unwrap();
            assert!(answer.len() == 3 * pairs && work.check(&answer).exact);
            assert!(work.check(&answer[3..]).max_error > 0.01);
            assert_eq!(work.check(&[&answer[..3], &answer].concat()), Verdict::WRONG);
            answer[2] -= 0.1;
            assert!(work.check(&answer).max_error > 0.09);
        }
    }
}
