//! The search behind `search` and `pairs`: picks the dense or the sparse kernel and runs all queries through it.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::time::Instant;

use clap::ValueEnum;
use serde::Serialize;
use tensor_datasets::files::fits_in_memory;
use tensor_kernels::{
    BackendKind, Corpus, DenseView, Kernels, Metric, Neighbor, Run, SearchStats, SparseMetric, Threshold,
};

use super::batches;
use super::input::Input;
use crate::config::{Config, Device};
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::notice;
use crate::progress::Progress;

/// For fewer queries than this, preparing the corpus costs more than it saves.
const PREPARE_FROM_QUERIES: usize = 8;

/// How vectors are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum MetricArg {
    /// Cosine similarity; higher is nearer.
    Cosine,
    /// Inner product; higher is nearer.
    Dot,
    /// Euclidean distance, not squared; lower is nearer.
    L2,
    /// Jaccard index of the non-zero positions; higher is nearer.
    Jaccard,
}

impl MetricArg {
    pub(super) const fn dense(self) -> Option<Metric> {
        match self {
            Self::Cosine => Some(Metric::Cosine),
            Self::Dot => Some(Metric::Dot),
            Self::L2 => Some(Metric::L2),
            Self::Jaccard => None,
        }
    }

    const fn sparse(self) -> SparseMetric {
        match self {
            Self::Cosine => SparseMetric::Cosine,
            Self::Dot => SparseMetric::Dot,
            Self::L2 => SparseMetric::L2,
            Self::Jaccard => SparseMetric::Jaccard,
        }
    }

    /// Refuses a threshold outside the range of the metric, such as a cosine of 95 meant as a percentage.
    pub(super) fn check(self, threshold: Threshold) -> Result<(), Failure> {
        let (range, expected) = match self {
            Self::Cosine => (-1.0..=1.0, "a cosine lies between -1 and 1"),
            Self::Jaccard => (0.0..=1.0, "a Jaccard index lies between 0 and 1"),
            Self::L2 => (0.0..=f64::INFINITY, "a distance cannot be negative"),
            Self::Dot => return Ok(()),
        };
        match range.contains(&threshold.to_f64()) {
            true => Ok(()),
            false => Err(Failure::new(Exit::Usage, format!("--threshold {threshold}: {expected}"))),
        }
    }
}

impl fmt::Display for MetricArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

/// A search of every row of `queries` in `corpus`. At least one of `k` and `threshold` is set.
pub(super) struct Search<'a> {
    pub(super) corpus: &'a Input,
    /// `None` searches the corpus for its own rows.
    pub(super) queries: Option<&'a Input>,
    pub(super) metric: MetricArg,
    pub(super) k: Option<usize>,
    pub(super) threshold: Option<Threshold>,
}

/// What was searched, on which device, and how long it took.
#[derive(Serialize)]
pub(super) struct Summary {
    metric: MetricArg,
    threshold: Option<f64>,
    queries: usize,
    corpus_rows: usize,
    device: String,
    /// Includes preparing the corpus and writing the results, but not reading the input.
    seconds: f64,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { metric, queries, corpus_rows, device, seconds, .. } = self;
        let (queries, rows) = (grouped(*queries as u64), counted(*corpus_rows as u64, "row"));
        write!(f, "compared {queries} x {rows} by {metric} in {seconds:.2} s on {device}")
    }
}

impl Search<'_> {
    /// Calls `visit` with each query's neighbours, nearest first, in query order.
    pub(super) fn run(
        &self,
        config: &Config,
        kernels: &Kernels,
        mut visit: impl FnMut(usize, Vec<Neighbor>) -> Result<(), Failure>,
    ) -> Result<Summary, Failure> {
        self.warn_of_zero_rows(config);
        let (corpus, queries) = (self.corpus, self.queries.unwrap_or(self.corpus));
        let began = Instant::now();
        let progress = Progress::new(config, "searching", queries.rows());
        let mut backends = BTreeSet::new();
        let mut run_batches = |kernel: &mut Kernel<'_>| {
            let search = |batch, k| {
                let run = kernel(batch, k)?;
                backends.insert(run.info.backend);
                Ok(run.value)
            };
            batches::for_each_query(queries.rows(), corpus.rows(), self.k, search, |query, neighbors| {
                progress.step();
                visit(query, neighbors)
            })
        };
        let stages = match (corpus.dense_rows(), queries.dense_rows(), self.metric.dense()) {
            (Some(rows), Some(queries), Some(metric)) => {
                let prepared =
                    match queries.rows() < PREPARE_FROM_QUERIES || !can_pack(rows.rows(), rows.dim()) {
                        true => Corpus::unpacked(rows),
                        false => kernels.corpus(rows).value,
                    };
                let mut total = SearchStats::default();
                run_batches(&mut |batch, k| {
                    let mut values = Vec::with_capacity(batch.len() * queries.dim());
                    batch.clone().for_each(|query| values.extend_from_slice(queries.row(query)));
                    let batch = DenseView::new(&values, batch.len(), queries.dim())?;
                    let (run, stats) =
                        kernels.search_with_stats(&prepared, batch, metric, k, self.threshold)?;
                    total += stats;
                    Ok(run)
                })?;
                total.to_string()
            }
            _ => {
                let rows = corpus.to_sparse()?;
                let queries = self.queries.map(Input::to_sparse).transpose()?;
                let queries = queries.as_ref().unwrap_or(&rows);
                let prepared = kernels.sparse_corpus(&rows)?.value;
                let metric = self.metric.sparse();
                run_batches(&mut |batch, k| {
                    Ok(kernels.search_sparse(&prepared, queries, batch, metric, k, self.threshold)?)
                })?;
                format!("inverted index of {}", counted(rows.nnz() as u64, "non-zero"))
            }
        };
        drop(progress);
        notice::detail(config, format_args!("search stages: {stages}"));
        Ok(self.conclude(config, kernels, &backends, began))
    }

    pub(super) fn warn_of_zero_rows(&self, config: &Config) {
        if self.metric == MetricArg::Cosine {
            std::iter::once(self.corpus).chain(self.queries).for_each(|file| file.warn_of_zero_rows(config));
        }
    }

    /// Summarises the work that `backends` have done, and warns if a GPU was asked for in vain.
    pub(super) fn conclude(
        &self,
        config: &Config,
        kernels: &Kernels,
        backends: &BTreeSet<BackendKind>,
        began: Instant,
    ) -> Summary {
        if matches!(config.device, Device::Gpu(_)) && !backends.contains(&BackendKind::Gpu) {
            notice::warning(
                config,
                "the GPU could not run this search, so it ran on the CPU; the result is the same",
            );
        }
        let backends: Vec<_> = backends.iter().map(ToString::to_string).collect();
        let threads = counted(kernels.threads() as u64, "thread");
        Summary {
            metric: self.metric,
            threshold: self.threshold.map(|threshold| threshold.to_f64()),
            queries: self.queries.unwrap_or(self.corpus).rows(),
            corpus_rows: self.corpus.rows(),
            device: format!("{} ({}, {threads})", backends.join(" and "), kernels.level()),
            seconds: began.elapsed().as_secs_f64(),
        }
    }
}

/// Whether to keep the int8 copy of a packed [`Corpus`]: rows padded to 64 bytes, and up to 58 more for each.
///
/// It must fit in memory and, from 128 columns on, add at most a third to the f32 rows, plus 32 MiB. Otherwise each
/// batch of queries packs the rows piece by piece.
fn can_pack(rows: usize, dim: usize) -> bool {
    let (rows, dim) = (rows as u64, dim as u64);
    let copy = rows.saturating_mul(dim.next_multiple_of(64) + 58);
    let third = rows.saturating_mul(dim).saturating_mul(4) / 3;
    fits_in_memory(copy) && (dim < 128 || copy <= third + (32 << 20))
}

/// Searches a range of the queries for at most `k` neighbours each.
type Kernel<'a> = dyn FnMut(Range<usize>, Option<usize>) -> Result<Run<Vec<Vec<Neighbor>>>, Failure> + 'a;

#[cfg(test)]
mod tests {
    use super::can_pack;

    #[test]
    fn a_corpus_is_packed_only_if_the_copy_fits_in_memory() {
        assert!(can_pack(10_000, 128));
        assert!(!can_pack(1 << 31, 1 << 30));
    }

    #[test]
    fn padding_may_not_add_more_than_a_third_to_a_large_corpus() {
        assert!(can_pack(1_000_000, 192));
        assert!(!can_pack(1_000_000, 129));
    }
}
