//! What `sample` and `outliers` share: they load a table, list some of its rows, and may copy a choice of them.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_datasets::Terms;
use tensor_datasets::files::write::{Column, FileFormat};
use tensor_datasets::tasks::RowMetric;
use tensor_datasets::tasks::corpus::Corpus;
use tensor_datasets::tasks::report::ExamplesReport;
use tensor_kernels::{Control, Metric};

use super::comparison::MetricArg;
use super::copy;
use super::destination::Destination;
use super::flags::InputArgs;
use super::input::Input;
use super::kept::KeptRows;
use super::labels::Labels;
use super::loading::Loading;
use super::results::{Results, Side};
use super::shards;
use crate::config::Config;
use crate::exit::Failure;
use crate::progress::Progress;

/// The input, and the outputs beside `--out`.
#[derive(Debug, Args)]
pub(super) struct SelectionArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    /// Several are read as one table.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// How to compare rows [default: l2, or cosine with --text and --sets].
    #[arg(long)]
    metric: Option<DistanceArg>,
    /// Write the whole list to this .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    list: Option<PathBuf>,
    /// Add these columns of the input to the list, separated by commas, or `all`.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    keep: Vec<String>,
    /// Write a page with examples to this .html file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Show vectors in the report by this column [default: the one with the most text].
    #[arg(long, value_name = "COLUMN", requires = "report", conflicts_with = "words")]
    label: Option<String>,
    #[command(flatten)]
    input: InputArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum DistanceArg {
    /// The Euclidean distance.
    #[value(alias = "euclidean")]
    L2,
    /// The distance is 1 - cosine.
    Cosine,
}

impl SelectionArgs {
    /// As the tasks take it, and as a summary names it.
    pub(super) fn metric(&self) -> (Metric, MetricArg) {
        match self.metric.unwrap_or(if self.input.reads_words() {
            DistanceArg::Cosine
        } else {
            DistanceArg::L2
        }) {
            DistanceArg::L2 => (Metric::L2, MetricArg::L2),
            DistanceArg::Cosine => (Metric::Cosine, MetricArg::Cosine),
        }
    }

    /// Checks the outputs, and then reads the input. Texts are compared by their topics, as in `kmeans`.
    pub(super) fn open(&self, config: &Config, out: Option<&Path>) -> Result<(Input, Outputs), Failure> {
        let inputs = Vec::from_iter(self.files.iter().map(PathBuf::as_path));
        let corpus =
            shards::corpus_for_folder(config, &self.files, &self.input.vectors.options().dialect, out)?;
        let others = [("--list", &self.list), ("--report", &self.report)];
        let kept = KeptRows::open(config, out, (&inputs, corpus.as_ref()), &others)?;
        let open = |path| Destination::open("--list", path, FileFormat::TABLES, &inputs);
        let list = self.list.as_deref().map(open).transpose()?;
        Destination::check_distinct(kept.file(), list.as_ref())?;
        let report = self.report.as_deref().map(|path| Destination::report(path, &inputs)).transpose()?;

        let loading = Loading {
            more_paths: &self.files[1..],
            terms: Terms::Words,
            whole_numbers: false,
            weighs_columns: false,
            narrowing: RowMetric::from(self.metric().1).narrowing(),
            ..Loading::new(&self.input, &self.files[0], &[])
        };
        let (input, _) = loading.load(config)?;
        kept.check_format(&input)?;
        Ok((input, Outputs { corpus, kept, list, report }))
    }
}

/// What has been opened before the input was read.
pub(super) struct Outputs {
    corpus: Option<Corpus>,
    kept: KeptRows,
    list: Option<Destination>,
    report: Option<Destination>,
}

/// The outputs of one input.
pub(super) struct Selection<'a> {
    config: &'a Config,
    input: &'a Input,
    labels: Labels<'a>,
    outputs: Outputs,
    pub(super) results: Results<'a>,
}

impl<'a> Selection<'a> {
    /// The list will have so many `lines`, with a row of the input in the first of its `columns`.
    pub(super) fn new(
        config: &'a Config,
        args: &SelectionArgs,
        (input, mut outputs): (&'a Input, Outputs),
        (columns, lines): (&[Column], usize),
    ) -> Result<Self, Failure> {
        if let Some(list) = &outputs.list {
            list.format().check_rows(lines).map_err(|error| list.failure(error))?;
        }
        let labels = Labels::choose(input, args.label.as_deref(), outputs.report.is_some())?;
        let side = Side { column: 0, names: ["id", "text"], input };
        let mut results = Results::new(config, outputs.list.take(), columns, &[side], &args.keep)?;
        results.flag = "list";
        if outputs.kept.is_piped() {
            results.leave_the_pipe();
        }
        Ok(Self { config, input, labels, outputs, results })
    }

    /// The name of `--out`.
    pub(super) fn out(&self) -> Option<String> {
        self.outputs.kept.name()
    }

    /// Writes the rows of the files that stay, and the report with this title. This must precede the list's lines.
    pub(super) fn write(
        &mut self,
        stays: &[bool],
        report: &ExamplesReport,
        title: &str,
    ) -> Result<(), Failure> {
        if let Some(file) = &self.outputs.report {
            file.write_text(&self.labels.examples_page(report, title)?)?;
        }
        let control = Control::new();
        let progress = Progress::of_control(self.config, "writing", &control);
        let kept = std::mem::replace(&mut self.outputs.kept, KeptRows::Nowhere);
        let reading = copy::reading(self.config, None, &control);
        kept.write_loaded(self.config, (self.input, self.outputs.corpus.as_ref()), stays, &reading)?;
        drop(progress);

        kept.commit_after(&mut self.results)?;
        self.outputs.report.take().map_or(Ok(()), |file| self.results.commit_last(file))
    }

    pub(super) fn finish(self, summary: impl Display + Serialize) -> Result<(), Failure> {
        self.results.finish(self.config, &[self.input], summary)
    }
}
