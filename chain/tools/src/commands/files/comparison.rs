//! What a search and a join share: the metric, the warnings about the input, and the summary of the work.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Instant;

use clap::ValueEnum;
use serde::Serialize;
use tensor_datasets::matching::{RowMetric, RowsView};
use tensor_kernels::{BackendKind, BitMetric, Kernels, Metric, SparseBatch, SparseMetric, Threshold};

use super::flags::{InputArgs, SetArgs};
use super::input::Input;
use crate::config::{Config, Device};
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::notice;
use crate::progress::Progress;

/// The most that the kernels allocate for each sparse row, and for each of its values.
const SPARSE_ROW_BYTES: u64 = 160;
const SPARSE_VALUE_BYTES: u64 = 48;

/// How vectors are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum MetricArg {
    /// Cosine similarity; higher is nearer.
    Cosine,
    /// Inner product; higher is nearer.
    Dot,
    /// Euclidean distance, not squared; lower is nearer.
    #[value(alias = "euclidean")]
    L2,
    /// Jaccard index of the non-zero positions; higher is nearer.
    Jaccard,
    /// The number of bits that differ, in Boolean or --packed rows; lower is nearer.
    Hamming,
}

impl MetricArg {
    /// The value of `--metric`, if it suits what is read. That also sets the default.
    pub(super) fn choose(metric: Option<Self>, input: &InputArgs, sets: &SetArgs) -> Result<Self, Failure> {
        let reads_sets = input.reads_sets() || sets.shingles.is_some();
        let refusal = match metric.unwrap_or(if reads_sets { Self::Jaccard } else { Self::Cosine }) {
            metric if sets.packed && metric.bits().is_none() => {
                "--packed needs --metric hamming or --metric jaccard"
            }
            Self::Hamming if input.reads_words() => {
                "--metric hamming compares rows of bits, not --text or --sets"
            }
            metric => return Ok(metric),
        };
        Err(Failure::new(Exit::Usage, refusal))
    }

    pub(super) const fn dense(self) -> Option<Metric> {
        match self {
            Self::Cosine => Some(Metric::Cosine),
            Self::Dot => Some(Metric::Dot),
            Self::L2 => Some(Metric::L2),
            Self::Jaccard | Self::Hamming => None,
        }
    }

    pub(super) const fn sparse(self) -> Option<SparseMetric> {
        match self {
            Self::Cosine => Some(SparseMetric::Cosine),
            Self::Dot => Some(SparseMetric::Dot),
            Self::L2 => Some(SparseMetric::L2),
            Self::Jaccard => Some(SparseMetric::Jaccard),
            Self::Hamming => None,
        }
    }

    pub(super) const fn bits(self) -> Option<BitMetric> {
        match self {
            Self::Jaccard => Some(BitMetric::Jaccard),
            Self::Hamming => Some(BitMetric::Hamming),
            Self::Cosine | Self::Dot | Self::L2 => None,
        }
    }

    /// Refuses a threshold outside the range of the metric, such as a cosine of 95 meant as a percentage.
    pub(super) fn check(self, threshold: Threshold) -> Result<(), Failure> {
        let (range, expected) = match self {
            Self::Cosine => (-1.0..=1.0, "a cosine lies between -1 and 1"),
            Self::Jaccard => (0.0..=1.0, "a Jaccard index lies between 0 and 1"),
            Self::L2 | Self::Hamming => (0.0..=f64::INFINITY, "a distance cannot be negative"),
            Self::Dot => return Ok(()),
        };
        match range.contains(&threshold.to_f64()) {
            true => Ok(()),
            false => Err(Failure::new(Exit::Usage, format!("--threshold {threshold}: {expected}"))),
        }
    }
}

impl From<MetricArg> for RowMetric {
    fn from(metric: MetricArg) -> Self {
        metric.sparse().map_or(Self::Hamming, Self::Vectors)
    }
}

impl fmt::Display for MetricArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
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

impl Summary {
    pub(super) fn new(
        (kernels, backends): (&Kernels, &BTreeSet<BackendKind>),
        (metric, threshold): (MetricArg, Option<Threshold>),
        (queries, corpus_rows): (usize, usize),
        began: Instant,
    ) -> Self {
        let backends: Vec<_> = backends.iter().map(ToString::to_string).collect();
        let backends = if backends.is_empty() { "cpu".to_owned() } else { backends.join(" and ") };
        let threads = counted(kernels.threads() as u64, "thread");
        Self {
            metric,
            threshold: threshold.map(|threshold| threshold.to_f64()),
            queries,
            corpus_rows,
            device: format!("{backends} ({}, {threads})", kernels.level()),
            seconds: began.elapsed().as_secs_f64(),
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { metric, queries, corpus_rows, device, seconds, .. } = self;
        let (queries, rows) = (grouped(*queries as u64), counted(*corpus_rows as u64, "row"));
        write!(f, "compared {queries} x {rows} by {metric} in {seconds:.2} s on {device}")
    }
}

/// Compares the rows of one or two files, in one call of a kernel or in one for each block.
pub(super) struct Comparison<'a> {
    pub(super) config: &'a Config,
    pub(super) kernels: &'a Kernels,
    pub(super) metric: MetricArg,
    pub(super) threshold: Option<Threshold>,
    corpus: &'a Input,
    queries: Option<&'a Input>,
    pub(super) backends: BTreeSet<BackendKind>,
    /// Counts the blocks, if there are several. The calls then show no progress and no details of their own.
    blocks: Option<Progress>,
    began: Instant,
}

impl<'a> Comparison<'a> {
    /// Starts the clock, and warns of rows that the metric cannot tell apart.
    pub(super) fn new(
        config: &'a Config,
        kernels: &'a Kernels,
        (metric, threshold): (MetricArg, Option<Threshold>),
        (corpus, queries): (&'a Input, Option<&'a Input>),
        blocks: usize,
    ) -> Self {
        let files = || std::iter::once(corpus).chain(queries);
        let has_no_zero =
            |file: &Input| file.dense_rows().is_some_and(|rows| rows.iter().all(|row| !row.contains(&0.0)));
        if metric == MetricArg::Cosine || (metric == MetricArg::Jaccard && corpus.has_shingles()) {
            files().for_each(|file| file.warn_of_zero_rows(config));
        } else if metric == MetricArg::Jaccard && corpus.looks_packed() {
            corpus.warn(config, "each byte counts as one element; if it holds eight bits, add --packed");
        } else if metric == MetricArg::Jaccard && files().all(has_no_zero) {
            corpus.warn(
                config,
                "no value is zero, so every Jaccard index is 1; --sets reads lists of ids or tags",
            );
        }
        let (backends, blocks) =
            (BTreeSet::new(), (blocks > 1).then(|| Progress::new(config, "blocks", blocks)));
        Self { config, kernels, metric, threshold, corpus, queries, backends, blocks, began: Instant::now() }
    }

    pub(super) fn count_block(&self) {
        self.blocks.iter().for_each(Progress::step);
    }

    /// Shows the progress of a call, unless blocks are counted.
    pub(super) fn progress(&self, start: impl FnOnce() -> Progress) -> Option<Progress> {
        self.blocks.is_none().then(start)
    }

    pub(super) const fn shows_details(&self) -> bool {
        self.config.verbosity > 0 && self.blocks.is_none()
    }

    pub(super) fn unsuitable_metric(&self) -> Failure {
        self.corpus.failure(format_args!("these rows cannot be compared by {}", self.metric))
    }

    /// Rows for a sparse kernel, if there is memory for its work. Dense rows are copied without their zeros.
    pub(super) fn sparse<'r>(&self, rows: RowsView<'r>) -> Result<Cow<'r, SparseBatch<'r>>, Failure> {
        let stored = |row| rows.entries(row).filter(|(_, value)| *value != 0.0);
        let non_zeros = match rows {
            RowsView::Sparse(rows) => rows.nnz(),
            RowsView::Dense(_) => (0..rows.rows()).flat_map(stored).count(),
            RowsView::Bits(_) => return Err(self.unsuitable_metric()),
        };
        let bytes = rows.rows() as u64 * SPARSE_ROW_BYTES + non_zeros as u64 * SPARSE_VALUE_BYTES;
        self.corpus.check_memory(bytes, "an index of the rows")?;
        if let RowsView::Sparse(rows) = rows {
            return Ok(Cow::Borrowed(rows));
        }
        let (mut indptr, mut indices, mut values) =
            (vec![0], Vec::with_capacity(non_zeros), Vec::with_capacity(non_zeros));
        for row in 0..rows.rows() {
            for (index, value) in stored(row) {
                indices.push(index as u32);
                values.push(value);
            }
            indptr.push(indices.len());
        }
        // A dense view has at most `u32::MAX` components.
        Ok(Cow::Owned(SparseBatch::new(rows.dim() as u32, indptr, indices, values)?))
    }

    /// Summarises the work, and warns if a GPU was asked for in vain.
    pub(super) fn conclude(self) -> Summary {
        let Self { config, kernels, backends, corpus, .. } = &self;
        if matches!(config.device, Device::Gpu(_))
            && !backends.is_empty()
            && !backends.contains(&BackendKind::Gpu)
        {
            notice::warning(
                config,
                "the GPU could not run this search, so it ran on the CPU; the result is the same",
            );
        }
        let shape = (self.queries.unwrap_or(corpus).rows(), corpus.rows());
        Summary::new((kernels, backends), (self.metric, self.threshold), shape, self.began)
    }
}
