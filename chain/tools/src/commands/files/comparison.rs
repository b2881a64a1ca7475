//! What a search and a join share: the metric, the warnings about the input, and the progress and summary of the work.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::time::Instant;
use std::{fmt, io};

use clap::ValueEnum;
use serde::Serialize;
use tensor_datasets::tasks::{Frontend, Outcome, PairOptions, RecallReport, RowMetric, SearchStages};
use tensor_kernels::{BackendKind, Control, Kernels, RecallTarget, SparseMetric, Threshold};

use super::flags::{InputArgs, SetArgs};
use super::input::Input;
use super::loading::scratch_failure;
use super::recall_hint::RecallHint;
use crate::config::{Config, Device};
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::notice;
use crate::progress::Progress;

/// Up to and including this threshold, the commands pair empty rows too.
pub(super) const LOW_THRESHOLD: f64 = 1e-4;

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

    /// Whether a threshold means about the same for the terms of texts and for their shingles.
    pub(super) const fn suits_either_score(self) -> bool {
        matches!(self, Self::Cosine | Self::Jaccard)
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
    /// In a table whose long texts have another metric than its short ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) long_text_metric: Option<MetricArg>,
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
            long_text_metric: None,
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
        let metric = match self.long_text_metric {
            Some(other) => format!("{metric}, and long texts by {other},"),
            None => metric.to_string(),
        };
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

impl Criteria {
    pub(super) fn pair_options(self, threshold: Threshold) -> PairOptions {
        let mut options = PairOptions::new(self.metric.into(), threshold);
        options.skip_empty_rows = threshold.to_f64() > LOW_THRESHOLD;
        options.recall = self.recall;
        options
    }
}

/// The commands' side of a task on the rows of one or two files: its progress, its messages and its summary.
pub(super) struct Comparison<'a> {
    config: &'a Config,
    /// They report to `control`.
    pub(super) kernels: Kernels,
    control: Control,
    criteria: Criteria,
    corpus: &'a Input,
    queries: Option<&'a Input>,
    /// Starts once the task finds that a recall target would apply.
    hint: OnceCell<RecallHint>,
    progress: Progress,
    began: Instant,
}

impl<'a> Comparison<'a> {
    /// Warns of rows that the metric cannot tell apart, and starts the clock and the progress bar of this `activity`.
    pub(super) fn new(
        config: &'a Config,
        kernels: &Kernels,
        activity: &'static str,
        criteria: Criteria,
        corpus: &'a Input,
        queries: Option<&'a Input>,
    ) -> Self {
        let control = Control::new();
        let comparison = Self::under(&control, config, kernels, criteria, corpus, queries);
        Self { progress: Progress::of_control(config, activity, &control), ..comparison }
    }

    /// The same for a part of a job, which shows the progress of its `control` itself.
    pub(super) fn under(
        control: &Control,
        config: &'a Config,
        kernels: &Kernels,
        criteria: Criteria,
        corpus: &'a Input,
        queries: Option<&'a Input>,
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
            kernels: kernels.with_control(control),
            criteria,
            corpus,
            queries,
            hint: OnceCell::new(),
            progress: Progress::hidden(),
            control: control.clone(),
            began: Instant::now(),
        }
    }

    /// Summarises the work, and warns if a GPU was asked for in vain.
    pub(super) fn conclude(self, outcome: &Outcome) -> Summary {
        let Self { config, kernels, criteria, corpus, queries, progress, began, .. } = self;
        drop(progress);

        let backends = &outcome.backends;
        if matches!(config.device, Device::Gpu(_))
            && !backends.is_empty()
            && !backends.contains(&BackendKind::Gpu)
        {
            notice::warning(
                config,
                "the GPU could not run this search, so it ran on the CPU; the result is the same",
            );
        }

        let shape = (queries.unwrap_or(corpus).rows(), corpus.rows());
        let summary = Summary::new((&kernels, backends), (criteria.metric, criteria.threshold), shape, began);
        Summary { recall: outcome.recall, ..summary }
    }
}

/// For a task that has neither a score nor details to show.
impl Frontend for Input {
    type Error = Failure;

    fn unsuitable_metric(&self, metric: RowMetric) -> Failure {
        self.failure(format_args!("these rows cannot be compared by {metric}"))
    }

    fn too_large(&self, error: io::Error) -> Failure {
        self.failure(error)
    }

    fn storage_failed(&self, error: io::Error) -> Failure {
        scratch_failure(&error)
    }
}

impl Frontend for Comparison<'_> {
    type Error = Failure;

    fn unsuitable_metric(&self, metric: RowMetric) -> Failure {
        self.corpus.unsuitable_metric(metric)
    }

    fn too_large(&self, error: io::Error) -> Failure {
        self.corpus.failure(error)
    }

    fn storage_failed(&self, error: io::Error) -> Failure {
        scratch_failure(&error)
    }

    fn check_index_memory(&self, bytes: u64) -> Result<(), Failure> {
        self.corpus.check_memory(bytes, "an index of the rows")
    }

    fn suggest_recall(&self, target: RecallTarget) {
        self.hint.get_or_init(|| RecallHint::start(self.config, &self.control, target));
    }

    fn shows_details(&self) -> bool {
        self.config.verbosity > 0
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
