//! Deduplicates files of texts or of `vectors` within a memory budget.

mod vectors;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use numpy::IntoPyArray;
use pyo3::exceptions::{PyKeyboardInterrupt, PyOSError};
use pyo3::prelude::*;
use pyo3::types::PyDict;
use tensor_datasets::ShingleOptions;
use tensor_datasets::files::Dialect;
use tensor_datasets::tasks::RecallReport;
use tensor_datasets::tasks::corpus::{
    Corpus, CorpusError, Duplicate, DuplicateRule, FINDING_SHARE, Labels, OutputFolder, Row, ScanOptions,
    ShingleCriteria,
};
use tensor_kernels::{Control, Kernels, Threads};
use tensor_tools::commands::files::input::empty_texts_warning;
use tensor_tools::commands::files::{Destination, shared_file};
use tensor_tools::exit::{Exit, Failure};
use tensor_tools::resources::{ResourceRequest, parse_budget};

use self::vectors::Vectors;
use crate::engine::{Engine, control_of};
use crate::error::{Error, Result};
use crate::frontend::scratch_error;
use crate::memory::check_bytes;
use crate::read::{PyDialect, as_arguments, as_dialect, unreadable};
use crate::recall::PyReport;

/// What the result takes for each dropped row, here and in Python, without and with short ids.
const BYTES_PER_DUPLICATE: usize = 96;
const BYTES_PER_DUPLICATE_WITH_IDS: usize = 512;
/// Without an output, all that follows the comparison is to read the ids of the dropped rows.
const FINDING_SHARE_WITHOUT_OUTPUT: f64 = 0.9;

/// The arguments of [`dedupe_files`], from a dictionary.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Request {
    paths: Vec<PathBuf>,
    /// Without one, only equal rows are duplicates.
    threshold: Option<String>,
    prefer: Option<String>,
    against: Vec<PathBuf>,
    text: Option<String>,
    /// Present if the rows are vectors instead of texts.
    vectors: Option<Vectors>,
    id_column: Option<String>,
    shingles: NonZeroUsize,
    fold_accents: bool,
    out: Option<PathBuf>,
    writes_shards: bool,
    memory: Option<String>,
    scratch: Option<PathBuf>,
}

/// Returns the number of rows, the names of the shards, the dropped rows, their kept rows, their scores and the
/// recall.
///
/// `warn` gets each warning as it arises, on any thread, since the job may take hours.
#[pyfunction]
pub(crate) fn dedupe_files<'py>(
    py: Python<'py>,
    engine: &Engine,
    request: Request,
    dialect: PyDialect,
    warn: Py<PyAny>,
) -> Result<Bound<'py, PyDict>> {
    if let Some(file) = shared_file(&request.paths, &request.against) {
        let file = file.display();
        return Err(Error::value(format!(
            "against: {file} is also in paths, so all its rows would be dropped"
        )));
    }
    let dialect = as_dialect(dialect);
    let listing = engine.run_any(py, usize::MAX, |kernels| {
        let monitor = Monitor { control: control_of(kernels), warn: &warn };
        let listing = match &request.vectors {
            Some(vectors) => vectors.run(&request, kernels, &dialect, &monitor)?,
            None => request.run(kernels, &dialect, &monitor)?,
        };
        Ok((listing, None))
    })?;

    let result = PyDict::new(py);
    result.set_item("rows", listing.rows)?;
    result.set_item("shards", listing.shards)?;
    result.set_item("removed", listing.dropped.into_dict(py)?)?;
    result.set_item("kept", listing.kept.into_dict(py)?)?;
    result.set_item("in_against", listing.in_against.into_pyarray(py))?;
    result.set_item("score", listing.scores.into_pyarray(py))?;
    result.set_item("recall", listing.recall.map(PyReport::from))?;
    Ok(result)
}

/// Where the kept rows go.
enum Output {
    File(Destination),
    Shards(OutputFolder),
}

impl Request {
    fn run(&self, kernels: &Kernels, dialect: &Dialect, monitor: &Monitor<'_>) -> Result<Listing> {
        let failed = |error| self.exception(error);
        let (corpus, older) = self.open_corpora(kernels, dialect, monitor)?;
        let rule = DuplicateRule { near: self.criteria()?, older: older.as_ref(), older_column: None };
        let output = self.out.as_deref().map(|path| self.open_output(path, &corpus)).transpose()?;

        let control = &monitor.control;
        let finding =
            control.part(if output.is_some() { FINDING_SHARE } else { FINDING_SHARE_WITHOUT_OUTPUT });
        let warn = |warning| monitor.report(format!("memory: {warning}"));
        let found = corpus.find_duplicates(&self.options(), rule, &finding, &warn).map_err(failed)?;
        let summary = found.summary();
        let mut warnings = [&summary.warnings[..], &summary.gap_warnings].concat();
        let first_empty_row = summary.first_empty_row.filter(|_| rule.near.is_some());
        warnings.extend(first_empty_row.map(|first| empty_texts_warning(summary.empty_rows, first)));
        if let Some((older, summary)) = older.as_ref().zip(found.older_summary()) {
            monitor.report_about(older, [&summary.warnings[..], &summary.gap_warnings].concat());
        }
        self.check_listing(summary.rows, found.dropped().count())?;

        let written = match &output {
            Some(Output::File(out)) => out.write_corpus(&corpus, &found, control),
            Some(Output::Shards(folder)) => found.write_shards(folder, control),
            None => Ok(Vec::new()),
        };
        warnings.extend(written.map_err(failed)?);
        monitor.report_about(&corpus, warnings);

        let duplicates = found.dropped_rows(control).map_err(failed)?;
        let listing = Listing::of(summary.rows, duplicates).map_err(failed)?;
        self.commit(output, control)?;
        Ok(listing)
    }

    /// Refuses a result that does not fit in memory.
    fn check_listing(&self, rows: usize, dropped: usize) -> Result<()> {
        let row_bytes =
            if self.id_column.is_some() { BYTES_PER_DUPLICATE_WITH_IDS } else { BYTES_PER_DUPLICATE };
        check_bytes(rows + row_bytes * dropped, "the list of dropped rows")
    }

    /// Gives the output its name, unless the job was cancelled.
    fn commit(&self, output: Option<Output>, control: &Control) -> Result<()> {
        match output {
            _ if control.is_cancelled() => Err(self.exception(CorpusError::Cancelled)),
            Some(Output::File(out)) => out.commit().map(drop).map_err(unwritable),
            Some(Output::Shards(folder)) => folder.commit().map_err(|error| self.exception(error)),
            None => Ok(()),
        }
    }

    fn criteria(&self) -> Result<Option<ShingleCriteria>> {
        let Some(threshold) = &self.threshold else { return Ok(None) };
        let mut shingles = ShingleOptions::new(self.shingles);
        shingles.fold_accents = self.fold_accents;
        Ok(Some(ShingleCriteria { shingles, threshold: threshold.parse()? }))
    }

    fn options(&self) -> ScanOptions {
        let mut options = ScanOptions::default();
        options.column.clone_from(&self.text);
        options.id_column.clone_from(&self.id_column);
        options.prefer.clone_from(&self.prefer);
        options.labels = if self.id_column.is_some() { Labels::Ids } else { Labels::None };
        options
    }

    fn resources(&self, kernels: &Kernels) -> Result<ResourceRequest<'_>> {
        let parse = |text| {
            parse_budget(text).map_err(|expected| Error::value(format!("memory: got {text}, {expected}")))
        };
        Ok(ResourceRequest {
            inputs: &self.paths,
            out: self.out.as_deref(),
            budget: self.memory.as_deref().map(parse).transpose()?,
            scratch: self.scratch.as_deref(),
            threads: Threads::from_count(kernels.threads()),
        })
    }

    /// The input, and the older corpus if there is one.
    fn open_corpora(
        &self,
        kernels: &Kernels,
        dialect: &Dialect,
        monitor: &Monitor<'_>,
    ) -> Result<(Corpus, Option<Corpus>)> {
        let (resources, warnings) = self.resources(kernels)?.resolve();
        // Vectors have a plan of their own.
        if self.vectors.is_none() {
            warnings.into_iter().for_each(|warning| monitor.report(warning));
        }
        let open = |paths| Corpus::open(paths, dialect, resources.clone());
        let corpus = open(&self.paths).map_err(|error| self.exception(error))?;
        let older =
            (!self.against.is_empty()).then(|| open(&self.against)).transpose().map_err(
                |error| match error {
                    CorpusError::CannotStream(reason) => cannot_stream("against", &reason),
                    error => self.exception(error),
                },
            )?;
        Ok((corpus, older))
    }

    fn open_output(&self, path: &Path, corpus: &Corpus) -> Result<Output> {
        if self.writes_shards {
            return OutputFolder::create(path, corpus)
                .map(Output::Shards)
                .map_err(|error| self.exception(error));
        }

        let inputs: Vec<&Path> = self.paths.iter().chain(&self.against).map(PathBuf::as_path).collect();
        let out = Destination::open("out:", path, &corpus.formats(), &inputs).map_err(unwritable)?;
        corpus.check_copy(out.format()).map_err(|error| self.exception(error))?;
        Ok(Output::File(out))
    }

    fn exception(&self, error: CorpusError) -> Error {
        let out = self.out.as_deref().unwrap_or(Path::new("")).display();
        match error {
            CorpusError::CannotStream(reason) => cannot_stream("paths", &reason),
            CorpusError::Usage(reason) => Error::value(format!("out: {out}: {reason}")),
            CorpusError::Input(error) => unreadable(error),
            CorpusError::Scratch { error, .. } => scratch_error(&error),
            CorpusError::Output(error) => Error::os(&error, format!("{out}: {error}")),
            CorpusError::Resources(error) => Error::os(&error, &error),
            CorpusError::Cancelled => PyKeyboardInterrupt::new_err(()).into(),
        }
    }
}

fn cannot_stream(argument: &str, reason: &str) -> Error {
    let reason = as_arguments(reason);
    Error::value(format!(
        "{argument}: cannot be streamed, because {reason}; read() and dedupe() work in memory"
    ))
}

fn unwritable(failure: Failure) -> Error {
    let message = failure.message().unwrap_or_default().to_owned();
    match failure.exit() {
        Exit::Usage => Error::value(message),
        _ => PyOSError::new_err(message).into(),
    }
}

/// Passes the warnings of the job to Python.
struct Monitor<'a> {
    control: Control,
    warn: &'a Py<PyAny>,
}

impl Monitor<'_> {
    /// If the callback raises the warning as an error, the job ends. Python has kept that error.
    fn report(&self, warning: String) {
        if Python::try_attach(|py| self.warn.call1(py, (warning,)).is_err()) == Some(true) {
            self.control.cancel();
        }
    }

    /// Reports the readers' and writers' warnings.
    fn report_about(&self, corpus: &Corpus, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings {
            self.report(format!("{}: {}", corpus.path().display(), as_arguments(&warning)));
        }
    }
}

/// The dropped rows, as columns.
#[derive(Default)]
struct Listing {
    rows: usize,
    /// The names that the two sides refer to.
    shards: Vec<String>,
    dropped: Side,
    kept: Side,
    in_against: Vec<bool>,
    scores: Vec<f64>,
    recall: Option<RecallReport>,
}

impl Listing {
    fn of<'a, E>(
        rows: usize,
        duplicates: impl Iterator<Item = std::result::Result<Duplicate<'a>, E>>,
    ) -> std::result::Result<Self, E> {
        let mut listing = Self { rows, ..Self::default() };
        let mut shard_numbers = HashMap::new();
        for duplicate in duplicates {
            let Duplicate { dropped, mut kept, is_kept_elsewhere, score } = duplicate?;
            // An older corpus may lack the ids.
            if dropped.id.is_some() {
                kept.id.get_or_insert_default();
            }
            for (side, row) in [(&mut listing.dropped, dropped), (&mut listing.kept, kept)] {
                let shard = *shard_numbers.entry(row.shard).or_insert_with(|| {
                    listing.shards.push(row.shard.display().to_string());
                    listing.shards.len() - 1
                });
                side.push(row, shard);
            }
            listing.in_against.push(is_kept_elsewhere);
            listing.scores.push(score);
        }
        Ok(listing)
    }
}

#[derive(Default)]
struct Side {
    numbers: Vec<usize>,
    shards: Vec<usize>,
    numbers_in_shard: Vec<usize>,
    ids: Vec<String>,
}

impl Side {
    fn push(&mut self, row: Row<'_>, shard: usize) {
        self.numbers.push(row.number);
        self.shards.push(shard);
        self.numbers_in_shard.push(row.number_in_shard);
        self.ids.extend(row.id);
    }

    fn into_dict(self, py: Python<'_>) -> PyResult<Bound<'_, PyDict>> {
        let columns = PyDict::new(py);
        columns.set_item("row", self.numbers.into_pyarray(py))?;
        columns.set_item("shard", self.shards.into_pyarray(py))?;
        columns.set_item("shard_row", self.numbers_in_shard.into_pyarray(py))?;
        columns.set_item("id", self.ids)?;
        Ok(columns)
    }
}
