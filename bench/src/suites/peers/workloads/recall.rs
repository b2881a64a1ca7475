//! The top 10 by cosine in a trained index, against approximate indexes that are tuned to the same recall.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use tensor_kernels::{DenseView, Hit, Index, IndexError, Kernels, Metric, TrainMethod, TrainOptions, Wanted};

use super::{Verdict, Workload, position};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange::{self, integer};
use crate::suites::peers::oracle::{Normed, sampled, score, unit_rows};

const TOP: usize = 10;
/// The recall at which a peer is compared with our exact search.
const NEARLY_EXACT: f64 = 0.999;
/// A row counts as a neighbour if its cosine is this close to the last true one's.
const TIE: f64 = 1e-6;
/// Queries that are answered by brute force. The truth for the others is our search without an index.
const CHECKED: usize = 8;

pub struct RecallWork {
    work: Work,
    rows: Dense,
    queries: Dense,
    /// Queries in one call.
    batch: usize,
    k: usize,
    /// `None` for an exact search.
    recall: Option<f64>,
    /// The cosine of each query's last true neighbour.
    cutoffs: Vec<f64>,
    index: Index,
}

impl RecallWork {
    /// `input` describes the rows.
    pub fn new(
        id: &str,
        input: &str,
        rows: &Dense,
        queries: &Dense,
        batch: usize,
        recall: Option<f64>,
    ) -> Result<Self, BenchError> {
        let rows = unit_rows(rows);
        let queries = unit_rows(queries);
        let k = TOP.min(rows.rows());
        let kernels = Kernels::detect()?;
        let corpus = rows.view()?;
        let asked = queries.view()?;

        let truth = kernels.search(corpus, asked, Metric::Cosine, Wanted::Top(k))?.value;
        let mut cutoffs: Vec<f64> =
            truth.iter().map(|list| list.last().map_or(0.0, |last| last.score)).collect();
        for query in sampled(asked.rows(), CHECKED) {
            let mut scores: Vec<f64> = corpus.iter().map(|row| cosine(row, asked.row(query))).collect();
            cutoffs[query] = *scores.select_nth_unstable_by(k - 1, |a, b| b.total_cmp(a)).1;
        }

        let method = if recall.is_some() { TrainMethod::Graph } else { TrainMethod::Lists };
        let index = trained(&kernels, corpus, asked, method).map_err(io::Error::other)?;

        let goal = recall.map_or_else(|| "exact".to_owned(), |recall| format!("graph, recall {recall}"));
        let count = queries.rows();
        let calls =
            if batch == 1 { format!("{count} calls of one query") } else { format!("batch of {count}") };
        let work =
            Work::new(id, format!("{input}, cosine, top {k}, {goal}, {calls}"), (count as f64, "queries"));
        Ok(Self { work, rows, queries, batch, k, recall, cutoffs, index })
    }

    fn search(&self, kernels: &Kernels) -> Result<Vec<Vec<Hit>>, IndexError> {
        let dim = self.queries.dim();
        let mut lists = Vec::new();
        for values in self.queries.values().chunks(self.batch * dim) {
            let index = &self.index;
            let queries = DenseView::new(values, values.len() / dim, dim)?;
            lists.extend(match self.recall {
                Some(recall) => {
                    index
                        .search_approximate(kernels, queries, Metric::Cosine, self.k, recall, None)?
                        .value
                        .hits
                }
                None => index.search(kernels, queries, Metric::Cosine, Wanted::Top(self.k))?.value,
            });
        }
        Ok(lists)
    }

    /// How far each row of an answer falls short of its query's last true neighbour.
    fn shortfalls(&self, answer: &[f64]) -> Option<Vec<f64>> {
        if answer.len() != self.cutoffs.len() * self.k {
            return None;
        }

        let Self { rows, queries, .. } = self;
        let mut seen = BTreeSet::new();
        let shortfall = |(at, &row): (usize, &f64)| {
            let query = at / self.k;
            // A peer that finds too few rows fills its list with -1.
            if row == -1.0 {
                return Some(self.cutoffs[query] + 1.0);
            }
            let row = position(row)?;
            if row >= rows.rows() || !seen.insert((query, row)) {
                return None;
            }
            Some(self.cutoffs[query] - cosine(rows.row(row), queries.row(query)))
        };
        answer.iter().enumerate().map(shortfall).collect()
    }
}

fn cosine(row: &[f32], query: &[f32]) -> f64 {
    score(Metric::Cosine, Normed::new(row), Normed::new(query))
}

/// An index whose recall is measured on the queries that are timed, as each peer's is.
fn trained(
    kernels: &Kernels,
    rows: DenseView<'_>,
    queries: DenseView<'_>,
    method: TrainMethod,
) -> Result<Index, IndexError> {
    let mut index = Index::new(rows.dim())?;
    let mut options = TrainOptions::new(Metric::Cosine).by(method);
    options.queries = Some(queries);
    options.max_k = TOP;
    index.add(&(0..rows.rows() as u64).collect::<Vec<_>>(), rows)?;
    index.train(kernels, &options)?;
    Ok(index)
}

impl Workload for RecallWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some(if self.recall.is_some() { "index/approximate" } else { "index/exact" })
    }

    fn admits(&self, peer: &str) -> bool {
        // One query at a time, a scan of all f32 rows takes ten times as long as the other peers.
        peer != "faiss:IndexFlat" || self.batch > 1
    }

    fn allows_approximate_peers(&self) -> bool {
        true
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        let cutoffs: Vec<f64> = self.cutoffs.iter().map(|cutoff| cutoff - TIE).collect();
        exchange::write(folder, "cutoffs", &cutoffs, None)?;
        exchange::write(folder, "recall", &[self.recall.unwrap_or(NEARLY_EXACT)], None)?;
        exchange::write(folder, "parameters", &[self.k, self.batch].map(integer), None)?;
        exchange::write(folder, "rows", self.rows.values(), Some(self.rows.dim()))?;
        exchange::write(folder, "queries", self.queries.values(), Some(self.rows.dim()))
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        if self.recall.is_none() {
            self.index.prepare(kernels, Metric::Cosine)?;
        }
        let search = move || self.search(kernels);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), search, |found| {
            found.iter().flatten().flatten().map(|hit| hit.id as f64).collect()
        }))))
    }

    /// A missed neighbour may be replaced by any row, and two cosines differ by at most 2.
    fn tolerance(&self) -> f64 {
        if self.recall.is_some() { 2.0 } else { 0.0 }
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        let Some(shortfalls) = self.shortfalls(answer) else { return Verdict::WRONG };
        let recall =
            shortfalls.iter().filter(|&&shortfall| shortfall <= TIE).count() as f64 / answer.len() as f64;
        if recall < self.recall.unwrap_or(NEARLY_EXACT) {
            return Verdict::WRONG;
        }
        Verdict { recall: Some(recall), ..Verdict::of(shortfalls.into_iter().fold(0.0, f64::max)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::inputs::corpus_and_queries;

    #[test]
    fn a_miss_is_allowed_only_within_the_recall() {
        let (rows, queries) = corpus_and_queries(200, 4, 8).unwrap();
        let [exact, loose] =
            [None, Some(0.95)].map(|recall| RecallWork::new("", "", &rows, &queries, 1, recall).unwrap());
        let mut answer = exact.ours(&Kernels::detect().unwrap()).unwrap().unwrap().answer().unwrap();
        assert!(exact.check(&answer).exact);
        answer[0] = (0..).map(f64::from).find(|row| !answer.contains(row)).unwrap();
        assert_eq!((exact.check(&answer), loose.check(&answer).recall), (Verdict::WRONG, Some(0.975)));
        answer[0] = answer[1];
        assert_eq!(loose.check(&answer), Verdict::WRONG, "a repeated row");
        answer[..3].fill(-1.0);
        assert_eq!(loose.check(&answer), Verdict::WRONG, "three misses in forty");
    }
}
