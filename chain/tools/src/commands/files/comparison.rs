//! What a search and a join share: the metric, the warnings about the input, and the progress and summary of the work.

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;
use std::time::Instant;

use clap::ValueEnum;
use serde::Serialize;
use tensor_datasets::matching::{Block, Frontend, RecallReport, RowMetric, RowsView, SearchStages};
use tensor_kernels::{BackendKind, Control, Kernels, RecallTarget, RunInfo, SparseMetric, Threshold};

use super::flags::{InputArgs, SetArgs};
use super::input::Input;
use super::recall_hint::RecallHint;
use crate::config::{Config, Device};
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::notice;
use crate::progress::{Passes, Progress};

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
            Self::Cosine | Self::Dot | Self::L2 if sets.packed => {
                "--packed needs --metric hamming or --metric jaccard"
            }
            Self::Hamming if input.reads_words() => {
                "--metric hamming compares rows of bits, not --text or --sets"
            }
            metric => return Ok(metric),
        };
        Err(Failure::new(Exit::Usage, refusal))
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
        match metric {
            MetricArg::Cosine => Self::Vectors(SparseMetric::Cosine),
            MetricArg::Dot => Self::Vectors(SparseMetric::Dot),
            MetricArg::L2 => Self::Vectors(SparseMetric::L2),
            MetricArg::Jaccard => Self::Vectors(SparseMetric::Jaccard),
            MetricArg::Hamming => Self::Hamming,
        }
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
    /// Only with `--recall` on a data file.
    #[serde(flatten, serialize_with = "super::recall::serialize")]
    pub(super) recall: Option<RecallReport>,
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
            recall: None,
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { metric, queries, corpus_rows, device, seconds, .. } = self;
        let queries = grouped(*queries as u64);
        let rows = counted(*corpus_rows as u64, "row");
        write!(f, "compared {queries} x {rows} by {metric} in {seconds:.2} s on {device}")?;
        if let Some(report) = self.recall {
            write!(f, "\nthe result is {report}")?;
        }
        Ok(())
    }
}

/// Which rows count as near, and how many of them must be found.
#[derive(Clone, Copy)]
pub(super) struct Criteria {
    pub(super) metric: MetricArg,
    pub(super) threshold: Option<Threshold>,
    pub(super) recall: Option<RecallTarget>,
}

/// Compares the rows of one or two files, in one call of a kernel or in one for each block.
pub(super) struct Comparison<'a> {
    config: &'a Config,
    pub(super) kernels: &'a Kernels,
    pub(super) criteria: Criteria,
    corpus: &'a Input,
    queries: Option<&'a Input>,
    backends: BTreeSet<BackendKind>,
    /// Counts the blocks, if there are several. The calls then show no progress and no details of their own.
    blocks: Option<Progress>,
    /// One percentage for all calls, which then show none of their own.
    passes: Option<Passes>,
    /// The pairs of rows in the blocks that have not begun.
    later_pairs: u64,
    recall: RecallReport,
    hint: Rc<RecallHint<'a>>,
    began: Instant,
}

impl<'a> Comparison<'a> {
    /// Starts the clock, and warns of rows that the metric cannot tell apart.
    pub(super) fn new(
        config: &'a Config,
        kernels: &'a Kernels,
        criteria: Criteria,
        corpus: &'a Input,
        queries: Option<&'a Input>,
        blocks: &[Block],
    ) -> Self {
        let metric = criteria.metric;
        corpus.warn_of_other_metric(config, RowMetric::from(metric));
        let files = || std::iter::once(corpus).chain(queries);
        let has_no_zero = |file: &Input| {
            let mut entries = (0..file.rows()).flat_map(|row| file.view().entries(row));
            file.view().dense().is_some() && entries.all(|(_, value)| value != 0.0)
        };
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

        Self {
            config,
            kernels,
            criteria,
            corpus,
            queries,
            backends: BTreeSet::new(),
            blocks: (blocks.len() > 1).then(|| Progress::new(config, "blocks", blocks.len())),
            passes: None,
            later_pairs: blocks.iter().map(|block| pairs_in_block(block, queries.is_some())).sum(),
            recall: RecallReport::default(),
            hint: Rc::new(RecallHint::new(config)),
            began: Instant::now(),
        }
    }

    /// Shows one percentage for the joins that follow, whose shares add up to `total`.
    pub(super) fn show_passes(&mut self, total: f64) {
        self.passes = self.blocks.is_none().then(|| Passes::new(self.config, "joining", total));
    }

    pub(super) fn begin_pass(&self, share: f64) {
        if let Some(passes) = &self.passes {
            passes.begin(share);
        }
    }

    pub(super) fn begin_block(&mut self, block: &Block) {
        self.blocks.iter().for_each(Progress::step);
        self.later_pairs -= pairs_in_block(block, self.queries.is_some());
    }

    /// The work of the blocks that have not begun, as a multiple of that on these rows.
    pub(super) fn later_work(&self, left: RowsView<'_>, right: Option<RowsView<'_>>) -> f64 {
        self.later_pairs as f64 / count_pairs(left.rows(), right.map(RowsView::rows)).max(1) as f64
    }

    /// Shared, because it watches calls that borrow the comparison.
    pub(super) fn hint(&self) -> Rc<RecallHint<'a>> {
        Rc::clone(&self.hint)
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
        let Criteria { metric, threshold, recall: target } = self.criteria;
        let summary = Summary::new((kernels, backends), (metric, threshold), shape, self.began);
        Summary { recall: target.map(|_| self.recall), ..summary }
    }
}

fn pairs_in_block(block: &Block, has_two_files: bool) -> u64 {
    count_pairs(block.first.len(), has_two_files.then_some(block.second.len()))
}

const fn count_pairs(left: usize, right: Option<usize>) -> u64 {
    match right {
        Some(right) => left as u64 * right as u64,
        None => left as u64 * left.saturating_sub(1) as u64 / 2,
    }
}

impl Frontend for Comparison<'_> {
    type Error = Failure;
    type Progress = Option<Progress>;

    fn unsuitable_metric(&self, metric: RowMetric) -> Failure {
        self.corpus.failure(format_args!("these rows cannot be compared by {metric}"))
    }

    fn record_run(&mut self, info: RunInfo) {
        self.backends.insert(info.backend);
    }

    fn record_recall(&mut self, report: RecallReport) {
        self.recall.merge(report);
    }

    fn check_index_memory(&self, bytes: u64) -> Result<(), Failure> {
        self.corpus.check_memory(bytes, "an index of the rows")
    }

    fn watch_kernel(&self, activity: &'static str, control: &Control) -> Option<Progress> {
        if let Some(passes) = &self.passes {
            passes.follow_kernel(control);
            return None;
        }
        self.blocks.is_none().then(|| Progress::of_kernel(self.config, activity, control))
    }

    fn watch_queries(&self, queries: usize) -> Option<Progress> {
        if let Some(passes) = &self.passes {
            return Some(passes.follow_steps(queries));
        }
        self.blocks.is_none().then(|| Progress::new(self.config, "searching", queries))
    }

    fn count_query(progress: &Option<Progress>) {
        progress.iter().for_each(Progress::step);
    }

    fn shows_details(&self) -> bool {
        self.config.verbosity > 0 && self.blocks.is_none()
    }

    fn show_join_method(&self, method: &dyn fmt::Display) {
        notice::detail(self.config, format_args!("join method: {method}"));
    }

    fn show_search_stages(&self, stages: &SearchStages) {
        let stages = match stages {
            SearchStages::Dense(stats) => stats.to_string(),
            SearchStages::Sparse { methods, non_zeros } => {
                let methods = if methods.is_empty() { "no index".to_owned() } else { methods.join(" and ") };
                format!("{methods} of {}", counted(*non_zeros as u64, "non-zero"))
            }
            SearchStages::Bits { method, row_bytes } => {
                format!("{method} of packed rows of {}", counted(*row_bytes as u64, "byte"))
            }
        };
        notice::detail(self.config, format_args!("search stages: {stages}"));
    }
}
