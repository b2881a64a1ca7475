//! `knn`: exact top-k search with 200 queries, on generated distributions and on the user's files.

use std::io;
use std::path::Path;

use tensor_datasets::generate::{Distribution, dense_rows};
use tensor_kernels::{DenseView, Kernels, Metric, SearchOptions, Wanted};

use super::contender::{Contender, Resident};
use super::exchange;
use super::oracle::{dot, squared_distance};
use super::workloads::{Baseline, Verdict, Workload, position, worse};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::Case;
use crate::record::names::KNN;
use crate::record::ratios::LEAST_RECALL;
use crate::record::work::Work;

const FAISS: &str = "faiss";
const SKLEARN: &str = "scikit-learn";
const QUERIES: usize = 200;
/// Number of queries that are checked; each costs one f64 pass over the corpus.
const CHECKED: usize = 50;
/// The values of k at which a file is searched.
pub const FILE_KS: [usize; 3] = [10, 100, 1_000];

/// A workload on generated rows.
pub struct Generated {
    name: &'static str,
    distribution: Distribution,
    rows: usize,
    dim: usize,
    metric: Metric,
    k: usize,
    baseline: &'static str,
}

const fn cosine(name: &'static str, distribution: Distribution, rows: usize) -> Generated {
    Generated { name, distribution, rows, dim: 384, metric: Metric::Cosine, k: 10, baseline: FAISS }
}

const fn l2(name: &'static str, distribution: Distribution, rows: usize, dim: usize) -> Generated {
    Generated { name, distribution, rows, dim, metric: Metric::L2, k: 10, baseline: SKLEARN }
}

const GAUSSIAN: Generated = cosine("gaussian", Distribution::Gaussian, 50_000);

/// Every generated workload. The baseline is scikit-learn where f32 arithmetic cannot find the neighbours.
pub const GENERATED: &[Generated] = &[
    GAUSSIAN,
    Generated { k: 100, ..GAUSSIAN },
    Generated { k: 1_000, ..GAUSSIAN },
    cosine("common-mean", Distribution::CommonMean, 20_000),
    cosine("outlier-columns", Distribution::OutlierColumns, 20_000),
    cosine("offset-100", Distribution::Offset, 20_000),
    l2("city", Distribution::City, 100_000, 2),
    l2("unix-time", Distribution::UnixTime, 50_000, 16),
    Generated { baseline: SKLEARN, ..cosine("near-copies", Distribution::NearCopies, 20_000) },
];

/// The name that `--filter` matches and that heads the table of a workload.
pub fn id(data: &str, k: usize) -> String {
    format!("{KNN}/top{k}/{data}")
}

impl Generated {
    /// See [`id`].
    pub fn id(&self) -> String {
        id(self.name, self.k)
    }

    /// Generates the rows; `quick` makes few and short ones.
    pub fn make(&self, quick: bool) -> Result<KnnWork, BenchError> {
        let (rows, dim) = if quick { (1_200, self.dim.min(16)) } else { (self.rows, self.dim) };
        let all = dense_rows(self.distribution, rows + QUERIES, dim, 7)?;
        let work = KnnWork::new(self.name, all.view(), self.metric, self.k)?;
        Ok(KnnWork { baseline: Some(self.baseline), ..work })
    }
}

/// The sizes of the corpus and of the query set that `rows` rows are split into.
pub fn split(rows: usize) -> (usize, usize) {
    let queries = QUERIES.min(rows / 2);
    (rows - queries, queries)
}

/// The description of a search on `rows`, which are split into corpus and queries.
pub fn describe(name: &str, rows: DenseView<'_>, metric: Metric, k: usize) -> Work {
    let ((corpus, queries), dim) = (split(rows.rows()), rows.dim());
    let variant = format!("{name}, {metric}, top {k}, {queries} x {corpus} x {dim} f32");
    Work { variant, ..Work::search(KNN, queries, corpus, dim).with("k", k as f64) }
}

/// A corpus, its queries and the true scores of a sample of them.
pub struct KnnWork {
    work: Work,
    corpus: Dense,
    queries: Dense,
    metric: Metric,
    k: usize,
    /// `None` for a file: FAISS unless it misses neighbours.
    baseline: Option<&'static str>,
    /// Each checked query with its k best scores, descending.
    best: Vec<(usize, Vec<f64>)>,
}

impl KnnWork {
    /// The last rows are the queries, the others the corpus. Needs at least two rows.
    pub fn new(name: &str, rows: DenseView<'_>, metric: Metric, k: usize) -> Result<Self, BenchError> {
        let (corpus, queries) = split(rows.rows());
        let k = k.min(corpus);
        let checked = (0..queries).step_by(queries.div_ceil(CHECKED).max(1));
        let queries = Dense::copy(rows.iter().skip(corpus), rows.dim());
        let corpus = Dense::copy(rows.iter().take(corpus), rows.dim());
        let (corpus_rows, query_rows) = (corpus.view()?, queries.view()?);
        let norms: Vec<f64> = corpus_rows.iter().map(norm).collect();
        let best = checked.map(|at| {
            let query = (query_rows.row(at), norm(query_rows.row(at)));
            let rows = corpus_rows.iter().zip(norms.iter().copied());
            let mut scores: Vec<f64> = rows.map(|row| score(metric, row, query)).collect();
            scores.sort_unstable_by(|a, b| b.total_cmp(a));
            (at, scores[..k].to_vec())
        });
        let best = best.collect();
        Ok(Self { work: describe(name, rows, metric, k), corpus, queries, metric, k, baseline: None, best })
    }

    /// The true scores of the rows in `found`; `None` unless they are distinct rows of the corpus.
    fn scores(&self, query: usize, found: &[f64]) -> Option<Vec<f64>> {
        let (corpus, query) = (self.corpus.view().ok()?, self.queries.view().ok()?.row(query));
        let (query, mut seen) = ((query, norm(query)), vec![false; corpus.rows()]);
        let scores = found.iter().map(|&row| {
            let at = position(row)?;
            let repeated = std::mem::replace(seen.get_mut(at)?, true);
            (!repeated).then(|| score(self.metric, (corpus.row(at), norm(corpus.row(at))), query))
        });
        scores.collect()
    }
}

/// The position of a metric in `METRICS` of `peers/knn.py`.
pub fn metric_code(metric: Metric) -> i64 {
    match metric {
        Metric::Cosine => 0,
        Metric::Dot => 1,
        Metric::L2 => 2,
    }
}

pub fn norm(row: &[f32]) -> f64 {
    dot(row, row).sqrt()
}

/// The f64 score of two rows, each given with its norm. Greater is nearer.
pub fn score(metric: Metric, (a, a_norm): (&[f32], f64), (b, b_norm): (&[f32], f64)) -> f64 {
    match metric {
        Metric::Dot => dot(a, b),
        Metric::Cosine if a_norm == 0.0 || b_norm == 0.0 => 0.0,
        Metric::Cosine => dot(a, b) / (a_norm * b_norm),
        Metric::L2 => -squared_distance(a, b).sqrt(),
    }
}

impl Workload for KnnWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some(KNN)
    }

    fn baseline(&self, measured: &[&Case]) -> Option<Baseline> {
        let faiss_is_exact = measured.iter().any(|case| {
            case.implementation.starts_with(FAISS) && case.recall.is_some_and(|got| got >= LEAST_RECALL)
        });
        // scikit-learn cannot search by dot product.
        let automatic = if faiss_is_exact || self.metric == Metric::Dot { FAISS } else { SKLEARN };
        let library = self.baseline.unwrap_or(automatic);
        let (target, target_with_vnni) = match (library, self.k) {
            (FAISS, ..=10) => (1.3, 3.0),
            (FAISS, 11..=100) => (1.0, 2.0),
            _ => (1.0, 1.0),
        };
        Some(Baseline { library, target, target_with_vnni })
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        let metric = metric_code(self.metric);
        exchange::write(folder, "parameters", &[exchange::integer(self.k), metric], None)?;
        exchange::write(folder, "rows", self.corpus.values(), Some(self.corpus.dim()))?;
        exchange::write(folder, "queries", self.queries.values(), Some(self.corpus.dim()))
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let (corpus, queries) = (kernels.corpus(self.corpus.view()?).value, self.queries.view()?);
        let options = SearchOptions::new(self.metric, Wanted::Top(self.k));
        let search = move || kernels.search_corpus(&corpus, queries, &options);
        Ok(Some(Box::new(Resident::new(kernels.level().name(), search, |found| {
            let found = found.as_ref().map(|run| run.value.as_slice()).unwrap_or_default();
            found.iter().flatten().map(|neighbor| f64::from(neighbor.row)).collect()
        }))))
    }

    /// Compares scores, not row numbers, so that any order of tied rows is right. The error is relative where
    /// scores exceed 1, because the oracle's own rounding grows with them.
    fn check(&self, answer: &[f64]) -> Verdict {
        if answer.len() != self.queries.rows() * self.k {
            return Verdict::WRONG;
        }
        let (mut worst, mut hits) = (0.0, 0);
        for (query, best) in &self.best {
            let Some(scores) = self.scores(*query, &answer[query * self.k..][..self.k]) else {
                return Verdict::WRONG;
            };
            let last = best[self.k - 1];
            let size = best[0].abs().max(last.abs());
            for (score, best) in scores.iter().zip(best) {
                worst = worse(worst, (best - score) / size.max(1.0));
                hits += usize::from(*score >= last - 1e-14 * size);
            }
        }
        Verdict { recall: Some(hits as f64 / (self.best.len() * self.k) as f64), ..Verdict::of(worst) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rows 0, 10, 30 and 70 on a line, and the queries 1, 12, 69 and 20.
    fn on_a_line() -> KnnWork {
        let values = [0.0, 10.0, 30.0, 70.0, 1.0, 12.0, 69.0, 20.0];
        KnnWork::new("line", DenseView::new(&values, 8, 1).unwrap(), Metric::L2, 2).unwrap()
    }

    #[test]
    fn the_check_accepts_ties_and_counts_missed_neighbours() {
        let work = on_a_line();
        let mut answer = [0.0, 1.0, 1.0, 0.0, 3.0, 2.0, 2.0, 1.0];
        assert_eq!(work.check(&answer), Verdict { recall: Some(1.0), ..Verdict::of(0.0) });
        answer[1] = 2.0;
        assert_eq!(work.check(&answer), Verdict { recall: Some(0.875), ..Verdict::of(20.0 / 9.0) });
        for wrong in [0.0, 4.0, -1.0, f64::NAN] {
            answer[1] = wrong;
            assert_eq!(work.check(&answer), Verdict::WRONG, "{wrong}");
        }
        assert_eq!(work.check(&[]), Verdict::WRONG);
    }

    #[test]
    fn a_file_is_compared_with_scikit_learn_only_where_faiss_misses_neighbours() {
        let with = |recall| {
            let faiss = Case { recall: Some(recall), ..Case::new(KNN, "faiss 1.0 IndexFlat", "line") };
            on_a_line().baseline(&[&faiss]).unwrap().library
        };
        assert_eq!((with(1.0), with(0.5)), (FAISS, SKLEARN));
    }
}
