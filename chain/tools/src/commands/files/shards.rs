//! What the commands share where a corpus streams: the folder of shards, the progress, and the messages.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use tensor_datasets::files::Dialect;
use tensor_datasets::tasks::corpus::{
    Corpus, CorpusError, OutputFolder, ScanOptions, ShingleCriteria, Summary,
};
use tensor_datasets::{ShingleOptions, Terms};
use tensor_kernels::{Control, Threshold};

use super::flags::{InputArgs, SetArgs};
use super::input::{Description, SHINGLES, TEXTS, empty_texts_warning};
use super::loading::scratch_failure;
use super::results::Results;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::interrupt::InTheMaking;
use crate::progress::Progress;
use crate::resources::ResourceRequest;
use crate::{home, notice};

/// Whether an output ends with a slash, or is a folder whose name does not look like a file's.
pub(super) fn names_a_folder(path: &Path) -> bool {
    let is_folder = path.is_dir() && path.extension().is_none() && path != Path::new("-");
    is_folder || path.to_string_lossy().ends_with(std::path::is_separator)
}

/// The folder that `--scratch` names.
pub(super) fn scratch_folder(given: Option<&Path>) -> Result<Option<PathBuf>, Failure> {
    let Some(given) = given else { return Ok(None) };
    let folder = home::expand(given)?;
    if !folder.is_dir() {
        return Err(Failure::new(Exit::Usage, format!("--scratch {}: no such folder", given.display())));
    }
    Ok(Some(folder))
}

/// The usual share of counting the rows of the shards, in counting and writing them.
pub(super) const NUMBERING_SHARE: f64 = 0.3;

/// How the texts are compared; `None` without `--shingles`.
pub(super) fn criteria(input: &InputArgs, sets: &SetArgs, threshold: Threshold) -> Option<ShingleCriteria> {
    let mut shingles = ShingleOptions::new(sets.shingles?);
    shingles.fold_accents = input.fold_accents;
    Some(ShingleCriteria { shingles, threshold })
}

/// Where the texts and their ids are.
pub(super) fn scan_options(input: &InputArgs) -> ScanOptions {
    let mut options = ScanOptions::default();
    options.column = input.texts(Terms::Words).and_then(|(column, _)| column);
    options.id_column = input.vectors.options().id_column;
    options
}

/// The input of a job in memory as shards, if `--out` names a folder.
pub(super) fn corpus_for_folder(
    config: &Config,
    inputs: &[PathBuf],
    dialect: &Dialect,
    out: Option<&Path>,
) -> Result<Option<Corpus>, Failure> {
    let Some(out) = out.filter(|out| names_a_folder(out)) else { return Ok(None) };
    let folder = home::expand(out)?;
    let request =
        ResourceRequest { inputs, out: Some(&folder), budget: None, scratch: None, threads: config.threads };
    Corpus::open(inputs, dialect, request.resolve().0).map(Some).map_err(|error| failure(error, "--out", out))
}

/// The failure of work on a corpus whose rows go to the path `out` of `flag`.
pub(super) fn failure(error: CorpusError, flag: &str, out: &Path) -> Failure {
    match error {
        CorpusError::CannotStream(reason) => {
            Failure::new(Exit::Usage, format!("{flag} DIR/ needs shards as its input, but {reason}"))
        }
        CorpusError::Usage(reason) => {
            Failure::new(Exit::Usage, format!("{flag} {}: {reason}", out.display()))
        }
        CorpusError::Input(error) => error.with_advice_to_skip().into(),
        CorpusError::Scratch { error, .. } => scratch_failure(&error),
        CorpusError::Output(error) => Failure::of_file(out, &error.into()),
        CorpusError::Resources(error) => Failure::new(Exit::Failed, error),
        CorpusError::Cancelled => Failure::silent(Exit::Interrupted),
    }
}

/// A folder for shards, which gets its name when it is complete.
pub(super) struct ShardFolder {
    pub(super) folder: OutputFolder,
    _removed_on_interrupt: InTheMaking,
    flag: &'static str,
    /// As the user gave it.
    path: PathBuf,
}

impl ShardFolder {
    /// Refuses `other_outputs`, each with its flag, that lie in the folder.
    pub(super) fn open(
        flag: &'static str,
        path: &Path,
        corpus: &Corpus,
        other_outputs: &[(&str, &Option<PathBuf>)],
    ) -> Result<Self, Failure> {
        let folder =
            OutputFolder::create(&home::expand(path)?, corpus).map_err(|error| failure(error, flag, path))?;
        let removed_on_interrupt = InTheMaking::new(folder.staging_path());

        for (other_flag, other) in other_outputs {
            if let Some(other) = other
                && folder.contains(&home::expand(other)?)
            {
                let message = format!(
                    "{other_flag} {}: the folder of {flag} is only for shards; choose a path outside it",
                    other.display()
                );
                return Err(Failure::new(Exit::Usage, message));
            }
        }
        Ok(Self { folder, _removed_on_interrupt: removed_on_interrupt, flag, path: path.to_owned() })
    }

    pub(super) fn name(&self) -> String {
        self.path.display().to_string()
    }

    pub(super) fn failure(&self, error: CorpusError) -> Failure {
        failure(error, self.flag, &self.path)
    }

    /// See [`Results::commit_last`].
    pub(super) fn commit_after(self, results: &mut Results<'_>) -> Result<(), Failure> {
        results.commit_last_with(move || {
            let Self { folder, _removed_on_interrupt: _until_committed, flag, path } = self;
            folder.commit().map_err(|error| failure(error, flag, &path))
        })
    }
}

/// Shows the progress and the warnings of the work on a corpus.
pub(super) struct Monitor<'a> {
    config: &'a Config,
    pub(super) path: PathBuf,
    pub(super) control: Control,
    _bar: Progress,
    pub(super) began: Instant,
    /// For `--output json`.
    warnings: Mutex<Vec<String>>,
}

impl<'a> Monitor<'a> {
    pub(super) fn new(config: &'a Config, activity: &'static str, path: PathBuf) -> Self {
        let control = Control::new();
        Self {
            config,
            path,
            _bar: Progress::of_control(config, activity, &control),
            control,
            began: Instant::now(),
            warnings: Mutex::default(),
        }
    }

    /// Says what was read, as for an input in memory.
    pub(super) fn announce(&self, summary: &Summary, method: &str) -> Description {
        let input = describe(&self.path, summary);
        notice::info(self.config, format_args!("read {input}"));
        self.add_warnings(&summary.warnings);
        self.add_warnings(&summary.gap_warnings);
        notice::detail(self.config, format_args!("join method: {method}, streamed"));
        input
    }

    /// The same for the corpus of `--against`.
    pub(super) fn announce_older(&self, path: &Path, summary: &Summary) -> Description {
        let warnings = [&*summary.warnings, &summary.gap_warnings].concat();
        let input = Description { warnings, ..describe(path, summary) };
        notice::info(self.config, format_args!("read {input}"));
        for warning in &input.warnings {
            notice::warning(self.config, format_args!("{}: {warning}", path.display()));
        }
        input
    }

    pub(super) fn warn_of_empty_texts(&self, summary: &Summary) {
        if let Some(first) = summary.first_empty_row.filter(|_| summary.shingles.is_some()) {
            self.print_warning(empty_texts_warning(summary.empty_rows, first));
        }
    }

    fn print_warning(&self, warning: impl Display) {
        notice::warning(self.config, format_args!("{}: {warning}", self.path.display()));
    }

    pub(super) fn add_warnings(&self, warnings: &[String]) {
        for warning in warnings {
            self.print_warning(warning);
        }
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(warnings);
    }

    /// Removes the bar, and returns the warnings.
    pub(super) fn finish(self) -> Vec<String> {
        self.warnings.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

fn describe(path: &Path, summary: &Summary) -> Description {
    // The range of a shingle's hash.
    let (dim, element_type) =
        if summary.shingles.is_some() { (u32::MAX as usize, SHINGLES) } else { (1, TEXTS) };
    Description {
        file: path.display().to_string(),
        format: summary.format,
        rows: summary.rows,
        dim,
        non_zeros: summary.shingles,
        element_type: element_type.to_owned(),
        source: Some(format!("column `{}`", summary.column)),
        id_column: summary.id_column.clone(),
        ..Description::default()
    }
}
